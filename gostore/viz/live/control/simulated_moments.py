"""Chooses the moments at which a simulated store pauses for a picture, since one call can run through many changes."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Collection
from typing import Final

from gostore.clusters import Testbed
from gostore.common.events import Event
from gostore.sim.clusters.base import SimulatedCluster
from gostore.sim.protocol.outside_reader import OutsideReader
from gostore.store.api.lease_records import ATTACHED, LEASES, LOCKS
from gostore.viz.live.event_downsampling import STATE_KINDS

GAP_S: Final = 0.05
"""Changes within this virtual time share a picture."""
RETRY_S: Final = 0.5
"""The virtual time until the next look at a followed key, whose log can grow without an event."""
# Pictures are paid from a token bucket, so that they take a bounded share of a long run. Each node costs one token.
TOKENS_MAX: Final = 500.0
TOKENS_PER_CALLBACK: Final = 0.001
TOKENS_PER_REAL_S: Final = 10.0
RESERVES: Final = {"fault": 0.0, "change": 100.0, "write": 200.0, "look": 350.0}
"""The tokens that each reason for a picture leaves to the more important ones."""

_CHANGES: Final = STATE_KINDS | {"shard_primary", "chunk_copied", "repair_done"}
_WRITES: Final = frozenset({"commit", "conflict", "transaction"})


def _moves_lease(event: Event) -> bool:
    return event.kind == "commit" and event.data["container"].partition("@")[0] in (LOCKS, LEASES, ATTACHED)


class SimulatedMoments:
    """Calls ``draw`` between two callbacks: at a fault or a write to a ``followed`` key, and soon after a change."""

    def __init__(
        self,
        cluster: SimulatedCluster,
        draw: Callable[[], object],
        followed: Callable[[], Collection[str]],
        more_changes: Collection[str] = (),
    ) -> None:
        self._changes = _CHANGES.union(more_changes)
        self._cluster = cluster
        self._has_apps = isinstance(cluster, Testbed) and bool(cluster.apps)
        self._reader = OutsideReader(cluster)
        self._draw = draw
        self._followed = followed
        self._tokens = TOKENS_MAX
        self._earned = 0.0
        self._reserve = RESERVES["look"]
        self._unsubscribe = cluster.events.subscribe(self._on_event, self._changes | _WRITES)

    def close(self) -> None:
        self._unsubscribe()
        self._reader.observers.pop(self._observe, None)

    def request(self, reason: str, delay_s: float) -> None:
        """Ask for a picture after this virtual time. The ``reason`` is one of :data:`RESERVES`."""
        self._reserve = min(self._reserve, RESERVES[reason])
        self._reader.observe_in(delay_s, self._observe)

    def _on_event(self, event: Event) -> None:
        if event.kind in ("fault", "node_started"):
            self.request("fault", 0.0)
        elif event.kind in self._changes or (self._has_apps and _moves_lease(event)):
            self.request("change", GAP_S)
        elif any(key in self._followed() for key in event.data.get("keys") or [event.data.get("key")]):
            self.request("write", 0.0 if self._tokens >= RESERVES["write"] else GAP_S)

    def _observe(self) -> None:
        earned = TOKENS_PER_CALLBACK * self._cluster.sim.callbacks + TOKENS_PER_REAL_S * time.monotonic()
        self._tokens = min(self._tokens + earned - self._earned, TOKENS_MAX)
        self._earned = earned
        if self._tokens < self._reserve:
            self._reader.observe_in(RETRY_S, self._observe)
            return
        self._tokens -= len(self._cluster.nodes)
        self._reserve = RESERVES["look"]
        try:
            self._draw()
        except Exception:  # The call that happens to advance the simulation must not fail for a view's observer.
            logging.getLogger(__name__).exception("the view could not draw a moment of the simulation")
