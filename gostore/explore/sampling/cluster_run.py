"""Runs the scenario of a search in the simulator, under the assumptions of that search.

The nodes are live objects on simulated machines. Their timers, disks and random numbers are those of ``gs.simulate``,
and the checkers those of ``gs.check``, so a run relies neither on the model's rules nor on its copies of states.

The simulator's own faults would exceed what a search assumes: they bound neither delays nor duplicates, and a skewed
clock does not affect timers. A run therefore has its own carrier of messages, and wraps each node's core.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import count
from random import Random
from typing import Any, Final, Unpack, cast

from gostore.check.planned_requests import PlannedRequest
from gostore.check.predicates import Predicate, name_of, satisfies, subject_of, violated_invariant
from gostore.core.errors import GoStoreError
from gostore.explore.findings import FailureKind, Violation
from gostore.explore.liveness.fair_model import WAITS_S
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import DOUBLES, Network
from gostore.explore.sampling.conditions import QUANTUM_S, Conditions, DriftingClocks, quantized
from gostore.explore.search_config import Setup
from gostore.explore.vacuity import NO_EXCEPTION
from gostore.protocol.class_loading import Runnable, StartArguments
from gostore.protocol.node import Action, Core, Send, SetTimer
from gostore.protocol.rounds import ROUND_TIMER, SYNCHRONOUS
from gostore.sim import simulate
from gostore.sim.loop import Processor
from gostore.sim.net import Host
from gostore.sim.property_checks import PropertyChecks
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.protocol_process import deliver
from gostore.testbed.protocol_cluster import PRINTED_MAX
from gostore.usercode.runtime.error_reports import quiet

CALLBACKS_MAX: Final = 150
"""The length of a run, in messages, timers and requests."""

SLICE_CALLBACKS: Final = 25
"""The number of callbacks after which a run looks at the limits of the search."""

HORIZON_S: Final = 2.0**31
"""The virtual time at which a run ends. Up to here, floats have room for the quantum of time."""


def can_simulate(config: Setup) -> bool:
    """Return whether a run can check ``config``. Asking for ``peek`` would change it, and ``start`` has no copy."""
    return config.is_local and config.start is None and config.peek is None


class ClusterRun:
    """One run of ``config`` with any number of timeouts. It violates a ``goal`` only by ending without it.

    ``durations_s`` collects the durations of timers, to which later runs adapt their delays.
    """

    def __init__(self, config: Setup, goal: Predicate | None, seed: int, durations_s: set[float]) -> None:
        self.violation: Violation | None = None
        self.error: Exception | None = None
        """An exception of the user's property, which has ended the run."""
        self.timeouts = Counter[str]()
        """The number of timers that have expired at each node."""
        self.config = config
        self.durations_s = durations_s
        self.rng = Random(seed)
        self.conditions = Conditions.drawn(self.rng, len(config.names), sorted(durations_s), isolates=bool(seed % 2))
        self.clocks = DriftingClocks(self.rng, config.spec.clock_drift or 0, 0.0, (0.0,) * len(config.names))
        rules = config.rules(Network.of(config.channels), Budget())
        self.steering = rules.steering
        self.has_faults = self.steering.groups is not None
        self._monitor = rules.clients.monitor
        self._goal = goal
        self._reads_messages = bool(config.spec.message_functions)
        self._checks = PropertyChecks(config.spec)
        self._checked_effects = 0
        self._callbacks = 0
        self._is_over = False
        self._has_started = False
        self._slice_ended = asyncio.Event()
        self._outage = asyncio.Lock()
        self._tasks: list[asyncio.Task[None]] = []
        self.cluster = self._new_cluster(seed)

    def _new_cluster(self, seed: int) -> SimProtocolCluster:
        config = self.config
        programs: Any = {name: _Program(one, self) for name, one in zip(config.names, config.programs, strict=True)}
        cluster: SimProtocolCluster = simulate(
            config.names,
            protocol=programs[config.names[0]],
            others=programs,
            channels=config.channels,
            seed=seed,
            virtual_s_max=2 * HORIZON_S,
            processor=Processor(callback_s=0.0, byte_s=0.0),
            hashed=False,
        )
        cluster.disable_recording()
        cluster.classes = config.classes
        cluster.printed = PRINTED_MAX  # The nodes' output appears only in the diagram.
        if config.channels != SYNCHRONOUS:
            cluster.mail.carrier = _Carrier(self)
        links = cluster.sim.net.links
        links.default = replace(links.default, latency_s=0.0)  # Clients get their replies at once, as in a search.
        cluster.always(lambda nodes: self._check_state())
        return cluster

    def perform(self, check_limits: Callable[[], None]) -> None:
        """Run the scenario, and stop the cluster. ``check_limits`` may end the run with an exception."""
        with quiet():
            try:
                with self._reporting_failed_nodes():
                    self.cluster.start_sync()
                    self.cluster.run(self._begin())
                    while not self._is_over:  # Each slice has further callbacks, or reaches the horizon.
                        self.cluster.run(self._run_slice())
                        check_limits()
            finally:
                self._is_over = True
                self.cluster.stop_sync()

    @contextmanager
    def _reporting_failed_nodes(self) -> Iterator[None]:
        """Turn the error of a node's start into a violation."""
        try:
            yield
        except GoStoreError:
            if not self.cluster.failures:
                raise
            self._check_state()

    # the scenario

    async def _begin(self) -> None:
        scripts = [self._crash_nodes(), *map(self._send_requests, self.config.asks)]
        self._tasks = [asyncio.create_task(script) for script in scripts]

    async def _run_slice(self) -> None:
        try:
            async with asyncio.timeout(HORIZON_S - self.cluster.sim.now):
                await self._slice_ended.wait()
            self._slice_ended.clear()
        except TimeoutError:
            self._check_effects()
            self._check_end()
            self._end()

    async def _send_requests(self, requests: Sequence[PlannedRequest]) -> None:
        for client, node, kind, args in requests:
            await asyncio.sleep(self.conditions.pause_s(self.rng))
            async with self._outage:
                name = self.config.names[node]
                if not self.cluster.process_state(name).alive:
                    return
            with suppress(GoStoreError):  # The history has the outcome.
                await self.cluster.ask(name, kind, *args, client=client, timeout_s=2 * HORIZON_S)

    async def _crash_nodes(self) -> None:
        for _ in range(self.config.spec.crashes):
            await asyncio.sleep(2 * self.conditions.pause_s(self.rng))
            name = self.rng.choice(self.config.names)
            if not self.cluster.process_state(name).alive:
                continue
            self.has_faults = True
            async with self._outage:
                await self.cluster.faults.power_cut(name)
                self._check_state()
                if not self.config.spec.has_final_crashes:
                    await asyncio.sleep(self.conditions.pause_s(self.rng))
                    with self._reporting_failed_nodes():
                        await self.cluster.faults.restart(name)

    def admit_callback(self, node: int, deadline_s: float | None = None) -> bool:
        """Set the clocks for an event at ``node``, and return whether the run goes on. A timer has a deadline."""
        self._callbacks += 1
        if not self._callbacks % SLICE_CALLBACKS:
            self._end_slice()
        if deadline_s is not None or self._callbacks > CALLBACKS_MAX:
            self._check_effects()  # before another timeout is counted
        if self._callbacks > CALLBACKS_MAX:
            self._end()
        if deadline_s is None:
            self.clocks.advance(quantized(max(self.cluster.sim.now, self.clocks.now_s)) + QUANTUM_S)
        else:
            self.clocks.advance_to_deadline(node, deadline_s)
        # A message that is about to be handled is neither in flight nor at its node.
        if self.config.spec.is_timed and not self._reads_messages:
            self._check_state()
        return not self._is_over

    def _end_slice(self) -> None:
        self.cluster.sim.client().loop.call_soon(self._slice_ended.set)

    def _end(self) -> None:
        self._is_over = True
        self._end_slice()

    # the properties

    def _fail(self, kind: FailureKind, name: str, text: str) -> None:
        if not self._is_over:
            self.violation = Violation(kind, name, text)
            self._end()

    @contextmanager
    def _evaluating(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # The caller decides whether the property had to be defined here.
            self.error = error
            self._end()

    def _check_state(self) -> None:
        cluster, spec = self.cluster, self.config.spec
        if cluster.failures:
            self._fail(FailureKind.EXCEPTION, NO_EXCEPTION, str(cluster.failures[-1]))
        nodes = cluster.running_instances()
        are_up = len(nodes) == len(self.config.names)
        self._has_started |= are_up
        is_transient = cluster.is_within_round or (spec.channels == "lossy" and spec.restarts and not are_up)
        if self._is_over or is_transient or not self._has_started:
            return
        messages = cluster.messages_in_flight() if self._reads_messages else None
        with self._evaluating():
            if violation := self._checks.invariant(nodes, messages):
                self._fail(FailureKind.INVARIANT, violated_invariant(violation), str(violation))
            elif spec.prune is not None and satisfies("prune", spec.prune, nodes, spec.names, messages):
                self._check_effects()
                self._end()

    def _check_effects(self) -> None:
        """Check the replies and deliveries for safety, if there are new ones."""
        if self.config.check is None:
            return
        effects = len(self.cluster.deliveries) + sum(operation.finished for operation in self.cluster.history)
        if self._is_over or effects == self._checked_effects or self._monitor.checks_only_at_end:
            return
        self._checked_effects = effects
        with self._evaluating():
            if (result := self._checks.find_violation(self.cluster)) is not None:
                self._fail(FailureKind.CHECK, self.config.spec.check_name, result.violation)

    def _check_end(self) -> None:
        """Check what must be true if nothing is left to happen but the passing of time."""
        cluster, goal, name = self.cluster, self._goal, self.config.spec.check_name
        timers = {timer for driver in cluster.drivers().values() for timer, _ in driver.timers_left()}
        waiting = [operation for operation in cluster.history if not operation.finished]
        is_pausing = sum(not task.done() for task in self._tasks) > len(waiting)
        if self._is_over or is_pausing or timers - {ROUND_TIMER} or cluster.under_way():
            return
        with self._evaluating():
            if not self._reaches_goal() and goal is not None:
                text = f"{subject_of('eventually', goal)} is false, and nothing is left to happen"
                self._fail(FailureKind.LIVENESS, name_of(goal), text)
            if self.has_faults or not self._monitor.checks_end:
                return
            if self._monitor.checks_requests and waiting:
                self._fail(FailureKind.DEADLOCK, name, f"the request {waiting[0].kind} is never answered")
            elif (result := self._checks.find_violation(cluster, self._monitor)) is not None:
                self._fail(FailureKind.MISSING_DELIVERY, name, result.violation)

    def _reaches_goal(self) -> bool:
        """Let time pass without events, and return whether the goal is true meanwhile. Invariants apply too."""
        idle_since_s, nodes = self.clocks.now_s, self.cluster.running_instances()
        for seconds in WAITS_S if self.config.spec.is_timed else (0.0,):
            self.clocks.advance(idle_since_s + quantized(seconds))
            self._check_state()
            if self._goal is not None and satisfies("eventually", self._goal, nodes, self.config.names, []):
                return True
        return False


class _Carrier:
    """Delays, loses and duplicates the messages of a run, as its conditions say."""

    own = True

    def __init__(self, run: ClusterRun) -> None:
        self._run = run
        self._network = Network.of(run.config.channels)
        self._duplicates_left = DOUBLES
        self._in_flight: dict[int, tuple[Host, Host, bytes]] = {}
        self._serials = count()
        self._arrivals_s: dict[tuple[Host, Host], float] = {}

    def send(self, source: Host, target: Host, data: bytes) -> None:
        run, scheduler = self._run, source.net.scheduler
        link = run.config.names.index(source.name), run.config.names.index(target.name)
        delays_s = run.conditions.delays_s(run.rng, self._network, link, scheduler.now, run.config.spec.max_delay_s)
        if run.steering.has_lossy_queues and run.conditions.loses(run.rng, link, scheduler.now):
            delays_s = []
        del delays_s[1 + self._duplicates_left :]
        self._duplicates_left -= len(delays_s[1:])
        run.has_faults |= len(delays_s) != 1
        if not delays_s:
            source.net.dropped("loss", source.index, target.index, data)
        for delay_s in delays_s:
            arrival_s = scheduler.now + delay_s
            if self._network is Network.FIFO:
                arrival_s = self._arrivals_s[source, target] = max(arrival_s, self._arrivals_s.get((source, target), 0))
            serial = next(self._serials)
            self._in_flight[serial] = source, target, data
            scheduler.at(arrival_s, self._arrive, serial)

    def _arrive(self, serial: int) -> None:
        source, target, data = self._in_flight.pop(serial)
        deliver(target, source, data)

    def waiting(self) -> list[tuple[Host, Host, bytes]]:
        return list(self._in_flight.values())


class _Program:
    """Wraps a protocol so that each of its nodes belongs to ``run``."""

    def __init__(self, program: Runnable, run: ClusterRun) -> None:
        self.name = program.name
        self.source = program.source
        self._program = program
        self._run = run

    def core(self, name: str, peers: tuple[str, ...], **start: Unpack[StartArguments]) -> Core:
        run, node = self._run, self._run.config.names.index(name)
        run.cluster.sim.node(name).disk.sync_s = None  # Saves take no time.
        if start["life"] > 1:
            run.admit_callback(node)
        start["clock"] = lambda: run.clocks.values_s[node]
        return cast(Core, _Core(self._program.core(name, peers, **start), run, node))


class _Core:
    """Wraps the core of ``node``: its timers follow its drifting clock, and it ignores events once the run is over."""

    def __init__(self, core: Core, run: ClusterRun, node: int) -> None:
        self._core = core
        self._run = run
        self._node = node
        self._timers: dict[Hashable, tuple[float, float]] = {}
        """The clock's value when each timer was set, and its duration."""

    def __getattr__(self, name: str) -> Any:
        return getattr(self._core, name)

    def start(self) -> list[Action]:
        return self._adapted(self._core.start())

    def written(self) -> list[Action]:
        return self._adapted(self._core.written())

    def message(self, *args: Any) -> list[Action]:
        return self._adapted(self._core.message(*args)) if self._run.admit_callback(self._node) else []

    def request(self, *args: Any) -> list[Action]:
        return self._adapted(self._core.request(*args)) if self._run.admit_callback(self._node) else []

    def timer(self, name: Hashable) -> list[Action]:
        set_s, seconds = self._timers.get(name, (0.0, 0.0))
        if not self._run.admit_callback(self._node, set_s + seconds):
            return []
        self._run.timeouts[self._core.name] += seconds > 0  # A timer of 0 s and the end of a round use no budget.
        return self._adapted(self._core.timer(name))

    def _adapted(self, actions: list[Action]) -> list[Action]:
        run, adapted = self._run, list[Action]()
        for action in actions:
            match action:
                case SetTimer(name, seconds) if name != ROUND_TIMER:
                    self._timers[name] = run.clocks.values_s[self._node], seconds
                    run.durations_s.update([float(f"{seconds:.1g}")] if seconds else [])
                    adapted.append(SetTimer(name, seconds / run.clocks.rates[self._node]))
                case Send(to) if not run.steering.connects(self._node, run.config.names.index(to)):
                    pass
                case _:
                    adapted.append(action)
        return adapted
