"""Attributes what a node's code writes to ``sys.stdout``, ``sys.stderr`` and ``logging`` to that node.

Simulated nodes share the streams and loggers of the user's program, so both are routed by the node whose code is
running. A context variable names it for the tasks of a service. Setting one for each of a protocol's short callbacks
would slow simulations down, so that node is looked up on the call stack, and only when something is written.

Other threads and tasks keep their ordinary output. The streams and two methods of ``logging.Logger`` are replaced only
while nodes run.
"""

from __future__ import annotations

import functools
import logging
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from types import FrameType, SimpleNamespace
from typing import Any, Final

from gostore.common.errors import encodable
from gostore.common.usercode.runtime.output_interface import CALLBACK_RUNNERS, NOTE_CHARACTERS

_OWN_LOGGERS: Final = ("gostore", "asyncio", "aiohttp")
"""The loggers of the node itself, which may run in the context of the user's code."""

_STREAMS: Final = ("stdout", "stderr")
_FORMATTER: Final = logging.Formatter("%(levelname)s %(name)s: %(message)s")

current_output: Final[ContextVar[NodeOutput | None]] = ContextVar("current_output", default=None)


def _running_output() -> NodeOutput | None:
    output = current_output.get()
    frame: FrameType | None = sys._getframe()
    while output is None and frame is not None and ROUTING.users:
        if id(frame.f_code) in CALLBACK_RUNNERS:
            output = _CallbackOutput(frame.f_locals["self"])
        frame = frame.f_back
    return output


class NodeOutput:
    """Collects the output of one node, and passes each line to ``note``."""

    def __init__(self, note: Callable[[str], None]) -> None:
        self._note = note
        self._unfinished = ""

    def write(self, text: str) -> int:
        *lines, rest = (self._unfinished + text).split("\n")
        self._unfinished = rest
        for line in lines:
            self.note(line)
        if len(rest) > NOTE_CHARACTERS:
            self.flush()
        return len(text)

    @property
    def buffer(self) -> SimpleNamespace:
        """The binary side of the stream."""
        return SimpleNamespace(write=self._write_bytes, flush=self.flush)

    def _write_bytes(self, data: bytes) -> int:
        self.write(str(data, "utf-8", "replace"))
        return len(data)

    def writelines(self, lines: Iterable[str]) -> None:
        for line in lines:
            self.write(line)

    def flush(self) -> None:
        rest = self._unfinished
        self._unfinished = ""
        if rest:
            self.note(rest)

    def note(self, text: str) -> None:
        with attributed_to(None):  # Showing the note must not capture it again.
            self._note(encodable(text))

    @contextmanager
    def captured(self) -> Iterator[None]:
        """Treat all output of this block as the node's."""
        with ROUTING, attributed_to(self):
            yield


class _CallbackOutput(NodeOutput):
    """The output of a protocol's callback. It holds no text back, so nothing needs a flush after each callback."""

    def __init__(self, core: Any) -> None:
        super().__init__(core.note)
        self._core = core

    def write(self, text: str) -> int:
        self._core.write_output(text)
        return len(text)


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


class RoutedStream:
    """Stands in for ``sys.stdout`` or ``sys.stderr``. It stays usable for code that has kept a reference to it."""

    original: Any = None

    def write(self, text: str) -> int:
        target = _running_output() or self.original
        return len(text) if target is None else target.write(text)

    def __getattr__(self, name: str) -> Any:
        if name in ("flush", "writelines", "buffer") and (output := _running_output()) is not None:
            return getattr(output, name)
        return getattr(self.original, name)


class _StreamRouting:
    """Replaces the standard streams and the methods of loggers for as long as any thread is inside it."""

    def __init__(self) -> None:
        self._streams = {name: RoutedStream() for name in _STREAMS}
        self._lock = threading.Lock()
        self._logger_hooks: Mapping[str, Any] = {}
        self.users = 0

    def __enter__(self) -> None:
        with self._lock:
            self.users += 1
            if self.users > 1:
                return
            for name, stream in self._streams.items():
                if getattr(sys, name) is not stream:
                    stream.original = getattr(sys, name)
                    setattr(sys, name, stream)
            self._logger_hooks = _logger_hooks(logging.Logger.isEnabledFor, logging.Logger.callHandlers)
            for name, hook in self._logger_hooks.items():
                setattr(logging.Logger, name, hook)

    def __exit__(self, *_: object) -> None:
        with self._lock:
            self.users -= 1
            if self.users:
                return
            for name, stream in self._streams.items():
                if getattr(sys, name) is stream:
                    setattr(sys, name, stream.original)
            for name, hook in self._logger_hooks.items():
                if getattr(logging.Logger, name) is hook:
                    setattr(logging.Logger, name, hook.__wrapped__)

    def is_console(self, stream: object) -> bool:
        originals = [routed.original for routed in self._streams.values()]
        return stream in (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__, *originals)


ROUTING: Final = _StreamRouting()
"""The context manager within which the standard streams send a node's output to that node."""


def _output_for(logger: logging.Logger) -> NodeOutput | None:
    if logger.name.partition(".")[0] in _OWN_LOGGERS:
        return None
    return _running_output()


def _with_ancestors(logger: logging.Logger | None) -> Iterator[logging.Logger]:
    while logger is not None:
        yield logger
        logger = logger.parent


@functools.lru_cache(maxsize=1)
def _logger_hooks(is_enabled_for: Callable[..., bool], call_handlers: Callable[..., None]) -> Mapping[str, Any]:
    """Return methods that send a node's log records to its output instead of the console, from the level INFO on.

    A handler on the root logger could do neither without changing the logging of the user's program.
    """

    @functools.wraps(is_enabled_for)
    def is_enabled_on_node(self: logging.Logger, level: int) -> bool:
        if is_enabled_for(self, level):
            return True
        if level < logging.INFO or _output_for(self) is None or self.disabled or self.manager.disable >= level:
            return False
        return not any(logger.level for logger in _with_ancestors(self) if logger is not logging.root)

    @functools.wraps(call_handlers)
    def call_handlers_on_node(self: logging.Logger, record: logging.LogRecord) -> None:
        output = _output_for(self)
        if output is None:
            call_handlers(self, record)
            return
        for line in _FORMATTER.format(record).splitlines():
            output.note(line)
        for logger in _with_ancestors(self):
            for handler in logger.handlers:
                if record.levelno >= handler.level and not ROUTING.is_console(getattr(handler, "stream", handler)):
                    handler.handle(record)
            if not logger.propagate:
                break

    return {"isEnabledFor": is_enabled_on_node, "callHandlers": call_handlers_on_node}
