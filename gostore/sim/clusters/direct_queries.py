"""Reads the nodes of a simulated store without a message and in no virtual time, so that the run stays the same."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from gostore.clusters.node_reports import Replies
from gostore.clusters.store_queries import StoreQueries
from gostore.common.errors import GoStoreError, NotSupported, Unavailable
from gostore.common.events import Events
from gostore.store.client.nodes import ProcessState

if TYPE_CHECKING:
    from gostore.sim.clusters.store_cluster import Machine, SimCluster
    from gostore.store.app_node import AppNode
    from gostore.store.node import Node


class DirectQueries(StoreQueries):
    """Answers the observers of a simulated store from the objects of its ``machines``."""

    _cluster: SimCluster

    def __init__(self, cluster: SimCluster, machines: Mapping[str, Machine]) -> None:
        super().__init__(cluster)
        self._machines = machines

    def read_nodes(self, function: str) -> Replies:
        """Call an ``admin`` function of each node that can answer, and let the cluster learn their statuses."""
        answers: Replies = {}
        for name, machine in self._machines.items():
            if not machine.life.answers or self._cluster.role_of(name):
                continue
            if machine.app is None or machine.life is ProcessState.STARTING:
                answers[name] = Unavailable(f"{name} is starting")
                continue
            answers[name] = answer = call_admin(machine.app, function)
            if function == "status":
                self._cluster.reports.learn(name, answer)
        return answers

    async def ask_inventories(self, question: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        return self.read_inventories(question, arguments)

    def read_inventories(self, question: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        answers = {}
        with self._cluster.observing:  # No other thread advances the nodes meanwhile.
            for name, node in self._cluster.running().items():
                if name in arguments and self._machines[name].life is ProcessState.RUNNING:
                    with contextlib.suppress(GoStoreError):  # A user's placement may fail.
                        answers[name] = node.admin.contents.answer(question, arguments[name])
        return answers

    async def ask_arcs(self, name: str) -> list[Any]:
        app = self._machines[name].app
        if app is None or not hasattr(app, "admin"):
            raise Unavailable(f"{name} has ended or is starting")
        return list(call_admin(app, "arcs"))

    async def ask_apps(self, function: str, timeout_s: float) -> dict[str, dict[str, Any]]:
        processes = self._cluster.running_processes()
        return {name: call_admin(processes[name], function) for name in self._running_apps()}

    def event_buses(self) -> dict[str, Events]:
        return {name: self._cluster.sim.node(name).env.events for name in self._cluster.running_processes()}


def call_admin(app: Node | AppNode, function: str) -> Any:
    """Call a function of the node's ``admin`` service directly, without a message, and return its result.

    Raises :class:`NotSupported` if the function suspends.
    """
    coroutine = getattr(app.admin, function)(None)
    try:
        coroutine.send(None)  # runs it until it returns or first suspends
    except StopIteration as end:
        return end.value
    coroutine.close()
    raise NotSupported(f"admin.{function} does not return immediately; call it as a remote function instead")
