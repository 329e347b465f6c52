"""Helpers for user-supplied arguments: numbers, NumPy scalars, and callbacks that name only the parameters they need.

NumPy scalars come from rows of pandas tables, for example. Such a callback looks like ``lambda rng, sender: ...``.

Three predicates validate numbers. All of them refuse a bool, although Python counts it as an ``int``.

* :func:`is_exact_int` accepts only the type ``int`` itself. It is the usual check for a count, an index or a limit.
* :func:`is_integer` also accepts whatever passes ``isinstance(value, int)``, such as an ``IntEnum`` or a symbolic
  integer of the model checker.
* :func:`is_number` also accepts floats.

NumPy's integers pass none of the three, so convert them first with :func:`from_numpy_scalar`. Hot paths write their
checks inline, which saves a function call.
"""

from __future__ import annotations

import annotationlib
import inspect
from collections.abc import Callable, Collection
from typing import Any, Final, TypeGuard

from gostore.common.errors import BadRequest, ConfigError

JOBS_MAX: Final = 1_024


def from_numpy_scalar(value: Any) -> Any:
    """Convert a NumPy scalar to the equivalent Python value. Return any other value unchanged."""
    return value.item() if type(value).__module__ == "numpy" and getattr(value, "ndim", 1) == 0 else value


def is_exact_int(value: object, *, at_least: int | None = None, at_most: int | None = None) -> TypeGuard[int]:
    """Return whether ``value`` has exactly the type ``int``, and lies within the given bounds, which are inclusive."""
    if type(value) is not int:
        return False
    if at_least is not None and value < at_least:
        return False
    return at_most is None or value <= at_most


def is_integer(value: object) -> TypeGuard[int]:
    """Return whether ``value`` is an instance of ``int`` or of a subclass, but not a bool."""
    return isinstance(value, int) and not isinstance(value, bool)


def is_number(value: object) -> TypeGuard[int | float]:
    """Return whether ``value`` is an ``int`` or a ``float``, but not a bool. NaN and infinity count as numbers."""
    return isinstance(value, (int, float)) and not isinstance(value, bool)


def check_positive_number(name: str, value: object, expected: str = "a number above 0") -> None:
    """Raise :class:`ConfigError` unless the argument ``name`` is a number above 0. The message ends in ``expected``."""
    # `not value > 0` also rejects NaN, which `value <= 0` would accept.
    if not is_number(value) or not value > 0:
        raise ConfigError(f"{name} = {value!r}: expected {expected}")


def check_jobs(jobs: object) -> None:
    """Raise ``ConfigError`` unless the argument ``jobs`` of a search is None or a number of processes."""
    if jobs is not None and not is_exact_int(jobs, at_least=1, at_most=JOBS_MAX):
        raise ConfigError(f"jobs = {jobs!r:.60}: expected a number of processes, from 1 to {JOBS_MAX:,}")


def read_signature(function: Callable[..., Any]) -> inspect.Signature:
    """Return the signature of a user's function or class. Raises like ``inspect.signature``.

    The annotations are strings, and are not evaluated: they may name what only a type checker imports.
    """
    return inspect.signature(function, annotation_format=annotationlib.Format.STRING)


def accepted_arguments(function: Callable[..., Any], offered: Collection[str], what: str) -> tuple[str, ...]:
    """Return the names in ``offered`` that ``function`` accepts as keyword arguments.

    Raises :class:`BadRequest` if the function requires a parameter that is not offered; parameters with defaults may
    have any name. ``what`` names the function in the error message.
    """
    try:
        parameters = read_signature(function).parameters.values()
    except TypeError, ValueError:  # some built-in functions have no signature
        raise BadRequest(f"{what} = {function!r:.80}: its signature cannot be read; wrap it in a lambda") from None
    if any(parameter.kind is parameter.VAR_KEYWORD for parameter in parameters):
        return tuple(offered)
    for parameter in parameters:
        needed = parameter.default is parameter.empty and parameter.kind is not parameter.VAR_POSITIONAL
        if needed and (parameter.name not in offered or parameter.kind is parameter.POSITIONAL_ONLY):
            raise BadRequest(f"{what} takes {parameter.name!r}; the available parameters are {', '.join(offered)}")
    return tuple(parameter.name for parameter in parameters if parameter.name in offered)


ZONE_LENGTH_MAX: Final = 255
"""The most characters in the name of a zone. It has room for any host name."""


def check_zone_name(name: str, zone: object) -> str:
    """Return ``zone`` if it is a valid name of a zone. Otherwise raise a :class:`ConfigError` that names ``name``."""
    if isinstance(zone, str) and 1 <= len(zone) <= ZONE_LENGTH_MAX and zone.isprintable() and zone == zone.strip():
        return str(zone)
    raise ConfigError(
        f"{name} = {zone!r:.80}: expected a name such as 'rack1', of 1 to {ZONE_LENGTH_MAX} printable characters "
        "without spaces at its ends"
    )
