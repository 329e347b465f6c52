"""Workloads against small programs, right ones and wrong ones."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

import gostore as gs
from gostore.core.errors import BadRequest
from gostore.workloads.kafka import MESSAGES

NODE = [sys.executable, "-S", "-E", str(Path(__file__).parent.parent / "programs" / "nodes" / "node.py")]


@pytest.mark.slow
def test_a_right_program_is_valid_and_repeats() -> None:
    runs = [gs.workload("broadcast", NODE, nodes=3, seconds=3, rate=10, seed=4) for _ in range(2)]
    assert runs[0], runs[0]
    assert runs[0].figures == runs[1].figures
    assert runs[0].figures["lost"] == 0
    assert "broadcast" in runs[0].space_time().svg()


def test_lost_values_are_named() -> None:
    result = gs.workload("broadcast", [*NODE, "forgets"], nodes=2, seconds=2, rate=10)
    assert not result
    assert "values are lost" in str(result)


def test_a_partition_loses_what_is_sent_once() -> None:
    result = gs.workload("broadcast", NODE, seconds=10, rate=10, faults=["partition"], interval_s=2)
    assert result.figures["faults"] > 0
    assert not result


def test_a_field_too_much_is_an_error_that_shows_the_reply() -> None:
    result = gs.workload("echo", [*NODE, "extra"], nodes=1, seconds=2, rate=5)
    assert "the field more does not belong there" in str(result)


def test_an_empty_list_may_be_null() -> None:
    """As Go writes one that was never filled."""
    assert MESSAGES.holds({"k": None, "l": [[1, "x"]]})
    assert not MESSAGES.holds({"k": [None]})


def test_unknown_names_are_refused() -> None:
    with pytest.raises(BadRequest, match="choose one of echo"):
        gs.workload("ecco", NODE)
    with pytest.raises(BadRequest, match="there are partition"):
        gs.workload("echo", NODE, faults=["partitions"])
