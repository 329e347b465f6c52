"""Hints for common mistakes in calls of the API, which Python's own errors would leave unexplained."""

from __future__ import annotations

import functools
import inspect
import types
from collections.abc import Callable, Collection, Generator, Mapping
from difflib import get_close_matches
from typing import Any, Final, NoReturn, ParamSpec, Self, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

FAULT_KEYWORDS: Final = ("crashes", "restarts", "partition", "timers", "retries", "clock_drift")
SCENARIO_KEYWORDS: Final = (
    "ask", "check", "always", "eventually", "eventually_always", "sometimes", "channels", "byzantine", "others",
)  # fmt: skip
NETWORK_KEYWORDS: Final = ("latency", "regions", "bandwidth", "service_time", "net")
SEARCH_KEYWORDS: Final = ("limit_s", "runs", "jobs")
"""Keywords that users carry from one call to another, grouped by their remedy."""

_GUESSES: Final = {
    "nodes": ("n", "size", "count", "graph", "network", "topology", "processes", "replicas"),
    "crashes": ("crash", "kill", "fail", "failures", "faults"),
    "channels": ("loss", "drop", "lossy"),
    "always": ("invariant", "invariants", "property"),
    "ask": ("requests", "workload"),
    "latency": ("delay",),
    "within_s": ("timeout", "timeout_s", "seconds", "time", "duration"),
}
"""The words that users guess for each keyword."""

KeywordRemedies = Mapping[tuple[str, ...], str]
"""What to do instead of passing each of these keywords, for which ``{keyword}`` stands in the text."""


class FinishedResult:
    """The base of a result that needs no ``await``. Since most calls on a cluster need one, it is allowed here too."""

    __slots__ = ()

    def __await__(self) -> Generator[Any, None, Self]:
        yield from ()
        return self


def needs_await(value: object) -> bool:
    """Return whether ``value`` stands for work that only ``await`` completes."""
    return inspect.isawaitable(value) and not isinstance(value, FinishedResult)


def class_hint(value: object) -> str:
    """Return a clause to append to an error if ``value`` is a class's name instead of the class, and else ``""``."""
    if not isinstance(value, str) or not value.isidentifier():
        return ""
    name = value[0].upper() + value[1:]
    return f"; write the class without quotes, or gs.algorithms.{name:.60} if it is from the library"


def first_argument_hint(value: object) -> str:
    """Return a clause to append to an error if ``value`` is a usual mistake for the class that a call takes first."""
    if isinstance(value, int) or hasattr(value, "is_multigraph"):
        return "; the class comes first, and the nodes follow as nodes=..."
    if isinstance(value, types.ModuleType):
        return "; that is a module, so pass one of its classes, whose names begin with a capital letter"
    if isinstance(value, types.FunctionType):
        return "; a protocol is a class with methods such as on_start and on_message"
    if isinstance(value, FinishedResult):
        return "; that is the result of another call, so pass the class again, or use the result's film()"
    if any(hasattr(value, name) for name in ("on_start", "on_message", "on_request")):
        return f"; write {type(value).__name__} without parentheses, because each node creates its own object"
    return class_hint(value)


def raise_missing_attribute(owner: object, name: str, hint: str) -> NoReturn:
    """Raise the ``AttributeError`` of a ``__getattr__`` that only adds a hint, which may be empty."""
    if hasattr(type(owner), name):
        # Python also calls __getattr__ if a property has raised AttributeError. Reading it again shows that error.
        object.__getattribute__(owner, name)
    message = f"{type(owner).__name__!r} object has no attribute {name!r}"
    raise AttributeError(f"{message}; {hint}" if hint else message, name=name, obj=owner)


def suggests_keywords(function: Callable[P, T]) -> Callable[P, T]:
    """Let a function answer a misspelled keyword, such as ``colour``, with the one that was probably meant."""

    @functools.wraps(function)
    def call(*args: Any, **keywords: Any) -> T:
        known = inspect.signature(function).parameters
        for keyword in keywords:
            if keyword not in known and (near := get_close_matches(keyword, known, 1)):
                name = function.__qualname__.removesuffix(".__init__").rpartition(".")[2]
                raise TypeError(f"{name}() has no argument {keyword!r}; did you mean {near[0]!r}?")
        return function(*args, **keywords)

    return call


def keyword_remedy(keyword: str, known: Collection[str], remedies: KeywordRemedies) -> str:
    """Return what to do instead of passing ``keyword`` to a call that takes only the ``known`` ones, or ""."""
    keyword = next((meant for meant, guesses in _GUESSES.items() if keyword in guesses), keyword)
    for keywords, remedy in remedies.items():
        if keyword in keywords and keyword not in known:
            return remedy.format(keyword=keyword)
    near = get_close_matches(keyword, known, 1)
    return f"did you mean {near[0]}?" if near else ""


def explains_keywords(remedies: KeywordRemedies, *, otherwise: str = "") -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Let a function of ``gs`` answer an unknown keyword with its remedy, or else with the remedy ``otherwise``.

    Too many or too few arguments get the form of the call. A function with ``**keywords`` checks those itself.
    """

    def decorate(function: Callable[P, T]) -> Callable[P, T]:
        signature = inspect.signature(function)
        known = [name for name, one in signature.parameters.items() if one.kind is not one.VAR_KEYWORD]
        takes_any = len(known) < len(signature.parameters)
        usage = f"gs.{function.__name__}(TheClass, {', '.join(f'{name}=...' for name in known[1:])})"

        @functools.wraps(function)
        def call(*args: Any, **keywords: Any) -> T:
            for keyword in keywords:
                if keyword not in known and not takes_any:
                    remedy = keyword_remedy(keyword, known, remedies)
                    remedy = remedy or f"its arguments are {', '.join(known)}; {otherwise.format(keyword=keyword)}"
                    raise TypeError(f"gs.{function.__name__} has no argument {keyword!r}; {remedy}")
            try:
                signature.bind(*args, **({} if takes_any else keywords))
            except TypeError as error:
                raise TypeError(
                    f"{error}; pass a class such as gs.algorithms.Raft, and name the rest: {usage}"
                ) from None
            return function(*args, **keywords)

        return call

    return decorate
