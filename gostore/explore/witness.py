"""The witness of the property ``sometimes``: an execution that ends in a state which satisfies the predicate."""

from __future__ import annotations

import html
from dataclasses import dataclass
from typing import Any, cast

from gostore.core.errors import BadRequest
from gostore.explore.counterexample_token import Token
from gostore.explore.diagnosis.trace_events import JournalContinuation
from gostore.explore.replay.counterexample import CounterexampleReplay, perform
from gostore.explore.search_config import Setup
from gostore.lazy_views import load_view


@dataclass(frozen=True, slots=True, repr=False)
class Witness:
    """An execution that reaches a state in which the predicate ``sometimes`` is true.

    ``steps`` has one string per step. In a notebook, it shows its space-time diagram.
    """

    sentence: str
    steps: tuple[str, ...]
    _token: Token
    _setup: Setup
    _continued: JournalContinuation | None = None
    """For a search with ``start``, the steps as events that extend the journal of the starting run."""

    @property
    def token(self) -> str | None:
        """The replay token, for ``gs.replay(token, spec)`` and ``gs.play``; None for a search with ``start``."""
        return str(self._token) if self._continued is None else None

    def replay(self) -> CounterexampleReplay:
        """Replay the steps in a simulated cluster. Raises :class:`BadRequest` for a search with ``start``."""
        self._require_token()
        return perform(self._token, self._setup)

    def play(self) -> Any:
        """Open the steps in the interactive player. Raises :class:`BadRequest` for a search with ``start``."""
        self._require_token()
        return load_view("open_failure", "play")(self._setup, self._token)

    def space_time(self, **options: Any) -> Any:
        """Draw the steps as a space-time diagram. ``options`` are passed to :func:`gostore.viz.space_time`."""
        return (self._continued or self.replay()).space_time(**{"title": self.sentence} | options)

    def _require_token(self) -> None:
        if self._continued is not None:
            raise BadRequest("this witness begins in the middle of a run (start=): use its steps or space_time()")

    def __str__(self) -> str:
        return "\n".join([self.sentence, *(f"{number:3}. {step}" for number, step in enumerate(self.steps, 1))])

    __repr__ = __str__

    def _repr_html_(self) -> str:
        return cast(str, self.space_time()._repr_html_()) if self.steps else f"<p>{html.escape(self.sentence)}</p>"
