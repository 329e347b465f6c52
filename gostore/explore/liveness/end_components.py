"""Fair random draws: the parts of a graph in which an execution can stay with a probability above 0.

A step that is taken again and again in one state has each of its results again and again, with probability 1. An
execution can therefore stay only in an *end component*: strongly connected states, with steps all of whose results lie
among them (Baier and Katoen: "Principles of Model Checking", 2008, section 10.6).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence

from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.model.continuation import FairState
from gostore.explore.model.step import Step

Edge = tuple[Step, FairState]

Graph = Mapping[FairState, Sequence[Edge]]


def end_components(
    model: FairModel, edges: Graph, states: Sequence[FairState], *, circulating: bool
) -> Iterator[Graph]:
    """Yield the maximal end components among the strongly connected ``states``."""
    import networkx as nx

    results = {
        state: Counter(model.choice(state, step) for step in model.steps(state, circulating=circulating))
        for state in states
    }

    def staying(state: FairState, members: Collection[FairState]) -> list[Edge]:
        """Return the edges of those choices in ``state`` all of whose random results lie among ``members``."""
        inside = [edge for edge in edges[state] if edge[1] in members]
        leaving = results[state] - Counter(model.choice(state, step) for step, _ in inside)
        return [edge for edge in inside if model.choice(state, edge[0]) not in leaving]

    candidates = [set(states)]
    for members in candidates:  # Each new candidate is smaller than the one that it comes from.
        graph = {state: staying(state, members) for state in sorted(members)}
        successors = nx.DiGraph({state: [target for _, target in own] for state, own in graph.items()})
        parts = list(nx.strongly_connected_components(successors))
        if len(parts) > 1:
            candidates += parts
        elif all(graph.values()):  # A single state without an edge counts as strongly connected, but has no cycle.
            yield graph
