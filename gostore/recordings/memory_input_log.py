"""The in-memory log of a simulated node's inputs (messages, timers, requests), from which the node can be replayed."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, Final

import msgpack

from gostore.recordings.input_log import InputLogFile
from gostore.recordings.recorder import (
    ACTIONS,
    BEGUN,
    DID,
    ENDED,
    MESSAGE,
    MET,
    REFUSED,
    REQUEST,
    SAVED,
    TIMER,
    checksum_actions,
    timeouts_of,
)

_LENGTHS: Final = {
    BEGUN: 7,
    MESSAGE: 5,
    TIMER: 3,
    REQUEST: 6,
    SAVED: 2,
    MET: 3,
    REFUSED: 3,
    DID: 4,
    ENDED: 3,
    ACTIONS: 2,
}
"""Maps each kind of entry to its number of fields, including the kind itself."""


class MemoryInputLog:
    """An in-memory input log for a simulated node, used in place of
    :class:`~gostore.recordings.input_log.FileInputLog`.

    ``active`` enables recording. All entries share one flat list. One object per entry would be slow, because Python's
    garbage collector would scan them all, and a simulation adds one or two entries for each callback.
    """

    def __init__(self, life: int, *, active: bool = True) -> None:
        self.life = life
        self.active = active
        self._values: list[Any] = []
        self.add = self.event = self._values.extend
        """Both functions append an entry. They differ only in the file-based log, where an event may start a new file.
        """
        self.stopped: Callable[[], None] = lambda: None
        """A hook that is called when recording stops."""

    def stop(self, *, keep: bool = False) -> None:
        """Stop recording, and discard the log unless ``keep`` is true."""
        if not keep:
            self._values.clear()
        if self.active:
            self.active = False
            self.stopped()

    def entries(self) -> Iterator[tuple[Any, ...]]:
        """Return the entries that have been logged so far, in order."""
        values = iter(tuple(self._values))
        for kind in values:
            fields = tuple(islice(values, _LENGTHS[kind] - 1))
            if kind == ACTIONS:
                yield DID, checksum_actions(fields[0]), (), timeouts_of(fields[0])
            else:
                yield kind, *fields

    def file(self, node: str) -> InputLogFile:
        pack = msgpack.Packer(autoreset=True, use_bin_type=True).pack
        return InputLogFile(node, self.life, 1, b"".join(map(pack, self.entries())))
