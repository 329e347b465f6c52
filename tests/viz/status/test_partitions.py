"""Partitions: who is on which side, who decides, and that a picture keeps the sides apart."""

from __future__ import annotations

import math
from types import ModuleType
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gostore.viz.cluster.networkx_graph import ClusterGraph
from gostore.viz.cluster.view_model import cluster_picture
from gostore.viz.status.headline import story_of
from gostore.viz.status.partitions import sides_of
from gostore.viz.status.state import moment_of


def cut(feed: ModuleType, *groups: list[str], one_way: bool = False, **changes: Any) -> dict[str, Any]:
    count = sum(map(len, groups))
    links = [
        {"from": a, "to": b, "blocked": True}
        for i, group in enumerate(groups)
        for j, other in enumerate(groups)
        if i != j and (not one_way or i == 0)
        for a in group
        for b in other
    ]
    found: dict[str, Any] = feed.snapshot(count, links=links, groups=feed.groups(count), **changes)
    return found


def test_the_side_with_a_majority_decides_and_the_other_is_cut_off_not_dead(feed: ModuleType) -> None:
    snapshot = cut(feed, ["n1", "n2"], ["n3", "n4", "n5"])
    # The majority has given the others up, and they suspect it in turn.
    for node in snapshot["nodes"]:
        node.update(state="offline" if node["name"] in ("n1", "n2") else "online", suspect=["n1", "n2"])
    assert [(side.nodes, side.decides) for side in sides_of(snapshot)] == [
        (("n3", "n4", "n5"), True),
        (("n1", "n2"), False),
    ]
    picture = cluster_picture(ClusterGraph(snapshot))
    assert {node["id"]: node["state"] for node in picture["nodes"]} == {
        "n1": "cut off", "n2": "cut off", "n3": "online", "n4": "online", "n5": "online",
    }  # fmt: skip
    assert picture["story"]["head"] == "Network partition: three nodes have the membership quorum, two do not."


def test_nobody_decides_without_a_majority(feed: ModuleType) -> None:
    sides = sides_of(cut(feed, ["n1", "n2"], ["n3", "n4"]))
    assert not any(side.decides for side in sides)


def test_a_single_cut_link_makes_no_sides(feed: ModuleType) -> None:
    assert sides_of(feed.snapshot(3, links=[{"from": "n1", "to": "n2", "blocked": True}])) == ()


@given(st.lists(st.integers(0, 2), min_size=3, max_size=20))
def test_every_wall_goes_round_one_side(feed: ModuleType, colors: list[int]) -> None:
    groups = [[f"n{i + 1}" for i, color in enumerate(colors) if color == group] for group in range(3)]
    groups = [group for group in groups if group]
    if len(groups) < 2:
        return
    picture = cluster_picture(ClusterGraph(cut(feed, *groups)))
    assert len(picture["walls"]) == len(groups) - 1
    turns = {n["id"]: math.atan2(n["x"], -n["y"]) / (2 * math.pi) for n in picture["nodes"]}
    enclosed = [
        sorted(name for name, turn in turns.items() if (turn - start) % 1 < width) for start, width in picture["walls"]
    ]
    assert all(side in [sorted(group) for group in groups] for side in enclosed)
    assert len({*map(tuple, enclosed)}) == len(enclosed)


def test_all_stay_in_place_where_a_side_consists_of_neighbours(feed: ModuleType) -> None:
    before = {n["id"]: (n["x"], n["y"]) for n in cluster_picture(ClusterGraph(feed.snapshot(7)))["nodes"]}
    together = cluster_picture(ClusterGraph(cut(feed, ["n7", "n1"], ["n2", "n3", "n4", "n5", "n6"])))
    assert {n["id"]: (n["x"], n["y"]) for n in together["nodes"]} == before
    apart = cluster_picture(ClusterGraph(cut(feed, ["n2", "n4"], ["n1", "n3", "n5", "n6", "n7"])))
    moved = [n["id"] for n in apart["nodes"] if (n["x"], n["y"]) != before[n["id"]]]
    assert len(moved) == 2, "two change places"


@pytest.mark.parametrize(("life", "word"), [("stopped", "stopped"), ("crashed", "down"), ("killed", "down")])
def test_a_node_that_was_stopped_is_not_down(feed: ModuleType, life: str, word: str) -> None:
    snapshot = feed.snapshot(3)
    snapshot["nodes"][1].update(alive=False, life=life)
    assert cluster_picture(ClusterGraph(snapshot))["nodes"][1]["state"] == word


def test_a_lesson_decides_itself_who_writes_in_a_partition(feed: ModuleType) -> None:
    snapshot = cut(feed, ["n1", "n2"], ["n3", "n4", "n5"], replication="quorum")
    assert story_of(moment_of(snapshot))["more"].startswith(
        "The policy quorum determines what each side can read and write."
    )
    assert story_of(moment_of({**snapshot, "replication": "raft"}))["more"] != story_of(moment_of(snapshot))["more"]
