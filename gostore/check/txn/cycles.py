"""Graph algorithms for finding transaction anomalies: strongly connected components and paths over typed edges."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Edge:
    """A dependency between two transactions: ``source`` must precede ``target`` in any serial order.

    ``kind`` is the type of the dependency. It arises from the versions ``before`` and ``after`` of ``key``.
    """

    source: int
    target: int
    kind: str
    key: str = ""
    before: int = 0
    after: int = 0
    phantom: bool = False
    """Whether the version appeared in a key range that ``source`` had read (a predicate anti-dependency)."""
    why: str = ""
    """A description of the reason, for edges that are not explained by version numbers."""


Graph = Mapping[int, Mapping[int, Mapping[str, Edge]]]
"""A directed graph with typed edges, as nested mappings: source -> target -> kind -> edge."""


def edges_of(graph: Graph, inside: Set[int], kind: str) -> Iterator[Edge]:
    """Yield the edges of type ``kind`` that have both ends in ``inside``, in the graph's iteration order."""
    for source, targets in graph.items():
        if source in inside:
            for target, kinds in targets.items():
                if target in inside and kind in kinds:
                    yield kinds[kind]


def components(graph: Graph, kinds: Sequence[str]) -> list[frozenset[int]]:
    """Return the strongly connected components with more than one node, using only edges of the given kinds."""
    import networkx as nx

    chosen = {
        source: [target for target, edges in targets.items() if not edges.keys().isdisjoint(kinds)]
        for source, targets in graph.items()
    }
    return [frozenset(nodes) for nodes in nx.strongly_connected_components(nx.DiGraph(chosen)) if len(nodes) > 1]


def shortest_path(
    graph: Graph, inside: Set[int], source: int, target: int, kinds: Sequence[str], needed: str | None = None
) -> list[Edge] | None:
    """Return a shortest path from ``source`` to ``target`` within the nodes ``inside``, or None if there is none.

    The path uses only edges of ``kinds``, and prefers those listed first. If ``needed`` is given, the path must include
    an edge of that kind; it may then visit a node twice.
    """
    begin = (source, needed is None)
    parents: dict[tuple[int, bool], tuple[tuple[int, bool], Edge] | None] = {begin: None}
    queue = deque([begin])
    while queue:
        state = queue.popleft()
        if state == (target, True):
            path: list[Edge] = []
            while (step := parents[state]) is not None:
                state, edge = step
                path.append(edge)
            return path[::-1]
        node, has_needed = state
        for neighbour, edges in graph.get(node, {}).items():
            if neighbour in inside:
                for kind in kinds:
                    after = (neighbour, has_needed or kind == needed)
                    if kind in edges and after not in parents:
                        parents[after] = (state, edges[kind])
                        queue.append(after)
    return None


def nonadjacent_cycle(graph: Graph, inside: Set[int], kinds: Sequence[str], apart: str) -> list[Edge] | None:
    """Return a cycle within ``inside`` in which no two edges of kind ``apart`` are adjacent, or None if there is none.

    The search takes linear time. It doubles each node ``n``: edges of kind ``apart`` lead to ``2n + 1``, which no such
    edge leaves, and the other edges of ``kinds`` lead to ``2n``. Any cycle of that graph then has the property.
    """
    doubled: dict[int, dict[int, dict[str, Edge]]] = {}
    for node in sorted(inside):
        for target, edges in graph.get(node, {}).items():
            kind = next((kind for kind in kinds if kind in edges and kind != apart), apart)
            if target in inside and kind in edges:
                sources = (2 * node,) if kind == apart else (2 * node, 2 * node + 1)
                for source in sources:
                    doubled.setdefault(source, {})[2 * target + (kind == apart)] = {kind: edges[kind]}
    for component in components(doubled, kinds):
        start = min(component)
        second, edges = next(item for item in doubled[start].items() if item[0] in component)
        return _simple_cycle([*edges.values(), *(shortest_path(doubled, component, second, start, kinds) or ())], apart)
    return None


def _simple_cycle(walk: list[Edge], apart: str) -> list[Edge]:
    """Return a cycle that visits no node twice, from a closed walk. Neither has adjacent edges of kind ``apart``."""
    path: list[Edge] = []
    position: dict[int, int] = {}
    for edge in walk:
        position[edge.source] = len(path)
        path.append(edge)
        if (first := position.get(edge.target)) is not None:
            if not path[first].kind == edge.kind == apart:
                return path[first:]
            # The loop begins and ends with that kind, so the edges before and after it are of other kinds.
            for removed in path[first:]:
                del position[removed.source]
            del path[first:]
    raise AssertionError("a closed walk without adjacent edges of a kind contains such a cycle")
