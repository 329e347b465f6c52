"""Protocol clusters in the simulated world: the user's class on every machine, and nothing else.

There is no endpoint and no store, so that a seed takes milliseconds. A message is one datagram of the simulated
network (``channels="lossy"``) or one place in an ordered queue (``"fifo"``); requests of clients are handed over with a
link's latency and are never lost, as those of a live cluster are repeated until they arrive.
"""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import Callable, Hashable, Mapping
from contextlib import AbstractContextManager, nullcontext
from contextvars import Context
from dataclasses import dataclass
from functools import partial
from typing import Any, Final, cast

from gostore.check.answer import broken
from gostore.client.nodes import Life, NodeHandle
from gostore.core.errors import BadRequest, ConfigError, GoStoreError, NotSupported, PolicyError, Unavailable
from gostore.core.twins import sync_twin
from gostore.faults.schedule import Schedule, perform, read_schedule
from gostore.lazy_views import load_view
from gostore.protocol import beside, names_of, opened
from gostore.protocol.driver import Driver
from gostore.protocol.program import Runnable
from gostore.protocol.texts import attributes_of
from gostore.protocol.values import pack, unpack
from gostore.recordings.noted import Noted
from gostore.recordings.recording import Recording
from gostore.recordings.remembered import Remembered
from gostore.sim import guard
from gostore.sim.base import Options, SimulatedCluster, weakly
from gostore.sim.errors import BrokenInvariant
from gostore.sim.faults import ProtocolFaults
from gostore.sim.handles import SimHandle
from gostore.sim.ordered import Channels
from gostore.sim.protocol_process import PORT, Letter, Mail, Names, NodeWire, Place, Process, deliver
from gostore.sim.runner import SimRunner
from gostore.sim.world import SimNode, World
from gostore.testbed.attributes import Attributes
from gostore.testbed.protocols import ProtocolCluster, reply_of
from gostore.testbed.recorded import recording_of
from gostore.usercode.bounds import Bounds
from gostore.usercode.failures import leave_to_debugger
from gostore.usercode.modules import on_shared

NODES_MAX: Final = 10_000
NOTED_MAX: Final = 100_000
"""Callbacks of a simulation that are noted for a recording. Each takes some 200 bytes."""
NOTED_NODES_MAX: Final = 100
"""Simulations of more nodes are not noted."""


@dataclass(slots=True, eq=False)
class Asked:
    """A request under way."""

    node: str
    kind: str
    operation: int
    args: bytes
    answer: asyncio.Future[tuple[bool, bytes]]


class _Runner(SimRunner):
    """Limits the memory and processor time of the nodes, as they share this process with other code."""

    def __init__(self, bounds: Bounds, world: World, **limits: Any) -> None:
        super().__init__(world, **limits)
        self._bounds = bounds
        self.around: Callable[[], AbstractContextManager[None]] = nullcontext

    def _drive(self, *args: Any) -> None:
        with self.around(), self._bounds.applied():
            super()._drive(*args)


class SimProtocolCluster(SimulatedCluster, ProtocolCluster):
    """A simulated cluster that runs the user's protocol. :func:`gostore.sim.simulate` creates it."""

    faults: ProtocolFaults
    _sim_runner: _Runner
    heard = frozenset({"deliver", "node_failed", "note"})

    def __init__(
        self, nodes: int, program: Runnable, options: Options, *, others: Mapping[str, Runnable], channels: str
    ) -> None:
        if type(nodes) is not int or not 1 <= nodes <= NODES_MAX:
            raise ConfigError(f"nodes = {nodes!r}: allowed are 1 to {NODES_MAX}")
        world = options.world()
        world.net.message_of = lambda packet: unpack(cast(Letter, packet).parts[4])
        runner = _Runner(Bounds(nodes), world, virtual_s_max=options.virtual_s_max, callbacks_max=options.callbacks_max)
        world.net.shuffle_ties()
        super().__init__(options, world, runner)
        self.protocol, self.channels = program.name, channels
        self._seed = self.history.seed = world.seed
        program, others, self._programs_end = opened(program, others)
        self._program = program
        self._places: dict[str, Place] = {}
        self._asked: dict[int, Asked] = {}
        self._last_request = 0
        self._attributes = Attributes(self.events.attributes)
        self._shown = True
        """Whether this run may be shown or repeated: see :meth:`forgo_notes`."""
        self.misses_notes = False
        """Whether its recording was asked for all the same."""
        self._notes: list[tuple[str, Remembered]] = []
        self._noting = nodes <= NOTED_NODES_MAX
        """Whether the run is short enough for a recording."""
        world.scheduler.on_collect = weakly(self._limit_memory)
        self.unsaved = 0
        """How often a node has ended before a value was saved."""
        self._watchers: list[Callable[[Mapping[str, Any]], object]] = []
        self.faults = ProtocolFaults(cast(Any, self))
        self.mail = Mail(Channels(world.net, deliver) if channels == "fifo" else None)
        for name in names_of(program, nodes):
            self._add_place(name, others.get(name, program))
        # A program's services run on machines of their own, and are no nodes: no fault strikes them.
        self._places |= {name: Place(name, service) for name, service in beside(program).items()}
        self._names = Names(self._places)
        if unknown := [node for node in others if node not in self.nodes]:
            raise ConfigError(f"others: there is no node {unknown[0]!r}; there are {', '.join(self.nodes)}")

    def _of(self, name: str) -> Place:
        return self._places[name]

    def wire_of(self, place: Place, node: SimNode) -> NodeWire:
        """What runs on a machine that has been started."""
        return NodeWire(self, place, node)

    def step_within(self, context: Callable[[], AbstractContextManager[None]]) -> None:
        """Enter ``context()`` whenever the world steps. No thread or process starts meanwhile."""
        self._sim_runner.around = context

    def _add_place(self, name: str, program: Runnable) -> Place:
        place = self._places[name] = Place(name, program)
        self.nodes.add(NodeHandle(self, self._runner, name))
        return place

    # start and stop

    async def _boot(self) -> None:
        scheduler = self.sim.scheduler
        self._record_faults(self.sim.client().env, lambda: scheduler.now)
        self.sim.net.on_drop = weakly(self._on_drop)
        for place in self._places.values():
            self._power_on(place)
        await self._wait_started(list(self._places.values()))

    def _power_on(self, place: Place) -> None:
        place.life = Life.STARTING
        place.driver = None
        place.started.clear()
        if place.name in self.sim.nodes:
            self.sim.restart(place.name)
        else:
            self.sim.add_node(place.name, Process(weakref.ref(self), place))

    async def _wait_started(self, places: list[Place]) -> None:
        """Until each has run its ``on_start``. Raises :class:`PolicyError` when that fails."""
        for place in places:
            await place.started.wait()
            if place.life is Life.CRASHED:
                raise PolicyError(self._failure_of(place.name) or f"{place.name} did not start").with_traceback(
                    place.raised
                )

    async def _shut_down(self) -> None:
        for place in self._places.values():
            if place.life.alive:
                place.life = Life.STOPPED
        for end in self._programs_end:
            end()
        # No node runs any more; the world is closed as soon as it has stopped stepping.
        self._sim_runner.over = True

    # nodes

    def _meet(self) -> None:
        for place in self._places.values():
            if place.driver is not None:
                place.driver.meet(self._names.besides(place.name))

    async def _add_node(self, name: str | None, settings: Mapping[str, Any]) -> str:
        if settings:
            raise ConfigError(f"{next(iter(settings))}: a node of a protocol cluster has no settings")
        if len(self._places) >= NODES_MAX:
            raise BadRequest(f"there are {NODES_MAX} nodes already")
        number = len(self._places) + 1
        while name is None or name in self.sim.nodes:
            name, number = f"n{number}", number + 1
        place = self._add_place(name, self._program)
        self._names = Names(self._places)
        self._power_on(place)
        self._meet()
        await self._wait_started([place])
        return name

    async def _remove_node(self, name: str) -> None:
        if self._places[name].life.alive:
            self._kill_node(name)
        del self._places[name]
        self.nodes.remove(name)
        self._names = Names(self._places)
        self._meet()

    def _kill_node(self, name: str, *, power: bool = False) -> None:
        driver = self._places[name].driver
        self.unsaved += driver is not None and driver.saves
        super()._kill_node(name, power=power)
        self._ended(self._places[name], Life.KILLED)

    def _ended(self, place: Place, life: Life, error: BaseException | None = None) -> None:
        """The process has ended: fail the requests that wait for its answers. ``error``: what its class raised."""
        if place.driver is not None:
            place.driver.end()
            place.failed_app = place.driver.core.app if error is not None and hasattr(place.driver, "core") else None
        place.life, place.driver = life, None
        if error is not None and not isinstance(error, MemoryError):  # whose frames hold what the others need
            place.raised = error.__traceback__
            leave_to_debugger(error)
        for number, asked in list(self._asked.items()):
            if asked.node == place.name:
                del self._asked[number]
                why = self._failure_of(place.name) if life is Life.CRASHED else f"{place.name} was killed"
                told = Unavailable(f"no answer to {asked.kind}: {why}", definite=False)
                self._settle(asked, told if error is None else told.with_traceback(place.raised))

    async def _restart_node(self, name: str) -> None:
        place = self._places[name]
        if place.life.alive:
            self._kill_node(name)
        self._power_on(place)
        await self._wait_started([place])

    # requests

    async def _ask(self, node: str, operation: int, kind: str, args: tuple[Any, ...], timeout_s: float) -> Any:
        place = self._places[node]
        if not place.life.alive:
            told = Unavailable(self._failure_of(node) or f"{node} does not run: it {self.why_ended(node)}")
            raise told.with_traceback(place.raised if place.life is Life.CRASHED else None)
        try:
            data = pack(list(args))
        except (TypeError, ValueError) as error:
            raise BadRequest(f"ask({node!r}, {kind!r}): {error}") from None
        self._last_request = number = self._last_request + 1
        asked = Asked(node, kind, operation, data, asyncio.get_running_loop().create_future())
        self._asked[number] = asked
        self.sim.trace.add(self.sim.now, f"ask {node} {kind}")
        self.sim.scheduler.after(self._latency_s(node), self._arrive, number)
        try:
            async with asyncio.timeout(timeout_s):
                ok, answer = await asked.answer
        except TimeoutError:
            raise self._unanswered(node, kind, timeout_s) from None
        finally:
            self._asked.pop(number, None)
        return reply_of(node, kind, ok, unpack(answer))

    def _latency_s(self, node: str) -> float:
        client = self.sim.client()
        return self.sim.net.links.get(client.name, node).draw_s(client.host.rng)

    def _arrive(self, number: int) -> None:
        asked = self._asked.get(number)
        place = self._places.get(asked.node) if asked is not None else None
        if asked is None or place is None or place.driver is None or place.wire is None:
            return  # the request has failed already, or the client has given up
        args = tuple(unpack(asked.args))
        self._post(place.name, place.wire.take_request, number, asked.operation, asked.kind, args, asked.args)

    def _post(self, node: str, function: Callable[..., None], *args: Any) -> None:
        self.sim.node(node).loop.post(SimHandle((function, *args), Context()))

    async def perform(self, schedule: Schedule) -> None:
        """Let requests and faults happen at their times, such as ``found.schedule`` of :func:`gostore.explore`.

        A request without an answer is no error. At the end everything is healed. Raises :class:`BadRequest`.
        """
        await perform(self, read_schedule(schedule))

    perform_sync = sync_twin(perform)

    def fire(self, node: str, timer: Hashable) -> None:
        """A timer of a node expires now."""
        driver = self._places[node].driver
        if driver is not None:
            self._post(node, driver.fire, timer)

    def _on_reply(self, node: str, number: int, ok: bool, data: bytes) -> None:
        asked = self._asked.get(number)
        if asked is not None:
            self.sim.scheduler.after(self._latency_s(node), lambda _: self._settle(asked, (ok, data)))

    def _settle(self, asked: Asked, answer: tuple[bool, bytes] | GoStoreError) -> None:
        def settle() -> None:
            if asked.answer.done():
                return
            if isinstance(answer, GoStoreError):
                asked.answer.set_exception(answer)
            else:
                asked.answer.set_result(answer)

        self.sim.client().loop.post(SimHandle((settle,), Context()))

    # recording

    def noted(self, place: Place, life: int) -> Noted:
        """The program of a node that starts, which notes what it is given."""
        if len(self._places) > NOTED_NODES_MAX:
            self._stop_noting()
        notes = Remembered(life, active=self._noting)
        if self._noting:
            self._notes.append((place.name, notes))
        return Noted(place.program, notes, partial(getattr, self.sim.scheduler, "now"))

    def forgo_notes(self) -> None:
        """Note nothing for a recording, and no attributes for pictures. The run is the same, and faster."""
        self._shown = False
        self._stop_noting()

    def _limit_memory(self) -> None:
        self.events.trim()
        if self.sim.scheduler.count >= NOTED_MAX:
            self._stop_noting()

    def _stop_noting(self) -> None:
        self._noting = False
        for _, notes in self._notes:
            notes.stop()
        self._notes.clear()

    async def recording(self) -> Recording:
        """See :meth:`~gostore.testbed.protocols.ProtocolCluster.recording`.

        Raises :class:`NotSupported` for a long run.
        """
        if not self._shown:
            self.misses_notes = True
            raise NotSupported("this simulation takes no notes: repeat it without forgo_notes()")
        if not self._noting:
            raise NotSupported(
                f"a simulation is recorded up to {NOTED_NODES_MAX} nodes and {NOTED_MAX:,} callbacks, and this one has "
                f"more: repeat it from its seed, gs.simulate(..., seed={self.seed!r})"
            )
        attributes = {name: dict(attributes_of(app)) for name, app in self.apps().items()}
        sources = {name: place.program.source for name, place in self._places.items()}
        notes = [remembered.file(name) for name, remembered in self._notes]
        return recording_of(self, notes, self.sim.now, sources, attributes)

    def turning_point(self, check: Any = None) -> Any:
        """When was it too late to keep this promise? ``check``: as for ``gs.check``."""
        return load_view("repeat_run", "turning_point")(
            self.run(self.recording()), self.programs(), check
        ).turning_point()

    # looking

    async def _ask_all(self, function: str, timeout_s: float) -> dict[str, dict[str, Any] | GoStoreError]:
        found: dict[str, dict[str, Any] | GoStoreError] = {}
        for name, place in self._places.items():
            if function == "statistics":
                found[name] = place.figures.statistics()
            elif place.driver is not None and place.life.answers:
                status = found[name] = place.driver.status()
                self._learn(name, status)
        return found

    def apps(self) -> dict[str, Any]:
        """The user's objects: name -> object. Read them, but do not change them.

        Those of the running nodes, and of nodes that an exception in the class has ended.
        """
        failed = {name: place.failed_app for name, place in self._places.items() if place.failed_app is not None}
        running = self.running_apps()
        return {name: running.get(name, failed.get(name)) for name in self._places if name in running or name in failed}

    def running_apps(self) -> dict[str, Any]:
        """The user's objects on the running nodes, about which an invariant speaks."""
        return {
            name: place.driver.core.app
            for name, place in self._places.items()
            if place.driver is not None and place.driver.core.app is not None
        }

    def drivers(self) -> dict[str, Driver]:
        """What runs the user's object on each running node. For a search that begins at this moment."""
        return {name: place.driver for name, place in self._places.items() if place.driver is not None}

    def programs(self) -> dict[str, Runnable]:
        """The class of each node."""
        return {name: place.program for name, place in self._places.items()}

    def under_way(self) -> list[tuple[str, str, str, bytes]]:
        """Messages between nodes that were sent and have not arrived: (sender, receiver, label, value)."""
        carrier = self.mail.carrier
        packets = carrier.waiting() if carrier is not None else self.sim.net.waiting(PORT)
        found = []
        for source, target, packet in packets:
            _, _, _, label, data = cast(Letter, packet).parts
            found.append((source.name, target.name, label, data))
        return found

    @property
    def asked(self) -> int:
        """How many requests clients have made so far."""
        return self._last_request

    def open_requests(self) -> dict[int, int]:
        """Requests whose clients wait: the number that the node has for each -> its operation in the history."""
        return {number: asked.operation for number, asked in self._asked.items()}

    def always(self, function: Callable[[Mapping[str, Any]], object]) -> None:
        """Call ``function(apps)`` after every callback of a node, to check an invariant.

        It returns what is wrong, or None, as for ``gs.check``. That, or an exception, stops the run,
        and is raised there.
        """
        self._watchers.append(function)
        for place in self._places.values():
            if place.wire is not None:
                place.wire.watch()

    def after_callback(self, node: str, app: Any, seq: int) -> bool:
        """``seq``: of the node's latest event. Returns whether to call it after the next callback, too."""
        if noting := self._shown and not self._attributes.full:
            self._attributes.note(node, app, self.sim.now, seq)
        if self._watchers:
            self._look_on()
        return noting or bool(self._watchers)

    def _look_on(self) -> None:
        apps = self.running_apps()
        for watcher in self._watchers:
            try:
                if wrong := broken(watcher, apps):
                    raise BrokenInvariant(wrong)
            except Exception as error:
                error.add_note(f"at {self.sim.now:.6f} s of the run with seed {self.sim.scheduler.seed!r}")
                self.sim.scheduler.fail(error)

    def _on_drop(self, reason: str, source: int, target: int, data: bytes) -> None:
        hosts = self.sim.net.in_order
        sender = hosts[source - 1].name
        number = cast(Letter, data).parts[0]
        self.sim.node(sender).env.events.publish(
            "drop", cause=(sender, -number), peer=hosts[target - 1].name, reason=reason, bytes=len(data)
        )

    # what a testbed asks

    def why_ended(self, name: str) -> str:
        if self.life_of(name) is Life.CRASHED:
            return "ended by an exception in its class"
        return super().why_ended(name)


def _forgive(error: Exception) -> None:
    """The run continues after this error, as it was handled."""
    scheduler = guard.world_of_thread()
    if scheduler is not None and scheduler.failure is error:
        scheduler.failure = None


on_shared.append(_forgive)
