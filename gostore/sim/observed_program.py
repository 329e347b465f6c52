"""Attaches the fault search's observers to the clients and services of one simulated store."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, redirect_stdout
from functools import partial
from typing import TYPE_CHECKING, Any

from gostore.check.history import History
from gostore.check.request_mapping import MODEL
from gostore.client.operations import Operation, Proceed
from gostore.core.errors import NotSupported
from gostore.core.lease_records import LOCKS
from gostore.sim import determinism_guard
from gostore.sim.call_faults import CallFaults
from gostore.sim.call_log import CallLog, OutputTap
from gostore.sim.user_lines import LineFinder
from gostore.testbed.store_load.recording import LoadRecording, RequestRecording

if TYPE_CHECKING:
    from gostore.client.connection import Connection
    from gostore.node import Node
    from gostore.sim.cluster import SimCluster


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
            shards = next(iter(self._cluster._machines.values())).configuration.db.shards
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
        self.db_history = DbHistory(cluster, self.log)
        self._cluster = cluster
        self._has_model = has_model
        scheduler = cluster.sim.scheduler
        self._seeded = determinism_guard.seed_user_code(scheduler)
        scheduler.around = self._running
        self._report_uncaught: Callable[[str, BaseException], None] | None = scheduler.on_uncaught
        scheduler.on_uncaught = self._on_uncaught
        cluster._on_node_running = self._attach_services

    def attach_client(self) -> None:
        """Observe the calls of the test itself, once the cluster has started."""
        self._attach(self._cluster._connected())
        self._cluster.sim.client().loop.set_task_factory(self.log.create_task)

    def _attach(self, connection: Connection) -> None:
        connection.observers += [self.log.observe, self.faults.observe]
        if self._has_model:
            connection.observers.append(partial(self.db_history.observe, connection))

    def _attach_services(self, node: Node) -> None:
        if node.user.host is not None:
            self._attach(node.user.host.connection)
        for life in node.user.lives.values():
            life.on_failure = self.log.note_failure

    def _on_uncaught(self, node: str, error: BaseException) -> None:
        self.log.note_failure(error)
        if self._report_uncaught is not None:
            self._report_uncaught(node, error)

    @contextmanager
    def _running(self) -> Iterator[None]:
        """Surround each stretch in which the simulation advances."""
        depth = sys.get_coroutine_origin_tracking_depth()
        sys.set_coroutine_origin_tracking_depth(max(depth, 1))
        # The runs with faults at calls are many, so only their report shows what they print.
        tap: Any = OutputTap(self.log, sys.stdout, is_shown=not self.faults.planned)
        try:
            with self._seeded(), redirect_stdout(tap):
                yield
        finally:
            sys.set_coroutine_origin_tracking_depth(depth)
