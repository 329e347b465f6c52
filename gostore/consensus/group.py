"""One consensus group at one node: takes requests, and answers them when its core has finished. See :mod:`.groups`.

    group = groups.open(number, "shard 3", machine)   # replays what is there
    group.begin(("n1", "n2", "n3"))                   # its founders, as replicas; later calls do nothing
    group.campaign()                                  # at the first of the founders
    outcome = await group.propose(payload, deadline_s)
    await group.read_barrier(deadline_s)              # then this node's machine may be read, linearizably
    await group.change(voters, learners, deadline_s)
    group.on_change = ...                             # role, term, leader, configuration; it serves; or holds anything

Members are named by their nodes here, and by their replicas in the core: see :mod:`.replicas`.

Deadlines are loop times. ``NotOwner`` (``details["owner"]``: the leader, or None) is definite, ``Unavailable`` is
unless it says otherwise, ``Timeout`` is indefinite: what was proposed may still be applied.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, Protocol

from gostore.cluster.members import node_of
from gostore.consensus.configuration import NOBODY, Configuration
from gostore.consensus.deadlines import let_fail
from gostore.consensus.journal import TAIL_SIZE_BYTES_MAX, ReplicaJournal
from gostore.consensus.messages import COMMAND, CONFIGURATION, NOOP, LogEntry, Message, Point, Vote
from gostore.consensus.pieces import fragments
from gostore.consensus.raft import Raft
from gostore.consensus.ready import FOLLOWER, LEADER, HardState, ReadState, Ready, Snapshot, Status
from gostore.core.errors import GoStoreError, NotOwner, Timeout, Unavailable

if TYPE_CHECKING:
    from gostore.consensus.groups import Groups

EARLY_MAX: Final = 16
"""Peers whose vote request is kept until the group begins at this node."""

READERS_MAX: Final = 4096
"""Reads that share one request for an index; more are refused as unavailable."""

PROPOSALS_MAX: Final = 4096
"""Commands of one group that may wait for their commit at one node; more are refused as unavailable."""


SUCCESSOR_TIMEOUTS: Final = 3.0
"""Election time-outs in which a successor is usually elected and has committed the entries that it inherits. Commands
that wait at a deposed leader fail after this time with an unknown outcome. Larger: fewer unknown outcomes; smaller:
clients repeat the command elsewhere sooner."""


@dataclass(frozen=True, slots=True)
class Compaction:
    """When a group writes its state as a snapshot, and drops its log.

    One of two conditions is sufficient:

    * The entries since the last snapshot have more than ``size_bytes``, and more than the state. Snapshots then write
      at most as many bytes as entries do.
    * There are more than ``entries`` of them, with more than a quarter of the size of the state. This bounds the replay
      after a restart.

    While a live follower still needs the entries that would be dropped, the leader waits until there are twice as many.
    Otherwise this follower would need another snapshot, and under steady writes one after the other.
    """

    size_bytes: int = 4 * 1024 * 1024
    entries: int = 20_000

    @property
    def tail_entries(self) -> int:
        """Entries kept before a snapshot, so that a replica that lags a little does not need the snapshot."""
        return min(256, self.entries // 4)


class StateMachine(Protocol):
    """Executes the entries of the log. All methods are synchronous: nothing else runs meanwhile."""

    @property
    def size_bytes(self) -> int:
        """The approximate size of a snapshot."""
        ...

    def apply(self, index: int, payload: bytes) -> Any:
        """Execute a committed entry; returns the outcome for the proposer. An exception stops the node."""
        ...

    def skip(self, index: int) -> None:
        """A committed entry that is no command, such as a new configuration."""
        ...

    def snapshot(self) -> Iterator[bytes]:
        """The state of this moment, in pieces of any size, whatever is applied meanwhile."""
        ...

    def restore(self, pieces: list[bytes]) -> None:
        """Become the state of a snapshot; an empty list means the initial state."""
        ...


class Group:
    """Made by :meth:`Groups.open`. ``applied``: the last entry that the machine executed. ``on_change``: see above."""

    def __init__(self, groups: Groups, number: int, name: str, machine: StateMachine, compaction: Compaction) -> None:
        self.number = number
        self.name = name
        self.machine = machine
        self.on_change: Callable[[], None] = lambda: None
        self.journal = ReplicaJournal(groups.wal, number)
        self.applied = self.journal.start.index
        self.armed_s = float("inf")
        """When the timer of the driver is set for this group."""
        self.raft: Raft | None = None
        self._groups = groups
        self._replicas = groups.replicas
        self._shown = (NOBODY, 0, NOBODY)  # (configuration of the core, version of the replicas, the same with names)
        self._env = groups.env
        self._loop = asyncio.get_running_loop()
        self._now_s = groups.time_s
        self._compaction = compaction
        self._served = 0  # the latest term in which this node began to serve
        self._waiters: dict[int, tuple[int, asyncio.Future[Any]]] = {}
        self._reads: dict[int, list[asyncio.Future[None]]] = {}
        self._read_number = 0
        self._gathering: list[asyncio.Future[None]] | None = None
        self._changed = asyncio.Event()
        self._compacting = False
        self._installing_term = 0
        self._early: dict[str, Vote] = {}
        self.snapshots_installed = 0
        if state := self.journal.take_state():
            machine.restore(state)
        if not self.journal.empty:
            self._start()

    def __repr__(self) -> str:
        return f"<Group {self.number} {self.name!r} {self.status}>"

    def _start(self) -> None:
        self.raft = Raft(
            self._replicas.me, self.journal.restored(), self, self._groups.tunables, self._env.rng, self._now_s()
        )

    def ready(self, now_s: float) -> Ready | None:
        """The pending work of the core; see :meth:`Raft.ready`."""
        self._gathering = None  # later reads may miss the round of heartbeats that is sent now
        return None if self.raft is None else self.raft.ready(now_s)

    # state

    @property
    def begun(self) -> bool:
        """Whether this node takes part. In a new group it does so after :meth:`begin`."""
        return self.raft is not None

    @property
    def status(self) -> Status:
        return Status(self.role, self.term, self.leader)

    @property
    def term(self) -> int:
        return 0 if self.raft is None else self.raft.term

    @property
    def role(self) -> str:
        return FOLLOWER if self.raft is None else self.raft.role

    @property
    def leader(self) -> str | None:
        return None if self.raft is None or self.raft.leader is None else node_of(self.raft.leader)

    @property
    def serves(self) -> bool:
        """Whether this node leads and has applied everything that earlier leaders may have acknowledged."""
        return self.raft is not None and self.raft.role == LEADER and self._served == self.raft.term

    @property
    def configuration(self) -> Configuration:
        """The latest configuration in this node's log, committed or not."""
        if self.raft is None:
            return NOBODY
        configuration, version = self.raft.log.configuration, self._replicas.version
        if self._shown[0] is not configuration or self._shown[1] != version:
            self._shown = (configuration, version, self._replicas.shown(configuration))
        return self._shown[2]

    @property
    def is_member(self) -> bool:
        """Whether this node's replica is in the configuration."""
        return self.raft is not None and self._replicas.me in self.raft.log.configuration.members

    @property
    def settled(self) -> bool:
        """Whether the configuration is committed, and no change of it is under way."""
        raft = self.raft
        return raft is not None and raft.log.configuration_index <= self.applied and not raft.log.configuration.joint

    @property
    def dismissed(self) -> bool:
        """Whether this node was removed from the group, as far as it can know.

        A replica that is catching up reads old configurations, from before it was added. They do not count.
        """
        raft = self.raft
        if raft is None or raft.lags or not self.settled:
            return False
        return bool(raft.log.configuration.voters) and self._replicas.me not in raft.log.configuration.members

    @property
    def committed(self) -> int:
        return 0 if self.raft is None else self.raft.log.committed

    @property
    def last(self) -> Point:
        return self.journal.start if self.raft is None else self.raft.log.last

    def caught_up(self, name: str) -> bool:
        """Whether a learner may become a voter; false when this node does not lead."""
        return self.raft is not None and self.raft.caught_up(self._replicas.at(name))

    def up_to_date(self, name: str) -> bool:
        """Whether another replica has all that was written while it was away; false when this node does not lead."""
        return self.raft is not None and self.raft.up_to_date(self._replicas.at(name))

    def returned(self, name: str) -> None:
        """A member has started again. If this node leads, it sends it at once what it lacks."""
        if self.raft is not None and self.raft.role == LEADER:
            self.raft.returned(self._replicas.at(name))
            self._groups.mark(self)

    @property
    def quiet(self) -> bool:
        """Whether all replicas are up to date and no timer runs."""
        return self.raft is not None and self.raft.asleep

    @property
    def snapshot_index(self) -> int:
        """The last entry that the latest snapshot contains."""
        return self.journal.start.index

    def statistics(self) -> dict[str, Any]:
        """Figures for views: those of :meth:`Raft.statistics`, and some about snapshots.

        ``snapshot``: index of the latest one. ``installed``: received from a leader since the start. ``size_bytes``:
        approximate size. ``sent_bytes``: what a follower has acknowledged of the one that it is being sent.
        """
        found = {} if self.raft is None else self._named(self.raft.statistics())
        for follower in found.get("followers", {}).values():
            if "chunk" in follower:
                follower["sent_bytes"] = follower["chunk"] * self._groups.tunables.fragment_size_bytes_max
        return {
            **found, "applied": self.applied, "snapshot": self.snapshot_index,
            "installed": self.snapshots_installed, "size_bytes": self.machine.size_bytes,
        }  # fmt: skip

    def timer(self, now_s: float) -> list[float] | None:
        """Seconds until this replica starts an election, and the election time-out; None while no timer runs."""
        election_s = math.inf if self.raft is None else self.raft.election_s
        if election_s == math.inf:
            return None
        return [round(max(election_s - now_s, 0.0), 3), self._groups.tunables.election_timeout_s]

    def _named(self, found: dict[str, Any]) -> dict[str, Any]:
        """The figures of the core with names of nodes instead of replicas, as views need them."""
        nodes = {what: list(dict.fromkeys(map(node_of, found[what]))) for what in ("voters", "learners", "outgoing")}
        # If a node has two replicas, the present one counts. It comes later in the list, as a learner.
        followers = {node_of(name): follower for name, follower in found["followers"].items()}
        vote = None if found["vote"] is None else node_of(found["vote"])
        return {**found, **nodes, "leader": self.leader, "vote": vote, "followers": followers}

    # requests

    def begin(self, founders: Sequence[str]) -> None:
        """Take part. ``founders``: the first replicas of the group. Other nodes learn the members from a leader.

        All founders must be given the same list. The call has no effect if the group has begun or has a log.
        """
        if self.raft is None and self.journal.empty:
            self.journal.found(Configuration(tuple(founders)) if self._replicas.me in founders else NOBODY)
            self._start()
            self._groups.mark(self)
            early, self._early = self._early, {}
            for source, vote in early.items():
                self.receive(source, vote)

    def _core(self) -> Raft:
        if self.raft is None:
            raise NotOwner(f"{self.name}: {self._env.name} does not take part yet", owner=None)
        return self.raft

    async def propose(self, payload: bytes, deadline_s: float) -> Any:
        """Commit and apply one command; returns its outcome. Raises the errors of the module, and ``TooLarge``."""
        raft = self._core()
        if len(self._waiters) >= PROPOSALS_MAX:
            raise Unavailable(f"{self.name}: {PROPOSALS_MAX} commands wait for their commit: try again later")
        point = raft.propose((payload,), self._now_s())
        future = self._loop.create_future()
        self._waiters[point.index] = (point.term, future)
        self._groups.mark(self)
        self._groups.deadlines.add(future, deadline_s, self._not_committed, point.index)
        try:
            return await future
        finally:
            if self._waiters.get(point.index, (0, None))[1] is future:
                del self._waiters[point.index]

    async def propose_all(self, payloads: Sequence[bytes], deadline_s: float) -> list[Any]:
        """Propose several commands in this order, with nothing in between. Returns the outcome or the error of each.

        Raises only if none of them was proposed.
        """
        raft = self._core()
        if len(self._waiters) + len(payloads) > PROPOSALS_MAX:
            raise Unavailable(f"{self.name}: {len(self._waiters)} commands wait for their commit: try again later")
        point = raft.propose(payloads, self._now_s())
        futures: list[asyncio.Future[Any]] = []
        for index in range(point.index, point.index + len(payloads)):
            future = self._loop.create_future()
            futures.append(future)
            self._waiters[index] = (point.term, future)
        self._groups.mark(self)
        # Entries are applied in order: a call without an outcome when the last one has its own will never get one.
        self._groups.deadlines.add(futures[-1], deadline_s, self._not_committed, point.index + len(futures) - 1)
        try:
            await asyncio.wait((futures[-1],))
        finally:
            for index, future in enumerate(futures, point.index):
                if self._waiters.get(index, (0, None))[1] is future:
                    del self._waiters[index]
        return [
            (future.exception() or future.result()) if future.done() else self._not_committed(index)
            for index, future in enumerate(futures, point.index)
        ]

    def _not_committed(self, index: int) -> Timeout:
        return Timeout(
            f"{self.name}: entry {index} was not committed in time by {self.configuration}: it may still be; repeat it "
            "with its request id"
        )

    async def read_barrier(self, deadline_s: float) -> None:
        """Wait until a read of this node's machine is linearizable, also at a follower. All errors are definite.

        Calls that arrive before the core hands out its work again share one request.
        """
        gathering = self._gathering
        if gathering is None:
            number = self._read_number + 1
            self._core().read(number, self._now_s())
            self._read_number = number
            gathering = self._gathering = self._reads[number] = []
            self._groups.mark(self)
        elif len(gathering) >= READERS_MAX:
            raise Unavailable(f"{self.name}: {READERS_MAX} reads wait for their index: try again later")
        future: asyncio.Future[None] = self._loop.create_future()
        gathering.append(future)
        self._groups.deadlines.add(future, deadline_s, self._not_confirmed)
        await future

    def testimony(self) -> bytes:
        """What a follower sends along with a read that it passes on to its leader; see :meth:`is_confirmed_by`."""
        return b"" if self.raft is None else self._testimony(self._replicas.me, self.raft.term)

    def _testimony(self, replica: str, term: int) -> bytes:
        return f"{self.number} {replica} {term}".encode()

    def is_confirmed_by(self, node: str, testimony: bytes) -> bool:
        """Whether a read that came with this :meth:`testimony` of a node needs no :meth:`read_barrier`.

        It shows what the answer to a heartbeat would: after the read had begun, that replica knew of no newer term.
        """
        raft, replica = self.raft, self._replicas.at(node)
        return (
            raft is not None
            and self.serves
            and self.applied == raft.log.committed
            and testimony == self._testimony(replica, raft.term)
            and raft.log.configuration.won({raft.name: True, replica: True})
        )

    def _not_confirmed(self) -> Unavailable:
        return Unavailable(
            f"{self.name}: no quorum of {self.configuration} confirmed in time that {self.leader} is the "
            "leader: try again"
        )

    async def change(self, voters: Sequence[str], learners: Sequence[str], deadline_s: float) -> None:
        """Change the members; returns when the change is committed. Raises the errors of :meth:`Raft.change`.

        Also raises ``Timeout`` (indefinite) if it is not committed in time, or this node stops leading.
        """
        raft, replicas = self._core(), self._replicas
        point = raft.change(replicas.all_at(voters), replicas.all_at(learners), self._now_s())
        self._groups.mark(self)
        while not (self.settled and self.applied >= point.index):
            if raft is not self.raft or raft.role != LEADER or raft.term != point.term:
                raise Timeout(
                    f"{self.name}: {self._env.name} is no longer the leader: the change may still be committed"
                )
            await self.wait_changed(deadline_s)

    async def wait_changed(self, deadline_s: float) -> None:
        """Wait until ``on_change`` is called next. Raises ``Timeout``."""
        try:
            async with asyncio.timeout_at(deadline_s):
                await self._changed.wait()
        except TimeoutError:
            raise Timeout(f"{self.name}: nothing has changed in time; it is {self.status}") from None

    def transfer(self, to: str | None = None) -> str:
        """Begin to transfer leadership; returns the successor. Raises the errors of :meth:`Raft.transfer`."""
        successor = self._core().transfer(None if to is None else self._replicas.at(to), self._now_s())
        self._groups.mark(self)
        return node_of(successor)

    def campaign(self) -> bool:
        """Start an election now. Returns False if this node leads already, or has no vote."""
        if self.raft is None or not self.raft.campaign(self._now_s()):
            return False
        self._groups.mark(self)
        return True

    def wake(self, suspected: str) -> None:
        """A member is suspected to have failed. If it is the leader, prepare an election."""
        if self.raft is not None and self.leader == suspected and self.raft.role == FOLLOWER:
            self.raft.wake(self._now_s(), leader_suspected=True)
            self._groups.mark(self)

    def leave_quiet(self) -> None:
        """End a quiet phase, to check that the leader is alive or, at the leader, that it has a quorum."""
        if self.raft is not None and (self.raft.quiet or self.raft.role == LEADER):
            self.raft.wake(self._now_s())
            self._groups.mark(self)

    async def clear(self) -> None:
        """Forget the log and the state, because this node is no longer a member. Durable at return.

        The term is kept and raised by one, so that an earlier answer cannot be taken for a later one. The last point of
        the log is kept as the *tomb*: until this node holds as much again, it grants no votes, because replicas that do
        not know of its removal would still count them.
        """
        raft = self._core()
        tomb = max(raft.log.last, self.journal.tomb, key=lambda point: (point.term, point.index))
        self.raft = None  # meanwhile, messages are dropped and syncs are not reported
        self.journal.clear(HardState(raft.term + 1, None, 0), tomb)
        position = self.journal.take_drop()
        self.machine.restore([])
        self.applied = 0
        self.fail("this node is no longer a member")
        await self._groups.wal.sync()
        self.journal.drop(position)
        self._start()
        self._groups.mark(self)
        self._notify()

    # the storage of the core

    def entries(self, first: int, last: int) -> Iterator[LogEntry]:
        return self.journal.entries(first, last)

    def snapshot(self) -> Snapshot | None:
        point, configuration = self._here()
        return Snapshot(point, configuration, self._fragments())

    def _fragments(self) -> Iterator[bytes]:
        """The present state of the machine."""
        return fragments(self.machine.snapshot(), self._groups.tunables.fragment_size_bytes_max)

    def _here(self) -> tuple[Point, Configuration]:
        """The last applied entry, and the configuration at that point."""
        assert self.raft is not None
        term = self.raft.log.term(self.applied)
        assert term is not None, f"entry {self.applied} is not in the log"
        return Point(self.applied, term), self.raft.configuration_at(self.applied)

    # called by the driver

    def receive(self, source: str, message: Message) -> None:
        """Raises ``Corrupt`` as :meth:`Raft.receive`.

        The first founder starts an election as soon as it knows the group, possibly before the others do. They keep its
        request: if it were lost, the new group would have no leader for an election time-out.
        """
        raft = self.raft
        if raft is None:
            if isinstance(message, Vote) and self.journal.empty and len(self._early) < EARLY_MAX:
                self._early[source] = message
            return
        if type(message) is Vote and self._is_buried(raft):
            return
        if raft.receive(source, message, self._now_s()):
            self._groups.mark(self)
        if self._reads:
            for read in raft.confirmed():
                self._answer(read)

    def _is_buried(self, raft: Raft) -> bool:
        tomb, last = self.journal.tomb, raft.log.last
        return (last.term, last.index) < (tomb.term, tomb.index)

    def write(self, ready: Ready) -> None:
        """Write what must be durable, in the right order."""
        journal = self.journal
        if ready.hard_state is not None:
            journal.write_hard(ready.hard_state)
        for chunk in ready.chunks:
            if chunk.number == 0:
                self._installing_term = chunk.term
                journal.begin_installation(chunk.point, chunk.configuration)
            if chunk.done:
                self._install(chunk.point)
            else:
                journal.add_part(chunk.data)
        if ready.truncate_from is not None:
            journal.truncate(ready.truncate_from)
        if ready.entries:
            journal.append(ready.entries)

    def _install(self, point: Point) -> None:
        pieces = self.journal.end_installation()
        self.machine.restore(pieces)
        self.applied = point.index
        self.snapshots_installed += 1
        self._fail_waiters("the log was replaced by a snapshot", upto=point.index)
        self._env.events.publish(
            "raft_snapshot", group=self.name, index=point.index, term=point.term, bytes=sum(map(len, pieces))
        )

    def apply(self, ready: Ready) -> None:
        """Apply committed entries, answer the reads that are ready, and then report a change of status."""
        changed = (
            ready.status is not None
            or (ready.chunks and ready.chunks[-1].done)
            or (ready.entries and ready.entries[0].index == 1)
        )
        for entry in ready.committed:
            outcome = None
            if entry.kind == COMMAND:
                outcome = self.machine.apply(entry.index, entry.payload)
            else:
                self.machine.skip(entry.index)
            self.applied = entry.index
            if entry.kind != COMMAND:
                changed = self._applied_own(entry) or changed
            if entry.index in self._waiters:
                self._resolve(entry, outcome)
        for read in ready.reads:
            self._answer(read)
        if ready.status is not None:
            if ready.status.role == LEADER:
                self._env.events.publish("raft_leader", group=self.name, term=ready.status.term, leader=self._env.name)
            else:
                self._hasten()
            if ready.status.term > self._installing_term:
                self.journal.give_up_installation()  # the core starts a new one
        if changed:
            self._notify()
        if ready.committed:
            self._consider_compaction()

    def _applied_own(self, entry: LogEntry) -> bool:
        """An entry that is no command was applied. Returns whether ``on_change`` should be called."""
        raft = self.raft
        assert raft is not None
        leads = raft.role == LEADER
        if entry.kind == NOOP:
            self._served = entry.term
            return leads and entry.term == raft.term
        if entry.kind == CONFIGURATION and leads:
            made = Configuration.unpack(entry.payload)
            self._env.events.publish(
                "raft_configuration", group=self.name, index=entry.index, voters=list(map(node_of, made.voters)),
                learners=list(map(node_of, made.learners)), outgoing=list(map(node_of, made.outgoing)),
            )  # fmt: skip
        return True

    def _hasten(self) -> None:
        """This node stopped leading: its successor commits the waiting commands soon, or never."""
        until_s = self._now_s() + SUCCESSOR_TIMEOUTS * self._groups.tunables.election_timeout_s
        for index, (_, future) in self._waiters.items():
            self._groups.deadlines.add(future, until_s, self._not_committed, index)

    def _resolve(self, entry: LogEntry, outcome: Any) -> None:
        term, future = self._waiters.pop(entry.index)
        if future.done():
            return
        if term == entry.term:
            future.set_result(outcome)
        else:
            lost = f"{self.name}: entry {entry.index} was lost with the lead: ask again"
            let_fail(future, NotOwner(lost, owner=self.leader))

    def _answer(self, read: ReadState) -> None:
        for future in self._reads.pop(read.context, ()):
            if future.done():
                continue
            if read.index is not None:
                future.set_result(None)
            else:
                let_fail(future, NotOwner(f"{self.name}: the lead has changed: ask again", owner=self.leader))

    def _notify(self) -> None:
        changed, self._changed = self._changed, asyncio.Event()
        changed.set()
        self.on_change()

    def fail(self, why: str) -> None:
        """Fail all waiting calls."""
        self._fail_waiters(why)
        reads, self._reads, self._gathering = self._reads, {}, None
        for future in (future for futures in reads.values() for future in futures):
            if not future.done():
                let_fail(future, Unavailable(f"{self.name}: {why}"))

    def _fail_waiters(self, why: str, upto: int | None = None) -> None:
        for index in [index for index in self._waiters if upto is None or index <= upto]:
            _, future = self._waiters.pop(index)
            if not future.done():
                let_fail(future, Unavailable(f"{self.name}: {why}: it may have happened", definite=False))

    # compaction

    def _consider_compaction(self) -> None:
        if self._compacting or self.applied <= self.journal.start.index or not self._is_due(1):
            return
        if self.applied < self.committed:
            return  # a snapshot in the middle of a replay would copy the rest of the log
        if self._is_due(2) or not self._has_readers():
            self._compacting = True
            self._env.tasks.start(self._compact(), name=f"raft-compact-{self.number}")

    def _is_due(self, times: int) -> bool:
        """Whether the log has grown by ``times`` the limits of :class:`Compaction`."""
        journal, compaction = self.journal, self._compaction
        size, entries = journal.size_since_snapshot, journal.entries_since_snapshot
        if size <= times * compaction.size_bytes and entries <= times * compaction.entries:
            return False
        state = self.machine.size_bytes
        return size > times * max(compaction.size_bytes, state) or (
            entries > times * compaction.entries and size > times * state // 4
        )

    def _has_readers(self) -> bool:
        """Whether a live follower still needs entries that a compaction would drop."""
        if self.raft is None:
            return False
        held = self.raft.held_by_all(self._now_s())
        return (
            self.applied - held > self._compaction.tail_entries
            or self.raft.log.size_between(held + 1, self.applied) > TAIL_SIZE_BYTES_MAX
        )

    async def _compact(self) -> None:
        """Write the applied state as a snapshot, and drop the log before it."""
        journal, wal = self.journal, self._groups.wal
        try:
            if self.raft is None:
                return
            raft, pieces = self.raft, self._fragments()
            compaction = journal.begin_compaction(*self._here(), self._compaction.tail_entries)
            for piece in pieces:
                journal.add_piece(piece)
                await wal.sync()
                if not journal.is_open(compaction):
                    return
            position = journal.end_compaction()
            # Together with the journal: otherwise the core would ask it for entries that were dropped.
            if self.raft is raft and raft.log.start.index < compaction.tail:
                raft.compact(max(compaction.tail - 1, raft.log.start.index))
            await wal.sync()
            journal.drop(position)
        except GoStoreError as error:
            self._env.log.warning("%s: its snapshot was given up: %s", self.name, error)
        finally:
            self._compacting = False
