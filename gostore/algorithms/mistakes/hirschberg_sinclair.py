"""The rules of :class:`HirschbergSinclair`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

from gostore.algorithms.hirschberg_sinclair import HirschbergSinclair

RULES: Final = (
    "In phase k, each remaining candidate sends a probe with its label 2^k hops in both directions.",
    "A node discards a probe whose label is smaller than its own, and passes on any other.",
    "The last node on a probe's way sends a reply back to the candidate.",
    "A candidate that gets replies from both sides enters the next phase.",
    "A candidate whose probe has gone all the way round is the leader, and sends an announcement round the ring.",
)


class SwallowsNoProbe(HirschbergSinclair):
    """Probes with a smaller label survive.

    No candidate is eliminated, so a node without the largest label declares itself the leader.
    """

    broken_rule = 2

    def gives_way_to(self, label: Any) -> bool:
        return True


MISTAKES: Final = (SwallowsNoProbe,)
