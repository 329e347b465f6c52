"""The words in which the steps of a counterexample were first released. Notebooks look a step up by its text."""

from __future__ import annotations

import re
from typing import Any, Final

_CRASH_POINTS: Final = {
    "crashes before its state is saved": "before this is saved",
    "crashes before its state is saved, and restarts": "before this is saved, and starts again",
    "saves its state, and crashes before it sends anything": "when this is saved, before it can act on it",
    "saves its state, crashes before it sends anything, and restarts": (
        "when this is saved, before it can act on it, and starts again"
    ),
}

_STEP: Final = re.compile(
    rf"(?P<event>.*?)( \(draws .*\))?(, and a copy stays in flight)?(; \S+ (?P<crash>{'|'.join(_CRASH_POINTS)}))?", re.S
)

_EVENTS: Final = {
    r"a client sends (.*) to (\S+)": r"a client asks \2: \1",
    r"client (\S+) sends (.*) to (\S+)": r"\1 asks \3 to \2",
    r"(\S+) crashes and restarts": r"\1 loses its power and starts again",
    r"(\S+) crashes": r"\1 loses its power",
    r"(\S+) restarts": r"\1 starts again",
}


def released_step_text(text: str) -> str:
    """Return the words in which the step with this text was first released."""
    # A trace keeps the description of a step only as text. Describing it again would mean executing the steps.
    step = _STEP.fullmatch(text)
    assert step is not None, "the first group matches any text"
    event = step["event"]
    for pattern, released in _EVENTS.items():
        if match := re.fullmatch(pattern, event, re.S):
            event = match.expand(released)
            break
    return f"{event}, but loses its power {_CRASH_POINTS[step['crash']]}" if step["crash"] else event


class StepTexts(tuple[str, ...]):
    """The texts of some steps, among which ``in``, ``index`` and ``count`` also find a step by its released words."""

    __slots__ = ()

    def _worded_like(self, text: object) -> tuple[str, ...]:
        present = tuple(self)
        return present if text in present else tuple(map(released_step_text, present))

    def __contains__(self, text: object) -> bool:
        return text in self._worded_like(text)

    def index(self, text: Any, *bounds: Any) -> int:
        return self._worded_like(text).index(text, *bounds)

    def count(self, text: Any) -> int:
        return self._worded_like(text).count(text)
