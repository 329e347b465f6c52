"""Checks ``eventually`` in every state in which faults may stop.

These are the states that are reachable within the bounds, with any subset of their messages if channels are lossy. Few
of them need a search of their own. Urgent steps use no budget, so every state to which they lead is such a state too.
An execution that avoids the goal therefore either passes a *quiet* one, in which no urgent step is left, or delivers
messages for ever. Unless messages can circulate, the quiet states are enough. With lossy channels, that is one state
for each combination of node states and client state, and the searches for safety find all of those.

``prune`` bounds only the executions before faults stop, so pruned states are searched with their messages. If time is
measured, a timer may come before a message, so each loss is a step and every state is searched.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Final

from gostore.explore.limits import SearchLimits
from gostore.explore.liveness.counterexample import build_counterexample
from gostore.explore.liveness.cycle_search import CycleSearch
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.model.continuation import FairState
from gostore.explore.model.global_state import GlobalState, Rules
from gostore.explore.model.network import DOUBLES, Network
from gostore.explore.model.transitions import CallbackLimitReached
from gostore.explore.search.deadlock import cyclic_deliveries
from gostore.explore.search.duplicating_search import DuplicatingSearch
from gostore.explore.search.selection import AnySearch, can_pack, unpacked_search
from gostore.explore.search.subsumption_search import Failure, Search
from gostore.explore.search.turns import Race
from gostore.explore.walk import watch_calls_along

SLICE_STATES: Final = 200
"""The number of states that each search visits per turn. Each may start a search for cycles."""

SLICE_CALLBACKS: Final = 20_000
"""The callbacks per turn after which the search with unlimited duplicates is given up: its responses never end."""

CIRCULATION_STATES: Final = (SLICE_STATES, 4 * SLICE_STATES, 16 * SLICE_STATES)
"""The numbers of states at which an unfinished search is examined for messages that circulate."""

UNDECIDED_STATES: Final = 30_000
"""The number of further states that are searched for a counterexample after a proof has become impossible."""


class LivenessSearch:
    """Searches for a violation of ``eventually``.

    ``model`` has the goal, whose name is ``name``, and rules that track each copy of a message. ``covered`` is
    the network model whose states have all been checked, once there is one.
    """

    def __init__(self, model: FairModel, name: str, limits: SearchLimits, *, fair_draws: bool = False) -> None:
        self.cycles = CycleSearch(model, limits.count, fair_draws=fair_draws)
        self.covered = ""
        self.has_passed_start = False
        """Whether the executions without any fault have been searched."""
        self._model = model
        self._name = name
        self._limits = limits
        rules = model.rules
        self._checked: dict[AnySearch, int] = {}
        """Maps each running search to the number of its states that have been checked."""
        if not rules.network.is_lossy:
            # If faults may stop with messages in flight, a loss in the middle of a queue needs a step of its own.
            steering = rules.steering
            has_busy_roots = steering.renumbers_calls or steering.prune is not None or rules.timing is not None
            has_losses = has_busy_roots and steering.has_lossy_queues
            self._checked[unpacked_search(rules, has_losses=has_losses)] = 0
        elif not can_pack(rules):
            once = rules.again(Network.ONCE, rules.budget._replace(doubles=DOUBLES))
            self._checked[unpacked_search(once, has_losses=rules.timing is not None)] = 0
        else:
            self._checked[Search(rules.again(Network.ONCE, rules.budget._replace(doubles=DOUBLES)))] = 0
            if rules.steering.prune is None:
                self._checked[DuplicatingSearch(rules.again(Network.GROWING, rules.budget))] = 0
        self._race = Race(SLICE_STATES)
        # Rounds may go on for ever without any message, and a cycle of renumbered calls is none of the transitions.
        self._circulates = rules.rounds is not None or rules.steering.renumbers_calls
        self._seen: set[tuple[object, ...]] = set()

    @property
    def searches(self) -> list[AnySearch]:
        """The searches for the reachable states."""
        return list(self._checked)

    @property
    def undecided(self) -> str:
        """The reason why the search cannot prove the property, or ""."""
        inexact = "" if self._model.is_exact else "too many messages are in flight to determine when timers may expire"
        return self.cycles.undecided or inexact

    @property
    def is_tested(self) -> bool:
        """Whether the goal was false in some state, or no further timer expiry could make it so."""
        model = self._model
        return model.has_seen_false or model.must_last or not model.rules.nodes.has_timers

    @property
    def size(self) -> int:
        """The number of states of the complete search, where those that differ only in their timers count as one."""
        search = next((one for one in self.searches if one.complete), None)
        states = map(search.state_at, range(search.states)) if search is not None else ()
        return len({state._replace(left=state.left._replace(timers=0)) for state in states})

    def run(self, allowance: float = math.inf) -> tuple[Rules, Failure] | None:
        """Return a counterexample with its rules, or None if there is none or :attr:`undecided` is set.

        No further turn begins after ``allowance`` states. A suspected cycle that has begun is followed to its end.
        """
        exact = self.searches[0]
        if exact.failure is not None:
            return exact.rules, exact.failure
        root = self._model.state_of(exact.state_at(0))  # a counterexample without any fault is the most visible
        if self.cycles.counterexample(root) is not None:
            return build_counterexample(self.cycles, [], root, self._name)
        self.has_passed_start = True
        looks = list(CIRCULATION_STATES)
        end = allowance
        while not self.covered and self._limits.states < end:
            for search in self.searches:
                if search in self._checked and not self.covered and (found := self._take_turn(search, looks)):
                    return found
            if self.cycles.undecided:
                end = min(end, self._limits.states + UNDECIDED_STATES)
        return None

    def _take_turn(self, search: AnySearch, looks: list[int]) -> tuple[Rules, Failure] | None:
        self._advance(search)
        if search.failure is not None:
            return search.rules, search.failure
        if is_look := bool(looks) and search.states >= looks[0]:
            del looks[0]
            watch_calls_along(self.searches[0].rules, self.searches[0].path_at(self.searches[0].states - 1))
        if (is_look or search.complete) and not self._circulates and not self.cycles.undecided:
            self._look_for_circulation()
        if search not in self._checked:
            return None
        for index in range(self._checked[search], search.states):
            for root in self._roots(search.state_at(index), search.rules):
                if self.cycles.counterexample(root) is not None:
                    return build_counterexample(self.cycles, search.path_at(index), root, self._name)
        self._checked[search] = search.states
        if search.complete:
            self.covered = search.rules.network
        return None

    def _advance(self, search: AnySearch) -> None:
        transitions = search.rules.nodes
        before = search.states
        if isinstance(search, DuplicatingSearch):
            transitions.callbacks_max = transitions.callbacks + SLICE_CALLBACKS
        try:
            search.advance(self._race.turn_of(search, self.searches[-1]))
        except CallbackLimitReached:
            del self._checked[search]
        finally:
            transitions.callbacks_max = math.inf
        self._limits.count(search.states - before)

    def _look_for_circulation(self) -> None:
        """If messages may circulate, check all states again with their messages, which needs them counted."""
        if cyclic_deliveries(self._model.rules.nodes):
            counting = self.searches[0]
            if counting.rules.steering.has_lossy_queues and counting.rules.timing is None:
                counting = unpacked_search(counting.rules, has_losses=True)  # in the middle of a queue too
            self._circulates = True
            self._checked = {counting: 0}
            self._seen.clear()

    def _roots(self, state: GlobalState, rules: Rules) -> Iterator[FairState]:
        """Yield the states in which faults may stop, given the reachable state ``state``, that need a search."""
        model = self._model
        nodes = state.nodes
        clients = state.clients
        is_reliable = not rules.network.is_lossy
        if rules.timing is not None:
            yield model.state_of(state)
            return
        if self._circulates or rules.prunes(state):
            root = model.state(nodes, clients, rules.in_flight(state))
            is_met = not model.reads_messages and model.has_goal(root)  # with any subset of the messages
            if not is_met and not (rules.rounds and rules.rounds.is_within(nodes)):
                yield from (root,) if is_reliable else self._with_losses(root)
            return
        if not model.has_seen_false:
            model.is_goal(nodes, rules.in_flight(state))  # This only updates ``has_seen_false``.
        # No messages circulate, so only quiet states need a search. On lossy channels, all messages may be lost first.
        if (is_reliable and rules.in_flight(state)) or (nodes, clients) in self._seen:
            return
        self._seen.add((nodes, clients))
        if model.are_up(nodes) and not model.urgent_steps(FairState(nodes, clients, ())):
            yield model.state(nodes, clients, ())

    def _with_losses(self, root: FairState) -> Iterator[FairState]:
        """Yield ``root`` with each subset of its messages that has not been checked yet, the largest first."""
        queue = [root] if root not in self._seen else []
        self._seen.add(root)
        for state in queue:
            yield state
            self._limits.count()
            for index in range(len(state.in_flight)):
                fewer = state._replace(in_flight=state.in_flight[:index] + state.in_flight[index + 1 :])
                if fewer not in self._seen:
                    self._seen.add(fewer)
                    queue.append(fewer)
