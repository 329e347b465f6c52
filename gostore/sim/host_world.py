"""A simulation (:class:`~gostore.sim.world.World`) whose machines run ordinary asyncio programs."""

from __future__ import annotations

import sys
import tempfile
import weakref
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from types import ModuleType
from typing import Any

from gostore.sim import host_patches
from gostore.sim.host_files import HostFiles
from gostore.sim.host_loop import HostLoop
from gostore.sim.loop import Processor
from gostore.sim.net import Host
from gostore.sim.world import Main, SimNode, World


class PrivateModules:
    """Gives every process its own imports of some packages, by swapping their entries in ``sys.modules``."""

    def __init__(self, packages: Iterable[str]) -> None:
        self._prefixes = tuple(f"{package}." for package in packages)
        self._owner: HostLoop | None = None
        self._names: list[str] | None = None
        """The private names that the last swap put into ``sys.modules``; None if other code has run since."""
        self._others = 0
        self._by_owner: weakref.WeakKeyDictionary[Any, dict[str, ModuleType]] = weakref.WeakKeyDictionary()

    def includes(self, name: str) -> bool:
        return f"{name}.".startswith(self._prefixes)

    def switch(self, loop: HostLoop | None) -> None:
        """Put the modules of a process into ``sys.modules``, or with None those of the surrounding program."""
        if not self._prefixes or loop is self._owner:
            return
        is_unchanged = self._names is not None and len(sys.modules) == self._others + len(self._names)
        names = self._names if is_unchanged else filter(self.includes, list(sys.modules))
        self._by_owner[self._owner or self] = {name: sys.modules.pop(name) for name in names or ()}
        self._owner, self._others = loop, len(sys.modules)
        sys.modules.update(modules := self._by_owner.get(loop or self, {}))
        self._names = None if loop is None else list(modules)


class HostNode(SimNode):
    """A simulated machine whose process may use the standard library's clocks, randomness, executors and files."""

    loop: HostLoop
    loop_class = HostLoop

    def __init__(self, world: HostWorld, name: str, host: Host, processor: Processor, main: Main | None) -> None:
        super().__init__(world, name, host, processor, main)
        self._modules, self._bindings = world.modules, world.bindings
        self._hidden_files: set[str] = set()

    def start(self) -> None:
        super().start()
        loop = self.loop
        loop.rng, loop.entropy = self._scheduler.rng(f"random:{self.name}:{self.incarnation}"), self.env.entropy
        loop.bindings, loop.on_enter = self._bindings, self._modules.switch
        is_client = self.name == self.host.net.client
        loop.files = None if is_client else HostFiles(self.disk, self._hidden_files, self._on_sync)

    def _on_sync(self, size_bytes: int) -> None:
        self.loop.block(self._sync_s())
        self.env.events.publish("saved", bytes=size_bytes)


class HostWorld(World):
    """A simulation of ordinary asyncio programs. Each process imports the packages ``private_modules`` anew."""

    node_class = HostNode

    def __init__(self, seed: int | str = 0, *, private_modules: Iterable[str] = (), **options: Any) -> None:
        super().__init__(seed, **options)
        tempfile.gettempdir()  # its first call writes a file, which must not happen in one run only
        self.modules = PrivateModules(private_modules)
        self.bindings = host_patches.EarlyBindings(self.modules.includes)
        self.scheduler.around = partial(_running_hosts, self.bindings, self.modules)


@contextmanager
def _running_hosts(bindings: host_patches.EarlyBindings, modules: PrivateModules) -> Iterator[None]:
    with host_patches.installed(bindings.current()):
        try:
            yield
        finally:
            modules.switch(None)
