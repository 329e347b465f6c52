"""Keeps the ``finally`` blocks of a host's generators from running when these are freed outside the host.

Python reports no creation of a generator. However, the garbage collector lists its youngest objects in the order of
their creation. A marker is therefore created whenever another process begins to run, and a generator belongs to the
process of the last marker before it. The list is read before a collection empties it.

A host's generators are marked as finalized (:mod:`gostore.sim.machines.finalizer_suppression`) whenever their process
cannot be the one that frees them: during a collection, between two runs of the simulation, and after the process has
ended.
"""

from __future__ import annotations

import gc
import weakref
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from types import GeneratorType
from typing import TYPE_CHECKING, Any

from gostore.sim.machines.finalizer_suppression import set_finalized

if TYPE_CHECKING:
    from gostore.sim.hosts.process import HostProcess


@dataclass(slots=True)
class _Marker:
    process: HostProcess | None


class HostGenerators:
    """The generators that the hosts of one simulation have created."""

    def __init__(self) -> None:
        self._markers: list[_Marker] = []
        self._running: HostProcess | None = None
        self._creators: weakref.WeakKeyDictionary[Any, HostProcess] = weakref.WeakKeyDictionary()

    def switch_to(self, process: HostProcess | None) -> None:
        """Attribute the generators that are created from now on to ``process``."""
        self._running = process
        self._markers.append(_Marker(process))

    def _find_new(self) -> None:
        creator: HostProcess | None = None
        for thing in gc.get_objects(0):
            if type(thing) is _Marker:
                creator = thing.process
            elif type(thing) is GeneratorType and creator is not None and creator.files is not None:
                self._creators[thing] = creator

    def _silence(self) -> None:
        self._find_new()
        self._markers.clear()
        for generator in list(self._creators):
            set_finalized(generator, True)

    def _restore(self) -> None:
        for generator, creator in list(self._creators.items()):
            if creator.dead:
                del self._creators[generator]
            else:
                set_finalized(generator, False)
        self.switch_to(self._running)

    def silence_those_of_dead(self) -> None:
        """Silence the generators of the processes that have ended, for good."""
        if self._on_collection in gc.callbacks:  # Between two runs, all are silenced.
            self._silence()
            self._restore()

    def _on_collection(self, phase: str, _: object) -> None:
        if phase == "start":
            self._silence()
        else:
            self._restore()

    @contextmanager
    def running(self) -> Iterator[None]:
        """Let the hosts finalize their generators while the simulation runs."""
        self._restore()
        gc.callbacks.append(self._on_collection)
        try:
            yield
        finally:
            gc.callbacks.remove(self._on_collection)
            self._silence()

    def clear(self) -> None:
        """Forget the processes of a closed simulation. Their generators stay silenced."""
        self._creators.clear()
