"""Evaluates invariants between the callbacks of simulated nodes, and stops the run at a violation."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from gostore.check.messages_in_flight import MessageInFlight
from gostore.check.predicates import Invariants
from gostore.protocol.assumptions import describe_broken
from gostore.sim.machines.errors import BrokenInvariant
from gostore.sim.machines.scheduler import Scheduler
from gostore.sim.protocol.process import ProtocolNodeRecord
from gostore.sim.protocol.running_instances import RunningInstances


@dataclass(slots=True)
class _Stride:
    """The number of ``callbacks`` between two evaluations of an invariant, and the count at which the next is due."""

    callbacks: int
    due: int = 0


class InvariantWatchers:
    """The invariants that are being checked on the nodes ``records``."""

    def __init__(
        self, scheduler: Scheduler, records: Mapping[str, ProtocolNodeRecord], instances: RunningInstances
    ) -> None:
        self._scheduler = scheduler
        self._records = records
        self._instances = instances
        self._strides: dict[Invariants, _Stride] = {}
        self.broken_assumptions: Callable[[], list[str]] = list
        """Returns the assumptions that the run has broken, which the error for a violation names."""

    def __bool__(self) -> bool:
        return bool(self._strides)

    def add(self, invariants: Invariants, stride: int) -> None:
        """Evaluate ``invariants`` after every ``stride`` callbacks of the nodes."""
        # One callback of the scheduler can run several of a node, so a stride of 1 must not depend on its count.
        self._strides[invariants] = _Stride(0 if stride == 1 else stride)
        self._update_nodes()

    def remove(self, invariants: Invariants) -> None:
        del self._strides[invariants]
        self._update_nodes()

    def _update_nodes(self) -> None:
        for record in self._records.values():
            if record.wire is not None:
                record.wire.watch()

    def check(self, messages_in_flight: Callable[[], list[MessageInFlight]]) -> None:
        """Evaluate the invariants that are due. A violation or an exception becomes the failure of the run."""
        scheduler = self._scheduler
        for invariants, stride in tuple(self._strides.items()):
            if scheduler.count < stride.due:
                continue
            stride.due = scheduler.count + stride.callbacks
            instances = self._instances.for_invariant()
            try:
                messages = messages_in_flight() if invariants.reads_messages else None
                if violation := invariants.violation(instances, messages):
                    raise violation.assertion or BrokenInvariant(violation)
            except Exception as error:
                error.add_note(f"at {scheduler.now:.6f} s of the run with seed {scheduler.seed!r}")
                if broken := self.broken_assumptions():
                    error.add_note(describe_broken(broken))
                scheduler.fail(error)
