"""The replicated growable array (RGA): a text as a conflict-free replicated data type."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import compress
from typing import Any

import gostore as gs
from gostore.algorithms.replicated_data_type import OperationBasedCRDT, Update

Identifier = tuple[tuple[int, str], int]
"""Identifies a character: the timestamp of its insertion, and its offset in the inserted text."""


@dataclass(frozen=True)
class Insertion:
    """Inserts a text after the character ``anchor``, or with None at the beginning."""

    anchor: Identifier | None
    text: str


@dataclass(frozen=True)
class Deletion:
    """Turns characters into tombstones."""

    identifiers: list[Identifier]


@gs.solves(
    "replicated data type",
    meaning="text",
    is_causal=True,
    cost="Updates ~ (n - 1) * (count('insert') + count('delete'))",
)
@gs.shows("gostore.algorithms.demos.rga")
class RGA(OperationBasedCRDT):
    """A text that several replicas edit at the same time, as in a collaborative editor.

    An edit names characters by identifier, because their positions differ between replicas. A deleted character stays
    as a tombstone, to which a concurrent insertion may refer. The requests are ``insert(position, text)``,
    ``delete(position, count=1)`` and ``read``. As in a slice, a position beyond the end stands for the end.

    Assumptions: a connected graph; lossy channels and partitions; any nodes crash, and restart with their disks.

    Guarantee: strong eventual consistency, and the strong list specification: a replica shows the characters whose
    insertion it has applied and whose deletion it has not, and no two replicas ever order them differently.

    Cost: an update is sent once to each neighbour. Anti-entropy takes at most 4m messages per period until it rests.
    An edit takes time in proportion to the number of characters and tombstones.

    Left out: removing tombstones, truncating the log of updates, the paper's hash table, texts of more than 50,000
    characters, and deleting more than about 2,000 of them in one request.

    Sources: Roh, Jeon, Kim and Lee, "Replicated abstract data types: building blocks for collaborative applications",
    JPDC 71(3), 2011; Attiya, Burckhardt, Gotsman, Morrison, Yang and Zawirski, "Specification and complexity of
    collaborative text editing", PODC 2016.

    Args:
        period_s: The time between two rounds of anti-entropy.
    """

    def __init__(self, me: gs.Me, period_s: float = 0.5) -> None:
        super().__init__(me, period_s)
        self.identifiers: list[Identifier] = []
        self.characters: list[str] = []
        """The character of each identifier, or "" for a tombstone."""

    @property
    def value(self) -> str:
        return "".join(self.characters)

    def visible(self) -> list[Identifier]:
        return list(compress(self.identifiers, self.characters))

    def prepare(self, kind: str, *args: Any) -> Insertion | Deletion:
        match kind, *args:
            case "insert", int(position), str(text) if position >= 0:
                self.check_room(text)
                before = self.visible()[:position]
                return Insertion(before[-1] if before else None, text)
            case "delete", position:
                return self.prepare(kind, position, 1)
            case "delete", int(position), int(count) if position >= 0 and count >= 0:
                return Deletion(self.visible()[position : position + count])
        raise ValueError("expected read, insert(position, text) or delete(position, count), without a negative number")

    def apply(self, update: Update) -> None:
        match update.effect:
            case Insertion(anchor, text):
                start = 0 if anchor is None else self.identifiers.index(anchor) + 1
                index = self.skip_later_insertions(start, update.timestamp)
                self.identifiers[index:index] = [(update.timestamp, offset) for offset in range(len(text))]
                self.characters[index:index] = text
                behind = ", behind a concurrent insertion with a larger timestamp" if index > start else ""
                self.me.explain("inserts '{}' of {}{}", text, update.origin, behind)
            case Deletion(identifiers):
                self.bury(identifiers)
                self.me.explain("keeps tombstones for the characters that {} has deleted", update.origin)

    def skip_later_insertions(self, index: int, timestamp: tuple[int, str]) -> int:
        """Return the place of an insertion: those at one anchor are in descending order of their timestamps."""
        # Whatever was inserted into a skipped text has seen it, so it has a larger timestamp, and is skipped too.
        while index < len(self.identifiers) and self.identifiers[index][0] > timestamp:
            index += 1
        return index

    def bury(self, deleted: list[Identifier]) -> None:
        index = 0
        for identifier in deleted:  # they have the same order in every replica
            index = self.identifiers.index(identifier, index)
            self.characters[index] = ""

    @classmethod
    def example(cls) -> gs.Specification:
        """Two replicas that insert at the same position, while one also deletes."""
        ask = {"n1": [("insert", 0, "ab"), ("delete", 0)], "n2": [("insert", 1, "c"), ("insert", 0, "d")]}
        return gs.problems.specify(cls, 2, ask=ask, timers=0, crashes=0)
