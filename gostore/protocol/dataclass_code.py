"""Generates the functions that take a dataclass apart and rebuild it, which are twice as fast as loops over its fields.

The names of fields enter the generated source only as string literals, or if they are plain identifiers.
"""

from __future__ import annotations

import functools
import keyword
from collections.abc import Callable
from typing import Any

from gostore.protocol.value_headers import DATACLASS, HEADERS_CACHED

_ENCODER = """
def create(header, general):
    def encode(value):
        if FIELDS.issuperset(getattr(value, "__dict__", ())):
            try:
                return DATACLASS, [header, {reads}]
            except AttributeError:  # a field with init=False has not been set
                pass
        return general(value)
    return encode
"""

_DECODER = """
def create(cls, new):
    def decode(values):
        [{variables}] = values
        instance = new(cls)
        {assignments}
        return instance
    return decode
"""

Factory = Callable[..., Callable[[Any], Any]]


@functools.lru_cache(maxsize=HEADERS_CACHED)
def compile_encoder(fields: tuple[str, ...]) -> Factory:
    """Return ``create(header, general)``, whose result encodes a value, or calls ``general`` if it has other fields."""
    reads = ", ".join(map(_read, fields))
    return _compile(_ENCODER.format(reads=reads), FIELDS=frozenset(fields), DATACLASS=DATACLASS)


@functools.lru_cache(maxsize=HEADERS_CACHED)
def compile_decoder(fields: tuple[str, ...]) -> Factory:
    """Return ``create(cls, new)``, whose result builds an instance from a list of values, or raises ``ValueError``."""
    variables = ", ".join(f"value{index}" for index in range(len(fields)))
    assignments = "; ".join(f"assign(instance, {field!r}, value{index})" for index, field in enumerate(fields))
    return _compile(_DECODER.format(variables=variables, assignments=assignments), assign=object.__setattr__)


def _read(field: str) -> str:
    """Return the source of an expression that reads ``field`` from the variable ``value``."""
    if field.isascii() and field.isidentifier() and not keyword.iskeyword(field):
        return f"value.{field}"
    return f"getattr(value, {field!r})"


def _compile(source: str, **names: Any) -> Factory:
    """Execute ``source`` with the global variables ``names``, and return the function ``create`` that it defines."""
    names["__name__"] = __name__
    exec(compile(source, __file__, "exec"), names)
    create: Factory = names["create"]
    return create
