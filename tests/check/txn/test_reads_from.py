"""Transactions over registers: anomalies by example, every order of small histories, and long ones."""

from __future__ import annotations

import random
from itertools import combinations, permutations
from typing import Any

import pytest
from hypothesis import HealthCheck, event, given, settings
from hypothesis import strategies as st

from gostore.check import History, Operation, Outcome, judge, read_history
from gostore.check.txn.register_checker import check_registers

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


def test_real_time_matters_only_if_asked() -> None:
    for late in (["wx1", "rx_"], ["wx1", "wx2", "rx1"]):
        recorded = history(*late, together=False)
        assert judge(recorded).fine
        result = judge(recorded, strict=True)
        assert [anomaly.name for anomaly in result.anomalies] == ["G-single-realtime"], result.text()


def test_first_values() -> None:
    assert "at first 0" in judge(history("rx0 wy1", "ry0 rx0")).text()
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


@st.composite
def small(draw: st.DrawFn) -> History:
    """Few transactions; some read an old value. Mostly every value is written once."""
    count = draw(st.integers(2, 5))
    keys = "xy"[: draw(st.integers(1, 2))]
    repeated = draw(st.sampled_from([False, False, False, True]))
    step = st.tuples(st.sampled_from(["read", "write"]), st.sampled_from(keys))
    plans: list[Steps] = []
    for number in range(count):
        chosen = draw(st.lists(step, min_size=1, max_size=4))
        plans.append([
            [kind, key, None if kind == "read" else draw(st.integers(0, 2)) if repeated else 10 * number + place + 1]
            for place, (kind, key) in enumerate(chosen)
        ])  # fmt: skip
    fates = [draw(st.sampled_from(["ok", "ok", "ok", "ok", "late", "never", "fail"])) for _ in range(count)]
    made, running, results, moments = History("registers"), {}, {}, [0] * count
    past: dict[str, list[Any]] = {key: [None] for key in keys}
    for number in draw(st.permutations([number for number in range(count) for _ in range(3)])):
        moment, fate = moments[number], fates[number]
        moments[number] += 1
        if moment == 0:
            running[number] = made.invoke(number, "txn", None, plans[number])
        elif (moment == 1 and fate == "ok") or (moment == 2 and fate == "late"):
            own: dict[str, Any] = {}
            results[number] = []
            for kind, key, value in plans[number]:
                if kind == "write":
                    own[key] = value
                old = draw(st.sampled_from([-1, -1, -2, 0])) if len(past[key]) > 1 else -1
                results[number].append([kind, key, own[key] if key in own else past[key][old]])
            for key, value in own.items():
                past[key].append(value)
        elif moment == 2 and fate == "ok":
            made.ok(running[number], results[number])
        elif moment == 1:
            (made.fail if fate == "fail" else made.info)(running[number])
    return made


def serializable(made: History, *, strict: bool) -> bool:
    """Whether some order of the transactions explains every read."""
    known = [o for o in made if o.outcome is Outcome.OK]
    unknown = [o for o in made if o.outcome is Outcome.INFO]
    chosen = (more for count in range(len(unknown) + 1) for more in combinations(unknown, count))
    return any(explains(order, strict=strict) for more in chosen for order in permutations([*known, *more]))


def explains(order: tuple[Operation, ...], *, strict: bool) -> bool:
    held: dict[str, Any] = {}
    for place, operation in enumerate(order):
        if strict and any(o.known and (o.returned or 0) < operation.invoked for o in order[place + 1 :]):
            return False
        for kind, key, value in operation.result if operation.known else operation.argument:
            if kind == "write":
                held[key] = value
            elif operation.known and held.get(key) != value:
                return False
    return True


@pytest.mark.parametrize("strict", [False, True])
@settings(deadline=None, max_examples=150, suppress_health_check=[HealthCheck.too_slow])
@given(made=small())
def test_agrees_with_every_order(strict: bool, made: History) -> None:
    result = check_registers(made, strict=strict, initial=None)
    event(",".join(sorted({anomaly.name for anomaly in result.anomalies})) or result.verdict.value)
    assert result.fine == serializable(made, strict=strict), result.text()
