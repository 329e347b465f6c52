"""The environment in which a node's code runs, with replacements for ``print``, ``random`` and the clocks.

``print`` adds a note to the run's space-time diagram, and ``random`` uses the node's own generator. Using files,
sockets, threads or the keyboard raises an error that names the alternative. This protects a notebook from mistakes, but
it is not a security boundary: a grader needs a separate process.
"""

from __future__ import annotations

import builtins
import io
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from types import ModuleType
from typing import Any, Final, NoReturn

from gostore.common.env_interfaces import Rng
from gostore.common.usercode.module_origin import SYNCHRONIZATION, imported
from gostore.common.usercode.runtime import virtual_random, virtual_time
from gostore.common.usercode.runtime.asyncio_stub import asyncio_module
from gostore.common.usercode.runtime.bounded_iterators import ITERTOOLS
from gostore.common.usercode.runtime.class_links import build_class
from gostore.common.usercode.runtime.file_access import FILE_MODULES, ON_FILE
from gostore.common.usercode.runtime.loader import ON_SOURCE, VIRTUAL
from gostore.common.usercode.runtime.module_isolation import LAZY_PREFIX, IsolatedModules, Pickle, import_lazily
from gostore.common.usercode.runtime.proxies import ProxyModule
from gostore.common.usercode.runtime.step_limit import UNCOUNTED, StepBudget
from gostore.common.usercode.runtime.synchronization import QUEUE, THREADING
from gostore.common.usercode.runtime.virtual_time import Clock

_REFUSED_NAMES: Final = {
    "open": "a node has no files: use me.save(value) and me.saved",
    "input": "a node has no standard input: use on_request(request)",
    "breakpoint": "a node cannot wait for a debugger: print() what you want to see; it appears in the diagram",
    "help": "help() waits for the keyboard; call it in a cell",
}

_OUTSIDE: Final = "a node may act only through me.send, me.timer and me.save"
_REFUSED_MODULES: Final = {
    **dict.fromkeys(("_thread", "concurrent", "multiprocessing", "sched"),
                    "callbacks run one at a time and must return: use me.timer(name, seconds)"),
    **dict.fromkeys(("socket", "ssl", "select", "selectors", "socketserver", "http", "urllib", "requests", "aiohttp",
                     "httpx", "xmlrpc", "smtplib", "ftplib"), "a node has no sockets: use me.send(to, message)"),
    **dict.fromkeys(FILE_MODULES, _REFUSED_NAMES["open"]),
    **dict.fromkeys(("subprocess", "signal", "ctypes", "resource", "pty"), _OUTSIDE),
}  # fmt: skip


class Refused(RuntimeError):
    """A protocol tried to use something that nodes may not use, such as a file, a socket or a thread."""


class ProtocolEnvironment:
    """The restricted builtins and replacement modules that one protocol node's code runs with.

    ``note`` receives the text that the code prints. ``clock`` is the node's :class:`Clock`, or a function that returns
    its virtual time in seconds.
    """

    def __init__(self, rng: Rng, note: Callable[[str], None], clock: Callable[[], float] = float) -> None:
        self.note = note
        self._rng = rng
        self.clock = Clock.of(clock)
        self.is_loading = False
        """Whether the node's class is being loaded. During loading, virtual clocks read the cluster's start time."""
        self._given: dict[str, Any] = {}
        self.steps = StepBudget()
        self._hooks: Mapping[str, Any] = getattr(rng, "operand_hooks", {})
        """The builtins by which the model checker's generator watches the uses of its IDs."""
        self.modules = IsolatedModules(self._give, self._print, self._counted(), self._hooks)
        self.modules.watches_files = self.clock.steady_s is not None

    def _counted(self) -> Mapping[str, Any]:
        """Return the builtins that the user's instrumented modules call to count loop iterations and function calls."""
        return self.steps.names

    def builtins(self) -> dict[str, Any]:
        """Return the builtins for a protocol node's code, with ``print``, imports and forbidden functions replaced."""
        own = {"print": self._print, "__import__": self._import, "__build_class__": build_class}
        own[ON_FILE] = self.modules.note_file
        return {**vars(builtins), **self.steps.names, **self._hooks, **_REFUSING, **own, **self._common()}

    def _common(self) -> dict[str, Any]:
        """Return the builtins that both protocols and services get."""
        virtual = {VIRTUAL: True} if self.clock.steady_s is not None else {}
        return {"__lazy_import__": import_lazily, ON_SOURCE: self._begin_source, **virtual}

    def _begin_source(self, source: str, module: ModuleType) -> None:
        self.modules.main = {module.__name__: module}

    def sleep(self, seconds: float) -> None:
        """Raise :class:`Refused`, because a callback must not block; this is ``time.sleep`` in a protocol's code."""
        raise Refused(
            "time.sleep(): it would stop the whole node: use me.timer(name, seconds) or await me.sleep(seconds)"
        )

    def _print(self, *values: object, sep: str | None = " ", end: str | None = "\n", **_: Any) -> None:
        self.note((" " if sep is None else sep).join(map(str, values)))

    def _import(self, name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0) -> Any:
        name = name.removeprefix(LAZY_PREFIX)
        top = name.partition(".")[0]
        if top == "asyncio" and not level:
            return _ASYNCIO
        # The class itself may start no thread, even on a real node. Its source imports a name from where it is defined.
        if not level and (top == "threading" or (top == "_thread" and fromlist in (("allocate_lock",), ("lock",)))):
            return THREADING
        if top == "_queue" and not level:
            return self._give("queue")
        if top == "io" and not level:
            return _IO
        if top in _REFUSED_MODULES and not level:
            raise Refused(f"import {name}: {_REFUSED_MODULES[top]}")
        return self.modules.find(name, globals, locals, fromlist, level)

    def _give(self, name: str) -> Any:
        """Return the node's replacement for a module such as ``time`` or ``random``, creating it on first use."""
        if name not in self._given:
            self._given[name] = self._make(name)
        return self._given[name]

    def _shown(self) -> Clock:
        wall_s = self.clock.wall_s
        steady_s = self.clock.steady_s
        begun_s = self.clock.begun_s
        if steady_s is None:
            through = self.clock.through
            return self.clock if through is None else replace(self.clock, through=partial(self._count_reading, through))

        # Freeze the clocks during loading, so that module-level readings are equal on all nodes and after a restart.
        def hold() -> bool:
            self.modules.clock_readings += 1
            return self.is_loading or self.modules.is_loading()

        return Clock(lambda: 0.0 if hold() else wall_s(), lambda: 0.0 if hold() else steady_s(), begun_s)

    def _count_reading(self, through: Callable[[Callable[[], Any]], Any], read: Callable[[], Any]) -> Any:
        self.modules.clock_readings += 1
        return through(read)

    def _entropy(self) -> Any:
        """Return the generator behind a node's ``secrets`` and ``os.urandom``.

        In virtual time, this is the node's seeded generator. A real node uses the operating system's entropy: the
        result is a wrapper that records it for replay, or None if the run is not recorded.
        """
        if self.clock.steady_s is not None:
            return self._rng
        return None if self.clock.through is None else virtual_random.Entropy(self.clock.through)

    def _make(self, name: str) -> Any:
        match name:
            case "datetime":
                return virtual_time.datetime_module(self._shown())
            case "itertools":
                return ITERTOOLS
            case "numpy":
                return virtual_random.numpy_module(self._rng, self.modules.is_loading)
            case "pickle":
                return Pickle(self.modules)
            case "queue" | "threading" if self.clock.steady_s is None:  # A real node's modules may have threads.
                return imported(name)
            case "queue" | "threading":
                return QUEUE if name == "queue" else THREADING
            case "random":
                return virtual_random.random_module(self._rng, self.modules.is_loading, self._entropy())
            case "time":
                return virtual_time.time_module(self._shown(), self.sleep)
            case _ if (entropy := self._entropy()) is None:
                return imported(name)
            case "os" | "posix" | "nt":
                return virtual_random.os_module(entropy)
        return virtual_random.load_fresh_module(name, {**vars(builtins), "__import__": self.modules.find})


class ServiceEnvironment(ProtocolEnvironment):
    """The environment of a user's service on a simulated node: full Python with the node's clocks and randomness.

    ``templates`` keeps the modules of each source for all nodes of a cluster, as they were when it was first loaded.
    """

    def __init__(self, rng: Rng, clock: Clock, templates: dict[str, dict[str, Any]]) -> None:
        super().__init__(rng, print, clock)
        self.modules.watches_files = False
        self._templates = templates

    def _begin_source(self, source: str, module: ModuleType) -> None:
        super()._begin_source(source, module)
        self.modules.known = self._templates.setdefault(source, {})

    def _counted(self) -> Mapping[str, Any]:
        return UNCOUNTED

    def builtins(self) -> dict[str, Any]:
        return vars(builtins) | {"__import__": self.modules.find} | self._common()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    def _make(self, name: str) -> Any:
        if name == "random":
            generator = virtual_random.SplittingGenerator(self._rng)
            return virtual_random.random_module(generator, self.modules.is_loading, self._entropy())
        return imported(name) if name in ("itertools", *SYNCHRONIZATION) else super()._make(name)


def _refusing(name: str, why: str) -> Callable[..., NoReturn]:
    def refuse(*_: Any, **__: Any) -> NoReturn:
        raise Refused(f"{name}(): {why}")

    return refuse


_ASYNCIO: Final = asyncio_module(_refusing)
_REFUSING: Final = {name: _refusing(name, why) for name, why in _REFUSED_NAMES.items()}
_IO: Final = ProxyModule(io, **dict.fromkeys(("open", "open_code", "FileIO"), _REFUSING["open"]))
