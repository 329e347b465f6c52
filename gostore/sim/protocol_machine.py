"""The simulated machine of a protocol's node. It creates what few nodes need on first use, to fit 100,000 of them."""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextvars import Context
from random import Random
from typing import Any, cast

from gostore.core.events import Events
from gostore.env import Env, Tasks
from gostore.sim.clock import SimStamps
from gostore.sim.deferred import deferred
from gostore.sim.loop import Processor
from gostore.sim.net import Host
from gostore.sim.scheduler import EPOCH_S
from gostore.sim.world import Main, SimNode, World


class _DriverEnv:
    """The parts of an :class:`Env` that a protocol's driver uses. Its wire adds ``events`` and ``tasks``."""

    __slots__ = ("disk", "events", "hlc", "name", "rng", "tasks")

    events: Events
    tasks: Tasks

    def __init__(self, machine: ProtocolMachine) -> None:
        self.name, self.disk, self.hlc = machine.name, machine.disk, SimStamps(machine.clock)
        self.rng = deferred(_rng_after_seed, machine)
        self.events = _NO_EVENTS


_NO_EVENTS = Events("", stamp=int, time_s=float)
"""The bus of a machine whose node has not started yet. It has no subscriber."""


def _rng_after_seed(machine: ProtocolMachine) -> Random:
    return machine.draw_seed()[1]


class ProtocolMachine(SimNode):
    """A machine whose process is a protocol's driver, which runs in callbacks and has no main task."""

    def __init__(self, world: ProtocolWorld, name: str, host: Host, processor: Processor, main: Main | None) -> None:
        super().__init__(world, name, host, processor, main)
        self._start_node = world.start_node

    def _new_log(self) -> logging.Logger:
        return deferred(SimNode._new_log, self)

    def _start_process(self) -> None:
        if self.name == self.host.net.client:
            super()._start_process()
            return
        self.env = cast(Env, _DriverEnv(self))
        self._scheduler.next_order()  # the numbers of later tasks are part of the runs of released seeds
        self.loop.call_soon(self._start_driver, context=Context())

    def _start_driver(self) -> None:
        try:
            self._start_node(self)
        except Exception as error:
            self._scheduler.abort(error, self.name)

    def draw_seed(self) -> tuple[int, Random]:
        """Return the seed of ``me.random`` in the present process, and the generator that has drawn it."""
        rng = self._scheduler.rng(f"node:{self.name}:{self.incarnation}")
        return rng.getrandbits(64), rng

    def since_start_s(self) -> float:
        """Return the seconds since the cluster's start, by this machine's wall clock."""
        return self.clock.wall_s() - EPOCH_S


class ProtocolWorld(World):
    """A simulation of a protocol. Each machine but the client's calls ``start_node`` when it is powered on."""

    node_class = ProtocolMachine

    def __init__(self, start_node: Callable[[SimNode], None], seed: int | str, **options: Any) -> None:
        super().__init__(seed, **options)
        self.start_node = start_node
