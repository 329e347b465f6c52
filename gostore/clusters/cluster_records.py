"""Derives the record of each node from a cluster's history and deliveries, for the properties that read them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable
from typing import TYPE_CHECKING, NamedTuple

from gostore.check.history import Operation, Outcome
from gostore.check.run_records import Abandoned, Answered, Crash, Delivery, Entry, Records, RecordSource, Requested
from gostore.common.errors import NotSupported
from gostore.protocol.byzantine import byzantine_nodes

if TYPE_CHECKING:
    from gostore.clusters.protocol_cluster import ProtocolCluster


class _Mark(NamedTuple):
    """A request's arrival, or with the ``operation`` None a restart, after ``position`` deliveries of the cluster."""

    position: int
    node: str
    operation: int | None


class ClusterRecords(RecordSource):
    """The records of ``cluster``. A reply is part of them once it has reached its client."""

    cluster: ProtocolCluster

    def __init__(self, cluster: ProtocolCluster) -> None:
        self.cluster = cluster
        self._marks: list[_Mark] = []
        self._has_abandoned = False
        """Whether a client has given up on a request that its node may still answer."""
        self._byzantine: tuple[int, Collection[str]] = 0, ()
        """The number of nodes that the cluster had when its Byzantine nodes were determined, and these."""

    def note_request(self, node: str, operation: int) -> None:
        """Note that the request with this ID in the history has reached ``node``."""
        if operation >= 0:
            self._marks.append(_Mark(self.cluster.delivered_total, node, operation))

    def note_restart(self, node: str) -> None:
        self._marks.append(_Mark(self.cluster.delivered_total, node, None))

    def version(self) -> Hashable:
        cluster = self.cluster
        unanswered = cluster.unanswered_operations() if self._has_abandoned else None
        counts = cluster.delivered_total, len(self._marks), len(cluster.history), len(unanswered or ())
        # The flag is set only while the records are read, after their version. A late answer must then change it.
        return id(self), counts, self._has_abandoned, id(cluster.history.latest)

    def byzantine(self) -> Collection[str]:
        if self._byzantine[0] != len(self.cluster.nodes):
            self._byzantine = len(self.cluster.nodes), byzantine_nodes(self.cluster.original_programs())
        return self._byzantine[1]

    def sandboxed(self) -> Collection[str]:
        return self.cluster.sandboxed_nodes()

    def whole(self) -> Records:
        cluster = self.cluster
        deliveries = cluster.deliveries
        if deliveries.forgotten:
            raise NotSupported(
                f"a property reads the deliveries, but the oldest {deliveries.forgotten:,} are dropped; shorten the run"
            )
        records: dict[str, list[Entry]] = {name: [] for name in cluster.nodes}
        unanswered = self._unanswered()
        position = 0
        for mark in [*self._all_marks(len(deliveries)), None]:
            end = len(deliveries) if mark is None else mark.position
            for delivery in deliveries[position:end]:
                records.setdefault(delivery.node, []).append(Delivery(delivery.value))
            position = end
            if mark is not None:
                records.setdefault(mark.node, []).extend(self._entries_of(mark, unanswered))
        for name in cluster.nodes:
            if not cluster.process_state(name).alive:
                records[name].append(Crash())
        return records

    def _unanswered(self) -> Collection[tuple[str, int | None]] | None:
        """Return the node and the ID of each request of which that node has answered no attempt, if that is known."""
        if (open_attempts := self.cluster.unanswered_operations()) is None:
            return None
        attempts = Counter((mark.node, mark.operation) for mark in self._marks)
        return {request for request, count in Counter(open_attempts).items() if count >= attempts[request]}

    def _all_marks(self, deliveries: int) -> list[_Mark]:
        """Return the marks, and at their end the requests whose arrival no real process has reported yet."""
        operations = self.cluster.history.operations
        # The lists are copied, because the events of real nodes arrive on another thread.
        unconfirmed = [operations[number] for number in list(self.cluster.unconfirmed)]
        late = [_Mark(deliveries, one.argument["node"], one.id) for one in unconfirmed]
        return [*self._marks, *late]

    def _entries_of(self, mark: _Mark, unanswered: Collection[tuple[str, int | None]] | None) -> list[Entry]:
        operations = self.cluster.history.operations
        if mark.operation is None:
            return [Crash()]
        if mark.operation >= len(operations):  # a request of another client of the same nodes
            return []
        operation = operations[mark.operation]
        request = request_of(operation)
        if operation.outcome is not Outcome.INFO:
            return [request, Answered(*request, operation.known, operation.result)]
        if not operation.finished or unanswered is None:
            return [request]
        if (mark.node, mark.operation) in unanswered:
            self._has_abandoned = True
            return [request]
        return [request, Abandoned(request.client, request.kind)]


def request_of(operation: Operation) -> Requested:
    """Return the entry for the arrival of a request of a cluster's history."""
    return Requested(str(operation.process), operation.kind, tuple(operation.argument["args"]))
