"""The default replication policy, ``raft``: the replicas of a shard form a Raft group.

Theory of operation
===================

A command is committed when a majority of the group has it on stable storage (:mod:`gostore.consensus`). Reads at the
leader are linearizable, because a majority confirms that it still leads. Safety therefore does not depend on the
membership view, which only determines which nodes *should* hold the shard and which to contact first.

*Forwarded reads.* A follower that forwards a read to its leader includes its term as a read confirmation. In a group of
three, these two nodes are a majority, so the read needs no round of heartbeats. Nodes of earlier releases neither send
nor use the confirmation.

*Bootstrap.* ``View.founders``, which is decided once when the first members go online, gives the initial voters of each
group. The first of them starts an election immediately. No other node ever bootstraps a group.

*Leadership.* Any voter may lead, and the others redirect to it (``NotOwner``). If the leader is declared offline, the
first online voter in the preference list starts an election immediately. Once all replicas are where they belong, the
leader transfers leadership to the first owner on the ring, so that leaders are spread as evenly as keys.

*Rebalancing.* The leader compares the group's configuration with the ring and moves one replica at a time
(:mod:`gostore.services.db.rebalance`). A node moves only a few shards at once. A replica that is no longer a member
deletes its copy. It learns of its removal from its own log or, if it was away, from the leader.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextvars import ContextVar
from typing import Any, Final

from gostore.cluster.member_state import NodeState
from gostore.cluster.view import View
from gostore.comm import Call, Reply, current_call
from gostore.consensus.ready import LEADER
from gostore.core.errors import BadRequest, GoStoreError, NotOwner
from gostore.services.db.rebalance import Move, has_live_majority, next_move, plan
from gostore.services.db.replication import Group, ShardStatus, declare

GROUPS_FROM: Final = 1 << 17
"""The group id of shard 0 in the node's write-ahead log. Shard n has this id plus n."""

CHANGE_TIMEOUT_S: Final = 5.0
"""The timeout in seconds for a change of a shard's Raft configuration to commit."""

LOOK_S: Final = 0.1
"""The interval in seconds between checks whether a learner, or the next leader, has caught up."""

PAUSE_S: Final = (0.1, 5.0)
"""The initial and maximum backoff in seconds after a failed replica move or leadership transfer. A new view ends it."""

ASK_TIMEOUT_S: Final = 1.0
ASK_PAUSE_S: Final = (0.5, 4.0)
"""The initial and maximum backoff in seconds between a replica's queries whether it is still in its group.

A replica makes these queries once it is no longer an owner on the ring. A new view ends the pause.
"""

GONE: Final = (NodeState.OFFLINE, NodeState.LEFT)

witnessed: ContextVar[Call | None] = ContextVar("witnessed", default=None)
"""The forwarded read that is being handled, whose ``data`` holds the forwarding follower's read confirmation."""


class RaftReplication:
    """The replication policy for one replica of a shard, which keeps the shard's log in a Raft group."""

    def __init__(self, shard: Group) -> None:
        self._shard = shard
        self._group = shard.groups.open(
            GROUPS_FROM + shard.shard, f"shard {shard.shard}", shard.machine, shard.compaction
        )
        self._group.on_change = self._on_change
        self._owners: tuple[str, ...] = ()
        self._leader: str | None = None  # the latest known leader
        self._view: View | None = None  # the latest view
        self._look = asyncio.Event()
        self._viewed = asyncio.Event()
        self._served = 0  # The latest term in which the state machine was notified that this node leads.
        self._obstacle = ""
        self._clearing = self._retiring = False

    async def start(self) -> None:
        self._shard.env.tasks.start(self._place_forever(), name=f"db-place-{self._shard.shard}")

    # Membership changes

    def on_view(self, view: View) -> None:
        self._owners = self._shard.owners(view)
        viewed = self._viewed
        self._viewed = asyncio.Event()
        viewed.set()
        self._begin(view)
        leader = self._group.leader
        if leader is not None and self._is_gone(view, leader):
            self._group.wake(leader)
            online = (name for name in self._planned() if name in view.online)
            if next(online, None) == self._shard.name:
                self._group.campaign()
        self._notice_restarts(view)
        self._retire_if_former()
        self._look_if_leading()

    def _notice_restarts(self, view: View) -> None:
        """Notify the Raft group, if this node leads, of members that restarted and lost the messages in flight."""
        before = self._view
        self._view = view
        if self._group.role == LEADER:
            incarnations = {} if before is None else {name: before.members[name].incarnation for name in before.online}
            for name in view.online:
                if incarnations.get(name) != view.members[name].incarnation:
                    self._group.returned(name)

    def _begin(self, view: View) -> None:
        if self._group.begun or not view.founders:
            return
        shard = self._shard.shard
        me = self._shard.groups.replicas.me
        founders = view.founders[shard]
        self._group.begin(founders)
        if founders[:1] == (me,):
            self._group.campaign()

    @staticmethod
    def _is_gone(view: View, name: str) -> bool:
        member = view.members.get(name)
        return member is None or member.state in GONE

    def _planned(self) -> tuple[str, ...]:
        return plan(self._shard.view(), self._owners, self._group.configuration.voters)

    def _on_change(self) -> None:
        raft = self._group
        if (leader := raft.leader) is not None and leader != self._leader:
            self._leader = leader
            self._shard.on_leader(leader)
        if raft.serves:
            if self._served != raft.term:
                self._served = raft.term
                self._shard.machine.serving()
            self._publish()
        if raft.dismissed:
            self._clear()
        self._retire_if_former()
        self._look_if_leading()

    def _publish(self) -> None:
        events = self._shard.env.events
        raft = self._group
        if events.active and raft.settled:
            events.publish(
                "shard_primary", shard=self._shard.shard, generation=raft.term,
                replicas=[self._shard.name, *(n for n in raft.configuration.voters if n != self._shard.name)],
            )  # fmt: skip

    # Requests

    @property
    def primary(self) -> str | None:
        """The leader known to this replica, or None if there is none or the membership view shows it as offline or
        removed.
        """
        leader = self._group.leader
        return None if leader is None or self._is_gone(self._shard.view(), leader) else leader

    def _refer(self, error: NotOwner) -> NotOwner:
        """Wake the shard's Raft group and return ``error``, after a request for the leader reached this follower.

        The group may be quiescent although its leader has failed.
        """
        self._group.leave_quiet()
        return error

    async def propose(self, payload: bytes, deadline_s: float) -> Any:
        try:
            return await self._group.propose(payload, deadline_s)
        except NotOwner as error:
            error.details["owner"] = self.primary
            raise self._refer(error) from None

    async def propose_all(self, payloads: Sequence[bytes], deadline_s: float) -> list[Any]:
        """Propose several commands and return the outcome or error of each; see :meth:`Group.propose_all`."""
        try:
            outcomes = await self._group.propose_all(payloads, deadline_s)
        except NotOwner as error:
            error.details["owner"] = self.primary
            raise self._refer(error) from None
        for outcome in outcomes:
            if isinstance(outcome, NotOwner):
                outcome.details["owner"] = self.primary
        return outcomes

    async def read_barrier(self, deadline_s: float) -> None:
        if self._group.role != LEADER:
            leader = self.primary
            raise self._refer(NotOwner(f"shard {self._shard.shard}: its leader is {leader}", owner=leader))
        if not self._has_witness():
            await self._group.read_barrier(deadline_s)

    def _has_witness(self) -> bool:
        call = witnessed.get()
        # Other tasks may inherit the variable, but a confirmation is not valid for a read that began after it.
        if call is None or call is not current_call.get() or call.finished:
            return False
        return self._group.is_confirmed_by(call.source, call.data)

    async def handle(self, source: str, message: list[Any], data: bytes) -> Reply:
        if message == ["members"]:
            raft = self._group
            if raft.serves and raft.settled:
                # Confirm the leadership, because a deposed leader does not know of new members.
                await raft.read_barrier(self._now_s() + ASK_TIMEOUT_S)
            # Check again: a change may have begun meanwhile and may never commit.
            if not (raft.serves and raft.settled):
                return Reply([raft.leader, 0, []])
            return Reply([raft.leader, raft.term, list(raft.configuration.members)])
        raise BadRequest(f"shard {self._shard.shard}: not a message of the Raft protocol: {message!r:.100}")

    # Moving replicas

    def _look_if_leading(self) -> None:
        if self._group.role == LEADER:
            self._look.set()

    async def _place_forever(self) -> None:
        pause_s = PAUSE_S[0]
        while True:
            await self._look.wait()
            self._look.clear()
            try:
                while await self._place():
                    pause_s = PAUSE_S[0]
            except GoStoreError as error:
                self._obstacle = error.message
                self._shard.env.log.info("shard %d: %s", self._shard.shard, error.message)
                await self._pause(pause_s)
                pause_s = min(2 * pause_s, PAUSE_S[1])
                self._look.set()

    async def _pause(self, pause_s: float) -> None:
        """Wait for about ``pause_s`` seconds, or until the membership view or the shard's Raft group changes."""
        self._look.clear()
        try:
            async with asyncio.timeout(pause_s * self._shard.env.rng.uniform(0.5, 1.0)):
                await self._look.wait()
        except TimeoutError:
            pass

    async def _place(self) -> bool:
        """Take one step to move the shard's replicas and leadership to its owners on the hash ring, if this node leads.

        Returns False if there is nothing left to do.
        """
        raft = self._group
        first = self._successor()
        if self._move() is None and (first is None or not raft.caught_up(first)):
            if first is None and not (raft.serves and raft.configuration.learners):
                return False
            await self._pause(LOOK_S)
            return True
        async with self._shard.moves:
            # Plan again, because the state may have changed while this shard waited for the semaphore.
            move = self._move()
            if move is not None:
                await raft.change(move.voters, move.learners, self._now_s() + CHANGE_TIMEOUT_S)
            elif (first := self._successor()) is not None and raft.caught_up(first):
                raft.transfer(first)
                await raft.wait_changed(self._now_s() + CHANGE_TIMEOUT_S)
        return True

    def _move(self) -> Move | None:
        raft = self._group
        view = self._shard.view()
        if not (raft.serves and raft.settled):
            return None
        move = next_move(raft.configuration, self._planned(), self._shard.name, view.online, raft.caught_up)
        return move if move is not None and has_live_majority(view, move.voters) else None

    def _successor(self) -> str | None:
        """Return the shard's first owner on the hash ring if the leadership should be transferred to it now, else None.

        That requires a stable configuration without learners, in which the owner is another online voter.
        """
        raft = self._group
        if not (raft.serves and raft.settled) or raft.configuration.learners:
            return None
        first = next(iter(self._planned()), self._shard.name)
        online = first in self._shard.view().online and first in raft.configuration.voters
        return first if online and first != self._shard.name else None

    def _now_s(self) -> float:
        return asyncio.get_running_loop().time()

    # Deleting a removed replica

    def _holds(self) -> bool:
        """Return whether this node has a copy of the shard or regards itself as a member of the shard's Raft group.

        An initial member may be replaced before it has any log entry.
        """
        raft = self._group
        return raft.begun and (raft.last.index > 0 or self._shard.name in raft.configuration.members)

    def _clear(self) -> None:
        if not self._clearing and self._holds():
            self._clearing = True
            self._shard.env.tasks.start(self._clear_now(), name=f"db-clear-{self._shard.shard}")

    async def _clear_now(self) -> None:
        try:
            await self._group.clear()
        finally:
            self._clearing = False

    def _is_former(self) -> bool:
        """Return whether this node has a copy of the shard but is neither an owner on the ring nor the leader."""
        return self._shard.name not in self._owners and self._group.role != LEADER and self._holds()

    def _retire_if_former(self) -> None:
        if self._is_former() and not self._retiring:
            self._retiring = True
            self._shard.env.tasks.start(self._retire(), name=f"db-retire-{self._shard.shard}")

    async def _retire(self) -> None:
        """Poll the shard's owners on the hash ring to learn whether this replica was removed from the Raft group while
        it was away, and delete its copy if so.

        Polling ends when the copy is deleted, or the node is an owner or the leader again.
        """
        pause_s = ASK_PAUSE_S[0]
        try:
            while self._is_former():
                viewed = self._viewed
                try:
                    async with asyncio.timeout(pause_s * self._shard.env.rng.uniform(0.5, 1.0)):
                        await viewed.wait()
                    pause_s = ASK_PAUSE_S[0]
                except TimeoutError:
                    pass
                for name in self._owners:
                    if await self._dismissed(name):
                        self._clear()
                        break
                pause_s = min(2 * pause_s, ASK_PAUSE_S[1])
        finally:
            self._retiring = False

    async def _dismissed(self, name: str) -> bool:
        """Ask the node ``name``, and return whether it leads the shard with a committed Raft configuration that
        excludes this node.

        Its term may be lower than the local one, because a removed replica advances its own term independently.
        """
        raft = self._group
        last = self._group.last
        try:
            reply = await self._shard.send(name, ["members"], b"", ASK_TIMEOUT_S)
        except GoStoreError as error:
            self._shard.env.log.debug("keeping shard %d, removal unconfirmed: %s", self._shard.shard, error.message)
            return False
        match reply.value:
            case [_, int(), [*members]]:
                return raft.last == last and bool(members) and self._shard.name not in members
        self._shard.env.log.warning("%s sent a reply that is not a list of members: %.100r", name, reply.value)
        return False

    # Status for the live view and other parts of the node

    @property
    def role(self) -> str:
        raft = self._group
        core = self._group.raft
        if core is None:
            return "idle"
        if core.role == LEADER:
            return "primary" if raft.serves else "recovering"
        return "backup" if raft.applied or self._holds() else "idle"

    def _behind(self, voters: Sequence[str]) -> list[str]:
        """Return the online voters that have not yet caught up on the entries written while they were away."""
        online = self._shard.view().online
        return [
            name for name in voters if name != self._shard.name and name in online and not self._group.up_to_date(name)
        ]

    def status(self) -> ShardStatus:
        raft = self._group
        role = self.role
        planned = self._planned()
        configuration = raft.configuration
        settled = raft.settled and not configuration.learners and sorted(configuration.voters) == sorted(planned)
        behind = self._behind(configuration.voters) if role == "primary" else []
        details = {
            "leader": raft.leader,
            "role_in_term": raft.role,
            "quiet": raft.quiet,
            "learners": list(configuration.learners),
            "outgoing": list(configuration.outgoing),
            "behind": behind,
            "snapshot": raft.snapshot_index,
        }
        if role == "recovering":
            details["obstacle"] = "its first entry is not committed yet"
        elif role == "backup" and self.primary is None:
            details["obstacle"] = "no leader is known"
        elif self._obstacle and not settled:
            details["obstacle"] = self._obstacle
        return ShardStatus(
            self._shard.shard,
            role,
            raft.leader,
            raft.term,
            configuration.voters,
            planned,
            raft.last.index,
            raft.committed,
            role == "primary" and settled and not behind,
            details,
        )


declare(RaftReplication)
