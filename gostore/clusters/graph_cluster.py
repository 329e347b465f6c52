"""The operations of a protocol cluster that concern its network: links, rounds, quiescence, and results as a graph.

Every change of the graph follows one path. A public method validates its arguments, and plans the change as a
:class:`~gostore.protocol.graph_change.GraphChange`, in which the user's labels have become the names of nodes. The
backend then applies that in ``_change_graph``.
"""

from __future__ import annotations

import asyncio
import warnings
from abc import abstractmethod
from collections.abc import Awaitable, Callable, Hashable, Iterable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.clusters.base import check_number
from gostore.clusters.user_code_cluster import UserCodeCluster
from gostore.common.call_site import user_stacklevel
from gostore.common.errors import BadRequest, GoStoreError, NotSupported, Timeout
from gostore.common.sync_wrappers import sync_twin
from gostore.common.system.lazy_views import load_view
from gostore.common.tab_completion import hidden_members
from gostore.common.usage_hints import suggests_keywords
from gostore.common.user_arguments import is_exact_int
from gostore.protocol.graph_attributes import Attributes, copy_attributes
from gostore.protocol.graph_change import Ends, GraphChange, GraphNode, change_of_link, difference
from gostore.protocol.graph_conversion import names_for, plain_label
from gostore.protocol.layer_views import HiddenLayers, Hide
from gostore.protocol.message_labels import attributes_of
from gostore.protocol.node_positions import NodePositions
from gostore.protocol.object_attributes import uncopied_attributes
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.protocol.state_graph import (
    EdgeSelector,
    add_properties,
    plain_graph,
    pointer_graph,
    shown_state,
    state_graph,
)
from gostore.protocol.topology import NetworkxGraph, Topology, is_graph

if TYPE_CHECKING:
    import networkx as nx

SETTLED_TIMEOUT_S: Final = 60.0
"""Default timeout, in seconds, of the waits for quiescence and for rounds."""

LINK_CHANGES: Final = ("fail_link", "restore_link", "add_link")
"""The names under which the journal records the changes of links, as events of the kind ``fault``."""

SET_GRAPH: Final = "set_graph"
"""The name under which the journal records any other change of the graph."""

SHOWN_MAX: Final = 5
"""The number of activities that the error of :meth:`GraphCluster.wait_settled` lists."""


class Announcement(NamedTuple):
    """The kind and the arguments of the ``fault`` event that records a change of the graph."""

    kind: str
    arguments: Mapping[str, Any]


@hidden_members("enter_next_graph", "first_topology", "has_graph_per_round", "join_as_successor")
class GraphCluster(UserCodeCluster):
    """The part of :class:`~gostore.clusters.protocol_cluster.ProtocolCluster` for graphs and synchronous rounds."""

    first_topology: Topology | None = None
    """The graph on which the cluster has started."""
    _round_ended: asyncio.Event | None = None
    """Set at the end of each round. The first wait for a round creates it."""
    _graph_of_round: Callable[[int], NetworkxGraph | None] | None = None
    """The user's function that returns the graph of a round, if :meth:`set_graph` was given one."""
    _graph_lock: AbstractAsyncContextManager[Any] = nullcontext()
    """Held from planning a change until it is made, where making it takes time."""

    @property
    def topology(self) -> Topology | None:
        """The present graph, or None if all nodes are connected. It has ``labels[name]`` and ``name_of(label)``."""
        return self.nodes.topology

    # changes of the graph

    async def set_graph(self, graph: NetworkxGraph | Callable[[int], NetworkxGraph | None]) -> None:
        """Change the nodes, links and attributes to those of ``graph`` at one instant, which takes no virtual time.

        Nodes are matched by label. A missing one leaves, a new one starts, and one that returns restarts with what it
        has saved. The messages on a removed link are lost. The ends of each changed link run ``on_link``, and already
        see the whole new graph.

        Args:
            graph: A networkx graph. With synchronous channels, it may be a function that returns the graph of a round,
                or None to keep the graph. It applies before the nodes send that round's messages. Rounds count from 1,
                and the messages of round ``cluster.rounds + 1`` have been sent, so it starts with the round after that.

        Raises:
            BadRequest: The graph is directed and the cluster's is not, or the reverse, or a node changes its role.
            ConfigError: The graph or one of its attributes is invalid. The cluster is then unchanged.
            NotSupported: The cluster has no graph, or a function is given without synchronous channels.

        Example::

            await cluster.set_graph(lambda round: nx.random_regular_graph(4, 100, seed=round))
        """
        self._checked_topology(SET_GRAPH)
        if not is_graph(graph) and callable(graph):  # a function that returns the graph of each round
            if self.channels != SYNCHRONOUS:
                raise NotSupported(f"set_graph: a function needs channels={SYNCHRONOUS!r}; otherwise pass each graph")
            self._note_graph(graph)
            self._graph_of_round = graph
            return
        wanted = _topology_of(graph)
        async with self._graph_lock:
            change = self._difference_to(wanted)
            self._note_graph(wanted)
            # A fixed graph replaces the function of an earlier call, but only if it is accepted.
            before = self.topology
            previous_function = self._graph_of_round
            self._graph_of_round = None
            try:
                await self._change_graph(change, self._announce(change))
            finally:
                if self.topology is before:  # the graph was refused
                    self._graph_of_round = previous_function

    set_graph_sync = sync_twin(set_graph)

    @property
    def has_graph_per_round(self) -> bool:
        """Whether :meth:`set_graph` has a function, so that each round must call :meth:`enter_next_graph`."""
        return self._graph_of_round is not None

    def enter_next_graph(self, take_turns: Callable[[Sequence[str]], Awaitable[None]]) -> Awaitable[None]:
        """Apply the graph of the next round. The present round's messages have arrived, and no node has seen them.

        The nodes that leave must still receive theirs, so ``take_turns`` first gives them their turn.
        """
        # Round `rounds + 1` is ending, and the nodes are about to send the messages of the one after it.
        return self._enter_graph_of(self.rounds + 2, take_turns)

    async def _enter_graph_of(self, number: int, take_turns: Callable[[Sequence[str]], Awaitable[None]]) -> None:
        """Change to the graph that the user's function returns for the round ``number``, unless that is None.

        ``take_turns`` lets the nodes that are about to leave end the present round. An error is not raised, but goes to
        :meth:`_fail_run`.
        """
        if self._graph_of_round is None:
            return
        try:
            graph = self._graph_of_round(number)
            if graph is None:
                return
            wanted = _topology_of(graph)
            async with self._graph_lock:
                change = self._difference_to(wanted)
                await take_turns(change.left)
                await self._change_graph(change, self._announce(change))
        except Exception as error:
            error.add_note(f"The function of set_graph was asked for round {number}, and will not be called again.")
            self._graph_of_round = None
            self._fail_run(error)

    def _fail_run(self, error: Exception) -> None:
        """Report an error of the function of :meth:`set_graph`, which has no caller."""
        self.failure_log.add_exception("the function of set_graph", error)

    def _note_graph(self, graph: Topology | Callable[[int], NetworkxGraph | None]) -> None:
        """Remember the argument of :meth:`set_graph`, if the run can be repeated."""

    def _difference_to(self, wanted: Topology) -> GraphChange:
        """Return the change that turns the present graph into ``wanted``. Raises :class:`BadRequest`."""
        before = self._checked_topology(SET_GRAPH)
        if wanted.is_directed != before.is_directed:
            remedy = "graph.to_directed()" if before.is_directed else "graph.to_undirected()"
            raise BadRequest(f"set_graph: a cluster stays directed or undirected, as it has started; pass {remedy}")
        nodes = {name: GraphNode(wanted.labels[name], wanted.data[name]) for name in wanted}
        # `wanted` has named its nodes independently, so its names are translated into those of the cluster.
        cluster_names = self._names_of(before, list(nodes.values()))
        return difference(before, wanted, dict(zip(nodes, cluster_names, strict=True)))

    def _names_of(self, topology: Topology, nodes: Sequence[GraphNode]) -> list[str]:
        """Return the name of each node: the one that it has or had, or else a new one. Raises :class:`BadRequest`."""
        names: dict[Hashable, str] = {}  # by label
        new_nodes = []
        for node in nodes:
            name = topology.name_of(node.label)
            if name not in topology and name not in topology.departed:
                new_nodes.append(node)
                continue
            role = self.role_of(name)
            if role is not None and node.attributes.get("role", role) != role:
                raise BadRequest(f"the node {node.label!r} cannot change its role, {role!r}; use a new label instead")
            names[node.label] = name
        if len(set(names.values())) < len(names):  # two labels have led to the same name
            raise BadRequest("the graph has a node twice, under its label and under its name; relabel one of them")
        if new_nodes:
            names |= self._new_names(new_nodes)
        return [names[node.label] for node in nodes]

    def _new_names(self, nodes: Sequence[GraphNode]) -> dict[Hashable, str]:
        """Map the labels of joining nodes to names that no node has had."""
        return names_for([node.label for node in nodes], self._is_name_used)

    def _is_name_used(self, name: str) -> bool:
        return self._checked_topology(SET_GRAPH).has_had_name(name)

    def _announce(self, change: GraphChange) -> Announcement:
        """Return the event that records a change: its size and, if the run has a recording, the change itself."""
        joined = change.joined(self._checked_topology(SET_GRAPH))
        link_count = sum(1 for _ in change.links())
        arguments: dict[str, Any] = {"joined": len(joined), "left": len(change.left), "links": link_count}
        if self._is_recorded():
            arguments["change"] = change.to_wire()
        return Announcement(SET_GRAPH, arguments)

    def _is_recorded(self) -> bool:
        """Return whether the run has a recording, which needs every change of the graph in full."""
        return True

    async def fail_link(self, source: Hashable, target: Hashable) -> None:
        """Let a link of the graph fail. Its messages are lost, including those in flight.

        The link leaves ``me.peers``, and both ends run ``on_link(peer, False)``. Use ``faults.partition`` for a failure
        that the nodes are not told of.

        Args:
            source: The name or label of the node at which the link begins.
            target: The name or label of the node at which it ends.

        Raises:
            BadRequest: There is no such working link.
        """
        await self._change_link("fail_link", source, target)

    fail_link_sync = sync_twin(fail_link)

    async def restore_link(self, source: Hashable, target: Hashable) -> None:
        """Let a failed link work again. Both ends run ``on_link(peer, True)``.

        Args:
            source: The name or label of the node at which the link begins.
            target: The name or label of the node at which it ends.

        Raises:
            BadRequest: No such link has failed.
        """
        await self._change_link("restore_link", source, target)

    restore_link_sync = sync_twin(restore_link)

    async def add_link(self, source: Hashable, target: Hashable, /, **attributes: object) -> None:
        """Add a link with these edge attributes, or update those of an existing one, as networkx's ``add_edge`` does.

        The ends of a new link run ``on_link(peer, True)``.

        Args:
            source: The name or label of the node at which the link begins.
            target: The name or label of the node at which it ends.
            **attributes: The attributes of the edge, such as ``weight`` or ``latency_s``.

        Raises:
            BadRequest: The link is invalid.
        """
        copied = copy_attributes(attributes)
        if copied:
            await self._change_link("add_link", source, target, attributes=copied)
        else:
            await self._change_link("add_link", source, target)

    add_link_sync = sync_twin(add_link)

    async def _change_link(self, kind: str, source: Hashable, target: Hashable, **more: Any) -> None:
        """Fail, restore or add a link, as ``kind`` says. ``more`` holds further arguments of that change."""
        async with self._graph_lock:
            topology = self._checked_topology(kind)
            arguments = {"source": self.nodes[source].name, "target": self.nodes[target].name, **more}
            await self._change_graph(change_of_link(topology, kind, **arguments), Announcement(kind, arguments))

    async def _join_graph(self, name: str | None, settings: Mapping[str, Any]) -> str:
        """Add a node to the graph, with the ``label``, ``attributes`` and ``links`` among ``settings``."""
        settings = dict(settings)  # a copy, in which only the settings for the backend remain
        label = settings.pop("label", None)
        given_links = settings.pop("links", ())
        attributes = settings.pop("attributes", {})
        if not isinstance(attributes, Mapping):
            raise BadRequest(f"attributes = {attributes!r:.60}: expected a dictionary")
        async with self._graph_lock:
            name, node = self._joining_node(name, label, copy_attributes(attributes), settings)
            # The user may give each neighbour by its label, but a link is a pair of names.
            links = {(name, self.nodes[peer].name): data for peer, data in _links_in(given_links).items()}
            await self._join_with(name, node, links, settings)
        return name

    def _joining_node(
        self, name: str | None, label: Hashable, attributes: Attributes, settings: Mapping[str, Any]
    ) -> tuple[str, GraphNode]:
        """Return the name of a node that joins, which follows from its label if it has one, and the node."""
        topology = self._checked_topology("add_node")
        if label is None:
            name = self._name_to_add(name, settings)
            return name, GraphNode(topology.label_of(name), attributes)
        if name is not None:
            raise BadRequest(f"add_node: the label {label!r} determines the node's name; leave out {name!r}")
        if label in self.nodes:
            raise BadRequest(f"there is a node {label!r} already")
        settings_with_role = {"role": attributes["role"], **settings} if self._has_role(attributes) else settings
        self._name_to_add(None, settings_with_role)  # only to validate them: the name follows from the label
        node = GraphNode(plain_label(label), attributes)
        # The setting `role` also decides the name, but it does not become an attribute of the node.
        role_setting = {"role": settings["role"]} if "role" in settings else {}
        node_with_role = node._replace(attributes={**attributes, **role_setting})
        [name] = self._names_of(topology, [node_with_role])
        return name, node

    def _has_role(self, attributes: Attributes) -> bool:
        """Return whether a node's attribute ``role`` selects its class."""
        if "role" not in attributes:
            return False
        any_node = next(iter(self.nodes))
        return self.role_of(any_node) is not None  # otherwise the cluster has no roles

    async def _join_with(
        self, name: str, node: GraphNode, links: Mapping[Ends, Attributes], settings: Mapping[str, Any]
    ) -> None:
        """Add a node and its links to the graph. Only a backend's override uses the ``settings`` of ``add_node``."""
        change = GraphChange({name: node}, working=links)
        # A node that brings nothing but its name needs no event, because a replay learns of it from the nodes' logs.
        is_bare = node.label == name and not node.attributes and not links
        await self._change_graph(change, None if is_bare else self._announce(change))

    def join_as_successor(self, name: str, positions: NodePositions, settings: Mapping[str, Any]) -> Awaitable[str]:
        """Add a new node in the position that the node ``name`` has left, and return its name.

        Churn calls this. ``positions`` has remembered the attributes and the links of the departed node.
        """
        return self._succeed(name, positions, settings)

    async def _succeed(self, name: str, positions: NodePositions, settings: Mapping[str, Any]) -> str:
        async with self._graph_lock:
            topology = self._checked_topology("churn")
            label = positions.next_label(topology)
            successor, node = self._joining_node(None, label, positions.attributes_of(name), settings)
            links = positions.fill(topology, name, successor)
            await self._join_with(successor, node, links, {**settings, **self._site_of(name)})
        await self._wait_added(successor)
        return successor

    def _site_of(self, name: str) -> dict[str, Any]:
        """Return the settings of ``add_node`` that put a node where the node ``name`` was in the network."""
        return {}

    async def _leave_graph(self, name: str) -> None:
        """Remove a node and its links from the graph, without a ``fault`` event for the change."""
        async with self._graph_lock:
            await self._change_graph(GraphChange(left=(name,)), None)

    def _checked_topology(self, call: str) -> Topology:
        """Return the graph of the running cluster. Without one, raise an error that names the method ``call``."""
        self.check_running()
        if self.topology is None:
            raise NotSupported(f"{call}: this cluster has no graph; start it on one, such as nx.complete_graph(5)")
        return self.topology

    def _set_topology(self, topology: Topology | None) -> None:
        """Install the present graph, so that handles, faults and events accept its labels."""
        self.first_topology = self.first_topology or topology  # only the first graph is kept
        self.nodes.topology = topology
        if topology is not None:
            self.faults.name_of = self.events.name_of = topology.name_of

    @abstractmethod
    def _name_to_add(self, name: str | None, settings: Mapping[str, Any]) -> str:
        """Validate the settings of ``add_node``, and return ``name`` or the next free one."""

    @abstractmethod
    async def _change_graph(self, change: GraphChange, announcement: Announcement | None) -> None:
        """Stop the nodes that leave, replace the topology, publish the event, and start and tell the other nodes."""

    # waiting

    async def wait_settled(self, timeout_s: float = SETTLED_TIMEOUT_S, *, timers: bool = True) -> None:
        """Wait until the protocol is quiescent: no message is in flight, and no save, round or timer is pending.

        A simulation stops its clock at the last event, so that ``cluster.sim.now`` is the exact time that the protocol
        has taken.

        Args:
            timeout_s: How long to wait before ``Timeout`` is raised. In a simulation, this is virtual time.
            timers: If false, pending timers do not count.

        Raises:
            Timeout: The protocol has not settled in time. The message says what keeps the nodes busy.
        """
        check_number("timeout_s", timeout_s)
        self.check_running()
        if activities := await self._wait_quiet(timeout_s, timers=timers):
            shown = activities[:SHOWN_MAX]
            if len(activities) > SHOWN_MAX:
                shown.append(f"and {len(activities) - SHOWN_MAX:,} more")
            raise Timeout(
                f"the protocol has not settled after {timeout_s:g} s: {'; '.join(shown)}. "
                "Raise timeout_s, or use cluster.eventually(...) for a protocol that never rests",
                activities=activities,
            )

    wait_settled_sync = sync_twin(wait_settled)

    @abstractmethod
    async def _wait_quiet(self, timeout_s: float, *, timers: bool) -> list[str]:
        """Wait for quiescence and return an empty list, or describe the activities that remain after ``timeout_s``."""

    async def wait_rounds(self, count: int = 1, timeout_s: float = SETTLED_TIMEOUT_S) -> None:
        """Wait until ``count`` more synchronous rounds have ended, or until the protocol has settled.

        A simulation is then between two rounds: a node that you kill reaches a random subset of its receivers.

        Args:
            count: The number of rounds.
            timeout_s: How long to wait before ``Timeout`` is raised. In a simulation, this is virtual time.

        Raises:
            NotSupported: The channels are not synchronous.
            BadRequest: ``count`` is not a number of rounds.
        """
        if self.channels != SYNCHRONOUS:
            raise NotSupported(f"wait_rounds: these channels are {self.channels!r}; pass channels={SYNCHRONOUS!r}")
        if not is_exact_int(count, at_least=0):
            raise BadRequest(f"wait_rounds({count!r}): expected a number of rounds, 0 or more")
        # A protocol that has settled ends no more rounds, so the two waits race. The second also enforces the timeout.
        rounds_ended = asyncio.ensure_future(self._wait_round(self.rounds + count))
        settled = asyncio.ensure_future(self.wait_settled(timeout_s))
        tasks = [rounds_ended, settled]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            finished = rounds_ended if rounds_ended.done() else settled
            finished.result()  # raises its exception, such as the Timeout of wait_settled
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)  # waits until the cancellation has taken effect

    wait_rounds_sync = sync_twin(wait_rounds)

    async def _wait_round(self, number: int) -> None:
        """Wait until ``number`` rounds have ended in all."""
        if self._round_ended is None:
            self._round_ended = asyncio.Event()
        ended = self._round_ended
        while self.rounds < number:
            ended.clear()
            await ended.wait()

    def note_round(self, *, has_ended: bool) -> None:
        """Record the beginning or the end of a round. An end wakes the callers of :meth:`wait_rounds`."""
        super().note_round(has_ended=has_ended)
        if has_ended and self._round_ended is not None:
            self._round_ended.set()

    # results

    @suggests_keywords
    def graph(self, *, edges: EdgeSelector | None = None, plain: bool = False, hide: Hide = None) -> nx.Graph:
        """Return the cluster as a networkx graph.

        On a graph, the result has your labels and the working links. A node has its original attributes, ``name``,
        ``alive``, and the attributes of its protocol object, with labels in place of node names. An edge also has
        ``messages``, the number sent over it. Without a graph, the result is that of a cluster of the store, to
        which each node's attributes are added. A ``RuntimeWarning`` names an attribute that is called like one of the
        graph's own, or that cannot be copied from a real process. A property is included only if the class names it
        to :func:`gostore.solves`.

        Args:
            edges: An attribute such as ``"parent"``, a dotted name, or a function of a node's object. The result is
                then a directed graph, with an edge from each node to the nodes that this value names.
            plain: If true, all attributes are numbers or strings, so that the graph can be saved with
                ``networkx.write_graphml``, ``write_gexf`` or ``write_gml``.
            hide: The class of a layer whose attributes are omitted. Otherwise they have dotted names, such as
                ``detector.suspected``.
        """
        hidden = self.hidden_layers(hide)
        if self.topology is None and edges is None:
            # Without a graph, the result is built from a snapshot, as for a cluster of the store.
            return self._add_state(self._snapshot_graph(hidden, plain=plain), hidden, plain=plain)
        topology = self.topology or self._unlinked_nodes()
        objects, sent = self._graph_state()
        own_keys = {name: {"name": name, "alive": True} for name in objects}  # what the graph adds to a running node
        _warn_of_lost_attributes(objects, own_keys, relation="replaces")
        if edges is not None:
            graph = pointer_graph(topology, objects, edges, hidden)
        else:
            graph = state_graph(topology, objects, hidden)
            _add_message_counts(graph, topology, sent)
        add_properties(graph, topology, objects)
        return plain_graph(graph) if plain else graph

    def _unlinked_nodes(self) -> Topology:
        """Return the cluster's nodes as a graph without edges."""
        return Topology.build([(name, name, {}) for name in self.nodes], (), is_directed=False)

    def _add_state(self, graph: Any, hidden: HiddenLayers, *, plain: bool) -> Any:
        """Add the nodes' attributes to the graph of a snapshot, whose own keys keep their meaning.

        If the nodes' objects cannot be read, the graph is returned as it is.
        """
        try:
            objects, _ = self._graph_state()
        except NotSupported:  # a node runs a version of GoStore that cannot send its attributes
            return graph
        except GoStoreError as error:
            warnings.warn(
                f"the graph lacks the nodes' attributes: {error.message}", RuntimeWarning, stacklevel=user_stacklevel()
            )
            return graph
        _warn_of_lost_attributes(objects, graph.nodes, "is hidden by")
        topology = self._unlinked_nodes()
        with_state = state_graph(topology, objects, hidden)
        add_properties(with_state, topology, objects)
        if plain:
            with_state = plain_graph(with_state)
        for name, state in with_state.nodes(data=True):
            graph.nodes[name].update(state | graph.nodes[name])  # on a collision, the graph's own value wins
        return graph

    def _snapshot_graph(self, hidden: HiddenLayers, *, plain: bool) -> Any:
        """Return the graph of a snapshot, without the attributes and messages of the hidden layers."""
        if not hidden.classes:
            return super().graph(plain=plain)
        # The snapshot's attributes include those of the hidden layers, so they are derived anew from the objects.
        snapshot = self.snapshot_sync()
        objects, _ = self._graph_state()
        nodes = [{**node, "attributes": attributes_of(objects.get(node["name"]), hidden)} for node in snapshot["nodes"]]
        messages = [row for row in snapshot["messages"] if not hidden.has_label(row["type"])]
        return load_view("graph_of", "graph")({**snapshot, "nodes": nodes, "messages": messages}, plain=plain)

    @abstractmethod
    def _graph_state(self) -> tuple[Mapping[str, Any], Mapping[str, Mapping[str, int]]]:
        """Return the running nodes' protocol objects, and how many messages each node has sent to each neighbour."""


def _add_message_counts(graph: Any, topology: Topology, sent: Mapping[str, Mapping[str, int]]) -> None:
    """Give each edge the attribute ``messages``. ``sent[sender][receiver]`` counts the messages in one direction."""
    for source, target, _ in topology.edges():
        directions = topology.directions(source, target)
        count = sum(sent.get(sender, {}).get(receiver, 0) for sender, receiver in directions)
        graph.edges[topology.labels[source], topology.labels[target]]["messages"] = count


def _warn_of_lost_attributes(
    objects: Mapping[str, Any], own_keys: Mapping[str, Mapping[str, Any]], relation: str
) -> None:
    """Warn of attributes that are missing in the copies of real nodes, or that collide with the graph's own keys.

    ``own_keys`` has those keys and their values for each node. ``relation`` is the verb that says which one wins.
    """
    gaps = []
    for name, instance in objects.items():
        gaps += [attribute.message for attribute in uncopied_attributes(instance)]
        state = shown_state(instance)
        for key, value in own_keys[name].items():
            if key not in state:
                continue
            # Nothing is lost if both values are the same. The types must match, because 1 == True.
            is_same = type(state[key]) is type(value) and state[key] == value
            if not is_same:
                gaps.append(f"the attribute {key} {relation} the graph's own key {key!r}; rename it to have both")
    for gap in dict.fromkeys(gaps):  # each warning once, although many nodes may cause it
        warnings.warn(f"graph: {gap}", RuntimeWarning, stacklevel=user_stacklevel())


def _topology_of(graph: object) -> Topology:
    """Convert the argument of ``set_graph``. Raises :class:`BadRequest` if it is not a graph."""
    if isinstance(graph, Topology):
        return graph
    if not is_graph(graph):
        raise BadRequest(f"set_graph: got {graph!r:.60}; expected a networkx graph, such as nx.Graph(edges)")
    return Topology.of(graph)


def _links_in(links: Any) -> dict[Hashable, Attributes]:
    """Return the argument ``links`` of ``add_node`` as the attributes of the link to each neighbour.

    It is either such a mapping already, or a collection of neighbours. Anything else raises :class:`BadRequest`.
    """
    if isinstance(links, Mapping) and all(isinstance(data, Mapping) for data in links.values()):
        return {peer: copy_attributes(data) for peer, data in links.items()}
    if isinstance(links, str | Mapping) or not isinstance(links, Iterable):
        raise BadRequest(f"links = {links!r:.60}: expected a list of nodes, or a dictionary of attributes by node")
    return {peer: {} for peer in links}
