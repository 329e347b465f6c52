"""Transactions that append to lists, against a search through every order."""

from __future__ import annotations

import json
from collections.abc import Sequence
from itertools import combinations, permutations
from typing import Any

import pytest
from hypothesis import HealthCheck, event, given, settings
from hypothesis import strategies as st

from gostore.check import judge, read_history

Entry = dict[str, Any]


@st.composite
def histories(draw: st.DrawFn) -> list[Entry]:
    """Few transactions, as a tool records them. Some read an old list, or one in another order."""
    count = draw(st.integers(2, 5))
    keys = "xy"[: draw(st.integers(1, 2))]
    step = st.tuples(st.sampled_from(["append", "r"]), st.sampled_from(keys))
    plans = [
        [[kind, key, 10 * number + place if kind == "append" else None] for place, (kind, key) in enumerate(chosen)]
        for number, chosen in enumerate(draw(st.lists(step, min_size=1, max_size=3)) for _ in range(count))
    ]
    fates = [draw(st.sampled_from(["ok", "ok", "ok", "ok", "late", "never", "fail"])) for _ in range(count)]
    moments, told = [0] * count, {}
    past: dict[str, list[list[int]]] = {key: [[]] for key in keys}
    entries: list[Entry] = []
    for number in draw(st.permutations([number for number in range(count) for _ in range(3)])):
        moment, fate, plan = moments[number], fates[number], plans[number]
        moments[number] += 1
        kind = {0: "invoke", 1: {"fail": "fail", "late": "info", "never": "info"}.get(fate), 2: "ok"}[moment]
        if (moment == 1 and fate == "ok") or (moment == 2 and fate == "late"):
            own: dict[str, list[int]] = {}
            told[number] = []
            for what, key, value in plan:
                if what == "append":
                    own.setdefault(key, []).append(value)
                old = draw(st.sampled_from([-1, -1, -1, 0])) if len(past[key]) > 1 else -1
                seen = [*past[key][old], *own.get(key, [])]
                told[number].append([what, key, value if what == "append" else seen])
            for key, values in own.items():
                past[key].append([*past[key][-1], *values])
        elif kind and (moment < 2 or fate == "ok"):
            entries.append(
                {"process": number, "type": kind, "f": "txn", "value": told[number] if moment == 2 else plan}
            )
    reads = [step for entry in entries if entry["type"] == "ok" for step in entry["value"] if step[0] == "r"]
    if reads and draw(st.sampled_from([True, False, False])):
        changed = draw(st.sampled_from(reads))
        changed[2] = draw(st.permutations(changed[2]))
    return entries


def explained(entries: Sequence[Entry], *, strict: bool) -> bool:
    """Whether some order of the transactions explains every read."""
    spans: dict[int, list[Any]] = {}
    for place, entry in enumerate(entries):
        if entry["type"] == "invoke":
            spans[entry["process"]] = [place, len(entries), entry["value"], "info"]
        else:
            end = place if entry["type"] == "ok" else len(entries)
            spans[entry["process"]][1:] = [end, entry["value"], entry["type"]]
    known = [span for span in spans.values() if span[3] == "ok"]
    unknown = [span for span in spans.values() if span[3] == "info"]
    chosen = (more for count in range(len(unknown) + 1) for more in combinations(unknown, count))
    return any(explains(order, strict=strict) for more in chosen for order in permutations([*known, *more]))


def explains(order: Sequence[Any], *, strict: bool) -> bool:
    lists: dict[str, list[int]] = {}
    for place, (begin, _, steps, outcome) in enumerate(order):
        if strict and any(other[1] < begin for other in order[place + 1 :]):
            return False
        for kind, key, value in steps:
            if kind == "append":
                lists[key] = [*lists.get(key, []), value]
            elif outcome == "ok" and value != lists.get(key, []):
                return False
    return True


@pytest.mark.parametrize("strict", [False, True])
@settings(deadline=None, max_examples=150, suppress_health_check=[HealthCheck.too_slow])
@given(entries=histories())
def test_agrees_with_every_order(strict: bool, entries: list[Entry]) -> None:
    result = judge(read_history([json.dumps(entry) for entry in entries]), strict=strict)
    event(result.verdict.value)
    if result.verdict.value == "unknown":
        assert not result.fine
    else:
        assert result.fine == explained(entries, strict=strict), result.text()
