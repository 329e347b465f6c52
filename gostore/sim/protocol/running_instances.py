"""The protocol objects of a simulation's running nodes, kept ready for invariants that read them after each step."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from gostore.protocol.peer_names import SHARED_FROM
from gostore.sim.protocol.process import ProtocolNodeRecord


class RunningInstances:
    """Tracks the instances of the user's class on the nodes ``records``, without visiting every node for each look."""

    def __init__(self, records: Mapping[str, ProtocolNodeRecord]) -> None:
        self._records = records
        self._instances: dict[str, Any] = {}
        self._lent: dict[str, Any] = {}
        self._started: dict[str, ProtocolNodeRecord] = {}
        """The nodes that have started since the last look. A node creates its instance during its start."""

    def note_start(self, record: ProtocolNodeRecord) -> None:
        self._started[record.name] = record
        self._lent = {}

    def note_end(self, name: str) -> None:
        self._instances.pop(name, None)
        self._started.pop(name, None)

    def by_name(self) -> dict[str, Any]:
        """Return a new dictionary of the instances, in the order of the nodes."""
        if self._started:
            found = self._instances.copy()
            for name, record in list(self._started.items()):
                core = getattr(record.driver, "core", None)
                if core is not None and core.app is not None:
                    found[name] = core.app
            self._instances = {name: found[name] for name in self._records if name in found}
            self._started = {name: record for name, record in self._started.items() if name not in found}
        return self._instances.copy()

    def for_invariant(self) -> dict[str, Any]:
        """Return :meth:`by_name`. A large cluster reuses the dictionary until it or the cluster changes its size."""
        if len(self._lent) < SHARED_FROM or len(self._lent) != len(self._instances) or self._started:
            self._lent = self.by_name()
        return self._lent
