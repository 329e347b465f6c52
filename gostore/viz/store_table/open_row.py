"""Decides which row of the table is open: the user's choice, or else that of the latest activity."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import Final

HOLD_S: Final = 2.5
"""A row stays open for this long after it has opened or was active, so that two busy services cause no flicker."""


class OpenRow:
    """The name of the open row. ``choices`` counts the user's choices, so that a page can tell a new one."""

    def __init__(self) -> None:
        self.name = "files"
        self.chosen: str | None = None
        self.followed: str | None = None
        self.choices = 0
        self._latest = self.name
        self._held_until_s = -math.inf

    def choose(self, row: str | None) -> None:
        """Keep a row open. With None, follow the activity again."""
        self.chosen = row
        self.follow(None)

    def follow(self, row: str | None) -> None:
        """Keep a row open while the user follows something in it. With None, return to the earlier choice."""
        self.followed = row
        self.choices += 1
        self.name = row or self.chosen or self._latest

    def note_activity(self, rows: Iterable[str], now_s: float, *, is_still: bool = False) -> None:
        """Take the rows that were active since the last call, the latest last. A still picture cannot flicker."""
        for row in rows:
            self._latest = row
            if row == self.name:
                self._held_until_s = now_s + HOLD_S
        if self.is_due(math.inf if is_still else now_s):
            self.name = self._latest
            self._held_until_s = now_s + HOLD_S

    def is_due(self, now_s: float) -> bool:
        """Return whether another row is waiting to open."""
        return not (self.chosen or self.followed) and self.name != self._latest and now_s >= self._held_until_s
