"""The rules of :class:`ViewstampedReplication`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.state_machines import Command
from gostore.algorithms.viewstamped_replication import DoViewChange, ViewstampedReplication

RULES: Final = (
    "The primary of view v is node v mod n. A replica ignores the messages of earlier views.",
    "The primary gives each command the next op-number, appends it to its log, and sends Prepare to the backups.",
    "A backup logs the operations in order, fetches any that it lacks, and replies with PrepareOk.",
    "The primary commits an operation that a majority has logged, and tells the backups in its next message.",
    "A backup that hears no primary moves to the next view. When a majority has done so, it describes its log to the "
    "new primary.",
    "The new primary waits for the logs of a majority, and adopts the best of them.",
    "The best log is the one whose replica was last in normal operation in the latest view. Only among those does the "
    "length decide.",
    "A replica saves its view and its log on disk before it replies. This replaces the paper's recovery protocol, "
    "which needs no disk.",
)


class KeepsOwnLog(ViewstampedReplication):
    """A new primary does not take the best log.

    Its own log may lack a committed operation, so an acknowledged write is lost.
    """

    broken_rule = 6

    def rank(self, log: DoViewChange) -> tuple[int, ...]:
        return ()


class TakesLongestLog(ViewstampedReplication):
    """A new primary takes the longest log, whatever its view.

    A deposed primary's uncommitted operations replace those that a later view has committed.
    """

    broken_rule = 7

    def rank(self, log: DoViewChange) -> tuple[int, ...]:
        return (log.op_number,)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return three views, in the last of which the first primary's log competes with a later one."""
        ask = {"n1": [("write", 1)], "ann": [("n1", "write", 3)], "n2": [("write", 2)]}
        return gs.problems.specify(cls, 3, ask=ask, timers={"n2": 1, "n3": 1}, progress=None)


class ForgetsLog(ViewstampedReplication):
    """A replica does not save its log.

    After a restart, it no longer has an operation that it has confirmed, so an acknowledged write is lost.
    """

    broken_rule = 8
    handles_batches = False

    def append(self, entry: Command | None) -> None:
        self.log.append(entry)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a write, and a read after a view change, during which any replica may restart."""
        ask: dict[str, list[Any]] = {"ann": [("n1", "write", 1), ("n2", "read")]}
        return super().example().replace(ask=ask)


MISTAKES: Final = (KeepsOwnLog, TakesLongestLog, ForgetsLog)
