"""The result of model checking: a summary sentence and, for a violation, its steps and diagram."""

from __future__ import annotations

import html
from dataclasses import dataclass, field
from typing import Any, Final, cast

from gostore.check.specification import Specification
from gostore.core.errors import BadRequest
from gostore.core.verdict import CheckCoverage, CheckOutcome, Verdict, outcome_of
from gostore.explore.counterexample_token import Token
from gostore.explore.diagnosis.recoverability import NO_MORE
from gostore.explore.diagnosis.trace_events import JournalContinuation
from gostore.explore.diagnosis.turning_point import LIMIT_S, WORLDS_MAX, TurningPoint, turning_point
from gostore.explore.model.global_state import Budget
from gostore.explore.replay.counterexample import CounterexampleReplay, perform
from gostore.explore.replay.to_schedule import schedule_of
from gostore.explore.search_config import Setup
from gostore.explore.witness import Witness
from gostore.lazy_views import load_view

_UNKNOWN: Final = object()


@dataclass(slots=True, repr=False)
class Exploration(Verdict):
    """The result of :func:`gostore.explore`. It is true only if ``outcome`` is ``"holds"``.

    The outcome is ``"inconclusive"`` if the search was cut off or never evaluated a property; ``reason`` then says why.
    ``checked`` lists the evaluated properties, the bounds and the counts. ``spec`` is what was searched.

    ``found`` describes the violation, or is None. ``steps`` is the counterexample, with one string per step. ``worlds``
    is the number of global states visited. ``complete`` says whether these are all the states within the bounds that
    ``sentence`` names. ``witness`` is the execution that satisfies ``sometimes``, or None; without a violation,
    :meth:`replay`, :meth:`play` and :meth:`space_time` show that one.
    """

    found: str | None
    steps: tuple[str, ...]
    worlds: int
    complete: bool
    sentence: str
    wall_s: float = 0.0
    never: str = ""
    """A warning that the result may be vacuous, such as a request that no execution answers; otherwise ""."""
    _token: Token | None = None
    _setup: Setup | None = field(default=None)
    _budget: Budget = NO_MORE
    """The numbers of timers, crashes and duplicates that the search allowed."""
    _replayed: CounterexampleReplay | None = None
    _schedule: Any = _UNKNOWN
    _later: Token | None = None
    """The counterexample of a search with ``start``. Its steps are meaningful only from that starting state."""
    continued: JournalContinuation | None = None
    """For a search with ``start``, the counterexample as events that extend the journal of the starting run."""
    spec: Specification = field(default_factory=Specification)
    checked: CheckCoverage = field(default_factory=CheckCoverage)
    reason: str = ""
    stopped: str = ""
    """The part of ``reason`` that says why the search was cut off, or ""."""
    vacuous: str = ""
    """The part of ``reason`` that says why a property was not evaluated even once, or ""."""
    unidentified: str = ""
    """Why a search that was cut off could not recognize some node states when they recurred, or ""."""
    distinct_states: int = 0
    """The number of distinct combinations of the nodes' states and the clients' state that the search has reached.

    Unlike ``worlds``, it counts neither the messages in flight and the remaining budget, nor a state that two searches
    have visited twice. With ``symmetric``, the states that differ only in the names of those nodes count as one.
    """
    witness: Witness | None = None
    _scope: str = ""
    """For a complete search, the words that name its bounds and its size."""
    _doubt: str = ""
    """For a complete search, why a state that it has not reached may still be reachable within the bounds, or ""."""

    @property
    def outcome(self) -> CheckOutcome:
        """``"holds"``, ``"violated"`` or ``"inconclusive"``."""
        return outcome_of(self.found is not None, self.reason)

    @property
    def counterexample(self) -> Token | None:
        """The counterexample as a decoded replay token, or None.

        If the search began in a running simulation (``start=``), the steps apply only to that state.
        """
        return self._token if self._token is not None else self._later

    @property
    def token(self) -> str | None:
        """The replay token of the counterexample, for ``gs.replay(found.token, Turn)``, or None. It has no code."""
        return None if self._token is None else str(self._token)

    @property
    def schedule(self) -> list[tuple[Any, ...]] | None:
        """The counterexample as timed requests and faults, as in ``gs.lab("07").break_it(1, found.schedule)``.

        It is None if a schedule cannot express the counterexample. A schedule controls neither which timer expires nor
        whether a save survives a crash.
        """
        if self._token is None or self._setup is None:
            return None
        if self._schedule is _UNKNOWN:
            self._schedule = schedule_of(self._token, self._setup)
        return cast(list[tuple[Any, ...]] | None, self._schedule)

    def replay(self) -> CounterexampleReplay:
        """Replay the counterexample in a simulated cluster. Raises :class:`BadRequest` if there is none."""
        if self.found is None and self.witness is not None:
            return self.witness.replay()
        if self._token is None or self._setup is None:
            raise BadRequest(f"there is no failure to repeat: {self.sentence}")
        if self._replayed is None:
            self._replayed = perform(self._token, self._setup)
        return self._replayed

    def turning_point(self, *, worlds_max: int = WORLDS_MAX, limit_s: float = LIMIT_S) -> TurningPoint:
        """Return the step of the counterexample after which no message order could prevent the violation.

        After ``worlds_max`` states or ``limit_s`` seconds, the analysis falls back to sampling random orders. Raises
        :class:`BadRequest` if there is no counterexample, or if it is one of ``eventually``.
        """
        if self._later is None or self._setup is None:
            return self.replay().turning_point(worlds_max=worlds_max, limit_s=limit_s)
        return turning_point(
            self._later, self._setup, violation=self.found or "", worlds_max=worlds_max, limit_s=limit_s
        )

    def situations(self) -> Any:
        """Report which situations, such as a lost message or a restart, occur in the search and which never do.

        For example, a search without crashes has not tested what the class forgets in a restart. In a notebook, each
        situation has a button that reproduces it. Raises :class:`BadRequest` for a search with ``start``.
        """
        if self._setup is None or self._setup.start is not None:
            raise BadRequest("situations() is not available for a search that began in the middle of a run (start=)")
        return load_view("situations_of_search", "situations")(self._setup, self._budget)

    def play(self) -> Any:
        """Open the counterexample in the interactive player, at its first step.

        Raises :class:`BadRequest` if there is none.
        """
        if self.found is None and self.witness is not None:
            return self.witness.play()
        if self._token is None or self._setup is None:
            raise BadRequest(f"there is no failure to play: {self.sentence}")
        return load_view("open_failure", "play")(self._setup, self._token)

    def space_time(self, **options: Any) -> Any:
        """Draw the counterexample as a space-time diagram. Raises :class:`BadRequest` if there is none."""
        if self.found is None and self.witness is not None:
            return self.witness.space_time(**options)
        if self.continued is not None:
            return self.continued.space_time(**{"title": self.sentence} | options)
        return self.replay().space_time(**options)

    def __str__(self) -> str:
        steps = self.witness.steps if self.found is None and self.witness is not None else self.steps
        lines = [f"{number:3}. {step}" for number, step in enumerate(steps, 1)]
        return "\n".join([self.sentence, *lines])

    __repr__ = __str__

    def _repr_html_(self) -> str:
        text = f"<p><b>{html.escape(self.sentence)}</b></p>"
        if self.found is None and self.witness is not None and self.witness.steps:
            return text + self.witness._repr_html_()
        if self._token is not None and self._token.kind == "eventually" and self.steps:
            return text + cast(str, self.space_time()._repr_html_())
        if self._token is not None and self._token.kind != "eventually":
            late = html.escape(self.turning_point().sentence)
            return f"{text}<p>{late}.</p>{self.space_time()._repr_html_()}"
        if self.continued is not None:
            return text + cast(str, self.space_time()._repr_html_())
        steps = "".join(f"<li>{html.escape(step)}</li>" for step in self.steps)
        return f"{text}<ol>{steps}</ol>" if steps else text
