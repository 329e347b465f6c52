"""Draws the state of a user's services on the store's nodes, with the encodings of a protocol."""

from __future__ import annotations

from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any

from gostore.clusters.user_code_cluster import UserCodeCluster
from gostore.common.errors import BadRequest
from gostore.protocol.state_outline import Outline
from gostore.viz.cluster.headline_rule import choose_story
from gostore.viz.cluster.view_model import Picture
from gostore.viz.live.protocol.protocol_watch import ProtocolWatch
from gostore.viz.protocol_state.encodings import Encodings, refuse_encodings


class ServiceWatch(ProtocolWatch):
    """Polls the objects of a store's services. With several services, a path begins with the service's name."""

    def _read_snapshot(self) -> dict[str, Any]:
        cluster: Any = self.cluster
        snapshot: dict[str, Any] = cluster.snapshot_sync()
        by_node: dict[str, dict[str, Any]] = {}
        if snapshot["running"]:
            for service in cluster.services:
                for node, copy in self._objects_of(service).items():
                    by_node.setdefault(node, {})[service] = copy
        self._names = set(cluster.nodes)
        outlines = {}
        for node, objects in by_node.items():
            state = SimpleNamespace(**objects) if len(cluster.services) > 1 else objects[cluster.services[0]]
            outlines[node] = Outline(self._fields_of(node, state))
        with self._lock:
            self._take_in(outlines, snapshot["time_s"])
        return snapshot

    def _objects_of(self, service: str) -> Mapping[str, Any]:
        cluster: Any = self.cluster
        # Asking simulated nodes would take virtual time, and change the run.
        read = cluster.instances if cluster.backend == "simulation" else cluster.service_objects_sync
        return dict(read(service))

    def _describe_cluster(self, picture: Picture) -> None:
        picture.update(kind="protocol", request_kinds=None)
        if picture["status"] != "stopped":
            picture["story"] = choose_story(picture, {"state": picture["subject"] or picture["news"]})


def watch_of(cluster: Any, arguments: Mapping[str, Any]) -> ProtocolWatch | None:
    """Return the watch for the arguments of a view or plot, or None if the store's ring is to be drawn."""
    encodings = {name: value for name, value in arguments.items() if name != "hide"}
    if isinstance(cluster, UserCodeCluster):
        return ProtocolWatch(cluster, Encodings.for_cluster(cluster, **arguments))
    if arguments.get("hide") is not None:
        raise BadRequest("hide= leaves out layers of your own class, so it needs a cluster with protocol=")
    if getattr(cluster, "services", ()) and any(value is not None for value in arguments.values()):
        return ServiceWatch(cluster, Encodings.of(**encodings))
    refuse_encodings(arguments)
    return None
