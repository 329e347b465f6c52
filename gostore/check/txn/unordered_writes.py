"""Searches for an order of the appends that no read has seen, such that snapshot isolation holds.

Snapshot isolation holds if the transactions' starts and commits have an order in which each transaction starts after
the commits that it depends on, and before the commits that it does not see (Cerone & Gotsman, PODC 2016). Of two
transactions that write one key, one must commit before the other starts. If no read shows which, both choices are
tried, after those that the known order forces.

Only the writers within one strongly connected component need a search, because the components can run one at a time.
The other levels need none: for them, any topological order of the known dependencies will do.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence, Set
from graphlib import TopologicalSorter
from itertools import combinations

from gostore.check.linearizability.search import Budget
from gostore.check.txn.cycles import Edge, Graph

_Reach = dict[int, int]
"""Maps each start (``2 * transaction``) or commit (one more) to a bit mask of the events that must follow it."""


class OutOfSteps(Exception):
    """Raised when the search has used up its budget."""


def contradiction(graph: Graph, inside: Set[int], later: Mapping[str, Sequence[int]], budget: Budget) -> list[Edge]:
    """Return an order of the unordered writes that snapshot isolation forbids, or none if it allows another.

    ``later`` lists the unordered writers of each key. The component ``inside`` must have no forbidden cycle yet. The
    result is a list of ``ww`` edges which closes one. Raises :class:`OutOfSteps`.
    """
    writers = {key: [node for node in nodes if node in inside] for key, nodes in later.items()}
    budget.steps -= sum(len(nodes) ** 2 for nodes in writers.values()) // 2
    if budget.steps < 0:
        raise OutOfSteps
    pairs = [Edge(one, other, "ww", key) for key, nodes in writers.items() for one, other in combinations(nodes, 2)]
    if not pairs:
        return []
    involved = sorted({node for pair in pairs for node in (pair.source, pair.target)})
    bits = {
        2 * node + is_commit: 1 << (2 * index + is_commit)
        for index, node in enumerate(involved)
        for is_commit in (0, 1)
    }
    first: list[Edge] = []
    waiting = [(_reach(graph, inside, bits), pairs, first)]
    while waiting:
        reach, undecided, chosen = waiting.pop()
        undecided, chosen, conflict = _propagate(reach, bits, undecided, chosen, budget)
        if conflict is not None:
            first = first or [*chosen, conflict]
        elif not undecided:
            return []
        else:
            waiting += [
                (_with_edge(dict(reach), bits, edge, budget), undecided[1:], [*chosen, edge])
                for edge in (_reverse(undecided[0]), undecided[0])
            ]
    return first


def _reach(graph: Graph, inside: Set[int], bits: Mapping[int, int]) -> _Reach:
    successors: dict[int, list[int]] = {}
    for before, after in _event_order(graph, inside):
        successors.setdefault(before, []).append(after)
    reach: _Reach = {}
    for event in TopologicalSorter(successors).static_order():
        reach[event] = bits.get(event, 0)
        for after in successors.get(event, ()):
            reach[event] |= reach[after]
    return {event: reach[event] for event in bits}


def _event_order(graph: Graph, inside: Set[int]) -> Iterator[tuple[int, int]]:
    for node in inside:
        yield 2 * node, 2 * node + 1
        for target, kinds in graph.get(node, {}).items():
            if target in inside and ("ww" in kinds or "wr" in kinds):
                yield 2 * node + 1, 2 * target
            elif target in inside and "rw" in kinds:
                yield 2 * node, 2 * target + 1


def _propagate(
    reach: _Reach, bits: Mapping[int, int], pairs: list[Edge], chosen: list[Edge], budget: Budget
) -> tuple[list[Edge], list[Edge], Edge | None]:
    """Order each pair that has one possible order. Return the other pairs, all choices, and a pair without any."""
    chosen = list(chosen)
    count = len(pairs) + 1
    while len(pairs) < count:
        count = len(pairs)
        undecided = []
        budget.steps -= count
        for pair in pairs:
            possible = [
                edge for edge in (pair, _reverse(pair)) if not reach[2 * edge.target] & bits[2 * edge.source + 1]
            ]
            if not possible:
                return [], chosen, pair
            if len(possible) > 1:
                undecided.append(pair)
            elif not reach[2 * possible[0].source + 1] & bits[2 * possible[0].target]:
                _with_edge(reach, bits, possible[0], budget)
                chosen += possible
        pairs = undecided
    return pairs, chosen, None


def _with_edge(reach: _Reach, bits: Mapping[int, int], edge: Edge, budget: Budget) -> _Reach:
    """Record in ``reach`` that the edge's source commits before its target starts."""
    budget.steps -= len(reach)
    if budget.steps < 0:
        raise OutOfSteps
    commit = bits[2 * edge.source + 1]
    following = reach[2 * edge.target]
    for event, mask in reach.items():
        if mask & commit:
            reach[event] = mask | following
    return reach


def _reverse(edge: Edge) -> Edge:
    return Edge(edge.target, edge.source, edge.kind, edge.key)
