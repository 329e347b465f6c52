"""Decides whether a waiting request can still get a reply, so that a deadlock is told apart from a pending timeout.

A *rescue* is a continuation that produces a reply. It delivers each message exactly once, has no crashes and no new
requests, and may use any number of timers. Three attempts decide whether there is one:

1. A long random run finds a rescue that needs many timer expiries. If the protocol draws random numbers, a second
   run gives each callback new ones, as a simulation does. The exhaustive searches take every branch.
2. An exhaustive search in which timers expire only while no message is in flight. Periodic messages cannot pile up in
   it, so it ends for protocols with heartbeats. If it finds no rescue, there is an infinite execution in which every
   message arrives and every timer expires, and yet the request waits.
3. An exhaustive search without this restriction finds a rescue in which a timer overtakes a message.

Every call gets a new number, so a node that polls with calls never returns to a state. States without open calls or
messages in flight are therefore merged if they differ only in these numbers.

A protocol whose timers keep producing new states, such as one that counts its ticks, may remain undecided.
"""

from __future__ import annotations

import math
import random
import time
from collections import defaultdict
from collections.abc import Collection, Hashable, Iterable
from contextlib import suppress
from typing import Final, NamedTuple

from gostore.explore.model.clients import Clients
from gostore.explore.model.monitors import Rejection
from gostore.explore.model.transitions import Event, NodeTransitions

RUN_STEPS_MAX: Final = 10_000
"""The length of the random run. It covers a timeout of a minute beside heartbeats of three nodes every 0.1 s."""

RETRY_STEPS_MAX: Final = 300
"""The length of the random run that looks for a retransmission. It only saves work, so it may miss one."""

CHANCE_STEPS_MAX: Final = 2_000
"""The length of the run with new random numbers. Callbacks that draw any are not memoized, so it is shorter."""

REVISITS_MAX: Final = 32
"""A random run ends when this many successive steps have reached no new state and drawn no new random number."""

TIMER_CHANCE: Final = 1 / 16
"""The probability that the random run lets a timer expire although messages are in flight."""

STATES_MAX: Final = 3_000
"""The maximum number of states that each of the exhaustive searches visits."""


class _Situation(NamedTuple):
    """A global state (nodes, clients, messages) without limits on timers or faults.

    ``in_flight`` lists message numbers in a canonical order.
    """

    nodes: tuple[int, ...]
    clients: int
    in_flight: tuple[int, ...]


_Move = tuple[int, Event]
"""The index of a node, and the event that it handles."""


class _Rescued(Exception):
    """Raised by a step that ends a client's wait, usually with a reply, to show that the state is not a deadlock."""


class _OutOfTime(Exception):
    """Raised by a step that begins after the time limit."""


class RescueSearch:
    """Decides whether a waiting client request can still get a reply from a global state, and caches the results.

    ``undecided`` describes the first waiting request for which no decision was reached, or is "". No further search is
    made after that. ``end_s`` is a limit on ``time.monotonic()``. The nodes ``stopped`` take no steps.
    """

    def __init__(
        self, nodes: NodeTransitions, clients: Clients, *, is_fifo: bool, stopped: Collection[int] = ()
    ) -> None:
        self.undecided = ""
        self.end_s = math.inf
        self._nodes = nodes
        self._clients = clients
        self._is_fifo = is_fifo
        self._stopped = stopped
        self._rng = random.Random(1)
        self._rescued: set[_Situation] = set()
        self._doomed: dict[_Situation, frozenset[int]] = {}
        """Maps each state without a rescue to a set that includes the node states of its continuations."""
        self._representatives: dict[Hashable, _Situation] = {}
        """The first state of the present run or search among those that differ only in the numbers of calls."""
        self._has_merged = False

    def is_hopeless(self, nodes: tuple[int, ...], clients: int, in_flight: Iterable[int]) -> bool:
        """Return whether it is proven that no continuation of this global state answers a waiting request.

        All nodes must be up.
        """
        first = _Situation(nodes, clients, self._ordered(in_flight))
        if first in self._doomed:
            return True
        if first in self._rescued:
            return False
        if not first.in_flight and not self._timers(first):
            return True
        if self.undecided:
            return False
        try:
            self._run(first, RUN_STEPS_MAX)
            if self._nodes.is_random():
                with self._nodes.drawing_from(self._rng):
                    self._run(first, CHANCE_STEPS_MAX)
            if self._search(first):
                return True
        except _Rescued:
            self._rescued.add(first)
            return False
        except _OutOfTime:
            pass
        self.undecided = self._clients.at_end(clients)
        return False

    def states_ahead(self, nodes: tuple[int, ...], clients: int) -> frozenset[int]:
        """Return the numbers of the node states that are reachable from a deadlocked global state.

        That state must have no messages in flight, and :meth:`is_hopeless` must have returned true for it.
        """
        return self._doomed.get(_Situation(nodes, clients, ()), frozenset(nodes))

    def retries(self, nodes: tuple[int, ...], clients: int) -> bool:
        """Return whether a short run shows that timers produce a reply, even if no message in flight arrives first."""
        first = _Situation(nodes, clients, ())
        if first not in self._rescued:
            with suppress(_Rescued, _OutOfTime):
                self._run(first, RETRY_STEPS_MAX)
        return first in self._rescued

    def _run(self, situation: _Situation, steps: int) -> None:
        """Look for a reply to a waiting request in one random continuation; raise :class:`_Rescued` if there is one.

        Short timers expire before long ones, as in a simulation.
        """
        rng, visited, revisits = self._rng, {situation}, 0
        self._representatives.clear()
        for _ in range(steps):
            moves = self._deliveries(situation)
            if not moves or rng.random() < TIMER_CHANCE:
                moves = self._timers(situation, only_soonest=True) or moves
            if not moves or revisits == REVISITS_MAX:
                return
            draws = self._nodes.redraws
            try:
                situation = self._after(situation, rng.choice(moves))
            except _Rescued:
                self._rescued |= visited
                raise
            revisits = revisits + 1 if situation in visited and draws == self._nodes.redraws else 0
            visited.add(situation)

    def _search(self, first: _Situation) -> bool:
        """Return whether exhaustive search shows that a request waits for ever from the global state ``first``.

        The first search lets timers expire only while no message is in flight. If that is not conclusive, a second one
        lifts this restriction. Raises :class:`_Rescued` if either finds a reply.
        """
        self._representatives.clear()
        self._has_merged = False
        calm = self._graph(first, timers_overtake=False)
        unrestricted = set() if calm is None else {one for one in calm if not (one.in_flight and self._timers(one))}
        if calm is not None and len(unrestricted) == len(calm):
            self._doom(first, calm)
            return True
        every = self._graph(first, timers_overtake=True)
        # Messages that circulate for ever would keep the timers from expiring in the restricted search.
        if every is None and (calm is None or len(_ancestors(calm, unrestricted)) < len(calm)):
            return False
        self._doom(first, {*(every or ()), *(calm or ())})
        return True

    def _doom(self, first: _Situation, situations: Collection[_Situation]) -> None:
        states = frozenset(state for situation in situations for state in situation.nodes)
        # After a merge, `states` holds calls that precede the other situations, and would accept their stale replies.
        self._doomed.update(dict.fromkeys([first] if self._has_merged else situations, states))

    def _graph(self, first: _Situation, *, timers_overtake: bool) -> dict[_Situation, list[_Situation]] | None:
        """Return the successors of every state that is reachable from ``first``, or None if there are too many."""
        graph: dict[_Situation, list[_Situation]] = {first: []}
        queue = [first]
        for situation in queue:
            if len(graph) > STATES_MAX:
                return None
            moves = self._deliveries(situation)
            if timers_overtake or not moves:
                moves += self._timers(situation)
            for move in self._branches(situation, moves):
                following = self._after(situation, move)
                graph[situation].append(following)
                if following not in graph:
                    graph[following] = []
                    queue.append(following)
        return graph

    def _branches(self, situation: _Situation, moves: list[_Move]) -> list[_Move]:
        return [
            (node, event._replace(draws=draws))
            for node, event in moves
            for draws, _ in self._nodes.branches(situation.nodes[node], event)
        ]

    def _deliveries(self, situation: _Situation) -> list[_Move]:
        messages = self._nodes.messages
        heads: dict[object, int] = {}
        for number in situation.in_flight:
            heads.setdefault(messages[number][:2] if self._is_fifo else number, number)
        return [(messages[number].to, Event("message", number)) for number in heads.values()]

    def _timers(self, situation: _Situation, *, only_soonest: bool = False) -> list[_Move]:
        moves: list[_Move] = []
        for node, number in enumerate(situation.nodes):
            if node in self._stopped:
                continue
            state = self._nodes.states[number]
            due = sorted((state.timers[index] for index in state.due()), key=lambda timer: timer[1])
            moves += [(node, Event("timer", name)) for name, _ in (due[:1] if only_soonest else due)]
        return moves

    def _after(self, situation: _Situation, move: _Move) -> _Situation:
        """Return the global state that follows ``move``, a message delivery or timer expiry at one node.

        Raises :class:`_Rescued` if the move ends a client's wait.

        An exception or a rejected delivery ends it too: it is a violation of another kind, if it is within the bounds.
        """
        if time.monotonic() > self.end_s:
            raise _OutOfTime
        (nodes, clients, in_flight), (node, event) = situation, move
        outcome = self._nodes.after(nodes[node], event)
        if outcome.told.replies or outcome.failed is not None:
            raise _Rescued
        if outcome.told.delivered:
            successor = self._clients.told(clients, node, outcome.told)
            if isinstance(successor, Rejection) or not self._clients.at_end(successor):
                raise _Rescued
            clients = successor
        messages = [*in_flight, *outcome.sent]
        if event.kind == "message":
            messages.remove(event.what)
        following = _Situation((*nodes[:node], outcome.state, *nodes[node + 1 :]), clients, self._ordered(messages))
        if following in self._rescued:
            raise _Rescued
        if not messages and (key := self._nodes.without_call_numbers(following.nodes)) is not None:
            representative = self._representatives.setdefault((key, clients), following)
            self._has_merged |= representative != following
            return representative
        return following

    def _ordered(self, in_flight: Iterable[int]) -> tuple[int, ...]:
        """Sort messages so that equal networks compare equal. Each FIFO channel keeps its order."""
        if self._stopped:
            in_flight = [number for number in in_flight if self._nodes.messages[number].to not in self._stopped]
        if self._is_fifo:
            return tuple(sorted(in_flight, key=lambda number: self._nodes.messages[number][:2]))
        return tuple(sorted(in_flight))


def _ancestors(graph: dict[_Situation, list[_Situation]], targets: set[_Situation]) -> set[_Situation]:
    """Return the states of ``graph`` from which one of ``targets`` is reachable."""
    predecessors = defaultdict(list)
    for situation, successors in graph.items():
        for following in successors:
            predecessors[following].append(situation)
    found, queue = set(targets), list(targets)
    for situation in queue:
        new = set(predecessors[situation]) - found
        found |= new
        queue += new
    return found
