"""The base class of clusters that run the user's own code instead of the store: history, failures and statistics.

That code is a protocol class for :class:`~gostore.clusters.protocol_cluster.ProtocolCluster`, and ordinary asyncio
programs for :class:`~gostore.sim.hosts.cluster.SimHostCluster`. Views, diagrams and the fault search accept both, so
they test for :class:`UserCodeCluster`.
"""

from __future__ import annotations

import logging
import weakref
from abc import abstractmethod
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Unpack, cast

from gostore.check.history import History
from gostore.clusters.base import Cluster
from gostore.clusters.cluster_origin import ClusterOrigin
from gostore.clusters.node_reports import STATUS_TIMEOUT_S
from gostore.clusters.protocol_status import attributes_in, protocol_snapshot, sum_statistics
from gostore.clusters.run_records import under_running_cell
from gostore.common.errors import PolicyError, ReadReceipt, Unavailable
from gostore.common.events import Event
from gostore.common.sync_wrappers import Runner, sync_twin, varies
from gostore.common.system.lazy_views import load_view
from gostore.common.tab_completion import hidden_members
from gostore.common.usercode.runtime.error_reports import line_below
from gostore.common.varying import Varying
from gostore.protocol.class_loading import Runnable
from gostore.protocol.layer_views import HiddenLayers, Hide, class_names_in
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.store.client.nodes import ProcessState
from gostore.store.client.status.wait_conditions import Missing, Statuses, silent

if TYPE_CHECKING:
    from gostore.check.specification import Specification
    from gostore.public_types import MessageDiagram, MessageDiagramOptions, Property, Report, Situations

_log = logging.getLogger("gostore.protocol")


@dataclass(frozen=True, slots=True)
class Failure:
    """An exception that the user's protocol class raised in a callback, or that ended the program of a host.

    ``line`` and ``text`` are the number and the source code of the failing line; ``line`` is 0 if the exception was
    raised outside the user's code. ``seed`` is the seed of the run.
    """

    node: str
    callback: str
    error: str
    line: int
    text: str
    time_s: float
    seed: int | str | None
    event: Event

    def __str__(self) -> str:
        seed_suffix = "" if self.seed is None else f" [seed {self.seed!r}]"
        source_line = line_below(f"line {self.line}" if self.line else "", self.text)
        error = ". ".join(filter(None, [self.error, self.event.data.get("limit")]))
        return f"{self.node} failed in {self.callback} at {self.time_s:.3f} s{seed_suffix}: {error}{source_line}"


@hidden_members("copied_objects", "is_within_round", "note_round", "origin", "original_programs")
class UserCodeCluster(Cluster):
    """The base class of clusters that run the user's own code, which is a protocol or the programs of hosts."""

    protocol: str
    """The name of the class that the nodes run, or "asyncio" for hosts."""
    channels: str
    """The kind of channels between the nodes: "lossy", "lossy-fifo", "reliable", "fifo" or "synchronous"."""
    history: History
    """The requests of clients and their results."""
    rounds: int = 0
    """The number of synchronous rounds that have ended."""
    is_within_round: bool = False
    """Whether only some nodes have ended the present round. Invariants are not evaluated then."""
    origin: ClusterOrigin | None = None

    def __init__(self, name: str, runner: Runner) -> None:
        super().__init__(name, runner)
        self.events.cluster = self.events.owner = weakref.ref(self)
        self._failures: list[Failure] = []

    # the user's code, as views read it

    @abstractmethod
    def original_programs(self) -> dict[str, Runnable]:
        """Return the user's protocol code of every node that has run, including the removed ones."""

    @abstractmethod
    async def _node_objects(self) -> dict[str, Any] | None:
        """Return the protocol object of each running node, or a copy of it; None if one is not available just now."""

    def copied_objects(self) -> dict[str, Any]:
        """Return a copy of each running node's protocol object, or no objects if a node does not reply just now."""
        return self.run(self._node_objects()) or {}

    # results of the run

    def note_round(self, *, has_ended: bool) -> None:
        """Record that the nodes begin to take their turns of a round, or that all have taken them."""
        if self.fault_log.bus is not None:
            # `rounds` counts the ended ones, so the present round is the next number.
            self.fault_log.bus.publish("round", number=self.rounds + 1, has_ended=has_ended)
        self.is_within_round = not has_ended
        if has_ended:
            self.rounds += 1

    @varies(Varying("messages.*.delay_s"))
    async def totals(self, *, hide: Hide = None) -> Report:
        """Return the nodes' statistics, such as message counts, summed over all nodes; see :meth:`statistics`.

        ``bytes_max`` is the size of the largest message. With synchronous channels, ``rounds`` is the number of rounds
        that have ended.

        A simulation includes the removed nodes, and accounts for every message: ``sent + duplicated`` equals
        ``received + in_flight + sum(dropped.values())``. The reasons in ``dropped`` are ``loss``, ``cut`` (a partition
        or a failed link), ``down`` (the receiver), ``sender crashed``, ``buffer full`` and ``fault`` (dropped by hand).

        Args:
            hide: The class of a layer, or a list. Its messages are then left out of ``messages``, ``sent``,
                ``received`` and ``bytes``, but not out of the other counts.
        """
        rounds = {"rounds": self.rounds} if self.channels == SYNCHRONOUS else {}
        by_node = await self.statistics()
        totals = sum_statistics([*by_node.values(), *self._other_statistics()]) | rounds
        return self.hidden_layers(hide).visible_totals(totals)

    totals_sync = sync_twin(totals)

    def message_diagram(self, **options: Unpack[MessageDiagramOptions]) -> MessageDiagram:
        """Draw the run as textbooks do: a line for each node and client, and a column for each phase.

        Args:
            **options: ``request`` (an index of ``cluster.history.operations``), ``since_s``, ``until_s``, ``nodes`` and
                ``hide`` select a part. :func:`gostore.viz.message_diagram` describes them and the others.

        Returns:
            The diagram, which a notebook displays. Its ``save`` method writes a PDF, SVG or PNG file.

        Raises:
            BadRequest: An option is invalid, no protocol class has run, or the diagram would be unreadable.
        """
        return cast("MessageDiagram", load_view("message_diagram", "message_diagram")(self.events, **options))

    def hidden_layers(self, hide: Hide) -> HiddenLayers:
        """Validate the argument ``hide`` of a view, and return the layers that it names.

        Args:
            hide: The class of a layer, a list of such classes, or None.

        Raises:
            BadRequest: The argument is invalid.
        """
        return HiddenLayers.of(
            hide, lambda: class_names_in(program.source.source for program in self.original_programs().values())
        )

    def _other_statistics(self) -> list[dict[str, Any]]:
        """Return the parts of :meth:`totals` that no present node has counted."""
        return []

    async def attributes(self) -> dict[str, dict[str, str]]:
        """Return the attributes of the user's protocol object on every node, as short strings."""
        statuses = await self.reports.collect("status")
        return self.nodes.keyed(attributes_in(statuses))

    attributes_sync = sync_twin(attributes)

    def coverage(self, check: Property | Specification | None = None) -> Situations:
        """Report which common triggers of bugs, such as a power cut, occurred in this run and which never did.

        Args:
            check: The property that the protocol must satisfy, as for ``gs.check``.

        Returns:
            A table of the situations, whose ``missing`` lists those that never occurred.
        """
        return cast("Situations", load_view("situations_of", "coverage")(self, check))

    # failures

    @property
    def failures(self) -> list[Failure]:
        """The exceptions that the user's code raised, in order of arrival. Reading them marks them as seen."""
        self.failure_log.take()  # only to mark them as seen
        return self._failures

    def _record_failure(self, event: Event) -> None:
        """Record and log the exception that a ``node_failed`` event reports."""
        failure = Failure(
            node=event.node,
            callback=event.data["callback"],
            error=event.data["error"],
            line=event.data["line"],
            text=event.data["text"],
            time_s=event.time_s,
            seed=self.failure_log.seed,
            event=event,
        )
        self._failures.append(failure)
        self.failure_log.add(str(failure), _cause_of(failure))
        under_running_cell(_log.error, str(failure))

    async def stop(self) -> None:
        """Stop all nodes. Calling it again has no effect."""
        if self.is_running:
            # No event announces a process that has died without an exception, so this is the last chance to warn.
            for report in self._unreported_failures().values():
                if not self.failure_log.receipt(report).is_read:
                    self.failure_log.add(report)
        await super().stop()

    def _failure_reports(self) -> list[str]:
        """Describe each exception of which a node died, and each process that died without reporting one."""
        exits = self._unreported_failures().values()
        for report in exits:  # the caller sees them now, so stop() need not warn of them
            self.failure_log.receipt(report).is_read = True
        return [*map(str, self._failures), *exits, *super()._failure_reports()]

    def _unreported_failures(self) -> dict[str, str]:
        """Map each node whose process died without reporting an exception to a description of its end."""
        crashed = (name for name in self.nodes if self.process_state(name) is ProcessState.CRASHED)
        reported = {failure.node for failure in self._failures}
        return {name: f"{name} {self.why_ended(name)}" for name in crashed if name not in reported}

    def _trouble(self) -> str:
        """Describe the first exception that the user's code has raised, or return an empty string."""
        return str(self._failures[0]) if self._failures else ""

    def _end_error(self, node: str, message: str = "", *, definite: bool | None = None) -> Unavailable:
        """Return the error for a request to a terminated node. Reading its message marks the failure as seen."""
        message = message or self._failure_of(node) or f"{node} does not run: it {self.why_ended(node)}"
        error = Unavailable(message, definite=definite)
        if failure := self._latest_failure(node):
            error.receipt = self._receipt_of(failure)
        elif silent_exit := self._unreported_failures().get(node):
            error.receipt = self.failure_log.receipt(silent_exit)
        return error

    def _start_error(self, node: str) -> PolicyError:
        """Return the error for a node whose class failed while it was starting. That failure counts as seen."""
        if failure := self._latest_failure(node):
            self._receipt_of(failure).is_read = True
        return PolicyError(self._failure_of(node) or f"{node} did not start")

    def _receipt_of(self, failure: Failure) -> ReadReceipt:
        """Return the receipt that marks a failure as seen, for an error that quotes it."""
        return self.failure_log.receipt(_cause_of(failure))

    def _latest_failure(self, node: str) -> Failure | None:
        return next((failure for failure in reversed(self._failures) if failure.node == node), None)

    def _failure_of(self, node: str) -> str:
        """Describe the latest exception that a node raised, or return an empty string if it raised none."""
        return str(self._latest_failure(node) or "")

    # snapshots

    def _not_ready(self, statuses: Statuses) -> Missing:
        return silent(statuses)

    async def _look(self) -> dict[str, Any]:
        return protocol_snapshot(self, await self.reports.collect("status", STATUS_TIMEOUT_S))

    def _recall(self) -> dict[str, Any]:
        return protocol_snapshot(self, {})


def _cause_of(failure: Failure) -> tuple[int, str]:
    """Return a key that is equal for the failures that one bug causes on different nodes."""
    return failure.line, failure.callback
