"""Transactions that append to lists, against a search through every order."""

from __future__ import annotations

import json
from collections.abc import Sequence
from random import Random
from typing import Any

import pytest

from gostore.check import History, check, judge, read_history
from gostore.check.txn.transactions import show_transaction
from tests.support.brute_force import Span, case_counts, compare, has_order, schedule
from tests.support.histories import requests

Entry = dict[str, Any]


def random_entries(rng: Random) -> list[Entry]:
    """Record a database that sometimes forgets to roll back, loses an append, or reads an old or shuffled list."""
    keys = rng.choice([["x"], ["x", "y"], [1, "1"]])
    past: dict[Any, list[list[int]]] = {key: [[]] for key in keys}
    plans, results, entries = {}, {}, []

    def execute(plan: Sequence[Any]) -> list[Any]:
        result = []
        for kind, key, value in plan:
            if kind == "append" and rng.random() < 0.93:
                past[key].append([*past[key][-1], value])
            seen = rng.choice(past[key]) if rng.random() < 0.2 else past[key][-1]
            seen = rng.sample(seen, len(seen)) if rng.random() < 0.03 else seen
            result.append([kind, key, value if kind == "append" else seen])
        return result

    for number, event in schedule(rng, rng.randint(2, 6)):
        if event == "invoke":
            plans[number] = [
                rng.choice([["append", rng.choice(keys), 10 * number + place], ["r", rng.choice(keys), None]])
                for place in range(rng.randint(1, 3))
            ]
        if event == "effect" or (event == "fail" and rng.random() < 0.5):
            results[number] = execute(plans[number])
        if event != "effect":
            value = results[number] if event == "ok" else plans[number]
            entries.append({"process": number, "type": event, "f": "txn", "value": value})
    return entries


def run_transaction(lists: dict[Any, list[int]], entry: Entry) -> list[dict[Any, list[int]]]:
    for kind, key, value in entry["value"]:
        if kind == "append":
            lists = lists | {key: [*lists.get(key, []), value]}
        elif entry["type"] == "ok" and value != lists.get(key, []):
            return []
    return [lists]


@pytest.mark.slow_except("True-300")
@case_counts
@pytest.mark.parametrize("strict", [False, True])
def test_agrees_with_every_order(strict: bool, cases: int) -> None:
    def outcomes(rng: Random) -> tuple[str, str]:
        entries = random_entries(rng)
        begins = {entry["process"]: place for place, entry in enumerate(entries) if entry["type"] == "invoke"}
        spans = [
            Span(begins[entry["process"]], place if entry["type"] == "ok" else None, (entry,))
            for place, entry in enumerate(entries)
            if entry["type"] in ("ok", "info")
        ]
        expected = "holds" if has_order(spans, {}, run_transaction, real_time=strict) else "violated"
        completed = any(span.end is not None for span in spans)
        found = check(read_history(map(json.dumps, entries)), strict=strict).outcome
        return found, expected if completed else "inconclusive"

    compare(cases, outcomes)


@pytest.mark.parametrize(
    ("outcome", "appended", "read", "anomalies"),
    [
        ("fail", [1], [1, 9], ["G1a"]),
        ("fail", [1], [9, 1], ["G1a"]),
        ("fail", [1], [9], []),
        ("info", [1], [1, 9], []),
        ("ok", [1, 2], [1, 9], ["G0", "G1b"]),
        ("ok", [1, 2], [2, 9], ["G0", "G1b"]),
        ("info", [1, 2], [9, 1], ["G1b"]),
        ("ok", [1, 2], [1, 2, 9], []),
    ],
)
def test_every_element_of_a_read_is_committed_and_final(
    outcome: str, appended: list[int], read: list[int], anomalies: list[str]
) -> None:
    entries = [
        {"type": outcome, "value": [["append", "x", value] for value in appended]},
        {"type": "ok", "value": [["append", "x", 9]]},
        {"type": "ok", "value": [["r", "x", read]]},
    ]
    assert judge(read_history(map(json.dumps, entries))).figures()["anomalies"] == anomalies


@pytest.mark.parametrize(("read", "anomaly"), [([1], "G1a"), ([7], "garbage read"), ([1, 1], "duplicate elements")])
def test_an_internal_anomaly_hides_no_other(read: list[int], anomaly: str) -> None:
    entries = [
        {"type": "fail", "value": [["append", "x", 1]]},
        {"type": "ok", "value": [["append", "x", 9], ["r", "x", read]]},
    ]
    assert {"internal", anomaly} <= set(judge(read_history(map(json.dumps, entries))).figures()["anomalies"])


def lists_history(*transactions: tuple[str, list[list[Any]]]) -> History:
    """Return the requests of clients that run their transactions in turn, after one request of another kind."""
    calls = [(2 * at, 2 * at + 1, client, "txn", [txn], txn) for at, (client, txn) in enumerate(transactions, 1)]
    return requests((0, 1, "admin", "ping", [], None), *calls)


@pytest.mark.parametrize(
    ("transactions", "reasons"),
    [
        (
            [("ann", [["append", 7, "apple"]]), ("bob", [["r", 7, []]])],
            [
                'T2 of bob read [] from key 7, before T1 of ann appended "apple"',
                "T1 of ann had returned before T2 of bob was invoked",
            ],
        ),
        (
            [("ann", [["r", 7, [1.5]]]), ("bob", [["append", 7, 1.5]])],
            ["T1 of ann read [1.5] from key 7, to which T2 of bob appended 1.5"],
        ),
        (
            [("ann", [["append", 7, "a"]]), ("bob", [["append", 7, "b"]]), ("eve", [["r", 7, ["b", "a"]]])],
            ['T1 of ann appended "a" to key 7 after T2 of bob appended "b"'],
        ),
        (
            [("ann", [["append", 7, "a"], ["append", 7, "b"]]), ("bob", [["r", 7, ["a"]]])],
            ['T2 of bob read ["a"] from 7, although T1 of ann appended ["a" "b"] together'],
        ),
        (
            [("ann", [["r", 7, []], ["append", 7, "a"]]), ("bob", [["r", 7, []], ["append", 7, "b"]])],
            ["both appended to 7 (", 'T1 of ann: "a"', 'T2 of bob: "b"'],
        ),
    ],
)
def test_an_anomaly_names_the_clients_and_their_values(transactions: list[Any], reasons: list[str]) -> None:
    history = lists_history(*transactions)
    answer = check(history, "transactions", consistency="strict-serializable", kinds={"ping": None})
    assert [reason for reason in reasons if reason not in answer.details] == []
    assert "version" not in answer.details
    assert {operation.process for operation in answer.about} == {"ann", "bob"}


def test_the_diagram_of_an_anomaly_shows_the_values() -> None:
    history = lists_history(("ann", [["append", 7, "apple"]]), ("bob", [["r", 7, []]]))
    answer = check(history, "transactions", strict=True, kinds={"ping": None})
    assert list(map(show_transaction, answer.about)) == [['append 7 "apple"'], ["read 7 -> []"]]
