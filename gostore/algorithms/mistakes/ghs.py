"""The rules of :class:`GHS`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.ghs import GHS, Message, Test

RULES: Final = (
    "Each node starts as a fragment of level 0, and sends Connect over its lightest edge.",
    "Two fragments of the same level that choose the same edge merge into the next level. That edge, the core, is "
    "their new identity.",
    "A fragment absorbs one of a lower level that connects to it. Any other Connect waits.",
    "After a merge, each node tests its unused edges in the order of their weights, until one leads to another "
    "fragment.",
    "A node defers a test from a higher level, because it may belong to the sender's fragment and not know it yet.",
    "Each node reports the lightest outgoing edge of its subtree towards the core. The fragment then connects over "
    "the lightest of all.",
    "A fragment without an outgoing edge is the minimum spanning tree.",
)


class AnswersTestAtOnce(GHS):
    """A node answers a test from a higher level.

    It answers with an outdated identity, so an edge within the fragment is taken for an outgoing one.
    """

    broken_rule = 5

    def must_wait(self, sender: str, message: Message) -> bool:
        return not isinstance(message, Test) and super().must_wait(sender, message)


MISTAKES: Final = (AnswersTestAtOnce,)
