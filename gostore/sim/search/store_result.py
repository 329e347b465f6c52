"""The result of a fault search on the store, which tells the story of its run, and can replay and show it."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from html import escape
from textwrap import shorten
from typing import TYPE_CHECKING, Any, Final

from gostore.common.notebook_markup import html_output
from gostore.sim.protocol.outside_reader import OutsideReader
from gostore.sim.search.call_faults import is_call_fault
from gostore.sim.search.call_log import StoryRow
from gostore.sim.search.call_story import CallCoverage, StoryReport
from gostore.sim.search.result import STOPPED, FaultSearchResult
from gostore.sim.search.trials import NO_EXCEPTION
from gostore.sim.search.user_lines import Line

if TYPE_CHECKING:
    from gostore.public_types import ClusterView
    from gostore.sim.clusters.store_cluster import SimCluster

_CAPTION_CHARACTERS: Final = 200


@dataclass(frozen=True, slots=True, repr=False)
class StoreSearchResult(FaultSearchResult):
    """The result of :func:`gostore.search_faults` for the store, whose run can be replayed and watched.

    ``call_coverage.faults`` maps each line that makes a call to the faults that it has had, and
    ``call_coverage.unhandled`` has the injected errors that the program does not handle.
    """

    _begin_again: Callable[[], SimCluster]
    call_coverage: CallCoverage
    _is_replay: bool
    _failed_line: Line | None

    @property
    def token(self) -> str:
        """The text with which ``gs.search_faults(..., replay=token)`` or ``gs.replay`` repeats this run."""
        return self._run.token

    @property
    def story(self) -> list[StoryRow]:
        """All calls, output and faults of the run, in order. The report shows those that are nearest to the faults."""
        log = self._run.program.log
        # What a service has read before the workload may explain what it does later.
        rows = [row for row in log.rows if row.time_s >= self._run.began_s or row.client in self.cluster.nodes]
        rows = [row for row in rows if row not in log.hidden]
        return sorted(rows, key=lambda row: row.time_s)

    @property
    def last_row_s(self) -> float:
        """The time of the story's last row, in seconds since the start of the workload."""
        return max([0.0, *(row.time_s - self._run.began_s for row in self.story)])

    @property
    def failure(self) -> BaseException | None:
        """The failed assertion of the workload or the check, if that is the violation."""
        return None if self.has_exception else self._run.failure

    @property
    def has_exception(self) -> bool:
        """Whether the violation is an exception of a service."""
        return NO_EXCEPTION in self._run.violated

    def describe_story(self, rows_max: int, focus: Sequence[str] = ()) -> list[str]:
        """Return the story as lines of text.

        Args:
            rows_max: The most rows to show. Those that are nearest to a fault or to the end are kept.
            focus: Words, such as keys. The calls that have one in their arguments are kept too, the latest first.
        """
        return list(self._story_report(focus).text(rows_max))

    def story_html(self, focus: Sequence[str] = ()) -> str:
        """Return the story as a table in HTML.

        Args:
            focus: As for :meth:`describe_story`.
        """
        return self._story_report(focus).html()

    def repeat(self) -> SimCluster:
        """Return a new, started cluster in which this run takes place again as its virtual time advances."""
        return self._begin_again()

    def view(self, *, caption: str = "", **options: Any) -> ClusterView:
        """Repeat the run in a live view, paused at the start of its workload. ``play`` and ``step`` advance it.

        Its caption names each fault at a call when it occurs, with its time in the story. It pauses at the run's end.

        Args:
            caption: What the caption says at the start, by default the verdict.
            **options: What to show, as for ``cluster.view``.

        Returns:
            The widget.
        """
        cluster = self.repeat()
        cluster.sleep_sync(max(0.0, self._run.began_s - cluster.sim.now))
        view: ClusterView = cluster.view(**options)
        view.pause()

        def show(text: str) -> None:
            view.caption(shorten(text, _CAPTION_CHARACTERS, placeholder=" ..."))

        def end() -> None:
            show(f"The run has ended after {lasts_s:.0f} s. {caption or self.summary}")
            view.pause()

        reader = OutsideReader(cluster)
        lasts_s = self.cluster.sim.now - self._run.began_s
        show(f"This run lasts {lasts_s:.0f} s. {caption or self.summary}")
        for row in self.story:
            if row.fault and row.lines:
                at_s = row.time_s - self._run.began_s
                text = f"At {at_s:.1f} s, {row.client}, {row.lines[0].place}: {row.text:.80} {row.fault}."
                reader.observe_in(row.time_s - cluster.sim.now, partial(show, text))
        reader.observe_in(self.cluster.sim.now - cluster.sim.now, end)
        return view

    def _remedy(self) -> str:
        return f"A sample proves nothing; raise {'limit_s' if STOPPED in self.checked.bounds else 'seeds'}=."

    def _fault_kinds(self) -> str:
        kinds = FaultSearchResult._fault_kinds(self)  # `super()` fails in a dataclass with slots.
        return f"{kinds}, and faults at calls" if any(self.call_coverage.faults.values()) else kinds

    @property
    def _tells_story(self) -> bool:
        return self._run.ends_search or self._is_replay

    def _headline(self) -> list[str]:
        return [self.summary, *self.violation.splitlines()[1:]] if self._run.ends_search else [self._display()]

    def _story_report(self, focus: Sequence[str] = ()) -> StoryReport:
        return StoryReport(self.story, self._run.began_s, self._failed_line, focus)

    def _closing_lines(self) -> Iterator[str]:
        yield from self.call_coverage.describe_unhandled()
        if not self._tells_story:
            yield from self.call_coverage.describe_faults()
        if self._run.ends_search:
            yield from self._how_to_repeat()

    def _how_to_repeat(self) -> list[str]:
        timed = [f"  {step}" for step in self.schedule if not is_call_fault(step)]
        heading = ["The faults of nodes and links, in seconds from the start of the workload:"] if timed else []
        return [
            *(heading if self.schedule else ["The run has no fault."]),
            *timed,
            "The result's view() shows this run. To repeat it, pass:",
            f"    replay={self.token!r}",
        ]

    def __repr__(self) -> str:
        story = self._story_report().text() if self._tells_story else ()
        return "\n".join([*self._headline(), *story, *self._closing_lines()])

    @html_output
    def _repr_html_(self) -> str:
        verdict, _, details = escape("\n".join(self._headline())).partition("\n")
        story = self._story_report().html() if self._tells_story else ""
        closing = escape("\n".join(self._closing_lines()))
        return f"<p><b>{verdict}</b></p><pre>{details}</pre>{story}<pre>{closing}</pre>".replace("<pre></pre>", "")
