"""Short descriptions of messages for diagrams and event lists: ``["may I?", 3]`` is shown as "may I? 3"."""

from __future__ import annotations

import enum
import re
import sys
from collections.abc import Iterable, Iterator
from functools import lru_cache, partial
from itertools import islice
from typing import Any, Final

import msgpack

from gostore.protocol.abridged_values import FIELD_CHARACTERS_MAX, abridge, json_in, simplify
from gostore.protocol.call_messages import call_label, call_text, is_call_message
from gostore.protocol.layer_messages import is_layer_message, label_prefix, sender_text
from gostore.protocol.layer_views import NOTHING_HIDDEN, HiddenLayers, LayerFlattener
from gostore.protocol.object_attributes import own_attributes
from gostore.protocol.stand_ins import EnumStandIn
from gostore.protocol.value_text import stable_repr
from gostore.protocol.values import short, unpack, unpack_beginning

ARGUMENTS_CHARACTERS: Final = 10_000
"""The most characters with which a step shows the arguments of a request."""

CHARACTERS: Final = 80
LABEL_CHARACTERS: Final = 40
LARGE_BYTES: Final = 500
"""The journal stores a larger message only as its description."""
ATTRIBUTES_MAX: Final = 40
PARTS_MAX: Final = 30
"""The number of items of each list and dictionary that are considered when a large message is described."""

_LABELLED_BY_CONTENT: Final[tuple[type, ...]] = (dict, tuple, list, str)
_AMBIGUOUS: Final = re.compile(r" *|-?\d+(\.\d+)?|None|True|False")
_QUOTED: Final = re.compile(r"""'((?:[^'\\]|\\.)*)'|"((?:[^"\\]|\\.)*)\"""")
"""Matches a string literal. Its content is group 1 if it has single quotes, and group 2 if it has double ones."""


def label_of(message: Any) -> str:
    """Return the label of a message for diagrams and statistics: its ``type`` field, leading string or class name.

    The classes of the layers that a message belongs to come first, as in ``Reliable/BestEffort/Data``.
    """
    if not issubclass(message.__class__, _LABELLED_BY_CONTENT):
        return type(message).__name__
    if isinstance(message, dict):
        label = message.get("type")
        return _word_of(label) if label is not None else "message"
    if is_call_message(message):
        return call_label(message, label_of)
    if is_layer_message(message):
        # The message is [marker, classes, names, value].
        return label_prefix(message[1]) + label_of(message[-1])
    # A sequence such as ("ask", 7) is labelled by its first item.
    is_sequence = isinstance(message, list | tuple) and not hasattr(message, "_fields")
    if is_sequence and message and isinstance(message[0], str | enum.Enum | EnumStandIn):
        return _word_of(message[0])
    return short(message, LABEL_CHARACTERS) if isinstance(message, str) else type(message).__name__


def _word_of(value: Any) -> str:
    """Return the label for the ``type`` or first item of a message. An enum member is shown as ``Kind.PING``."""
    # Fast path: a short word needs no formatting.
    if type(value) is str and len(value) <= LABEL_CHARACTERS and value.isidentifier():
        return value
    is_member = isinstance(value, enum.Enum | EnumStandIn) and not isinstance(value, str)
    if is_member:
        return short(f"{type(value).__name__}.{value.name}", LABEL_CHARACTERS)
    return short(value, LABEL_CHARACTERS)


def content_of(data: bytes) -> bytes:
    """Return what the event journal stores for a serialized message: all of it if small, else a description."""
    return data if len(data) <= LARGE_BYTES else _packed_description(data)


@lru_cache(maxsize=1)  # a node often sends one message to each of its peers
def _packed_description(data: bytes) -> bytes:
    # Any thread may read a journal, so this does not use the packers that a running simulation shares.
    description: bytes = msgpack.packb(text_of(unpack_beginning(data, CHARACTERS), large=True))
    return description


def text_of_content(content: bytes | str) -> str:
    """Return the description of a message, given the result of :func:`content_of`, or "" if it cannot be decoded.

    ``content`` is a hexadecimal string when it was read from a journal file.
    """
    try:
        data = bytes.fromhex(content) if isinstance(content, str) else content
        return text_of(unpack(data))
    except Exception:  # a journal file may contain arbitrary data
        return ""


def text_of(message: Any, *, large: bool = False) -> str:
    """Return a one-line description of a message, without quotes and outer brackets.

    The ``type`` of a dictionary comes first. With ``large``, only the beginning of the message is examined.
    """
    if isinstance(message, str):
        return short(message, CHARACTERS)
    if is_call_message(message):
        return short(call_text(message, partial(text_of, large=large)), CHARACTERS)
    if is_layer_message(message):
        return short(f"{sender_text(message)}: {text_of(message[-1], large=large)}", CHARACTERS)
    message = _with_type_first(message)
    if large:
        message = _Beginning().of(message)
    # More characters are formatted than will be shown, because removing quotes and brackets shortens the text.
    text = _without_brackets(_without_quotes(stable_repr(message, 4 * CHARACTERS)), message)
    return text if len(text) <= CHARACTERS else text[: CHARACTERS - 1] + "…"


def text_with_all_fields(message: Any) -> str:
    """Describe a message like :func:`text_of`, but shorten only within its long fields."""
    if isinstance(message, str):
        is_long_json = len(message) > FIELD_CHARACTERS_MAX and json_in(repr(message)) is not None
        return simplify(abridge(repr(message))) if is_long_json else abridge(message)
    if is_call_message(message):
        return call_text(message, text_with_all_fields)
    if is_layer_message(message):
        return f"{sender_text(message)}: {text_with_all_fields(message[-1])}"
    message = _with_type_first(message)
    text = simplify(abridge(stable_repr(message, sys.maxsize)))
    return _without_brackets(_QUOTED.sub(_unquoted_if_clear, text), message)


def _unquoted_if_clear(quoted: re.Match[str]) -> str:
    """Remove the quotes of a string, unless it would vanish or pass for another type, as "", "7" and "None" would."""
    content = quoted[0][1:-1]
    return quoted[0] if _AMBIGUOUS.fullmatch(content) else content


def _with_type_first(message: Any) -> Any:
    if isinstance(message, dict) and "type" in message and next(iter(message)) != "type":
        return {"type": message["type"], **message}
    return message


def _without_brackets(text: str, message: Any) -> str:
    """Remove the outer brackets from the text of a message, and the comma after the word that names it."""
    if isinstance(message, dict) and "type" in message:
        return text[len("{type: ") : -1].replace(", ", " ", 1)
    if type(message) in (list, tuple) and message and isinstance(message[0], str):
        return text[1:-1].replace(", ", " ", 1)
    return text[1:-1] if isinstance(message, dict) else text


def _without_quotes(text: str) -> str:
    """Remove the quotes around the strings in a ``repr``."""
    if '"' not in text:  # repr() uses double quotes only for a string that contains an apostrophe
        return text.replace("'", "")
    return _QUOTED.sub(lambda quoted: quoted[1] or quoted[2] or "", text)


class _Beginning:
    """Cuts a large value down to the parts that fill a description, however long or deep it is."""

    def __init__(self) -> None:
        self._left = CHARACTERS + len("{type: , }")
        """An upper bound on the number of characters that are still missing."""

    def of(self, value: Any) -> Any:
        """Return the beginning of ``value``, and deduct the least number of characters that its text takes."""
        kind = type(value)
        if kind is str or kind is bytes:
            self._left -= len(value)
            return value[:CHARACTERS]
        self._left -= 1
        if kind is dict:
            return {self._key(key): self.of(item) for key, item in self._items(value.items())}
        if kind is list or kind is tuple:
            return [self.of(item) for item in self._items(value)]
        return value

    def _key(self, key: Any) -> Any:
        """Shorten a key only if it is a string, because a shortened tuple would be an unhashable list."""
        return self.of(key) if type(key) is str else key

    def _items(self, items: Iterable[Any]) -> Iterator[Any]:
        """Yield the first items of a collection, until the description is full."""
        for index, item in enumerate(islice(items, PARTS_MAX)):
            if self._left < 0:
                return
            if index:
                self._left -= len(", ")
            yield item


def attributes_of(app: Any, hidden: HiddenLayers = NOTHING_HIDDEN) -> list[list[str]]:
    """Return the attributes of a protocol object and its layers as (name, shortened value), in creation order."""
    attributes = LayerFlattener(own_attributes, hidden).attributes(app)
    return [[str(name), short(value)] for name, value in islice(attributes.items(), ATTRIBUTES_MAX)]


def describe_request(client: str, kind: str, args: list[Any], node: str) -> str:
    """Describe a request as a step: ``client alice sends write(1) to n1``. ``client`` is "" if it has no name."""
    sender = f"client {client}" if client else "a client"
    return f"{sender} sends {describe_call(kind, args)} to {node}"


def describe_call(kind: str, args: list[Any]) -> str:
    """Describe a request alone: ``write(1)``, or ``read`` if it has no arguments."""
    if not args:
        return kind
    arguments = stable_repr(args, ARGUMENTS_CHARACTERS)[1:-1]  # without the brackets
    return f"{kind}({arguments})"
