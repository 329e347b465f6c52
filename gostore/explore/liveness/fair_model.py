"""The transition system after faults have stopped, which encodes the fairness assumption of ``eventually``.

The assumption is eventual synchrony (Dwork, Lynch and Stockmeyer: "Consensus in the presence of partial synchrony",
1988). No message is lost or duplicated, no node crashes, and any number of timers may expire.

* Deliveries, restarts and the clients' remaining requests are *urgent*. They happen in any order, but before any timer.
* The timers of all nodes expire in the order of their deadlines. :mod:`gostore.explore.model.timer_order` keeps this
  order as it does for one node. Nothing is known about timers that different nodes set before the faults stopped.
* If deliveries can lead back to the same state while the goal is false, they would keep the timers waiting for ever.
  Timers may expire in such a state too.
* An execution is *fair* if no message, request or timer stays pending for ever (weak fairness).
"""

from __future__ import annotations

import math
from collections.abc import Hashable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from gostore.check.predicates import EVENTUALLY_ALWAYS, Predicate, argument_of, reads_messages, satisfies
from gostore.explore.model.continuation import Continuations, FairState, reachable
from gostore.explore.model.global_state import Rules, Step, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.explore.model.timer_order import TimerBounds, after_expiry, may_expire, with_timer, without_timer
from gostore.explore.model.transitions import Outcome

WAITS_S: Final = (0.0, *(10.0**power for power in range(-3, 11)))

Timer = tuple[int, Hashable]
"""The index of a node and the name of one of its timers."""


class FairModel(Continuations):
    """The steps of ``rules`` that remain once faults stop, and the states in which the user's ``goal`` is true.

    ``has_seen_false`` says that the goal was false in a state in which all nodes are up. ``is_exact`` turns false if a
    limit has left it open whether a timer may expire in some state. ``must_last`` says that the goal must stay true.
    """

    def __init__(self, rules: Rules, goal: Predicate) -> None:
        super().__init__(rules)
        self.has_seen_false = False
        self.is_exact = True
        self.must_last = argument_of(goal) == EVENTUALLY_ALWAYS
        self._goal = goal
        self.reads_messages = reads_messages(goal)
        self._results: dict[Hashable, bool] = {}
        self._orders: list[tuple[tuple[Timer, ...], TimerBounds]] = []
        self._order_numbers: dict[tuple[tuple[Timer, ...], TimerBounds], int] = {}
        self._next_orders: dict[tuple[int, Outcome], int] = {}
        self._circulates: dict[tuple[object, ...], bool] = {}

    def state(self, nodes: Sequence[int], clients: int, in_flight: Iterable[int]) -> FairState:
        """Return the state in which faults stop with these nodes, clients and messages."""
        states = [self._transitions.states[number] for number in nodes]
        timers = tuple((state.node, name) for state in states for name, _ in state.timers)
        bounds: list[tuple[float, ...]] = []
        for state in states:
            unrelated = (math.inf,) * (len(timers) - len(bounds) - len(state.bounds))
            bounds += [row + unrelated for row in state.bounds]
        return super().state(nodes, clients, in_flight)._replace(timers=self._number(timers, tuple(bounds)))

    def are_up(self, nodes: Sequence[int]) -> bool:
        """Return whether the goal applies: no node is about to restart, and no round is ending."""
        if self.rules.has_final_crashes:
            return not self.rules.is_transient(nodes)
        states = self._transitions.states
        return all(states[number].is_up for number in nodes)

    def is_goal(self, nodes: tuple[int, ...], in_flight: Iterable[int]) -> bool:
        """Return whether all nodes are up, and satisfy the goal together with the messages ``in_flight``."""
        messages = self._visible(in_flight)
        is_goal = self._results.get((nodes, messages))
        if is_goal is None:
            is_goal = self._results[nodes, messages] = self._satisfies_goal(nodes, messages)
            self.has_seen_false |= not is_goal and self.are_up(nodes)
        return is_goal

    def _visible(self, in_flight: Iterable[int]) -> tuple[int, ...]:
        """Return the messages on which the goal depends."""
        return self._ordered(in_flight) if self.reads_messages else ()

    def _satisfies_goal(self, nodes: tuple[int, ...], in_flight: tuple[int, ...]) -> bool:
        if not self.are_up(nodes):
            return False
        names = self._transitions.topology or self._transitions.names
        messages = self.rules.described(in_flight) if self.reads_messages else None
        return satisfies(argument_of(self._goal), self._goal, self.rules.objects(nodes), names, messages)

    def has_goal(self, state: FairState) -> bool:
        """Return whether every execution through ``state`` satisfies the property, whatever follows."""
        return not self.must_last and self.is_goal(state.nodes, state.in_flight)

    def lacks_goal(self, state: FairState) -> bool:
        """Return whether the goal is evaluated in ``state``, and is false."""
        return self.are_up(state.nodes) and not self.is_goal(state.nodes, state.in_flight)

    def is_satisfied_by(self, truths: Iterable[bool], length: int) -> bool:
        """Return whether a long run suggests that the property holds, given the goal's value in each of its states.

        A goal that must last has to be true in the second half of ``length`` steps, or at the end of a shorter run.
        """
        if not self.must_last:
            return any(truths)
        values = list(truths)
        return all(values[length // 2 :] or values[-1:])

    def stays_false(self, nodes: tuple[int, ...]) -> bool:
        """Return whether the goal is missed if no message is in flight, and only the clocks run from now on."""
        later = self._transitions.later
        waits_s = WAITS_S[-1:] if self.must_last else WAITS_S
        return not any(self.is_goal(tuple(later(one, seconds) for one in nodes), ()) for seconds in waits_s)

    # enabled steps

    def steps(self, state: FairState, *, circulating: bool = True) -> list[Step]:
        """Return the enabled steps. Without ``circulating``, timers wait even for messages that circulate for ever."""
        steps = self.urgent_steps(state)
        if not steps or (circulating and self._is_circulating(state)):
            steps += self.expiries(state)
        return self.branches(state, steps)

    def expiries(self, state: FairState) -> list[Step]:
        """Return the expiry of each timer whose deadline may be the earliest."""
        timers, bounds = self._orders[state.timers]
        return [
            Step(StepKind.TIMER, *timers[index]) for index in may_expire(bounds) if not self._is_within_round(state)
        ]

    def _is_circulating(self, first: FairState) -> bool:
        """Return whether deliveries lead back to the nodes and messages of ``first`` before the property is met."""
        if first[:3] not in self._circulates:
            self._circulates[first[:3]] = self._leads_back(first)
        return self._circulates[first[:3]]

    def _leads_back(self, first: FairState) -> bool:
        model = Continuations(self.rules)
        first = first._replace(timers=0)
        leads_back = False

        def successors(state: FairState) -> Iterator[FairState]:
            nonlocal leads_back
            for step in () if leads_back else model.branches(state, model.urgent_steps(state)):
                with suppress(ViolationFound):
                    after = model.after(state, step)
                    leads_back |= after == first
                    if not leads_back and not self.has_goal(after):
                        yield after

        self.is_exact &= reachable(first, successors) is not None or leads_back
        return leads_back

    # fairness

    def pending(self, state: FairState) -> set[Step]:
        """Return the steps that a fair execution cannot put off for ever: the urgent ones, and all timers."""
        return {*self.urgent_steps(state), *(Step(StepKind.TIMER, *timer) for timer in self._orders[state.timers][0])}

    def served(self, state: FairState, step: Step) -> set[Step]:
        """Return the pending steps whose wait ``step`` ends: itself, and the timers that it restarts."""
        restarted = (Step(StepKind.TIMER, step.node, name) for name, _ in self.outcome(state, step).timers_set)
        return {Step(*step[:3]), *restarted}

    def choice(self, state: FairState, step: Step) -> Hashable:
        """Return what the scheduler decides of ``step``. The rest is decided by random draws."""
        return step[:3]

    def time_left(self, state: FairState) -> dict[Timer, float]:
        """Return an upper bound on the seconds that each pending timer has left."""
        timers, bounds = self._orders[state.timers]
        return {timer: row[0] for timer, row in zip(timers, bounds, strict=True)}

    # the order of the timers

    def _next_order(self, order: int, step: Step, outcome: Outcome) -> int:
        """Return the number of the timers' order after a callback. An outcome belongs to one event in one state."""
        number = self._next_orders.get((order, outcome))
        if number is not None:
            return number
        node = step.node
        timers = list(self._orders[order][0])
        bounds = self._orders[order][1]
        if step.kind == StepKind.TIMER:
            bounds = after_expiry(bounds, timers.index((node, step.what)))
            timers.remove((node, step.what))
        remaining = [name for name, _ in self._transitions.states[outcome.state].timers]
        durations = dict(outcome.timers_set)
        for owner, name in timers[:]:
            if owner == node and (name in durations or name not in remaining):
                bounds = without_timer(bounds, timers.index((node, name)))
                timers.remove((node, name))
        for name in remaining:
            if name in durations:
                bounds = with_timer(bounds, durations[name])
                timers.append((node, name))
        number = self._next_orders[order, outcome] = self._number(tuple(timers), bounds)
        return number

    def _number(self, timers: tuple[Timer, ...], bounds: TimerBounds) -> int:
        number = self._order_numbers.setdefault((timers, bounds), len(self._orders))
        if number == len(self._orders):
            self._orders.append((timers, bounds))
        return number
