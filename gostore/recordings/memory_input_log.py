"""The in-memory log of a simulated node's inputs (messages, timers, requests), from which the node can be replayed."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import groupby, islice
from typing import Any, Final, get_args

import msgpack

from gostore.protocol.node import Action
from gostore.recordings.input_log import InputLogFile
from gostore.recordings.recorder import (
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

_LENGTHS: Final[dict[Any, int]] = {
    BEGUN: 7,
    MESSAGE: 5,
    TIMER: 3,
    REQUEST: 6,
    SAVED: 2,
    MET: 3,
    REFUSED: 3,
    DID: 4,
    ENDED: 3,
    **{kind: 1 + len(kind._fields) for kind in get_args(Action)},
}
"""Maps each kind of entry to its number of fields, including the kind itself."""


class MemoryInputLog:
    """An in-memory input log for a simulated node, used in place of
    :class:`~gostore.recordings.input_log.FileInputLog`.

    ``active`` enables recording. All entries share one flat list. One object per entry would be slow, because Python's
    garbage collector would scan them all, and a simulation adds one or two entries for each callback.

    A ``DID`` entry may be logged as the class and the fields of each action. It is computed if the log is ever read.
    """

    def __init__(self, life: int, *, active: bool = True) -> None:
        self.life = life
        self.active = active
        self.values: list[Any] = []
        self.add = self.event = self.values.extend
        """Both functions append an entry. They differ only in the file-based log, where an event may start a new file.
        """
        self.stopped: Callable[[], None] = lambda: None
        """A hook that is called when recording stops."""

    def stop(self, *, keep: bool = False) -> None:
        """Stop recording, and discard the log unless ``keep`` is true."""
        if not keep:
            self.values.clear()
        if self.active:
            self.active = False
            self.stopped()

    def entries(self) -> Iterator[tuple[Any, ...]]:
        """Return the entries that have been logged so far, in order."""
        values = iter(tuple(self.values))
        logged = ((kind, *islice(values, _LENGTHS[kind] - 1)) for kind in values)
        for are_actions, group in groupby(logged, lambda entry: isinstance(entry[0], type)):
            if are_actions:
                actions = [kind(*fields) for kind, *fields in group]
                yield DID, checksum_actions(actions), (), timeouts_of(actions)
            else:
                yield from group

    def file(self, node: str) -> InputLogFile:
        pack = msgpack.Packer(autoreset=True, use_bin_type=True).pack
        return InputLogFile(node, self.life, 1, b"".join(map(pack, self.entries())))
