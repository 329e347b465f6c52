"""One moment, one truth: whatever is known of the nodes, all that the picture says agrees with the rest of it."""

from __future__ import annotations

from types import ModuleType
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.view_model import cluster_picture
from gostore.viz.status.recent_events import RecentEvents
from tests.support.truth import contradictions

LIVES = ("running", "starting", "paused", "killed", "crashed", "stopped", "")
MEMBERS = ("online", "offline", "joining", "leaving", "left")
NODES = st.lists(st.tuples(st.sampled_from(LIVES), st.sampled_from(MEMBERS), st.integers(0, 2)), min_size=2, max_size=6)


def seen_of(picture: dict[str, Any], selected: str | None) -> dict[str, Any]:
    """The texts that the front end writes, as ``truth.READ`` finds them on the screen."""
    node = next((one for one in picture["nodes"] if one["id"] == selected), None)
    return {
        "head": picture["story"]["head"],
        "more": picture["story"]["more"],
        "nodes": [
            [n["id"], n["state"], f"{n['id']}, {n['state']}{', master' if n['master'] else ''}"]
            for n in picture["nodes"]
        ],
        "facts": dict(node["facts"] if node else picture["summary"]),
        "chips": [words for _, words in picture["chips"]],
        "missing": next((words.split()[0] for _, words in picture["chips"] if words.endswith(" missing")), "0"),
        "panel": selected or "Cluster",
        "target": f"{selected}: {node['state']}" if node else "Select a node",
        "selected": selected,
        "why": picture["answers"][f"node:{selected}" if selected else "master"],
        "leads": {row["id"]: row["word"] for row in picture["consensus"]["rows"]},
        "clock": "now",
        "status": "live",
        "news": "",
        "events": [],
        "can": picture["can"],
    }


@given(NODES, st.integers(0, 63), st.integers(0, 5), st.booleans(), st.integers(0, 3))
def test_all_that_a_picture_says_agrees(
    feed: ModuleType, nodes: list[tuple[str, str, int]], side: int, chosen: int, cut: bool, below: int
) -> None:
    snapshot = feed.snapshot(len(nodes), groups=feed.groups(len(nodes)), below=below)
    names = [node["name"] for node in snapshot["nodes"]]
    for i, (node, (life, member, doubts)) in enumerate(zip(snapshot["nodes"], nodes, strict=True)):
        alive = life in ("running", "starting", "paused") or (life == "" and member == "online")
        node.update(life=life, state=member, alive=alive, paused=life == "paused")
        node["suspect"] = [name for name in names if name != names[i]][:doubts]
    here = {name for i, name in enumerate(names) if side >> i & 1}
    if cut:
        snapshot["links"] = [
            {"from": a, "to": b, "blocked": True} for a in names for b in names if (a in here) != (b in here)
        ]
    source = feed.Feed()
    events = [source.event("testbed", "fault", fault="isolate", arguments={"node": "n2"})]
    source.at_s += 1
    events += [] if cut else [source.event("testbed", "fault", fault="heal", arguments={})]
    picture = cluster_picture(ClusterGraph(snapshot), RecentEvents(events, started_ms=feed.STARTED_MS))
    for selected in (None, names[chosen % len(names)]):
        assert contradictions(seen_of(picture, selected)) == []


def test_after_a_cut_the_network_is_whole_and_a_later_death_is_no_part_of_it(feed: ModuleType) -> None:
    snapshot = feed.snapshot(5, groups=feed.groups(5))
    snapshot["nodes"][2]["suspect"] = ["n1", "n2"]
    source, events = feed.Feed(), []
    for fault, arguments in (("isolate", {"node": "n3"}), ("heal", {}), ("pause", {"node": "n3"})):
        events.append(source.event("testbed", "fault", fault=fault, arguments=arguments))
        source.at_s += 1

    def story(count: int) -> dict[str, str]:
        return dict(
            cluster_picture(ClusterGraph(snapshot), RecentEvents(events[:count], started_ms=feed.STARTED_MS))["story"]
        )

    assert story(2)["head"] == "The partition has healed."
    assert story(2)["more"].startswith("n3 is suspected. It has not answered")
    assert story(3)["head"] == "n3 is suspected."


def test_a_node_that_was_killed_comes_back_into_no_healed_network(feed: ModuleType) -> None:
    """A scene ends with a healing, also if no network was cut in it."""
    source, events = feed.Feed(), []
    steps = [("isolate", {"node": "n3"}), ("heal", {}), ("kill", {"node": "n3"}), ("heal", {}),
             ("restart", {"node": "n3"})]  # fmt: skip
    for fault, arguments in steps:
        events.append(source.event("testbed", "fault", fault=fault, arguments=arguments))
        source.at_s += 1
    past = RecentEvents(events, started_ms=feed.STARTED_MS)
    snapshot = feed.snapshot(5, groups=feed.groups(5))
    snapshot["nodes"][2] |= {"alive": False, "life": "killed", "state": "joining"}
    assert cluster_picture(ClusterGraph(snapshot), past)["story"]["more"] == "n3 is being started again."
    snapshot["nodes"][2] |= {"alive": True, "life": "running"}
    assert cluster_picture(ClusterGraph(snapshot), past)["story"]["head"] == "n3 is joining."
