"""The random generator that nodes use during model checking: it yields the same sequence in every callback.

A callback must depend only on its node's state and on the event, so that its result can be memoized.

Draws from a very large range are an exception. They serve as unique IDs ("names") of messages, requests or nodes, and
protocols assume that they never collide. Each such draw therefore returns a new value, and the number of IDs drawn is
part of the node's state.
"""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

KINDS: Final = ("any", "lowest", "highest")
"""The random sequences that a search tries.

``any`` is a fixed pseudo-random sequence. ``lowest`` and ``highest`` start each callback with that extreme value.
"""

NAMES_MIN: Final = 1 << 16
"""A draw from a range of at least this many values is treated as a unique ID, and returns a new value each time."""

_ROW: Final = tuple(map(random.Random.random, [random.Random(1)] * 256))
_FIRST: Final = {"lowest": 0.0, "highest": 1.0 - 2**-53}
_APART: Final = 1e-9
"""The offset between the extreme values of successive nodes, so that two nodes never draw the same extreme."""


def first_unique_id(place: int, life: int) -> int:
    """Return the first value of the counter from which a node's large random draws get unique values.

    The node's index ``place`` and its incarnation number ``life`` form the high bits, so each incarnation of each node
    has its own range.
    """
    return (place << 20 | life) << 20


class FixedRandom(random.Random):
    """A ``random.Random`` that returns the same sequence in every callback, so that callbacks are deterministic.

    ``used`` records whether the protocol drew any random number other than a unique ID. ``place`` is the index of the
    node whose callback is running, and ``names`` holds the counter for its next unique ID. While ``source`` is set,
    the numbers come from that generator instead, and ``source_draws`` counts them; ``draws`` lists those of the
    present callback. While ``original`` is set, this generator behaves exactly as that one does.
    """

    STATE: Final = "answers"
    """The tag that starts the result of :meth:`getstate`, by which another process recognises this generator."""

    def __init__(self, kind: str = "any", place: int = 0, name: int = 0) -> None:
        self.used = False
        self.kind = kind
        self.place = place
        self.names = {"next": name}
        self.source: random.Random | None = None
        self.source_draws = 0
        self.draws: list[float] = []
        self.original: random.Random | None = None
        self._repeated: Iterator[float] | None = None
        self._drawn = 0
        super().__init__(0)

    def begin(self) -> None:
        """Restart the sequence at the beginning of a callback."""
        self._drawn = 0
        self.gauss_next = None
        self.draws.clear()

    @contextmanager
    def repeating(self, draws: tuple[float, ...]) -> Iterator[None]:
        """Give a callback that runs again its earlier numbers: ``draws``, or the fixed sequence if there are none."""
        source, self.source, self._repeated = self.source, None, iter(draws) if draws else None
        try:
            yield
        finally:
            self.source, self._repeated = source, None

    def random(self) -> float:
        if self.original is not None:
            return self.original.random()
        self.used = True
        if self._repeated is not None:
            return next(self._repeated, 0.0)
        if self.source is not None:
            self.source_draws += 1
            self.draws.append(number := self.source.random())
            return number
        self._drawn = drawn = self._drawn + 1
        # Only the first draw is extreme, so that a loop that retries until it gets a different number terminates.
        if drawn == 1 and self.kind != "any":
            return abs(_FIRST[self.kind] - self.place * _APART)
        return _ROW[(drawn * 7 + drawn // 256 + self.place * 37) % 256]

    def getrandbits(self, k: int) -> int:
        if self.original is not None:
            return self.original.getrandbits(k)
        if 1 << k >= NAMES_MIN:
            self.names["next"] = name = self.names["next"] + 1
            return random.Random(name).getrandbits(k)
        return int(self.random() * 2**k)

    def _randbelow(self, n: int) -> int:
        if self.original is not None:
            return self.original.randrange(n)
        return self.getrandbits(n.bit_length() + 64) % n if n >= NAMES_MIN else int(self.random() * n)

    def getstate(self) -> tuple[Any, ...]:
        return self.STATE, (self.kind, self.place, self.names["next"]), None

    def seed(self, *args: Any, **options: Any) -> None:
        """Ignore the seed, because the sequence is fixed."""
