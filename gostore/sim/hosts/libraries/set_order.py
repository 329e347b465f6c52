"""Replaces the known sets of objects over which libraries iterate, because memory addresses decide their order."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, MutableSet
from types import ModuleType
from typing import Any, Final

from gostore.sim.hosts.process import HostProcess, Replacement

_SETS: Final = {
    "anyio._backends._asyncio": ("CancelScope", "_child_scopes"),
    "uvicorn.server": ("ServerState", "connections"),
}
"""Maps a module to a class, and to the attribute in which its constructor stores such a set."""


class InsertionOrderedSet(MutableSet[Any]):
    """A set that iterates in the order of insertion."""

    def __init__(self, items: Iterable[Any] = ()) -> None:
        self._items = dict.fromkeys(items)

    def __contains__(self, item: object) -> bool:
        return item in self._items

    def __iter__(self) -> Iterator[Any]:
        return iter(self._items)

    def __len__(self) -> int:
        return len(self._items)

    def add(self, value: Any) -> None:
        self._items[value] = None

    def discard(self, value: Any) -> None:
        self._items.pop(value, None)


def replacements(module: str, library: ModuleType) -> Iterator[Replacement]:
    name, attribute = _SETS.get(module, ("", ""))
    if (cls := vars(library).get(name)) is None:
        return
    construct = cls.__init__

    def construct_ordered(process: HostProcess, instance: object, /, *args: Any, **options: Any) -> None:
        construct(instance, *args, **options)
        if type(items := getattr(instance, attribute, None)) is set:
            setattr(instance, attribute, InsertionOrderedSet(items))

    yield Replacement(cls, "__init__", construct_ordered)
