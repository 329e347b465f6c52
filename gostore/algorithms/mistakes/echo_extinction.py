"""The rules of :class:`EchoExtinction`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

from gostore.algorithms.echo_extinction import EchoExtinction

RULES: Final = (
    "Every node starts an echo wave that carries its label.",
    "A node that sees a larger wave abandons its present one. It takes the sender as its parent, and passes the wave "
    "to its other neighbours.",
    "A node ignores the messages of a smaller wave, which therefore never completes (extinction).",
    "A node echoes to its parent when its present wave has arrived from all its neighbours.",
    "The node whose own wave returns from all its neighbours is the leader, and floods an announcement.",
)


class CountsSmallerWaves(EchoExtinction):
    """A message of a smaller wave counts as an echo.

    A wave completes before it has reached every node, so a node without the largest label can win.
    """

    broken_rule = 3

    def extinguish(self, label: Any) -> None:
        self.me.explain("counts the smaller wave {} as an echo", label)
        self.heard += 1
        self.echo_if_complete()


MISTAKES: Final = (CountsSmallerWaves,)
