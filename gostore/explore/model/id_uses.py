"""Verifies that the user's code uses its large random numbers only as unique IDs.

The search gives each such draw one value, which stands for all as long as the code only tests whether two IDs are
equal. Hooks see each operand, and :mod:`gostore.explore.model.known_ids` recognizes the IDs among them. An operation is
harmless only if its result is independent of the ID's value, or is recognized as an ID again. Passing an ID to a
library function is a misuse, unless :mod:`gostore.explore.model.id_calls` lists that function. So is ordering two IDs,
unless :mod:`gostore.explore.model.id_orders` covers that.
"""

from __future__ import annotations

import dataclasses
import gc
import operator
import re
import string
import sys
import uuid
from collections import deque
from collections.abc import Callable, Iterable, Iterator, MappingView
from functools import partial
from types import FunctionType, MethodDescriptorType, ModuleType
from typing import Any, Final

from gostore.common.usercode.runtime.operand_hooks import (
    APPLIED,
    AUGMENTED,
    CALLED,
    COMPARED,
    COMPUTED,
    DERIVED,
    INDEXED,
    ITERATED,
    LITERAL,
    NESTED,
    SEARCHED,
    TEMPLATE,
    UNPACKED,
    UUID_FIELDS,
)
from gostore.common.usercode.runtime.set_iteration import ordering_sets
from gostore.explore.model.id_calls import CallKind, kind_of_call
from gostore.explore.model.id_orders import IdOrders
from gostore.explore.model.known_ids import ANY_ID, DIGITS, DIGITS_MIN, NEAR_BITS, SMALL_MAX, KnownIds
from gostore.protocol.node import Me

ZERO_SIZE_MAX: Final = 1 << 32
"""An ID from a range of at least this many values is assumed to differ from 0, as it does from other IDs."""

NOT_AN_ID: Final = (
    "a large random number is ordered, used in arithmetic or by a library, or compared with a constant{line}, "
    "but it was explored with one value, as a unique ID; draw from a small range, compare it at once, "
    "or use the node's name and a counter instead"
)

_DIGITS: Final = re.compile(r"[0-9a-fA-F-]+")
"""Matches a run of decimal or hexadecimal digits, with the hyphens of a UUID."""
_TRUNCATING_FIELD: Final = re.compile(r"%[^a-z%]*\.\d+[sra]|\{[^{}]*(\[|\.\d+s?\})")
"""Matches a field of a template that takes only a part of a text, such as ``%.1s`` or ``{0[1]}``."""


class IdUses:
    """The ``hooks`` that call ``on_misuse`` if the value of one of the ``known`` IDs matters."""

    def __init__(self, on_misuse: Callable[[], None], known: KnownIds, orders: IdOrders) -> None:
        self._orders = orders
        self.on_misuse = on_misuse
        self.known = known
        self.hooks: dict[str, Any] = {
            COMPARED: self._compared,
            COMPUTED: self._computed,
            INDEXED: self._indexed,
            ITERATED: self._iterated,
            UNPACKED: self._unpacked,
            NESTED: lambda items: self._iterated(self._note_contents(items)),
            CALLED: self._called,
            APPLIED: self._applied,
            AUGMENTED: self._augmented,
            DERIVED: self._derived,
            LITERAL: self._literal,
            TEMPLATE: self._template,
            SEARCHED: lambda container: _Searched(container, self),
        }

    def add_derived(self, value: Any) -> None:
        """Note a ``value`` that is derived from an ID. Report a misuse if it is too short to be an ID itself."""
        if _is_hash(value):
            # A hash of variable length, such as SHAKE, has the size 0, and must be told how many bytes to return.
            value = value.digest() if value.digest_size else value.digest(DIGITS)
        if value is None or value in self.known:
            return
        if type(value) is uuid.UUID or (type(value) is int and value >= SMALL_MAX):
            self.known.add(int(value))
        elif type(value) is str and len(value) >= DIGITS:
            self.known.add_text(value)
        elif type(value) is bytes and 2 * len(value) >= DIGITS:  # Each byte is two hexadecimal digits.
            # `KnownIds` looks for bytes in both of these notations.
            self.known.add_text(value.hex())
            self.known.add_text(value.decode("latin-1"))
        else:
            self.on_misuse()

    def derive(self, operation: Callable[[Any, Any], Any], left: Any, right: Any) -> Any:
        """Return the result of ``+``, ``*``, ``<<`` or ``|`` with an ID, which must keep different IDs apart.

        The result becomes an ID too. A misuse is reported if different IDs might give the same result, or if the result
        is too small to be recognized.
        """
        result = operation(left, right)
        drawn, other = (left, right) if left in self.known else (right, left)
        is_concatenation = type(drawn) is not int and operation is operator.add
        if is_concatenation:
            self.add_derived(result)
        elif type(drawn) is type(other) is int and other >= 0 and result >= SMALL_MAX:
            possible = self.known.range_of(drawn)
            # `|` would hide each bit of the ID that the other operand has too.
            may_lose_bits = operation is operator.or_ and not _has_room(possible, other)
            if possible.start < 0 or may_lose_bits:
                self.on_misuse()
            elif operation is operator.lshift and drawn is left:
                # The low bits are now free, so a later `|` may fill them.
                shifted = range(possible.start << other, possible.stop << other, 1 << other)
                self.known.add(result, shifted)
            self.add_derived(result)
        else:
            self.on_misuse()
        return result

    def note_text(self, template: Any, operands: Any, text: Any) -> Any:
        """Return ``text``, which shows the ``operands``. Report a misuse if it has only a part of one of their IDs.

        ``template`` is the format string from which the text was made. Any other value means that there is none.
        """
        ids = [part for part in _contents(operands) if part in self.known]
        if not ids:
            return text
        is_truncated = type(template) is str and _TRUNCATING_FIELD.search(template)
        # The text of an ID that may be negative begins with "-" for some of its values only.
        may_have_sign = any(type(drawn) is int and self.known.range_of(drawn).start < 0 for drawn in ids)
        if is_truncated or may_have_sign or text not in self.known or not all(_is_shown(drawn, text) for drawn in ids):
            self.on_misuse()
        return text

    def is_within_reach(self, value: Any) -> bool:
        """Return whether the items or attributes of ``value`` lead to an ID. A node may have one on its disk."""
        parts = _contents(value, with_attributes=True) if self.known else ()
        # `me` gives access to the disk, whose contents cannot be searched here.
        return any(part in self.known or isinstance(part, Me) for part in parts)

    def is_in(self, value: Any) -> bool:
        """Return whether ``value`` is an ID, or has one among the parts by which it is compared."""
        return value in self.known or any(map(self.is_in, _parts_of(value)))

    def note_order(self, one: Any, other: Any) -> None:
        """Report a misuse if an ID decides the order of two values."""
        # Sequences are ordered by their first pair of items that differ.
        for item, other_item in zip(_parts_of(one), _parts_of(other), strict=False):
            if item != other_item:
                self.note_order(item, other_item)
                return
        has_id = one in self.known or other in self.known
        if has_id and one != other and not self._is_order_covered(one, other):
            self.on_misuse()

    def _is_order_covered(self, one: Any, other: Any) -> bool:
        """Return whether two values have the same order for all IDs, or other branches have the opposite one."""
        drawn, constant = (one, other) if one in self.known else (other, one)
        if type(drawn) is int and type(constant) in (int, float) and constant not in self.known:
            # A constant that is not strictly within the range of the draw is on one side of all its values.
            possible = self.known.range_of(drawn)
            return bool(constant <= possible.start or constant >= possible.stop)
        if type(one) is type(other) is int and abs(one - other) >> NEAR_BITS == 0 and one >= SMALL_MAX:
            return True  # They are so close that they are one ID plus two counters, and the counters decide.
        if type(one) is type(other) is str:
            start = min(found for found in map(self.known.position_in, (one, other)) if found is not None)
            if one[:start] != other[:start]:
                return True  # The text before the first ID decides.
            one = one[start:]
            other = other[start:]
            if not one or not other:
                return True  # The shorter text is a prefix of the other.
        return self._orders.covers(one, other)

    def note_equality(self, one: Any, other: Any) -> None:
        """Report a misuse if one value is an ID, and the other is no ID, but a value that it might have had."""
        if _parts_of(one):  # Sequences are compared item by item.
            for pair in zip(_parts_of(one), _parts_of(other), strict=False):
                self.note_equality(*pair)
        elif type(one) is type(other):
            one_is_id = one in self.known
            other_is_id = other in self.known
            if one_is_id == other_is_id:
                return  # Testing two IDs for equality is their intended use.
            drawn, constant = (one, other) if one_is_id else (other, one)
            if constant != 0 and self._may_equal(drawn, constant):  # A stored 0 stands for "no ID".
                self.on_misuse()

    def _may_equal(self, drawn: Any, constant: Any) -> bool:
        """Return whether another draw could have made the ID ``drawn`` equal to ``constant``, of the same type."""
        if type(drawn) is int:
            possible = self.known.range_of(drawn)
            # A large range is assumed not to yield 0; see ZERO_SIZE_MAX.
            return constant in possible and (constant != 0 or possible.stop - possible.start < ZERO_SIZE_MAX)
        if type(drawn) is not str or not (_DIGITS.fullmatch(drawn) and _DIGITS.fullmatch(constant)):
            return False  # Other values, such as text with a prefix, are assumed to differ.
        # Hexadecimal IDs have a fixed length, whereas decimal ones may have any.
        return len(drawn) == len(constant) or (drawn + constant).isdecimal()

    def _compared(self, value: Any) -> Any:
        """Hook for an operand of a comparison: wrap a value with an ID, so that the comparison is checked."""
        return _Compared(value, self) if self.is_in(value) else value

    def _literal(self, value: Any) -> Any:
        """Hook for a value that is compared with 0: report an ID whose range is so small that it might be 0."""
        if type(value) is int and value in self.known and self._may_equal(value, 0):
            self.on_misuse()
        return value

    def _computed(self, value: Any) -> Any:
        """Hook for an operand whose exact value matters: report a misuse if it is an ID, and return it."""
        if value in self.known:
            self.on_misuse()
        return value

    def _indexed(self, value: Any) -> Any:
        """Hook for the ``value`` in ``value[index]``: report a misuse if it is an ID, or an ID may be its index.

        The hook does not see the index. A sequence that is too short for any ID raises ``IndexError`` instead.
        """
        if isinstance(value, list | tuple | deque | str | bytes | bytearray) and len(value) > self.known.smallest:
            self.on_misuse()
        return self._computed(value)

    def _iterated(self, items: Any) -> Any:
        """Hook for the iterable of a loop. Iterating over an ID would take its text apart."""
        return self._computed(items)

    def _unpacked(self, items: Any) -> Any:
        """Hook for unpacked ``items``: report a misuse if they are an ID, or have one among them."""
        self._note_operands(*_members_of(items))
        return self._iterated(items)

    def _derived(self, value: Any) -> Any:
        """Hook for an operand from which a new ID may be derived: wrap an ID, so that the operation is checked."""
        return _Source(value, self) if type(value) in (int, str, bytes) and value in self.known else value

    def _template(self, value: Any) -> Any:
        """Hook for the left operand of ``%``: wrap it, so that the formatting or the remainder is checked."""
        return _Source(value, self) if type(value) in (int, float, str, bytes) else value

    def _augmented(self, operands: tuple[Any, Any, str]) -> Any:
        """Hook for ``target op= value``. It gets (value, target, name of the operator), and returns the value."""
        value, target, operator_name = operands
        # `+=` and `|=` may derive a new ID. With any other operator, neither operand may be one.
        is_deriving = operator_name in ("Add", "BitOr") and type(value) is type(target)
        if is_deriving and (value in self.known or target in self.known):
            self.derive(operator.add if operator_name == "Add" else operator.or_, target, value)
        else:
            self._note_operands(value, target)
        return value

    def _called(self, function: Any) -> Any:
        """Hook for the function of a call: return it, or a wrapper that checks the IDs among its arguments."""
        if type(function) is partial:
            return partial(self._called(function.func), *function.args, **function.keywords)
        if type(function) is MethodDescriptorType:  # as in set.union(*sets)
            return lambda owner, *args, **options: self._called(function.__get__(owner))(*args, **options)
        # Frame 1 is the user's function that makes this call. Only a method `__hash__` may hash an ID.
        if function is hash and sys._getframe(1).f_code.co_name == "__hash__":
            return function  # it only places the ID in a set or a dictionary
        if function is getattr:
            return self._attribute
        if function is eval or function is exec:  # A wrapper would hide the caller's variables from them.
            if self.known:
                self.on_misuse()
            return function
        kind = kind_of_call(function)
        checked = function if kind is CallKind.HARMLESS else partial(_CALLERS[kind], self, function)
        return ordering_sets(function, checked)

    def _attribute(self, owner: Any, name: str, *default: Any) -> Any:
        """Replace ``getattr``. Reading a field of a UUID uses a part of its value."""
        return getattr(self._computed(owner) if name in UUID_FIELDS else owner, name, *default)

    def _applied(self, call: tuple[Any, tuple[Any, ...], dict[str, Any]]) -> Any:
        """Hook for a call given as (function, arguments, keywords): return a function that makes the checked call."""
        function, args, options = call
        return partial(self._called(function), *args, **options)

    def _iterating(self, function: Any, /, *args: Any, **options: Any) -> Any:
        """Call a function that iterates over its arguments, so none of these may be an ID itself."""
        self._note_operands(*args)
        return function(*args, **options)

    def _ordering(self, function: Any, /, *args: Any, key: Any = None, **options: Any) -> Any:
        """Call ``sorted``, ``min``, ``max`` or ``sort`` with a key that checks each comparison."""
        # A single argument is an iterable, which must not be the text of an ID.
        if len(args) == 1:
            self._computed(args[0])
        key = None if key is None else self._called(key)
        return function(*args, key=lambda item: self._compared(item if key is None else key(item)), **options)

    def _inserting(self, function: Any, items: Any, item: Any, /, *args: Any, **options: Any) -> Any:
        """Call a function that inserts ``item`` into a heap or a sorted list, comparing it with the ``items``."""
        if options:  # A keyword such as `key` may change what is compared.
            return self._unknown(function, items, item, *args, **options)
        for other in items:
            self.note_order(item, other)
        return function(items, item, *args)

    def _searching(self, method: Any, /, *args: Any, **options: Any) -> Any:
        """Call a method that looks for its first argument in its object, and check that as for ``in``."""
        if args:
            _Searched(method.__self__, self).note(args[0])
        return method(*args, **options)

    def _splitting(self, method: Any, /, *args: Any, **options: Any) -> Any:
        """Call a method that splits text. Its separator must not be able to match the digits of an ID."""
        text = method.__self__
        result = method(*args, **options)
        separator = (args[0] if args else options.get("sep")) or " "  # The default is whitespace.
        _Searched(text, self).note(separator)
        if separator == "-" and text in self.known and not isinstance(result, str):
            # The text was split at the hyphens of a UUID, and each of its groups may now serve as an ID.
            for group in filter(_DIGITS.fullmatch, result):
                self.known.add_text(group)
        return result

    def _stripping(self, method: Any, /, *args: Any, **options: Any) -> Any:
        """Call a method that strips text. None of the characters that it removes may match the digits of an ID."""
        result = method(*args, **options)
        characters = (args[0] if args else None) or " "  # The default is whitespace.
        _Searched(method.__self__, self).note(tuple(characters))
        return result

    def _joining(self, method: Any, /, *args: Any, **options: Any) -> Any:
        """Call a method that joins texts. Its result must have the whole of each ID among them."""
        # An iterator can be read only once, but both the method and the check need its items.
        lists = [[*self._iterated(arg)] for arg in args]
        return self._formatting(method, *lists, **options)

    def _formatting(self, function: Any, /, *args: Any, **options: Any) -> Any:
        """Call a function that returns text, which must have the whole of each ID among the arguments."""
        owner = getattr(function, "__self__", None)
        text = function(*args, **options)
        # The object of a method may be the template, as for `format`, or the ID, as for `encode`.
        return self.note_text(owner, (owner, args, options), text)

    def _waiting(self, method: Any, /, *args: Any, **options: Any) -> Any:
        """Call a method of ``me`` that sets a timer, whose duration must not be an ID."""
        # Only a timer's name and a message are harmless, and the method reports a wrong call itself.
        parameters = method.__code__.co_varnames[1:]  # without `self`
        given = dict(zip(parameters, args, strict=False)) | options
        self._note_operands(*(value for name, value in given.items() if name not in ("name", "message")))
        return method(*args, **options)

    def _inspecting(self, function: Any, /, *args: Any, **options: Any) -> Any:
        """Call a library function that may also read the attributes of its arguments."""
        if self.is_within_reach((args, options)):
            self.on_misuse()
        return self._unknown(function, *args, **options)

    def _unknown(self, function: Any, /, *args: Any, **options: Any) -> Any:
        """Call a library function that may do anything with its arguments, and report any ID among them."""
        self._note_contents((getattr(function, "__self__", None), *args, *options.values()))
        if isinstance(function, type):
            # The new instance might keep a wrapped iterator in the node's state, so the iterators are searched instead.
            if self.is_within_reach([*filter(_is_plain_iterator, args)]):
                self.on_misuse()
        else:
            # The items of an iterator and the results of `key` can be checked only when the function asks for them.
            args = tuple(map(self._note_contents, arg) if _is_plain_iterator(arg) else arg for arg in args)
            if callable(key := options.get("key")):
                options["key"] = lambda item: self._note_contents(key(item))
        return function(*args, **options)

    def _note_contents(self, value: Any) -> Any:
        """Report a misuse if ``value`` is an ID or a container with one, and return it."""
        self._note_operands(*_contents(value))
        return value

    def _note_operands(self, *args: Any) -> None:
        """Report a misuse if one of ``args`` is an ID."""
        for arg in args:
            self._computed(arg)

    def _converting(self, function: Any, /, *args: Any, **options: Any) -> Any:
        """Call a function that hashes or encodes its arguments, or a method of a hash object.

        If an ID goes in, the result becomes an ID too, unless it is a truth value.
        """
        owner: Any = getattr(function, "__self__", None)
        has_id = self.is_in((*args, *options.values()))
        if not has_id and _is_hash(owner) and owner.digest_size:
            has_id = owner.digest() in self.known  # An earlier call has fed an ID to this hash object.
        result = function(*args, **options)
        if has_id and type(result) is not bool:
            # `update` returns nothing, and leaves its result in the hash object.
            is_update = result is None and _is_hash(owner)
            self.add_derived(owner if is_update else result)
        return result


_CALLERS: Final[dict[CallKind, Callable[..., Any]]] = {
    CallKind.ITERATING: IdUses._iterating,
    CallKind.ORDERING: IdUses._ordering,
    CallKind.INSERTING: IdUses._inserting,
    CallKind.SEARCHING: IdUses._searching,
    CallKind.FORMATTING: IdUses._formatting,
    CallKind.JOINING: IdUses._joining,
    CallKind.STRIPPING: IdUses._stripping,
    CallKind.CONVERTING: IdUses._converting,
    CallKind.SPLITTING: IdUses._splitting,
    CallKind.WAITING: IdUses._waiting,
    CallKind.UNKNOWN: IdUses._unknown,
    CallKind.INSPECTING: IdUses._inspecting,
}


def _contents(value: Any, *, with_attributes: bool = False) -> Iterator[Any]:
    """Yield ``value`` and everything in the containers among its parts, once each.

    ``with_attributes`` also follows the attributes of objects, except for those of classes, modules and functions.
    """
    waiting = [value]
    seen: set[int] = set()  # This guards against cycles. `waiting` keeps the parts alive, so no `id` is reused.
    for part in waiting:  # The list grows while the loop reads it.
        if id(part) in seen:
            continue
        seen.add(id(part))
        yield part
        waiting += _parts_of(part) or _members_of(part)
        if isinstance(part, dict):  # Its members are only its keys.
            waiting += dict.values(part)
        elif with_attributes and not isinstance(part, type | ModuleType | FunctionType):
            waiting += gc.get_referents(part)


def _is_shown(drawn: Any, text: str | bytes) -> bool:
    """Return whether ``text`` has the whole of the ID ``drawn``, in one of the notations that are recognized."""
    if isinstance(text, bytes) or type(drawn) is bytes:
        return True  # An encoding has no fields, so the caller's test of the whole text is enough.
    if type(drawn) is int:
        return str(drawn) in text or f"{drawn:x}" in text
    # The ID is a text or a UUID. Each run of digits in it that is long enough to be an ID must appear.
    return all(digits in text for digits in _DIGITS.findall(str(drawn)) if len(digits) >= DIGITS_MIN)


def _has_room(possible: range, bits: int) -> bool:
    """Return whether none of the ``possible`` numbers has one of the ``bits``."""
    # A shifted ID leaves the bits below its step free.
    # Its step is a power of two, and all its values are multiples of that.
    is_shifted = possible.step.bit_count() == 1 and possible.start % possible.step == 0
    if is_shifted and bits < possible.step:
        return True
    # Any ID leaves the bits above its range free.
    lowest_bit = bits & -bits
    return possible is not ANY_ID and lowest_bit >= possible.stop


def _may_match_digits(text: str, start: int, part: str) -> bool:
    """Return whether ``part`` may be found in ``text`` for some digits of the IDs, which begin at ``start``."""
    # The spans of the text that may be IDs. Their digits might have had any other values.
    runs = [run.span() for run in _DIGITS.finditer(text, start) if len(run.group()) >= DIGITS_MIN]
    if not runs or runs[0][0] != start:
        return any(map(str.isalnum, part))  # The ID has another alphabet.
    digit_indexes = {index for run in runs for index in range(*run) if text[index] != "-"}

    def may_have(index: int, character: str) -> bool:
        """Return whether the text has ``character`` at ``index`` for some values of its IDs."""
        return character in string.hexdigits if index in digit_indexes else character == text[index]

    # Try each position of `part`. A match that covers no digit of an ID does not depend on its value.
    for first in range(len(text) - len(part) + 1):
        fits = all(may_have(index, character) for index, character in enumerate(part, first))
        if fits and not digit_indexes.isdisjoint(range(first, first + len(part))):
            return True
    return False


def _is_plain_iterator(value: Any) -> bool:
    """Return whether ``value`` is an iterator that another can replace, unlike a file."""
    return isinstance(value, Iterator) and type(value).__module__ in ("builtins", "itertools")


def _is_hash(value: Any) -> bool:
    """Return whether ``value`` is a hash object, such as the result of ``hashlib.sha256()``."""
    return hasattr(type(value), "hexdigest")


def _parts_of(value: Any) -> Any:
    """Return the items of a sequence or the compared fields of an ordered dataclass; for any other value, ()."""
    if isinstance(value, tuple | list | deque):
        return value
    dataclass_options = getattr(type(value), "__dataclass_params__", None)
    if getattr(dataclass_options, "order", False):
        return [getattr(value, field.name) for field in dataclasses.fields(value) if field.compare]
    return ()


def _comparison(operation: Callable[[Any, Any], Any], note: Callable[[IdUses, Any, Any], None]) -> Any:
    """Return a method of :class:`_Compared` that passes both operands to ``note``, and then compares them."""

    def method(self: _Compared, other: Any) -> Any:
        # The other operand is wrapped too if it contains an ID.
        other = other.value if type(other) is _Compared else other
        note(self.uses, self.value, other)
        return operation(self.value, other)

    return method


@dataclasses.dataclass(slots=True, eq=False)
class _Compared:  # noqa: PLW1641 - it exists for one comparison, and is never hashed
    """Stands for a value that contains an ID in one comparison."""

    value: Any
    uses: IdUses

    __lt__ = _comparison(operator.lt, IdUses.note_order)
    __le__ = _comparison(operator.le, IdUses.note_order)
    __gt__ = _comparison(operator.gt, IdUses.note_order)
    __ge__ = _comparison(operator.ge, IdUses.note_order)
    __eq__ = _comparison(operator.eq, IdUses.note_equality)
    __ne__ = _comparison(operator.ne, IdUses.note_equality)


@dataclasses.dataclass(slots=True, eq=False)
class _Searched:
    """Stands for the right operand of one ``in``."""

    container: Any
    uses: IdUses

    def __contains__(self, item: Any) -> bool:
        """Evaluate ``item in container``, and check whether the value of an ID has decided the result."""
        is_found = item in self.container
        # The text of an ID equals itself, whatever its value. A number might have hit a table of constants.
        is_text_in_collection = is_found and type(self.container) in (list, set, dict) and type(item) is str
        if not is_text_in_collection:
            self.note(item)
        return is_found

    def note(self, item: Any) -> None:
        """Report a misuse if the value of an ID decides whether ``item`` is found."""
        container = self.container
        uses = self.uses
        if type(container) is str:  # A search for a substring is a misuse if it may match the digits of an ID.
            start = uses.known.position_in(container)
            sought = _parts_of(item) or [item]  # `startswith` also takes a tuple.
            parts = [part for part in sought if type(part) is str and part not in uses.known]
            if start is not None and any(_may_match_digits(container, start, part) for part in parts):
                uses.on_misuse()
        elif type(container) is bytes:  # No search within the bytes of an ID is allowed.
            uses.hooks[COMPUTED](container)
        elif type(container) is range:  # This compares the item with the bounds.
            uses.hooks[COMPUTED](item)
        elif type(item) is int or uses.is_in(item):  # A plain integer might equal an ID among the members.
            for member in _members_of(container):
                uses.note_equality(item, member)


def _members_of(container: Any) -> Iterable[Any]:
    """Return the members of a built-in container, without using the order of a set that the search watches."""
    bases: tuple[Any, ...] = (tuple, list, set, frozenset, dict, deque)
    if isinstance(container, bases):
        # Call the `__iter__` of the built-in base class, since that of a subclass may count as a use.
        builtin = next(base for base in bases if isinstance(container, base))
        members: Iterable[Any] = builtin.__iter__(container)
        return members
    # A view, such as `keys()`, can be iterated as it is. Any other value has no known members.
    return container if isinstance(container, MappingView) and isinstance(container, Iterable) else ()


def _deriving(operation: Callable[[Any, Any], Any], *, is_reflected: bool = False) -> Any:
    """Return a method of :class:`_Source` that applies ``operation`` through :meth:`IdUses.derive`.

    ``is_reflected`` is for a method such as ``__radd__``, whose object is the right operand.
    """

    def method(self: _Source, other: Any) -> Any:
        other = other.value if type(other) is _Source else other
        operands = (other, self.value) if is_reflected else (self.value, other)
        return self.uses.derive(operation, *operands)

    return method


@dataclasses.dataclass(slots=True, eq=False)
class _Source:
    """Stands for an ID, or for the left operand of ``%``, in one operation whose result may serve as an ID too."""

    value: Any
    uses: IdUses

    def __getitem__(self, part: slice) -> Any:
        """Return a slice of the ID. The digits that it keeps must be enough to be an ID again."""
        result = self.value[part]
        # The positions that the slice selects.
        indexes = range(len(self.value))[part]
        if type(result) is bytes:
            self.uses.add_derived(result)
            return result
        start = self.uses.known.position_in(self.value) or 0  # the text before the ID is not part of it
        if digits := "".join(self.value[index] for index in indexes if index >= start):
            self.uses.add_derived(digits)
        return result

    def __mod__(self, other: Any) -> Any:
        """Format text, which must show whole IDs; or compute a remainder, for which no operand may be an ID."""
        if isinstance(self.value, str | bytes):
            return self.uses.note_text(self.value, other, self.value % other)
        return self.uses.hooks[COMPUTED](self.value) % self.uses.hooks[COMPUTED](other)

    def __format__(self, specification: str) -> str:
        """Format the ID. The text must show the whole of it."""
        return str(self.uses.note_text(None, self.value, format(self.value, specification)))

    __add__ = _deriving(operator.add)
    __radd__ = _deriving(operator.add, is_reflected=True)
    __mul__ = _deriving(operator.mul)
    __rmul__ = _deriving(operator.mul, is_reflected=True)
    __or__ = _deriving(operator.or_)
    __ror__ = _deriving(operator.or_, is_reflected=True)
    __lshift__ = _deriving(operator.lshift)
    __rlshift__ = _deriving(operator.lshift, is_reflected=True)
