"""A seeded discrete-event simulation of a specification's scenario, whose steps are those of the model.

It uses none of the abstractions of a search: draws and clock readings are plain numbers, timers have exact deadlines,
and each loss is a step. It serves as the second opinion, as the random mode for time and for predicates on messages,
and to confirm a cycle over zones.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from itertools import count
from random import Random
from typing import Final, Self

from gostore.explore.model.durations import longest, shortest
from gostore.explore.model.global_state import GlobalState, Rules, Step, opening_of
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Event, Outcome
from gostore.explore.timing.exact_time import ExactTime

QUANTUM_S: Final = 2.0**-20
"""Times are multiples of this, so that adding whole seconds to a reading, even to ``time.time()``, is exact."""

LATENCY_S: Final = 0.001
"""The greatest delay of a message that is not slow."""

OBSERVATIONS: Final = 4
"""The number of waits without an event, after which a property that reads a clock may have another result."""


@dataclass(frozen=True, slots=True)
class Conditions:
    """The faults of one simulation. The defaults are a fast network without any.

    A pause or a slow message takes up to ``scale_s``. ``slow``, ``loss`` and ``duplication`` are probabilities for each
    message. From ``isolated_from_s`` on, the messages of the node ``isolated`` are lost, or as slow as they may be.
    """

    scale_s: float = LATENCY_S
    slow: float = 0.0
    loss: float = 0.0
    duplication: float = 0.0
    isolated: int | None = None
    isolated_from_s: float = 0.0
    has_drift: bool = False

    @classmethod
    def drawn(cls, rng: Random, nodes: int, durations_s: Sequence[float], *, isolates: bool) -> Self:
        """Draw conditions whose scale is mostly near one of the protocol's ``durations_s``."""
        if durations_s and rng.random() < 0.8:
            scale_s = rng.choice(durations_s) * rng.choice((0.3, 1.5, 3.0))
        else:
            scale_s = 10 ** rng.uniform(-2, rng.choice((2, 4, 9)))
        return cls(
            scale_s,
            slow=rng.choice((0.0, 0.3, 0.8)),
            loss=rng.choice((0.0, 0.0, 0.3)),
            duplication=rng.choice((0.0, 0.3)),
            isolated=rng.randrange(nodes) if isolates else None,
            isolated_from_s=scale_s * rng.random(),
            has_drift=True,
        )


class SimulatedRun:
    """One run of ``rules`` from ``state``, or from the start. ``steps`` leads to the latest ``state``.

    The run ends at the first timer for which the budget of ``rules`` has no room.
    """

    def __init__(self, rules: Rules, rng: Random, conditions: Conditions, state: GlobalState | None = None) -> None:
        self.steps: list[Step] = []
        self.state = rules.first() if state is None else state
        self.is_idle = False
        """Whether the run has ended because nothing is left to happen."""
        self._rules, self._rng, self._conditions = rules, rng, conditions
        self._is_from_start = state is None
        self._timing = rules.timing if isinstance(rules.timing, ExactTime) else None
        drift = self._timing.drift if self._timing and conditions.has_drift else 0
        self._rates = [1 + drift * rng.choice((-0.99, 0.99, rng.uniform(-0.99, 0.99))) for _ in range(rules.count)]
        self._now_s = self._first_s = self.state.time.now_s if self._timing else 0.0
        self._clocks_s = self._first_clocks_s = self.state.time.clocks_s if self._timing else (0.0,) * rules.count
        self._deadlines_s: dict[tuple[int, Hashable], float] = {}
        self._agenda: list[tuple[float, int, Step]] = []
        """A heap of the planned steps other than timers, by time and then by the order of planning."""
        self._serials = count()
        self._arrivals_s: dict[tuple[int, int], float] = {}
        self._planned: set[Step] = set()

    @property
    def is_calm(self) -> bool:
        """Whether no message was lost or duplicated, as the definition of a deadlock requires."""
        return all(step.kind not in (StepKind.LOSE, StepKind.DOUBLE) for step in self.steps)

    def states(self) -> Iterator[GlobalState]:
        """Yield the first state, and the one after each step. Raises :class:`ViolationFound`."""
        self._begin()
        yield self.state
        for step in self._timed_steps() if self._rules.rounds is None else self._round_steps():
            if self._rules.prunes(self.state) or (self._timing and not self._timing.is_punctual(self.state, step)):
                return
            self._take(step)
            yield self.state

    def _begin(self) -> None:
        rules = self._rules
        drawing = [node for node, one in enumerate(rules.first_starts() if self._is_from_start else ()) if one.draws]
        starts = [
            Step(StepKind.START, node, draws=rules.nodes.draw(-1 - node, Event("start"), self._rng)) for node in drawing
        ]
        for step in opening_of(starts):
            self.steps.append(step)
            self.state = rules.after(self.state, step)
        for node, number in enumerate(self.state.nodes):
            self._deadlines_s |= {(node, name): left_s for name, left_s in rules.nodes.states[number].timers}
        if self._timing is not None:
            self._deadlines_s = {deadline[:2]: deadline.latest_s for deadline in self.state.time.deadlines}
        for message in rules.in_flight(self.state):
            self._send(message, may_be_slow=self._is_from_start)
        for _ in range(self.state.left.crashes):
            self._plan(Step(StepKind.CRASH, self._rng.randrange(rules.count)), 2 * self._pause_s())
        for number in range(OBSERVATIONS if self._timing and rules.nodes.reads_clock else 0):
            self._plan(Step(StepKind.WAIT, 0), (number + self._rng.random()) * self._conditions.scale_s)

    # planning

    def _pause_s(self) -> float:
        return self._rng.random() * self._rng.choice((5 * LATENCY_S, *[self._conditions.scale_s] * 2))

    def _plan(self, step: Step, after_s: float) -> None:
        heapq.heappush(self._agenda, (self._now_s + after_s, next(self._serials), step))

    def _send(self, message: int, *, may_be_slow: bool = True) -> None:
        rng, conditions, network = self._rng, self._conditions, self._rules.network
        sender, to = self._rules.nodes.messages[message][:2]
        is_cut = conditions.isolated in (sender, to) and sender != to and self._now_s >= conditions.isolated_from_s
        if network.is_lossy and (is_cut or rng.random() < conditions.loss):
            self._plan(Step(StepKind.LOSE, to, message), 0.0)
            return
        delays_s = [rng.random() * LATENCY_S * may_be_slow]
        if may_be_slow and (is_cut or rng.random() < conditions.slow):
            delays_s = [conditions.scale_s * (100 if is_cut else rng.random())]
        if network.is_lossy and rng.random() < conditions.duplication:
            delays_s.append(delays_s[0] + self._pause_s())
        longest_s = 0.99 * ((self._timing and self._timing.max_delay_s) or math.inf)
        for kind, delay_s in zip((StepKind.DOUBLE, StepKind.MESSAGE)[-len(delays_s) :], delays_s, strict=True):
            arrival_s = self._now_s + min(delay_s, longest_s)
            if network is Network.FIFO:
                arrival_s = self._arrivals_s[sender, to] = max(arrival_s, self._arrivals_s.get((sender, to), 0.0))
            heapq.heappush(self._agenda, (arrival_s, next(self._serials), Step(kind, to, message)))

    def _plan_requests_and_restarts(self) -> None:
        clients, state = self._rules.clients, self.state
        steps = [Step(StepKind.RESTART, node) for node in range(self._rules.count) if not self._is_up(node)]
        for client in clients.can_ask(state.clients):
            node = clients.next_request(state.clients, client).node
            if self._is_up(node):
                steps.append(Step(StepKind.REQUEST, node, client))
        for step in steps:
            if step not in self._planned:
                self._planned.add(step)
                self._plan(step, self._pause_s())

    def _is_up(self, node: int) -> bool:
        return self._rules.nodes.states[self.state.nodes[node]].is_up

    # choosing steps

    def _round_steps(self) -> Iterator[Step]:
        """Yield random steps. Synchronous rounds have no time."""
        while steps := list(self._rules.steps(self.state)):
            weights = [0.05 if step.kind == StepKind.CRASH or step.cut else 1 for step in steps]
            yield self._rng.choices(steps, weights)[0]

    def _timed_steps(self) -> Iterator[Step]:
        while True:  # Each round takes a step, or shortens the agenda.
            self._plan_requests_and_restarts()
            planned_s = _quantized(max(self._agenda[0][0], self._now_s)) + QUANTUM_S if self._agenda else math.inf
            due_s, timer = min(self._expiries(), key=lambda expiry: expiry[0], default=(math.inf, None))
            if timer is not None and due_s <= planned_s:
                yield from self._wait_until(due_s, timer)
                if timer not in self._rules.expiries(self.state, timer.node):
                    return
                yield timer
            elif not self._agenda:
                self.is_idle = True
                return
            elif (step := self._adapted(heapq.heappop(self._agenda)[2])) is not None:
                yield from self._wait_until(planned_s, step)
                if step.kind != StepKind.WAIT:
                    yield step

    def _expiries(self) -> Iterator[tuple[float, Step]]:
        for node, number in enumerate(self.state.nodes):
            own = self._rules.nodes.states[number]
            for name in (own.timers[index][0] for index in own.due()):
                seconds = (self._deadlines_s[node, name] - self._first_clocks_s[node]) / self._rates[node]
                yield self._first_s + seconds, Step(StepKind.TIMER, node, name)

    def _adapted(self, step: Step) -> Step | None:
        """Return what becomes of a planned step in the present state, or None if it does not happen."""
        self._planned.discard(step)
        is_up, left = self._is_up(step.node), self.state.left
        match step.kind:
            case StepKind.MESSAGE if not is_up:
                return step._replace(kind=StepKind.LOSE)
            case StepKind.REQUEST | StepKind.DOUBLE | StepKind.CRASH if not is_up:
                return None
            case StepKind.DOUBLE if not left.doubles:
                return None
            case StepKind.CRASH if not left.crashes:
                return None
            case StepKind.CRASH if self._timing is None and self._rules.network.is_lossy:
                return step._replace(kind=StepKind.RESTART)
        return step

    def _wait_until(self, time_s: float, step: Step) -> Iterator[Step]:
        if time_s <= self._now_s:
            return
        clocks_s = []
        for first_s, rate, latest_s in zip(self._first_clocks_s, self._rates, self._clocks_s, strict=True):
            clock_s = first_s + rate * (time_s - self._first_s)
            clocks_s.append(clock_s if rate == 1 else max(_quantized(clock_s), latest_s + QUANTUM_S / 4))
        if step.kind == StepKind.TIMER:
            clocks_s[step.node] = max(self._deadlines_s[step.node, step.what], self._clocks_s[step.node])
        self._now_s, self._clocks_s = time_s, tuple(clocks_s)
        if self._timing is not None:
            yield Step(StepKind.WAIT, 0, (time_s, *clocks_s))

    # taking steps

    def _take(self, step: Step) -> None:
        rules, before, rng = self._rules, self.state, self._rng
        if step.kind not in (StepKind.WAIT, StepKind.LOSE, StepKind.CRASH) and rules.rounds is None:
            step = step._replace(draws=rules.nodes.draw(before.nodes[step.node], rules.event(before, step), rng))
            cuts = list(rules.cuts(rules.outcome(before, step), before.left.crashes))
            if cuts and step.kind != StepKind.RESTART and rng.random() < 0.2:
                step = step._replace(cut=rng.choice(cuts))
        self.steps.append(step)
        self.state = rules.after(before, step)
        for outcome in rules.effects(before, step):
            self._plan_effects(step.node, outcome)

    def _plan_effects(self, node: int, outcome: Outcome) -> None:
        for name, seconds in outcome.timers_set:
            self._deadlines_s[node, name] = self._clocks_s[node] + self._rng.uniform(
                shortest(seconds), longest(seconds)
            )
        for message in self._rules.travelling(outcome.sent):
            self._send(message)


def _quantized(seconds: float) -> float:
    return math.floor(seconds / QUANTUM_S) * QUANTUM_S


class SeededRuns:
    """Creates the runs of ``rules``. Later runs adapt their delays to the timers that earlier ones have set."""

    def __init__(self, rules: Rules) -> None:
        rules.first()  # This sets the first timers, or raises ViolationFound.
        self._rules = rules
        self._durations_s: set[float] = set()
        self._scanned = 0
        self._count = 0

    def next_run(self, rng: Random) -> SimulatedRun:
        """Return a run that has not begun. Every second one isolates a node."""
        states = self._rules.nodes.states
        for state in states[self._scanned :]:
            self._durations_s.update(float(f"{row[0]:.1g}") for row in state.bounds[-1:] if row[0])
        self._scanned, self._count = len(states), self._count + 1
        conditions = Conditions.drawn(rng, self._rules.count, sorted(self._durations_s), isolates=not self._count % 2)
        return SimulatedRun(self._rules, rng, conditions)
