"""Evaluates a user's invariant (``always``) or predicate (``sometimes``, ``eventually``, ``prune``) over the nodes.

A predicate returns true when its condition holds. An invariant (``always``) returns what is wrong instead, so a
function of one kind means the opposite in the place of the other. A result that only an invariant would give is
therefore refused.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sized
from numbers import Number
from typing import Any

from gostore.core.errors import ConfigError

Predicate = Callable[[Mapping[str, Any]], object]


def name_of(function: Callable[..., object]) -> str:
    """Return the name by which results and replay tokens refer to a user's function."""
    return str(getattr(function, "__name__", type(function).__name__))


def subject_of(argument: str, predicate: Predicate) -> str:
    """Return the words by which a sentence refers to the function that was passed as ``argument``."""
    name = name_of(predicate)
    return f"the function for {argument}=" if name == "<lambda>" else name


def open_predicate(argument: str, predicate: Predicate) -> str:
    """Return why a run that has not satisfied ``sometimes`` or ``eventually`` is inconclusive: another one may."""
    when = "at the end of this run, but may become so later" if argument == "eventually" else "in this run"
    return f"{subject_of(argument, predicate)} was not seen to be true {when}"


def satisfies(argument: str, predicate: Predicate, nodes: Mapping[str, Any], names: Collection[str] = ()) -> bool:
    """Return whether ``predicate`` is true of ``nodes``, which maps the name of each running node to its object.

    ``argument`` is the name under which the user has passed the function. The predicate is false if it looks up one of
    ``names`` that is not running. Raises :class:`ConfigError` if it behaves like an invariant; its other exceptions
    propagate.
    """
    try:
        result: Any = predicate(nodes)
    except KeyError as error:
        if any(error.args == (name,) and name not in nodes for name in names):
            return False
        raise
    except AssertionError as error:
        raise _misuse(argument, predicate, f"failed an assertion ({error})") from error
    return truth_of(argument, predicate, result)


def truth_of(argument: str, predicate: Predicate, result: Any) -> bool:
    """Convert the result of a predicate to a boolean. Raises :class:`ConfigError` for a description of a violation."""
    if str(getattr(result, "dtype", "")) == "bool":
        return bool(result.all())  # a NumPy boolean or boolean array
    if result is None or isinstance(result, Number) or (isinstance(result, Sized) and not len(result)):
        return bool(result)
    raise _misuse(argument, predicate, f"returned {result!r:.100}")


def _misuse(argument: str, predicate: Predicate, what: str) -> ConfigError:
    return ConfigError(
        f"{argument} = {name_of(predicate)} {what}: it must return True if its condition holds and False otherwise, "
        "whereas a function for always= returns what is wrong. Use a comparison, any(...), all(...) or bool(...)"
    )


def invariant_violation(function: Callable[[Any], object], apps: Any) -> str:
    """Evaluate an invariant on the nodes' instances of a protocol class. Describe the violation, or return "".

    An invariant is written in one of two styles. It may return what is wrong, as a string or a collection: None, "" and
    an empty collection then mean that it holds. Or it may be a predicate: True means that it holds, and False that it
    is violated. Any other value is a violation. Exceptions of the invariant propagate.
    """
    result: Any = function(apps)
    if result is None or result is True:  # the model checker gets here for each of millions of states
        return ""
    if str(getattr(result, "dtype", "")) == "bool":
        result = bool(result.all())  # a NumPy boolean or boolean array
    if result is True:
        return ""
    if isinstance(result, str):
        return result
    violated = f"{getattr(function, '__name__', 'the invariant')} does not hold"
    if isinstance(result, list | tuple | set | frozenset | dict):
        shown = sorted(result, key=repr) if isinstance(result, set | frozenset) else result
        return f"{violated}: {shown!r:.200}" if result else ""
    return violated
