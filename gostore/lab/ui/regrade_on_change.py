"""Regrade a notebook's class whenever it changes, as ``gs.lab("07").watch(Turn)`` does.

After each cell runs, the class of that name is captured again with its dependencies. If its source has changed, it is
graded again, and the output of the cell that called ``watch`` is replaced. The live views of the class restart with
the new code, and offer to play the first failed check.
"""

from __future__ import annotations

import secrets
from functools import partial
from html import escape
from typing import TYPE_CHECKING, Any, ClassVar

from gostore.core.errors import GoStoreError
from gostore.core.notebook_markup import volatile, without_formulas
from gostore.core.policy_slots import PolicySource
from gostore.lab.ui.failed_run import load_failed_run
from gostore.lab.ui.grade_table import NotebookGrade, Table
from gostore.usercode.capture.from_object import policy_source
from gostore.viz import static_image
from gostore.viz.live.steering import OPEN_VIEWS, FailedCheck

if TYPE_CHECKING:
    from gostore.lab.ui.notebook_interface import OpenLab


class GradeWatcher:
    """Regrades a notebook's class whenever it changes, and displays the result. ``marks`` is the latest grade.

    It stops when :meth:`close` is called or the same lab is watched again.
    """

    _open: ClassVar[dict[str, GradeWatcher]] = {}
    """Maps a lab's name to its active watcher. One is enough, as rerunning the cell discards the previous output."""

    _first_text = ""

    def __init__(self, lab: OpenLab, cls: type) -> None:
        from IPython.core.interactiveshell import InteractiveShell

        self.marks: NotebookGrade | None = None
        self._lab = lab
        self._name = cls.__name__
        self._place = secrets.token_hex(8)
        self._source: PolicySource | None = None
        self._table: Table | None = None
        self._bundle: dict[str, Any] = {}
        self._failed: FailedCheck | None = None
        self._shell: Any = None
        self._renew(cls)
        if (before := self._open.get(lab.lab.name)) is not None:
            before.close()
        self._open[lab.lab.name] = self
        if InteractiveShell.initialized():
            self._shell = InteractiveShell.instance()
            self._shell.events.register("post_run_cell", self._look)

    def close(self) -> None:
        """Stop regrading the student's class, leaving the current output in place. Calling it again has no effect."""
        shell = self._shell
        self._shell = None
        if shell is not None:
            shell.events.unregister("post_run_cell", self._look)

    def _look(self, *_: object) -> None:
        cls = self._shell.user_ns.get(self._name)
        has_changed = isinstance(cls, type) and self._renew(cls)
        if has_changed:
            static_image.show(self._output(), self._place, update=True)
        for view in list(OPEN_VIEWS):
            view.follow_grade(self._name, self._failed, restart=has_changed and self._source is not None)

    def _renew(self, cls: type) -> bool:
        """Regrade the student's class if its source has changed, and return whether the output needs updating."""
        try:
            source = policy_source(cls)
            if source == self._source:
                return False
            self._source = source
            self.marks = marks = self._lab.grade(cls, seeds=1)
            if self._table is not None:
                self._table.close()
            self._table = Table(marks)
            failed = next(filter(marks.way_to, marks.checks), None)
            self._failed = None
            if failed is not None:
                load = partial(load_failed_run, self._lab, cls, failed.name, failed.seed)
                self._failed = FailedCheck(self._lab.lab.check(failed.name).shown_name, load)
            diagram = marks.show(failed).debugger().still() if failed is not None else ""
            note = f"For speed, each check ran with one seed; grade() uses {self._lab.lab.seeds}."
            self._bundle = {
                "text/plain": f"{marks!r}\n{note}",
                "text/html": f"{self._table.still()}<p>{escape(note)}</p>{diagram}",
            }
        except GoStoreError as error:  # the class may be unfinished
            self._source = self._failed = None
            self._bundle = {"text/plain": error.message, "text/html": f"<pre>{escape(error.message)}</pre>"}
        return True

    def __repr__(self) -> str:
        return str(self._bundle["text/plain"])

    def _ipython_display_(self) -> None:
        self._first_text = self._bundle["text/plain"]
        static_image.show(self._output(), self._place)

    def _output(self) -> dict[str, str]:
        """Return the cell's output. Only its HTML is rewritten, because nbval does not follow updates."""
        return {"text/plain": self._first_text, "text/html": volatile(without_formulas(self._bundle["text/html"]))}
