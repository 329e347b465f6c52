"""Capture a class of the running program as self-contained source code."""

from __future__ import annotations

from typing import Final

from gostore.core.errors import PolicyError
from gostore.core.policy_slots import PolicySource
from gostore.usercode.capture.dependencies import Collector
from gostore.usercode.capture.module_collection import with_modules

SOURCE_SIZE_BYTES_MAX: Final = 1024 * 1024
"""The maximum size, in bytes, of a class's source with its dependencies. A larger source is rejected before it is sent.
"""


def _class_of(value: object) -> str:
    """Return a class name to suggest in the error message when the user passed ``value`` instead of a class."""
    return "MyRing" if type(value).__module__ in ("builtins", "functools") else type(value).__name__


def policy_source(cls: type | PolicySource) -> PolicySource:
    """Return the self-contained source of ``cls``. A :class:`PolicySource` is returned unchanged.

    Raises :class:`PolicyError`, naming the cause, if the class or one of its dependencies cannot be serialized.
    """
    if isinstance(cls, PolicySource):
        return cls
    if not isinstance(cls, type):
        raise PolicyError(f"{cls!r:.100} is not a class; give the class itself, e.g. {_class_of(cls)}")
    collector = Collector(cls.__name__)
    try:
        first_line, own = collector.define(cls)
    except RecursionError:
        raise PolicyError(f"{cls.__name__} uses a value that contains itself; make it inside the class") from None
    text, (body, *assigned) = collector.text(), collector.definitions[-own:]
    source = with_modules(text, collector.modules)
    if len(source.encode()) > SOURCE_SIZE_BYTES_MAX:
        raise PolicyError(
            f"{cls.__name__} and what it uses are {len(source):,} characters; "
            f"at most {SOURCE_SIZE_BYTES_MAX:,} can be sent to the nodes"
        )
    after = text.count("\n") - sum(part.count("\n") + 1 for part in assigned)
    prelude = after - body.count("\n") - 1
    places = ((prelude + 1, 0, first_line), (after + 1, 0, 0)) if assigned else ()
    return PolicySource(cls.__name__, source, prelude, first_line, places)
