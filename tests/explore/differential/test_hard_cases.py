"""The smallest tables for the kinds of execution that a model checker most easily leaves out."""

from __future__ import annotations

from dataclasses import replace

import pytest

from tests.explore.differential.comparison import compare
from tests.explore.differential.tables import Table

READ = {"n1": (("read",),)}
TICK = ("timer", "tick", 2)
ASK_TWICE = {
    ("n1", "read", None): (("send", "n2", "a1", 1), ("send", "n2", "b1", 1)),
    ("n1", "a2", None): (("reply", 0),),
}
ANSWER = ("send", "n1", "a2", 1)
OPEN_FIRST = ASK_TWICE | {("n2", "a1", None): (("goto", 1),), ("n2", "b1", 1): (ANSWER,)}
CLOSE_LAST = ASK_TWICE | {
    ("n2", "a1", 0): (ANSWER, ("goto", 2)),
    ("n2", "a1", 1): (("goto", 2),),
    ("n2", "b1", 0): (("goto", 1),),
}
IDLE_TIMER = {("n1", "start", None): (TICK,), ("n1", "tick", None): (TICK,)}
SECOND_READ_WAITS = Table(
    {("n1", "read", 0): (("reply", 0), ("goto", 1))}, nodes=1, ask={"n1": (("read",), ("read",))}, check="register"
)
TWO_DECISIONS = {("n1", "read", None): (("decide", 1), ("reply", 0)), ("n2", "start", None): (("decide", 2),)}
DECISION_AT_START = {
    ("n1", "start", None): (("decide", 2),),
    ("n1", "read", None): (("reply", 0),),
    ("n2", "start", 0): (("goto", 1), ("save",)),
    ("n2", "start", 1): (("decide", 2),),
}

CASES = {
    "a node lacks a value that was delivered before it started": (
        Table(DECISION_AT_START, ask=READ, check="agreement", crashes=1),
        "violated",
    ),
    "an ignored message causes a deadlock": (Table(OPEN_FIRST, ask=READ, check="register"), "violated"),
    "FIFO channels prevent that deadlock": (Table(OPEN_FIRST, ask=READ, check="register", channels="fifo"), "holds"),
    "a deadlock needs none of the allowed crashes": (
        Table(CLOSE_LAST, ask=READ, check="register", crashes=1),
        "violated",
    ),
    "a deadlock beside an idle timer": (
        replace(SECOND_READ_WAITS, rules={**SECOND_READ_WAITS.rules, **IDLE_TIMER}, timers=2),
        "violated",
    ),
    "a timer beyond the budget ends the wait": (
        replace(
            SECOND_READ_WAITS, rules={**SECOND_READ_WAITS.rules, **IDLE_TIMER, ("n1", "tick", 1): (("reply", 0),)}
        ),
        "holds",
    ),
    "two decisions beside an idle timer": (
        Table(TWO_DECISIONS | IDLE_TIMER, ask=READ, check="agreement", timers=2),
        "violated",
    ),
    "two decisions after a crash": (
        Table(
            {
                ("n1", "start", 0): (("goto", 1), ("save",)),
                ("n1", "start", 1): (("decide", 1),),
                ("n2", "start", None): (("decide", 2),),
            },
            check="agreement",
            crashes=1,
        ),
        "violated",
    ),
    "a tick expires twice during a longer timeout": (
        Table(
            IDLE_TIMER | {("n1", "read", None): (("timer", "lease", 3),), ("n1", "lease", None): (("goto", 1),)},
            nodes=1, ask=READ, timers=4, memory=4,
        ),
        "same states",
    ),
    "a FIFO channel loses messages at a node without power": (
        Table(
            {
                ("n1", "read", None): (("send", "n2", "a1", 1), ("send", "n2", "a1", 1), ("send", "n2", "b1", 1)),
                ("n2", "a1", None): (("goto", 1), ("save",)),
                ("n2", "b1", 0): (("goto", 2),),
            },
            ask=READ, channels="fifo", crashes=1,
        ),
        "same states",
    ),
    "a crash interrupts the save of on_start": (
        Table(
            {
                ("n1", "start", 0): (("send", "n2", "a1", 1), ("goto", 1), ("save",)),
                ("n2", "a1", 0): (("goto", 1),),
                ("n2", "a1", 1): (("goto", 2),),
            },
            channels="fifo", crashes=1,
        ),
        "same states",
    ),
    "a crash loses the message that waits for a completed save": (
        Table(
            {
                ("n1", "read", None): (("goto", 1), ("save",), ("send", "n2", "a1", 1)),
                ("n1", "start", 1): (("send", "n2", "b1", 1),),
                ("n2", "a1", None): (("goto", 1),),
                ("n2", "b1", 0): (("goto", 2),),
            },
            ask=READ, channels="fifo", crashes=1,
        ),
        "same states",
    ),
}  # fmt: skip


@pytest.mark.slow_except("FIFO channels prevent that deadlock", "a deadlock needs none of the allowed crashes")
@pytest.mark.parametrize("name", CASES)
def test_the_search_and_the_reference_reach_the_known_outcome(name):
    table, outcome = CASES[name]
    report = compare(table, seed=0)
    assert report.outcome == outcome, f"{report.kind}: {report.details}"
