"""The rules of :class:`Raymond`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.raymond import Raymond

RULES: Final = (
    "Only the node with the token may enter. Every other node points to its neighbour in the direction of the token.",
    "Each node queues its own request, and those of its neighbours, in the order of arrival.",
    "A node with a non-empty queue asks for the token once, on behalf of the whole queue.",
    "A node that has the token and is not inside serves the head of its queue: it enters, or passes the token on and "
    "points after it.",
    "A node that passes the token on while its queue is not empty asks for it again.",
)


class DoesNotAskAgain(Raymond):
    """A node passes the token on, and does not ask for it for those still waiting.

    The token never returns, so the remaining requests starve.
    """

    broken_rule = 5

    def assign_privilege(self) -> None:
        super().assign_privilege()
        self.has_asked = bool(self.queue)


MISTAKES: Final = (DoesNotAskAgain,)
