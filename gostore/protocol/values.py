"""Serialization of protocol messages: the receiver gets a value equal to the one sent, but never the same object.

*Plain* values are the JSON types, bytes, and tuples, which stay tuples. *Typed* values are dataclasses, named tuples
and enums; they keep their class, as sets and frozen sets do (:mod:`gostore.protocol.value_classes`). An instance of any
other subclass arrives as the equal plain value: a ``Counter`` as a dictionary. Its attributes are lost, with a
warning. Integers may have any size, and a numeric NumPy array keeps its shape and element type
(:mod:`gostore.protocol.value_numbers`). Any other value raises an error at the line that sends it.

The format is MessagePack. Whatever it lacks, such as a tuple, set or typed value, is an extension that holds a
serialized list. The members of a set are sorted by their bytes, so the result does not depend on the hash seed of the
process.

Theory of operation
-------------------
msgpack handles plain values by itself, and calls a hook for all others: one from :func:`_new_converter` when it
writes, and one from :func:`_new_reader` when it reads. These hooks recurse, so a value with many nested extensions
takes a second, slower path through :func:`~gostore.protocol.value_walk.fold`, which is iterative. A message that is one
small dataclass is so frequent that it bypasses the hooks.

Even a frozen value is serialized for each message, and built anew for each receiver. Code could tell a shared object
by ``is``, ``id`` or ``pickle``, and change it through ``object.__setattr__`` or a cached property.
"""

from __future__ import annotations

import dataclasses
import enum
import gc
import math
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from itertools import chain, islice
from typing import Any, Final

import msgpack

from gostore.common.usercode.runtime.new_sets import NEW_SETS
from gostore.common.usercode.value_kinds import DICTS, FROZEN_DICTS
from gostore.protocol.peer_names import OtherNodes
from gostore.protocol.value_classes import NO_CLASSES, ClassTable, Encoded, UnsupportedValue, without_attributes
from gostore.protocol.value_headers import (
    ARRAY,
    DATACLASS,
    EMBEDDED,
    ENUM,
    FROZENDICT,
    FROZENSET,
    MIXED_ENUM,
    NAMED_TUPLE,
    SET,
    SYMBOL,
    TUPLE,
    WIDE_INTEGER,
)
from gostore.protocol.value_numbers import (
    NATIVE_INTEGERS,
    array_from_parts,
    array_to_parts,
    integer_from_parts,
    integer_to_parts,
    is_array,
)
from gostore.protocol.value_text import stable_repr
from gostore.protocol.value_walk import ATOMS, DEPTH_MAX, Opened, expand_collection, fold, is_shallow, types_by_level

VALUE_SIZE_BYTES_MAX: Final = 1024 * 1024
"""The maximum serialized size of one message, saved value, delivery or reply."""

TUPLES_DEEP_MAX: Final = DEPTH_MAX
"""The maximum nesting depth of tuples and other extensions that :func:`unpack` reads."""

_RECURSION_MAX: Final = 16
"""The number of nested extensions that are converted by recursion, which is fast but takes 40 KB of stack per level."""

_TOO_DEEP: Final = f"it is nested too deeply (more than {DEPTH_MAX} levels), or contains itself; send a flat list"

_NO_CONTAINER: Final = bytes(
    sorted(set(range(256)) - {*range(0x80, 0xA0), *range(0xC7, 0xCA), *range(0xD4, 0xD9), *range(0xDC, 0xE0)})
)
"""The bytes with which no array, map or extension of MessagePack begins."""

_find_map: Final = re.compile(rb"[\x80-\x8f\xde\xdf]").search
"""Finds a byte with which a map may begin. Data without one has no ``frozendict``."""

_DATACLASS_HEADS: Final[list[bytes]] = [
    msgpack.packb(msgpack.ExtType(DATACLASS, bytes(size))).removesuffix(bytes(size)) for size in range(256)
]
"""The bytes that precede a small dataclass, by the size of its content. Such messages bypass msgpack's slow hooks."""
_EXT8_HEAD_BY_SIZE: Final = {3 + size: head for size, head in enumerate(_DATACLASS_HEADS) if len(head) == 3}
"""The heads of three bytes (marker, size and code), by the size of the whole serialized value."""
_unpack: Final = msgpack.unpackb
_ExtType: Final = msgpack.ExtType
_SET_CODES: Final = frozenset({SET, FROZENSET})

_DESCRIBING_PARTS: Final = {DATACLASS: 1, NAMED_TUPLE: 1, ARRAY: 2}
"""The number of an extension's first parts that describe its content: a header, or an element type and a shape."""

_PLAIN: Final[tuple[tuple[Any, Callable[[Any], Any]], ...]] = (
    (int, int.__int__),
    (str, str.__str__),  # str() of an enum member would return its name
    (float, float.__float__),
    ((bytes, bytearray), bytes),
)
"""Pairs of a base type and the function that converts an instance of a subclass to the equal plain value."""


def pack(value: Any, classes: ClassTable = NO_CLASSES) -> bytes:
    """Serialize a value, as a node does with a message.

    Raises a ``TypeError`` or ``ValueError`` that names the unsupported part and a remedy.

    Args:
        value: The value.
        classes: Decides which typed values may be sent; by default, all may.
    """
    _sender[0] = classes  # msgpack's hook takes no further argument
    try:
        try:
            encoder = classes.encoders.get(type(value))
            if encoder is None:
                data: bytes = _packer.pack(value)
                if type(value) is not tuple and _find_map(data) and _has_frozendict(value):
                    raise RecursionError
            else:  # a typed message, which msgpack would only hand back through its hook
                code, parts = encoder(value)
                data = _pack_fields(parts)
                if _find_map(data) and _has_frozendict(parts):
                    raise RecursionError
                # The head of a small dataclass is in a table. It is within the limits of size and depth.
                if code == DATACLASS and (size := len(data)) < 256:
                    return _DATACLASS_HEADS[size] + data
                _has_converted[0] = True  # tells _check_limits that the value has other than built-in types
                data = _packer.pack(_new_tuple(_ExtType, (code, _limited(data))))
        except RecursionError:  # It is too deep for the hooks, or has a part that bypasses them: start again.
            _reset_packers()
            data = bytes(_bytes_of(fold(value, _expand_value)))
    except BaseException as error:
        _reset_packers()
        if isinstance(error, UnsupportedValue):
            raise TypeError(str(error)) from None
        if not isinstance(error, _UNFIT):
            raise
        raise ValueError(f"this value cannot be sent: {_why(error)}") from None
    if len(data) > DEPTH_MAX:  # each level takes at least one byte, so a shorter value is neither too deep nor large
        _check_limits(value, data)
    return data


def _has_frozendict(value: Any) -> bool:
    """Return whether a value, or its lists and dictionaries, have a ``frozendict``. msgpack writes it as a map."""
    if not isinstance(value, (list, dict)):
        return type(value) in FROZEN_DICTS
    level = gc.get_referents(value)
    seen = {id(value)}  # A container can refer to itself, also through an attribute that is not sent.
    while not ATOMS.issuperset(map(type, level)):
        if not {*map(type, level)}.isdisjoint(FROZEN_DICTS):
            return True
        unseen = {id(part): part for part in level if isinstance(part, (list, dict)) and id(part) not in seen}
        seen.update(unseen)
        level = gc.get_referents(*unseen.values())
    return False


def printed_length(value: object) -> float:
    """Return the length of a value's ``repr`` in ASCII. A message takes at most two bytes for each character.

    A ``repr`` can hide content, such as a field with ``repr=False``. Half of the value's bytes are then added.
    The model checker's symbolic clock readings recognize this function, and count with an upper bound of their length.

    Args:
        value: Any value. One that is too large or too deep to print has an infinite length.
    """
    try:
        characters = len(ascii(value))
    except ValueError, RecursionError:  # an integer has more digits, or a list more levels, than Python prints
        return math.inf
    try:
        size_bytes = len(pack(value))
    except TypeError:  # no message can contain it
        return characters
    except ValueError:
        size_bytes = VALUE_SIZE_BYTES_MAX
    return characters if size_bytes <= 2 * characters else characters + size_bytes // 2


def _reset_packers() -> None:
    """Discard partial output, which would otherwise precede the next value."""
    for packer in _packers:
        packer.reset()


def _check_limits(value: Any, data: bytes) -> None:
    """Raise ``ValueError`` if a value is too large or too deep. Most values pass one of two quick tests of depth."""
    is_typed = _has_converted[0]
    _has_converted[0] = False
    if len(data) > VALUE_SIZE_BYTES_MAX:
        raise ValueError(f"this value takes {len(data):,} bytes; at most {VALUE_SIZE_BYTES_MAX:,} can be sent at once")
    # Each container begins with one of certain bytes, so the number of those bytes bounds the depth.
    containers_max = len(data.translate(None, _NO_CONTAINER))
    if containers_max <= DEPTH_MAX:
        return
    if is_shallow(value, len(data), is_typed=is_typed):
        return
    levels_beyond_limit = islice(types_by_level(value), DEPTH_MAX + 1, None)
    if next(levels_beyond_limit, None) is not None:
        raise ValueError(f"this value cannot be sent: {_TOO_DEEP}")


def unpack(data: bytes, classes: ClassTable = NO_CLASSES) -> Any:
    """Deserialize a value. A typed value whose class is not in ``classes`` becomes a stand-in.

    ``data`` need not be trusted. Raises ``ValueError`` or ``TypeError`` if it is malformed or nested too deeply, or if
    a typed value does not fit its class.
    """
    # Fast path: the whole value is one small dataclass, whose content follows a head of three bytes.
    if classes.dataclass_decoders and data[:3] == _EXT8_HEAD_BY_SIZE.get(len(data)):
        if (hook := classes.inner_hook) is None:
            # The fields are enclosed by one extension, which is the dataclass itself.
            hook = classes.inner_hook = _new_reader(classes, 1)
        parts = _unpack(data[3:], ext_hook=hook, strict_map_key=False)
        try:
            decoder = classes.dataclass_decoders[parts[0]]
        except LookupError, TypeError:  # a new header, or malformed data
            return _built(classes, DATACLASS, parts)
        if type(parts) is list:
            del parts[0]  # the header
            return decoder(parts)
    if (hook := classes.hook) is None:
        hook = classes.hook = _new_reader(classes, 0)
    return _unpack(data, ext_hook=hook, strict_map_key=False)


def unpack_beginning(data: bytes, characters: int) -> Any:
    """Deserialize a value for its description. None replaces each dataclass that follows so many printed characters."""
    printed = 0

    def read(depth: int, code: int, content: bytes) -> Any:
        nonlocal printed
        if code == DATACLASS and printed > characters:
            return None
        if code not in (TUPLE, DATACLASS) or depth >= _RECURSION_MAX:
            return _new_reader(NO_CLASSES, depth)(code, content)
        before = printed
        value = _built(NO_CLASSES, code, _unpack(content, ext_hook=partial(read, depth + 1), strict_map_key=False))
        if code == DATACLASS and printed == before:  # otherwise, its parts have been counted
            printed += len(stable_repr(value, characters).replace("'", "").replace('"', ""))
        return value

    return _unpack(data, ext_hook=partial(read, 0), strict_map_key=False)


def unpack_pairs(pairs: Sequence[tuple[str, bytes]], classes: ClassTable) -> list[tuple[str, Any]]:
    """Deserialize the second part of each pair. This is several times faster than :func:`unpack` for each."""
    if not pairs:
        return []
    keys, parts = zip(*pairs, strict=True)
    # Behind the head of an array, all parts are one value, which a single call reads.
    array_head = b"\xdd" + len(parts).to_bytes(4, "big")
    values = unpack(array_head + b"".join(parts), classes)
    return list(zip(keys, values, strict=True))


def unpack_foreign(data: bytes, depth: int = 0) -> Any:
    """Deserialize data that :func:`pack` may not have produced, such as the ``content`` of a ``send`` event.

    Args:
        data: The serialized value.
        depth: The number of tuples that enclose it.
    """
    return msgpack.unpackb(data, ext_hook=_new_reader(NO_CLASSES, depth), strict_map_key=False)


def copy_value(value: Any, classes: ClassTable) -> Any:
    """Return a value as it would arrive at a party that has ``classes`` and has sent it. Raises like :func:`pack`."""
    return unpack(pack(value, classes), classes)


def register_symbol(cls: type, to_parts: Callable[[Any], list[Any]], from_parts: Callable[[list[Any]], Any]) -> None:
    """Let the model checker's symbolic numbers, which are instances of ``cls``, pass through messages and saves."""
    _symbols[cls] = to_parts
    _COLLECTIONS[SYMBOL] = from_parts


def is_symbol(value: object) -> bool:
    """Return whether a value is one of the model checker's symbolic numbers; see :func:`register_symbol`."""
    return type(value) in _symbols


def embed_packed(data: bytes) -> msgpack.ExtType:
    """Wrap the output of :func:`pack` for use inside another message. :func:`unpack_embedded` decodes it."""
    return msgpack.ExtType(EMBEDDED, data)


def unpack_embedded(value: msgpack.ExtType, classes: ClassTable = NO_CLASSES) -> Any:
    """Deserialize the value that :func:`embed_packed` has wrapped."""
    return unpack(value.data, classes)


def map_scalars(data: bytes, change: Callable[[Any], Any], *, keys: bool = True) -> bytes:
    """Return a serialized value in which ``change`` has replaced each string, number, boolean, bytes and None.

    The names of classes and fields, and enum members, stay as they are. The content of an array counts as bytes. No
    class is needed or constructed.

    Args:
        data: The serialized value.
        change: Receives each scalar, and returns its replacement.
        keys: If false, the keys of dictionaries stay as they are.
    """

    _sender[0] = NO_CLASSES

    def expand(part: Any) -> Opened | None:
        """Open a part for :func:`fold`. A scalar counts as an empty container whose result is its replacement."""
        if type(part) in ATOMS:
            return lambda _: change(part), []
        if type(part) is dict and not keys:  # only the values are opened, and then joined with the old keys
            return lambda values: _serialized_map([*chain(*zip(part, values, strict=True))]), list(part.values())
        if type(part) is not msgpack.ExtType:
            return _expand_collection(part)
        if part.code in (ENUM, MIXED_ENUM):
            return None
        code = part.code
        parts = _parts_in(part.data)
        if code == WIDE_INTEGER:
            return lambda _: change(integer_from_parts(parts)), []
        kept = _DESCRIBING_PARTS.get(code, 0)  # the first parts, such as a header, are no scalars of the value
        return lambda values: _serialized_extension(code, parts[:kept] + values), parts[kept:]

    return bytes(_bytes_of(fold(msgpack.unpackb(data, strict_map_key=False), expand)))


# serializing


class _Serialized(bytes):
    """A part of a deeply nested value that has been serialized already."""

    __slots__ = ()


def _new_converter(depth: int, packer: msgpack.Packer) -> Callable[[Any], Any]:
    """Create msgpack's hook for the values that ``depth`` extensions enclose. ``packer`` serializes their parts.

    The hook is a shortcut of :func:`_other` for tuples, and for typed values whose class has been sent before.
    """
    pack_parts = packer.pack

    def convert(value: Any) -> Any:
        if type(value) is tuple:
            code = TUPLE
            data = pack_parts(parts := [*value])
        elif encoder := _sender[0].encoders.get(type(value)):
            _has_converted[0] = True
            code, parts = encoder(value)
            data = pack_parts(parts)
        else:
            return _other(depth, value)
        if len(data) > VALUE_SIZE_BYTES_MAX:
            raise _too_large(data)
        if _find_map(data) and _has_frozendict(parts):
            raise RecursionError
        return _new_tuple(_ExtType, (code, data))

    return convert


def _other(depth: int, value: Any) -> Any:
    """Convert a value that msgpack does not support into one that it does, or raise :class:`UnsupportedValue`.

    ``depth`` is the number of extensions that enclose the value.
    """
    encoded = _encoded(value)
    if encoded is None:
        return _plain(value)
    code, parts = encoded
    if depth == _RECURSION_MAX or _has_frozendict(parts):
        raise RecursionError  # pack() starts again without recursion
    packer = _packers[depth + 1]
    if code in _SET_CODES:  # the members are serialized one by one, so that they can be sorted
        return _new_tuple(_ExtType, (code, _list_of(code, map(packer.pack, parts), len(parts))))
    return _new_tuple(_ExtType, (code, _limited(packer.pack(parts))))


def forget_last_classes() -> None:
    """Drop the reference to the classes of the latest call of :func:`pack`, which is too frequent to do so itself."""
    _sender[0] = NO_CLASSES


def _encoded(value: Any) -> Encoded | None:
    """Return the extension code and the parts of a value that travels as an extension, or None for any other value."""
    classes = _sender[0]
    _has_converted[0] = True
    if type(value) in _symbols:
        return SYMBOL, _symbols[type(value)](value)
    if classes.has_types:
        encoded = classes.encode(value)
        if encoded is not None:
            return encoded
        if isinstance(value, set | frozenset):
            code = SET if isinstance(value, set) else FROZENSET
            return code, list(without_attributes(value, set))
        if isinstance(value, FROZEN_DICTS):
            return FROZENDICT, [dict(without_attributes(value, dict))]
        if isinstance(value, int) and int.__int__(value) not in NATIVE_INTEGERS:
            return WIDE_INTEGER, integer_to_parts(_plain(value))
        if is_array(value):
            return ARRAY, array_to_parts(value, VALUE_SIZE_BYTES_MAX)
    if isinstance(value, tuple | OtherNodes):
        return TUPLE, list(without_attributes(value, tuple))
    return None


def _expand_value(value: Any) -> Opened | None:
    """Open a container for :func:`fold`, which then serializes it from its parts. Return None for other values."""
    if type(value) in ATOMS:
        return None
    encoded = _encoded(value)
    if encoded is None:
        return _expand_collection(value)
    code, parts = encoded
    return partial(_serialized_extension, code), parts


def _expand_collection(value: Any) -> Opened | None:
    """Like :func:`_expand_value`, but only for a list or a dictionary."""
    opened = expand_collection(value)
    if opened is None:
        return None
    _, parts = opened
    if isinstance(value, dict):
        without_attributes(value, dict)
        return _serialized_map, parts
    without_attributes(value, list)
    return _serialized_list, parts


def _serialized_list(parts: list[Any]) -> _Serialized:
    """Serialize a list from its items, which may be serialized already."""
    # The code TUPLE only keeps the items in their order. The result is a plain list, not an extension.
    return _Serialized(_list_of(TUPLE, map(_bytes_of, parts), len(parts)))


def _serialized_map(parts: list[Any]) -> _Serialized:
    """Serialize a dictionary from its keys and values in turn."""
    head = _packer.pack_map_header(len(parts) // 2)
    return _Serialized(_limited(head + b"".join(map(_bytes_of, parts))))


def _serialized_extension(code: int, parts: list[Any]) -> _Serialized:
    """Serialize the extension ``code`` from its parts, which may be serialized already."""
    content = _list_of(code, map(_bytes_of, parts), len(parts))
    return _Serialized(_packer.pack(msgpack.ExtType(code, content)))


def _bytes_of(part: Any) -> bytes:
    """Serialize a part, unless that has been done already."""
    data: bytes = part if type(part) is _Serialized else _packer.pack(part)
    return data


def _list_of(code: int, parts: Iterable[bytes], count: int) -> bytes:
    """Return the content of an extension, given its serialized parts."""
    # The members of a set are sorted by their bytes, so that equal sets are serialized alike.
    ordered = sorted(parts) if code in _SET_CODES else parts
    return _limited(_packers[-1].pack_array_header(count) + b"".join(ordered))


def _limited(data: bytes) -> bytes:
    """Check the size of a part early, because a value that repeats its parts doubles at each level."""
    if len(data) > VALUE_SIZE_BYTES_MAX:
        raise _too_large(data)
    return data


def _too_large(data: bytes) -> ValueError:
    """Return the error for a part of a value that exceeds the size limit by itself."""
    return ValueError(f"it takes {len(data):,} bytes or more; at most {VALUE_SIZE_BYTES_MAX:,} can be sent at once")


def _plain(value: Any) -> Any:
    """Return the plain value that equals an instance of a subclass, or raise :class:`UnsupportedValue`."""
    if isinstance(value, dict):
        return dict(without_attributes(value, dict))
    if isinstance(value, list):
        return list(without_attributes(value, list))
    for kind, convert in _PLAIN:
        if isinstance(value, kind):
            plain = convert(value)
            without_attributes(value, type(plain))
            if not plain == value and value == value:  # noqa: PLR0124  # NaN differs from itself
                raise UnsupportedValue(
                    f"a {type(value).__name__} would arrive as {short(plain)}, which does not equal it"
                )
            return plain
    if callable(getattr(value, "item", None)) and getattr(value, "shape", None) == ():
        plain = value.item()  # a numpy scalar
        is_time = getattr(getattr(value, "dtype", None), "kind", "") in ("m", "M")  # it would arrive as nanoseconds
        if type(plain) in (bool, int, float, str, bytes) and not is_time:
            return plain
    raise UnsupportedValue(f"a value of type {type(value).__name__} cannot be sent: {_instead(value)}")


def _instead(value: Any) -> str:
    """Return advice on what to send instead of a value that cannot be serialized."""
    if isinstance(value, set | frozenset):
        return "a set has no order; send sorted(...)"
    if isinstance(value, complex):
        return "send its two parts"
    if isinstance(value, enum.Enum):
        return "send its value, or derive its class from (str, Enum)"
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return "send dataclasses.asdict(...)"
    if hasattr(value, "tolist"):
        return "send its tolist()"
    if hasattr(value, "isoformat"):
        return "send its isoformat()"
    if hasattr(value, "model_dump"):  # a pydantic model, which iterates over its fields
        return "define it as a dataclass instead, or send its model_dump()"
    if isinstance(value, Mapping):
        return "send dict(...)"
    if isinstance(value, Iterable) and not isinstance(value, type):
        return "send list(...)"
    if _sender[0].has_types:
        return "send numbers, texts, bytes, None, lists, tuples, sets, dictionaries, enums and dataclasses of these"
    return "send numbers, texts, bytes, None, lists, tuples and dictionaries of these"


def _new_packers() -> list[msgpack.Packer]:
    """Create a packer for each number of enclosing extensions. Each passes subclasses to its hook."""
    packers: list[msgpack.Packer] = []
    for depth in reversed(range(_RECURSION_MAX + 2)):  # a hook needs the packer of the next level
        hook = _new_converter(depth, packers[0]) if depth < _RECURSION_MAX else partial(_other, depth)
        packers.insert(0, msgpack.Packer(strict_types=True, default=hook, autoreset=True, buf_size=_BUFFER_BYTES))
    return packers


_UNFIT: Final = (TypeError, ValueError, OverflowError, RecursionError)
"""The exceptions by which msgpack and the hooks refuse a value."""
_BUFFER_BYTES: Final = 4096
"""The initial size of a packer's buffer, which grows as needed."""
_packers: Final = _new_packers()
"""One msgpack packer for each nesting depth of extensions, because a packer is not reentrant."""
_packer: Final = _packers[0]
_pack_fields: Final = _packers[1].pack
_symbols: Final[dict[type, Callable[[Any], list[Any]]]] = {}
"""The function that takes apart each class of symbolic numbers; see :func:`register_symbol`."""
_sender: Final = [NO_CLASSES]
"""Holds the classes of the running call of :func:`pack`."""
_has_converted: Final = [False]
"""Holds whether :func:`pack` has met another type than the plain ones since it last checked a large value."""
_new_tuple: Final = tuple.__new__
"""Constructs an ``ExtType`` without its slow validation."""


# deserializing


def _new_reader(classes: ClassTable, depth: int) -> Callable[[int, bytes], Any]:
    """Create msgpack's hook that deserializes the extensions which ``depth`` others enclose."""
    if depth >= _RECURSION_MAX:
        return partial(_read_without_recursion, classes, depth)
    read_inner = None

    def read(code: int, data: bytes) -> Any:
        nonlocal read_inner
        if read_inner is None:  # each node has its own hooks, and most need only the first levels
            read_inner = _new_reader(classes, depth + 1)
        parts = _unpack(data, ext_hook=read_inner, strict_map_key=False)
        if code == TUPLE:
            return tuple(parts)
        if code != DATACLASS or type(parts) is not list:
            return _built(classes, code, parts)
        try:
            decoder = classes.dataclass_decoders[parts[0]]
        except LookupError, TypeError:  # a new header, or malformed data
            decoder = None
        if decoder is None:
            return classes.decode(code, parts)
        del parts[0]  # the header
        return decoder(parts)

    return read


def _read_without_recursion(classes: ClassTable, depth: int, code: int, data: bytes) -> Any:
    """Deserialize an extension that ``depth`` others enclose, with all its remaining levels."""
    try:
        return fold(msgpack.ExtType(code, data), partial(_expand_packed, classes), TUPLES_DEEP_MAX + 1 - depth)
    except RecursionError:
        raise ValueError(_TOO_DEEP) from None


def _expand_packed(classes: ClassTable, part: Any) -> Opened | None:
    """Open an extension, list or dictionary for :func:`fold`, which then builds its deserialized value."""
    if type(part) is msgpack.ExtType:
        return partial(_built, classes, part.code), _parts_in(part.data)
    return expand_collection(part)


def _parts_in(data: bytes) -> list[Any]:
    """Return the list in an extension, in which further extensions remain serialized."""
    return list(msgpack.unpackb(data, strict_map_key=False))


def _built(classes: ClassTable, code: int, parts: list[Any]) -> Any:
    """Build the value of the extension ``code`` from its deserialized parts. Raises ``ValueError``."""
    if DATACLASS <= code <= MIXED_ENUM and type(parts) is list:  # the codes of typed values
        return classes.decode(code, parts)
    if code not in _COLLECTIONS:
        raise ValueError(f"unknown extension {code}")
    return _COLLECTIONS[code](parts)


# The function that builds each kind of extension, other than a typed value, from its parts.
_COLLECTIONS: Final[dict[int, Callable[[list[Any]], Any]]] = {
    TUPLE: tuple,
    SET: lambda members: NEW_SETS.received(set(members)),
    FROZENSET: lambda members: NEW_SETS.received(frozenset(members)),
    FROZENDICT: lambda parts: DICTS[-1](*parts),  # The browser's Python has only `dict`.
    WIDE_INTEGER: integer_from_parts,
    ARRAY: array_from_parts,
}


def _why(error: BaseException) -> str:
    """Explain an error of serialization in the user's terms, with a remedy if one is known."""
    if isinstance(error, OverflowError):
        return "an integer needs more than 64 bits; send it as text"
    if isinstance(error, UnicodeEncodeError):
        return f"the text {short(ascii(error.object), 40)} cannot be encoded as UTF-8; send it as bytes"
    if isinstance(error, RecursionError) or "recursion" in str(error):
        return _TOO_DEEP
    return str(error)


def short(value: Any, characters: int = 80) -> str:
    """Format a value for display on one line of at most ``characters`` characters."""
    try:
        text = value if isinstance(value, str) else stable_repr(value, 4 * characters)
    except Exception as error:  # a user-defined __repr__ may raise anything
        text = f"<{type(value).__name__}: repr raised {type(error).__name__}>"
    # Runs of white space collapse to one blank, so more characters are taken than will be shown.
    text = " ".join(text[: 4 * characters].split())
    return text if len(text) <= characters else text[: characters - 1] + "…"
