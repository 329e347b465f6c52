"""A bounded outline of a protocol node's state, from which the live view chooses what to draw.

The outline is a flat list of :class:`Field` values. Nested objects and records are flattened into dotted paths, such as
``view.primary``. It holds only plain data, so a node's process can send it, and its size does not depend on the state.
"""

from __future__ import annotations

import contextlib
import enum
import numbers
import re
import sys
from collections import deque
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Any, Final, NamedTuple, cast

from gostore.protocol.layer_messages import timer_label
from gostore.protocol.layer_views import HiddenLayers, is_layer
from gostore.protocol.node import Me, Request
from gostore.protocol.object_attributes import class_attributes
from gostore.protocol.state_observer import _fields_of
from gostore.protocol.value_walk import ATOMS
from gostore.protocol.values import short

if TYPE_CHECKING:
    from gostore.protocol.driver import Driver

FIELDS_MAX: Final = 60
DEPTH_MAX: Final = 3
"""The number of levels of nested objects that are flattened. A layer adds no level."""
CELLS_MAX: Final = 24
"""The number of entries at the end of a list that the outline includes."""
ITEMS_MAX: Final = 8
"""The number of items of a collection that its text shows."""
SORTED_MAX: Final = 200
"""A set with more items than this is not sorted, so that its text takes constant time."""
CHARACTERS_MAX: Final = 80
TIMERS_MAX: Final = 12
TARGETS_MAX: Final = 1_000
"""The number of items of a collection that are searched for the names of nodes."""
WIRE_PARTS: Final = 6
"""The number of a field's parts that a node sends."""
DISCARDED: Final = "…"
"""The text of the log entry ``...``, which stands for one that a snapshot has replaced."""

_SCALARS: Final = (*ATOMS, enum.Enum)
_ADDRESS: Final = re.compile(r" at 0x[0-9a-fA-F]+")


class Field(NamedTuple):
    """One attribute of a node.

    ``kind`` is ``none``, ``flag``, ``integer``, ``real``, ``enum``, ``word`` (a short string), ``class`` (of a nested
    object), ``list``, ``collection`` or ``value``. ``node`` is the node that the value names, if any. ``size`` is the
    length of a collection. ``cells`` has (position from 1, term or "", text) for the last entries of a list.
    ``number`` is the value if that is a finite number, ``point`` if it is two, and ``targets`` are the nodes in it.
    A field of the kind ``figure`` has only ``elements``, which the view's argument of that name has returned.
    """

    path: str
    kind: str
    text: str
    node: str = ""
    size: int = 0
    cells: tuple[tuple[int, str, str], ...] = ()
    number: float | None = None
    targets: tuple[str, ...] = ()
    point: tuple[float, float] | None = None
    elements: tuple[Any, ...] = ()


class Outline(NamedTuple):
    """A node's attributes, its pending timers as (name, seconds left), and the kinds of its unanswered requests."""

    fields: tuple[Field, ...]
    timers: tuple[tuple[str, float], ...] = ()
    requests: tuple[str, ...] = ()

    def to_wire(self) -> list[Any]:
        """Return the outline as plain lists, for a message."""
        return [[list(field[:WIRE_PARTS]) for field in self.fields], self.timers, self.requests]

    @classmethod
    def from_wire(cls, wire: Any) -> Outline:
        """Restore an outline whose tuples have become lists in a message."""
        fields, timers, requests = wire
        restored = (_restored_field(*parts) for parts in fields)
        return cls(tuple(restored), tuple(map(tuple, timers)), tuple(requests))


def _restored_field(path: str, kind: str, text: str, node: str, size: int, cells: Any) -> Field:
    """Rebuild a field from the parts that a node sends. Its number and its targets are derived from these."""
    number = None
    if kind in ("integer", "real"):
        with contextlib.suppress(ValueError):  # a very long number has been shortened
            number = _finite(float(text))
    targets = (node,) if node else ()
    return Field(path, kind, text, node, size, tuple(map(tuple, cells)), number, targets)


def outline_of(driver: Driver, fields: tuple[Field, ...]) -> Outline:
    """Return the outline of a running node, given its ``fields``."""
    # A timer is (name, seconds left).
    soonest = sorted(driver.timers_left(), key=lambda timer: timer[1])[:TIMERS_MAX]
    requests = tuple(kind for _, kind in islice(driver.open_requests().values(), ITEMS_MAX))
    timers = tuple((timer_label(name, compact_text), left_s) for name, left_s in soonest)
    return Outline(fields, timers, requests)


def without_layers(outline: Outline, hidden: HiddenLayers) -> Outline:
    """Return an outline without the fields and the timers of the ``hidden`` layers."""
    if not hidden.classes:
        return outline
    layers = [field for field in outline.fields if field.kind == "class" and field.text in hidden.classes]
    prefixes = tuple(f"{layer.path}." for layer in layers)
    fields = tuple(field for field in outline.fields if not f"{field.path}.".startswith(prefixes))
    timers = tuple(timer for timer in outline.timers if not hidden.has_label(timer[0]))
    return outline._replace(fields=fields, timers=timers)


def fields_in(state: Any, nodes: Container[str]) -> tuple[Field, ...]:
    """Flatten a protocol object, or a dictionary of named values. ``nodes`` holds the names of the cluster's nodes."""
    attributes = state if isinstance(state, dict) else _attributes(state)
    fields: dict[Any, list[Field]] = {name: [] for name in attributes}
    room = FIELDS_MAX
    # Private attributes get only the room that is left, or a base class's bookkeeping could hide the algorithm's state.
    for name in sorted(attributes, key=lambda name: str(name).startswith("_")):
        fields[name] = list(islice(_flatten("", {name: attributes[name]}, nodes, DEPTH_MAX, (state,)), room))
        room -= len(fields[name])
    return tuple(field for own in fields.values() for field in own)


def selected_field(path: str, value: Any, nodes: Container[str], *, is_log: bool = False) -> Field:
    """Return the field of a value that the user has asked to see, with all the nodes that it names.

    Raises ``TypeError`` if ``is_log`` is true and the value has no positions.
    """
    field = _field(path, value, nodes)
    field = field._replace(targets=tuple(sorted(_named_nodes(value, nodes, DEPTH_MAX))))
    # A pair of numbers can be drawn as a point.
    if isinstance(value, list | tuple) and len(value) == 2:
        x, y = map(_finite, value)
        if x is not None and y is not None:
            field = field._replace(point=(x, y))
    if is_log and value and not field.cells:
        if not isinstance(value, list | tuple | deque):
            raise TypeError(f"{path} must be a list, or a dictionary with integer keys, got {field.text}")
        field = field._replace(size=len(value), cells=_last_cells(value))
    return field


def _named_nodes(value: Any, nodes: Container[str], depth: int) -> set[str]:
    """Return the nodes within a value. A dictionary's keys count only if its values, such as next hops, name none."""
    if isinstance(value, str):
        return {value} if value in nodes else set()
    if isinstance(value, _SCALARS) or not depth:
        return set()
    if isinstance(value, Mapping):
        return _named_nodes(value.values(), nodes, depth) or _named_nodes(value.keys(), nodes, depth)
    items = value if isinstance(value, Collection) else (_fields_of(value) or {}).values()
    return {name for item in islice(items, TARGETS_MAX) for name in _named_nodes(item, nodes, depth - 1)}


def _finite(value: Any) -> float | None:
    """Return a real number as a float, or None if the value is no such number or does not fit a finite float."""
    if isinstance(value, bool | enum.Enum) or not isinstance(value, numbers.Real):
        return None
    return float(value) if -sys.float_info.max <= cast(float, value) <= sys.float_info.max else None


def _last_cells(entries: Sequence[Any]) -> tuple[tuple[int, str, str], ...]:
    """Return the :attr:`Field.cells` for the last :data:`CELLS_MAX` entries of a sequence."""
    last = list(islice(reversed(entries), CELLS_MAX))[::-1]
    first_position = len(entries) - len(last) + 1
    return _cells(enumerate(last, first_position))


def _attributes(holder: Any) -> dict[str, Any]:
    """Return an object's attributes, including the defaults in its class but not the constants there."""
    cls = type(holder)
    defaults = {name: value for name, value in class_attributes(cls).items() if not _is_constant(cls, name, value)}
    return defaults | (_fields_of(holder) or {})


def _is_constant(cls: type, name: str, value: object) -> bool:
    """Return whether a class attribute is a constant, or a ``ClassVar`` setting that GoStore itself has set."""
    if not name[0].islower():
        return True
    if not isinstance(value, int):
        return False
    owner = next((base for base in cls.__mro__ if name in vars(base)), cls)
    if not owner.__module__.startswith("gostore."):  # A user's class variable may be state, such as a counter.
        return False
    return any("ClassVar" in str(vars(base).get("__annotations__", {}).get(name, "")) for base in owner.__mro__)


def _flatten(
    prefix: str, attributes: Mapping[Any, Any], nodes: Container[str], depth: int, owners: tuple[Any, ...]
) -> Iterator[Field]:
    """Yield the fields for ``attributes`` and, down to ``depth`` levels, for the parts of nested objects.

    ``prefix`` begins each path. ``owners`` are the enclosing objects; a layer that refers back to one of them does use
    up a level, so that the recursion ends.
    """
    for name, value in attributes.items():
        if isinstance(value, Me) or callable(value):
            continue
        path = f"{prefix}{name}"
        parts = _record_parts(value, nodes) if depth else None
        if parts is None:
            yield _field(path, value, nodes)
            continue
        if not isinstance(value, dict | tuple):
            yield Field(path, "class", type(value).__name__)
        is_lower_layer = is_layer(value) and not any(value is owner for owner in owners)
        depth_left = depth if is_lower_layer else depth - 1
        yield from _flatten(f"{path}.", parts, nodes, depth_left, (*owners, value))


def _record_parts(value: Any, nodes: Container[str]) -> Mapping[str, Any] | None:
    """Return the parts of a value that groups several attributes, or None if it is better shown as one."""
    if isinstance(value, (*_SCALARS, list, set, frozenset, deque, Request)):
        return None
    if isinstance(value, dict):
        # A dictionary is a record if it has a few keys that are words, and both scalars and other values.
        is_named = 1 < len(value) <= ITEMS_MAX and all(
            isinstance(key, str) and key.isidentifier() and key not in nodes for key in value
        )
        is_mixed = is_named and len({isinstance(item, _SCALARS) for item in value.values()}) > 1
        return value if is_mixed else None
    if isinstance(value, tuple):
        # A pair, such as a ballot, is read as one value. A plain tuple has no fields, and gives None too.
        return _fields_of(value) if len(value) > 2 else None
    return _attributes(value) if _fields_of(value) else None


def _field(path: str, value: Any, nodes: Container[str]) -> Field:
    """Describe one value as a field, whose kind tells the view how to draw it. ``nodes`` are the nodes' names."""
    text = compact_text(value)
    if isinstance(value, _SCALARS):
        if isinstance(value, str) and value in nodes:
            return Field(path, "value", text, value, targets=(value,))
        return Field(path, _scalar_kind(value), text, number=_finite(value))
    if isinstance(value, tuple) or _is_pair(value):
        # A node with its incarnation names that node. A ballot, which starts with a number, does not.
        first = value[0] if value else None
        if isinstance(first, str) and first in nodes:
            return Field(path, "value", text, first, targets=tuple(sorted(_named_nodes(value, nodes, 1))))
        return Field(path, "value", text)
    if isinstance(value, list | deque):
        last_items = islice(reversed(value), CELLS_MAX)
        if value and all(isinstance(item, str) and item in nodes for item in last_items):  # a group of nodes, no log
            return Field(path, "collection", text, size=len(value))
        return Field(path, "list", text, size=len(value), cells=_last_cells(value))
    if isinstance(value, dict):
        # A dictionary with integer keys is a log. JavaScript represents integers exactly only below 2**53.
        slots = list(islice(reversed(value), CELLS_MAX))
        if slots and all(type(slot) is int and abs(slot) < 2**53 for slot in slots):
            entries = ((slot, value[slot]) for slot in sorted(slots))
            return Field(path, "list", text, size=len(value), cells=_cells(entries))
    if isinstance(value, dict | set | frozenset):
        return Field(path, "collection", text, size=len(value))
    return Field(path, "value", text, number=_finite(value))


def _scalar_kind(value: Any) -> str:
    """Return the :attr:`Field.kind` of a scalar."""
    if isinstance(value, enum.Enum):
        return "enum"
    if isinstance(value, str):
        return "word" if len(value) <= 24 and value[:1].isalpha() else "value"
    return {type(None): "none", bool: "flag", int: "integer", float: "real"}.get(type(value), "value")


def _is_pair(value: Any) -> bool:
    """Return whether a list is used as a tuple, like ``[3, "n1"]``."""
    return type(value) is list and len(value) == 2 and {type(item) for item in value} == {int, str}


def _cells(entries: Iterable[tuple[int, Any]]) -> tuple[tuple[int, str, str], ...]:
    """Return the :attr:`Field.cells` for pairs of a position and a log entry."""
    return tuple((position, *_entry_texts(entry)) for position, entry in entries)


def _entry_texts(entry: Any) -> tuple[str, str]:
    """Split a log entry into its leading number, such as a term, and the text of the rest."""
    if entry is ...:
        return "", DISCARDED
    parts: Mapping[Any, Any] | None = None
    if isinstance(entry, dict):
        parts = entry
    elif not isinstance(entry, _SCALARS):
        parts = _fields_of(entry)
    items = list(islice(parts.values(), ITEMS_MAX)) if parts else entry
    # A short record that begins with an integer is taken for (term, command, ...). Otherwise the term is "".
    if isinstance(items, list | tuple) and 1 < len(items) < ITEMS_MAX and type(items[0]) is int:
        return compact_text(items[0]), " ".join(compact_text(item, 2) for item in items[1:])
    return "", compact_text(entry, 2)


def compact_text(value: Any, depth: int = DEPTH_MAX) -> str:
    """Format a value for a label: without quotes and class names, and with only the first items of a collection.

    A collection or object below ``depth`` levels is shown as an ellipsis.
    """
    if isinstance(value, enum.Enum):
        return str(value.name)
    if isinstance(value, str):
        return short(value, CHARACTERS_MAX) or '""'
    if isinstance(value, float):
        if 100 <= abs(value) < 1e15:  # four digits would make different clock readings look equal
            return f"{value:.3f}".rstrip("0").rstrip(".")
        return f"{value:.4g}"
    # A longer integer is shortened below, like the remaining scalars.
    if value is None or (isinstance(value, int) and value.bit_length() < 64):
        return str(value)
    if isinstance(value, _SCALARS):
        return short(value, CHARACTERS_MAX)
    if not depth:
        return "…"
    if isinstance(value, Request):
        return value.kind + (compact_text(value.args, depth) if value.args else "")
    if isinstance(value, dict):
        pairs = (f"{compact_text(key, depth - 1)}: {compact_text(item, depth - 1)}" for key, item in value.items())
        return _joined("{}", pairs)
    if isinstance(value, set | frozenset):
        return _joined("{}", sorted(compact_text(item, depth - 1) for item in islice(value, SORTED_MAX)))
    if isinstance(value, list | deque | tuple):
        brackets = "()" if isinstance(value, tuple) else "[]"
        return _joined(brackets, (compact_text(item, depth - 1) for item in value))
    if parts := _fields_of(value):
        return _joined("()", (compact_text(item, depth - 1) for item in parts.values() if not isinstance(item, Me)))
    # A default repr has a memory address, by which equal states would differ between nodes, and between two runs.
    return short(_ADDRESS.sub("", short(value, 4 * CHARACTERS_MAX)), CHARACTERS_MAX)


def _joined(brackets: str, texts: Iterable[str]) -> str:
    """Join the first ``texts`` between the two characters of ``brackets``. An ellipsis stands for the others."""
    shown: list[str] = []
    characters = 0
    for text in texts:
        if len(shown) == ITEMS_MAX or characters > CHARACTERS_MAX:
            shown.append("…")
            break
        shown.append(text)
        characters += len(text)
    return f"{brackets[0]}{', '.join(shown)}{brackets[1]}"
