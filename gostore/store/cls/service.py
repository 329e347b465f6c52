"""The membership service: connects the I/O-free protocol components, performs their effects, and reports changes of the
membership view in order.

It has four such components. :mod:`gostore.store.cls.swim` detects failures,
:mod:`gostore.store.cls.decision_rules` decides on changes, a Raft group of selected members (the *masters*)
commits them, and :mod:`gostore.store.cls.gossip` spreads the committed events.

The view changes in only two ways, both atomic (without an ``await``): an event that continues it is applied, or a newer
view is adopted as a whole. The event or view comes from the Raft group (on the masters) or from another member.
Watchers are then called synchronously.

The control loop of the group's leader is in :mod:`gostore.store.cls.master_loop`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final

from gostore.common.address import Address
from gostore.common.errors import (
    AlreadyExists,
    BadRequest,
    GoStoreError,
    NotOwner,
    PolicyError,
    Timeout,
    Unavailable,
    UnknownFunction,
    Unreachable,
)
from gostore.common.policy_slots import PolicySource
from gostore.common.system.env import Env
from gostore.common.usercode.runtime.loader import PARAMETER_GUARD
from gostore.store.api.chunk_keys import REPLICAS_MAX
from gostore.store.api.results.status import VotingStatus
from gostore.store.cls import decision_rules, decommission, gossip, swim
from gostore.store.cls.decision_rules import DepartureRequest, JoinRequest, NodeEvent, PlacementRequest
from gostore.store.cls.detector_driver import DetectorDriver
from gostore.store.cls.gossip import Item
from gostore.store.cls.join import JoinProcedure, JoinTimeouts, all_offline, plan_replacement
from gostore.store.cls.master_loop import MasterLoop
from gostore.store.cls.node_state import MembershipState
from gostore.store.cls.persistence import MembershipLog
from gostore.store.cls.waiters import Waiters
from gostore.store.comm import Call, Endpoint, remote, service
from gostore.store.comm.call_constants import PATIENCE_S
from gostore.store.config import SEED_WITH_PLACEMENT, NodeConfig
from gostore.store.raft.multi_raft import Groups
from gostore.store.ring import (
    DEFAULT_POLICY,
    GLOBAL_RING,
    Member,
    MemberChange,
    NodeState,
    RingCache,
    View,
    Watchers,
    changes_between,
)
from gostore.store.ring.view import FILE_REPLICAS_VERSION, ZONED_VERSION
from gostore.store.storage import Wal

LEAVE_TIMEOUT_S: Final = 60.0
"""The timeout in seconds for a leaving node to hand over its data to other nodes."""

HAND_OVER_TIMEOUT_S: Final = 2.0
"""Seconds that a leaving master waits for a new leader to be elected, and again for its removal from the voters."""

END_THE_MISTAKE: Final = (
    "Stop the nodes of the one that was founded by mistake, empty their data directories, and start them again"
)

ASK_PAUSE_S: Final = 0.1
"""The pause in seconds between attempts to reach the master while there is none."""


@service("cls")
class MembershipService:
    """The membership service of one node, which also resolves node names to addresses for the RPC layer.

    Register it with the endpoint, then call :meth:`start`. ``groups`` drives the Raft group that replicates the
    membership, and must be started first. ``policy`` is the key placement policy with which a new cluster starts, or
    ``None`` for the default. ``cache``, a cache of hash rings and membership views, is shared by the nodes of one
    process. ``rest_port`` may be set before :meth:`start`.

    ``drain`` hands over this node's data; :meth:`leave` awaits it between the states leaving and left. ``on_left`` is
    called when this node was removed from the cluster.
    """

    def __init__(
        self,
        env: Env,
        endpoint: Endpoint,
        wal: Wal,
        groups: Groups,
        config: NodeConfig,
        policy: PolicySource | None = None,
        *,
        cache: RingCache | None = None,
        patience: JoinTimeouts | None = None,
        drain: Callable[[], Awaitable[None]] | None = None,
        on_left: Callable[[], None] = lambda: None,
    ) -> None:
        self._state = state = MembershipState(
            env, endpoint, groups, config, policy, cache or RingCache(), self._committed
        )
        self.env = env
        self.name = env.name
        self.endpoint = endpoint
        self.config = config
        self.cache = state.cache
        self.group = state.group
        self._drain = drain
        self.has_drained = False
        """Whether this leaving node has handed over its data. It then accepts no more, even from outdated senders."""
        self._on_left = on_left
        self.watchers = Watchers(self._watcher_failed)
        self._history = MembershipLog(wal)
        patience = patience or JoinTimeouts(join_s=config.cls.join_timeout_s)
        self._admission = JoinProcedure(
            state, patience, adopt=self.adopt, rise=self._rise, wait_member=self.wait_member,
            left=on_left,
        )  # fmt: skip
        self._leader = MasterLoop(state, vouch=self._vouch, refused_itself=self._refused_itself)
        self._detection = DetectorDriver(
            state, wake_leader=self._leader.wake, pull=self.pull, rejoin=self._rejoin_if_expelled
        )
        self._waiters = Waiters(state.name)
        self.group.on_change = self._leader.wake
        self._ready = False
        self._expelled = False
        self._unsynced = False
        self._warned = False  # Whether another cluster with the same name was already reported.

    # Lifecycle

    async def start(self) -> None:
        """Join the cluster, and return once this node is a member: joining, connecting or online.

        The event ``node_ready`` reports when it is online. Without saved state and without addresses to join through,
        the node bootstraps a cluster. After a restart of the whole cluster, it waits indefinitely for a quorum of the
        Raft group that replicates the membership. Raises :class:`AlreadyExists` if the name is taken,
        :class:`Unavailable` if a new node cannot reach any other, and :class:`Corrupt` for a damaged log.
        """
        await self._detection.begin()
        saved = self._history.load(self.cache)
        if saved is not None:
            self._install(all_offline(saved), (), ())
            for member in self.view.members.values():  # no change will be reported for members that stay offline
                self._detection.track(member)
        self._state.running = True
        self._state.background("leader", self._leader.run())
        self._detection.arm()
        await self._admission.enter(saved)

    async def stop(self) -> None:
        """Stop the service without notifying the other nodes, which will detect this as a failure."""
        self._state.running = self._state.is_member = False
        self._detection.stop()
        error = Unavailable(f"{self.name} has stopped")
        self._leader.stop(error)
        await self._state.end_background()
        self._waiters.stop(error)

    async def leave(self, timeout_s: float = LEAVE_TIMEOUT_S) -> None:
        """Leave the cluster permanently: transfer leadership, leave the hash rings, and hand over the data.

        The callback ``drain`` hands over the data. Raises :class:`BadRequest` for the last online node, and
        propagates the errors of those callbacks and of the master (the leader of the membership Raft group).
        """
        await self._hand_over()
        await self._depart(NodeState.LEAVING)
        if not self._is_leaving(self.view):
            raise Unavailable(f"{self.name} was declared dead meanwhile, which ends a departure")
        await self._wait_group(lambda: not self._state.votes and self.group.leader != self.name)
        if self._drain is not None:
            async with asyncio.timeout(timeout_s):
                await self._drain()
        self.has_drained = True
        await self._depart(NodeState.LEFT)

    def _is_leaving(self, view: View) -> bool:
        me = view.members.get(self.name)
        return me is not None and me.state in (NodeState.LEAVING, NodeState.LEFT)

    async def _retire(self) -> None:
        """Leave the cluster at the request of another node. A failure is only logged."""
        try:
            await self.leave()
        except (GoStoreError, TimeoutError) as error:
            # The requester retries, which resumes the departure.
            self.env.log.warning("%s has not left the cluster yet: %s", self.name, str(error) or "it still holds data")
        else:
            self._on_left()

    async def expel(self, name: str, incarnation: int) -> None:
        """Remove an offline member that will not return.

        Raises the error with which the master (the leader of the membership Raft group) rejects this.
        """
        await self._ask_master("retire", name, incarnation)

    async def _depart(self, state: NodeState) -> None:
        epoch = await self._ask_master("depart", self._state.incarnation, state.value)
        if state is not NodeState.LEFT:  # a node that has left receives no more views
            await self.wait_view(lambda view: view.epoch >= epoch, self.config.comm.timeout_s)

    async def _hand_over(self) -> None:
        """Transfer leadership of the membership Raft group to another voter, if this node leads and one is online."""
        successors = [
            name for name in self.group.configuration.voters if name != self.name and name in self.view.online
        ]
        if self._state.leads and successors:
            try:
                self.group.transfer()
            except GoStoreError as error:
                self.env.log.info("%s could not hand over leadership: %s", self.name, error)
            await self._wait_group(lambda: self.group.leader not in (self.name, None))

    async def _wait_group(self, condition: Callable[[], bool]) -> None:
        """Wait until a condition holds on the Raft group that replicates the membership.

        After :data:`HAND_OVER_TIMEOUT_S`, return anyway, because the cluster tolerates an incomplete handover.
        """
        deadline_s = self._state.now_s() + HAND_OVER_TIMEOUT_S
        try:
            while not condition():
                await self.group.wait_changed(deadline_s)
        except Timeout as error:
            self.env.log.info("%s stops waiting for the handover: %s", self.name, error)

    async def _ask_master(self, function: str, *args: Any) -> int:
        """Call a remote function of the master (the leader of the membership Raft group), retrying while there is none,
        and return the epoch in its reply.
        """
        deadline_s = self._state.now_s() + self.config.comm.timeout_s
        while True:
            try:
                return int(
                    (await self.endpoint.call(self._state.acting_master() or self.name, "cls", function, *args)).value
                )
            except NotOwner, Unavailable:
                if self._state.now_s() >= deadline_s or not self._state.running:
                    raise
            await asyncio.sleep(ASK_PAUSE_S)

    # Interface for the other services of this node

    @property
    def view(self) -> View:
        """The latest membership view that this node has installed."""
        return self._state.view

    @property
    def is_member(self) -> bool:
        """Whether this node's current incarnation is a live member in its own membership view."""
        return self._state.is_member

    @property
    def rest_port(self) -> int:
        """The port of this node's REST server, which is announced to the other nodes, or 0 if there is none."""
        return self._state.rest_port

    @rest_port.setter
    def rest_port(self, port: int) -> None:
        self._state.rest_port = port

    def address(self, name: str) -> Address | None:
        """Return the latest known address of a member, or ``None`` if the node is unknown or has left."""
        member = self._state.view.members.get(name)
        return member.address if member is not None and member.state is not NodeState.LEFT else None

    def suspected(self) -> list[str]:
        """Return the members that seem to be down or have announced a stop, but are not yet declared offline."""
        suspected = self._state.suspected()
        stopped = [*filter(self.endpoint.presence.has_stopped, self.view.online)]
        return sorted({*suspected, *stopped}) if stopped else suspected

    def unsettled(self) -> list[str]:
        """Describe the transient membership problems known here: suspicions, and members chosen for the membership Raft
        group that cannot vote yet.
        """
        problems = [f"suspects {name}" for name in self.suspected()]
        if self._state.leads and (self._state.next_group() is not None or not self.group.settled):
            voters = self.group.configuration.voters
            missing = [name for name in self.view.masters if name not in voters]
            problems.append(
                f"changes the masters' group of {', '.join(voters)}; missing: {', '.join(missing) or 'nobody'}"
            )
        return problems

    def voting(self) -> VotingStatus:
        """Return the status of the Raft group that replicates the membership; see :meth:`MasterLoop.voting`."""
        return self._leader.voting()

    def statistics(self) -> dict[str, Any]:
        """Return the membership epoch, the numbers of hash rings built and ``messages`` sent, and the counters of SWIM
        and gossip.
        """
        return {"epoch": self.view.epoch, "rings_built": self.cache.built, **self._detection.statistics()}

    async def wait_view(self, predicate: Callable[[View], bool], timeout_s: float) -> View:
        """Wait for a membership view for which ``predicate`` holds, and return it. Raises :class:`Timeout`."""
        return await self._waiters.wait(lambda: self.view, predicate, timeout_s)

    async def wait_member(self) -> None:
        """Wait until this node is a member, without a time limit."""
        await self._waiters.wait(lambda: self.view, lambda view: self.is_member, None)

    async def set_placement(self, policy: PolicySource | None) -> int:
        """Replace the policy that assigns keys to nodes (the placement of the global ring) on all nodes (``None`` for
        the default), and return the new epoch.

        Raises :class:`PolicyError`, and changes nothing, if the class is not a valid placement.
        """
        epoch = await self._ask_master("install_placement", (policy or DEFAULT_POLICY).to_wire())
        await self.wait_view(lambda view: view.epoch >= epoch, self.config.comm.timeout_s)
        return epoch

    async def allow_file_replicas(self) -> None:
        """Return once files may have their own number of copies. The first call opens the cluster's format gate.

        Raises :class:`NotSupported` if a member cannot read such files, and :class:`Unavailable` without a master.
        """
        if self.view.has_file_replicas:
            return
        try:
            await self._ask_master("open_gate")
            await self.wait_view(lambda view: view.has_file_replicas, self.config.comm.timeout_s)
        except (Timeout, Unreachable, Unavailable, NotOwner) as error:  # Whatever became of the gate, no file changed.
            raise Unavailable(f"the first file with its own number of copies needs a master: {error.message}") from None

    # Remote functions: membership

    @remote
    async def join(
        self, call: Call, address: list[Any], rest_port: int, incarnation: int, weight: float, disk: str,
        zone: str = "", version: int = ZONED_VERSION,
    ) -> list[Any]:  # fmt: skip
        """Admit the calling node to the cluster, and return ``[master, view]``: the leader of the membership Raft
        group, and the membership view.

        ``call.data`` identifies the cluster to which the node already belongs (:attr:`View.founding`). A node from
        another cluster with the same name is rejected, because this cluster would overwrite its data.
        """
        if self._state.leads and call.data not in (b"", b"%d" % self._state.committed.founding):
            raise Unavailable(
                f"{self.name} belongs to another cluster that was founded under the name {self.view.cluster!r}. "
                f"{END_THE_MISTAKE}"
            )
        try:
            where = Address.from_wire(address)
        except ValueError as error:
            raise BadRequest(str(error)) from None
        if where.host in ("0.0.0.0", "::", ""):  # noqa: S104  # a comparison; nothing is bound here
            # The node listens on all interfaces. Use the address from which its packets come.
            where = Address(call.source_address.host, where.tcp_port, where.udp_port)
        join = JoinRequest(
            name=call.source, address=where, rest_port=rest_port, incarnation=incarnation, weight=weight, disk=disk,
            zone=zone, version=version,
        )  # fmt: skip
        if self._state.leads:  # A node that will be refused must not replace a member.
            view = self._state.committed
            decision_rules.check_zone(view.members, join)
            removal = plan_replacement(view.members.get(join.name), join)
            decision_rules.check_version(view.has_file_replicas, join)
            if removal is not None:
                await self._leader.decide(call, removal)
        await self._leader.decide(call, join)
        return [self.name, self.view.to_wire()]

    def _refused_itself(self, error: GoStoreError) -> None:
        """Handle the rejection of this node's own join request while it leads the membership Raft group.

        A permanent rejection is fatal.
        """
        if isinstance(error, AlreadyExists):
            error = self._admission.refused(error)
        if isinstance(error, AlreadyExists | BadRequest):
            self.env.fatal(f"cannot join the cluster again: {error.message}")

    @remote
    async def depart(self, call: Call, incarnation: int, state: str) -> int:
        """Record that the calling member is disconnecting, is leaving or has left, and return the membership epoch."""
        departures = (NodeState.DISCONNECTING, NodeState.LEAVING, NodeState.LEFT)
        if state not in departures:
            raise BadRequest(f"state must be one of {', '.join(departures)}, got {state!r}")
        if state == NodeState.LEFT:
            return await self._leader.release(call, call.source, incarnation)
        return await self._leader.decide(call, DepartureRequest(call.source, incarnation, NodeState(state)))

    @remote
    async def remove(self, call: Call, name: str) -> bool:
        """Decommission a member and return whether it has left yet. See
        :mod:`gostore.store.cls.decommission`.
        """
        return await self._decommission(name, self.expel)

    @remote
    async def drain(self, call: Call, name: str) -> str:
        """Decommission a member like :meth:`remove`, but not while it is offline. Return its state."""
        has_left = await self._decommission(name, expel=None)
        return str(NodeState.LEFT if has_left else self.view.members[name].state)

    async def _decommission(self, name: str, expel: Callable[[str, int], Awaitable[None]] | None) -> bool:
        member = self.view.members.get(name)
        if self.config.log_class and member and any(member.replica in founders for founders in self.view.founders):
            raise BadRequest(
                f"{name} cannot be removed: it holds a replica of the log {self.config.log_class}, which cannot move "
                "to another node. Kill the node instead, or use the built-in Raft"
            )
        return await decommission.retire(self._state, name, expel=expel, leave=self._retire, refresh=self._refresh)

    async def _refresh(self) -> None:
        """Install the latest membership view, which the master confirms. Raises :class:`Unavailable`."""
        master = self._state.acting_master() or self.name
        ask = partial(self.endpoint.call, master, "cls")
        try:
            reply = await ask("latest")
        except GoStoreError as error:
            raise Unavailable(f"the master has not confirmed {self.name}'s list of members: {error.message}") from None
        if reply.value["view"] is None:
            raise Unavailable(f"{master} is not a member now")
        self.adopt(View.from_wire(reply.value["view"], self.cache), master)

    @remote
    async def retire(self, call: Call, name: str, incarnation: int) -> int:
        """Declare that an offline member has left the cluster, and return the membership epoch."""
        if self._state.leads and (member := self._state.committed.members.get(name)) is not None and member.live:
            raise Unavailable(f"{name} is {member.state} again")
        return await self._leader.release(call, name, incarnation)

    @remote
    async def latest(self, call: Call) -> dict[str, Any]:
        """Return the latest membership view that exists, in the form of :meth:`state`, after a read barrier."""
        self._leader.require(call)
        await self.group.read_barrier(call.deadline_s)
        return {"master": self.name, "view": self._state.committed.to_wire()}

    @remote
    async def install_placement(self, call: Call, policy: dict[str, Any]) -> int:
        """Install a key placement policy, given as ``{"name", "source"}``, on all nodes.

        Return the first membership epoch that uses it.
        """
        self._leader.require(call)
        try:
            source = PolicySource.from_wire(policy)
        except ValueError as error:
            raise BadRequest(str(error)) from None
        if source != DEFAULT_POLICY:
            if self.view.rings[GLOBAL_RING].seed is not None:
                raise PolicyError(SEED_WITH_PLACEMENT)
            names = [name for name, member in self.view.members.items() if member.state is not NodeState.LEFT]
            self.cache.placement_class(source, names, self.view.zones)
            if self.view.has_file_replicas:
                # No node knows the files' numbers of copies, and repair would stall on one that the class lacks.
                planned = replace(self.view, policy=source)
                for replicas in range(1, REPLICAS_MAX + 1):
                    planned.ring(replicas=replicas).owners(b"key")
        if PARAMETER_GUARD in source.source:
            await asyncio.gather(*map(self._require_parameters, self.view.online))
        return await self._leader.decide(call, PlacementRequest(source))

    async def _require_parameters(self, name: str) -> None:
        """Raise ``PolicyError`` if a member runs the last release. One that is away fails on its return."""
        try:
            await self.endpoint.call(name, "cls", "passes_parameters", timeout_s=PATIENCE_S)
        except UnknownFunction:
            raise PolicyError(f"{name} runs a release that would ignore parameters of the class; upgrade it") from None
        except GoStoreError as error:
            self.env.log.info("%s has not said whether it passes parameters: %s", name, error)

    @remote
    async def passes_parameters(self, call: Call) -> None:
        """Confirm that this node gives a placement the parameters of its role, and ``members``."""

    @remote
    async def open_gate(self, call: Call) -> int:
        """Allow files with their own number of copies, and return the epoch; see :meth:`MasterLoop.open_gate`."""
        return await self._leader.open_gate(call)

    @remote
    async def format_version(self, call: Call) -> int:
        """Return the latest format of views that this node reads."""
        return FILE_REPLICAS_VERSION

    @remote
    async def state(self, call: Call, epoch: int) -> dict[str, Any]:
        """Serve an anti-entropy pull: return the ``master`` (leader of the membership Raft group) known here, and this
        node's membership ``view``.

        The view is ``None`` unless this node is a member and its view is newer than ``epoch``.
        """
        newer = self.is_member and self.view.epoch > epoch
        return {"master": self._state.acting_master(), "view": self.view.to_wire() if newer else None}

    @remote
    async def last_call(self, call: Call) -> bool:
        """Answer the final probe before this node is declared offline: return whether it is a live member.

        The leader of the membership Raft group sends this probe.
        """
        return self.is_member

    # Remote functions: gossip and probes (one-way messages)

    @remote
    def event(self, call: Call, items: list[Any]) -> None:
        """Receive gossiped membership events, each as ``[epoch, event, path]``."""
        if self._state.running and (news := self._detection.news(items)):
            self._receive(call.source, news)

    @remote
    def ping(self, call: Call, seq: int, epoch: int, rumours: list[Any]) -> None:
        if self._state.is_alone and call.source not in self.view.members:
            # The sender regards this node as a member, so this cluster may have been bootstrapped by mistake.
            self.pull(call.source)
        elif self.endpoint.is_foreign(call.source):
            self._warn_of_another_cluster(call.source)
        else:
            self._detection.probed(call.source, swim.PING, seq, epoch, rumours)

    @remote
    def ack(self, call: Call, seq: int, epoch: int, rumours: list[Any]) -> None:
        self._detection.probed(call.source, swim.ACK, seq, epoch, rumours)

    @remote
    def nack(self, call: Call, seq: int, epoch: int, rumours: list[Any]) -> None:
        self._detection.probed(call.source, swim.NACK, seq, epoch, rumours)

    @remote
    def ping_req(self, call: Call, seq: int, epoch: int, rumours: list[Any], target: str) -> None:
        self._detection.probed(call.source, swim.PING_REQ, seq, epoch, rumours, target)

    @remote
    def report(self, call: Call, name: str, incarnation: int) -> None:
        """Receive a member's report that it suspects another of having failed.

        Members send it directly to the master (the leader of the membership Raft group), which is faster than gossip.
        """
        self._detection.told_of(call.source, name, incarnation)

    @remote
    def stopping(self, call: Call) -> None:
        """Learn that the caller stops gracefully, and must get no further requests.

        The view changes only when the probes fail, as after a crash, so that a quick restart moves no data.
        """
        self.endpoint.presence.note_stop(call.source)

    # Callbacks for the parts of this service

    def _vouch(self, name: str) -> None:
        """Clear the suspicion of a member that was found dead but has answered the final probe that precedes declaring
        it offline.
        """
        self._detection.perform(self._detection.swim.vouch(name))

    def _rise(self, above: int) -> None:
        """Increase this node's incarnation to a value greater than ``above``."""
        self._detection.rise(above)

    def _rejoin_if_expelled(self) -> None:
        if self._expelled:
            self._state.background("rejoin", self._admission.again())

    # Installing views

    def _committed(self, event: NodeEvent | None, view: View) -> None:
        """Install a membership view that the membership Raft group has committed.

        ``event`` produced it, or is None for a snapshot. This is called only on the replicas of that group.
        """
        if view.epoch <= self.view.epoch:
            return
        if event is None or not decision_rules.fits(self.view, event):
            self.adopt(view, view.master or self.name)
        elif event.master == self.name:
            self._apply(event, (self.name,))
        else:
            self._receive(event.master, [Item(event, (event.master,))])
        if event is not None and event.master == self.name:
            self._detection.gossip.publish(event, len(view.members), self._state.now_s())
            self._detection.arm()

    def _receive(self, source: str, items: Sequence[Item[NodeEvent]]) -> None:
        members = len(self.view.members)
        version = self.view.version
        self._follow(self._detection.gossip.receive(source, items, version, members, self._state.now_s()))
        self._detection.arm()

    def _follow(self, effects: Sequence[gossip.DeliverEvent[NodeEvent] | gossip.PullView]) -> None:
        """Perform the effects of gossip: apply membership events in order, or fetch a whole membership view from
        another member.
        """
        for effect in effects:
            match effect:
                case gossip.DeliverEvent(event, path):
                    self._apply(event, path)
                case gossip.PullView(source):
                    self.pull(source)

    def _apply(self, event: NodeEvent, path: Sequence[str]) -> None:
        changes = decision_rules.changes_of(self.view, event)
        view = decision_rules.apply(self.view, event)
        self._history.append_event(event, view)
        self._install(view, changes, path)
        self._sync_soon()

    def pull(self, source: str) -> None:
        self._state.background("pull", self._pull_from(source))

    async def _pull_from(self, source: str) -> None:
        # Epochs of different clusters cannot be compared.
        epoch = self.view.epoch if source in self.view.members else 0
        try:
            reply = await self.endpoint.call(source, "cls", "state", epoch)
            if (wire := reply.value.get("view")) is not None:
                self.adopt(View.from_wire(wire, self.cache), source)
        except (GoStoreError, ValueError, AttributeError) as error:
            # The next probe with a newer view names another source.
            self.env.log.info("%s could not pull the state from %s: %s", self.name, source, error)

    def adopt(self, view: View, source: str) -> None:
        """Install a whole membership view that was received from the node ``source``, if it is newer than the current
        one.
        """
        if not self._state.running or view.cluster != self.view.cluster:
            return
        if self._is_foreign(view):
            self._meet_another_cluster(view, source)
            return
        if view.version <= self.view.version:
            return
        changes = changes_between(self.view, view)
        self._history.append_view(view)
        self._install(view, changes, (source, self.name))
        self._follow(self._detection.gossip.adopted(view.version, len(view.members), self._state.now_s()))
        self._sync_soon()
        self._detection.arm()

    def _is_foreign(self, view: View) -> bool:
        """Return whether the membership view belongs to another cluster with the same name.

        Clusters are compared by the initial members of their shards. Until the first members are online there are none,
        so this node's disk id is compared instead.
        """
        if self.view.founders and view.founders:
            return self.view.founders != view.founders
        here = self.view.members.get(self.name)
        there = view.members.get(self.name)
        return here is not None and there is not None and here.disk == self._state.disk != there.disk

    def _meet_another_cluster(self, other: View, source: str) -> None:
        """Handle contact with another cluster that has the same name. Neither cluster may replace the other.

        Normally this only logs an error. It is fatal if this node has bootstrapped its cluster by mistake, because it
        lost its disk and was started before the others. That is the case if the node is alone in its cluster, or no
        node was ever online there, and the other cluster knows the node with a different data directory.
        """
        me = other.members.get(self.name)
        holds_nothing = self._state.is_alone or not self.view.founders
        if other.founders and holds_nothing and me is not None and me.disk != self._state.disk:
            self.env.fatal(
                f"{self.name} has founded a new cluster on an empty data directory, but {source} and others still have "
                f"the former one. Start {self.name} again with an empty data directory: it joins them and is refilled"
            )
        else:
            self._warn_of_another_cluster(source)

    def _warn_of_another_cluster(self, source: str) -> None:
        if not self._warned:
            self._warned = True
            self.env.log.error(
                "%s belongs to another cluster that was founded under the name %r. %s", source, self.view.cluster,
                END_THE_MISTAKE,
            )  # fmt: skip

    def _sync_soon(self) -> None:
        """Sync the membership log in the background. It need not be durable yet, as other nodes can resend the view."""
        self._unsynced = True
        self._state.background("sync", self._sync())

    async def _sync(self) -> None:
        while self._unsynced:
            self._unsynced = False
            await self._history.sync()

    def _install(self, view: View, changes: Sequence[MemberChange], path: Sequence[str]) -> None:
        old = self.view
        self._state.view = view
        self._state.groups.replicas.follow(view.replicas)
        self.endpoint.epoch = view.epoch
        if mismatch := self.config.ring.describe_seed_mismatch(view.rings[GLOBAL_RING].seed):
            self.env.fatal(mismatch)
        self.endpoint.founding = view.founding
        self._update_own_membership(view.members.get(self.name))
        if self._is_leaving(old) and not self._is_leaving(view):  # It was declared dead, and will own data again.
            self._state.cancel("leave")
            self.has_drained = False
        for change in changes:
            self._track(change.new)
        # Report only the last state of each member in this epoch. No view ever contained the intermediate ones.
        for change in {change.name: change for change in changes}.values():
            if change.state_changed:
                self.env.events.publish(
                    "member", member=change.name, state=change.new.state.value, epoch=view.epoch, path=list(path)
                )
        if path:  # Skip a view read from disk, in which all members are offline.
            self.env.events.publish("view", epoch=view.epoch, online=list(view.online))
        if view.master != old.master and view.master is not None:
            self.env.events.publish("master", member=view.master, epoch=view.epoch)
        if view.policy != old.policy:
            self._try_policy(view)
        self.watchers.notify(old, view, changes)
        if not self._ready and self.is_member and self.name in view.online:
            self._ready = True
            self.env.events.publish("node_ready", epoch=view.epoch)
        self._waiters.tell(view)
        self._leader.wake()

    def _track(self, member: Member) -> None:
        self._detection.track(member)
        if member.state is NodeState.LEFT and member.name != self.name:
            # Forget the peer only later, because the reply to its departure may have to be resent.
            asyncio.get_running_loop().call_later(self.config.comm.timeout_s, self._forget, member.name)

    def _forget(self, name: str) -> None:
        member = self.view.members.get(name)
        if self._state.running and (member is None or member.state is NodeState.LEFT):
            self.endpoint.forget(name)

    def _update_own_membership(self, me: Member | None) -> None:
        """Update whether this node's current incarnation is a member, given its record ``me`` in the new membership
        view.

        The node rejoins if it was declared dead, and stops if it was removed or replaced.
        """
        was_member = self.is_member
        mine = self._state.incarnation
        here = me is not None and me.address.tcp_port == self.endpoint.address.tcp_port
        ours = me is not None and me.disk == self._state.disk
        self._state.is_member = (
            me is not None and ours and me.live and here and self.endpoint.incarnation <= me.incarnation <= mine
        )
        if self.is_member:
            self._expelled = False
        elif self._state.is_gone and ours:
            self.env.log.warning("%s was removed from the cluster; it is stopping", self.name)
            self._expelled = False
            self._on_left()
        elif was_member and me is not None and not ours:
            self.env.fatal(f"{self.name} was replaced by a node at {me.address} with another data directory")
        elif was_member and me is not None and me.live and me.incarnation > mine:
            self.env.fatal(f"another node has taken the name {self.name}: it is at {me.address}")
        elif was_member:
            # The node may also be unknown because another cluster has replaced its own, in which no node was online
            # yet.
            self.env.log.warning("%s was declared dead, or is unknown; it joins again", self.name)
            self._rise(mine if me is None else me.incarnation)
            self._expelled = True

    def _try_policy(self, view: View) -> None:
        name = view.policy.name if view.policy is not None else self.cache.default.__name__
        try:
            view.ring()
        except PolicyError as error:
            self.env.log.error("%s: %s", self.name, error)
            self.env.events.publish("policy_failed", slot="placement", name=name, error=error.message)
        else:
            self.env.events.publish("policy_installed", slot="placement", name=name)

    def _watcher_failed(self, error: BaseException) -> None:
        self.env.log.error("%s: a watcher of the view failed", self.name, exc_info=error)
        self.env.events.publish("task_failed", task="watcher", error=f"{type(error).__name__}: {error}")
