"""The trace of a simulation: a running hash of everything that happens, for checking that two runs are identical.

The hash covers the virtual time and node of every callback, every message with its bytes, every fault, and every line
that a test harness adds. It does not cover the events that a journal collects, so observing a run does not change its
hash. To find where two runs diverge, give each a ``sink`` and compare the lines.

Hashing can be turned off if the run is not compared with another. The run stays the same, but is faster.
"""

from __future__ import annotations

import asyncio
import functools
import hashlib
import struct
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Final

# Entries are hashed in batches of this size, which is several times faster than hashing each on its own.
_FLUSH_BYTES = 1 << 16

mark: Final = struct.Struct("<di").pack
"""Packs a callback's trace entry for :attr:`Trace.buffer`: the virtual time and the index of the node."""
message_mark: Final = struct.Struct("<dciiI").pack
"""Packs what precedes the bytes of a message there: the time, a code, the source, the target and the size."""


@functools.cache
def arrival_entries(size: int) -> Callable[..., bytes]:
    """Return the function that packs a :data:`message_mark`, a message of ``size`` bytes and a :data:`mark` at once."""
    return struct.Struct(f"<dciiI{size}sdi").pack


class Trace:
    """Counts and hashes the callbacks, messages and faults of a simulation.

    ``sink``, if given, is called with a readable line for each entry; this is slow and meant for debugging. ``hashed``
    enables :attr:`sha256`. ``entries`` is the total number of entries. It includes ``callbacks``, which the scheduler
    counts, and ``messages``, the network's deliveries and drops.
    """

    __slots__ = ("_hash", "_others", "buffer", "callbacks", "is_read", "messages", "sink")

    def __init__(self, sink: Callable[[str], None] | None = None, *, hashed: bool = True) -> None:
        self._hash = hashlib.sha256()
        self.buffer: bytearray | None = bytearray() if hashed else None
        """Entries waiting to be hashed, or None without hashing. Loops append to it, so it is never replaced."""
        self.sink: Final = sink
        self.is_read = hashed or sink is not None
        """Whether entries are hashed or passed to a sink. If not, they are only counted."""
        self._others = 0
        self.callbacks = 0
        self.messages = 0

    @property
    def hashed(self) -> bool:
        return self.buffer is not None

    @property
    def entries(self) -> int:
        return self.callbacks + self.messages + self._others

    def show_callback(self, time_s: float, node: int, callback: object) -> None:
        """Write a line to the simulation's debug trace, if any, for a callback about to run on node number ``node``."""
        if self.sink is not None:
            self.sink(f"{time_s:.9f} n{node} call {_name(callback)}")

    def message(self, time_s: float, kind: bytes, source: int, target: int, data: bytes) -> None:
        """Record a packet's delivery or loss in the simulation's trace.

        ``kind`` is a one-byte code, and ``source`` and ``target`` are host indices.
        """
        self.messages += 1
        buffer = self.buffer
        if buffer is not None:
            buffer += message_mark(time_s, kind, source, target, len(data))
            buffer += data
            if len(buffer) > _FLUSH_BYTES:
                self.flush()
        if self.sink is not None:
            digest = hashlib.sha256(data).hexdigest()[:12]
            self.sink(f"{time_s:.9f} {kind.decode()} h{source}->h{target} {len(data)} bytes {digest}")

    def add(self, time_s: float, text: str) -> None:
        """Add a line to the simulation's trace, for a fault or anything else that must be equal in identical runs."""
        self._others += 1
        data = text.encode("utf-8", "surrogatepass")
        if self.buffer is not None:
            self.buffer += message_mark(time_s, b"#", 0, 0, len(data)) + data
            if len(self.buffer) > _FLUSH_BYTES:
                self.flush()
        if self.sink is not None:
            self.sink(f"{time_s:.9f} # {text}")

    def flush(self) -> None:
        """Hash and clear the simulation trace's buffered entries.

        The scheduler calls this regularly to bound memory.
        """
        if self.buffer is not None:
            self._hash.update(self.buffer)
            self.buffer.clear()

    @property
    def sha256(self) -> str:
        """The hexadecimal hash of the simulation's trace so far, or an empty string if hashing is off."""
        self.flush()
        return self._hash.hexdigest() if self.hashed else ""


trace_factory: Final[ContextVar[Callable[..., Trace]]] = ContextVar("trace_factory", default=Trace)
"""Creates the trace of each new simulation. ``sim/protocol/determinism_check.py`` replaces it to compare two runs."""


def _name(callback: object) -> str:
    """Return a name for the callback that contains no memory address, so that the lines of two runs can be compared."""
    name, task = describe_callback(callback)
    return name if task is None else f"{name} {task.get_name()}"


def describe_callback(callback: object) -> tuple[str, asyncio.Task[Any] | None]:
    """Return a callback's name, and the task whose step it is, if any. This runs no code of the simulated program."""
    if type(callback).__module__ not in ("builtins", "_asyncio"):
        return type(callback).__name__, None
    owner: Any = getattr(callback, "__self__", None)
    name = getattr(callback, "__qualname__", type(callback).__name__)
    return name, owner if issubclass(type(owner), asyncio.Task) else None
