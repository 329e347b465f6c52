"""The transition system after faults have stopped, which encodes the fairness assumption of ``eventually``.

The assumption is eventual synchrony (Dwork, Lynch and Stockmeyer: "Consensus in the presence of partial synchrony",
1988). No message is lost or duplicated, no node crashes, and any number of timers may expire.

* Deliveries, restarts and the clients' remaining requests are *urgent*. They happen in any order, but before any timer.
* The timers of all nodes expire in the order of their deadlines. :mod:`gostore.explore.model.timer_order` keeps this
  order as it does for one node. Nothing is known about timers that different nodes set before the faults stopped.
* If deliveries can lead back to the same state while the goal is false, they would keep the timers waiting for ever.
  Timers may expire in such a state too.
* An execution is *fair* if no message, request or timer stays pending for ever (weak fairness).

Node states, messages and the clients' state are given by their numbers in the tables of :class:`Rules`. So ``nodes``
always has the number of each node's state.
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
"""The times after which a goal is evaluated again when nothing happens any more, because it may read a clock."""

Timer = tuple[int, Hashable]
"""The index of a node and the name of one of its timers."""

_TimerOrder = tuple[tuple[Timer, ...], TimerBounds]
"""The pending timers of all nodes, and a row of bounds for each. ``FairState.timers`` is the number of such a pair."""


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
        """Caches the value of the goal, by the nodes and the messages on which it depends."""
        self._orders: list[_TimerOrder] = []
        """Each order of timers that has occurred. Its index is its number, which is all that a state stores."""
        self._order_numbers: dict[_TimerOrder, int] = {}
        """The inverse of ``_orders``."""
        self._next_orders: dict[tuple[int, Outcome], int] = {}
        """Caches :meth:`_next_order`. The step is no part of the key, as an outcome belongs to a single event."""
        self._circulates: dict[tuple[object, ...], bool] = {}
        """Caches :meth:`_leads_back`, by the nodes, the clients and the messages in flight."""

    def state(self, nodes: Sequence[int], clients: int, in_flight: Iterable[int]) -> FairState:
        """Return the state in which faults stop with these nodes, clients and messages.

        The order of all timers is made of the nodes' own orders, one after the other.
        """
        node_states = [self._transitions.states[number] for number in nodes]
        timers = tuple((state.node, name) for state in node_states for name, _ in state.timers)
        bounds: list[tuple[float, ...]] = []
        for state in node_states:
            # A timer's row needs an entry for each timer that follows it in the order. How the deadlines of different
            # nodes relate is unknown, so the node's own rows are padded with infinite bounds.
            timers_of_later_nodes = len(timers) - len(bounds) - len(state.bounds)
            unbounded = (math.inf,) * timers_of_later_nodes
            bounds += [row + unbounded for row in state.bounds]
        without_order = super().state(nodes, clients, in_flight)
        return without_order._replace(timers=self._number(timers, tuple(bounds)))

    def are_up(self, nodes: Sequence[int]) -> bool:
        """Return whether the goal applies: no node is about to restart, and no round is ending."""
        if self.rules.has_final_crashes:  # A node that is down stays down, so the goal cannot wait for it.
            return not self.rules.is_transient(nodes)
        states = self._transitions.states
        return all(states[number].is_up for number in nodes)

    def is_goal(self, nodes: tuple[int, ...], in_flight: Iterable[int]) -> bool:
        """Return whether the goal applies to ``nodes``, and is true for them and the messages ``in_flight``.

        The result is cached. If the goal applies and is false, ``has_seen_false`` is set.
        """
        messages = self._visible(in_flight)
        is_goal = self._results.get((nodes, messages))
        if is_goal is None:
            is_goal = self._satisfies_goal(nodes, messages)
            self._results[nodes, messages] = is_goal
            if not is_goal and self.are_up(nodes):
                self.has_seen_false = True
        return is_goal

    def _visible(self, in_flight: Iterable[int]) -> tuple[int, ...]:
        """Return the messages on which the goal depends: all of them in a canonical order, or none."""
        return self._ordered(in_flight) if self.reads_messages else ()

    def _satisfies_goal(self, nodes: tuple[int, ...], in_flight: tuple[int, ...]) -> bool:
        """Evaluate the user's goal, without the cache. It counts as false in states to which it does not apply."""
        if not self.are_up(nodes):
            return False
        # A topology is the sequence of the nodes' names, together with their links.
        names = self._transitions.topology or self._transitions.names
        messages = self.rules.described(in_flight) if self.reads_messages else None
        return satisfies(argument_of(self._goal), self._goal, self.rules.objects(nodes), names, messages)

    def has_goal(self, state: FairState) -> bool:
        """Return whether every execution through ``state`` satisfies the property, whatever follows.

        That is never so for a goal that must last, because a later state can still make it false.
        """
        return not self.must_last and self.is_goal(state.nodes, state.in_flight)

    def lacks_goal(self, state: FairState) -> bool:
        """Return whether the goal is evaluated in ``state``, and is false."""
        return self.are_up(state.nodes) and not self.is_goal(state.nodes, state.in_flight)

    def is_satisfied_by(self, truths: Iterable[bool], length: int) -> bool:
        """Return whether a long run suggests that the property holds, given the goal's value in each of its states.

        ``truths`` has these values, and ``length`` is the number of steps that the run was allowed. An ordinary goal
        must be true once. A goal that must last has to be true throughout the second half of ``length`` steps.
        """
        if not self.must_last:
            return any(truths)
        values = list(truths)
        second_half = values[length // 2 :]
        if second_half:
            return all(second_half)
        # The run has ended before its second half, so its last state decides, if it has any.
        return all(values[-1:])

    def stays_false(self, nodes: tuple[int, ...]) -> bool:
        """Return whether the goal is missed if no message is in flight, and only the clocks run from now on.

        The goal is evaluated only after the waits of :data:`WAITS_S`, and not in between.
        """
        # For a goal that must last, only its value after the longest wait counts.
        waits_s = WAITS_S[-1:] if self.must_last else WAITS_S
        for seconds in waits_s:
            nodes_after_wait = tuple(self._transitions.later(number, seconds) for number in nodes)
            if self.is_goal(nodes_after_wait, in_flight=()):
                return False
        return True

    # enabled steps

    def steps(self, state: FairState, *, circulating: bool = True) -> list[Step]:
        """Return the enabled steps: the urgent ones or, if there are none, the expiries of timers.

        Messages that can circulate for ever would starve the timers, so both kinds of step are enabled then.
        ``circulating=False`` turns this exception off. A step is listed once for each result of its random draws.
        """
        steps = self.urgent_steps(state)
        timers_may_expire = not steps or (circulating and self._is_circulating(state))
        if timers_may_expire:
            steps += self.expiries(state)
        return self.branches(state, steps)

    def expiries(self, state: FairState) -> list[Step]:
        """Return the expiry of each timer whose deadline may be the earliest. Timers expire only between rounds."""
        timers, bounds = self._orders[state.timers]
        if not timers or self._is_within_round(state):
            return []
        return [Step(StepKind.TIMER, *timers[index]) for index in may_expire(bounds)]

    def _is_circulating(self, first: FairState) -> bool:
        """Return whether deliveries lead back to the nodes and messages of ``first`` before the property is met."""
        # Urgent steps do not depend on the order of the timers, so the answer is the same for every order.
        key = first.nodes, first.clients, first.in_flight
        if key not in self._circulates:
            self._circulates[key] = self._leads_back(first)
        return self._circulates[key]

    def _leads_back(self, first: FairState) -> bool:
        """Search for a cycle of urgent steps through ``first`` on which the property is not met.

        If the search reaches its limit without finding one, the answer is False and the model is no longer exact.
        """
        # The base class keeps no order of timers, so states that differ only in that order are equal in it.
        model = Continuations(self.rules)
        first = first._replace(timers=0)  # The base class leaves this field unchanged, so any constant would do.
        leads_back = False

        def successors(state: FairState) -> Iterator[FairState]:
            """Yield the states after one urgent step that do not meet the property, and note a return to ``first``."""
            nonlocal leads_back
            if leads_back:  # The answer is known, so the search gets no further states.
                return
            for step in model.branches(state, model.urgent_steps(state)):
                with suppress(ViolationFound):  # A step that fails ends its execution, so it is on no cycle.
                    after = model.after(state, step)
                    if after == first:
                        leads_back = True
                    if not leads_back and not self.has_goal(after):
                        yield after

        # The search is run for the effect of ``successors`` on ``leads_back``. It returns None at its limit of states.
        is_complete = reachable(first, successors) is not None
        if not is_complete and not leads_back:
            self.is_exact = False
        return leads_back

    # fairness

    def pending(self, state: FairState) -> set[Step]:
        """Return the steps that a fair execution cannot put off for ever: the urgent ones, and all timers."""
        timers, _ = self._orders[state.timers]
        expiries = (Step(StepKind.TIMER, node, name) for node, name in timers)
        return {*self.urgent_steps(state), *expiries}

    def served(self, state: FairState, step: Step) -> set[Step]:
        """Return the pending steps whose wait ``step`` ends: itself, and the timers that it restarts."""
        timers_set = self.outcome(state, step).timers_set
        restarted = (Step(StepKind.TIMER, step.node, name) for name, _ in timers_set)
        without_draws = Step(step.kind, step.node, step.what)  # as :meth:`pending` lists it
        return {without_draws, *restarted}

    def choice(self, state: FairState, step: Step) -> Hashable:
        """Return the part of ``step`` that the scheduler decides. The rest is decided by random draws."""
        return step.kind, step.node, step.what

    def time_left(self, state: FairState) -> dict[Timer, float]:
        """Return an upper bound on the seconds that each pending timer has left."""
        timers, bounds = self._orders[state.timers]
        # The first entry of a timer's row bounds its own time; the others relate it to newer timers.
        return {timer: row[0] for timer, row in zip(timers, bounds, strict=True)}

    # the order of the timers

    def _next_order(self, order: int, step: Step, outcome: Outcome) -> int:
        """Return the number of the timers' order after ``step``, whose callback has had this ``outcome``.

        ``order`` is the number of the order before the step. The result is cached.
        """
        number = self._next_orders.get((order, outcome))
        if number is not None:
            return number
        node = step.node
        old_timers, bounds = self._orders[order]
        timers = list(old_timers)  # Row ``i`` of ``bounds`` belongs to ``timers[i]``, so both change together.

        # Remove the timer that has expired.
        if step.kind == StepKind.TIMER:
            bounds = after_expiry(bounds, timers.index((node, step.what)))
            timers.remove((node, step.what))

        # Remove the timers that the callback has cancelled or set again.
        still_pending = [name for name, _ in self._transitions.states[outcome.state].timers]
        new_durations = dict(outcome.timers_set)
        for owner, name in timers.copy():
            if owner == node and (name in new_durations or name not in still_pending):
                bounds = without_timer(bounds, timers.index((node, name)))
                timers.remove((node, name))

        # Add the timers that it has set, which are now the newest.
        for name in still_pending:
            if name in new_durations:
                bounds = with_timer(bounds, new_durations[name])
                timers.append((node, name))

        number = self._number(tuple(timers), bounds)
        self._next_orders[order, outcome] = number
        return number

    def _number(self, timers: tuple[Timer, ...], bounds: TimerBounds) -> int:
        """Return the number of an order of timers. An order that is new gets the next free number."""
        next_free = len(self._orders)
        number = self._order_numbers.setdefault((timers, bounds), next_free)
        if number == next_free:
            self._orders.append((timers, bounds))
        return number
