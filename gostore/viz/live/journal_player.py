"""Plays back the journal (event log) of a simulated or saved run in the live view, with a slider to move through time.

``journal.play()`` creates the player. The playback is a list of timed frames: a picture whenever the state of a node or
of the network changes, and the messages in between. States are derived from the events alone, so if a journal begins in
the middle of a run, its nodes appear online until an event shows otherwise. No ring is drawn, because events do not
record which node owns which token.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

import traitlets

from gostore.core.errors import BadRequest
from gostore.core.events import Event
from gostore.core.hlc import stamp_wall_ms
from gostore.core.plural import plural
from gostore.viz.cluster.animation import AnimationFrames
from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.recent_events import EVENTS_MAX, KINDS, RecentEvents, is_healed
from gostore.viz.cluster.svg import svg_of
from gostore.viz.cluster.view_model import cluster_picture
from gostore.viz.live.event_downsampling import Sampler, apply_states
from gostore.viz.live.event_ticker import LINES_MAX, Ticker
from gostore.viz.live.widget import PictureView
from gostore.viz.spacetime.model import natural_sort_key

PICTURES_MAX: Final = 400
PULSES_MAX: Final = 20_000
TICK_S: Final = 0.1
"""Messages within this many seconds are grouped into one frame. Each keeps its own time."""
OUTSIDERS: Final = ("testbed", "client")
"""Names of event publishers that are not nodes."""


def build_playback(events: Iterable[Event]) -> dict[str, Any]:
    """Convert a run's events to the live view's playback data ``{"frames", "lines"}``.

    ``lines`` holds the descriptions for the view's event list. The frames are in order of time; each is
    ``{"t", "picture"}`` or ``{"t", "pulses"}``. Raises :class:`BadRequest` if there are no events of nodes.
    """
    ordered = sorted(events, key=lambda event: (event.stamp, event.node, event.seq))
    names = _names(ordered)
    if not names:
        raise BadRequest("this journal has no events of nodes, so there is nothing to play")
    started_ms = stamp_wall_ms(ordered[0].stamp)
    snapshot = _initial_snapshot(names, ordered, started_ms)
    sampler = Sampler(Ticker(lines_max=10 * LINES_MAX))
    sampler.ticker.started_ms = started_ms
    relevant: list[Event] = []
    frames: list[dict[str, Any]] = [{"t": 0.0, "picture": _picture(snapshot, relevant)}]
    pictures = 1
    pulses, next_s = 0, TICK_S
    for event in ordered:
        at_s = (stamp_wall_ms(event.stamp) - started_ms) / 1000
        if at_s >= next_s:
            sent, _, _ = sampler.take()
            if sent and pulses < PULSES_MAX:
                pulses += len(sent)
                frames.append({"t": round(next_s, 3), "pulses": sent})
            next_s = at_s - at_s % TICK_S + TICK_S
        sampler.add(event)
        if event.kind in KINDS:
            relevant.append(event)
        now = {**_apply_event(snapshot, event), "time_s": at_s}
        if (
            now["nodes"] != snapshot["nodes"]
            or now["links"] != snapshot["links"]
            or now["master"] != snapshot["master"]
        ):
            snapshot = now
            if pictures < PICTURES_MAX:
                pictures += 1
                frames.append({"t": round(at_s, 3), "picture": _picture(snapshot, relevant)})
    if sent := sampler.take()[0]:
        frames.append({"t": round(next_s, 3), "pulses": sent})
    frames.append({"t": round((stamp_wall_ms(ordered[-1].stamp) - started_ms) / 1000, 3)})
    frames.sort(key=lambda frame: frame["t"])
    return {"frames": frames, "lines": sampler.ticker.lines()}


class Recording(PictureView):
    """A widget that plays back a run's event journal from its start.

    Raises :class:`BadRequest` for an empty journal.
    """

    film = traitlets.Dict().tag(sync=True)

    def __init__(self, events: Iterable[Event], *, title: str = "") -> None:
        film = build_playback(events)
        pictures = [frame["picture"] for frame in film["frames"] if "picture" in frame]
        for picture in pictures:
            picture["title"] = title or f"Recorded run · {plural(len(picture['nodes']), 'node')}"
        self._moments = AnimationFrames()
        for picture in pictures:
            self._moments.add(picture, {"owners": [], "arcs": []})
        super().__init__(picture=pictures[0], ring={"owners": [], "arcs": []}, film=film)

    def _moving(self) -> str:
        return svg_of(*self._moments.latest(), before=self._moments.before())

    def __repr__(self) -> str:
        return f"<Recording of {plural(len(self.picture['nodes']), 'node')}>"


def _names(events: Iterable[Event]) -> list[str]:
    names: dict[str, None] = {}
    for event in events:
        if event.kind in ("member", "master"):
            names[str(event.data["member"])] = None
        elif event.kind == "node_started" or (event.node not in OUTSIDERS and not event.node.startswith("client")):
            names[event.node] = None
    return sorted(names, key=natural_sort_key)


def _initial_snapshot(names: list[str], events: list[Event], started_ms: int) -> dict[str, Any]:
    starting = {event.node for event in events if event.kind == "node_started"}
    speaking = {event.node for event in events}
    masters = [event for event in events if event.kind == "master"]
    protocol = any(event.category == "protocol" or event.data.get("service") == "protocol" for event in events)
    nodes: list[dict[str, Any]] = [
        {
            "name": name,
            "state": "joining" if name in starting else "online",
            "alive": True,
            "suspect": [],
            "life": "running" if name in speaking else "",
        }
        for name in names
    ]
    return {
        "name": "", "kind": "protocol" if protocol else "store", "world": "recorded", "started_ms": started_ms,
        "time_s": 0.0, "running": True, "epoch": 0, "master": None if masters else "", "nodes": nodes, "links": [],
    }  # fmt: skip


def _apply_event(snapshot: dict[str, Any], event: Event) -> dict[str, Any]:
    """Return a new cluster snapshot with the node states and link faults updated for one event of a played-back run."""
    nodes = {node["name"]: dict(node) for node in snapshot["nodes"]}
    links = snapshot["links"]
    node = nodes.get(event.node)
    if event.kind in ("node_started", "node_ready") and node is not None:
        node.update(alive=True, life="running", state="online", suspect=[])
    elif event.kind in ("node_stopping", "node_failed") and node is not None:
        node.update(alive=False, life="crashed")  # a graceful shutdown publishes neither of these events
    elif event.kind == "fault":
        links = _apply_fault(event, nodes, links)
    return apply_states({**snapshot, "nodes": list(nodes.values()), "links": links}, [event])


def _apply_fault(event: Event, nodes: dict[str, dict[str, Any]], links: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Update the cluster snapshot's ``nodes`` for a recorded fault, and return the links blocked afterwards."""
    word, arguments = event.data["fault"], event.data.get("arguments") or {}
    node = nodes.get(str(arguments.get("node", "")))
    if node is not None:
        match word:
            case "kill" | "power_cut":
                node.update(alive=False, life="killed")
            case "restart":
                node.update(alive=True, life="running")
            case "pause" | "resume":
                node["paused"] = word == "pause"
    if word == "heal":
        return [link for link in links if not is_healed(link["cause"], event)]
    groups = [list(group) for group in arguments.get("groups", ())]
    if word == "isolate" and node is not None:
        groups = [[node["name"]], [name for name in nodes if name != node["name"]]]
        groups = groups[::-1] if arguments.get("direction") == "in" else groups
    one_way = arguments.get("one_way") or arguments.get("direction") in ("in", "out")
    return links + [
        {"from": a, "to": b, "blocked": True, "cause": event}
        for i, group in enumerate(groups)
        for j, other in enumerate(groups)
        if i != j and not (one_way and i)
        for a in group
        for b in other
    ]


def _picture(snapshot: dict[str, Any], events: list[Event]) -> dict[str, Any]:
    past = RecentEvents(events[-EVENTS_MAX:], started_ms=snapshot["started_ms"])
    return {**cluster_picture(ClusterGraph(snapshot), past), "can": [], "ticker": []}
