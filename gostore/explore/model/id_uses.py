"""Verifies that a protocol uses its large random numbers only as unique IDs.

The search gives each such draw one value, which stands for all as long as the protocol only tests whether two IDs are
equal. An ID may be stored or sent long before it is ordered, computed with or compared with a constant, so it is
recognized by its value: as the number that was drawn or one close to it, as a ``UUID``, or as text that contains its
first digits. A value that is derived from an ID, such as a digest, a long slice or a sum, becomes an ID too.
Passing an ID to a library function is a misuse, unless :mod:`gostore.explore.model.id_calls` lists it as harmless.
So is ordering two IDs, unless :mod:`gostore.explore.model.id_orders` covers that.
"""

from __future__ import annotations

import bisect
import dataclasses
import heapq
import operator
import re
import sys
import uuid
from collections import deque
from collections.abc import Callable, ItemsView, Iterable, Iterator, KeysView, ValuesView
from functools import partial
from typing import Any, Final

from gostore.explore.model.id_calls import CallKind, kind_of_call
from gostore.explore.model.id_orders import IdOrders
from gostore.usercode.runtime.operand_hooks import (
    APPLIED,
    AUGMENTED,
    CALLED,
    COMPARED,
    COMPUTED,
    DERIVED,
    LITERAL,
    SEARCHED,
)

DIGITS: Final = 5
"""The number of first digits by which an ID is recognized in text."""

NEAR_BITS: Final = 6
"""A number that differs from an ID by less than 2 to this power counts as that ID plus a counter."""

SMALL_MAX: Final = 1 << 12
"""A number below this is likely to be a counter or a constant, so it is never taken for a value derived from an ID."""

ANY_ID: Final = range(1, 1 << 1024)
"""The possible values of an ID whose range is not known."""

ZERO_SIZE_MAX: Final = 1 << 32
"""An ID from a range of at least this many values is assumed to differ from 0, as it does from other IDs."""

NOT_AN_ID: Final = (
    "a large random number is ordered, used in arithmetic or by a library, or compared with a constant{line}, "
    "but it was explored with one value, as a unique ID; draw from a small range, compare it at once, "
    "or use the node's name and a counter instead"
)

_DIGITS: Final = re.compile(r"[0-9a-fA-F-]+")
_CONVERTING_MODULES: Final = frozenset(
    {"_hashlib", "hashlib", "_blake2", "_md5", "_sha1", "_sha2", "_sha256", "_sha3", "_sha512", "hmac", "zlib",
     "base64", "binascii"}
)  # fmt: skip


class IdUses:
    """The IDs that a search has drawn, and the ``hooks`` that call ``on_misuse`` if the value of one matters."""

    def __init__(self, on_misuse: Callable[[], None], orders: IdOrders) -> None:
        self._orders = orders
        self.on_misuse = on_misuse
        self._ranges: dict[int, range] = {}
        """The values that each ID stands for."""
        self._near: set[int] = set()
        self._prefixes: set[str] = set()
        self.hooks: dict[str, Any] = {
            COMPARED: self._compared,
            COMPUTED: self._computed,
            CALLED: self._called,
            APPLIED: self._applied,
            AUGMENTED: self._augmented,
            DERIVED: self._derived,
            LITERAL: self._literal,
            SEARCHED: lambda container: _Searched(container, self),
        }

    def add(self, number: int, possible: range = ANY_ID) -> None:
        """Note that ``number`` was drawn as an ID from the values ``possible``."""
        if number >= 0 and number not in self._ranges:
            data = number.to_bytes((number.bit_length() + 7) // 8, "big")
            texts = str(number % 10**1000), f"{number:x}", f"{number:032x}", data.hex(), data[::-1].hex()
            self._prefixes |= {text[:DIGITS] for text in texts if text[:DIGITS].strip("0")}
            self._near |= {(number >> NEAR_BITS) + offset for offset in (-1, 0, 1) if number >= SMALL_MAX}
        self._ranges[number] = possible

    def add_derived(self, value: Any) -> None:
        """Note a ``value`` that is derived from an ID. Report a misuse if it is too short to be an ID itself."""
        if _is_hash(value):
            value = value.digest() if value.digest_size else value.digest(DIGITS)
        if value is None or value in self:
            return
        if type(value) is int and value >= SMALL_MAX:
            self.add(value)
        elif type(value) is str and len(value) >= DIGITS:
            self._prefixes.add(value[:DIGITS])
        elif type(value) is bytes and 2 * len(value) >= DIGITS:
            self._prefixes |= {value.hex()[:DIGITS], value.decode("latin-1")[:DIGITS]}
        else:
            self.on_misuse()

    def __contains__(self, value: object) -> bool:
        """Return whether ``value`` is an ID, or text that contains one."""
        if type(value) is int:  # a UUID replaces some bits in the middle of its draw
            is_uuid = value >> 64 > 0 and f"{value:032x}"[:DIGITS] in self._prefixes
            return is_uuid or value in self._ranges or value >> NEAR_BITS in self._near
        if isinstance(value, str):
            return self.position_in(value) is not None
        if type(value) is bytes:
            return value.hex() in self or value.decode("latin-1") in self
        return type(value) is uuid.UUID and value.int in self

    def range_of(self, number: int) -> range:
        """Return the values for which the ID ``number`` stands."""
        return self._ranges.get(number, ANY_ID)

    def position_in(self, text: str) -> int | None:
        """Return the index at which the first ID in ``text`` begins, or None."""
        starts = range(len(text) - DIGITS + 1)
        return next((start for start in starts if text[start : start + DIGITS] in self._prefixes), None)

    def is_in(self, value: Any) -> bool:
        """Return whether ``value`` is an ID, or has one among the parts by which it is compared."""
        return value in self or any(map(self.is_in, _parts_of(value)))

    def note_order(self, one: Any, other: Any) -> None:
        """Report a misuse if an ID decides the order of two values."""
        pairs = zip(_parts_of(one), _parts_of(other), strict=False)
        if (differing := next((pair for pair in pairs if pair[0] != pair[1]), None)) is not None:
            self.note_order(*differing)
        elif (one in self or other in self) and one != other and not _is_floor(one, other):
            is_same_id = type(one) is type(other) is int and abs(one - other) >> NEAR_BITS == 0 and one >= SMALL_MAX
            if not is_same_id and not self._orders.covers(one, other):
                self.on_misuse()

    def note_equality(self, one: Any, other: Any) -> None:
        """Report a misuse if one value is an ID, and the other is no ID, but a value that it might have had."""
        if _parts_of(one):
            for pair in zip(_parts_of(one), _parts_of(other), strict=False):
                self.note_equality(*pair)
        elif type(one) is type(other) and (is_id := one in self) != (other in self):
            drawn, constant = (one, other) if is_id else (other, one)
            if not _is_floor(constant) and self._may_equal(drawn, constant):
                self.on_misuse()

    def _may_equal(self, drawn: Any, constant: Any) -> bool:
        if type(drawn) is int:
            possible = self.range_of(drawn)
            return constant in possible and (constant != 0 or possible.stop - possible.start < ZERO_SIZE_MAX)
        if type(drawn) is not str or not (_DIGITS.fullmatch(drawn) and _DIGITS.fullmatch(constant)):
            return False
        return len(drawn) == len(constant) or (drawn + constant).isdecimal()

    def _compared(self, value: Any) -> Any:
        return _Compared(value, self) if self.is_in(value) else value

    def _literal(self, value: Any) -> Any:
        if type(value) is int and value in self and self._may_equal(value, 0):
            self.on_misuse()
        return value

    def _computed(self, value: Any) -> Any:
        if value in self:
            self.on_misuse()
        return value

    def _derived(self, value: Any) -> Any:
        return _Source(value, self) if type(value) in (int, str, bytes) and value in self else value

    def _augmented(self, operands: tuple[Any, Any, str]) -> Any:
        value, target, sign = operands
        if sign in ("Add", "BitOr") and type(value) is type(target) and (value in self or target in self):
            self.add_derived(target + value if sign == "Add" else target | value)
        else:
            self._note_operands(value, target)
        return value

    def _called(self, function: Any) -> Any:
        owner, name = getattr(function, "__self__", None), getattr(function, "__name__", None)
        if function in (sorted, min, max) or (type(owner) is list and name == "sort"):
            return lambda *args, **options: self._ordering(function, *args, **options)
        if function is int or owner is int or _is_hash(owner) or _module_of(function) in _CONVERTING_MODULES:
            return lambda *args, **options: self._converting(function, *args, **options)
        note: Callable[..., object]
        if function in (heapq.heappush, bisect.insort):
            note = self._note_insertion
        elif isinstance(owner, dict) and name == "get":
            note = lambda key, *_: _Searched(owner, self).note(key)  # noqa: E731 (one branch of several)
        elif type(owner) is str and name in ("startswith", "endswith"):
            note = lambda part, *_: _Searched(owner, self).note(part)  # noqa: E731 (one branch of several)
        elif function is hash and sys._getframe(1).f_code.co_name == "__hash__":
            return function  # it only places the ID in a set or a dictionary
        elif function is heapq.heappop:
            return function  # the insertions have compared the items
        elif name in ("Random", "seed", "default_rng") or (kind := kind_of_call(function)) is CallKind.UNKNOWN:
            return partial(self._unknown, function)
        elif kind is CallKind.ITERATING:
            note = self._note_operands
        elif kind is CallKind.SPLITTING:
            note = partial(self._note_separator, owner)
        else:
            return function

        def noting(*args: Any, **options: Any) -> Any:
            result = function(*args, **options)
            note(*args)
            return result

        return noting

    def _applied(self, call: tuple[Any, tuple[Any, ...], dict[str, Any]]) -> Any:
        function, args, options = call
        return partial(self._called(function), *args, **options)

    def _ordering(self, function: Any, /, *args: Any, key: Any = None, **options: Any) -> Any:
        return function(*args, key=lambda item: self._compared(item if key is None else key(item)), **options)

    def _unknown(self, function: Any, /, *args: Any, **options: Any) -> Any:
        """Call a library function that may do anything with its arguments."""
        self._note_contents((getattr(function, "__self__", None), *args, *options.values()))
        if not isinstance(function, type):  # An instance might keep the wrappers in the node's state.
            args = tuple(map(self._note_contents, arg) if _is_plain_iterator(arg) else arg for arg in args)
            if callable(key := options.get("key")):
                options["key"] = lambda item: self._note_contents(key(item))
        return function(*args, **options)

    def _note_contents(self, value: Any) -> Any:
        """Report a misuse if ``value`` is an ID or a container with one, and return it."""
        waiting, seen = [value], set()
        for part in waiting:
            if id(part) not in seen:
                seen.add(id(part))
                self._computed(part)
                is_view = isinstance(part, deque | KeysView | ValuesView | ItemsView)
                waiting += part if is_view else _parts_of(part) or _members_of(part)
                waiting += part.values() if isinstance(part, dict) else ()
        return value

    def _note_operands(self, *args: Any) -> None:
        for arg in args:
            self._computed(arg)

    def _note_separator(self, text: Any, separator: Any = "", *_: Any) -> None:
        _Searched(text, self).note(separator)

    def _note_insertion(self, items: Any, item: Any, *_: Any) -> None:
        for other in items:
            self.note_order(item, other)

    def _converting(self, function: Any, /, *args: Any, **options: Any) -> Any:
        """Call a function that hashes or encodes its arguments, or a method of a hash object."""
        owner: Any = getattr(function, "__self__", None)
        has_id = self.is_in((*args, *options.values())) or (
            _is_hash(owner) and owner.digest_size and owner.digest() in self
        )
        result = function(*args, **options)
        if has_id and type(result) is not bool:
            self.add_derived(owner if result is None and _is_hash(owner) else result)
        return result


def _is_plain_iterator(value: Any) -> bool:
    """Return whether ``value`` is an iterator that another can replace, unlike a file."""
    return isinstance(value, Iterator) and type(value).__module__ in ("builtins", "itertools")


def _module_of(function: Any) -> object:
    return getattr(function, "__module__", None)


def _is_hash(value: Any) -> bool:
    return type(value).__module__ in _CONVERTING_MODULES and hasattr(value, "digest_size")


def _parts_of(value: Any) -> Any:
    """Return the items or fields by which a value is compared."""
    if isinstance(value, tuple | list):
        return value
    if getattr(getattr(type(value), "__dataclass_params__", None), "order", False):
        return [getattr(value, field.name) for field in dataclasses.fields(value) if field.compare]
    return ()


def _is_floor(*values: Any) -> bool:
    """Return whether one of ``values`` is an initial value that is less than every ID, such as -1 or ""."""
    return any(value == "" or (type(value) is int and value <= 0) for value in values)


def _comparison(operation: Callable[[Any, Any], Any], note: Callable[[IdUses, Any, Any], None]) -> Any:
    def method(self: _Compared, other: Any) -> Any:
        other = other.value if type(other) is _Compared else other
        note(self.uses, self.value, other)
        return operation(self.value, other)

    return method


@dataclasses.dataclass(slots=True, eq=False)
class _Compared:
    """Stands for a value that contains an ID in one comparison."""

    value: Any
    uses: IdUses

    __lt__, __le__ = _comparison(operator.lt, IdUses.note_order), _comparison(operator.le, IdUses.note_order)
    __gt__, __ge__ = _comparison(operator.gt, IdUses.note_order), _comparison(operator.ge, IdUses.note_order)
    __eq__, __ne__ = _comparison(operator.eq, IdUses.note_equality), _comparison(operator.ne, IdUses.note_equality)


@dataclasses.dataclass(slots=True, eq=False)
class _Searched:
    """Stands for the right operand of one ``in``."""

    container: Any
    uses: IdUses

    def __contains__(self, item: Any) -> bool:
        self.note(item)
        return item in self.container

    def note(self, item: Any) -> None:
        """Report a misuse if the value of an ID decides whether ``item`` is found."""
        container, uses = self.container, self.uses
        if type(container) is str:
            if type(item) is str and len(item) < DIGITS and item.strip("-") and _DIGITS.fullmatch(item):
                uses.hooks[COMPUTED](container)
        elif type(container) is range:
            uses.hooks[COMPUTED](item)
        elif uses.is_in(item):
            for member in _members_of(container):
                uses.note_equality(item, member)


def _members_of(container: Any) -> Iterable[Any]:
    """Return the members of a built-in container, without using the order of a set that the search watches."""
    bases: tuple[Any, ...] = (tuple, list, set, frozenset, dict)
    return next((base.__iter__(container) for base in bases if isinstance(container, base)), ())


def _deriving(operation: Callable[[Any, Any], Any], *, is_reflected: bool = False) -> Any:
    def method(self: _Source, other: Any) -> Any:
        other = other.value if type(other) is _Source else other
        result = operation(other, self.value) if is_reflected else operation(self.value, other)
        self.uses.add_derived(result)
        return result

    return method


@dataclasses.dataclass(slots=True, eq=False)
class _Source:
    """Stands for an ID in one operation whose result may serve as an ID too."""

    value: Any
    uses: IdUses

    def __getitem__(self, part: slice) -> Any:
        result = self.value[part]
        start = self.uses.position_in(self.value) if type(self.value) is str else 0
        if max(range(len(self.value))[part], default=-1) >= (start or 0):  # the text before the ID is not part of it
            self.uses.add_derived(result)
        return result

    __add__, __radd__ = _deriving(operator.add), _deriving(operator.add, is_reflected=True)
    __mul__, __rmul__ = _deriving(operator.mul), _deriving(operator.mul, is_reflected=True)
    __or__, __ror__ = _deriving(operator.or_), _deriving(operator.or_, is_reflected=True)
    __lshift__, __rlshift__ = _deriving(operator.lshift), _deriving(operator.lshift, is_reflected=True)
