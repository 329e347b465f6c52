"""The standard streams and the ``logging`` configuration of a simulated process."""

from __future__ import annotations

import codecs
import io
import logging
import sys
import weakref
from collections.abc import Iterator
from typing import Any, Final

from gostore.sim.hosts.cpython import Patch, assignment
from gostore.sim.hosts.modules import on_behalf_of, responsible_process
from gostore.sim.hosts.process import HostProcess, Replacement, current_process

STREAMS: Final = ("stdout", "stderr")

LINE_CHARACTERS_MAX: Final = 10_000
"""The length at which a line of a host's log is cut."""


class _Output(io.RawIOBase):
    """A standard stream. It writes to the log of the running host, and unless that is isolated, to the real stream."""

    def __init__(self, process: HostProcess, name: str) -> None:
        self._streams = process.scheduler.streams
        self._stream = name
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._unfinished_line = ""
        self.name = f"<{name}>"

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return STREAMS.index(self._stream) + 1

    def write(self, data: Any) -> int:
        text = self._decoder.decode(bytes(data))
        process = responsible_process()
        if process is not None:
            *lines, rest = (line[:LINE_CHARACTERS_MAX] for line in (self._unfinished_line + text).split("\n"))
            self._unfinished_line = rest
            process.node.log_lines.extend(lines)
        if process is None or not process.is_isolated:
            with on_behalf_of(None):
                print(text, end="", file=self._streams[self._stream])
        return len(data)


def give_own_output(process: HostProcess) -> None:
    for name in STREAMS:
        raw: Any = _Output(process, name)
        stream = io.TextIOWrapper(raw, "utf-8", "backslashreplace", newline="\n", write_through=True)
        process.set_global(sys, name, stream)
    if process.files is not None:
        # logging.config closes all handlers that it finds here.
        process.set_global(logging, "_handlerList", [])
        process.set_global(logging, "_handlers", weakref.WeakValueDictionary())


class _LoggerSettings(dict[logging.Logger, dict[str, Any]]):
    """A process's own attributes of each logger. Libraries keep their loggers in globals, so the objects are shared."""


def _settings(logger: logging.Logger) -> dict[str, Any]:
    process = current_process()
    shared = vars(logger)
    if process is None or process.files is None or "_cache" not in shared:  # the constructor sets _cache last
        return shared
    settings = process.part(_LoggerSettings)
    if logger not in settings:
        own = shared | {"handlers": list(shared["handlers"]), "filters": list(shared["filters"]), "_cache": {}}
        if process.is_isolated and logger is logging.root:
            own |= {"handlers": [], "level": logging.WARNING}
        settings[logger] = own
    return settings[logger]


def _setting(name: str) -> property:
    return property(
        lambda logger: _settings(logger)[name], lambda logger, value: _settings(logger).update({name: value})
    )


def _handle(process: HostProcess, handler: logging.Handler, record: logging.LogRecord) -> Any:
    """Run a handler of the surrounding program, such as pytest's, outside the simulation."""
    if process.files is not None and weakref.ref(handler) in vars(logging)["_handlerList"]:
        return NotImplemented
    if handler is logging.lastResort or isinstance(getattr(getattr(handler, "stream", 0), "buffer", 0), _Output):
        return NotImplemented
    with on_behalf_of(None):
        return logging.Handler.handle(handler, record)


def replacements() -> Iterator[Replacement | Patch]:
    for name in ("handlers", "filters", "level", "propagate", "disabled", "_cache"):
        yield assignment(logging.Logger, name, _setting(name))
    yield Replacement(logging.Handler, "handle", _handle)
