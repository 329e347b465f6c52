"""Keeps what :mod:`gostore.viz.real_outputs` must know about the real clusters of a notebook that nbval runs."""

from __future__ import annotations

import time
import weakref
from typing import TYPE_CHECKING, Any, Final

from gostore.core.notebook_markup import is_output_compared, running_shell

if TYPE_CHECKING:
    from gostore.client.connection import Connection
    from gostore.client.operations import Operation, Proceed
    from gostore.testbed.cluster_state import ClusterState

_RETURNING_VERSIONS: Final = ("db.set", "db.add", "db.delete", "db.get_versioned")


class RealClusters:
    """The real clusters under nbval. They are in use until a simulation begins after all of them have stopped."""

    def __init__(self) -> None:
        self.clusters: weakref.WeakSet[ClusterState] = weakref.WeakSet()
        self.are_in_use = False
        self.versioned_result: object = None
        """The result of the latest call, if that ends in an object's version."""
        self.returned_s = 0.0

    def note(self, new: ClusterState) -> None:
        if is_output_compared(running_shell()):
            if new.backend != "simulation":
                self.clusters.add(new)
            self.are_in_use = any(not cluster._stopped for cluster in self.clusters)

    def observe(self, connection: Connection) -> None:
        if self.are_in_use:
            connection.observers.append(self._note_result)

    async def _note_result(self, operation: Operation, proceed: Proceed) -> Any:
        result = await proceed()
        if operation.name.startswith(("db.", "fs.", "transaction.", "service.")):
            self.versioned_result = result if operation.name in _RETURNING_VERSIONS else None
            self.returned_s = time.time()
        return result


REAL_CLUSTERS: Final = RealClusters()
