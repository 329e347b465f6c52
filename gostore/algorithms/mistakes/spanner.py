"""The rules of :class:`Spanner`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.multi_paxos import MultiPaxos
from gostore.algorithms.spanner import Spanner
from gostore.algorithms.tablet import Prepared, Tablet, Values

RULES: Final = (
    "The keys are divided among shards, and a replicated log orders the operations of each shard.",
    "TrueTime gives each node an interval that contains the true time.",
    "A read-write transaction takes locks in each of its shards, which then reply with a prepare timestamp (two-phase "
    "locking).",
    "An older transaction aborts a younger holder of a lock, and a younger one waits (wound-wait).",
    "The coordinator's log records the decision. The commit timestamp is at least every prepare timestamp, and the "
    "latest possible present time.",
    "Nobody sees a commit before its timestamp has certainly passed (commit wait).",
    "A read-only transaction takes no locks. It reads all keys at one timestamp, the latest possible present time.",
    "A shard serves such a read only when no prepared transaction can still commit before that timestamp.",
)


class TabletWithoutLocks(Tablet):
    """A shard in which any transactions share a lock."""

    def _conflicts(self, holder: Prepared, key: str, writes: bool) -> bool:
        return False


def with_one_shard(cls: type, ask: dict[str, list[Any]]) -> gs.Specification:
    """Return two nodes with these requests, and one shard whose only replica is n1."""
    protocol = gs.role(cls, shards=1, replicas=1, log=gs.role(MultiPaxos, leader="n1"))
    return gs.problems.specify(protocol, 2, ask=ask, clock_drift=0, timers=6, progress=None)


class IgnoresLocks(Spanner):
    """Transactions prepare without regard to each other's locks.

    Two transactions update the same old value, so one update is lost, and the history is not serializable.
    """

    broken_rule = 3
    tablet = TabletWithoutLocks

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two concurrent transactions that each read a list and append to it."""
        ask = {f"n{number}": [("txn", [["r", "x", None], ["append", "x", number]])] for number in (1, 2)}
        return with_one_shard(cls, ask)


class SkipsCommitWait(Spanner):
    """A commit is visible before its timestamp has passed.

    A later transaction, at a node whose clock is behind, gets an earlier timestamp and misses the commit.
    """

    broken_rule = 6

    async def commit_wait(self, timestamp: float) -> None:
        self.me.explain("does not wait for the commit timestamp to pass")

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at n1, and a later read at n2."""
        return with_one_shard(cls, {"ann": [("n1", "txn", [["append", "x", 1]]), ("n2", "txn", [["r", "x", None]])]})


class TabletWithoutSafeTime(Tablet):
    """A shard whose snapshots disregard the prepared transactions."""

    def snapshot(self, keys: tuple[str, ...], timestamp: float) -> Values:
        self.latest = max(self.latest, timestamp)
        return Values(timestamp, {key: self._value_at(key, timestamp) for key in keys})


class ReadsBeforeSafeTime(Spanner):
    """A snapshot does not wait for prepared transactions.

    It misses a transaction that has committed with an earlier timestamp, or sees it in only one of its shards.
    """

    broken_rule = 8
    tablet = TabletWithoutSafeTime

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write at n2, and a later read at n1."""
        return with_one_shard(cls, {"ann": [("n2", "txn", [["append", "x", 1]]), ("n1", "txn", [["r", "x", None]])]})


MISTAKES: Final = (IgnoresLocks, SkipsCommitWait, ReadsBeforeSafeTime)
