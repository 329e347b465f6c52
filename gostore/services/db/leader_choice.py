"""Decides which replica of a shard should be handed the leadership. It performs no I/O.

These rules only express a preference. Any voter may still win an election, so they cannot make a shard unavailable.
"""

from __future__ import annotations

import math
from typing import Final, Literal

FLAPPING_S: Final = 60.0
"""A node is *flapping* if it fails twice within this many seconds."""

STEADY_S: Final = 30.0
"""Seconds by which a flapping node must outlast the interval between its last two failures, before it leads again."""


class FlapDamper:
    """Withholds the leadership from flapping nodes.

    Each failure of a leader costs an election and restarts the time to live of the shard's leases. A flapping node that
    always got its shard back would keep a dead client's lock alive for ever.
    """

    def __init__(self) -> None:
        self._failed_s: dict[tuple[str, str], float] = {}  # by (node, symptom)
        self._trusted_s: dict[str, float] = {}

    def note_failure(self, name: str, symptom: Literal["returned", "deposed"], now_s: float) -> None:
        """Record that a node has failed. One failure may show both symptoms, so only equal ones count as a repeat."""
        interval_s = now_s - self._failed_s.get((name, symptom), -math.inf)
        self._failed_s[name, symptom] = now_s
        if interval_s <= FLAPPING_S:
            self._trusted_s[name] = now_s + interval_s + STEADY_S

    def withheld_s(self, name: str, now_s: float) -> float:
        """Return the seconds until a node may be handed the leadership, or 0."""
        return max(self._trusted_s.get(name, now_s) - now_s, 0.0)
