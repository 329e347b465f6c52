"""The replication policy ``raft``: the replicas of a shard are a consensus group.

Theory of operation
===================

A command is committed when a majority of the group has it on the medium, whatever the others
believe (:mod:`gostore.consensus`). Reads at the leader are linearizable: a majority confirms that it still leads. So no
view of the cluster is needed for safety: the view says who *should* hold the shard and who is to be asked first.

*A witness.* A follower that passes a read on to its leader says in which term it is. In a group of three, the two are
that majority, so the read costs no round of heartbeats. Nodes of earlier releases neither say it nor look at it.

*Founding.* ``View.founders``, decided once with the first members, says with which voters each group begins. The first
of them stands at once; no other node ever begins a group.

*Who leads* may be any voter; the others name it (``NotOwner``). A leader that is declared offline is
replaced by the first online voter of the preference list, which stands at once. When all replicas are in their places,
the leader hands over to the first owner of the ring, so that the leads are spread as the keys are.

*Moving.* The leader compares the group's configuration with the ring and moves one replica at a time (:mod:`.moves`);
a node moves a few shards at a time. A replica that is no longer a member forgets its copy: it learns that from its own
log, or, if it was away, from the leader.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextvars import ContextVar
from typing import Any, Final

from gostore.cluster.members import NodeState
from gostore.cluster.view import View
from gostore.comm import Call, Reply, current_call
from gostore.consensus.ready import LEADER
from gostore.core.errors import BadRequest, GoStoreError, NotOwner
from gostore.services.db.moves import Move, can_go_on, next_move, plan
from gostore.services.db.replication import Group, ShardStatus, declare

GROUPS_FROM: Final = 1 << 17
"""Number of the first shard's group in the node's log."""

CHANGE_TIMEOUT_S: Final = 5.0
"""Time for a change of the members to be committed."""

LOOK_S: Final = 0.1
"""Pause between checks whether a learner, or the successor, has caught up."""

PAUSE_S: Final = (0.1, 5.0)
"""Pause after a move or a transfer that failed: from, doubling, to. A new view ends it."""

ASK_TIMEOUT_S: Final = 1.0
ASK_PAUSE_S: Final = (0.5, 4.0)
"""Pause between questions of a replica off the ring whether it is still a member: from, doubling, to. A new view ends
it."""

GONE: Final = (NodeState.OFFLINE, NodeState.LEFT)

witnessed: ContextVar[Call | None] = ContextVar("witnessed", default=None)
"""A read that another node has passed on, with its testimony as ``data``."""


class RaftReplication:
    """One replica of a shard whose log is that of a Raft group."""

    def __init__(self, shard: Group) -> None:
        self._shard = shard
        self._group = shard.groups.open(
            GROUPS_FROM + shard.shard, f"shard {shard.shard}", shard.machine, shard.compaction
        )
        self._group.on_change = self._on_change
        self._owners: tuple[str, ...] = ()
        self._leader: str | None = None  # the latest known leader
        self._view: View | None = None  # the latest
        self._look = asyncio.Event()
        self._viewed = asyncio.Event()
        self._served = 0  # the latest term in which the machine was told that it serves
        self._obstacle = ""
        self._clearing = self._retiring = False

    async def start(self) -> None:
        self._shard.env.tasks.start(self._place_forever(), name=f"db-place-{self._shard.shard}")

    # the cluster

    def on_view(self, view: View) -> None:
        self._owners = self._shard.owners(view)
        viewed, self._viewed = self._viewed, asyncio.Event()
        viewed.set()
        self._begin(view)
        leader = self._group.leader
        if leader is not None and self._is_gone(view, leader):
            self._group.wake(leader)
            online = (name for name in self._planned() if name in view.online)
            if next(online, None) == self._shard.name:
                self._group.campaign()
        self._meet_again(view)
        self._retire_if_former()
        self._look_if_leading()

    def _meet_again(self, view: View) -> None:
        """Members that have started again lack what was on its way to them."""
        before, self._view = self._view, view
        if self._group.role == LEADER:
            lives = {} if before is None else {name: before.members[name].incarnation for name in before.online}
            for name in view.online:
                if lives.get(name) != view.members[name].incarnation:
                    self._group.returned(name)

    def _begin(self, view: View) -> None:
        if self._group.begun or not view.founders:
            return
        shard, me = self._shard.shard, self._shard.groups.replicas.me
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
        events, raft = self._shard.env.events, self._group
        if events.active and raft.settled:
            events.publish(
                "shard_primary", shard=self._shard.shard, generation=raft.term,
                replicas=[self._shard.name, *(n for n in raft.configuration.voters if n != self._shard.name)],
            )  # fmt: skip

    # requests

    @property
    def primary(self) -> str | None:
        """The leader as far as this replica knows, unless the view says that it has left."""
        leader = self._group.leader
        return None if leader is None or self._is_gone(self._shard.view(), leader) else leader

    def _refer(self, error: NotOwner) -> NotOwner:
        """A request for the leader came to this replica.

        Its group may be quiet although the leader has failed: check it.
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
        """Propose several commands; see :meth:`Group.propose_all`."""
        try:
            told = await self._group.propose_all(payloads, deadline_s)
        except NotOwner as error:
            error.details["owner"] = self.primary
            raise self._refer(error) from None
        for one in told:
            if isinstance(one, NotOwner):
                one.details["owner"] = self.primary
        return told

    async def read_barrier(self, deadline_s: float) -> None:
        if self._group.role != LEADER:
            leader = self.primary
            raise self._refer(NotOwner(f"shard {self._shard.shard}: its leader is {leader}", owner=leader))
        if not self._has_witness():
            await self._group.read_barrier(deadline_s)

    def _has_witness(self) -> bool:
        call = witnessed.get()
        # Other work may inherit the variable, but a testimony says nothing about a read that began after it.
        if call is None or call is not current_call.get() or call.finished:
            return False
        return self._group.is_confirmed_by(call.source, call.data)

    async def handle(self, source: str, message: list[Any], data: bytes) -> Reply:
        if message == ["members"]:
            raft = self._group
            if raft.serves and raft.settled:
                # A deposed leader does not know new members.
                await raft.read_barrier(self._now_s() + ASK_TIMEOUT_S)
            if not (raft.serves and raft.settled):  # also if a change has begun meanwhile, which may never be committed
                return Reply([raft.leader, 0, []])
            return Reply([raft.leader, raft.term, list(raft.configuration.members)])
        raise BadRequest(f"shard {self._shard.shard}: not a message of raft: {message!r:.100}")

    # moving replicas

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
        """Wait until something changes, or for this pause."""
        self._look.clear()
        try:
            async with asyncio.timeout(pause_s * self._shard.env.rng.uniform(0.5, 1.0)):
                await self._look.wait()
        except TimeoutError:
            pass

    async def _place(self) -> bool:
        """Make one step towards the replicas that the ring wants, if this node leads. Returns whether to continue."""
        raft, first = self._group, self._successor()
        if self._move() is None and (first is None or not raft.caught_up(first)):
            if first is None and not (raft.serves and raft.configuration.learners):
                return False
            await self._pause(LOOK_S)
            return True
        async with self._shard.moves:
            # Plan again: this shard may have waited for its turn.
            move = self._move()
            if move is not None:
                await raft.change(move.voters, move.learners, self._now_s() + CHANGE_TIMEOUT_S)
            elif (first := self._successor()) is not None and raft.caught_up(first):
                raft.transfer(first)
                await raft.wait_changed(self._now_s() + CHANGE_TIMEOUT_S)
        return True

    def _move(self) -> Move | None:
        raft, view = self._group, self._shard.view()
        if not (raft.serves and raft.settled):
            return None
        move = next_move(raft.configuration, self._planned(), self._shard.name, view.online, raft.caught_up)
        return move if move is not None and can_go_on(view, move.voters) else None

    def _successor(self) -> str | None:
        """The first owner, if it should take over the leadership: the members are right, and it is another node."""
        raft = self._group
        if not (raft.serves and raft.settled) or raft.configuration.learners:
            return None
        first = next(iter(self._planned()), self._shard.name)
        online = first in self._shard.view().online and first in raft.configuration.voters
        return first if online and first != self._shard.name else None

    def _now_s(self) -> float:
        return asyncio.get_running_loop().time()

    # leaving

    def _holds(self) -> bool:
        """Whether this node has a copy or regards itself as a member.

        A founder may be replaced before it has any entry.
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
        """Whether this node has a copy but is off the ring, and does not lead."""
        return self._shard.name not in self._owners and self._group.role != LEADER and self._holds()

    def _retire_if_former(self) -> None:
        if self._is_former() and not self._retiring:
            self._retiring = True
            self._shard.env.tasks.start(self._retire(), name=f"db-retire-{self._shard.shard}")

    async def _retire(self) -> None:
        """Ask until the copy is deleted or the node is a member again. It may have been removed while it was away."""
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
        """Whether another node leads a committed configuration without this node.

        Its term may be lower than the one here, because a replica that is no member has terms of its own.
        """
        raft, last = self._group, self._group.last
        try:
            reply = await self._shard.send(name, ["members"], b"", ASK_TIMEOUT_S)
        except GoStoreError as error:
            self._shard.env.log.debug("shard %d is kept: %s", self._shard.shard, error.message)
            return False
        match reply.value:
            case [_, int(), [*members]]:
                return raft.last == last and bool(members) and self._shard.name not in members
        self._shard.env.log.warning("%s answers what is no list of members: %.100r", name, reply.value)
        return False

    # for views and other parts of the node

    @property
    def role(self) -> str:
        raft, core = self._group, self._group.raft
        if core is None:
            return "idle"
        if core.role == LEADER:
            return "primary" if raft.serves else "recovering"
        return "backup" if raft.applied or self._holds() else "idle"

    def _behind(self, voters: Sequence[str]) -> list[str]:
        """Online replicas that still have to receive what was written while they were away."""
        online = self._shard.view().online
        return [
            name for name in voters if name != self._shard.name and name in online and not self._group.up_to_date(name)
        ]

    def status(self) -> ShardStatus:
        raft, role, planned = self._group, self.role, self._planned()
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
