"""Builds the networkx graph ``apps``, which is a resource-allocation graph: a cycle in it is a deadlock.

An edge leads from an app to each lock or election that it awaits, and from each lock, election or lease to its holder.
What an ended process has left belongs to a vertex of its own, which awaits nothing and so is in no cycle.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import networkx as nx

from gostore.viz.palette import DROP, GONE, INK, MUTED, OKABE_ITO
from gostore.viz.status.app_words import RUNNING, is_inherited, plain_leases


def add_apps(graph: nx.DiGraph, apps: Sequence[Mapping[str, Any]]) -> None:
    """Add the apps of a snapshot in the middle column, their locks on the left, and their leases on the right."""
    graph.graph["complete"] = all(app["has_all_holdings"] for app in apps)
    for app in apps:
        name = app["name"]
        color = OKABE_ITO[0] if app["state"] == RUNNING else DROP
        graph.add_node(name, kind="app", role=app["role"], state=app["state"], color=color, layer=1)
        for place in app["locks"]:
            queue = f"{place['kind']} {place['name']}"
            graph.add_node(queue, kind=place["kind"], color=MUTED, layer=0)
            if place["is_holder"]:
                graph.add_edge(queue, _owner(graph, app, place), state="held", token=place["token"], color=INK)
            elif not place["is_orphan"]:
                graph.add_edge(name, queue, state="awaited", token=place["token"], color=GONE, dashed=True)
        for lease in plain_leases(app):
            vertex = f"lease {lease['id']}"
            fields = {field: lease[field] for field in ("ttl_s", "keys", "key_count")}
            graph.add_node(vertex, kind="lease", label="lease", color=MUTED, layer=2, **fields)
            graph.add_edge(vertex, _owner(graph, app, lease), state="held", color=INK)


def _owner(graph: nx.DiGraph, app: Mapping[str, Any], holding: Mapping[str, Any]) -> str:
    """Return the vertex of the process that has a lease or a lock, which is not the app's if that has restarted."""
    if not is_inherited(app, holding):
        return str(app["name"])
    vertex = f"ended process of {app['name']}"
    graph.add_node(vertex, kind="ended process", app=app["name"], color=GONE, layer=1)
    return vertex
