"""The rules of :class:`BreadthFirstSearch`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.breadth_first_search import BreadthFirstSearch, Search

RULES: Final = (
    "The root joins the tree at depth 0.",
    "A node that joins the tree sends its depth to all neighbours except its parent.",
    "A message takes exactly one round, so the first offer that reaches a node has taken a shortest path.",
    "A node takes the sender of its first offer as its parent, and joins the tree one level below it.",
    "A node that is in the tree ignores all further offers.",
)


class TakesLatestOffer(BreadthFirstSearch):
    """A node that is in the tree accepts a later offer.

    It replaces a shortest path by a longer one, so its depth is no longer its distance from the root.
    """

    broken_rule = 5

    def accepts(self, offer: Search) -> bool:
        return not self.is_root


MISTAKES: Final = (TakesLatestOffer,)
