"""Returns to an earlier step of a simulated protocol by running it again.

Theory of operation. A run is determined by its seed and its interventions
(:mod:`gostore.sim.protocol.intervention_log`). A :class:`Rerun` is a second cluster with the same arguments, to which
the interventions are applied at their times. At any step it is a complete simulation, so without the remaining
interventions it continues as a new run. A rerun calls none of the user's timing functions and invariants, but reads
their results from the first run's logs.

Something that is not logged, such as a change to a node's object, would make the two runs differ. A :class:`StepIndex`
therefore first repeats the whole run, and refuses it unless it ends in the same state.
"""

from __future__ import annotations

import contextlib
import math
from bisect import bisect_left, bisect_right
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final

from gostore.clusters.protocol_cluster import PRINTED_MAX
from gostore.common.errors import BadRequest, GoStoreError, NotSupported
from gostore.common.user_arguments import is_exact_int
from gostore.common.usercode.runtime.silencing import silenced
from gostore.protocol.state_outline import fields_in
from gostore.protocol.values import unpack
from gostore.sim.machines.duration_log import ENTRIES_MAX, DurationLog
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.control import ProtocolControl
from gostore.sim.protocol.intervention_log import INTERVENTIONS_MAX, NODES_MAX, STEPS_MAX, Intervention
from gostore.sim.protocol.invariant_log import InvariantOutcome

CALLBACKS_MAX: Final = 20 * STEPS_MAX
_CLUSTER_METHODS: Final = ("add_node", "remove_node")
_LINK_METHODS: Final = ("fail_link", "restore_link", "add_link")


class Rerun(ProtocolControl):
    """Starts ``cluster``, and applies the interventions while it advances, at most until ``end_s``.

    ``first_run`` is the cluster whose run is repeated, or None if ``cluster`` has other code.
    """

    def __init__(
        self,
        cluster: SimProtocolCluster,
        interventions: Iterable[Intervention],
        end_s: float,
        first_run: SimProtocolCluster | None = None,
    ) -> None:
        super().__init__(cluster)
        self._first_run = first_run
        self.end_s = end_s
        self._pending = deque(interventions)
        cluster.printed = PRINTED_MAX
        if first_run is not None:
            cluster.model_watch.may_warn = False  # the first run has done so
            cluster.request_ids.connections = dict(first_run.request_ids.connections)
        self.listen_to_reasons()  # a run is repeated only for a viewer
        with self._repeating():
            cluster.start_sync()
        self._counted = {name: counters.callbacks for name, counters in cluster.interventions.counters.items()}
        self.steps = sum(self._counted.values())
        self._left_at = self._scheduler.count

    @property
    def was_used(self) -> bool:
        """Whether other code has advanced the cluster, which then no longer follows the first run."""
        return self._scheduler.count != self._left_at

    @property
    def has_interventions(self) -> bool:
        """Whether a request or a fault of the first run is still to come."""
        return bool(self._pending)

    def invariants(self) -> list[InvariantOutcome]:
        """Return what the first run's invariants have found at this step."""
        logged = [] if self._first_run is None else self._first_run.invariant_log.outcomes_at(self.steps)
        return logged + super().invariants()

    def begin_branch(self) -> None:
        """Give the cluster the first run's invariants, so that it can continue as a new run."""
        if self._first_run is not None and self._first_run.invariants:
            self.cluster.invariant_log.adopt_past(self._first_run.invariant_log, self.steps)
            self.cluster.always(self._first_run.invariants)

    @contextlib.contextmanager
    def _repeating(self) -> Iterator[None]:
        logged = None if self._first_run is None else self._first_run.interventions.durations
        with silenced(), self.cluster.interventions.durations.repeating(logged):
            yield

    def advance(self, seconds: float, until: Callable[[], bool] | None = None) -> None:
        self.run_to(min(self.now_s + seconds, self.end_s), until or (lambda: False))

    def run_to_step(self, step: int) -> None:
        """Stop right after a step, before the interventions that follow it."""
        self.run_to(self.end_s, lambda: self.steps >= step)

    def run_to_fault_or_step(self, step: int) -> bool:
        """Stop right after the next intervention that is no request, or after a step. Return whether one was left."""
        before = self.steps

        def is_done() -> bool:
            return self.steps >= max(step, before + 1)

        with self.lock, self._repeating():
            while self._pending and self._approach(self._pending[0], is_done):
                intervention = self._pending.popleft()
                self._apply(intervention, is_done)
                if intervention.kind != "ask":
                    return True
            self._drive(self.end_s, is_done)
        return self.steps > before

    def run_to(self, time_s: float, is_done: Callable[[], bool]) -> None:
        """Advance to ``time_s``, or until ``is_done()``, which is called after every callback."""
        with self.lock, self._repeating():
            while self._pending and self._pending[0].time_s <= time_s:
                if not self._approach(self._pending[0], is_done):
                    return
                self._apply(self._pending.popleft(), is_done)
            self._drive(time_s, is_done)

    def _approach(self, intervention: Intervention, is_done: Callable[[], bool]) -> bool:
        """Advance to the moment of an intervention. Return False if ``is_done()`` came first."""
        self._drive(math.nextafter(intervention.time_s, -math.inf), is_done)
        if not is_done():
            self._scheduler.now = max(self.now_s, intervention.time_s)
            self._drive(self.now_s, lambda: is_done() or self.steps >= intervention.step)
        return not is_done()

    def _drive(self, time_s: float, is_done: Callable[[], bool]) -> None:
        counters = self.cluster.interventions.counters

        def count_and_check() -> bool:
            loop = self._scheduler.current
            if loop is not None and (name := loop.host.name) in counters:
                self.steps += counters[name].callbacks - self._counted.get(name, 0)
                self._counted[name] = counters[name].callbacks
            return is_done()

        self._run_scheduler(time_s, CALLBACKS_MAX, count_and_check)
        self._left_at = self._scheduler.count

    def _apply(self, intervention: Intervention, is_done: Callable[[], bool]) -> None:
        cluster = self.cluster
        _, _, kind, arguments = intervention
        if kind == "drop":
            with contextlib.suppress(GoStoreError):  # the runs differ, which their comparison reports
                self.drop(arguments["message"])
        elif kind == "expire":
            self._fire(arguments["node"], arguments["timer"])
        else:
            logged = len(cluster.interventions.entries)
            task = cluster.sim.client().spawn(_perform(cluster, kind, dict(arguments)), name=kind)
            self._drive(self.now_s, lambda: is_done() or task.done() or len(cluster.interventions.entries) > logged)


_UNSENDABLE: Final = object()
"""Stands for arguments that could not be serialized, so that the request fails again."""


async def _perform(cluster: SimProtocolCluster, kind: str, arguments: dict[str, Any]) -> None:
    with contextlib.suppress(GoStoreError):  # the caller in the first run got this error
        if kind == "ask":
            data = arguments.pop("args")
            args = [_UNSENDABLE] if data is None else unpack(data, cluster.classes)
            await cluster.ask(arguments.pop("node"), arguments.pop("kind"), *args, **arguments)
        elif kind in _CLUSTER_METHODS:
            await getattr(cluster, kind)(arguments.pop("node"), **arguments)
        elif kind == "set_graph":
            await cluster.set_graph(arguments["graph"])
        elif kind == "join":
            await cluster.repeat_join(arguments)
        elif kind in _LINK_METHODS:
            await getattr(cluster, kind)(arguments["source"], arguments["target"], **arguments.get("attributes", {}))
        elif kind == "heal" and arguments:
            healed = arguments["fault"], arguments["of"]
            for fault in [one for one in cluster.faults.active if (one.kind, one.arguments) == healed][:1]:
                await cluster.faults.heal(fault)
        else:
            await getattr(cluster.faults, kind)(*arguments.pop("groups", ()), **arguments)


class StepIndex:
    """The steps of a run so far, to which a :class:`Rerun` can return.

    ``duplicate`` creates the second cluster. Raises :class:`NotSupported` if the run is too long or does not repeat.
    """

    def __init__(self, cluster: SimProtocolCluster, duplicate: Callable[[], SimProtocolCluster]) -> None:
        self.last = cluster.interventions.count_steps()
        if not can_rerun(cluster):
            raise NotSupported(
                f"going back is limited to {STEPS_MAX:,} steps, {NODES_MAX:,} nodes, {INTERVENTIONS_MAX:,} requests "
                f"and faults, and {ENTRIES_MAX:,} calls of timing functions; simulate a shorter run with the same seed"
            )
        self._cluster = cluster
        self._duplicate = duplicate
        self._end_s = cluster.sim.now
        self._interventions = list(cluster.interventions.entries)
        self._times: dict[int, float] = {}
        repeated = self.repeat()
        has_objects = not cluster.sim.scheduler.dead
        is_same = _outcome(repeated, has_objects) == _outcome(cluster, has_objects)
        discard(repeated)
        if not is_same:
            raise NotSupported(
                "this run does not repeat from its seed, requests and faults, for example because a cell has changed "
                "a node's object; use the debugger to look back"
            )
        self.steps = list(self._times)
        """In ascending order. Some numbers are missing, because a node takes its turn in a round without a stop."""

    def rerun(self) -> Rerun:
        """Return the run at its first step."""
        return Rerun(self._duplicate(), self._interventions, self._end_s, self._cluster)

    def repeat(self) -> SimProtocolCluster:
        """Return a second cluster that has made the whole run."""
        rerun = self.rerun()
        log = rerun.cluster.interventions

        def note_step() -> bool:
            self._times.setdefault(rerun.steps, rerun.now_s)
            return rerun.steps > self.last or (
                rerun.steps == self.last and len(log.entries) >= len(self._interventions)
            )

        rerun.run_to(self._end_s, note_step)
        return rerun.cluster

    def step_at(self, time_s: float) -> int:
        """Return the last step up to a time, or else the first."""
        return self.steps[max(bisect_right(self.steps, time_s, key=self._times.__getitem__) - 1, 0)]

    def position_of(self, step: int) -> tuple[float, int]:
        """Return the time of a step, and the number of steps and interventions up to it. Raises :class:`BadRequest`."""
        if not is_exact_int(step, at_least=0, at_most=self.last):
            raise BadRequest(f"step must be an integer from 0 to {self.last:,}, got {step!r:.40}")
        step = self.steps[bisect_left(self.steps, step)]
        time_s = self._times[step]
        return time_s, step + sum(one.time_s <= time_s and one.step < step for one in self._interventions)

    def count_faults(self) -> int:
        """Return the number of interventions other than requests."""
        return sum(intervention.kind != "ask" for intervention in self._interventions)

    def fault_steps(self) -> set[int]:
        """Return the steps after which an intervention other than a request follows."""
        return {intervention.step for intervention in self._interventions if intervention.kind != "ask"}

    def step_from(self, step: int, distance: int) -> int | None:
        """Return the step that is ``distance`` stops after ``step``, or None if that is beyond the last."""
        index = max(bisect_right(self.steps, step) - 1 + distance, 0)
        return self.steps[index] if index < len(self.steps) else None

    @property
    def ends_with_intervention(self) -> bool:
        """Whether the present differs from the moment after the last step, as it does when a message was dropped."""
        last_s = self._times[self.last]
        return any(one.step == self.last or one.time_s > last_s for one in self._interventions[-1:])


def can_rerun(cluster: SimProtocolCluster) -> bool:
    """Return whether a run is within the limits of :class:`StepIndex`. The replay of a recording has no seed."""
    log = cluster.interventions
    return type(cluster) is SimProtocolCluster and log.is_complete and log.count_steps() <= STEPS_MAX


def discard(cluster: Any) -> None:
    """Stop a cluster that the user has not created, without reporting its nodes' exceptions again."""
    _ = cluster.failures
    if not isinstance(cluster, SimProtocolCluster):
        cluster.stop_sync()
        return
    # Stopping runs the callbacks that are due, which must not reach the user's timing functions either.
    with cluster.interventions.durations.repeating(DurationLog()):
        cluster.stop_sync()


def _outcome(cluster: SimProtocolCluster, has_objects: bool) -> list[Any]:
    """Return the nodes' statistics, which include the sums of their messages' sizes and delays, and their states."""
    apps = cluster.running_instances() if has_objects else {}
    statistics = [counters.statistics() for counters in cluster.interventions.counters.values()]
    return [statistics, {name: fields_in(app, ()) for name, app in apps.items()}]
