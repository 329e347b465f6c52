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
        """The result of the latest call, if that ends in the version of an object or of the membership (an epoch)."""
        self.returned_s = 0.0

    def note(self, new: ClusterState) -> None:
        if is_output_compared(running_shell()):
            if new.backend != "simulation":
                self.clusters.add(new)
            self.are_in_use = any(not cluster._stopped for cluster in self.clusters)

    def observe(self, connection: Connection) -> None:
        if self.are_in_use:
            connection.observers.append(self._note_result)

    def note_returned(self, versioned_result: object) -> None:
        """Record that a call has returned, with its result if that ends in a version, or else with None."""
        self.versioned_result = versioned_result
        self.returned_s = time.time()

    async def _note_result(self, operation: Operation, proceed: Proceed) -> Any:
        result = await proceed()
        if operation.name.startswith(("db.", "fs.", "transaction.", "service.")):
            self.note_returned(result if operation.name in _RETURNING_VERSIONS else None)
        return result


REAL_CLUSTERS: Final = RealClusters()
