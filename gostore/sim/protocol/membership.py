"""The present and departed nodes of a simulated protocol cluster, and how each node learns of its peers."""

from __future__ import annotations

from collections.abc import Iterable
from contextvars import Context
from dataclasses import replace
from typing import TYPE_CHECKING, cast

from gostore.protocol.class_loading import Program, Runnable
from gostore.protocol.driver import NodeCounters
from gostore.protocol.graph_change import GraphChange
from gostore.protocol.neighbourhood import on_graph
from gostore.protocol.peer_names import NodeTable
from gostore.protocol.topology import Topology, peers_for
from gostore.protocol.values import pack
from gostore.sim.machines.handles import SimHandle
from gostore.sim.protocol.input_logs import InputLogs, is_too_large_to_log
from gostore.sim.protocol.process import ProtocolNodeRecord

if TYPE_CHECKING:
    from gostore.sim.protocol.cluster import SimProtocolCluster


class Membership:
    """The records of a cluster's nodes. Few nodes are notified of each change, and many read a shared table."""

    table: NodeTable
    """The names of all nodes that the cluster has had, which the nodes share."""

    def __init__(self, cluster: SimProtocolCluster, input_logs: InputLogs) -> None:
        self._cluster = cluster
        self._input_logs = input_logs
        self.places: dict[str, ProtocolNodeRecord] = {}  # the record of each present node, which outlives its restarts
        self.removed: dict[str, Runnable] = {}  # the protocol code of each node that has left
        self.removed_counters: dict[str, NodeCounters] = {}
        self.highest_of_role: dict[str | None, str] = {}  # the node of each role with the highest number so far
        self.is_pulled = False  # whether nodes fetch the membership when they read it, instead of being notified
        self._shared_labels: dict[str, bytes] = {}  # the serialized labels of all nodes, once they are pulled

    def begin(self) -> None:
        """Create the shared table, once the first nodes have their records."""
        self.table = NodeTable(self.places)

    def add(self, name: str, program: Runnable) -> ProtocolNodeRecord:
        """Create the record of a node. One that returns to a graph keeps its counters."""
        record = self.places[name] = ProtocolNodeRecord(name, program)
        record.figures = self.removed_counters.pop(name, record.figures)
        return record

    def remove(self, name: str) -> None:
        """End the membership of a node that no longer runs."""
        record = self.places.pop(name)
        self.removed_counters[name] = record.figures
        self.removed[name] = record.program
        self.table.leave(name)

    def _choose_mode(self) -> bool:
        """Decide whether the nodes are notified of a join or departure, or read the shared table (large clusters).

        Return True if they read the table and did so before this change, so that no node needs to be notified.
        """
        was_pulled = self.is_pulled
        # An input log, a sandbox and an external program must be notified of each change.
        if (
            not is_too_large_to_log(len(self.places))
            or self._input_logs.is_active
            or self._cluster.model_watch.tells_first_nodes
        ):
            self.is_pulled = False
            return False
        if not was_pulled:
            self.is_pulled = all(isinstance(record.program, Program) for record in self.places.values())
        return was_pulled

    def announce(self) -> None:
        """Tell the nodes of a cluster without a graph that one has joined or left, or switch them to the table."""
        was_pulled = self.is_pulled
        if self._choose_mode():
            return
        for record in self.places.values():
            if record.driver is None or record.wire is None:
                continue
            if self.is_pulled:
                record.driver.core.update_peers = record.wire.update_peers
                continue
            if was_pulled:
                record.driver.core.update_peers = None
            record.driver.meet(self.peers_of(record.name))

    def first_peers(self, record: ProtocolNodeRecord) -> tuple[str, ...]:
        """Return the peers of a starting node, with the departed nodes unless it finds them in the shared table."""
        if self._cluster.topology is None:
            reads_table = isinstance(record.program, Program) and not self._input_logs.is_active
            needs_departed = not reads_table
        else:
            needs_departed = record.wire is not None  # before its first start, a node has had no link to any of them
        departed = self.table.departed() if needs_departed else ()
        return self.peers_of(record.name, departed)

    def peers_of(self, name: str, departed: tuple[str, ...] = ()) -> tuple[str, ...]:
        """Return the peers of a node in the form that its core takes. ``departed`` names nodes that have left."""
        cluster = self._cluster
        others = () if cluster.topology else self.table.besides(name)
        given = peers_for(name, others, cluster.topology, cluster.channels, departed)
        peers = cluster.model_watch.with_first_nodes(given)
        if self.is_pulled and (graph := on_graph(peers)) is not None:
            return cast(tuple[str, ...], replace(graph, nodes=self.table, labels=self._shared_labels))
        return peers

    def post_new_peers(self, change: GraphChange, before: Topology, *, members_changed: bool) -> None:
        """Schedule a callback with the new peers at each running node that must learn of a change of the graph."""
        to_tell: Iterable[str] = change.affected(before)
        if members_changed and not self._share_membership(change):
            to_tell = self.places
        for name in to_tell:
            driver = self.places[name].driver
            if driver is not None:
                self._cluster.sim.node(name).loop.post_at_once(SimHandle((driver.meet, self.peers_of(name)), Context()))

    def _share_membership(self, change: GraphChange) -> bool:
        """Return the result of :meth:`_choose_mode`, and update the labels that the nodes then share."""
        was_shared = self._choose_mode()
        if self.is_pulled:
            labels = self._cluster.sim.net.placement.labels
            outdated = change.nodes if was_shared else labels
            self._shared_labels.update({name: pack(labels[name]) for name in outdated})
        return was_shared
