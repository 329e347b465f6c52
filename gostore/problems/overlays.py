"""Problems of large networks: averaging, overlays and distributed hash tables."""

from __future__ import annotations

import hashlib
import math
import statistics
from collections.abc import Collection, Hashable, Mapping, Sequence
from functools import lru_cache
from itertools import pairwise
from random import Random
from typing import TYPE_CHECKING, Any, Final

from gostore.check.models import freeze, show_value
from gostore.check.observed_properties import observed
from gostore.check.run_view import ObservedRequest, RunView
from gostore.check.specification import Specification
from gostore.problems.problem import Picture, Problem, goal, safety
from gostore.problems.witnesses import first, unreachable_node
from gostore.problems.workloads import Service, Workload
from gostore.protocol.roles import role

if TYPE_CHECKING:
    import networkx as nx

IDENTIFIERS: Final = 2**160

EVICTION_TESTS_SHARE: Final = 0.3
"""The share of the larger random tests of an overlay that check how it announces evictions."""


class Averaging(Problem):
    """Every node's estimate converges to the average of the nodes' values. Result: the mean of the estimates.

    A node's value is its attribute ``value`` in the graph, or else that parameter of the class, or else 0. The request
    ``add(amount)`` changes it.
    """

    name = "averaging"
    topology = "connected"
    sizes = (2, 3, 4, 6)
    patience_s = 600.0
    estimate: str = "estimate"
    """The attribute that holds a node's estimate."""
    tolerance: float = 1e-6
    """The largest error of an estimate, as a share of the largest absolute value."""
    is_convex: bool = False
    """Whether each estimate is a weighted mean of the values at all times, and so lies between their extremes."""

    def __init__(self, **parameters: object) -> None:
        super().__init__(**parameters)
        if not self.is_convex:  # the verdict must not list a property that checks nothing
            vars(self)["estimates_stay_in_range"] = None

    def _values(self, view: RunView) -> list[float]:
        default = view.parameters.get("value", 0)
        values = {node: float(view.data(node).get("value", default)) for node in view.names}
        for request in view.requests:
            if request.kind == "add" and not request.is_refused:
                values[request.node] += request.args[0]
        return list(values.values())

    @safety
    def estimates_stay_in_range(self, view: RunView) -> str | None:
        if any(request.kind == "add" for request in view.requests):  # a node with little weight magnifies the amount
            return None
        values = self._values(view)
        least = min(values)
        most = max(values)
        error_max = self.tolerance * max(map(abs, values))
        for node, estimate in view.attribute(self.estimate).items():
            if estimate is not None and not least - error_max <= estimate <= most + error_max:
                return f"{node} estimates {estimate:g}, but all values are between {least:g} and {most:g}"
        return None

    @goal
    def estimates_converge(self, view: RunView) -> str | None:
        values = self._values(view)
        average = statistics.fmean(values)
        error_max = self.tolerance * max(map(abs, values))
        for node, estimate in view.attribute(self.estimate).items():
            if estimate is None or not math.isclose(estimate, average, abs_tol=error_max):
                return f"{node} estimates {estimate}, but the average is {average}"
        return None

    def instance(self, rng: Random, graph: nx.Graph) -> None:
        for node in graph:
            graph.nodes[node]["value"] = rng.randrange(100)

    def result(self, view: RunView) -> float:
        return statistics.fmean(view.attribute(self.estimate).values())

    def picture(self, view: RunView) -> Picture:
        values = dict(zip(view.names, self._values(view), strict=True))
        return Picture(
            values=values, caption=f"the nodes' values, whose average is {statistics.fmean(values.values()):g}"
        )


class JoinedNetwork(Problem):
    """A network that its nodes join through the ``contact`` of the class, or the first node.

    Periodic maintenance keeps changing the links, so the goals need not stay true.
    """

    sizes = (3, 6, 9, 12)
    goals_last = False
    neighbours: str = "neighbours"
    """The attribute that holds a node's neighbours: a collection of nodes, or a dictionary of such collections."""
    needs_contact: bool = True
    """Whether the goals apply only while the contact runs, because a node may not have joined yet."""

    def _has_contact(self, view: RunView) -> bool:
        contact = view.parameters.get("contact")
        name = view.names[0] if contact is None else view.name_of(contact)
        return name in view.running or not self.needs_contact

    def _tables(self, view: RunView) -> dict[str, list[Any]]:
        return {node: _nodes_in(held) for node, held in view.attribute(self.neighbours).items()}

    def _edges(self, view: RunView) -> list[tuple[str, str]]:
        tables = self._tables(view).items()
        return [(node, peer) for node, peers in tables for peer in peers if peer != node and view.is_node(peer)]

    def _graph(self, view: RunView, *, is_directed: bool) -> nx.Graph:
        import networkx as nx

        graph = nx.DiGraph() if is_directed else nx.Graph()
        graph.add_nodes_from(map(view.label, view.running))
        graph.add_edges_from((view.label(node), view.label(peer)) for node, peer in self._edges(view))
        return graph


def _nodes_in(held: Collection[Any]) -> list[Any]:
    if isinstance(held, Mapping) and all(isinstance(value, list | tuple | set) for value in held.values()):
        return [node for nodes in held.values() for node in _nodes_in(nodes)]
    return sorted(held, key=str) if isinstance(held, set | frozenset) else list(held)


class Overlay(JoinedNetwork):
    """The nodes' partial views connect all running nodes, and forget the crashed ones.

    Result: a ``networkx.DiGraph`` of the views, or a ``networkx.Graph`` if they are symmetric.
    """

    name = "overlay"
    size: str | None = None
    """The parameter of the class that limits a view. Views must then fill at least half of it."""
    is_symmetric: bool = False
    """Whether two nodes must have each other in their views, or neither."""
    announces_evictions: bool = False
    """Whether a node tells a neighbour that it drops it, except after a timeout. It must then deliver its view at each
    change. Some random tests have neither timeouts nor crashes, and check this."""

    @safety
    def views_hold_other_nodes(self, view: RunView) -> str | None:
        for node, peers in self._tables(view).items():
            if wrong := [peer for peer in peers if peer == node or not view.is_node(peer)]:
                return f"the view of {node} has {show_value(wrong[0])}, which is not another node"
            if self.size is not None and len(peers) > view.parameters[self.size]:
                return f"the view of {node} has {len(peers)} nodes, but {self.size} is {view.parameters[self.size]}"
        return None

    @goal
    def views_connect_the_running_nodes(self, view: RunView) -> str | None:
        if not self._has_contact(view):
            return None
        edges = self._edges(view)
        running = set(view.running)
        links = set(edges)
        for node, peer in edges:
            if peer not in running:
                return f"{node} has not forgotten {peer}, which has crashed"
            if self.is_symmetric and (peer, node) not in links:
                return f"{node} has {peer} in its view, but not the other way round"
        start = view.running[0]
        if apart := unreachable_node(edges, start, view.running):
            return f"no path leads from {start} to {apart}"
        if apart := unreachable_node(((peer, node) for node, peer in edges), start, view.running):
            return f"no path leads from {apart} to {start}"
        return None

    @goal
    def views_are_filled(self, view: RunView) -> str | None:
        if self.size is None or not self._has_contact(view):
            return None
        least = min(view.parameters[self.size], len(view.running) - 1) // 2
        tables = self._tables(view).items()
        return first(f"the view of {node} has only {len(peers)} nodes" for node, peers in tables if len(peers) < least)

    def adapt(self, rng: Random, spec: Specification) -> Specification:
        # The smallest size is searched exhaustively, and then simulated with timeouts, whatever their budget is.
        if not self.announces_evictions or len(spec.names) <= self.sizes[0] or rng.random() >= EVICTION_TESTS_SHARE:
            return spec
        invariants = [*spec.invariants, observed(self.evictions_are_announced)]
        return spec.without("eventually", "eventually_always").replace(timers=0, crashes=0, always=invariants)

    def evictions_are_announced(self, view: RunView, in_flight: Sequence[object]) -> str | None:
        """The invariant of runs without timeouts and crashes: a link that one end has never dropped has both ends.

        Other links may have one end until a timeout, because a request for a link can cross the notice of its eviction.
        """
        if in_flight:
            return None
        tables = self._tables(view)
        for node, peer in self._edges(view):
            if node not in tables[peer] and not _has_dropped(view.delivered[node], peer):
                return f"no message is in flight, and {node} has kept {peer} in its view, but not the other way round"
        return None

    def result(self, view: RunView) -> nx.Graph:
        return self._graph(view, is_directed=not self.is_symmetric)

    def picture(self, view: RunView) -> Picture:
        edges = self._edges(view)
        caption = f"the overlay, with {len(edges) / len(view.names):.1f} neighbours per node"
        return Picture(edges, is_directed=not self.is_symmetric, caption=caption)


def _has_dropped(views: Sequence[Any], peer: str) -> bool:
    """Return whether ``peer`` has ever left the successive ``views`` of a node."""
    return any(peer in _nodes_in(earlier) and peer not in _nodes_in(later) for earlier, later in pairwise(views))


@lru_cache(maxsize=2**17)
def _identifier_of(text: str) -> int:
    return int.from_bytes(hashlib.sha1(text.encode(), usedforsecurity=False).digest())


class DistributedHashTable(JoinedNetwork, Service):
    """The request ``lookup(key)`` returns the running node that is closest to the key, or a list that begins with it.

    The identifier of a key or a node is the SHA-1 hash of its text or name. Lookups need only be right once the routing
    tables are. Result: a ``networkx.DiGraph`` of these tables, whose attribute ``graph["owners"]`` has the node that
    each lookup has found.
    """

    name = "distributed hash table"
    waits_for_goals = True
    metric: str = "ring"
    """``"ring"``: a key belongs to the next node clockwise, and a node's first neighbour is its successor. ``"xor"``:
    it belongs to the node with the least exclusive or, and a node knows one in each range of distances that has any."""
    stores_values: bool = False
    """Whether ``get(key)`` returns the value of an earlier ``put(key, value)``."""
    joined: Mapping[str, Any] = {}
    """The parameters with which the nodes begin with correct tables. A random test needs them to check lookups."""
    choices = {"metric": ("ring", "xor")}  # noqa: RUF012

    def _owner_of(self, view: RunView, key: object) -> str:
        target = _identifier_of(str(key))
        if self.metric == "xor":
            return min(view.running, key=lambda node: _identifier_of(node) ^ target)
        return min(view.running, key=lambda node: (_identifier_of(node) - target) % IDENTIFIERS)

    def _lookups(self, view: RunView) -> list[tuple[ObservedRequest, Any]]:
        answered = [one for one in view.requests if one.kind == "lookup" and one.is_answered]
        return [(one, one.result[0] if isinstance(one.result, list) and one.result else one.result) for one in answered]

    @safety
    def lookups_find_the_owner(self, view: RunView) -> str | None:
        for request, found in self._lookups(view):
            if found != (owner := self._owner_of(view, request.args[0])):
                return f"{request} found {show_value(found)}, but the key belongs to {owner}"
        return None

    @safety
    def stored_values_are_found(self, view: RunView) -> str | None:
        if not self.stores_values:
            return None
        # The records do not order the requests of different nodes, so only those of one client at one node compare.
        stored: dict[Hashable, Any] = {}
        for request in view.requests:
            if not request.is_answered or request.kind not in ("put", "get"):
                continue
            key = request.client, request.node, freeze(request.args[0])
            if request.kind == "put":
                stored[key] = request.args[1]
            elif key in stored and freeze(request.result) != freeze(stored[key]):
                return f"{request} returned {show_value(request.result)}, although {show_value(stored[key])} was put"
        return None

    @goal
    def routing_tables_are_correct(self, view: RunView) -> str | None:
        if not self._has_contact(view):
            return None
        tables = self._tables(view)
        return _wrong_successor(tables) if self.metric == "ring" else _empty_bucket(tables)

    def requests(self, rng: Random, view: RunView, count: int) -> Workload:
        workload: Workload = {}
        for number in range(1, count + 1):
            node = rng.choice(view.names)
            key = rng.choice([f"key{rng.randrange(1000)}", rng.choice(view.names)])  # a node's name tests the borders
            workload.setdefault(node, []).append(("lookup", key))
            if self.stores_values and number % 4 == 0:
                workload[node] += [("put", f"item{number}", number), ("get", f"item{number}")]
        return workload

    def adapt(self, rng: Random, spec: Specification) -> Specification:
        # After an early timeout, a node takes a running one for crashed. A lookup may then pass over the owner, and
        # the network may split for ever. The properties therefore apply only to runs without early timeouts.
        timely = spec.replace(timers=0)
        test = rng.choice(["join", "join", "early timeouts", *(["lookup", "lookup", "repair"] if self.joined else [])])
        if test == "early timeouts":  # Nodes must still not raise an exception.
            return spec.replace(ask=None).without("eventually", "eventually_always")
        if test == "join":
            return timely.replace(ask=None)
        parameters = {**self.joined, **getattr(spec.protocol, "parameters", {})}
        joined = timely.replace(protocol=role(spec.protocol, **parameters))
        return joined.replace(ask=None) if test == "repair" else joined.replace(crashes=0)

    def result(self, view: RunView) -> nx.Graph:
        graph = self._graph(view, is_directed=True)
        graph.graph["owners"] = {freeze(one.args[0]): view.label(found) for one, found in self._lookups(view)}
        return graph

    def picture(self, view: RunView) -> Picture:
        if self.metric == "xor":
            return Picture(self._edges(view), is_directed=True, caption="the routing tables")
        successors = [(node, peers[0]) for node, peers in self._tables(view).items() if peers and peers[0] != node]
        return Picture(successors, is_directed=True, caption="the ring, with an arrow to each node's successor")


def _wrong_successor(tables: Mapping[str, list[Any]]) -> str | None:
    # A node that has lost all its successors at once cannot find the ring again, and no ring protocol claims that.
    if any(peers and tables.keys().isdisjoint(peers) for peers in tables.values()):
        return None
    ring = sorted(tables, key=_identifier_of)
    wrong = ((node, successor) for node, successor in pairwise([*ring, ring[0]]) if tables[node][:1] != [successor])
    return first(
        f"the successor of {node} is {successor}, but its table is {tables[node]}" for node, successor in wrong
    )


def _empty_bucket(tables: Mapping[str, list[Any]]) -> str | None:
    """Describe a node that knows no running node in a range of distances that has one, or return None."""

    def bucket_of(node: str, other: str) -> int:
        return (_identifier_of(node) ^ _identifier_of(other)).bit_length()

    for node, peers in tables.items():
        filled = {0, *(bucket_of(node, peer) for peer in peers if peer in tables)}
        if missed := first(other for other in tables if bucket_of(node, other) not in filled):
            return f"{node} knows no running node at the distance of {missed}"
    return None
