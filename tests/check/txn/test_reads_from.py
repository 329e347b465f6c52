"""Transactions over registers: anomalies by example, every order of small histories, and long ones."""

from __future__ import annotations

import random
from typing import Any

import pytest

from gostore.check import History, Operation, Outcome, check, judge, read_history
from gostore.check.txn.register_checker import check_registers
from tests.support.brute_force import Span, case_counts, compare, has_order, schedule

Steps = list[list[Any]]


def steps(text: str) -> Steps:
    """``"rx1 wy2 rz_"``: x was 1, y became 2, z was nothing."""
    kinds = {"r": "read", "w": "write"}
    return [[kinds[word[0]], word[1], None if word[2] == "_" else int(word[2:])] for word in text.split()]


def history(*transactions: str, together: bool = True) -> History:
    """Each ``ok``; ``!`` in front: aborted, ``?``: unknown. They run at the same time, or one after the other."""
    made = History("registers")

    def end(operation: Operation, text: str) -> None:
        if text[0] in "!?":
            (made.fail if text[0] == "!" else made.info)(operation)
        else:
            made.ok(operation, steps(text))

    running = []
    for number, text in enumerate(transactions):
        asked = [[kind, key, value if kind == "write" else None] for kind, key, value in steps(text.lstrip("!?"))]
        running.append((made.invoke(number, "txn", None, asked), text))
        if not together:
            end(*running.pop())
    for operation, text in running:
        end(operation, text)
    return made


@pytest.mark.parametrize(
    ("transactions", "anomalies"),
    [
        (["wx1", "rx1 wx2", "rx2"], []),
        (["wx1 wy1", "rx1 ry1", "rx_ ry_"], []),
        (["!wx1", "rx1"], ["G1a"]),
        (["wx1 wx2", "rx1"], ["G1b"]),
        (["rx7"], ["garbage read"]),
        (["rx1 wx1"], ["internal"]),
        (["wx1 rx2", "wx2"], ["internal"]),
        (["rx_ rx1", "wx1"], ["internal"]),
        (["wx1 ry2", "rx1 wy2"], ["G1c"]),
        (["rx_ wx1", "rx_ wx2"], ["G-single"]),
        (["wx1 wy1", "rx1 ry_"], ["G-single"]),
        (["rx_ ry_ wx1", "rx_ ry_ wy1"], ["G2"]),
        (["wx1", "wy1", "rx1 ry_", "rx_ ry1"], ["G2"]),
        # Two writers, and readers that saw them in both orders: no value says which came first.
        (["wx1 wy1", "wx2 wy2", "rx1 ry2"], ["no serial order"]),
        (["?wx1", "rx1", "rx_"], []),
    ],
)
def test_anomalies_are_named(transactions: list[str], anomalies: list[str]) -> None:
    result = check_registers(history(*transactions))
    assert [anomaly.name for anomaly in result.anomalies] == anomalies, result.text()


def test_real_time_matters_unless_it_is_left_out() -> None:
    for late in (["wx1", "rx_"], ["wx1", "wx2", "rx1"]):
        recorded = history(*late, together=False)
        assert judge(recorded, strict=False).fine
        result = judge(recorded)
        assert [anomaly.name for anomaly in result.anomalies] == ["G-single-realtime"], result.text()


def test_first_values() -> None:
    assert "initially 0" in judge(history("rx0 wy1", "ry0 rx0")).text()
    assert not judge(history("rx0", "ry_")).fine, "all registers begin with the same value"
    assert not judge(history("rx7")).fine
    assert judge(history("rx7"), initial=7).fine
    assert judge(history("wx0", "rx0 wx1", "rx1 wx2", "rx0 ry0")).fine, "0 was there first, and written again"


def test_unknown_reads_tell_nothing() -> None:
    text = "\n".join(
        f"{{:type :{kind}, :f :txn, :process {process}, :value [{value}]}}"
        for process, value in ((0, "[:w :x 1]"), (1, "[:r :x nil] [:w :x 2]"), (2, "[:r :x nil]"))
        for kind in ("invoke", "ok")
    )
    assert not judge(read_history([text]), strict=True).fine
    assert judge(read_history([text], nil_unknown=True), strict=True).fine


def recorded(count: int, keys: int, clients: int, seed: int) -> History:
    """What a database answers that executes each transaction at one moment."""
    rng = random.Random(seed)
    made, held, running = History("registers"), {}, []
    while len(made) < count or running:
        if len(made) < count and len(running) < clients and rng.random() < 0.6:
            asked = [[rng.choice(["read", "write"]), rng.randrange(keys), None] for _ in range(rng.randint(1, 4))]
            for place, step in enumerate(asked):
                step[2] = len(made) * 10 + place if step[0] == "write" else None
            running.append([made.invoke(len(made), "txn", None, asked), None])
            continue
        entry = rng.choice(running)
        if entry[1] is not None:
            running.remove(entry)
            made.ok(*entry)
            continue
        entry[1] = []
        for kind, key, value in entry[0].argument:
            if kind == "write":
                held[key] = value
            entry[1].append([kind, key, held.get(key)])
    return made


@pytest.mark.parametrize("keys", [2, 50])
@pytest.mark.parametrize("strict", [False, True])
def test_a_long_history_takes_steps_in_proportion(keys: int, strict: bool) -> None:
    made = recorded(1_000, keys, 10, seed=3)
    assert check_registers(made, strict=strict, steps_max=20_000).fine


def test_out_of_steps_is_unknown() -> None:
    made = recorded(200, 2, 20, seed=3)
    result = check_registers(made, steps_max=100)
    assert result.verdict.value == "unknown"
    assert "step budget" in result.text()


# every order of small histories


def small(rng: random.Random) -> History:
    """Few transactions; some read an old, aborted or intermediate value. Mostly every value is written once."""
    keys, repeated = rng.choice(["x", "xy"]), rng.random() < 0.25
    made, running, results = History("registers"), {}, {}
    held: dict[str, Any] = {}
    written: dict[str, list[Any]] = {key: [None] for key in keys}
    for number, event in schedule(rng, rng.randint(2, 6)):
        if event == "invoke":
            plan: Steps = [[rng.choice(["read", "write"]), rng.choice(keys), None] for _ in range(rng.randint(1, 4))]
            for place, step in enumerate(plan):
                if step[0] == "write":
                    step[2] = rng.randint(0, 2) if repeated else 10 * number + place + 1
                    written[step[1]].append(step[2])
            running[number] = made.invoke(number, "txn", None, plan)
        elif event == "effect":
            results[number] = []
            for kind, key, value in running[number].argument:
                if kind == "write":
                    held[key] = value
                wrong = kind == "read" and rng.random() < 0.2
                results[number].append([kind, key, rng.choice(written[key]) if wrong else held.get(key)])
        elif event == "ok":
            made.ok(running[number], results[number])
        else:
            getattr(made, event)(running[number])
    return made


def run_transaction(held: dict[str, Any], operation: Operation) -> list[dict[str, Any]]:
    known = operation.outcome is Outcome.OK
    for kind, key, value in operation.result if known else operation.argument:
        if kind == "write":
            held = held | {key: value}
        elif known and held.get(key) != value:
            return []
    return [held]


@case_counts
@pytest.mark.parametrize("strict", [False, True])
def test_agrees_with_every_order(strict: bool, cases: int) -> None:
    def outcomes(rng: random.Random) -> tuple[str, str]:
        made = small(rng)
        possible = [o for o in made if o.outcome is not Outcome.FAIL]
        spans = [Span(o.invoked, o.returned if o.outcome is Outcome.OK else None, (o,)) for o in possible]
        expected = "holds" if has_order(spans, {}, run_transaction, real_time=strict) else "violated"
        completed = any(span.end is not None for span in spans)
        return check(made, strict=strict, initial=None).outcome, expected if completed else "inconclusive"

    compare(cases, outcomes)


def test_a_history_of_reads_is_about_registers_if_they_return_no_lists() -> None:
    def reads(*values: int) -> History:
        return read_history([f"{{:type :ok, :f :txn, :value [[:r 1 {value}]]}}" for value in values])

    assert check(reads(5), initial=5)
    assert check(reads(0, 0))
    assert "garbage read" in check(reads(5)).details
