"""Stand-ins for typed values whose class the reader does not have or must not run.

The grader, diagrams and journals read messages without the protocol's code, and a node may relay a value of a class
that only its clients know. They get a stand-in: an immutable object with the name and the fields of the original. It
prints, compares and hashes like the original, and is serialized to the same bytes. It has none of its methods.
"""

from __future__ import annotations

import enum
import functools
from collections import namedtuple
from collections.abc import Sequence
from typing import Any, ClassVar, NoReturn

from gostore.protocol.value_headers import (
    DATACLASS,
    ENUM,
    ENUM_BASES,
    EXTRA,
    HEADERS_CACHED,
    MIXED_ENUM,
    NAMED_TUPLE,
    Header,
    code_of,
    name_of,
    parse_header,
)


class StandIn:
    """The base class of all stand-ins. Its own attributes have dunder names, which no field can have."""

    __slots__ = ()
    __wire__: ClassVar[tuple[int, str]]
    """The extension code and the text of the header."""
    __header__: ClassVar[Header]

    def __getattr__(self, name: str) -> NoReturn:
        raise AttributeError(_lacks(self, f"has no attribute {name!r}"))

    def __setattr__(self, name: str, value: object) -> NoReturn:
        raise AttributeError(_lacks(self, "cannot be changed"))

    def __reduce__(self) -> tuple[Any, ...]:
        return stand_in, (*self.__wire__, values_of(self))


def _lacks(value: StandIn, what: str) -> str:
    """Return the text of the error for something that only the real class could do, such as ``has no order``."""
    name = value.__header__.name
    return (
        f"this {name} {what}: only its fields have arrived, because the receiver's code has no class {name} with these "
        f"fields; use the class there by name, as in `case {name}():` or `isinstance(value, {name})`"
    )


class _Unordered(StandIn):
    __slots__ = ()

    def __lt__(self, other: object) -> NoReturn:
        raise TypeError(_lacks(self, "has no order"))

    __le__ = __gt__ = __ge__ = __lt__


class _Dataclass(_Unordered):
    def __eq__(self, other: object) -> bool:
        kind = type(other)
        is_dataclass = isinstance(other, _Dataclass) or code_of(kind) == DATACLASS
        if not is_dataclass or name_of(kind) != self.__header__.name:
            return NotImplemented
        # This stand-in's header selects the fields on both sides, because `other` may be a real dataclass.
        return _compared(self, self) == _compared(self, other)

    def __hash__(self) -> int:
        try:
            return hash(_compared(self, self))  # the hash of a frozen dataclass
        except TypeError:  # the original may define a hash that leaves out its lists
            return hash(self.__header__.name)

    def __repr__(self) -> str:
        header = self.__header__
        shown = (name for name, mark in zip(header.fields, header.marks, strict=True) if mark != EXTRA)
        fields = ", ".join(f"{name}={vars(self)[name]!r}" for name in shown)
        return f"{type(self).__name__}({fields})"


def _compared(model: StandIn, value: object) -> tuple[Any, ...]:
    """Return the values that ``value`` has for the fields which take part in comparisons of ``model``."""
    header = model.__header__
    # A field is compared if it has no mark. The ellipsis stands for a field that `value` lacks.
    return tuple(getattr(value, name, ...) for name, mark in zip(header.fields, header.marks, strict=True) if not mark)


class EnumStandIn(StandIn):
    """A stand-in for a member of an enum, with its ``name`` and ``value``."""

    value: Any

    @property
    def name(self) -> str:
        return self.__header__.member

    def __repr__(self) -> str:
        return f"{type(self).__name__}.{self.name}" if self.name else f"{type(self).__name__}({self.value!r})"


class _Enum(EnumStandIn, _Unordered):
    def __eq__(self, other: object) -> bool:
        if not isinstance(other, _Enum | enum.Enum) or name_of(type(other)) != self.__header__.name:
            return NotImplemented
        if self.name != (other.name or ""):
            return False
        # A value of a Flag may have no name, and is then compared by its value.
        return bool(self.name or self.value == other.value)

    def __hash__(self) -> int:
        return hash(self.name or None)  # the hash of an enum member


def stand_in(code: int, text: str, values: Sequence[Any]) -> Any:
    """Create the stand-in for a typed value from its extension code, header and field values.

    Raises ``ValueError`` if they do not fit together.
    """
    if code in (ENUM, MIXED_ENUM):
        (value,) = values
        # A member of a mixed enum is also an instance of its value's type, so that it equals the plain value.
        base: Any = type(value) if code == MIXED_ENUM else object
        if code == MIXED_ENUM and base not in ENUM_BASES:
            raise ValueError(f"a member of {text!r:.100} cannot be a {base.__name__}")
        cls = _class_for(code, text, base)
        member: object = object.__new__(cls) if base is object else base.__new__(cls, value)
        vars(member)["value"] = value
        return member
    cls = _class_for(code, text, object)
    if code == NAMED_TUPLE:
        if len(values) != len(cls._fields):
            raise ValueError(f"{len(values)} values do not fit the header {text!r:.100}")
        return tuple.__new__(cls, values)
    record = object.__new__(cls)
    vars(record).update(zip(cls.__header__.fields, values, strict=True))
    return record


def values_of(value: StandIn) -> list[Any]:
    """Return the values from which :func:`stand_in` has created ``value``."""
    # A named tuple holds its values as items, and all other stand-ins as attributes.
    return list(value) if value.__wire__[0] == NAMED_TUPLE else list(vars(value).values())


@functools.lru_cache(maxsize=HEADERS_CACHED)
def _class_for(code: int, text: str, base: type) -> Any:
    """Create the class of the stand-ins with the header ``text``. ``base`` is the plain type of a mixed enum."""
    header = parse_header(code, text)
    namespace: dict[str, Any] = {"__wire__": (code, text), "__header__": header, "__qualname__": header.name}
    bases: tuple[type, ...]
    if code == DATACLASS:
        bases = (_Dataclass,)
    elif code == NAMED_TUPLE:
        bases = (StandIn, namedtuple("Fields", header.fields, rename=True))
        # Code written for plain tuples calls type(value)(items).
        namespace |= {"__slots__": (), "__new__": tuple.__new__}
    elif code == ENUM:
        bases = (_Enum,)
    else:
        bases = (EnumStandIn, base)
        namespace["__str__"] = lambda member: str(member.value)
    class_name = header.name.rpartition(".")[2]
    return type(class_name, bases, namespace)
