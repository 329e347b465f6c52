"""The rules of :class:`BrachaBroadcast`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.bracha_broadcast import BrachaBroadcast

RULES: Final = (
    "The origin sends its value to all nodes.",
    "A node echoes to all the first value that it receives from the origin, and no other.",
    "A node sends Ready for a value that more than (n + f) / 2 nodes have echoed. Two such quorums share a correct "
    "node.",
    "A node also sends Ready for a value for which f + 1 nodes are ready, since one of them is correct "
    "(amplification).",
    "A node delivers a value for which 2f + 1 nodes are ready.",
    "Only the first echo and the first Ready of each node count.",
)


class SmallEchoQuorum(BrachaBroadcast):
    """The echoes of f + 1 nodes make a node ready.

    A Byzantine origin makes correct nodes ready for different values, so they no longer all deliver the same one.
    """

    broken_rule = 3

    def may_be_ready(self, echoes: int, readies: int) -> bool:
        return max(echoes, readies) > self.faulty_max


class NoAmplification(BrachaBroadcast):
    """Only echoes make a node ready.

    With the help of the Byzantine node, one correct node delivers the value. The others never get enough Ready
    messages.
    """

    broken_rule = 4

    def may_be_ready(self, echoes: int, readies: int) -> bool:
        return super().may_be_ready(echoes, 0)


MISTAKES: Final = (SmallEchoQuorum, NoAmplification)
