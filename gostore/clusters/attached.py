"""The cluster interface (live display, events, faults, waiting) for a cluster that another program started.

The nodes are independent processes (``gostore node``, ``gostore up``), possibly on several hosts. This module therefore
cannot start or stop them, and gets all its information from the nodes themselves. ``gs.connect(...).cluster`` creates
such a testbed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Any, Final

from gostore.clusters.node_reports import STATUS_TIMEOUT_S, WAIT_STATUS_TIMEOUT_S
from gostore.clusters.run_records import PRINTED_MAX
from gostore.clusters.store_cluster import Testbed
from gostore.clusters.transport_faults import TransportFaults, send_link_faults
from gostore.common.errors import GoStoreError, NotSupported
from gostore.common.events import Event
from gostore.common.sync_wrappers import Runner, sync_twin
from gostore.common.system.platforms import machine_time_s
from gostore.faults import Link, LinkFault
from gostore.faults.injector import cover_new_nodes
from gostore.store.api.results.snapshot import StoreSnapshot
from gostore.store.client.connection import Connection
from gostore.store.client.nodes import NodeHandle, ProcessState
from gostore.store.client.status.wait_conditions import successful_statuses

_GONE: Final = ("offline", "left")
"""The membership states of a node that counts as down."""


class AttachedFaults(TransportFaults):
    """Injects network faults into a cluster that another program started.

    Process and disk faults are not available, because this program does not own the nodes.
    """

    async def _set_links(self, changed: Mapping[Link, LinkFault]) -> None:
        """Send the faults to all nodes concerned, including those that the cluster counts as offline."""
        await send_link_faults(self._connected(), changed, self._answers, all_tried=True)

    def _why_not(self, kind: str) -> str:
        return "this program is only connected to the cluster; do it on the machine where the node runs"


class AttachedCluster(Testbed):
    """A handle for observing, and injecting network faults into, a running cluster that another program started.

    ``start`` connects to the cluster. ``stop`` disconnects, and the nodes keep running.
    """

    backend = "hosts"
    faults: AttachedFaults

    def __init__(self, name: str, runner: Runner, connection: Connection) -> None:
        self._clock_matches: set[bool] = set()
        """The results of comparing the nodes' clocks with this program's."""
        super().__init__(name, runner)
        self._connection = connection
        self.printed = PRINTED_MAX  # Commands attach too, and the services' output must not mix with theirs.
        self._begun_s = machine_time_s()
        self._begun_ms = connection.env.wall_ms()
        self._rest_ports: dict[str, int] = {}  # the REST port that each member has announced
        self._zones: dict[str, str] = {}
        self._lives: dict[str, int] = {}
        """Maps each node to the incarnation whose events are being collected, or are about to be."""
        self._away: dict[str, None] = {}
        """Members that were reported as offline or as having left, and have not returned yet."""
        self._asked_about: dict[str, None] = {}
        """New members whose addresses are being requested from the node that reported them."""
        self._record_faults(connection.env, time_s=lambda: asyncio.get_running_loop().time(), node="client")
        # The events carry the time of the event loop. Its origin for display is the moment of attaching.
        since_attaching_s, _ = self.clock_reading()
        self.events.origin_s = asyncio.get_running_loop().time() - since_attaching_s
        self.faults = AttachedFaults(self, lambda name: self.process_state(name).answers)
        self.feed.on_clock = self._note_clock
        self.feed.receive_from(connection, self.events.deliver)
        self.reports.listeners.append(lambda _, status: self._take_members(status))

    async def start(self) -> AttachedCluster:
        """Fetch the list of members and start collecting their events. Nodes that are down are skipped."""
        if not self.is_running:
            await self._boot()
            self.is_running = True
            await self.reports.ask_all("status", 2.0)  # only to store each node's status; the timeout is in seconds
        return self

    start_sync = sync_twin(start)

    def _why_not_running(self) -> str:
        return "this program is not connected to the cluster (any more); connect with gs.connect(ADDRESS, SECRET)"

    async def _boot(self) -> None:
        """Learn the members from the cluster, whose nodes are running already."""
        assert self._connection is not None
        self._take_members(await self._connection.refresh())
        self._connection.follow_members()

    async def _shut_down(self) -> None:
        """Disconnect from the cluster, whose nodes keep running.

        The network faults that this client injected are healed first, because no client could do so later.
        """
        connection = self._connection
        if connection is None:
            return
        if self.faults.active:
            self.is_running = True  # stop() has cleared this, but only a running cluster can send the heals
            try:
                await self.faults.heal()
            except GoStoreError as error:
                connection.env.log.warning("some links may still have faults: %s", error)
            self.is_running = False
        self._connection = None

    async def _add_node(self, name: str | None, settings: Mapping[str, Any]) -> str:
        raise NotSupported("start the node on its own machine: gostore node --join HOST:PORT")

    @property
    def shares_clock(self) -> bool:
        """Whether all nodes run on this machine, so that the ``time_s`` of their events can be compared.

        Each node reads its monotonic clock when it is asked for its events. The reading must lie between this
        program's readings before and after that request. One mismatch is final, because the node's events remain.
        """
        return self._clock_matches == {True}

    def _note_clock(self, is_ours: bool) -> None:
        self._clock_matches.add(is_ours)
        self.events.shares_clock = self.shares_clock

    # membership changes, which happen independently of this program

    def _take_members(self, status: Mapping[str, Any]) -> None:
        """Update :attr:`nodes` from the membership view in a node's status, unless a newer view is known."""
        connection = self._connection
        if connection is None or status["epoch"] < self.observer.opinions.epoch:
            return
        # The connection takes the members' addresses from the view.
        connection.learn(status)
        for member, facts in status["members"].items():
            self.observer.opinions.hear(member, status["epoch"], facts["state"])
            self._note_return(member)
            self._note_incarnation(member, facts["incarnation"])
            self._rest_ports[member] = facts["rest_port"]
            self._zones[member] = facts.get("zone", "")
            if facts["state"] == "left":
                if member in self.nodes:
                    self.nodes.remove(member)
            elif member not in self.nodes:
                self._add_member(member, connection)

    def _note_incarnation(self, member: str, incarnation: int) -> None:
        """Resubscribe to the events of a member that has restarted, because its new process has no subscriptions."""
        followed_incarnation = self._lives.setdefault(member, incarnation)
        if followed_incarnation != incarnation:
            self._lives[member] = incarnation
            self.feed.start_following(member)

    def _add_member(self, member: str, connection: Connection) -> None:
        """Add the handle of a new member, collect its events, and extend the active faults to it."""
        self.nodes.add(NodeHandle(self, self._runner, member))
        self.feed.start_following(member)
        if self.faults.active:
            connection.env.tasks.start(self._cover_new_nodes(), name=f"faults of {member}")

    async def _cover_new_nodes(self) -> None:
        """Extend the active faults to new nodes. This runs as a background task, so an error is only logged."""
        try:
            await cover_new_nodes(self.faults)
        except GoStoreError as error:
            self._connected().env.log.warning("the active faults may not affect a new node: %s", error)

    def _on_event(self, event: Event) -> None:
        """Follow the changes of the membership, and look up the address of each new member."""
        super()._on_event(event)
        if self._connection is None or event.kind != "member":
            return
        member = event.data["member"]
        self._note_return(member)
        is_unknown = member not in self.nodes and member not in self._asked_about
        if is_unknown and self.observer.opinions.state_of(member) not in _GONE:
            self._asked_about[member] = None
            self._connection.env.tasks.start(self._meet(member, event.node), name=f"meet {member}")

    def _note_return(self, member: str) -> None:
        """Track whether a member is away. When it is back, resubscribe to its events: it may be a new process."""
        if self.observer.opinions.state_of(member) in _GONE:
            self._away[member] = None
        elif member in self._away:
            del self._away[member]
            self.feed.start_following(member)

    async def _look(self) -> StoreSnapshot:
        """Query the nodes and return a snapshot of the cluster's status.

        Members that count as offline only because of an injected partition are queried too.
        """
        # `super()._look()` skips the members that are away. One that answered last time is queried even after a heal.
        on_faulty_links = {name for link in self.faults.links() for name in link}
        to_query = [name for name in self._away if name in on_faulty_links or name in self.observer.cut_off]
        replies = await self.reports.ask_nodes(to_query, "status", STATUS_TIMEOUT_S)
        self.observer.cut_off = list(successful_statuses(replies))
        return await super()._look()

    async def _meet(self, member: str, reporter: str) -> None:
        """Learn the address of a newly joined ``member`` by requesting the status of the node that reported it."""
        try:
            self.reports.learn(reporter, await self.call(reporter, "admin", "status"))
        except GoStoreError:
            pass  # the next event, or the next status, reports it again
        finally:
            self._asked_about.pop(member, None)

    def statuses(self) -> dict[str, dict[str, Any]]:
        """Return the latest status that each node has reported, by node name."""
        return dict(self.reports.statuses)

    async def find_running(self, names: Sequence[str]) -> dict[str, int | None]:
        """Return those of the members ``names`` whose process replies, even if the cluster counts them as offline.

        Each maps to its incarnation, or to None while it is starting.
        """
        return await self._connected().find_running(names, WAIT_STATUS_TIMEOUT_S)

    find_running_sync = sync_twin(find_running)

    # methods that the base class requires

    def process_state(self, name: str) -> ProcessState:
        """Infer the state of a node's process from the membership, as this program cannot see the process."""
        return ProcessState.STOPPED if self.observer.opinions.state_of(name) in _GONE else ProcessState.RUNNING

    def state_of(self, name: str) -> str:
        return self.observer.opinions.state_of(name)

    def _zone_of(self, name: str) -> str:
        return self._zones.get(name, "")

    def why_ended(self, name: str) -> str:
        return f"is {self.state_of(name)}"

    def rest_url_of(self, name: str) -> str | None:
        """Return the URL of a node's REST interface, or None if the node is down, unknown or has none."""
        address = self._connection.address(name) if self._connection is not None else None
        port = self._rest_ports.get(name, 0)
        if address is None or port <= 0 or not self.process_state(name).alive:
            return None
        return f"http://{address.shown_host}:{port}"

    def clock_reading(self) -> tuple[float, int]:
        return self._noted(machine_time_s() - self._begun_s), self._begun_ms
