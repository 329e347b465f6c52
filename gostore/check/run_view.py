"""The view of a run that a property gets if it reads requests and deliveries, and not only the nodes' objects."""

from __future__ import annotations

import inspect
import math
import operator
from collections.abc import Collection, Hashable, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.check.run_records import (
    Abandoned,
    Answered,
    Crash,
    Delivery,
    RecordedNodes,
    Records,
    RecordSource,
    Requested,
    with_records,
)
from gostore.common.errors import ConfigError, NotSupported
from gostore.common.system.available_memory import free_bytes
from gostore.common.user_arguments import read_signature
from gostore.protocol.roles import Role, nodes_of
from gostore.protocol.solving_layers import serving_nodes, solver_of

if TYPE_CHECKING:
    import networkx as nx

SMALL_NODES_MAX: Final = 3_000
EDGE_BYTES_MIN: Final = 100
"""A complete graph of more nodes is built only if the free memory has this much for each edge, as networkx needs."""


@dataclass(slots=True)
class ObservedRequest:
    """A client's request that has reached ``node``.

    ``is_answered`` says that the node has replied with ``result``, and ``is_refused`` that it has called
    ``request.fail``. A request ``is_lost`` if its node has crashed before either, the reply has come too late, or
    the node has answered that the outcome is unknown.
    """

    client: str
    node: str
    kind: str
    args: tuple[Any, ...]
    is_answered: bool = False
    is_refused: bool = False
    is_lost: bool = False
    result: Any = None

    @property
    def is_waiting(self) -> bool:
        """Whether the client can still get a reply. In a cluster, that includes a reply that is in flight."""
        return not (self.is_answered or self.is_refused or self.is_lost)

    def __str__(self) -> str:
        return f"{self.kind}({', '.join(f'{arg!r:.60}' for arg in self.args)}) at {self.node}"


class Scenario(NamedTuple):
    """What a view knows from its specification: the class or role, the Byzantine nodes, and the number of requests."""

    protocol: Any = None
    byzantine: tuple[str, ...] = ()
    requests: int = 0
    hides_objects: bool = False
    """Whether the nodes' objects are in another process, and no replies to ``peek`` stand for them."""


class HiddenObjectsError(NotSupported):
    """A property has read the object of a node that runs in a sandbox."""


class RunView:
    """A run so far: the nodes with their objects and links, and the requests and deliveries of each.

    Every engine gives this view to the properties of a :class:`gostore.Problem`, and to a function of
    :func:`gostore.check.observed`. Nodes appear by name. A Byzantine node has no object and no deliveries here.
    The events of one node are in order, but there is no order between nodes. Do not modify any part.
    """

    def __init__(self, nodes: RecordedNodes, scenario: Scenario) -> None:
        self._nodes = nodes
        self._source = nodes.source
        self._topology = nodes.topology
        self.scenario = scenario
        self.has_read_objects = False
        """Whether a property has read :attr:`nodes`, so that its result depends on more than the records."""

    # the nodes

    @cached_property
    def names(self) -> tuple[str, ...]:
        """All nodes, in the order of ``me.nodes()``. Of several roles, a problem sees those that declare it."""
        protocol = self.scenario.protocol
        if self._topology is not None:
            return serving_nodes(protocol, self._topology)
        if isinstance(protocol, Mapping):
            return serving_nodes(protocol, nodes_of(None, tuple(protocol), None, tuple(self._nodes.names)))
        return tuple(sorted(self._nodes.names, key=lambda name: (len(name), name)))

    @property
    def all_roles(self) -> RunView:
        """The view of the same run that also has the nodes of the roles which do not declare the problem."""
        if not isinstance(self.scenario.protocol, Mapping):
            return self
        self.has_read_objects = True  # The other view may read them.
        return RunView(self._nodes, self.scenario._replace(protocol=None))

    @cached_property
    def byzantine(self) -> frozenset[str]:
        """The Byzantine nodes."""
        return frozenset((*self.scenario.byzantine, *self._source.byzantine()))

    @cached_property
    def running(self) -> tuple[str, ...]:
        """The nodes that are up, and not Byzantine."""
        return tuple(name for name in self.names if name in self._nodes and name not in self.byzantine)

    @cached_property
    def correct(self) -> tuple[str, ...]:
        """The running nodes that have never crashed."""
        records = self._source.abridged()
        return tuple(name for name in self.running if Crash not in map(type, records.get(name, ())))

    @property
    def nodes(self) -> dict[str, Any]:
        """The object of each running node."""
        if self.scenario.hides_objects:
            raise HiddenObjectsError("the nodes' objects stay in the student's process; read their state with peek=")
        self.has_read_objects = True
        return {name: self._nodes[name] for name in self.running}

    def attribute(self, name: str) -> dict[str, Any]:
        """Return an attribute of each running node or, in a stack of ``over``, of each upper layer that has started.

        Args:
            name: The name of the attribute. That of a layer is dotted, as in ``"overlay.active"``.

        Raises:
            ConfigError: A node lacks the attribute.
            AssertionError: A node fails to compute it, which violates the property that has asked.
        """
        read = operator.attrgetter(name)
        values = {}
        instances = self.nodes
        for layer in solver_of(self.scenario.protocol).path:
            layers = {node: getattr(instance, layer) for node, instance in instances.items()}
            instances = {node: instance for node, instance in layers.items() if instance is not None}
        for node, instance in instances.items():
            try:
                values[node] = read(instance)
            except AttributeError as error:
                raise ConfigError(
                    f"a property reads the attribute {name!r} of {node}, but {error}; set it in __init__, or give the "
                    "name of your own attribute to gs.solves"
                ) from None
            except (ArithmeticError, LookupError, TypeError, ValueError) as error:  # The node's own code computes it.
                raise AssertionError(f"{name} of {node} raises {type(error).__name__}: {error}") from error
        return values

    @cached_property
    def parameters(self) -> dict[str, Any]:
        """The parameters of the class, or of a stack's upper layer: those of its role, and the other defaults."""
        return parameters_of(solver_of(self.scenario.protocol).protocol)

    # the network

    @cached_property
    def graph(self) -> nx.Graph:
        """The working links with their attributes, between the nodes' names. Without a graph, it is complete."""
        import networkx as nx

        if self._topology is None:
            count = len(self.names)
            if count > SMALL_NODES_MAX and math.comb(count, 2) * EDGE_BYTES_MIN > free_bytes():
                raise ConfigError(f"the links between all {count:,} nodes do not fit into memory; pass a sparse graph")
            return nx.complete_graph(self.names)
        graph = nx.DiGraph() if self._topology.is_directed else nx.Graph()
        graph.add_nodes_from((name, self._topology.data[name]) for name in self.names)
        graph.add_edges_from(self._topology.edges())
        graph.remove_nodes_from([name for name in self._topology if name not in self._name_set])
        return graph

    def neighbours(self, node: str) -> Collection[str]:
        """Return the nodes to which a node can send.

        Args:
            node: The name of the node.
        """
        if self._topology is None:
            return [name for name in self.names if name != node]
        if len(self.names) < len(self._topology):
            return [name for name in self._topology.successors[node] if name in self._name_set]
        return self._topology.successors[node].keys()

    def data(self, node: str) -> Mapping[str, Any]:
        """Return the attributes of a node in the graph, which it reads as ``me.data``.

        Args:
            node: The name of the node.
        """
        return {} if self._topology is None else self._topology.data[node]

    def edge(self, source: str, target: str) -> Mapping[str, Any]:
        """Return the attributes of a link, which are empty if there is none.

        Args:
            source: The name of the node at which the link begins.
            target: The name of the node at which it ends.
        """
        return {} if self._topology is None else self._topology.successors[source].get(target, {})

    def is_node(self, value: object) -> bool:
        """Return whether a value is the name or the label of a node.

        Args:
            value: A value of any type, such as a delivery.
        """
        name = self.name_of(value)
        return isinstance(name, str) and name in self._name_set

    @cached_property
    def _name_set(self) -> frozenset[str]:
        return frozenset(self.names)

    def label(self, node: str) -> Hashable:
        """Return the label of a node in the user's graph, or else its name.

        Args:
            node: The name of the node.
        """
        return node if self._topology is None else self._topology.label_of(node)

    def name_of(self, node: object) -> str:
        """Return the name of a node. A value that is no node is returned unchanged.

        Args:
            node: The name or the label of the node.
        """
        name: str = node if self._topology is None else self._topology.name_of(node)  # type: ignore[assignment]
        return name

    # requests and deliveries

    @cached_property
    def _records(self) -> Records:
        return self._source.whole()

    @cached_property
    def lives(self) -> list[tuple[str, list[Any]]]:
        """The node and the deliveries of each incarnation, also of those that have crashed."""
        lives: list[tuple[str, list[Any]]] = []
        for name in self.names:
            if name in self.byzantine:
                continue
            lives.append((name, []))
            for entry in self._records.get(name, ()):
                if type(entry) is Delivery:
                    lives[-1][1].append(entry.value)
                elif type(entry) is Crash:
                    lives.append((name, []))
        return lives

    @cached_property
    def delivered(self) -> dict[str, list[Any]]:
        """The values that each running node has delivered since its latest start."""
        latest = dict(self.lives)
        return {name: latest[name] for name in self.running}

    @cached_property
    def deliveries(self) -> list[tuple[str, Any]]:
        """The node and the value of every delivery, also of those before a crash."""
        return [(name, value) for name, values in self.lives for value in values]

    @cached_property
    def last(self) -> dict[str, Any]:
        """The latest delivery of each running node that has made one since its latest start.

        A search has fewer states if its properties read only this, and finitely many even if deliveries never end.
        """
        records = self._source.abridged()
        last = {}
        for name in self.running:
            entry = next((one for one in reversed(records.get(name, ())) if type(one) in (Delivery, Crash)), None)
            if type(entry) is Delivery:
                last[name] = entry.value
        return last

    @cached_property
    def events(self) -> dict[str, list[ObservedRequest | Delivery | Crash]]:
        """The requests, deliveries and crashes of each node, in their local order. A delivery has a ``value``."""
        return {name: _events_of(name, self._records.get(name, ())) for name in self.names}

    @cached_property
    def requests(self) -> list[ObservedRequest]:
        """The requests that have reached a node, also a Byzantine one. Each attempt of a retried request counts."""
        helpers = (_events_of(name, record) for name, record in self._records.items() if name not in self.events)
        by_node = [*self.events.values(), *(helpers if isinstance(self.scenario.protocol, Mapping) else ())]
        return [event for events in by_node for event in events if type(event) is ObservedRequest]

    def without(self, node: str | None) -> RunView:
        """Return a view of the same run in which a node is not running.

        Args:
            node: The name of the node. With None, the result is this view.
        """
        if node is None:
            return self
        self.has_read_objects = True  # The other view may read them.
        others = {name: instance for name, instance in self._nodes.items() if name != node}
        nodes = with_records(others, self._nodes.names, self._source)
        return RunView(nodes, self.scenario)

    def freeze(self) -> None:
        """Read the records now, so that the view keeps showing this state while its cluster goes on or stops."""
        self._records, self.correct, self.last  # noqa: B018 - these are cached properties

    @property
    def cluster(self) -> Any:
        """The simulated or real cluster, for reading a result. In a search it is None, so no property may need it."""
        return self._source.cluster


def source_of(view: RunView) -> RecordSource:
    """Return the source of the records that ``view`` shows."""
    return view._source


def _events_of(node: str, record: Collection[Any]) -> list[ObservedRequest | Delivery | Crash]:
    """Return a node's record with each reply entered into its request."""
    events: list[ObservedRequest | Delivery | Crash] = []
    waiting: dict[tuple[str, str], list[ObservedRequest]] = {}  # by client and kind
    for entry in record:
        if type(entry) is Requested:
            request = ObservedRequest(entry.client, node, entry.kind, tuple(entry.args))
            waiting.setdefault((entry.client, entry.kind), []).append(request)
            events.append(request)
        elif type(entry) is Answered:
            # A client has one request at a time, so all that wait are attempts of the same one, or were given up.
            attempts = waiting.pop((entry.client, entry.kind), [])
            for request in attempts:
                _enter_reply(request, entry)
        elif type(entry) is Abandoned:
            waiting[entry.client, entry.kind].pop().is_lost = True
        else:
            events.append(entry)
        if type(entry) is Crash:
            for request in (one for attempts in waiting.values() for one in attempts):
                request.is_lost = True
            waiting.clear()
    return events


def _enter_reply(request: ObservedRequest, reply: Answered) -> None:
    if repr(request.args) != repr(tuple(reply.args)):  # `==` would raise an error for NumPy arrays
        request.is_lost = True  # its client has gone on to another request
    elif reply.is_indefinite:
        request.is_lost = True
    elif reply.ok:
        request.is_answered = True
        request.result = reply.result
    else:
        request.is_refused = True


def parameters_of(protocol: Any) -> dict[str, Any]:
    """Return the parameters of a class or a role, with the defaults of the ``__init__`` of the class and its bases."""
    cls, given = (protocol.protocol, protocol.parameters) if isinstance(protocol, Role) else (protocol, {})
    defaults: dict[str, Any] = {}
    for base in reversed(getattr(cls, "__mro__", ())):
        if inspect.isfunction(initialize := vars(base).get("__init__")):
            parameters = read_signature(initialize).parameters.values()
            defaults |= {one.name: one.default for one in parameters if one.default is not one.empty}
    return {**defaults, **given}
