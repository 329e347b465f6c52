"""Continues a random execution without further faults, to see whether the protocol makes progress.

The continuation is fair in the sense of :mod:`gostore.explore.liveness.fair_model`: crashed nodes restart unless their
crashes are final, every message arrives, and timers expire in the order of their deadlines. One finite run can only
raise a suspicion. The model then has to confirm that the reply, the delivery or the goal never comes.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from operator import itemgetter
from random import Random
from typing import Final, NamedTuple

from gostore.check.predicates import EVENTUALLY_ALWAYS, Predicate, argument_of, satisfies
from gostore.explore.model.step import StepKind
from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.execution import PRUNED, RESULT, Execution, Move, move_of
from gostore.explore.sampling.scheduler import SEED_BITS
from gostore.explore.walk import TokenStep

LASTING_STEPS_PER_NODE: Final = 10
"""The number of steps, per node, for which a goal of ``eventually_always`` must have been true."""


class Moment(NamedTuple):
    """A state of an execution: the ``steps`` that lead to it, and the packets that are then ``in_flight``."""

    steps: Sequence[TokenStep]
    in_flight: Sequence[Packet]


class Healing:
    """The fault-free continuation of ``execution``, which watches the ``goals``. ``seed`` decides its choices.

    ``first`` is the moment at which it begins. ``is_idle`` says that nothing is left to happen. ``active_steps`` counts
    the steps of the execution up to the latest request, restart, result, random draw or reading of a clock.
    The clients send at most so many further ``requests``.
    """

    def __init__(self, execution: Execution, goals: Sequence[Predicate], seed: int, requests: float = math.inf) -> None:
        self._requests_max = execution.requests + requests
        self.execution = execution
        self.seed = seed
        self.is_idle = False
        self.active_steps = len(execution.steps)
        self.first_move = len(execution.moves)
        self.first = Moment(execution.steps[:], execution.channels.in_flight[:])
        self._quiet_steps: int | None = None
        """The number of steps up to the latest state within the bounds in which no message was in flight."""
        self._settled_steps: int | None = None
        """The same for the first such state after the ``active_steps``."""
        self._rng = Random(seed)
        self._is_in_order = self._rng.random() < 0.5
        self._rules = execution.system.rules
        self._false_at = dict.fromkeys(goals, len(execution.steps))
        """The latest step after which each goal was false. A goal of ``eventually`` is removed once it is true."""
        self._false = set(goals)

    @property
    def last(self) -> Moment:
        """The latest moment within the bounds at which no message was in flight, or else the first one."""
        return self.first if self._quiet_steps is None else Moment(self.execution.steps[: self._quiet_steps], ())

    @property
    def settled(self) -> Moment:
        """The first moment like :attr:`last` that follows the ``active_steps``, or else the last one."""
        return self.last if self._settled_steps is None else Moment(self.execution.steps[: self._settled_steps], ())

    def beginning(self) -> list[TokenStep]:
        """Return the steps up to the last request or fault, and enough further ones to show what follows."""
        steps = self.execution.steps
        ends = [end for end, step in enumerate(steps, 1) if step[0] in (StepKind.REQUEST, StepKind.RESTART)]
        return steps[: max([len(self.first.steps), *ends]) + LASTING_STEPS_PER_NODE * self._rules.count]

    def run(self, steps: int) -> None:
        """Take up to so many further ``steps``, until nothing is missing any more."""
        execution = self.execution
        end = len(execution.steps) + steps
        self._leave_pruned_state()
        while execution.ending is None:
            clock_reads = execution.system.clock_reads
            self._evaluate_goals()
            if execution.down and execution.channels.has_silent_losses and self._rules.has_final_crashes:
                execution.channels.drop_to(execution.down)
            if not execution.channels.in_flight and execution.steps_in_bounds is None:
                self._quiet_steps = len(execution.steps)
                self._settled_steps = self._settled_steps or self._quiet_steps
            if len(execution.steps) >= end or self._has_healed():
                return
            if (move := self._next_move()) is None:
                self.is_idle = True
                return
            if not execution.take(move):  # A timer that is due may need more than the budget.
                if execution.steps_in_bounds is not None:
                    return
                execution.lift_bounds()
            elif self._was_active(move) or execution.system.clock_reads > clock_reads:
                self.active_steps = len(execution.steps)
                self._settled_steps = None
            self._leave_pruned_state()

    def _was_active(self, move: Move) -> bool:
        """Return whether ``move``, which is the latest one, has done more than a retransmission or a heartbeat does."""
        _, _, _, _, *draws = self.execution.steps[-1]
        return move.kind in (StepKind.REQUEST, StepKind.RESTART) or RESULT in self.execution.outputs or bool(draws)

    def _leave_pruned_state(self) -> None:
        if self.execution.ending == PRUNED:
            self.execution.lift_bounds()

    def missed_goals(self) -> list[Predicate]:
        """Return the goals that have not become true, or that must last and have been false lately."""
        if self.execution.ending is not None:
            return []
        return [goal for goal in self._false_at if goal in self._false or not (self.is_idle or self._has_lasted(goal))]

    def missing_output(self) -> str:
        """Describe a reply or a delivery that the check still expects, or return ""."""
        return self._rules.clients.unmet(self.execution.clients) if self.execution.ending is None else ""

    def _has_lasted(self, goal: Predicate) -> bool:
        return len(self.execution.steps) - self._false_at[goal] > LASTING_STEPS_PER_NODE * self._rules.count

    def _ready_clients(self) -> list[tuple[int, int]]:
        return self.execution.ready_clients() if self.execution.requests < self._requests_max else []

    def _has_healed(self) -> bool:
        execution = self.execution
        if self.missed_goals() or self._ready_clients():
            return False
        clients = self._rules.clients
        is_waiting = len(clients.waiting(execution.clients)) > len(clients.states[execution.clients].lost)
        return not (is_waiting or execution.channels.in_flight or execution.needs_round() or self.missing_output())

    def _evaluate_goals(self) -> None:
        execution = self.execution
        if not self._false_at or (execution.down and not self._rules.has_final_crashes):
            return
        objects = execution.system.nodes.objects()
        messages = execution.messages()
        for goal in list(self._false_at):
            if not satisfies(argument_of(goal), goal, objects, execution.system.names, messages):
                self._false.add(goal)
                self._false_at[goal] = len(execution.steps)
            elif argument_of(goal) == EVENTUALLY_ALWAYS:
                self._false.discard(goal)
            else:
                del self._false_at[goal]

    def _next_move(self) -> Move | None:
        execution = self.execution
        channels = execution.channels
        rng = self._rng
        seed = rng.getrandbits(SEED_BITS)
        if execution.down and not self._rules.has_final_crashes:
            return Move(StepKind.RESTART, execution.down[0], None, seed)
        ready = self._ready_clients()
        is_busy = bool(channels.in_flight) or execution.needs_round()
        if ready and (not is_busy or rng.random() < 0.3):
            return Move(StepKind.REQUEST, *rng.choice(ready), seed)
        if execution.needs_round():
            return Move(StepKind.ROUND, 0, None, seed)
        if is_busy:
            packet = channels.in_flight[0] if self._is_in_order else rng.choice(channels.in_flight)
            return move_of(StepKind.LOSE if packet.to in execution.down else StepKind.MESSAGE, packet, seed)
        return self._expiry(seed)

    def _expiry(self, seed: int) -> Move | None:
        execution = self.execution
        nodes = range(self._rules.count)
        if execution.lacks_timer_budget():
            execution.lift_bounds()
        if not (expiries := execution.expiries(nodes)):
            return None
        if execution.system.aligns_clocks and execution.system.clock_reads:
            # A clock advances only with its node's timers, so a late timer would otherwise leave it behind for ever.
            expiries = [(execution.timers[node].pending[name].deadline_s, node, name) for _, node, name in expiries]
        _, node, name = min(expiries, key=itemgetter(0))
        return Move(StepKind.TIMER, node, name, seed)
