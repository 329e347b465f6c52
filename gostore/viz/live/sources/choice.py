"""Chooses the source of a cluster's default view."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from gostore.clusters.view_access import has_index
from gostore.viz.live.control.refresher import checked_interval_s
from gostore.viz.live.protocol.service_watch import watch_of
from gostore.viz.live.sources.protocol import ProtocolSource
from gostore.viz.live.sources.snapshots import SnapshotSource
from gostore.viz.live.sources.store import StoreSource

if TYPE_CHECKING:
    from gostore.viz.live.cluster_interface import ViewSource
    from gostore.viz.live.control.controller import LiveViewController


def source_of(
    view: LiveViewController,
    cluster: ViewSource,
    update_s: float,
    encodings: Mapping[str, Any],
    *,
    shows_values: bool = True,
    has_time_bar: bool = True,
) -> SnapshotSource:
    """Return the source that fits a cluster. Raises :class:`BadRequest` if an encoding does not."""
    update_s = checked_interval_s(update_s)
    if (watch := watch_of(cluster, encodings)) is not None:
        return ProtocolSource(view, watch, update_s, has_time_bar=has_time_bar)
    if has_index(cluster) or cluster.snapshot_sync().get("kind", "store") == "store":
        has_requests = view.front.widget is not None
        return StoreSource(view, cluster, update_s, shows_values=shows_values, has_requests=has_requests)
    return SnapshotSource(view, cluster, update_s)
