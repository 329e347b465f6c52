"""Attaches the fault search's observers to the clients and services of one simulated store."""

from __future__ import annotations

import sys
import weakref
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from gostore.check.history import History
from gostore.check.request_mapping import MODEL
from gostore.clusters.store_load.recording import LoadRecording, RequestRecording
from gostore.common.errors import BadRequest, NotSupported
from gostore.common.plural import plural
from gostore.faults.scripted_scenario import POLL_S
from gostore.sim.machines import determinism_guard
from gostore.sim.search.call_faults import CallFaults, is_call_fault
from gostore.sim.search.call_log import ORIGIN_DEPTH, CallLog, OutputTap
from gostore.sim.search.expiry_search import LeaseLog
from gostore.sim.search.program_sources import ProgramSources
from gostore.sim.search.user_lines import LineFinder, tracking_origins
from gostore.store.api.lease_records import LOCKS
from gostore.store.client.nodes import ProcessState
from gostore.store.client.operations import Operation, Proceed

if TYPE_CHECKING:
    from gostore.sim.clusters.store_cluster import SimCluster
    from gostore.store.app_node import AppNode
    from gostore.store.client.connection import Connection
    from gostore.store.node import Node

CALL_WAIT_S: Final = 60.0
"""How long ``cluster.perform`` waits, after all other faults, for the calls that its schedule names."""


class DbHistory:
    """The reads and commits of all clients of ``db``, for a model. ``gap`` names one that no history can describe."""

    def __init__(self, cluster: SimCluster, log: CallLog) -> None:
        self.history = History(MODEL, now=lambda: cluster.sim.now)
        self.gap = ""
        self._cluster = cluster
        self._log = log
        self._separators: dict[str, str | None] = {}
        self._recordings: dict[tuple[Connection, str], RequestRecording] = {}

    async def observe(self, connection: Connection, operation: Operation, proceed: Proceed) -> Any:
        arguments = operation.arguments
        if operation.name == "db.create_container":
            self._separators.setdefault(arguments["name"], arguments.get("separator"))
        is_about_locks = LOCKS in [
            arguments.get("container"),
            *(write.container for write in arguments.get("writes", ())),
        ]
        if not operation.name.startswith(("db.", "kv.")) or operation.name == "kv.scan" or is_about_locks:
            return await proceed()
        key = connection, self._log.current_client().name
        if key not in self._recordings:
            shards = self._cluster.first_configuration.db.shards
            load = LoadRecording(self.history, connection, "", self._separators, shards)
            self._recordings[key] = RequestRecording(load, key[1])
        try:
            return await self._recordings[key].observe(operation, proceed)
        except NotSupported as error:
            if "unrecordable" not in error.details:
                raise
            self.gap = error.details["unrecordable"]
        return await proceed()

    def finish(self) -> History:
        for recording in self._recordings.values():
            recording.end_attempts()
        return self.history


class ObservedProgram:
    """A user's program on a ``cluster`` that has not started, with the faults at calls that ``schedule`` has."""

    def __init__(self, cluster: SimCluster, schedule: Sequence[Any], lines: LineFinder, *, has_model: bool) -> None:
        self.log = CallLog(cluster, lines)
        self.faults = CallFaults(cluster, self.log, schedule)
        # The runs with faults at calls are many, so only their report shows what they print.
        self.shows_output = not self.faults.planned
        self.db_history = DbHistory(cluster, self.log)
        self.leases: LeaseLog | None = None
        self.observers: list[Callable[[Operation, Proceed], Any]] = []
        """Further observers of the calls of the test and of the services."""
        self.has_failed_early = False
        """Whether a service has had a node failure before the workload began."""
        self._cluster = cluster
        self._has_model = has_model
        scheduler = cluster.sim.scheduler
        scheduler.user_random = determinism_guard.UserRandom(scheduler)
        self._sources = ProgramSources(scheduler)
        scheduler.around = self._running
        self._report_uncaught: Callable[[str, BaseException], None] | None = scheduler.on_uncaught
        scheduler.on_uncaught = self._on_uncaught
        cluster.on_node_running = self._attach_services

    def attach_client(self) -> None:
        """Observe the calls of the test itself, once the cluster has started."""
        self._attach(self._cluster.checked_connection())
        self._cluster.sim.client().loop.set_task_factory(self.log.create_task)

    def _attach(self, connection: Connection) -> None:
        connection.observers += [self.log.observe, self.faults.observe, *self.observers]
        if self.leases is not None:
            connection.observers.append(self.leases.observe)
        if self._has_model:
            connection.observers.append(partial(self.db_history.observe, connection))

    def _attach_services(self, node: Node | AppNode) -> None:
        if node.user.host is not None:
            node.user.host.connection.observers.append(self._count_refusal)
            self._attach(node.user.host.connection)
        for life in node.user.lives.values():
            life.on_failure = self._note_failure

    async def _count_refusal(self, operation: Operation, proceed: Proceed) -> Any:
        """Do for a service's calls what the cluster's runner does for those of the test."""
        try:
            return await proceed()
        finally:
            on_refusal = self._cluster.runner.on_refusal
            if on_refusal is not None and isinstance(error := sys.exception(), Exception):
                await on_refusal(error)

    def _note_failure(self, error: BaseException) -> None:
        self.log.note_failure(error)
        self.has_failed_early |= self.log.phase == "setup" or error in self.log.early_errors  # A report may be late.

    def _on_uncaught(self, node: str, error: BaseException) -> None:
        self._note_failure(error)
        if self._report_uncaught is not None:
            self._report_uncaught(node, error)

    @contextmanager
    def _running(self) -> Iterator[None]:
        """Surround each stretch in which the simulation advances."""
        tap = OutputTap(self.log, is_shown=self.shows_output)
        with tracking_origins(), self._sources.installed(), tap:
            yield


def perform_with_call_faults(cluster: SimCluster, schedule: Sequence[Any]) -> Coroutine[Any, Any, None]:
    """Begin to inject a schedule's faults at calls. Return a coroutine that performs the other steps, and ends all."""

    def attach(connection: Connection) -> None:
        for observer in (before_call, log.observe, faults.observe):
            connection.observers.append(observer)
            undo.callback(connection.observers.remove, observer)

    def attach_services(node: Node | AppNode) -> None:
        if node.user.host is not None:
            attach(node.user.host.connection)

    async def perform() -> None:
        with undo:
            await cluster.perform([step for step in schedule if not is_call_fault(step)])
            deadline_s = cluster.sim.now + CALL_WAIT_S
            while len(faults.injected) < len(faults.planned) and cluster.sim.now < deadline_s:
                await cluster.sleep(POLL_S)
            await cluster.runner.run(faults.end())
        if missed := len(faults.planned) - len(faults.injected):
            raise BadRequest(
                f"perform could not inject {plural(missed, 'fault')} of the schedule, because no call that could have "
                f"it came within {CALL_WAIT_S:g} s; run the program beside it, as in "
                "gather(workload(cluster), cluster.perform(...))"
            )

    def end_if_abandoned() -> None:
        """End the faults if the coroutine was cancelled or dropped before its first step, so that it cannot do so."""
        if getattr(weak_coroutine(), "cr_frame", None) is None:
            faults.is_active = False
            undo.close()

    async def before_call(operation: Operation, proceed: Proceed) -> Any:
        end_if_abandoned()
        return await proceed()

    cluster.end_abandoned_faults()
    with ExitStack() as if_invalid:
        log = CallLog(cluster, LineFinder(cluster.service_client.service_classes))
        if_invalid.callback(log.unsubscribe)
        faults = CallFaults(cluster, log, schedule)
        undo = if_invalid.pop_all()
    faults.is_active = True
    undo.callback(sys.set_coroutine_origin_tracking_depth, sys.get_coroutine_origin_tracking_depth())
    sys.set_coroutine_origin_tracking_depth(ORIGIN_DEPTH)
    undo.callback(setattr, cluster, "on_node_running", cluster.on_node_running)
    cluster.on_node_running = attach_services
    undo.callback(setattr, cluster, "end_abandoned_faults", cluster.end_abandoned_faults)
    cluster.end_abandoned_faults = end_if_abandoned
    attach(cluster.checked_connection())
    for name, node in cluster.running_processes().items():
        if cluster.process_state(name) is not ProcessState.STARTING:
            attach_services(node)
    coroutine = perform()
    weak_coroutine = weakref.ref(coroutine)
    return coroutine
