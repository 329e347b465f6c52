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

from gostore.check.predicates import Predicate, satisfies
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
    limit has left it open whether a timer may expire in some state.
    """

    def __init__(self, rules: Rules, goal: Predicate) -> None:
        super().__init__(rules)
        self.has_seen_false = False
        self.is_exact = True
        self._goal = goal
        self._results: dict[tuple[int, ...], bool] = {}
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

    def are_up(self, nodes: Iterable[int]) -> bool:
        """Return whether no node is down or, since crashes are final with rounds, whether no round is ending."""
        if self.rules.rounds is not None:
            return not self.rules.rounds.is_within(nodes)
        states = self._transitions.states
        return all(states[number].is_up for number in nodes)

    def is_goal(self, nodes: tuple[int, ...]) -> bool:
        """Return whether all nodes are up and satisfy the goal."""
        is_goal = self._results.get(nodes)
        if is_goal is None:
            is_goal = self._results[nodes] = self._satisfies_goal(nodes)
            self.has_seen_false |= not is_goal and self.are_up(nodes)
        return is_goal

    def _satisfies_goal(self, nodes: tuple[int, ...]) -> bool:
        names = self._transitions.topology or self._transitions.names
        return self.are_up(nodes) and satisfies("eventually", self._goal, self.rules.objects(nodes), names)

    def has_goal(self, state: FairState) -> bool:
        """Return whether every execution through ``state`` has reached the goal."""
        return self.is_goal(state.nodes)

    def stays_false(self, nodes: tuple[int, ...]) -> bool:
        """Return whether the goal is false now and after each of :data:`WAITS_S`: clocks run without any step."""
        later = self._transitions.later
        return not any(self.is_goal(tuple(later(one, seconds) for one in nodes)) for seconds in WAITS_S)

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
        """Return whether deliveries lead back to the nodes and messages of ``first`` while the goal is false."""
        if first[:3] not in self._circulates:
            self._circulates[first[:3]] = self._leads_back(first)
        return self._circulates[first[:3]]

    def _leads_back(self, first: FairState) -> bool:
        model, first, leads_back = Continuations(self.rules), first._replace(timers=0), False

        def successors(state: FairState) -> Iterator[FairState]:
            nonlocal leads_back
            for step in () if leads_back else model.branches(state, model.urgent_steps(state)):
                with suppress(ViolationFound):
                    after = model.after(state, step)
                    leads_back |= after == first
                    if not leads_back and not self.is_goal(after.nodes):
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
        node, timers, bounds = step.node, list(self._orders[order][0]), self._orders[order][1]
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
