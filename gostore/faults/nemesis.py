"""The nemesis: injects faults into a real or simulated cluster, tracks them, and undoes them.

A nemesis can run a schedule, which is a list of :class:`Step`. A schedule is plain data, so it can be printed, replayed
and shrunk. Every schedule ends by healing all faults, so that a run can check liveness as well as safety. The random
fault generators in :mod:`gostore.faults.generators` decide which faults to inject; all of them act through this module.
"""

from __future__ import annotations

import asyncio
import inspect
import math
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, Protocol

from gostore.common.errors import BadRequest, GoStoreError
from gostore.common.link_fault import check_probability, check_seconds
from gostore.faults.injector import NETWORK_FAULTS, WORDS, Fault, Faults, unknown_fault

Arguments = dict[str, Any]

Timeline = list[tuple[float, Callable[[], Awaitable[None]]]]
"""Actions in order, each with its time in seconds from the start."""

CRASH_STOP: Final = "crash_stop"
"""The kind of fault that cuts a node's power for good. It is the only one that a nemesis never undoes."""

STOPPING: Final = ("kill", "stop", "power_cut", "pause", "lose_disk", CRASH_STOP)
"""The kinds of fault that keep a node from responding while they last."""

_METHODS: Final = {"one_way": "partition", CRASH_STOP: "power_cut"}
"""The method of :class:`Faults` for each kind of fault that has none of its own."""

_SLOWING: Final = ("slow_disk", "busy")
"""The kinds of fault that slow a node down, and that are undone by injecting them again with a delay of zero."""


@dataclass(frozen=True, slots=True)
class Step:
    """One fault of a schedule.

    Args:
        at_s: When the fault begins, in seconds from the start.
        until_s: When the fault is undone.
        word: The kind of fault, such as ``"kill"``.
        arguments: The fault's arguments. ``node`` may be a list of nodes that fail together.
    """

    at_s: float
    until_s: float
    word: str
    arguments: Arguments = field(default_factory=dict)

    def keeps_node_down(self, time_s: float) -> bool:
        """Return whether this fault, which has begun by ``time_s``, still keeps its node from responding.

        Args:
            time_s: A time of the schedule.
        """
        return self.word == CRASH_STOP or (self.word in STOPPING and self.until_s > time_s)

    def __str__(self) -> str:
        arguments = ", ".join(f"{name}={value!r}" for name, value in self.arguments.items())
        return f"{self.at_s:8.3f} .. {self.until_s:8.3f} s  {self.word}({arguments})"


def victims_of(node: Any) -> list[Any]:
    """Return the nodes that the argument ``node`` of a fault stands for: a list of them, or one."""
    return node if isinstance(node, list) else [node]


def nodes_down(steps: Iterable[Step], time_s: float) -> list[str]:
    """Return the nodes that these steps, which have begun by ``time_s``, still keep from responding."""
    stopping = [step for step in steps if step.keeps_node_down(time_s)]
    return [name for step in stopping for name in victims_of(step.arguments["node"])]


def check_schedule(schedule: Sequence[Step], nodes: Collection[str], clients: Collection[str] = ()) -> None:
    """Validate a fault schedule. Raises :class:`BadRequest` for a step with an unknown fault, node or argument."""
    for step in schedule:
        try:
            may_name_clients = clients and step.word in (*NETWORK_FAULTS, "one_way")
            _check_step(step, [*nodes, *clients] if may_name_clients else nodes)
        except (GoStoreError, TypeError) as error:
            raise BadRequest(f"step `{str(step).strip()}`: {error}") from None


def _check_step(step: Step, nodes: Collection[str]) -> None:
    if not 0.0 <= step.at_s <= step.until_s:
        raise BadRequest("it must begin at 0 or later and end after it has begun")
    if step.word in ("partition", "one_way"):
        if list(step.arguments) != ["group"]:
            raise BadRequest("its one argument is `group`, the nodes of one side of the partition")
    elif step.word in (*WORDS, CRASH_STOP):
        inspect.signature(getattr(Faults, _METHODS.get(step.word, step.word))).bind(None, **step.arguments)
    else:
        raise unknown_fault(step.word)
    # A nemesis skips a fault that the cluster rejects, so an invalid argument has to be found beforehand.
    for name, value in step.arguments.items():
        if name == "probability":
            check_probability(name, value)
        elif name in ("delay_s", "jitter_s", "sync_s", "wait_s"):
            check_seconds(name, value)
        elif name == "direction" and value not in ("in", "out", "both"):
            raise BadRequest(f"direction must be one of out, in, both, got {value!r}")
        elif name == "node" and step.word == "isolate" and isinstance(value, list):
            raise BadRequest("isolate takes one node; to cut off several, use partition")
        elif name == "node" and value == []:
            raise BadRequest("its list of nodes is empty")
        elif name in ("node", "group", "source", "target") and value is not None:
            _check_nodes(value, nodes)


def _check_nodes(given: Any, nodes: Collection[object]) -> None:
    is_group = isinstance(given, list | set) or (isinstance(given, tuple) and given not in nodes)  # a label may be one
    names = given if is_group else [given]
    for name in names:
        if name not in nodes:
            raise BadRequest(f"node {name!r} does not exist; existing nodes: {', '.join(map(str, nodes))}")


class FaultTarget(Protocol):
    """The part of a cluster's interface that a nemesis (which injects faults and undoes them) needs."""

    @property
    def faults(self) -> Faults: ...
    @property
    def nodes(self) -> Any: ...


@dataclass(frozen=True, slots=True)
class Injection:
    """A fault that has been injected into a cluster, with the details needed to undo it.

    ``links`` is the handle of a network fault, and None for a fault of a node.
    """

    kind: str
    arguments: Arguments
    links: Fault | None


class Nemesis:
    """Injects faults into one cluster and undoes them, either one by one or by running a ``schedule``.

    Call its coroutines on the event loop of the cluster; for a simulated cluster, that is inside the simulation. Raises
    :class:`BadRequest` for an invalid schedule (see :func:`check_schedule`).
    """

    def __init__(self, target: FaultTarget, schedule: Sequence[Step] = ()) -> None:
        check_schedule(schedule, target.nodes, getattr(target, "client_machines", ()))
        self._target = target
        self._schedule = sorted(schedule, key=lambda step: (step.at_s, step.until_s, step.word))
        self._active: dict[int, Injection] = {}
        """The steps of the schedule that are in effect, by index."""
        self._stay_down: set[str] = set()
        self.done: dict[str, int] = {}
        """The number of injected faults of each kind."""

    async def inject(self, kind: str, *groups: Sequence[str], **arguments: Any) -> Injection:
        """Inject the fault ``kind``, such as ``"kill"``, and return the record with which it can be undone.

        ``groups`` are the sides of a partition.

        Raises :class:`BadRequest` if the node's state does not allow the fault, for example because it is already down.
        """
        if kind == CRASH_STOP:  # This comes first, because a node that is down already must stay so too.
            self._stay_down.update(self._target.nodes[node].name for node in victims_of(arguments["node"]))
        method = _METHODS.get(kind, kind)
        options = {**arguments, "one_way": True} if kind == "one_way" else arguments
        result = await getattr(self._target.faults, method)(*groups, **options)
        self.done[kind] = self.done.get(kind, 0) + 1
        return Injection(kind, arguments, result if isinstance(result, Fault) else None)

    async def undo(self, injection: Injection) -> None:
        """Apply the inverse of a fault. Raises :class:`GoStoreError` if its node cannot be resumed or restarted."""
        faults = self._target.faults
        kind = injection.kind
        arguments = injection.arguments
        if injection.links is not None:
            await faults.heal(injection.links)
        elif kind == "skew":
            await faults.skew(arguments["node"], -arguments["offset_s"])
        elif kind == "pause":
            await faults.resume(arguments["node"])
        elif kind in STOPPING and kind != CRASH_STOP:
            await faults.restart(arguments["node"])
        elif kind in _SLOWING:
            await getattr(faults, kind)(arguments["node"], 0.0)
        elif kind == "fail_syncs":
            await faults.fail_syncs(arguments["node"], False)
        elif kind == "copy_disks":
            await faults.copy_disks(False)

    def timeline(self, seconds: float = math.inf) -> Timeline:
        """Return the actions that inject and undo the scheduled faults. Every fault ends by ``seconds``."""
        steps = self._schedule
        events = [(step.at_s, index, True) for index, step in enumerate(steps)]
        events += [(step.until_s, index, False) for index, step in enumerate(steps)]

        async def act(at_s: float, index: int, begins: bool) -> None:
            if not begins:
                await self._end(index, steps[index])
            elif at_s < seconds:
                await self._begin(index, steps[index])

        return [(min(event[0], seconds), partial(act, *event)) for event in sorted(events)]

    async def run(self, seconds: float) -> None:
        """Inject and undo the scheduled faults for ``seconds`` from now, then heal all faults."""
        loop = asyncio.get_running_loop()
        start_s = loop.time()
        for at_s, action in self.timeline(seconds):
            await asyncio.sleep(max(0.0, start_s + at_s - loop.time()))
            await action()
        await asyncio.sleep(max(0.0, start_s + seconds - loop.time()))
        await self.heal()

    async def _begin(self, index: int, step: Step) -> None:
        arguments = dict(step.arguments)
        groups = [arguments.pop("group")] if "group" in arguments else []
        with suppress(BadRequest):  # The node's state does not allow the fault; it may have crashed by itself.
            # The store does not survive the loss of a majority's disks, so such a step is skipped there.
            can_spare = getattr(self._target, "can_spare", None) if step.word == "lose_disk" else None
            if can_spare is None or can_spare(*victims_of(arguments["node"])):
                self._active[index] = await self.inject(step.word, *groups, **arguments)

    async def _end(self, index: int, step: Step) -> None:
        injection = self._active.pop(index, None)
        if step.word in STOPPING:
            for node in victims_of(step.arguments["node"]):
                await self._revive(node)
        elif injection is not None:
            await self.undo(injection)
        elif step.word in (*_SLOWING, "copy_disks"):  # An overlapping step of the same kind ends here, too.
            await self.undo(Injection(step.word, step.arguments, None))

    async def heal(self) -> None:
        """Heal the network, undo the schedule's faults of clocks and disks, and bring all stopped nodes back."""
        await self._target.faults.heal()
        while self._active:
            if (injection := self._active.popitem()[1]).kind in ("skew", "fail_syncs"):
                await self.undo(injection)
        for step in self._schedule:
            if step.word in _SLOWING:
                await self.undo(Injection(step.word, step.arguments, None))
        for name in list(self._target.nodes):
            await self._revive(name)

    async def _revive(self, name: str) -> None:
        """Resume or restart a node, depending on its present state, which other faults may have changed."""
        if name not in self._target.nodes:
            return  # it has left the cluster
        if self._target.nodes[name].name in self._stay_down:
            return
        # Ask the class first, which is quicker than the hint with which a cluster answers a missing attribute.
        if hasattr(self._target.__class__, "finished_hosts") and name in getattr(self._target, "finished_hosts", ()):
            return  # its program has ended as intended, and must not run twice
        state = str(self._target.nodes[name].life)
        try:
            if state == "paused":
                await self._target.faults.resume(name)
            elif state in ("killed", "crashed", "stopped"):
                await self._target.faults.restart(name)
        except GoStoreError as error:
            raise type(error)(f"{name} did not restart: {error.message}", definite=error.definite) from error
