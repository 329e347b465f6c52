"""The rules of :class:`HeartbeatDetector`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.heartbeat_detector import HeartbeatDetector

RULES: Final = (
    "In every period, each node sends a heartbeat to all its peers.",
    "A node counts the periods since each peer's last heartbeat.",
    "A node suspects a peer whose count exceeds that peer's timeout.",
    "A heartbeat from a suspected peer withdraws the suspicion.",
    "Each withdrawn suspicion lengthens that peer's timeout, so the timeout eventually exceeds the unknown bound on "
    "delays.",
)


class NeverForgives(HeartbeatDetector):
    """A suspicion is never withdrawn.

    One late heartbeat makes a running node suspected for ever, which violates eventual accuracy.
    """

    broken_rule = 4

    def restore(self, peer: str) -> None:
        self.me.explain("hears from {} again, but keeps suspecting it", peer)


MISTAKES: Final = (NeverForgives,)
