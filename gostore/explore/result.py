"""What a search has found: one sentence, the steps, and the diagram of the failure."""

from __future__ import annotations

import html
from dataclasses import dataclass, field
from typing import Any, Final, cast

from gostore.core.errors import BadRequest
from gostore.explore.continued import Continued
from gostore.explore.futures import NO_MORE
from gostore.explore.path import Token
from gostore.explore.replay import Replayed, perform
from gostore.explore.schedule import schedule_of
from gostore.explore.search import Invariant
from gostore.explore.setup import Setup
from gostore.explore.turning import LIMIT_S, WORLDS_MAX, TurningPoint, turning_point
from gostore.explore.world import Budget
from gostore.lazy_views import load_view

_UNKNOWN: Final = object()


@dataclass(slots=True, repr=False)
class Exploration:
    """The result of :func:`gostore.explore`; true if every order was tried and none breaks the class.

    ``found``: what goes wrong, or None. ``steps``: how it comes to that, one text each. ``worlds``: how many were
    searched. ``complete``: whether these are all within the limits that ``sentence`` names.
    """

    found: str | None
    steps: tuple[str, ...]
    worlds: int
    complete: bool
    sentence: str
    wall_s: float = 0.0
    never: str = ""
    """Something that should be possible, and that no order brought about."""
    _token: Token | None = None
    _setup: Setup | None = field(default=None)
    _always: Invariant | None = None
    _budget: Budget = NO_MORE
    """Timers, power cuts and copies of the search."""
    _replayed: Replayed | None = None
    _schedule: Any = _UNKNOWN
    _later: Token | None = None
    """With ``start``: the steps from there on. They mean nothing without that moment."""
    continued: Continued | None = None
    """With ``start``: the failure as events that continue the journal of this run."""

    def __bool__(self) -> bool:
        return self.complete and self.found is None

    @property
    def token(self) -> str | None:
        """Repeats the failure: ``gs.replay(found.token, Turn)``. It holds no code."""
        return None if self._token is None else str(self._token)

    @property
    def schedule(self) -> list[tuple[Any, ...]] | None:
        """The failure as requests and faults with times, for ``gs.lab("07").break_it(1, found.schedule)``.

        None where these cannot express it: they do not decide which timer expires, nor what a crash leaves of a save.
        """
        if self._token is None or self._setup is None:
            return None
        if self._schedule is _UNKNOWN:
            self._schedule = schedule_of(self._token, self._setup, self._always)
        return cast(list[tuple[Any, ...]] | None, self._schedule)

    def replay(self) -> Replayed:
        """The failure in a simulated cluster. Raises :class:`BadRequest` if there is none."""
        if self._token is None or self._setup is None:
            raise BadRequest(f"there is no failure to repeat: {self.sentence}")
        if self._replayed is None:
            self._replayed = perform(self._token, self._setup, self._always)
        return self._replayed

    def turning_point(self, *, worlds_max: int = WORLDS_MAX, limit_s: float = LIMIT_S) -> TurningPoint:
        """The step after which no order of messages could save the promise any more: when was it too late?

        ``worlds_max`` and ``limit_s``: after so many worlds or seconds, random orders decide. Raises
        :class:`BadRequest` if there is no failure.
        """
        if self._later is None or self._setup is None:
            return self.replay().turning_point(worlds_max=worlds_max, limit_s=limit_s)
        return turning_point(
            self._later, self._setup, self._always, violation=self.found or "", worlds_max=worlds_max, limit_s=limit_s
        )

    def situations(self) -> Any:
        """What happens in some of the orders that were tried, and what in none of them.

        A search without power cuts has not tried what a class forgets. In a notebook, a button makes each situation
        happen. Raises :class:`BadRequest` for a search that began in the middle of a run.
        """
        if self._setup is None or self._setup.start is not None:
            raise BadRequest("this search began in the middle of a run, whose own events say what happened")
        return load_view("situations_of_search", "situations")(self._setup, self._always, self._budget)

    def play(self) -> Any:
        """Open the failure in the player, at its first step. Raises :class:`BadRequest` if there is none."""
        if self._token is None or self._setup is None:
            raise BadRequest(f"there is no failure to play: {self.sentence}")
        return load_view("open_failure", "play")(self._setup, self._token, self._always)

    def space_time(self, **options: Any) -> Any:
        """The failure as a space-time diagram. Raises :class:`BadRequest` if there is none."""
        if self.continued is not None:
            return self.continued.space_time(**{"title": self.sentence} | options)
        return self.replay().space_time(**options)

    def __str__(self) -> str:
        lines = [f"{number:3}. {step}" for number, step in enumerate(self.steps, 1)]
        return "\n".join([self.sentence, *lines])

    __repr__ = __str__

    def _repr_html_(self) -> str:
        text = f"<p><b>{html.escape(self.sentence)}</b></p>"
        if self._token is not None:
            late = html.escape(self.turning_point().sentence)
            return f"{text}<p>{late}.</p>{self.space_time()._repr_html_()}"
        if self.continued is not None:
            return text + cast(str, self.space_time()._repr_html_())
        steps = "".join(f"<li>{html.escape(step)}</li>" for step in self.steps)
        return f"{text}<ol>{steps}</ol>" if steps else text
