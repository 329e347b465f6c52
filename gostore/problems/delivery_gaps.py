"""Finds the gaps in totally ordered deliveries. Each *life* is a node with its distinct delivered values."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Sequence
from itertools import pairwise

Life = tuple[str, list[Hashable]]


def skipped_value(lives: Sequence[Life], correct: Collection[str], *, is_uniform: bool) -> str | None:
    """Describe a value that a ``correct`` node owes, but could deliver only by violating total order; or return None.

    A correct node owes the values of all correct nodes and, if agreement ``is_uniform``, those of all other lives.
    """
    logs = [(node, log) for node, log in lives if node in correct]
    if is_uniform and (skipped := _missing_predecessor(logs, lives)):
        return skipped
    return _first_difference(logs)


def _missing_predecessor(logs: Sequence[Life], lives: Sequence[Life]) -> str | None:
    for node, log in logs:
        delivered = set(log)
        for other, theirs in lives:
            for earlier, later in pairwise(theirs):
                if later in delivered and earlier not in delivered:
                    return f"{node} delivered {later} without {earlier}, which {other} delivered before it"
    return None


def _first_difference(logs: Sequence[Life]) -> str | None:
    for node, log in logs:
        for other, theirs in logs:
            for position, (value, expected) in enumerate(zip(log, theirs, strict=False), 1):
                if value != expected:
                    return f"delivery {position} is {value} at {node}, but {expected} at {other}"
    return None


def gap_in_lives(lives: Sequence[Life]) -> str | None:
    """Describe two lives that go on differently after a value, or after the first start; or return None."""
    following: dict[Hashable, tuple[str, Hashable]] = {}
    started = set()
    for node, log in lives:
        values = log if node in started else ["the start", *log]
        for before, value in pairwise(values):
            other, theirs = following.setdefault(before, (node, value))
            if theirs != value:
                return f"after {before}, {node} delivered {value}, but {other} delivered {theirs}"
        started.add(node)
    return None
