"""The operations of a protocol cluster that concern its network: links, rounds, quiescence, and results as a graph."""

from __future__ import annotations

import asyncio
import warnings
from abc import abstractmethod
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, Final

from gostore.core.errors import BadRequest, GoStoreError, NotSupported, Timeout
from gostore.core.sync_wrappers import sync_twin
from gostore.lazy_views import load_view
from gostore.protocol.graph_attributes import copy_attributes, warn_of_unsendable
from gostore.protocol.layer_views import HiddenLayers, Hide
from gostore.protocol.message_labels import attributes_of
from gostore.protocol.object_attributes import uncopied_attributes
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.protocol.state_graph import EdgeSelector, plain_graph, pointer_graph, shown_state, state_graph
from gostore.protocol.topology import Topology
from gostore.tab_completion import hidden_members
from gostore.testbed.base import Cluster, check_number

SETTLED_TIMEOUT_S: Final = 60.0

LINK_CHANGES: Final = ("fail_link", "restore_link", "add_link")
"""The names under which the journal records the changes of links, as events of the kind ``fault``."""

SHOWN_MAX: Final = 5
"""The number of activities that the error of :meth:`GraphCluster.wait_settled` lists."""


@hidden_members("first_topology", "is_within_round", "note_round")
class GraphCluster(Cluster):
    """The part of :class:`~gostore.testbed.protocol_cluster.ProtocolCluster` for graphs and synchronous rounds."""

    channels: str
    rounds: int = 0
    """The number of synchronous rounds that have ended."""
    is_within_round: bool = False
    """Whether only some nodes have ended the present round. Invariants are not evaluated then."""
    first_topology: Topology | None = None
    """The graph on which the cluster has started."""
    _round_ended: asyncio.Event | None = None

    @property
    def topology(self) -> Topology | None:
        """The present graph, or None if all nodes are connected. It has ``labels[name]`` and ``name_of(label)``."""
        return self.nodes.topology

    # links

    async def fail_link(self, source: Hashable, target: Hashable) -> None:
        """Let a link of the graph fail. Its messages are lost, including those in flight.

        The nodes are given by name or label. The link leaves ``me.peers``, and both ends run ``on_link(peer, False)``.
        Use ``faults.partition`` for a failure that the nodes are not told of. Raises :class:`BadRequest`.
        """
        await self._change_link("fail_link", source, target)

    fail_link_sync = sync_twin(fail_link)

    async def restore_link(self, source: Hashable, target: Hashable) -> None:
        """Let a failed link work again. Both ends run ``on_link(peer, True)``. Raises :class:`BadRequest`."""
        await self._change_link("restore_link", source, target)

    restore_link_sync = sync_twin(restore_link)

    async def add_link(self, source: Hashable, target: Hashable, /, **attributes: Any) -> None:
        """Add a link with these edge attributes, or update those of an existing one, as networkx's ``add_edge`` does.

        Both ends run ``on_link(peer, True)``. Raises :class:`BadRequest`.
        """
        warn_of_unsendable([plain := copy_attributes(attributes)])
        await self._change_link("add_link", source, target, **({"attributes": plain} if plain else {}))

    add_link_sync = sync_twin(add_link)

    async def _change_link(self, change: str, source: Hashable, target: Hashable, **more: Any) -> None:
        self._check_running()
        if self.topology is None:
            raise NotSupported(f"{change}: this cluster has no graph; start it on one, such as nx.complete_graph(5)")
        ends = self.nodes[source].name, self.nodes[target].name
        self._check_link_ends(ends)
        self._set_topology(changed_topology(self.topology, change, *ends, **more), ends)
        self._publish_fault(change, {"source": ends[0], "target": ends[1], **more})
        await self._tell_link_ends(ends)

    def _check_link_ends(self, ends: Sequence[str]) -> None:
        """Raise :class:`BadRequest` if these nodes cannot be told of a change of their link just now."""

    def _set_topology(self, topology: Topology | None, ends: Sequence[str] = ()) -> None:
        """Replace the graph. ``ends`` are those of the link that has changed, if any."""
        self.first_topology = self.first_topology or topology
        self.nodes.topology = topology
        if topology is not None:
            self.faults.name_of = self.events.name_of = topology.name_of

    def _update_graph_node(self, name: str) -> None:
        """Add a node that has joined to the graph, if there is one, or remove a node that has left."""
        if (graph := self.topology) is not None and (name in graph) != (name in self.nodes):
            self._set_topology(graph.without_node(name) if name in graph else graph.with_node(name))

    @abstractmethod
    async def _tell_link_ends(self, ends: Sequence[str]) -> None:
        """Give the two ends of a link their new neighbourhoods."""

    # waiting

    async def wait_settled(self, timeout_s: float = SETTLED_TIMEOUT_S, *, timers: bool = True) -> None:
        """Wait until the protocol is quiescent: no message is in flight, and no save, round or timer is pending.

        With ``timers=False``, pending timers do not count. A simulation notices quiescence after at most another 5 % of
        the time waited, or a millisecond. Raises a :class:`Timeout` that says what keeps the nodes busy.
        """
        check_number("timeout_s", timeout_s)
        self._check_running()
        if activities := await self._wait_quiet(timeout_s, timers=timers):
            more = [f"and {len(activities) - SHOWN_MAX:,} more"] if len(activities) > SHOWN_MAX else []
            raise Timeout(
                f"the protocol has not settled after {timeout_s:g} s: {'; '.join(activities[:SHOWN_MAX] + more)}. "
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
        """
        if self.channels != SYNCHRONOUS:
            raise NotSupported(f"wait_rounds: these channels are {self.channels!r}; pass channels={SYNCHRONOUS!r}")
        if type(count) is not int or count < 0:
            raise BadRequest(f"wait_rounds({count!r}): expected a number of rounds, 0 or more")
        tasks = [*map(asyncio.ensure_future, (self._wait_round(self.rounds + count), self.wait_settled(timeout_s)))]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            next(task for task in tasks if task.done()).result()
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    wait_rounds_sync = sync_twin(wait_rounds)

    async def _wait_round(self, number: int) -> None:
        ended = self._round_ended = self._round_ended or asyncio.Event()
        while self.rounds < number:
            ended.clear()
            await ended.wait()

    def note_round(self, *, has_ended: bool) -> None:
        """Record that the nodes begin to take their turns of a round, or that all have taken them."""
        if self._faults_seen is not None:
            self._faults_seen.publish("round", number=self.rounds + 1, has_ended=has_ended)
        self.is_within_round = not has_ended
        self.rounds += has_ended
        if has_ended and self._round_ended is not None:
            self._round_ended.set()

    # results

    def graph(self, *, edges: EdgeSelector | None = None, plain: bool = False, hide: Hide = None) -> Any:
        """Return the cluster as a networkx graph.

        On a graph, the result has your labels and the working links. A node has its original attributes, ``name``,
        ``alive``, and the attributes of its protocol object, with labels in place of node names. An edge also has
        ``messages``, the number sent over it. Without a graph, the result is that of a cluster of the store, to
        which each node's attributes are added. A ``RuntimeWarning`` names an attribute that is called like one of the
        graph's own, or that cannot be copied from a real process.

        ``edges="parent"`` returns a directed graph instead, with an edge from each node to the nodes that this
        attribute names. It may be a dotted name, or a function of a node's object. With ``plain``, all values are
        numbers or strings, as ``networkx.write_graphml`` requires.

        The attributes of a layer have dotted names, such as ``detector.suspected``. ``hide`` omits those of a class.
        """
        hidden = self.hidden_layers(hide)
        if self.topology is None and edges is None:
            return self._add_state(self._snapshot_graph(hidden, plain=plain), hidden, plain=plain)
        topology = self.topology or self._unlinked_nodes()
        objects, sent = self._graph_state()
        _warn_of_gaps(objects, {name: {"name": name, "alive": True} for name in objects}, "replaces")
        if edges is not None:
            graph = pointer_graph(topology, objects, edges, hidden)
        else:
            graph = state_graph(topology, objects, hidden)
            for source, target, _ in topology.edges():
                messages = sum(sent.get(a, {}).get(b, 0) for a, b in topology.directions(source, target))
                graph.edges[topology.labels[source], topology.labels[target]]["messages"] = messages
        return plain_graph(graph) if plain else graph

    def _unlinked_nodes(self) -> Topology:
        return Topology.build([(name, name, {}) for name in self.nodes], (), is_directed=False)

    def _add_state(self, graph: Any, hidden: HiddenLayers, *, plain: bool) -> Any:
        """Add the nodes' attributes to the graph of a snapshot, whose own keys keep their meaning."""
        try:
            objects, _ = self._graph_state()
        except NotSupported:  # hosts have no protocol objects
            return graph
        except GoStoreError as error:
            warnings.warn(f"the graph lacks the nodes' attributes: {error.message}", RuntimeWarning, stacklevel=3)
            return graph
        _warn_of_gaps(objects, graph.nodes, "is hidden by")
        with_state = state_graph(self._unlinked_nodes(), objects, hidden)
        for name, state in (plain_graph(with_state) if plain else with_state).nodes(data=True):
            graph.nodes[name].update(state | graph.nodes[name])
        return graph

    def _snapshot_graph(self, hidden: HiddenLayers, *, plain: bool) -> Any:
        if not hidden.classes:
            return super().graph(plain=plain)
        snapshot = self.snapshot_sync()
        objects, _ = self._graph_state()
        nodes = [{**node, "attributes": attributes_of(objects.get(node["name"]), hidden)} for node in snapshot["nodes"]]
        messages = [row for row in snapshot["messages"] if not hidden.has_label(row["type"])]
        return load_view("graph_of", "graph")({**snapshot, "nodes": nodes, "messages": messages}, plain=plain)

    @abstractmethod
    def hidden_layers(self, hide: Hide) -> HiddenLayers:
        """Validate the argument ``hide`` of a view. Raises :class:`BadRequest`."""

    @abstractmethod
    def _graph_state(self) -> tuple[Mapping[str, Any], Mapping[str, Mapping[str, int]]]:
        """Return the running nodes' protocol objects, and how many messages each node has sent to each neighbour."""


def _warn_of_gaps(objects: Mapping[str, Any], own_keys: Mapping[str, Mapping[str, Any]], relation: str) -> None:
    """Warn of attributes that are missing in the copies of real nodes, or that collide with the graph's own keys."""
    gaps = []
    for name, instance in objects.items():
        gaps += [attribute.message for attribute in uncopied_attributes(instance)]
        state = shown_state(instance)
        for key, value in own_keys[name].items():
            if key in state and not (type(state[key]) is type(value) and state[key] == value):
                gaps.append(f"the attribute {key} {relation} the graph's own key {key!r}; rename it to have both")
    for gap in dict.fromkeys(gaps):
        warnings.warn(f"graph: {gap}", RuntimeWarning, stacklevel=3)


def changed_topology(
    topology: Topology, change: str, source: str, target: str, attributes: Mapping[str, Any] | None = None
) -> Topology:
    """Return ``topology`` after one of the :data:`LINK_CHANGES`. Raises :class:`BadRequest` if it does not apply."""
    working, failed = topology.successors[source].get(target), topology.failed.get((source, target))
    if source == target:
        raise BadRequest(f"{change}: both ends are {source}; a node needs no link to send to itself")
    if change == "fail_link" and working is None:
        peers = ", ".join(topology.successors[source]) or "none"
        raise BadRequest(f"{change}: there is no working link from {source} to {target}; its peers are {peers:.1000}")
    if change == "restore_link" and failed is None:
        raise BadRequest(f"{change}: no link from {source} to {target} has failed; use add_link for a new one")
    merged = {**(working or failed or {}), **(attributes or {})}
    return topology.with_link(source, target, merged, is_up=change != "fail_link")
