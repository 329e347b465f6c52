"""The trace of a run: everything that happens, hashed byte for byte.

Two runs are the same when their hashes are: the hash covers the virtual time and node of every callback, every message
with its bytes, every fault, and every line that a harness adds. It does not cover what a journal collects, so that
observers do not affect a run. To find where two runs part, give both a ``sink`` and compare the lines.

A run that nobody compares needs no hash: it is the same run, and faster.
"""

from __future__ import annotations

import hashlib
import struct
from collections.abc import Callable
from typing import Final

# Hashing in large pieces is several times faster than one call for each entry.
_FLUSH_BYTES = 1 << 16

mark: Final = struct.Struct("<di").pack
"""What :attr:`Trace.buffer` gets for a callback: the virtual time, and the index of the node."""
_message = struct.Struct("<dciiI").pack


class Trace:
    """Collects what happens. ``sink``, if given, is called with a readable line for each entry (slow: for debugging).

    ``hashed``: whether there will be a :attr:`sha256`. ``entries`` counts what happened; ``callbacks``, which the
    scheduler counts, and ``messages`` (the network's deliveries and drops) are parts of it.
    """

    __slots__ = ("_hash", "_others", "buffer", "callbacks", "is_read", "messages", "sink")

    def __init__(self, sink: Callable[[str], None] | None = None, *, hashed: bool = True) -> None:
        self._hash = hashlib.sha256()
        self.buffer: bytearray | None = bytearray() if hashed else None
        """What is to be hashed; always the same object. The loops write their callbacks here."""
        self.sink: Final = sink
        self.is_read = hashed or sink is not None
        """If not, entries are only counted."""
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
        """A line for a callback that is about to run on the node with this index."""
        if self.sink is not None:
            self.sink(f"{time_s:.9f} n{node} call {_name(callback)}")

    def message(self, time_s: float, kind: bytes, source: int, target: int, data: bytes) -> None:
        """Something of the network: ``kind`` is one byte, source and target are the indices of hosts."""
        self.messages += 1
        buffer = self.buffer
        if buffer is not None:
            buffer += _message(time_s, kind, source, target, len(data))
            buffer += data
            if len(buffer) > _FLUSH_BYTES:
                self.flush()
        if self.sink is not None:
            digest = hashlib.sha256(data).hexdigest()[:12]
            self.sink(f"{time_s:.9f} {kind.decode()} h{source}->h{target} {len(data)} bytes {digest}")

    def add(self, time_s: float, text: str) -> None:
        """A fault, or anything else that must be the same in two runs."""
        self._others += 1
        data = text.encode("utf-8", "surrogatepass")
        if self.buffer is not None:
            self.buffer += _message(time_s, b"#", 0, 0, len(data)) + data
            if len(self.buffer) > _FLUSH_BYTES:
                self.flush()
        if self.sink is not None:
            self.sink(f"{time_s:.9f} # {text}")

    def flush(self) -> None:
        """Hash what is buffered, so that memory stays bounded; the scheduler calls it now and then."""
        if self.buffer is not None:
            self._hash.update(self.buffer)
            self.buffer.clear()

    @property
    def sha256(self) -> str:
        """The hash of everything so far, in hexadecimal; empty in a world without hashes."""
        self.flush()
        return self._hash.hexdigest() if self.hashed else ""


def _name(callback: object) -> str:
    """The callback without an address in it, so that the lines of two runs compare."""
    owner = getattr(callback, "__self__", None)
    name = getattr(callback, "__qualname__", type(callback).__name__)
    get_name = getattr(owner, "get_name", None)
    return f"{name} {get_name()}" if callable(get_name) else str(name)
