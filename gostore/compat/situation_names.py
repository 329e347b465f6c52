"""The names under which the situations of a coverage report were first released."""

from __future__ import annotations

from typing import Any, Final

_RELEASED_AS: Final = {
    "two clients had concurrent requests": "two clients asked at the same time",
    "a client requested the lock while another one held it": "a client asked while another one was inside",
    "a node crashed and restarted": "a node lost its power, and started again",
    "a node crashed before its state was saved": "the power failed before a value was saved",
    "a message arrived after its sender had restarted": (
        "a message arrived that its sender had sent before it started again"
    ),
}


def released_situation(name: str) -> str:
    """Return the name under which the situation ``name`` was first released."""
    return _RELEASED_AS.get(name, name)


def current_situation(name: Any) -> Any:
    """Return the present name of the situation that was released as ``name``. Anything else is returned unchanged."""
    return next((current for current, released in _RELEASED_AS.items() if released == name), name)


class SituationCounts(dict[str, int]):
    """A count for each situation, which a lookup also finds under its released name."""

    def __getitem__(self, name: str) -> int:
        return super().__getitem__(current_situation(name))

    def __contains__(self, name: object) -> bool:
        return super().__contains__(current_situation(name))

    def get(self, name: str, default: Any = None) -> Any:
        return super().get(current_situation(name), default)
