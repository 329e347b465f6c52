"""The rules of :class:`COPS`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

import gostore as gs
from gostore.algorithms.cops import COPS, Version

RULES: Final = (
    "Each data centre holds all keys, and answers its clients without waiting for any other.",
    "A client's context is its last write, and the versions that it has read since.",
    "A write gets a Lamport timestamp as its version, and carries its client's context as its dependencies.",
    "The local owner of the key commits the write at once, and sends it to the other data centres until they "
    "acknowledge it.",
    "A remote owner makes the write visible only after its data centre has committed every dependency (the dependency "
    "check).",
    "Of several writes to one key, every data centre keeps that with the greatest version (last writer wins).",
)


class SendsNoDependencies(COPS):
    """A write carries no dependencies.

    Another data centre can show it before an earlier write of the same client, which violates causal consistency.
    """

    broken_rule = 3

    def context_of(self, client: Any) -> tuple[Version, ...]:
        return ()


class KeepsLastArrival(COPS):
    """The write that arrives last wins.

    Concurrent writes arrive in different orders, so the data centres never converge.
    """

    broken_rule = 6

    def is_last_writer(self, version: Version) -> bool:
        return True

    @classmethod
    def example(cls) -> gs.Specification:
        """Return concurrent writes to one key in two data centres."""
        return gs.problems.specify(cls, 2, ask={"n1": [("write", "x", 1)], "n2": [("write", "x", 2)]}, timers=0)


MISTAKES: Final = (SendsNoDependencies, KeepsLastArrival)
