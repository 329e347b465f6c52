"""Attributes what a node's code writes to ``sys.stdout``, ``sys.stderr`` and ``logging`` to that node.

Simulated nodes share the streams and loggers of the user's program. A context variable therefore names the node whose
code is running, and both are routed by it. Other threads and tasks keep their ordinary output. The streams are
replaced only while nodes run; the two hooks in ``logging.Logger`` stay, and have no effect outside a node's code.
"""

from __future__ import annotations

import ast
import functools
import logging
import re
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, Final

from gostore.usercode.syntax_trees import parse

NOTE_CHARACTERS: Final = 500
"""The length at which one output of a node is cut in its event."""

_SILENT_MODULES: Final = re.compile(
    "__future__|abc|asyncio|bisect|collections|copy|dataclasses|datetime|decimal|enum|fractions|functools|gostore|"
    "hashlib|heapq|itertools|json|math|operator|random|re|secrets|statistics|string|time|types|typing|uuid"
)
_OWN_LOGGERS: Final = ("gostore", "asyncio", "aiohttp")
"""The loggers of the node itself, which may run in the context of the user's code."""

_STREAMS: Final = ("stdout", "stderr")
_FORMATTER: Final = logging.Formatter("%(levelname)s %(name)s: %(message)s")

current_output: Final[ContextVar[NodeOutput | None]] = ContextVar("current_output", default=None)


@functools.lru_cache(maxsize=64)
def may_write(source: str) -> bool:
    """Return False if a source imports only modules that are known to write nothing, so that it needs no capture."""
    modules = []
    for node in ast.walk(parse(source)):
        if isinstance(node, ast.Import):
            modules += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            modules.append(node.module or "")
    return "__import__" in source or not all(_SILENT_MODULES.fullmatch(name.partition(".")[0]) for name in modules)


class NodeOutput:
    """Collects the output of one node, and passes each line to ``note``."""

    def __init__(self, note: Callable[[str], None]) -> None:
        self._note = note
        self._unfinished = ""
        _hook_logging()

    def write(self, text: str) -> int:
        *lines, rest = (self._unfinished + text).split("\n")
        self._unfinished = rest
        for line in lines:
            self.note(line)
        if len(rest) > NOTE_CHARACTERS:
            self.flush()
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.write(line)

    def flush(self) -> None:
        rest, self._unfinished = self._unfinished, ""
        if rest:
            self.note(rest)

    def note(self, text: str) -> None:
        with attributed_to(None):  # Showing the note must not capture it again.
            self._note(text)

    @contextmanager
    def captured(self) -> Iterator[None]:
        """Treat all output of this block as the node's."""
        with routed_streams(), attributed_to(self):
            yield


@contextmanager
def attributed_to(output: NodeOutput | None) -> Iterator[None]:
    """Give the output of this block to a node or, with None, to the program. The block must not suspend."""
    token = current_output.set(output)
    try:
        yield
    finally:
        current_output.reset(token)
        if output is not None:
            output.flush()


class _RoutedStream:
    """Stands in for ``sys.stdout`` or ``sys.stderr``. It stays usable for code that has kept a reference to it."""

    original: Any = None

    def write(self, text: str) -> int:
        target = current_output.get() or self.original
        return len(text) if target is None else target.write(text)

    def __getattr__(self, name: str) -> Any:
        output = current_output.get()
        return getattr(output if output is not None and name in ("flush", "writelines") else self.original, name)


class _StreamRouting:
    """Replaces the standard streams for as long as any thread is inside it."""

    def __init__(self) -> None:
        self._streams = {name: _RoutedStream() for name in _STREAMS}
        self._lock = threading.Lock()
        self._users = 0

    def __enter__(self) -> None:
        with self._lock:
            self._users += 1
            for name, stream in self._streams.items():
                if self._users == 1 and getattr(sys, name) is not stream:
                    stream.original = getattr(sys, name)
                    setattr(sys, name, stream)

    def __exit__(self, *_: object) -> None:
        with self._lock:
            self._users -= 1
            for name, stream in self._streams.items():
                if not self._users and getattr(sys, name) is stream:
                    setattr(sys, name, stream.original)

    def is_console(self, stream: object) -> bool:
        originals = [routed.original for routed in self._streams.values()]
        return stream in (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__, *originals)


_ROUTING: Final = _StreamRouting()


def routed_streams() -> _StreamRouting:
    """Return a context manager within which the standard streams honour :data:`current_output`."""
    return _ROUTING


def _output_for(logger: logging.Logger) -> NodeOutput | None:
    output = current_output.get()
    return None if output is None or logger.name.partition(".")[0] in _OWN_LOGGERS else output


def _with_ancestors(logger: logging.Logger | None) -> Iterator[logging.Logger]:
    while logger is not None:
        yield logger
        logger = logger.parent


@functools.cache
def _hook_logging() -> None:
    """Send a node's log records to its output instead of the console, from the level INFO on, as in a node's process.

    A handler on the root logger could do neither without changing the logging of the user's program.
    """
    is_enabled_for, call_handlers = logging.Logger.isEnabledFor, logging.Logger.callHandlers

    def is_enabled_on_node(self: logging.Logger, level: int) -> bool:
        if is_enabled_for(self, level):
            return True
        if level < logging.INFO or _output_for(self) is None or self.disabled or self.manager.disable >= level:
            return False
        return not any(logger.level for logger in _with_ancestors(self) if logger is not logging.root)

    def call_handlers_on_node(self: logging.Logger, record: logging.LogRecord) -> None:
        output = _output_for(self)
        if output is None:
            call_handlers(self, record)
            return
        for line in _FORMATTER.format(record).splitlines():
            output.note(line)
        for logger in _with_ancestors(self):
            for handler in logger.handlers:
                if record.levelno >= handler.level and not _ROUTING.is_console(getattr(handler, "stream", handler)):
                    handler.handle(record)
            if not logger.propagate:
                break

    logging.Logger.isEnabledFor = is_enabled_on_node  # type: ignore[method-assign]
    logging.Logger.callHandlers = call_handlers_on_node  # type: ignore[method-assign]
