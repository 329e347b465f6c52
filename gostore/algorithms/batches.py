"""Batches: how many commands or entries travel in one message.

A *batch of commands* is itself a :class:`Command`, whose ``args`` are the clients' commands. A protocol therefore
orders it like any other command, and needs no rule for it.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from itertools import islice
from typing import Final, TypeVar

from gostore import printed_length
from gostore.algorithms.state_machines import BATCH, Command, Result

BATCH_ENTRIES_MAX: Final = 64
"""The most entries that one message carries, and the most commands in a batch."""

BATCH_CHARACTERS_MAX: Final = 100_000
"""The size of a full batch, as the length of its ``repr``. This keeps a message below the limit of 1 MiB."""

T = TypeVar("T")


@dataclass(frozen=True)
class Results(Result):
    """The outcome of a batch. ``value`` is a tuple with the :class:`Result` of each command."""


def is_batch(command: Command) -> bool:
    """Return whether ``command`` stands for several commands."""
    return command.kind == BATCH


def commands_in(command: Command) -> tuple[Command, ...]:
    """Return the clients' commands in a batch or, for any other command, that command alone."""
    return command.args if command.kind == BATCH else (command,)


def batch_of(entries: Iterable[T], characters_max: float = BATCH_CHARACTERS_MAX) -> tuple[T, ...]:
    """Return as many of the first ``entries`` as fit into one message. The last may cross ``characters_max``."""
    batch = tuple(islice(entries, BATCH_ENTRIES_MAX))
    if len(batch) <= 1:
        return batch
    # Small entries are measured in one step. For large ones, that would print many more than a message takes.
    may_fit = printed_length(batch[0]) * len(batch) < characters_max
    if may_fit and printed_length(batch[:-1]) < characters_max:
        return batch
    characters = 0.0
    for count, entry in enumerate(batch[:-1], 1):
        characters += printed_length(entry)
        if characters >= characters_max:
            return batch[:count]
    return batch


def take_commands(queue: dict[Hashable, Command], candidates: list[Command], characters_max: int) -> list[Command]:
    """Remove the first ``candidates`` from ``queue``: as many as have at most ``characters_max``, but at least one."""
    taken: list[Command] = []
    characters = 0.0
    for command in candidates:
        characters += printed_length(command) if len(candidates) > 1 else 0
        if taken and characters > characters_max:
            break
        taken.append(queue.pop(command.id))
    return taken
