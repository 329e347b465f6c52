"""Hints for common mistakes in calls of the API, which Python's own errors would leave unexplained."""

from __future__ import annotations

import functools
import inspect
import types
from collections.abc import Callable, Collection, Generator, Mapping
from difflib import get_close_matches
from pathlib import PurePath
from typing import TYPE_CHECKING, Any, Final, NoReturn, ParamSpec, Self, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

FAULT_KEYWORDS: Final = ("crashes", "restarts", "partition", "timers", "retries", "clock_drift")
SCENARIO_KEYWORDS: Final = (
    "ask", "check", "always", "eventually", "eventually_always", "sometimes", "channels", "byzantine", "others",
)  # fmt: skip
NETWORK_KEYWORDS: Final = ("latency", "regions", "bandwidth", "service_time", "net")
SEARCH_KEYWORDS: Final = ("limit_s", "runs", "jobs")
OUTPUT_KEYWORDS: Final = (
    "verbose", "debug", "trace", "show", "plot", "film", "animate", "visualize", "speed", "save", "output", "file",
)  # fmt: skip
"""Keywords that users carry from one call to another, grouped by their remedy."""

_GUESSES: Final = {
    "nodes": ("n", "size", "count", "graph", "network", "topology", "processes", "replicas"),
    "crashes": (
        "crash",
        "crashed",
        "kill",
        "killed",
        "dead",
        "down",
        "fail",
        "failed",
        "failure",
        "failures",
        "faults",
    ),
    "channels": ("loss", "drop", "lossy"),
    "always": ("invariant", "invariants", "property"),
    "ask": ("requests", "workload"),
    "latency": ("delay",),
    "within_s": ("timeout", "timeout_s", "seconds", "time", "duration", "until", "steps", "rounds"),
    "runs": ("iterations", "trials", "tries", "samples", "seeds"),
    "jobs": ("workers", "cores", "threads", "parallel"),
    "seed": ("random_state", "rng"),
    "mistake": ("bug",),
}
"""The words that users guess for each keyword."""

_METHOD_GUESSES: Final = {
    "set": ("put", "insert", "write", "update"),
    "write": ("put", "set", "upload", "create"),
    "read": ("cat", "open"),
    "get": ("read", "download"),
    "list": ("ls", "listdir"),
    "scan": ("list", "items"),
    "delete": ("rm", "remove"),
    "move": ("mv", "rename"),
    "copy": ("cp",),
    "abort": ("rollback",),
    "master": ("leader", "primary"),
    "members": ("nodes",),
}
"""The words that users guess for each method of the store's handles."""

_EXAMPLES: Final = {
    "nodes": "nodes=5, or nodes=nx.cycle_graph(5)",
    "channels": "channels='lossy'",
    "ask": "ask={'n1': [('write', 1), 'read']}",
}

KeywordRemedies = Mapping[tuple[str, ...], str]
"""What to do instead of passing each of these keywords, for which ``{keyword}`` stands in the text."""

_COMMON_REMEDIES: Final[KeywordRemedies] = {
    OUTPUT_KEYWORDS: "leave it out. The result shows itself as the last line of a cell, its film() plays each step, "
    "and film().save('film.html') writes a page",
    ("problem", "solves"): "the class declares its problem, with a line such as @gs.solves('election') above it",
    ("algorithm", "protocol", "cls"): "pass the class as the first argument, without a keyword",
}


class MemberHints:
    """The base of a class that answers a missing attribute with those that it has."""

    __slots__ = ()

    if not TYPE_CHECKING:  # A type checker should still report the mistake.

        def __getattr__(self, name: str) -> NoReturn:
            raise_missing_attribute(self, name, "" if name.startswith("_") else member_hint(name, dir(self)))


class HandleHints:
    """The base of a handle of the store, which answers a guessed method, such as ``db.put``, with the right one."""

    if not TYPE_CHECKING:  # A type checker should still report the mistake.

        def __getattr__(self, name: str) -> NoReturn:
            members = [member for member in dir(type(self)) if not member.endswith("_sync")]
            guess = name.removesuffix("_sync")
            meant = next((member for member in members if guess in _METHOD_GUESSES.get(member, ())), guess)
            raise_missing_attribute(self, name, "" if name.startswith("_") else member_hint(meant, members))


class FinishedResult(MemberHints):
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
    if not isinstance(value, str) or not value[:1].isalpha():
        return ""
    if value.endswith(".py"):
        return "; import the class from that file, and pass the class itself"
    if value.isidentifier() and value[0].isupper():
        return f"; write the class without quotes, or gs.algorithms.{value:.60} if it is from the library"
    return "; write the class without quotes, as in gs.algorithms.Paxos. dir(gs.algorithms) lists those of the library"


def first_argument_hint(value: object) -> str:
    """Return a clause to append to an error if ``value`` is a usual mistake for the class that a call takes first."""
    if isinstance(value, int) or hasattr(value, "is_multigraph"):
        return "; the class comes first, and the nodes follow as nodes=..."
    if isinstance(value, list | tuple | set):
        return "; make one call for each class"
    if isinstance(value, types.ModuleType):
        return "; that is a module, so pass one of its classes, whose names begin with a capital letter"
    if isinstance(value, types.FunctionType):
        return "; a protocol is a class with methods such as on_start and on_message"
    if isinstance(value, FinishedResult):
        return "; that is the result of another call, so pass the class again, or use the result's film()"
    if any(hasattr(value, name) for name in ("on_start", "on_message", "on_request")):
        return f"; write {type(value).__name__} without parentheses, because each node creates its own object"
    return class_hint(value)


def member_hint(name: str, members: Collection[str]) -> str:
    """Return a clause that lists the public ``members``, beginning with the one that ``name`` may stand for."""
    public = sorted(member for member in members if not member.startswith("_"))
    near = get_close_matches(name, public, 1, cutoff=0.75) or [word for word in name.split("_") if word in public]
    return (f"did you mean {near[0]}? It" if near else "it") + f" has {', '.join(public)}"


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


def suggests_save(method: Callable[P, T]) -> Callable[P, T]:
    """Let a method that returns a picture answer a file name with the way to write that file."""

    @functools.wraps(method)
    def call(*args: Any, **keywords: Any) -> T:
        if len(args) > 1 and isinstance(args[1], str | PurePath):
            name = method.__name__
            raise TypeError(f"{name}() takes its options by keyword; to write a file, use {name}().save({args[1]!r})")
        return method(*args, **keywords)

    return call


def keyword_remedy(keyword: str, known: Collection[str], remedies: KeywordRemedies) -> str:
    """Return what to do instead of passing ``keyword`` to a call that takes only the ``known`` ones, or ""."""
    remedies = {**remedies, **_COMMON_REMEDIES}
    # A compound such as packet_loss is tried as a whole, and then word by word from its end.
    for word in (keyword, *reversed(keyword.split("_"))):
        meant = next((meant for meant, guesses in _GUESSES.items() if word in guesses), word)
        if remedy := _remedy_for(meant, known, remedies):
            return remedy
    return ""


def _remedy_for(keyword: str, known: Collection[str], remedies: KeywordRemedies) -> str:
    for keywords, remedy in remedies.items():
        if keyword in keywords and keyword not in known:
            return remedy.format(keyword=keyword)
    near = get_close_matches(keyword, known, 1)
    if not near:
        return ""
    return f"did you mean {near[0]}?" + (f" For example, {_EXAMPLES[near[0]]}" if near[0] in _EXAMPLES else "")


def explains_keywords(
    remedies: KeywordRemedies, *, otherwise: str = "", first: str = "a class such as gs.algorithms.Raft"
) -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Let a function of ``gs`` answer an unknown keyword with its remedy, or else with the remedy ``otherwise``.

    Too many or too few arguments get the form of the call. A function with ``**keywords`` checks those itself.
    ``first`` describes the first argument.
    """

    def decorate(function: Callable[P, T]) -> Callable[P, T]:
        signature = inspect.signature(function)
        known = [name for name, one in signature.parameters.items() if one.kind is not one.VAR_KEYWORD]
        takes_any = len(known) < len(signature.parameters)
        usage = f"gs.{function.__name__}(..., {', '.join(f'{name}=...' for name in known[1:])})"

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
                raise TypeError(f"{error}; pass {first}, and name the rest: {usage}") from None
            return function(*args, **keywords)

        return call

    return decorate
