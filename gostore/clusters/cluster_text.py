"""How a cluster describes itself: as one line of text, as a table in a notebook, and in hints for missing members."""

from __future__ import annotations

import html
from typing import TYPE_CHECKING, Final

from gostore.common.member_guesses import MEMBER_NOTES
from gostore.common.usage_hints import guessed_member, member_hint

if TYPE_CHECKING:
    from gostore.clusters.base import Cluster

_ADJECTIVES: Final = {"processes": "real", "simulation": "simulated", "hosts": "remote"}
"""The word that describes a cluster of each backend."""


def summary_line(cluster: Cluster) -> str:
    """Return a line such as ``<simulated cluster 'gostore': 4 of 5 nodes running>``."""
    members = cluster.member_names
    groups = {"nodes": members, "apps": set(cluster.nodes).difference(members)}
    counts = [
        f"{sum(cluster.process_state(name).alive for name in names)} of {len(names)} {kind}"
        for kind, names in groups.items()
        if names or kind == "nodes"
    ]
    state = f"{' and '.join(counts)} running" if cluster.is_running else "not running"
    adjective = _ADJECTIVES.get(cluster.backend, cluster.backend)
    return f"<{adjective} cluster {cluster.name!r}: {state}>"


def summary_html(cluster: Cluster, network: list[str], why_not_running: str) -> str:
    """Return the cluster's name, the settings of its network, and a table with the state of each node."""
    settings = "".join(f"<div>{html.escape(line)}</div>" for line in network)
    rows = "".join(f"<tr><td>{name}</td><td>{node.state_words}</td></tr>" for name, node in cluster.nodes.items())
    # JupyterLab's export to HTML prints the tag th as text.
    table = f"<table><tr><td><b>node</b></td><td><b>state</b></td></tr>{rows}</table>"
    notice = ""
    if not cluster.is_running and not cluster.has_stopped:
        notice = f"<p>{html.escape(why_not_running)}</p>"
    return f"<b>{cluster.name}</b> ({cluster.backend}){notice}{settings}{table}"


def member_advice(cluster: Cluster, name: str) -> str:
    """Return the advice for a missing member, which may be one of a handle, as in ``cluster.faults.kill``."""
    members = dir(cluster)
    handles = {handle: getattr(cluster, handle) for handle in ("faults", "cls", "db", "fs") if handle in members}
    places = [f"cluster.{handle}.{name}" for handle, value in handles.items() if hasattr(type(value), name)]
    if own := guessed_member(name, members):
        places.insert(0, f"cluster.{own}")
    if not places:
        guesses = {handle: guessed_member(name, dir(value)) for handle, value in handles.items()}
        places = [f"cluster.{handle}.{meant}" for handle, meant in guesses.items() if meant]
    note = MEMBER_NOTES.get(own.removesuffix("_sync"), "")
    return f"did you mean {' or '.join(places)}?{note}" if places else member_hint(name, members)
