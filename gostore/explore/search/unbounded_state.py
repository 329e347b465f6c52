"""Finds the attribute that grows without bound, to explain why a search does not terminate.

A search visits short executions before long ones, so no attribute has grown much by the time that it is stopped. One
long random execution shows unbounded growth more clearly.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sized
from types import ModuleType
from typing import Any, Final

from gostore.explore.model.global_state import Rules, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.protocol.message_labels import text_of
from gostore.protocol.object_attributes import is_opaque, own_attributes
from gostore.protocol.values import unpack

STEPS: Final = 600
"""The number of steps in the random execution that is used to detect growth."""

FACTOR: Final = 1.3
"""An attribute counts as growing if its final size exceeds its size halfway through the execution by this factor."""

SIZE: Final = 20
"""An attribute whose final size is below this threshold is not reported as unbounded."""

DEPTH: Final = 3
"""The number of levels of nested objects whose attributes are inspected."""


def growing_attribute(rules: Rules) -> str:
    """Describe the attribute that grows most in a long random execution, or return "" if nothing grows.

    If no attribute grows but the protocol keeps producing new messages, describe one of those instead.
    """
    rng = random.Random(1)
    state = rules.first()
    middle: dict[tuple[str, str], float] = {}
    messages = 0
    for number in range(STEPS):
        steps = list(rules.steps(state))
        if not steps:
            break
        # Prefer newer messages: old ones can be delivered again and again without making progress.
        step = max(rng.choices(steps, k=2), key=lambda step: step.what if step.kind == StepKind.MESSAGE else 0)
        try:
            state = rules.after(state, step)
        except ViolationFound:
            break
        if number == STEPS // 2:
            middle = {key: size for key, (size, _) in _sizes(rules.objects(state.nodes)).items()}
            messages = len(rules.nodes.messages)
    candidates = [
        (
            size / max(middle[key], 1.0),
            f"the attribute `{key[1]}` keeps growing: on {key[0]} it reached {size_text} after {STEPS} steps",
        )
        for key, (size, size_text) in _sizes(rules.objects(state.nodes)).items()
        if key in middle and size >= SIZE and size > FACTOR * middle[key]
    ]
    if not candidates and messages and len(rules.nodes.messages) - messages >= SIZE:
        latest = text_of(unpack(rules.nodes.messages[-1].data))
        return f"no attribute grows, but the class keeps sending new messages, such as {latest}"
    return max(candidates, default=(0.0, ""), key=lambda one: one[0])[1]


def _sizes(objects: dict[str, Any]) -> dict[tuple[str, str], tuple[float, str]]:
    """Return the size of each measurable attribute, as a number and as text, keyed by (node, attribute)."""
    return {
        (name, attribute): size
        for name, node_object in objects.items()
        for attribute, value in _attributes(type(node_object).__name__, node_object, 0)
        if (size := _size(value)) is not None
    }


def _attributes(path: str, holder: Any, depth: int) -> Iterator[tuple[str, Any]]:
    """Yield the dotted path and the value of each attribute of ``holder`` and of the objects nested in it."""
    for name, value in own_attributes(holder).items():
        yield f"{path}.{name}", value
        if depth < DEPTH and not isinstance(value, type | ModuleType) and not is_opaque(type(value)):
            yield from _attributes(f"{path}.{name}", value, depth + 1)


def _size(value: Any) -> tuple[float, str] | None:
    if isinstance(value, int | float) and not isinstance(value, bool):
        return abs(float(value)), f"{value:,}"
    if isinstance(value, str | bytes):
        return float(len(value)), f"{len(value):,} characters"
    if isinstance(value, Sized):
        entries = _entries(value, 0)
        return float(entries), f"{entries:,} entries"
    return None


def _entries(value: Any, depth: int) -> int:
    """Count the items in a Python collection, including those of nested collections."""
    if depth < 4 and isinstance(value, dict | list | tuple | set | frozenset):
        return sum(1 + _entries(item, depth + 1) for item in (value.values() if isinstance(value, dict) else value))
    return len(value) if isinstance(value, Sized) and not isinstance(value, str | bytes) else 0
