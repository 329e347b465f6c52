"""What the judge of a run sees: sums of counters, wrong deaths, and what the cells tell."""

from __future__ import annotations

import random
from typing import Any

from gostore.check import Outcome, Serializable, check_serializable
from gostore.common.events import Event
from gostore.experiments.consistency_workload import Attempt, Workload
from gostore.experiments.run_checks import (
    DECLARED_S,
    _counters,
    _run_again,
    committed_twice,
    find_false_offline_declarations,
    published_defects,
)
from gostore.faults import Step


def workload() -> Workload:
    return Workload(None, random.Random(1), lambda: 0.0)  # type: ignore[arg-type]


def event(node: str, time_s: float, kind: str, **data: Any) -> Event:
    return Event(node, 1, kind, 0, time_s, None, data)


def offline(time_s: float) -> Event:
    return event("n1", time_s, "member", member="n3", state="offline", epoch=4, path=["n1"])


def test_a_member_that_lives_is_not_declared_offline() -> None:
    (wrong,) = find_false_offline_declarations([offline(50.0), offline(51.0)], [])
    assert "n3 was declared offline at 50.000 s" in wrong
    assert find_false_offline_declarations([offline(50.0)], [Step(1.0, 2.0, "pause", {"node": "n2"})]) == [], (
        "it may be right then"
    )
    assert find_false_offline_declarations([offline(50.0)], [Step(1.0, 2.0, "kill", {"node": "n2"})]), (
        "that was another one"
    )


def test_a_member_that_ended_is_rightly_declared_offline() -> None:
    killed = event("testbed", 48.0, "fault", fault="kill", arguments={"node": "n3"})
    assert find_false_offline_declarations([killed, offline(50.0)], []) == []
    assert find_false_offline_declarations([killed, offline(48.1 + DECLARED_S)], []) == [], "on a slow network"
    restarted = event("n3", 48.0, "node_started", incarnation=2)
    assert find_false_offline_declarations([killed, restarted, offline(48.1 + DECLARED_S)], []), "long after"
    assert find_false_offline_declarations([killed, offline(48.0), restarted, offline(90.0)], []) == [], "old news"
    other = event("n1", 50.0, "member", member="n2", state="offline", epoch=4, path=["n1"])
    assert len(find_false_offline_declarations([killed, offline(50.0), other], [])) == 1, "in the same epoch"
    for kind, data in (("node_stopping", {"reason": "disk"}), ("node_started", {"incarnation": 2})):
        assert find_false_offline_declarations([event("n3", 48.0, kind, **data), offline(50.0)], []) == []


def test_an_addition_that_was_acknowledged_counts_once() -> None:
    load = workload()
    counter = load.counters["k0"]
    counter.added, counter.doubtful = 10, 5
    for final, right in ((9, False), (10, True), (12, True), (15, True), (16, False), (None, True)):
        counter.final = final
        assert (list(_counters(load)) == []) == right, final


def test_a_call_that_runs_twice_is_seen() -> None:
    load = workload()
    load.files.ok(load.files.invoke("c", "write", "f1", 7))
    load.files.ok(load.files.invoke("c", "write", "f1", None))
    load.files.info(load.files.invoke("c", "write", "f1", 8))
    writes = [
        event(
            node, 1.0, "fs_write", path="/load/f1", size=1, version=version, chunks=0, duration_s=0.1, write=write,
            repeated=number > 0, done_before=False, commit=commit,
        )
        for number, (node, version, write, commit) in enumerate(
            (("n1", 1, "w1", 10), ("n1", 2, "w2", 11), ("n2", 2, "w2", 11), ("n3", 1, "w2", 11), ("n1", 2, "w3", 12))
        )
    ]  # fmt: skip
    assert list(_run_again(writes[:4], load)) == [], "several nodes may publish one commit, n3 after a deletion"
    assert list(_run_again(writes, load)) == ["at most once: /load/f1 was written 3 times by 2 calls"]
    assert list(_run_again(writes[:1] * 2, load)) == ["at most once: one call wrote /load/f1 twice"]


def test_a_write_with_two_commits_is_seen_although_another_call_did_nothing() -> None:
    writes = [
        event(
            node, 1.0, "fs_write", path="/load/f1", size=1, version=1, chunks=0, duration_s=0.1, write="w",
            repeated=True, done_before=False, commit=commit,
        )
        for node, commit in (("n1", 10), ("n2", 10), ("n3", 11))
    ]  # fmt: skip
    assert list(committed_twice(writes[:2])) == []
    (wrong,) = committed_twice(writes)
    assert wrong == "at most once: one write of /load/f1 (w) was committed twice, as versions 10 and 11"


def attempt(
    load: Workload, reads: dict[str, tuple[int, int]], writes: dict[str, int], outcome: Outcome, **more: Any
) -> Attempt:
    number = len(load.cells)
    made = Attempt(number, "c", load._tick(), outcome=outcome, reads=reads, writes=writes, **more)
    made.returned = load._tick()
    load.cells.append(made)
    return made


def verdict(load: Workload) -> tuple[Serializable, list[str]]:
    judged = check_serializable(load.transactions(), strict=True)
    return judged.verdict, [anomaly.name for anomaly in judged.anomalies]


def test_cells_in_order_are_serializable() -> None:
    load = workload()
    attempt(load, {"p/0": (0, -1)}, {"p/0": 1}, Outcome.OK)
    attempt(load, {"p/0": (1, 0), "p/1": (0, -1)}, {"p/1": 1}, Outcome.OK)
    attempt(load, {"p/0": (1, 0), "p/1": (1, 1)}, {}, Outcome.OK, ranges=("p/",))
    assert verdict(load) == (Serializable.SERIALIZABLE, [])


def test_a_lost_update_is_seen() -> None:
    load = workload()
    attempt(load, {"p/0": (0, -1)}, {"p/0": 1}, Outcome.OK)
    attempt(load, {"p/0": (0, -1)}, {"p/0": 1}, Outcome.OK)
    assert "duplicate version" in verdict(load)[1]


def test_write_skew_is_seen() -> None:
    load = workload()
    attempt(load, {"p/0": (0, -1), "p/1": (0, -1)}, {"p/0": 1}, Outcome.OK)
    attempt(load, {"p/0": (0, -1), "p/1": (0, -1)}, {"p/1": 1}, Outcome.OK)
    attempt(load, {"p/0": (1, 0), "p/1": (1, 1)}, {}, Outcome.OK)
    assert verdict(load)[0] is Serializable.NOT


def test_an_acknowledged_write_that_the_last_reader_misses_is_seen() -> None:
    load = workload()
    attempt(load, {"p/0": (0, -1)}, {"p/0": 1}, Outcome.OK)
    attempt(load, {"p/0": (0, -1)}, {}, Outcome.OK)
    assert verdict(load)[1] == ["G-single-realtime"]


def test_a_phantom_is_seen() -> None:
    """Both read the range while it was empty, and each put another object into it."""
    load = workload()
    attempt(load, {}, {"p/0": 1}, Outcome.OK, ranges=("p/",))
    attempt(load, {}, {"p/1": 1}, Outcome.OK, ranges=("p/",))
    attempt(load, {"p/0": (1, 0), "p/1": (1, 1)}, {}, Outcome.OK, ranges=("p/",))
    assert verdict(load)[0] is Serializable.NOT


def test_an_attempt_of_unknown_outcome_counts_once_somebody_saw_it() -> None:
    load = workload()
    attempt(load, {"p/0": (0, -1)}, {"p/0": 1}, Outcome.INFO)
    attempt(load, {"p/0": (0, -1)}, {"p/0": 1}, Outcome.OK)
    assert verdict(load) == (Serializable.SERIALIZABLE, []), "nobody saw the first"
    attempt(load, {"p/0": (1, 0)}, {}, Outcome.OK)
    assert "duplicate version" in verdict(load)[1]


def test_what_failed_and_was_seen_is_an_aborted_read() -> None:
    load = workload()
    attempt(load, {"p/0": (0, -1)}, {"p/0": 1}, Outcome.FAIL)
    attempt(load, {"p/0": (1, 0)}, {}, Outcome.OK)
    assert verdict(load)[1] == ["G1a"]


def test_a_full_disk_excuses_the_end_of_its_node_and_no_other_failure() -> None:
    full = event("testbed", 1.0, "fault", fault="full_disk", arguments={"node": "n1", "free_bytes": 0})
    refused = {"task": "cls-sync", "error": "Unavailable: the log of n1 accepts no more writes"}
    ended = [event("n1", 1.1, "task_failed", **refused), event("n1", 1.2, "node_stopping", reason="disk")]
    assert list(published_defects([full, *ended])) == []
    assert len(list(published_defects(ended))) == 2
    assert list(published_defects([full, event("n1", 1.1, "task_failed", task="t", error="KeyError: 'k'")]))
