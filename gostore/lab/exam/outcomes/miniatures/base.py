"""The base class of the miniatures, and their conversion into puzzles."""

from __future__ import annotations

from collections.abc import Sequence

import gostore as gs
from gostore.lab.exam.puzzles import LOSSY, NODES, Algorithm, Puzzle, specifier


class Miniature:
    """A node that states the facts from which outcomes are made."""

    def __init__(self, me: gs.Me) -> None:
        self.me = me

    def send_to_all(self, message: object) -> None:
        for peer in self.me.peers:
            self.me.send(peer, message)

    def facts(self) -> list[str]:
        """Return what is true of this node, as sentences without their subject."""
        raise NotImplementedError


def puzzles_of(
    cls: type[Miniature],
    title: str,
    topic: str,
    *,
    setting: str,
    rules: Sequence[str],
    requests: Sequence[str],
    mistakes: dict[type[Miniature], str],
    channels: str = "reliable",
) -> list[Puzzle]:
    """Return the puzzle of ``cls``, and one for each of its ``mistakes``. A request is written as ``n1 write x``."""
    ask: dict[int, list[tuple[str, ...]]] = {}
    for node, *words in map(str.split, requests):
        ask.setdefault(NODES.index(node), []).append(tuple(words))
    algorithm = Algorithm(
        cls.__name__,
        title,
        topic,
        f"{setting} {'Channels are FIFO.' if channels == 'fifo' else LOSSY}",
        tuple(rules),
        goal="",
        specify=specifier(ask, channels=channels),
        describe=lambda node: ", ".join(node.facts()),
        facts=lambda node, _: node.facts(),
    )
    changes = {cls: "", **mistakes}
    return [Puzzle(one.__name__, algorithm, change, module=one.__module__) for one, change in changes.items()]
