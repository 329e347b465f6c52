"""The rules of :class:`Dynamo`, and its classic mistakes."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

import gostore as gs
from gostore.algorithms.dynamo import Dynamo, Version

RULES: Final = (
    "Consistent hashing places the nodes and the keys on a ring. The n nodes that follow a key are its owners.",
    "The coordinator of a write gives the new version a version vector that descends from the versions that its "
    "client has seen.",
    "The coordinator sends the version to all owners, and replies when w of them have stored it.",
    "A replica keeps every version from which no other one descends. Concurrent versions remain as siblings.",
    "A read waits for r owners, and returns their latest versions. With r + w > n, one of them has each completed "
    "write.",
    "The coordinator of a read sends the latest versions to the owners that have replied with older ones (read "
    "repair).",
    "With sloppy quorums, the next nodes on the ring stand in for silent owners, and later hand their versions over "
    "(hinted handoff).",
)


class IgnoresContext(Dynamo):
    """A new version vector has only the coordinator's own entry.

    A write does not descend from the version that it should overwrite, so a read can return that older value.
    """

    broken_rule = 2

    def next_clock(self, context: Iterable[Version]) -> dict[str, int]:
        return super().next_clock([])

    @classmethod
    def example(cls) -> gs.Specification:
        """Return consecutive writes at different nodes, and a read."""
        ask: dict[str, list[Any]] = {
            "alice": [("n1", "write", 1), ("n1", "write", 2), ("n2", "write", 3), ("n1", "read")]
        }
        return gs.problems.specify(cls, 3, ask=ask, timers=0, partition=[["n3"]], progress=None)


class ReadsOneReplica(Dynamo):
    """The quorums do not overlap: r + w = n.

    A read asks the one owner that a completed write has not reached, and returns the old value.
    """

    broken_rule = 5

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.r = max(1, self.n - self.w)


MISTAKES: Final = (IgnoresContext, ReadsOneReplica)
