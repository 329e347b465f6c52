"""The random generator that nodes use during model checking and in the replay of a counterexample.

A callback's result must depend only on its node's state, on the event and on a list of *draws*, so that it can be
memoized and replayed. A draw is the index of the result in its range, or one of the negative codes below. A range of
more than :data:`TICKS` values, such as that of ``random()``, is divided into that many parts.

Integers from a very large range serve as unique IDs of messages, requests or nodes, and protocols assume that they
never collide. Each is therefore a new value, and the number of IDs drawn is part of the node's state.

:mod:`gostore.explore.model.random_branches` finds the lists of draws that lead to different results.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Callable, Container, Iterable
from random import Random
from typing import Any, Final, Protocol

from gostore.explore.model.id_orders import IdOrders
from gostore.explore.model.known_ids import ANY_ID, KnownIds
from gostore.explore.model.symbolic_draws import NAMES_MIN, Symbol
from gostore.protocol.value_text import stable_repr

BRANCHING: Final = "branching"
"""The kind of generator whose draws the search chooses."""

SAMPLING: Final = "sampling"
"""The same for the random mode, which enumerates only a few branches of a callback and otherwise draws afresh."""

EXACT: Final = "exact"
"""The same as :data:`BRANCHING`, for an execution whose steps have exact times if time is measured."""

KINDS: Final = ("any", "lowest", "highest")
"""The kinds that the tokens of earlier releases name. They give every callback the same sequence of numbers.

``any`` is a fixed pseudo-random sequence. ``lowest`` and ``highest`` start each callback with that extreme value.
"""

TICKS: Final = 1 << 53
"""The number of values that ``random()`` can return, which is also the largest number of results of one draw."""

UNIQUE: Final = -1
"""The draw of a pseudo-random value that this node has not had before."""
LOWEST: Final = -2
HIGHEST: Final = -3
"""The draws of the extreme values. Those of different nodes differ slightly, if the range is large enough."""
_IN_SEQUENCE: Final = -4
"""The draw of the next number in the fixed sequence of a generator in :data:`KINDS`."""
_SHIFTS: Final = 12
"""The draw ``_IN_SEQUENCE - n`` is the value of :data:`UNIQUE`, rotated by ``n`` twelfths of its range."""

SHOWN_CHARACTERS: Final = 60
"""The limit on the length of a value in the description of a draw."""

Draws = tuple[int, ...]

_ROW: Final = tuple(map(Random.random, [Random(1)] * 256))
"""The fixed pseudo-random sequence of the generators in :data:`KINDS`."""
_FIRST: Final = {"lowest": 0.0, "highest": 1.0 - 2**-53}
"""The number with which each of these kinds starts a callback: the least or the greatest result of ``random()``."""
_APART: Final = 1e-9
"""The offset between the extreme values of successive nodes, so that two nodes never draw the same extreme."""


def first_unique_id(place: int, life: int) -> int:
    """Return the first value of the counter from which a node's large random draws get unique values.

    The node's index ``place`` and its incarnation number ``life`` form the high bits, so each incarnation of each node
    has its own range.
    """
    # The incarnation and the counter get 20 bits each.
    return (place << 20 | life) << 20


def other_ranks(ranks: int) -> list[int]:
    """Return the draws that move the value of :data:`UNIQUE` to each other one of ``ranks`` parts of its range."""
    # Rank 0 is the value of UNIQUE itself. Each further rank rotates it by `1 / ranks` of its range.
    return [_IN_SEQUENCE - rank * _SHIFTS // ranks for rank in range(1, ranks)]


class DrawChooser(Protocol):
    """Chooses the draws of one run of a callback."""

    @property
    def has_symbols(self) -> bool:
        """Whether the callback has received a :class:`Symbol`."""

    def choose(self, size: int, ids: Container[object], *, can_be_id: bool, is_seed: bool) -> tuple[int, Symbol | None]:
        """Return the next draw from ``range(size)``, and the symbol that the callback gets in its place, if any.

        ``ids`` has the unique IDs that were drawn before. ``can_be_id`` says that the range is large enough for a
        unique ID, and ``is_seed`` that the result will seed another generator.
        """


def _range_of(method: str, args: tuple[Any, ...]) -> range:
    """Return the integers that a method of the generator can return for these arguments, or else ``ANY_ID``."""
    # An argument that is not a plain integer, such as a symbol, matches no case.
    match method, *(arg if type(arg) is int else None for arg in args):
        case "randint", int(low), int(high):
            return range(low, high + 1)
        case "randrange", *bounds if bounds and None not in bounds:
            return range(*args)
        case "getrandbits", int(bits):
            return range(1 << bits)
    return ANY_ID


def _shown(method: Callable[..., Any]) -> Any:
    """Wrap a method of the generator so that its result is listed in :attr:`FixedRandom.shown`.

    If the method has drawn a unique ID, the wrapper also records that in ``ids`` and ``orders``.
    """

    @functools.wraps(method)
    def wrapper(self: FixedRandom, *args: Any, **options: Any) -> Any:
        self.depth += 1
        counter_before = self.names["next"]
        try:
            result = method(self, *args, **options)
        finally:
            self.depth -= 1
        has_drawn_id = self.names["next"] != counter_before
        if has_drawn_id and type(result) is int:
            # Keyword arguments are not analyzed, so they leave the range unknown.
            possible = _range_of(method.__name__, () if options else args)
            self.ids.add(result, possible)
            if possible is not ANY_ID:
                self.orders.add(self.names["next"], result, possible)
        # Only the outermost call is shown. Formatting a symbol would count as a use of it.
        if not self.depth and not (self.chooser and self.chooser.has_symbols):
            value = args[0] if result is None and args else result  # shuffle works in place
            self.shown.append(f"{method.__name__}() = {stable_repr(value, SHOWN_CHARACTERS)}")
        return result

    return wrapper


class FixedRandom(Random):
    """A ``random.Random`` whose results are given by a ``script`` of draws, and are pseudo-random after its end.

    ``place`` is the index of the node whose callback is running, and ``names`` holds the counter for its next unique
    ID. While ``chooser`` is set, it replaces the script. ``draws`` lists the draws of the present callback, and
    ``shown`` describes them. While ``original`` is set, this generator behaves as that one does.
    """

    STATE: Final = "answers"
    """The tag that starts the result of :meth:`getstate`, by which another process recognises this generator."""

    def __init__(self, kind: str = BRANCHING, place: int = 0, name: int = 0, script: Iterable[int] = ()) -> None:
        self.kind = kind
        self.place = place
        self.names = {"next": name}
        self.draws: list[int] = []
        self.shown: list[str] = []
        self.depth = 0
        """The number of running methods of this generator. Only the outermost is shown."""
        self.chooser: DrawChooser | None = None
        self.samples_draws = False
        """Whether the ``chooser`` tries only one value of a wide range."""
        self.ids = KnownIds()
        """Gets each unique ID that is drawn."""
        self.orders = IdOrders()
        """Gets each unique ID whose range is known, and says which IDs need a branch in each rank."""
        self.on_stray_draw: Callable[[], None] | None = None
        """Called for each draw between two callbacks; the search does not branch on such a draw."""
        self.operand_hooks: dict[str, Any] = {}
        """The hooks that watch the ``ids``, if the class that is loaded next is to call them."""
        super().__init__(0)
        self.follow(tuple(script))

    def follow(self, script: Draws) -> None:
        """Take the next draws from ``script``, and forget any seed that the protocol has set."""
        self._script = script
        self._position = 0
        """The index of the next draw in the script."""
        self._continuation: Random | None = None
        """The source of the draws after the end of the script. It is created for the first of them."""
        self.original: Random | None = None
        self.begin()

    def begin(self) -> None:
        """Note the beginning of a callback."""
        self._drawn = 0
        """The number of values that the present callback has taken from the fixed sequence."""
        self.gauss_next = None  # `gauss` keeps a second result, which must not reach the next callback.
        self.draws.clear()
        self.shown.clear()

    def _next(self, size: int, *, can_be_id: bool = False, is_seed: bool = False) -> tuple[int, Symbol | None]:
        """Return the next draw from ``range(size)``, and its symbol if a chooser gives one."""
        symbol = None
        if self.on_stray_draw is not None:
            self.on_stray_draw()
        if self.chooser is not None:
            draw, symbol = self.chooser.choose(size, self.ids, can_be_id=can_be_id, is_seed=is_seed)
        elif self._position < len(self._script):
            draw = self._script[self._position]
            if draw >= 0:  # A negative draw is a code, not an index.
                draw %= size
            self._position += 1
        elif self.kind in KINDS and not self._script:  # a token of an earlier release
            draw = UNIQUE if can_be_id else _IN_SEQUENCE
        else:
            # The script has ended. Its content seeds the further draws, so that they can be repeated.
            self._continuation = self._continuation or Random(f"{self.place} {self.names} {self._script}")
            draw = self._continuation.randrange(size)
        self.draws.append(draw)
        return draw, symbol

    def _fraction(self, code: int) -> float:
        """Return the number from 0 to 1 for which a negative draw stands."""
        if code == UNIQUE:
            return self._unique().random()
        if code != _IN_SEQUENCE:  # LOWEST or HIGHEST
            offset = (self.place + 1) * _APART
            return offset if code == LOWEST else 1.0 - offset
        self._drawn += 1
        drawn = self._drawn
        # Only the first draw of a sequence is extreme, so that a loop that retries for a different number terminates.
        if drawn == 1 and self.kind in _FIRST:
            # With `abs`, the offset moves both extremes into the range from 0 to 1.
            return abs(_FIRST[self.kind] - self.place * _APART)
        # Each node reads the fixed sequence from a position of its own. The factors only scatter the positions, but
        # old tokens depend on them.
        return _ROW[(drawn * 7 + drawn // 256 + self.place * 37) % 256]

    def next_id_ranks(self) -> int:
        """Return the number of branches that the next unique ID needs."""
        return self.orders.ranks_of(self.names["next"] + 1)

    def _unique(self) -> Random:
        """Advance the counter of unique IDs, and return a generator whose seed is its new value."""
        self.names["next"] = serial = self.names["next"] + 1
        return Random(serial)

    def _integer(self, count: int, bits: int, *, is_seed: bool = False) -> Any:
        """Return an integer from ``range(count)``, or its symbol. A unique ID is made of ``bits`` random bits."""
        draw, symbol = self._next(min(count, TICKS), can_be_id=count >= NAMES_MIN, is_seed=is_seed)
        if draw == UNIQUE or draw < _IN_SEQUENCE:
            # A unique ID, which is rotated within its range if the draw selects another rank.
            shift = max(_IN_SEQUENCE - draw, 0) * count // _SHIFTS
            return (self._unique().getrandbits(bits) + shift) % count
        if draw < 0:
            # Another code stands for a fraction. Scaling it in integers also works for a range beyond that of floats.
            return int(self._fraction(draw) * TICKS) * count // TICKS
        if count <= TICKS:  # The draw is the result itself.
            return draw if symbol is None else symbol
        # The range has more values than there are draws, so the draw selects a part of it.
        spread = functools.partial(_spread, count)
        return spread(draw) if symbol is None else symbol.mapped(spread)

    @_shown
    def random(self) -> Any:
        """Return a number from 0 to 1, or a symbol for it."""
        if self.original is not None:
            return self.original.random()
        draw, symbol = self._next(TICKS)
        if draw < 0:
            return self._fraction(draw)
        ticks: Any = draw if symbol is None else symbol
        return ticks / TICKS

    @_shown
    def getrandbits(self, k: int) -> Any:
        """Return an integer of ``k`` random bits, or a symbol for it."""
        return self._integer(1 << k, k) if self.original is None else self.original.getrandbits(k)

    def _randbelow(self, n: int) -> Any:
        """Return an integer from ``range(n)``. The base class builds ``randrange``, ``choice`` and others on this."""
        # The 64 extra bits make the remainder modulo `n` almost uniform.
        return self._integer(n, n.bit_length() + 64) if self.original is None else self.original.randrange(n)

    def seed_bits(self, k: int) -> Any:
        """Return ``k`` bits with which another generator is seeded. A search cannot follow that one's draws."""
        return self._integer(1 << k, k, is_seed=True) if self.original is None else self.original.getrandbits(k)

    @_shown
    def expovariate(self, lambd: float = 1.0) -> Any:
        """Return an exponentially distributed number. It is monotone in one draw, so it can remain a symbol."""

        def inverse(fraction: float) -> float:
            """Apply the inverse of the distribution function to a uniform ``fraction``."""
            return -math.log(1.0 - fraction) / lambd

        fraction = self.random()
        return fraction.mapped(inverse) if type(fraction) is Symbol else inverse(fraction)

    choice = _shown(Random.choice)
    choices = _shown(Random.choices)
    randrange = _shown(Random.randrange)
    randint = _shown(Random.randint)
    shuffle = _shown(Random.shuffle)
    sample = _shown(Random.sample)
    uniform = _shown(Random.uniform)
    gauss = _shown(Random.gauss)

    def getstate(self) -> tuple[Any, ...]:
        """Return (:attr:`STATE`, the arguments that create an equivalent generator, None)."""
        return self.STATE, (self.kind, self.place, self.names["next"], self._script[self._position :]), None

    def seed(self, a: Any = None, version: int = 2) -> None:
        """Draw as a generator with the seed ``a`` does, until :meth:`follow` is called.

        A search does that before each callback, so it covers every seed in later callbacks. A replay does not, and so
        confirms only a counterexample that the seed allows.
        """
        if self.kind not in KINDS:
            self.original = None if a is None else Random(a)


def _spread(count: int, tick: int) -> int:
    """Return a pseudo-random value from the part ``tick`` of ``range(count)``."""
    part_start = tick * count // TICKS
    part_size = count // TICKS
    return part_start + Random(tick).randrange(part_size)
