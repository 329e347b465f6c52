"""Answers to "why?" name what led to the state, with its time."""

from __future__ import annotations

from types import ModuleType
from typing import Any

import pytest

from gostore.viz.status.explanations import why as answer_of
from gostore.viz.status.recent_events import RecentEvents
from gostore.viz.status.state import moment_of


def why(about: str, snapshot: dict[str, Any], events: list[Any]) -> dict[str, str]:
    moment = moment_of(snapshot, RecentEvents(events, started_ms=snapshot["started_ms"]))
    return dict(zip(("title", "text"), answer_of(about, moment), strict=True))


def test_a_dead_node_was_killed_missed_and_given_up(feed: ModuleType) -> None:
    source = feed.Feed()
    events = [source.event("testbed", "fault", fault="kill", arguments={"node": "n2"})]
    source.at_s += 0.75
    events.append(source.event("n4", "suspect", member="n2", incarnation=1))
    source.at_s += 0.75
    events.append(source.event("n1", "member", member="n2", state="offline", epoch=8, path=["n1"]))
    answer = why("node:n2", feed.snapshot(5, gone=("n2",)), events)
    assert answer["title"] == "Why is n2 down?"
    assert answer["text"] == (
        "Its process was killed at 02:14.0, as by a crash. n4 was the first to suspect it, 0.8 s later. "
        "At 02:15.5 the members declared it offline (epoch 8)."
    )


def test_a_leader_leads_because_the_one_before_fell(feed: ModuleType) -> None:
    source = feed.Feed()
    events = [source.event("n2", "raft_leader", group="shard 0", term=3, leader="n2")]
    source.at_s += 5
    events.append(source.event("testbed", "fault", fault="kill", arguments={"node": "n2"}))
    source.at_s += 0.6
    events.append(source.event("n1", "raft_leader", group="shard 0", term=4, leader="n1"))
    answer = why("group:shard 0", feed.snapshot(5, groups=feed.groups()), events)
    assert answer["title"] == "Why does n1 lead shard 0?"
    assert "n2 led until 02:19.0 (kill). Then n1 received no heartbeat from it" in answer["text"]
    assert "At least 2 of 3 voted for it" in answer["text"]


@pytest.mark.parametrize("about", ["", "node:n99", "group:shard 99", "nonsense", "gauge:nonsense", "master", "node:n1"])
def test_whatever_is_asked_has_an_answer(feed: ModuleType, about: str) -> None:
    answer = why(about, feed.snapshot(3), [])
    assert answer["title"]
    assert answer["text"]


def fault(source: Any, word: str, **arguments: Any) -> Any:
    return source.event("testbed", "fault", fault=word, arguments=arguments)


def test_a_side_is_counted_in_voters_and_its_cut_is_the_one_that_lasts(feed: ModuleType) -> None:
    source = feed.Feed()
    events = []
    for word, arguments in [("partition", {"groups": [["n1"], ["n2"]]}), ("heal", {}), ("isolate", {"node": "n7"})]:
        events.append(fault(source, word, **arguments))
        source.at_s += 10
    events.append(fault(source, "isolate", node="n6"))
    others = ["n1", "n2", "n3", "n4", "n5"]
    pairs = [(a, b) for a in ("n6", "n7") for b in (*others, "n6", "n7") if a != b]
    links = [{"from": a, "to": b, "blocked": True} for a, b in pairs]
    snapshot = feed.snapshot(7, links=links, groups=feed.groups(7))
    text = why("node:n7", snapshot, events)["text"]
    assert "The network was partitioned at 02:34.0" in text
    assert "Its side has 0 of the 5 nodes that vote, which is not a majority" in text
    assert "Its side has 5 of the 5 nodes that vote, a majority" in why("node:n3", snapshot, events)["text"]


def test_a_node_runs_since_its_latest_start(feed: ModuleType) -> None:
    source = feed.Feed()
    events = [source.event("n2", "node_started", incarnation=1)]
    source.at_s += 10
    events.append(source.event("n2", "node_started", incarnation=2))
    source.at_s += 10
    events.append(source.event("n3", "node_started", incarnation=2))
    assert "It runs, since 02:24.0," in why("node:n2", feed.snapshot(3), events)["text"]
    assert "It runs, answers" in why("node:n2", feed.snapshot(3), events[2:])["text"]


def test_a_shard_that_is_handed_back_was_not_lost_by_a_failure(feed: ModuleType) -> None:
    source = feed.Feed()
    events = []
    for node, kind, data in [
        ("n1", "raft_leader", {"group": "shard 0", "term": 3, "leader": "n1"}),
        ("testbed", "fault", {"fault": "kill", "arguments": {"node": "n1"}}),
        ("n2", "raft_leader", {"group": "shard 0", "term": 4, "leader": "n2"}),
        ("testbed", "fault", {"fault": "partition", "arguments": {"groups": [["n3"], ["n1", "n2"]]}}),
        ("n1", "raft_leader", {"group": "shard 0", "term": 5, "leader": "n1"}),
    ]:
        source.at_s += 1
        events.append(source.event(node, kind, **data))
    text = why("group:shard 0", feed.snapshot(5, groups=feed.groups()), events)["text"]
    assert text.startswith("n2 led before. It handed over, as happens when the first of a shard's owners")


@pytest.mark.parametrize(
    ("life", "kind", "data", "title", "text"),
    [
        (
            "crashed",
            "node_stopping",
            {"reason": "the disk is full"},
            "down",
            "It shut down after an error at 02:14.0: the disk is full.",
        ),
        ("crashed", "node_ready", {"epoch": 1}, "down", "Its process has ended."),
        ("", "node_ready", {"epoch": 1}, "down", "It does not answer any more."),
        ("", "fault", {"fault": "isolate", "arguments": {"node": "n2"}}, "down", "nobody knows whether it still runs"),
        ("", "member", {"member": "n2", "state": "disconnecting", "epoch": 8}, "stopped", "gracefully at 02:14.0"),
        ("stopped", "node_ready", {"epoch": 1}, "stopped", "It shut down gracefully"),
    ],
)
def test_only_a_graceful_shutdown_counts_as_stopped(
    feed: ModuleType, life: str, kind: str, data: dict[str, Any], title: str, text: str
) -> None:
    snapshot, source = feed.snapshot(5, gone=("n2",)), feed.Feed()
    snapshot["nodes"][1]["life"] = life
    source.at_s -= 10
    events = [fault(source, "kill", node="n2"), source.event("n2", "node_started", incarnation=2)]
    source.at_s += 10
    answer = why("node:n2", snapshot, [*events, source.event("n2", kind, **data)])
    assert answer["title"] == f"Why is n2 {title}?"
    assert text in answer["text"]
    assert "killed" not in answer["text"], "that was an earlier life"
