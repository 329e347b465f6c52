"""What the wires of a simulated protocol cluster share, and what the end of one node means to the others."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import Context
from functools import partial
from typing import TYPE_CHECKING, Any

from gostore.common.events import Events
from gostore.common.usercode.runtime.error_reports import leave_to_debugger
from gostore.sim.machines.fifo_channels import ReliableChannels
from gostore.sim.machines.handles import SimHandle
from gostore.sim.protocol.client_requests import ClientRequests
from gostore.sim.protocol.large_messages import LargeMessageBudget
from gostore.sim.protocol.membership import Membership
from gostore.sim.protocol.process import ProtocolNodeRecord
from gostore.sim.protocol.rounds import SynchronousChannels
from gostore.sim.protocol.running_instances import RunningInstances
from gostore.sim.protocol.unready_nodes import UnreadyNodes
from gostore.store.client.nodes import ProcessState

if TYPE_CHECKING:
    from gostore.sim.clusters.base import SimulatedCluster


class NodeContext:
    """The state that all nodes of a cluster update while they run.

    ``fail_requests`` gets the record of a node that has ended, and whether its class has raised an exception.
    """

    def __init__(
        self, cluster: SimulatedCluster, members: Membership, actions_per_s_max: float | None,
        fail_requests: Callable[[ProtocolNodeRecord, bool], None],
    ) -> None:  # fmt: skip
        self._sim = cluster.sim
        self._fail_requests = fail_requests
        self.members = members
        self.places = members.places
        self.actions_per_s_max = actions_per_s_max
        self.unready = UnreadyNodes(self.places)
        self.instances = RunningInstances(self.places)
        self.requests = ClientRequests(cluster.sim, self.places)
        self.reliable: ReliableChannels | SynchronousChannels | None = None
        self.crash_watchers: dict[str, None] = {}  # the nodes that have called `me.watch`
        self.large_messages = LargeMessageBudget(cluster.events)
        self.model_bus = Events("", stamp=int, time_s=partial(getattr, cluster.sim.scheduler, "now"))
        self.model_bus.subscribe(cluster.events.append)

    def is_down(self, node: str, watcher: str) -> bool:
        """Return whether ``node`` has crashed or does not exist. The ``watcher`` asks again after each crash."""
        self.crash_watchers[watcher] = None
        record = self.places.get(node)
        return record is None or record.life in (ProcessState.KILLED, ProcessState.CRASHED)

    def post(self, node: str, function: Callable[..., None], *args: Any) -> None:
        """Schedule ``function(*args)`` as a callback on the event loop of a node."""
        self._sim.node(node).loop.post(SimHandle((function, *args), Context()))

    def note_end(self, record: ProtocolNodeRecord, life: ProcessState, error: BaseException | None = None) -> None:
        """Record that a node's process has ended, and fail the requests that are waiting for its reply.

        ``error`` is the exception that the user's class raised, if any.
        """
        if record.driver is not None:
            record.driver.end()
            if self.reliable is not None:
                self.reliable.sender_died(self._sim.net.hosts[record.name])
            # The object of a class that has raised stays readable through instances().
            has_failed_object = error is not None and hasattr(record.driver, "core")
            record.failed_app = record.driver.core.app if has_failed_object else None
        record.life = life
        record.driver = None
        self.instances.note_end(record.name)
        self._notify_crash_watchers()
        # The frames of a MemoryError would retain memory that the other nodes need.
        if error is not None and not isinstance(error, MemoryError):
            record.raised = error.__traceback__
            leave_to_debugger(error)
        self._fail_requests(record, error is not None)

    def _notify_crash_watchers(self) -> None:
        """Let each running node that has called ``me.watch`` look for crashed peers."""
        for name in self.crash_watchers:
            watcher = self.places.get(name)
            if watcher is not None and watcher.driver is not None:
                self.post(name, watcher.driver.notice_crashes)
