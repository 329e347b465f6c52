"""The run of a check on the store, as a student opens it: the story of the calls, and a replay on the board."""

from __future__ import annotations

from contextlib import closing
from html import escape
from typing import TYPE_CHECKING, Any, Final

from gostore.common.errors import BadRequest
from gostore.common.notebook_markup import html_output
from gostore.common.policy_slots import PolicySource
from gostore.common.usercode.runtime.silencing import quiet
from gostore.lab.checks import Check
from gostore.lab.grading.grader import run_check
from gostore.lab.service_under_test import ServiceSubject
from gostore.sim.search.call_story import TEXT_ROWS_MAX

if TYPE_CHECKING:
    from gostore.sim.search.call_log import StoryRow

PANES: Final = ("ring", "replicas", "gossip")
"""The graphs on the board of a replay."""

FOLLOWED_KEYS_MAX: Final = 4
KEY_CHARACTERS_MAX: Final = 60

AFTER_FAULT_S: Final = 0.01
"""How long after the first fault the picture of a feedback page is taken."""


class ServiceRun:
    """The latest run of a check in a lab of the kind ``service``. A notebook displays its story.

    The student's program stays in its sandbox until :meth:`close` is called, or this object and its views are gone.
    """

    def __init__(self, source: PolicySource, check: Check, seed: int) -> None:
        self._subject = ServiceSubject(source)
        try:
            with quiet():
                self.wrong, _ = run_check(check, self._subject, seed)
            if self._subject.found is None:
                reason = f": {self.wrong.text}" if self.wrong else ""
                raise BadRequest(f"{check.shown_name} has finished no run that could be shown{reason}")
        except BaseException:
            self.close()
            raise
        self._found = self._subject.found
        self._headline = self.wrong.text.partition("\n")[0] if self.wrong else "The check passes. This is its last run."
        self._focus = self.wrong.focus if self.wrong else ()
        keys = (call.arguments.get("key") for call in reversed(self._subject.calls))
        short = dict.fromkeys(key for key in keys if isinstance(key, str) and len(key) <= KEY_CHARACTERS_MAX)
        self._keys = [key for key in short if ", " not in key and key not in self._found.cluster.nodes]
        """The latest keys first, without those that a view would take for a list or a node."""

    @property
    def story(self) -> list[StoryRow]:
        """All calls, output and faults of the run, in order."""
        return self._found.story

    def view(self, graph: Any = PANES, **options: Any) -> Any:
        """Replay the run on the board, which is paused at its start. ``play`` and ``step`` advance it.

        Args:
            graph: The graphs to show, as for ``cluster.view``. None gives the live view with its messages. That is
                the default for a single node, which has no gossip to show. It follows the program's latest keys.
            **options: Further options of ``cluster.view``.
        """
        if graph is PANES:
            graph = list(PANES) if len(self._found.cluster.nodes) > 1 else None
        view = self._found.view(graph=graph, caption=self._headline, **options)
        if graph is None:
            view.follow(", ".join(self._keys[:FOLLOWED_KEYS_MAX]))
        return view

    def close(self) -> None:
        """End the sandbox, after which the run cannot be replayed."""
        self._subject.close()

    def still(self) -> str:
        """Return the story as HTML."""
        headline = f'<p style="overflow-wrap: anywhere"><b>{escape(self._headline)}</b></p>'
        return headline + self._found.story_html(self._focus)

    def board_at_fault(self) -> str:
        """Return a picture of the board just after the first fault, or else at the end of the story, as HTML."""
        rows = [row for row in self.story if row.fault] or self.story[-1:]
        if not rows:
            return ""
        with quiet(), self._found.repeat() as cluster:
            cluster.sleep_sync(max(0.0, rows[0].time_s + AFTER_FAULT_S - cluster.sim.now))
            with closing(cluster.view(list(PANES))) as board:
                moment = "the first fault" if rows[0].fault else "the last call"
                return f"<p>The store at {moment}:</p>{board.still().svg}"

    def __repr__(self) -> str:
        return "\n".join([self._headline, *self._found.describe_story(TEXT_ROWS_MAX, self._focus)])

    @html_output
    def _repr_html_(self) -> str:
        return self.still()
