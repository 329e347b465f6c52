"""A bounded history of the nodes' numeric attributes, for the live view's chart."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from gostore.protocol.state_outline import Field

SAMPLES_MAX: Final = 240
"""A history with more samples drops every other one."""
LINES_MAX: Final = 8
"""With more nodes, the chart shows their minimum, median and maximum."""
ATTRIBUTES_MAX: Final = 30

Numbers = dict[str, dict[str, float]]
"""For each attribute, the value of each line of its chart."""


def numbers_in(fields: Mapping[str, Sequence[Field]]) -> Numbers:
    """Return the numbers in each node's fields, or their summary if there are many nodes."""
    numbers: Numbers = {}
    for node, own in fields.items():
        for one in own:
            if one.number is not None:
                numbers.setdefault(one.path, {})[node] = one.number
    if len(fields) > LINES_MAX:
        for path, values in numbers.items():
            ordered = sorted(values.values())
            median = ordered[len(ordered) // 2] / 2 + ordered[(len(ordered) - 1) // 2] / 2  # halves cannot overflow
            numbers[path] = {"max": ordered[-1], "median": median, "min": ordered[0]}
    return numbers


class TimeSeries:
    """Samples each numeric attribute whenever it has changed."""

    def __init__(self) -> None:
        self._samples: dict[str, list[tuple[float, dict[str, float]]]] = {}

    def add(self, time_s: float, numbers: Numbers) -> None:
        """Record the result of :func:`numbers_in` for the running nodes."""
        # The user's selectors come last in an outline, and must not be crowded out.
        self._samples = {path: self._samples.get(path, []) for path in [*self._samples | numbers][-ATTRIBUTES_MAX:]}
        for path, samples in self._samples.items():
            values = numbers.get(path, {})
            if not samples or (samples[-1][1] != values and time_s >= samples[-1][0]):
                _append(samples, time_s, values)

    def forget_after(self, time_s: float) -> None:
        self._samples = {path: [one for one in samples if one[0] <= time_s] for path, samples in self._samples.items()}

    def names(self) -> list[str]:
        return list(self._samples)

    def chart(self, path: str, until_s: float) -> dict[str, Any]:
        """Return the ``times`` of an attribute's samples, and its ``lines`` as (name, a value or None for each)."""
        samples = [sample for sample in self._samples.get(path, []) if sample[0] <= until_s]
        names = dict.fromkeys(name for _, values in samples for name in values)
        return {
            "name": path,
            "times": [time_s for time_s, _ in samples],
            "lines": [[name, [values.get(name) for _, values in samples]] for name in names],
        }


def _append(samples: list[tuple[float, dict[str, float]]], time_s: float, values: dict[str, float]) -> None:
    # Replacing a sample that is close to its predecessor keeps the resolution even over the whole run.
    if len(samples) > 2 and samples[-1][0] - samples[-2][0] < (time_s - samples[0][0]) / SAMPLES_MAX:
        samples.pop()
    if len(samples) >= SAMPLES_MAX:
        del samples[1::2]
    samples.append((time_s, values))
