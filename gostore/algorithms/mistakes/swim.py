"""The rules of :class:`SWIM`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.swim import SWIM, Status

RULES: Final = (
    "In each period, a node pings one member. It takes the members in turn, in a random order.",
    "If no acknowledgement arrives in time, the node asks a few other members to ping the target for it.",
    "A target that is still silent at the end of the period becomes a suspect.",
    "A member that hears that it is a suspect refutes this with a higher incarnation number.",
    "A suspect that has not refuted the suspicion within some periods is declared failed.",
    "News about members travels on the pings and acknowledgements. A higher incarnation overrides a lower one.",
)


class NeverRefutes(SWIM):
    """A member believes that it is a suspect, instead of refuting it.

    One late acknowledgement is then enough to have a running member declared failed for ever.
    """

    broken_rule = 4

    def refutation_of(self, status: Status) -> Status:
        return status


MISTAKES: Final = (NeverRefutes,)
