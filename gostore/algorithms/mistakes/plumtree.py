"""The rules of :class:`Plumtree`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.plumtree import MessageId, Plumtree

RULES: Final = (
    "Each node divides its neighbours into eager ones, which form the tree, and lazy ones. At first, all are eager.",
    "A node delivers a new value, pushes it to its eager neighbours, and only announces it to its lazy ones.",
    "A node that receives a duplicate makes the sender lazy, and tells it so (prune).",
    "A node that hears the announcement of a value that it lacks starts a timer.",
    "If the value has not arrived by then, the node asks the announcer for it, and that link joins the tree (graft).",
)


class NeverGrafts(Plumtree):
    """A node ignores announcements.

    A tree that a crash or too much pruning has broken stays broken, so some nodes never deliver the value.
    """

    broken_rule = 4

    def on_announcement(self, sender: str, missing: MessageId) -> None:
        self.me.explain("ignores the announcement of {}", sender)


MISTAKES: Final = (NeverGrafts,)
