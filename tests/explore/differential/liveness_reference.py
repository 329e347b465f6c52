"""Steering and ``eventually`` by brute force, as the manual defines them.

Unlike the model checker, this lets faults stop in every reachable state with every subset of its messages, builds the
whole graph, and leaves its components to networkx.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from itertools import combinations

import networkx as nx

from tests.explore.differential.reference import ReferenceExplorer, State, TooManyStates
from tests.explore.differential.tables import Table
from tests.explore.differential.timer_rules import DocumentedTimers

Test = Callable[[tuple], bool]
"""A predicate over the result of :meth:`ReferenceExplorer.view`."""


class SteeredExplorer(ReferenceExplorer):
    """A reference explorer with a timer budget for each node, a set of ``isolated`` nodes, and pruning."""

    def __init__(self, table: Table, duplicates: int, timers=None, isolated=(), prune: Test | None = None) -> None:
        super().__init__(table, duplicates)
        self.budgets, self.isolated, self.prune = timers, isolated, prune

    def initial(self) -> State:
        state = super().initial()
        return state if self.budgets is None else state._replace(timers=tuple(self.budgets))

    def successors(self, state: State) -> Iterator[State]:
        if self.prune is not None and self.prune(self.view(state)):
            return
        if self.budgets is None:
            yield from super().successors(state)
            return
        yield from (after._replace(timers=state.timers) for after in super().successors(state._replace(timers=0)))
        for place, node in enumerate(state.nodes):
            left = tuple(count - (other == place) for other, count in enumerate(state.timers))
            for name, others in self.timer_rule.expiries(node.timers) if state.timers[place] else ():
                yield from self.handle(state._replace(timers=left), place, node._replace(timers=others), name, 0)

    def emit(self, state: State, output: tuple) -> State:
        kind, content = output
        is_cut = kind == "message" and (content[0] in self.isolated) != (content[1] in self.isolated)
        return state if is_cut else super().emit(state, output)


class _LoggedTimers(DocumentedTimers):
    """Notes the timers that a callback sets (with their ticks) and cancels (with None)."""

    def __init__(self) -> None:
        self.log: list[tuple[str, int | None]] = []

    def set(self, timers, name, ticks):
        timers = super().set(timers, name, ticks)
        self.log.append((name, ticks))
        return timers

    def cancel(self, timers, name):
        self.log.append((name, None))
        return super().cancel(timers, name)


class FairGraph:
    """The executions after faults stop in which ``goal`` is false, or all of them if it ``must_last``.

    The goal receives a view and the messages in flight. A vertex is (state, order of all timers).
    """

    def __init__(self, table: Table, goal: Callable[[tuple, tuple], bool], isolated=(), *, must_last=False) -> None:
        self.must_last = must_last
        self.explorer, self.goal = SteeredExplorer(table, 0, isolated=isolated), goal
        self.explorer.timer_rule, self.order = _LoggedTimers(), DocumentedTimers()

    def is_violated(self, reachable: list[State], states_max: int) -> bool:
        """Return whether a fair execution from one of the states avoids the goal. Raises :class:`TooManyStates`."""
        graph = nx.MultiDiGraph()
        queue = [vertex for state in reachable for vertex in self.stops(state, states_max) if self.is_open(vertex)]
        graph.add_nodes_from(queue)
        queue = list(graph)
        for vertex in queue:
            moves = list(self.urgent(vertex))
            if not moves or self.circulates(vertex, states_max):
                moves += self.expiries(vertex)
            if not moves and self.is_false(vertex):
                return True
            for _, served, after in moves:
                if self.is_open(after):
                    queue += [after] * (after not in graph)
                    graph.add_edge(vertex, after, served=served)
            if len(graph) > states_max:
                raise TooManyStates
        return any(self.is_fair(graph.subgraph(component)) for component in nx.strongly_connected_components(graph))

    def is_open(self, vertex: tuple) -> bool:
        return self.must_last or self.is_false(vertex)

    def is_false(self, vertex: tuple) -> bool:
        view = self.explorer.view(vertex[0])
        is_restarting = len(view) < len(self.explorer.names) and self.explorer.table.restarts
        return is_restarting or not self.goal(view, vertex[0].messages)

    def is_fair(self, component: nx.MultiDiGraph) -> bool:
        if not component.number_of_edges() or not any(map(self.is_false, component)):
            return False
        pending = [{move[0] for move in self.urgent(one)} | {timer[0] for timer in one[1]} for one in component]
        return set.intersection(*pending) <= set().union(*(served for *_, served in component.edges(data="served")))

    def circulates(self, first: tuple, states_max: int) -> bool:
        queue, seen = [first], set()
        for vertex in queue:
            for _, _, after in self.urgent(vertex):
                if after[0] == first[0]:
                    return True
                if after[0] not in seen and self.is_open(after):
                    seen.add(after[0])
                    queue.append(after)
            if len(queue) > states_max:
                raise TooManyStates
        return False

    def stops(self, state: State, states_max: int) -> Iterator[tuple]:
        """Yield the vertices in which faults can stop in ``state``, once its writes have finished."""
        if any(node.writes for node in state.nodes):
            return
        if 2 ** len(state.messages) > states_max:
            raise TooManyStates
        timers = [(place, *timer) for place, node in enumerate(state.nodes) for timer in node.timers]
        order = tuple(
            ((place, name), left, tuple((newer[:2], dict(leads)[newer[1]] if newer[0] == place else math.inf)
                                        for newer in timers[index + 1 :]))
            for index, (place, name, left, leads) in enumerate(timers)
        )  # fmt: skip
        sizes = [len(state.messages)] if self.explorer.is_reliable else range(len(state.messages) + 1)
        for messages in (subset for size in sizes for subset in combinations(state.messages, size)):
            yield state._replace(messages=messages, timers=0, crashes=0, duplicates=0, delivered=()), order

    def urgent(self, vertex: tuple) -> Iterator[tuple]:
        """Yield (action, the actions that it serves, next vertex) for each delivery, request and restart."""
        (state, order), explorer = vertex, self.explorer
        log = explorer.timer_rule.log
        for index, message in enumerate(state.messages):
            place = explorer.names.index(message[1])
            if explorer.is_fifo and index and state.messages[index - 1][:2] == message[:2]:
                continue
            log.clear()
            consumed = state._replace(messages=state.messages[:index] + state.messages[index + 1 :])
            if state.nodes[place].is_up:
                yield self.move(
                    message, place, order, *explorer.handle(consumed, place, state.nodes[place], *message[2:])
                )
            elif not explorer.table.restarts:
                yield self.move(message, place, order, consumed)
        log.clear()
        for after in explorer.requests(state):
            client = next(
                name
                for name, old, new in zip(explorer.clients, state.clients, after.clients, strict=True)
                if old.sent != new.sent
            )
            yield self.move(client, explorer.names.index(client.partition("/")[0]), order, after)
            log.clear()
        for place, node in enumerate(state.nodes):
            if not node.is_up and explorer.table.restarts:
                log.clear()
                yield self.move(place, place, order, *explorer.start(state, place))

    def expiries(self, vertex: tuple) -> Iterator[tuple]:
        (state, order), explorer = vertex, self.explorer
        for (place, name), remaining in self.order.expiries(order):
            node = state.nodes[place]
            node = node._replace(timers=dict(self.order.expiries(node.timers))[name])
            explorer.timer_rule.log.clear()
            yield self.move((place, name), place, remaining, *explorer.handle(state, place, node, name, 0))

    def move(self, action: object, place: int, order: tuple, after: State) -> tuple:
        log = self.explorer.timer_rule.log
        for name, ticks in log:
            timer = place, name
            order = self.order.cancel(order, timer) if ticks is None else self.order.set(order, timer, ticks)
        return action, {action, *((place, name) for name, _ in log)}, (after._replace(delivered=()), order)
