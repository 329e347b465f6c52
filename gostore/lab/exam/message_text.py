"""The short text of a library algorithm's message, as questions show it and as students write it."""

from __future__ import annotations

from dataclasses import fields, is_dataclass
from typing import Any

from gostore.lab.exam.questions import NONE, vector_text
from gostore.protocol.layer_messages import is_layer_message


def message_text(message: Any) -> str:
    """Return the class of a message and the values of its fields, as in ``Promise(2.n1, (1.n3, x))``."""
    if is_layer_message(message):
        return message_text(message[-1])
    return type(message).__name__ + (value_text(message) if fields(message) else "")


def value_text(value: Any) -> str:
    """Return a part of a message. A named tuple, such as a ballot, is written as ``2.n1``."""
    if value is None or value == ():
        return NONE
    if isinstance(value, bool):
        return "yes" if value else "no"
    if is_dataclass(value):
        return f"({', '.join(value_text(getattr(value, field.name)) for field in fields(value))})"
    if isinstance(value, tuple):
        return ".".join(map(str, value))
    if isinstance(value, dict):
        # A vector clock omits its zeros, and its scenario has the nodes n1 to n3.
        entries = dict.fromkeys(("n1", "n2", "n3"), 0) | value if len(value) < 3 else value
        return vector_text(count for _, count in sorted(entries.items()))
    return str(value)
