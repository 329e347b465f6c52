"""The rendered text of a diagram, for programs that search it for words which it had in the first releases."""

from __future__ import annotations

import warnings
from collections.abc import Iterable
from typing import Any, Self


class RewordedText(str):
    """A diagram that is worded for a reader. A search in it warns if only the complete rows have the words."""

    _complete: str

    def __new__(cls, shown: str, rows: Iterable[str]) -> Self:
        text = super().__new__(cls, shown)
        text._complete = "\n".join(rows)
        return text

    def __reduce__(self) -> tuple[type[str], tuple[str]]:
        return str, (str(self),)  # A copy or a stored value is plain text.

    def __contains__(self, words: Any) -> bool:
        self._warn_if_reworded(words)
        return super().__contains__(words)

    def count(self, words: str, /, *bounds: Any) -> int:
        self._warn_if_reworded(words)
        return super().count(words, *bounds)

    def find(self, words: str, /, *bounds: Any) -> int:
        self._warn_if_reworded(words)
        return super().find(words, *bounds)

    def _warn_if_reworded(self, words: str) -> None:
        if not super().__contains__(words) and words in self._complete:
            warnings.warn(
                f"The diagram is worded for a reader, and leaves out {words!r:.60}. "
                "Search the words of its rows instead, which are complete: [row.words for row in diagram.rows]",
                RuntimeWarning,
                stacklevel=3,
            )
