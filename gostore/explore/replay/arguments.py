"""Turns the arguments of :func:`gostore.replay` into a specification."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from gostore.check.initial_value import FROM_HISTORY
from gostore.check.specification import Specification, normalize_checks


def replay_specification(
    protocol: Any,
    *,
    others: Mapping[str, Any] | None = None,
    check: Any = None,
    consistency: str | None = None,
    initial: Any = FROM_HISTORY,
    kinds: Mapping[str, str | None] | None = None,
    always: Any = None,
    peek: str | None = None,
    sometimes: Any = None,
    eventually: Any = None,
) -> Specification:
    """Return the specification (classes and properties) that the arguments of :func:`gostore.replay` describe.

    If ``protocol`` is a specification, the other arguments replace its fields.

    Raises :class:`ConfigError` for an invalid argument.
    """
    check, always = normalize_checks(check, always)
    optional = {
        "others": others,
        "check": check,
        "consistency": consistency,
        "kinds": kinds,
        "always": always,
        "peek": peek,
    }
    optional |= {"sometimes": sometimes, "eventually": eventually}
    given = {name: value for name, value in optional.items() if value is not None}
    if initial is not FROM_HISTORY:
        given["initial"] = initial
    return protocol.replace(**given) if isinstance(protocol, Specification) else Specification(protocol, **given)
