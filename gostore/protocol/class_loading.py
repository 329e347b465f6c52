"""Compiles and validates a protocol class once, and loads a fresh copy of it for every start of a node.

Each start gets a separate module, so nodes share neither globals nor class attributes, even within one process.
:mod:`gostore.usercode.runtime.environment` defines the environment in which that module runs.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any, Protocol, TypedDict, Unpack

from gostore.core.env_interfaces import Rng
from gostore.core.errors import PolicyError
from gostore.core.policy_slots import PolicySource
from gostore.protocol.callback_names import CALLBACKS, misspelled
from gostore.protocol.node import Core
from gostore.usercode.runtime.environment import ProtocolEnvironment
from gostore.usercode.runtime.error_reports import describe_failure
from gostore.usercode.runtime.loader import Code


class StartArguments(TypedDict):
    """The keyword arguments of :meth:`Runnable.core`: the inputs with which one incarnation of a node starts.

    ``note`` receives text that the protocol prints while its class is still loading. The graders of the labs implement
    :class:`Runnable` themselves, so these arguments must stay stable.
    """

    life: int
    rng: Rng
    clock: Callable[[], float]
    saved: bytes | None
    note: Callable[[str], None]


class Runnable(Protocol):
    """The interface of anything that a cluster can run on its nodes. ``source`` is used in error messages."""

    @property
    def name(self) -> str: ...
    @property
    def source(self) -> PolicySource: ...

    def core(self, name: str, peers: tuple[str, ...], **start: Unpack[StartArguments]) -> Core:
        """Return the state machine (:class:`Core`) that runs one incarnation of the node ``name``.

        User code may make this raise any exception.
        """
        ...


class Program:
    """A compiled protocol class that can be started on any node.

    The constructor raises :class:`PolicyError`, which shows the faulty line.
    """

    def __init__(self, source: PolicySource) -> None:
        self.source = source
        self.name = source.name
        self._code = Code(source)

    def core(self, name: str, peers: tuple[str, ...], **start: Unpack[StartArguments]) -> Core:
        """Load a fresh copy of the protocol class, and return the :class:`Core` that runs it for one start of a node.

        Exceptions that the user's source raises while it is loaded propagate.
        """
        life, rng, saved = start["life"], start["rng"], start["saved"]
        outside = ProtocolEnvironment(rng, start["note"], start["clock"])
        if life > 1:  # the user may have edited the imported modules since the previous start
            self._code.modules.clear()
        core = Core(
            self.load(outside), outside.steps, name, peers, life=life, rng=rng, clock=outside.clock.wall_s, saved=saved
        )
        outside.note = core.note
        return core

    def load(self, outside: ProtocolEnvironment) -> Any:
        """Execute the source in the environment ``outside``, and return a fresh protocol class for one start of a node.

        Exceptions raised by the source propagate.
        """
        outside.steps.allow()
        outside.is_loading = True
        outside.modules.known = self._code.modules
        try:
            return self._code.load("protocol", outside.builtins())
        finally:
            outside.is_loading = False

    def check(self, clock: Callable[[], float] = float) -> None:
        """Load the user's protocol class once and validate the names and signatures of its callbacks.

        Raises :class:`PolicyError`.
        """
        import random

        try:
            cls = self.load(ProtocolEnvironment(random.Random(0), lambda text: None, clock))
        except (Exception, SystemExit) as error:
            raise PolicyError(describe_failure(error, self.source)) from None
        if not isinstance(cls, type):
            raise PolicyError(f"{self.name} is not a class")
        if wrong := misspelled(cls, self.source.source):
            raise PolicyError(
                f"{self.name}.{wrong[0]} would never be called: did you mean {wrong[1]}? "
                f"The callbacks are {', '.join(CALLBACKS)}"
            )
        callbacks = [name for name in CALLBACKS if callable(getattr(cls, name, None))]
        if not callbacks:
            raise PolicyError(f"{self.name} has no callback; define at least one of {', '.join(CALLBACKS)}")
        if not _plain(cls):
            _check_arguments(self.name, "__init__", cls, 1, "me")
        for name in callbacks:
            _check_callback(self.name, name, getattr(cls, name))


def _plain(cls: Any) -> bool:
    """Return whether the class defines no ``__init__``, neither itself nor in a base class."""
    return bool(cls.__init__ is object.__init__)


def _check_callback(owner: str, name: str, function: Any) -> None:
    if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
        raise PolicyError(f"{owner}.{name} is `async def`; callbacks are plain functions: write `def {name}`")
    if inspect.isgeneratorfunction(function):
        raise PolicyError(
            f"{owner}.{name} contains `yield`, so calling it would do nothing; use me.timer to continue later"
        )
    arguments = {"on_message": "sender, message", "on_timer": "name", "on_request": "request"}.get(name, "")
    _check_arguments(owner, name, function, CALLBACKS[name] + 1, f"self, {arguments}".rstrip(", "))


def _check_arguments(owner: str, name: str, function: Any, count: int, arguments: str) -> None:
    try:
        signature = inspect.signature(function)
    except (TypeError, ValueError):
        return
    try:
        signature.bind(*range(count))
    except TypeError:
        shown = f"self, {arguments}" if name == "__init__" else arguments
        raise PolicyError(f"{owner}.{name}{signature}: it is called as {name}({shown})") from None
