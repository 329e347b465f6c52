"""Spanner: two-phase commit over replicated shards, ordered by clocks with a bounded error."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from typing import Any, Final

import gostore as gs
from gostore.algorithms.multi_paxos import MultiPaxos
from gostore.algorithms.parameters import check_seconds
from gostore.algorithms.shards import Leaders, Shards
from gostore.algorithms.tablet import TICK_S, Attempt, Tablet, Values
from gostore.algorithms.transactions import Step, run_steps, steps_of

EPSILON_S: Final = 0.007
"""The largest error of TrueTime that the paper reports in production (section 3)."""

RUNNING_MAX: Final = 5_000
"""The most transactions that are under way at one node. Further ones are refused."""


class TrueTime:
    """A clock that returns an interval, which contains the true time if the node's clock is within ``epsilon_s``."""

    def __init__(self, me: gs.Me, epsilon_s: float = EPSILON_S) -> None:
        self.me = me
        self.epsilon_s = check_seconds("epsilon_s", epsilon_s)

    def _now(self) -> float:
        """Return a time that continues across launches, because the versions on disk carry it."""
        epoch_s: float = getattr(self.me, "epoch_s", 0.0)
        return self.me.now() + epoch_s if epoch_s else self.me.now()

    def earliest(self) -> float:
        """Return a time that has certainly passed."""
        return self._now() - self.epsilon_s

    def latest(self) -> float:
        """Return a time that has certainly not passed."""
        return self._now() + self.epsilon_s

    async def wait_past(self, timestamp: float) -> None:
        """Wait until a timestamp has certainly passed. The clock may be set back meanwhile."""
        while (left_s := timestamp - self.earliest()) >= 0:
            await self.me.sleep(left_s + TICK_S)


@gs.solves("transactional store", exactly_once=True)
@gs.assumes(
    channels="lossy",
    topology="complete",
    faults="crash-recovery",
    tolerates="minority",
    membership="fixed",
    clock_error_s=EPSILON_S,
    timely_delay_s=("timeout_s", 0.5),
    only_for_progress=["timely_delay_s"],
)
@gs.shows("gostore.algorithms.demos.spanner")
class Spanner:
    """Spanner runs transactions across shards, each a replicated log, and orders them by timestamps of real time.

    Problem: Transactional store. Any node accepts ``txn(steps)``, with steps such as ``["r", "x", None]``,
    ``["w", "x", 1]`` and ``["append", "y", 2]``, and replies with the steps and the values read. ``read`` and ``write``
    are transactions of one step.

    Assumptions: A fixed set of nodes that crash and recover with their disks, and clocks that are off by at most
    ``epsilon_s``. Messages may be lost, duplicated, reordered and delayed.

    Guarantee: Transactions are strictly serializable, which the paper calls externally consistent, and a retried one
    takes effect once. A transaction completes while a majority of each shard that it needs can communicate, unless an
    unfinished transaction on one of its keys needs another shard. A read-only transaction takes no locks, and is never
    aborted.

    Cost: A read-write transaction on k shards takes 2k + 1 log entries. Its reply needs two rounds of a log, of which
    the second overlaps with a commit wait of 2 epsilon. A read-only transaction takes one round, and k entries.

    Left out: Leader leases, so a read advances a shard's safe time through its log. Interactive transactions, reads in
    the past, moving data, and deleting old versions. The node that receives a request does the work of the client and
    of the coordinator's leader, but the coordinator's log has the decision, so that node's crash blocks nobody.

    Source: Corbett et al., "Spanner: Google's Globally-Distributed Database", OSDI 2012, sections 4.1 and 4.2.

    Args:
        shards: The number of shards, among which a hash divides the keys.
        replicas: The nodes of a shard: the first ones for shard 0, the next ones for shard 1, and so on in a circle.
            The default is 3, or all nodes if there are fewer.
        log: The class of the shards' logs, such as ``Raft``.
        epsilon_s: The uncertainty of TrueTime. Random faults shift clocks by the ``clock_error_s`` of ``gs.assumes``.
        timeout_s: The timeout of the logs and of calls, by default 0.5. After it, a lock's holder may be aborted.
        leaders: The first leader of each shard, as a list or by the shard's number, such as ``["n1", "n4"]``.
    """

    tablet: type[Tablet] = Tablet
    """The class of a shard's state machine."""

    def __init__(
        self,
        me: gs.Me,
        shards: int = 2,
        replicas: int | None = None,
        log: Any = MultiPaxos,
        epsilon_s: float = EPSILON_S,
        timeout_s: float | None = None,
        leaders: Leaders | None = None,
    ) -> None:
        self.me = me
        self.clock = TrueTime(me, epsilon_s)
        self.shards = me.use(
            Shards,
            state_machine=self.tablet,
            count=shards,
            replicas=replicas,
            log=log,
            timeout_s=timeout_s,
            leaders=leaders,
        )
        self.timeout_s = self.shards.timeout_s
        self.attempts = 0
        self.running: dict[Hashable, gs.Future] = {}
        self.last_writers: dict[str, gs.Future] = {}
        """For each key, the end of this node's latest read-write transaction that uses it."""

    @classmethod
    def example(cls) -> gs.Specification:
        """Return transactions on two shards without replication, from clients that move between the nodes."""
        read = [["r", "x", None], ["r", "y", None]]
        ask = {
            "ann": [("n1", "txn", [["append", "x", 1], ["append", "y", 1]]), ("n2", "txn", read)],
            "bob": [("n2", "txn", [["r", "x", None], ["append", "y", 2]]), ("n1", "txn", read)],
        }
        return gs.problems.specify(gs.role(cls, replicas=1), 2, ask=ask, crashes=1, clock_drift=0)

    # Requests

    async def on_request(self, request: gs.Request) -> None:
        try:
            steps = steps_of(request.kind, request.args)
            values = await self.start(request.id, steps)
        except (TypeError, ValueError) as error:
            request.fail(str(error))
            return
        done, _ = run_steps(steps, values)
        try:
            request.reply({"txn": done, "read": done and done[0][2], "write": None}[request.kind])
        except ValueError as error:
            request.fail(f"the transaction was executed, but its result is lost: {error}")

    def start(self, request: Hashable, steps: tuple[Step, ...]) -> gs.Future:
        """Return the future of the values that a transaction reads. A client's retry shares that of its request.

        Raises:
            ValueError: Too many transactions are under way.
        """
        if request not in self.running:
            if len(self.running) >= RUNNING_MAX:
                raise ValueError(f"{RUNNING_MAX:,} transactions are under way at {self.me.name}; try again later")
            self.running[request] = self.me.spawn(self.run(request, steps))
        return self.running[request]

    async def run(self, request: Hashable, steps: tuple[Step, ...]) -> dict[str, Any]:
        """Run a transaction, and return the values that it has read."""
        try:
            if all(step.kind == "r" for step in steps):
                return await self.read_only(steps)
            return await self.in_turn(request, steps)
        finally:
            del self.running[request]

    async def in_turn(self, request: Hashable, steps: tuple[Step, ...]) -> dict[str, Any]:
        """Run a read-write transaction after this node's earlier ones on its keys, so that a lock has few rivals."""
        keys = list(dict.fromkeys(repr(step.key) for step in steps))
        earlier = [self.last_writers[key] for key in keys if key in self.last_writers]
        end = self.me.future()
        self.last_writers.update(dict.fromkeys(keys, end))
        try:
            await self.me.gather(*earlier)
            return await self.read_write(request, steps)
        finally:
            end.set_result(None)
            for key in keys:
                if self.last_writers[key] is end:
                    del self.last_writers[key]

    def by_shard(self, steps: Iterable[Step]) -> dict[int, tuple[Step, ...]]:
        """Return the steps that each shard takes part in, beginning with the shard of the first step."""
        parts: dict[int, tuple[Step, ...]] = {}
        for step in steps:
            shard = self.shards.shard_of(step.key)
            parts[shard] = (*parts.get(shard, ()), step)
        return parts

    # Read-write transactions (section 4.2.1)

    async def read_write(self, request: Hashable, steps: tuple[Step, ...]) -> dict[str, Any]:
        """Run two-phase commit until an attempt commits, and return the values that it has read."""
        parts = self.by_shard(steps)
        began = self.clock.latest()
        number = 0
        while True:
            number += 1
            self.attempts += 1
            attempt = Attempt((self.me.name, self.me.life, self.attempts), request, next(iter(parts)), began, number)
            self.me.explain("asks {} shards to prepare {}", len(parts), attempt)
            votes = await self.me.gather(*[self.prepare(shard, attempt, part) for shard, part in parts.items()])
            own, committed = await self.decide(attempt, self.commit_timestamp(votes))
            for shard in parts:
                self.me.spawn(self.shards.ask(shard, "finish", attempt, own))
            if own is not None:
                return values_in(votes)
            if committed is not None:  # The client has retried, and gets what the committed attempt has read.
                return await self.read_at(committed - TICK_S / 2, steps)

    async def prepare(self, shard: int, attempt: Attempt, steps: tuple[Step, ...]) -> Values:
        """Let a participant take the locks of its steps, and return its prepare timestamp and the values read."""
        while isinstance(vote := await self.shards.ask(shard, "prepare", attempt, steps), Attempt):
            await self.wound_or_wait(shard, attempt, vote)
        self.me.explain("has the locks of shard {} for {}", shard, attempt)
        values: Values = vote
        return values

    def commit_timestamp(self, votes: list[Values]) -> float:
        """The start rule: a commit timestamp is not in the past, and not below any prepare timestamp."""
        return max(self.clock.latest(), *[vote.timestamp for vote in votes])

    async def decide(self, attempt: Attempt, timestamp: float | None) -> tuple[float | None, float | None]:
        """Propose a commit, or for None an abort. Return the commit timestamps of the attempt and of its request."""
        own, committed = await self.shards.ask(attempt.coordinator, "decide", attempt, timestamp)
        self.me.explain("learns that the coordinator has {} {}", "aborted" if own is None else "committed", attempt)
        if committed is not None:
            await self.commit_wait(committed)
        return own, committed

    async def commit_wait(self, timestamp: float) -> None:
        """Nobody sees a commit before its timestamp has passed, so whatever starts later gets a later timestamp."""
        await self.clock.wait_past(timestamp)
        self.me.explain("ends the commit wait: the timestamp has certainly passed")

    # Locks

    async def wound_or_wait(self, shard: int, attempt: Attempt, holder: Attempt) -> None:
        """Wound-wait: an older transaction aborts the holder of a lock, and a younger one waits. No cycle can form."""
        if attempt.is_older_than(holder):
            self.me.explain("wounds the younger {}, which holds a lock", holder)
            await self.resolve(shard, holder)
        else:
            await self.wait_for(shard, holder)

    async def wait_for(self, shard: int, holder: Attempt) -> None:
        """Wait until an attempt has released its locks. Its node may have crashed, so resolve it after a timeout."""
        self.me.explain("waits for {} in shard {}", holder, shard)
        # Each attempt gets more time than the previous one, so a slow transaction commits in the end.
        if not await self.shards.wait_until(shard, "has_finished", holder, timeout_s=holder.number * self.timeout_s):
            await self.resolve(shard, holder)

    async def resolve(self, shard: int, holder: Attempt) -> None:
        """Abort an attempt unless its coordinator has committed it, and apply the outcome in one shard."""
        timestamp, _ = await self.decide(holder, None)
        await self.shards.ask(shard, "finish", holder, timestamp)

    # Read-only transactions (section 4.2.2)

    async def read_only(self, steps: tuple[Step, ...]) -> dict[str, Any]:
        """Read all keys at one timestamp, which is later than that of every completed transaction."""
        self.me.explain("reads a snapshot at the latest possible present time, without locks")
        return await self.read_at(self.clock.latest(), steps)

    async def read_at(self, timestamp: float, steps: Iterable[Step]) -> dict[str, Any]:
        """Return the values that the reads among ``steps`` have at a timestamp."""
        parts = self.by_shard([step for step in steps if step.kind == "r"])
        return values_in(await self.me.gather(*[self.snapshot(*part, timestamp) for part in parts.items()]))

    async def snapshot(self, shard: int, steps: tuple[Step, ...], timestamp: float) -> Values:
        """Read from one shard, as soon as no prepared transaction can still commit before the timestamp."""
        keys = tuple([repr(step.key) for step in steps])
        while isinstance(read := await self.shards.ask(shard, "snapshot", keys, timestamp), Attempt):
            await self.wait_for(shard, read)
        values: Values = read
        return values


def values_in(replies: Iterable[Values]) -> dict[str, object]:
    """Return the values of several shards together.

    Args:
        replies: The result of ``prepare`` or ``snapshot`` in each shard.
    """
    return {key: value for reply in replies for key, value in reply.values.items()}
