"""Runs the scenario of a search in the simulator, under the assumptions of that search.

The nodes are live objects on simulated machines. Their timers, disks and random numbers are those of ``gs.simulate``,
and the checkers those of ``gs.check``, so a run relies neither on the model's rules nor on its copies of states.

The simulator's own faults would exceed what a search assumes, since they bound neither delays nor duplicates. This
module therefore chooses the fate of each message and the rate of each clock, and :class:`SpecifiedRun` judges the run.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from random import Random
from typing import Any, Final

from gostore.check.planned_requests import PlannedRequest
from gostore.check.predicates import Predicate
from gostore.core.errors import GoStoreError
from gostore.explore.findings import FailureKind, Violation
from gostore.explore.liveness.fair_model import WAITS_S
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import DOUBLES, Network
from gostore.explore.sampling.conditions import QUANTUM_S, Conditions, DriftingClocks, deadline_after, quantized
from gostore.explore.search_config import Setup
from gostore.explore.vacuity import NO_EXCEPTION
from gostore.protocol.class_loading import Runnable, StartArguments
from gostore.protocol.node import Action, Core, Send
from gostore.protocol.rounds import ROUND_TIMER, SYNCHRONOUS
from gostore.sim.loop import Processor
from gostore.sim.specified_run import SpecifiedRun
from gostore.sim.steering import SentMessage, SteeredNetwork, SteeredNodes, TimerSetting
from gostore.sim.watched_run import CLOCK_FIELDS, unchecked_fields
from gostore.usercode.runtime.error_reports import quiet

CALLBACKS_MAX: Final = 150
"""The length of a run, in messages, timers and requests."""

SLICE_CALLBACKS: Final = 25
"""The number of callbacks after which a run looks at the limits of the search."""

HORIZON_S: Final = 2.0**31
"""The virtual time at which a run ends. Up to here, floats have room for the quantum of time."""

_FAILURE_KINDS: Final = {
    "exception": FailureKind.EXCEPTION,
    "always": FailureKind.INVARIANT,
    "check": FailureKind.CHECK,
    "eventually": FailureKind.LIVENESS,
    "deadlock": FailureKind.DEADLOCK,
    "missing delivery": FailureKind.MISSING_DELIVERY,
}


def can_simulate(config: Setup) -> bool:
    """Return whether a run can check ``config``. Asking for ``peek`` would change it, and ``start`` has no copy."""
    return config.is_local and config.start is None and not unchecked_fields(config.spec, ClusterRun.respected_fields)


class ClusterRun(SpecifiedRun):
    """One run of ``config`` with any number of timeouts. It violates a ``goal`` only by ending without it.

    ``durations_s`` collects the durations of timers, to which later runs adapt their delays.
    """

    respected_fields = (*CLOCK_FIELDS, "max_delay_s", "restarts")

    def __init__(self, config: Setup, goal: Predicate | None, seed: int, durations_s: set[float]) -> None:
        self.timeouts = Counter[str]()
        """The number of timers that have expired at each node."""
        self.config = config
        self.durations_s = durations_s
        self.rng = Random(seed)
        self.conditions = Conditions.drawn(self.rng, len(config.names), sorted(durations_s), isolates=bool(seed % 2))
        self.clocks = DriftingClocks(self.rng, config.spec.clock_drift or 0, 0.0, (0.0,) * len(config.names))
        self._channels = Network.of(config.channels)
        rules = config.rules(self._channels, Budget())
        self.steering = rules.steering
        self.has_faults = self.steering.groups is not None
        self._monitor = rules.clients.monitor
        self._callbacks = 0
        self._duplicates_left = DOUBLES
        self._arrivals_s: dict[tuple[int, int], float] = {}
        self._slice_ended = asyncio.Event()
        self._outage = asyncio.Lock()
        self._tasks: list[asyncio.Task[None]] = []
        cluster = _DriftingNodes(self).simulate(
            config.names,
            dict(zip(config.names, config.programs, strict=True)),
            config.classes,
            channels=config.channels,
            seed=seed,
            virtual_s_max=2 * HORIZON_S,
            processor=Processor(callback_s=0.0, byte_s=0.0),
            hashed=False,
        )
        cluster.disable_recording()
        if config.channels != SYNCHRONOUS:
            self._network = SteeredNetwork(cluster, self._plan_arrivals)
        # If nothing is left to happen, a goal of either kind is violated only if it is false.
        super().__init__(config.spec.replace(sometimes=None, eventually=goal, eventually_always=None), cluster)
        self.watch_callbacks()

    @property
    def finding(self) -> Violation | None:
        """The violation of this run in the terms of a search, or None."""
        if self.violation is None:
            return None
        name = NO_EXCEPTION if self.violation.kind == "exception" else self.violation.name
        return Violation(_FAILURE_KINDS[self.violation.kind], name, self.violation.text)

    def perform(self, check_limits: Callable[[], None]) -> None:
        """Run the scenario, and stop the cluster. ``check_limits`` may end the run with an exception."""
        with quiet():
            try:
                with self._reporting_failed_nodes():
                    self.cluster.start_sync()
                    self.cluster.run(self._begin())
                    while not self.is_over:  # Each slice has further callbacks, or reaches the horizon.
                        self.cluster.run(self._run_slice())
                        check_limits()
            finally:
                self.is_over = True
                self.cluster.stop_sync()

    @contextmanager
    def _reporting_failed_nodes(self) -> Iterator[None]:
        """Turn the error of a node's start into a violation."""
        try:
            yield
        except GoStoreError:
            if not self.cluster.failures:
                raise
            self.check_state()

    # the choices

    async def _begin(self) -> None:
        clients = [self.send_requests(requests, 2 * HORIZON_S) for requests in self.config.asks]
        self._tasks = [asyncio.create_task(script) for script in (self._crash_nodes(), *clients)]

    async def _run_slice(self) -> None:
        try:
            async with asyncio.timeout(HORIZON_S - self.cluster.sim.now):
                await self._slice_ended.wait()
            self._slice_ended.clear()
        except TimeoutError:
            self.check_effects()
            self._check_end()
            self.end()

    async def wait_to_send(self, request: PlannedRequest) -> bool:
        await asyncio.sleep(self.conditions.pause_s(self.rng))
        async with self._outage:
            return self.cluster.process_state(self.config.names[request.node]).alive

    async def _crash_nodes(self) -> None:
        for _ in range(self.config.spec.crashes):
            await asyncio.sleep(2 * self.conditions.pause_s(self.rng))
            name = self.rng.choice(self.config.names)
            if not self.cluster.process_state(name).alive:
                continue
            self.has_faults = True
            async with self._outage:
                await self.cluster.faults.power_cut(name)
                self.check_state()
                if not self.spec.has_final_crashes:
                    await asyncio.sleep(self.conditions.pause_s(self.rng))
                    with self._reporting_failed_nodes():
                        await self.cluster.faults.restart(name)

    def _plan_arrivals(self, message: SentMessage) -> None:
        """Delay, lose or duplicate a new message, as the conditions of the run say."""
        link = self.config.names.index(message.source.name), self.config.names.index(message.target.name)
        delays_s = self.conditions.delays_s(self.rng, self._channels, link, message.sent_s, self.spec.max_delay_s)
        if self.steering.has_lossy_queues and self.conditions.loses(self.rng, link, message.sent_s):
            delays_s = []
        del delays_s[1 + self._duplicates_left :]
        self._duplicates_left -= len(delays_s[1:])
        self.has_faults |= len(delays_s) != 1
        if not delays_s:
            self._network.drop(message)
        for copy, delay_s in enumerate(delays_s, 1):
            arrival_s = message.sent_s + delay_s
            if self._channels is Network.FIFO:
                arrival_s = self._arrivals_s[link] = max(arrival_s, self._arrivals_s.get(link, 0))
            self._network.deliver_at(arrival_s, message, keeps_copy=copy < len(delays_s))

    def admit_callback(self, node: int, deadline_s: float | None = None) -> bool:
        """Set the clocks for an event at ``node``, and return whether the run goes on. A timer has a deadline."""
        self._callbacks += 1
        if not self._callbacks % SLICE_CALLBACKS:
            self._end_slice()
        if deadline_s is not None or self._callbacks > CALLBACKS_MAX:
            self.check_effects()  # before another timeout is counted
        if self._callbacks > CALLBACKS_MAX:
            self.end()
        if deadline_s is None:
            self.clocks.advance(quantized(max(self.cluster.sim.now, self.clocks.now_s)) + QUANTUM_S)
        else:
            self.clocks.advance_to_deadline(node, deadline_s)
        # A message that is about to be handled is neither in flight nor at its node.
        if self.spec.is_timed and not self.reads_messages:
            self.check_state()
        return not self.is_over

    def _end_slice(self) -> None:
        self.cluster.sim.client().loop.call_soon(self._slice_ended.set)

    def end(self) -> None:
        super().end()
        self._end_slice()

    # when the properties apply

    def is_transient(self) -> bool:
        # On lossy channels, a search takes a crash and its restart as one step.
        are_up = len(self.cluster.running_instances()) == len(self.config.names)
        is_restarting = self.spec.channels == "lossy" and self.spec.restarts and not are_up
        return is_restarting or super().is_transient()

    def check_effects(self) -> None:
        if not self._monitor.checks_only_at_end:
            super().check_effects()

    def _check_end(self) -> None:
        """Check what must be true if nothing is left to happen but the passing of time."""
        waiting = [operation for operation in self.cluster.history if not operation.finished]
        is_pausing = sum(not task.done() for task in self._tasks) > len(waiting)
        if self.is_over or is_pausing or not self.is_quiescent():
            return
        self._await_goal()
        self.fail_open_goal()
        if self.is_over or self.has_faults or not self._monitor.checks_end:
            return
        if self._monitor.checks_requests and waiting:
            self.fail_unanswered(waiting[0].kind)
        else:
            self.apply_check(self._monitor)

    def _await_goal(self) -> None:
        """Let time pass without events, until the goal is true. Invariants apply meanwhile."""
        idle_since_s = self.clocks.now_s
        self.await_goals()
        for seconds in WAITS_S if self.spec.is_timed else ():
            if self.spec.eventually is not None and self.open_goal is None:
                return
            self.clocks.advance(idle_since_s + quantized(seconds))
            self.check_state()


class _DriftingNodes(SteeredNodes):
    """The nodes of ``run``: their timers follow their drifting clocks, and they ignore events once the run is over."""

    def __init__(self, run: ClusterRun) -> None:
        super().__init__()
        self._run = run
        self._is_at_deadline = False
        self._indexes = {name: index for index, name in enumerate(run.config.names)}

    def read_clock(self, node: str) -> float:
        if self._is_at_deadline:  # Only a callback that looks sees that its timer is late, so the others stay on time.
            self._is_at_deadline = False
            self._run.clocks.step_past_deadline()
        return self._run.clocks.values_s[self._indexes[node]]

    def delay_timer(self, node: str, name: Hashable, setting: TimerSetting) -> float:
        if name == ROUND_TIMER or not setting.seconds:
            return setting.seconds
        self._run.durations_s.add(float(f"{setting.seconds:.1g}"))
        due_s = self._run.clocks.time_of(self._indexes[node], setting.clock_s + setting.seconds)
        return max(due_s - setting.set_s, 0.0)

    def create_core(self, program: Runnable, node: str, peers: tuple[str, ...], start: StartArguments) -> Core:
        self.cluster.sim.node(node).disk.sync_s = None  # Saves take no time.
        if start["life"] > 1:
            self._run.admit_callback(self._indexes[node])
        return super().create_core(program, node, peers, start)

    def handle(self, node: str, event: str, handler: Callable[..., list[Action]], *args: Any) -> list[Action]:
        index = self._indexes[node]
        if event in ("message", "request") and not self._run.admit_callback(index):
            return []
        if event == "timer" and not self._admit_timer(node, args[0]):
            return []
        actions = handler(*args)
        self._is_at_deadline = False
        return [action for action in actions if not self._is_cut(index, action)]

    def _admit_timer(self, node: str, name: Hashable) -> bool:
        run = self._run
        index = self._indexes[node]
        setting = self.timers.get((node, name))
        if setting is None or name == ROUND_TIMER or not setting.seconds:  # these use no budget, and take no time
            return run.admit_callback(index, 0.0)
        if not run.admit_callback(index, deadline_after(setting.clock_s, setting.seconds)):
            return False
        run.timeouts[node] += 1
        self._is_at_deadline = True
        return True

    def _is_cut(self, sender: int, action: Action) -> bool:
        return isinstance(action, Send) and not self._run.steering.connects(sender, self._indexes[action.to])
