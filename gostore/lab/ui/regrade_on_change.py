"""Regrade a notebook's class whenever it changes, as ``gs.lab("07").watch(Turn)`` does.

After each cell runs, the class of that name is captured again with its dependencies. If its source has changed, it is
graded again, and the output of the cell that called ``watch`` is replaced. The live views of the class restart with
the new code, and offer to play the first failed check.

Whenever the points may not be those of the class as it is written, a notice above them says why, and they are dimmed.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import partial
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Final, cast

import traitlets

from gostore.common.errors import GoStoreError
from gostore.common.notebook_markup import without_formulas
from gostore.common.policy_slots import PolicySource
from gostore.common.system.progress_line import StatusLine, is_notebook
from gostore.lab.ui.failed_run import load_failed_run
from gostore.lab.ui.grade_table import NotebookGrade, Table
from gostore.viz.assets import build_widget_module
from gostore.viz.live.sources.protocol import protocol_views
from gostore.viz.live.sources.steering import FailedCheck
from gostore.viz.static_image import live
from gostore.viz.widget_base import FallbackWidget

if TYPE_CHECKING:
    from IPython.core.interactiveshell import ExecutionResult

    from gostore.lab.ui.notebook_interface import OpenLab

STOPPED: Final = "This grade no longer follows your class. Run this cell again."
REGRADING: Final = "Your class has changed, and is being graded again."
UNFINISHED: Final = "The last grading did not finish. Run the cell of your class again."
FAILED_CELL: Final = "The cell that defines {name} has failed. Correct it, and run it again."
RENAMED: Final = "A cell has defined {other}, but only the class named {name} is graded."
MISSING: Final = "There is no class named {name} any more."

_DEFINITION: Final = re.compile(r"^(?:class|def|async def) +(\w+)", re.MULTILINE)
"""Finds the names that a cell defines. A cell with a syntax error has no syntax tree."""


@dataclass(slots=True)
class _Part:
    """A graded class or function. ``cell_id`` is known once its cell has run under the watcher."""

    value: object
    cell_id: str | None
    new_name: str = ""


def _methods_of(cls: type) -> set[str]:
    return {name for name, value in vars(cls).items() if callable(value) and not name.startswith("_")}


def _replaces(new: object, old: object) -> bool:
    """Return whether ``new`` is a class with all methods of ``old``, and no subclass of it."""
    is_unrelated = isinstance(new, type) and isinstance(old, type) and old not in new.__mro__
    return is_unrelated and set() < _methods_of(cast("type", old)) <= _methods_of(cast("type", new))


class GradeWatcher(FallbackWidget):
    """Regrades a notebook's class whenever it changes, and displays the result. ``marks`` is the latest grade.

    ``notice`` says why that grade is not current, and is empty if it is.
    It stops when :meth:`close` is called or the same lab is watched again.
    """

    _open: ClassVar[dict[str, GradeWatcher]] = {}
    """Maps a lab's name to its active watcher. One is enough, as rerunning the cell discards the previous output."""

    _shell: Any = None
    _esm = build_widget_module(Path(__file__).with_name("regrade_on_change.js"))
    _css = Path(__file__).with_name("regrade_on_change.css").read_text(encoding="utf-8")
    report = traitlets.Unicode().tag(sync=True)
    """The grade as HTML. A reloaded page gets the changes of a trait, but no longer the updates of an output."""
    saved = traitlets.Unicode().tag(sync=True)
    """What the cell's output should hold. A reloaded page writes it there itself."""

    def __init__(self, lab: OpenLab, cls: type) -> None:
        from IPython.core.interactiveshell import InteractiveShell

        self.marks: NotebookGrade | None = None
        self.notice = ""
        self._lab = lab
        self._name = cls.__name__
        self._cls = cls
        self._parts: dict[str, _Part] = {}
        """The class and the lab's further parts, by their names."""
        self._source: PolicySource | None = None
        """The source that has got the grade."""
        self._abandoned: PolicySource | None = None
        """The source whose grading did not finish. It is graded again only when its cell runs."""
        self._html = ""
        self._table: Table | None = None
        self._debugger: Any = None
        self._summary = ""
        self._failed: FailedCheck | None = None
        super().__init__()
        self._renew(cls)
        if (before := self._open.get(lab.lab.name)) is not None:
            before.close()
        self._open[lab.lab.name] = self
        if InteractiveShell.initialized():
            self._shell = InteractiveShell.instance()
            self._shell.events.register("post_run_cell", self._look)
            self._follow_parts(None)

    def close(self) -> None:
        """Stop regrading the student's class, and say so above the last grade. Calling it again has no effect."""
        shell = self._shell
        self._shell = None
        if shell is not None:
            shell.events.unregister("post_run_cell", self._look)
            self._set_notice(STOPPED)

    def _look(self, result: ExecutionResult | None = None) -> None:
        """Bring the grade up to date after a cell has run."""
        cls = self._shell.user_ns.get(self._name)
        if not isinstance(cls, type) and type(cls) is not type(self._cls):  # A lab on the store may name a function.
            self._set_notice(MISSING.format(name=self._name))
            return
        is_redefined = cls is not self._cls
        if is_redefined:
            self._cls, self._abandoned = cls, None
        was_renamed = self._renaming()
        self._follow_parts(result)
        try:
            has_changed = self._renew(cls)
        except KeyboardInterrupt:  # The notice reports it. IPython would print a traceback and the whole grade.
            return
        if reason := self._failed_edit(result, is_redefined=is_redefined) or self._renaming():
            self._set_notice(reason)
        elif (has_changed or is_redefined or was_renamed or self._has_repaired(result)) and self._abandoned is None:
            self._set_notice("")
        for view in protocol_views():
            view.steering.follow_grade(self._name, self._failed, restart=has_changed and self._source is not None)

    def _graded_names_in(self, result: ExecutionResult | None) -> list[str]:
        """Return the classes and functions of the graded source that a cell defines."""
        if result is None or result.info is None or self._source is None:
            return []
        graded = _DEFINITION.findall(self._source.source)
        return [name for name in _DEFINITION.findall(result.info.raw_cell) if name in graded]

    def _has_repaired(self, result: ExecutionResult | None) -> bool:
        """Return whether a cell has defined a part of the graded source again, after a failed attempt at that."""
        return any(self.notice == FAILED_CELL.format(name=name) for name in self._graded_names_in(result))

    def _failed_edit(self, result: ExecutionResult | None, *, is_redefined: bool) -> str:
        """Return the notice for a cell that has failed to define a part of the graded source, or ""."""
        if result is None or result.success or is_redefined:
            return ""
        return next((FAILED_CELL.format(name=name) for name in self._graded_names_in(result)), "")

    def _follow_parts(self, result: ExecutionResult | None) -> None:
        """Note the parts that a cell has defined again, and those that it seems to have given another name."""
        scope = self._shell.user_ns
        names = self._name, *self._lab.lab.parts
        cell = result.info if result is not None and result.success else None
        others = [other for other in _DEFINITION.findall(cell.raw_cell) if other not in names] if cell else []
        for name in names:
            part = self._parts.get(name)
            if part is None or part.value is not scope.get(name):
                self._parts[name] = _Part(scope.get(name), cell and cell.cell_id)
            elif cell and part.cell_id in (None, cell.cell_id) and not part.new_name:
                part.new_name = next((other for other in others if _replaces(scope.get(other), part.value)), "")

    def _renaming(self) -> str:
        """Return the notice for a part whose old definition is graded although it has a new name, or ""."""
        renamed = ((name, part.new_name) for name, part in self._parts.items() if part.new_name)
        return next((RENAMED.format(other=other, name=name) for name, other in renamed), "")

    def _renew(self, cls: type) -> bool:
        """Regrade the student's class if its source has changed, and return whether there is a new result."""
        try:
            source = self._lab._capture(cls)
            is_graded = self._is_graded(source)
            if is_graded and self._abandoned is not None:
                self._abandoned = None
                self._set_notice("")
            if is_graded or source == self._abandoned:
                return False
            self._regrade(cls, source)
        except GoStoreError as error:  # the class may be unfinished
            self.marks = self._source = self._abandoned = self._failed = None
            self._summary = error.message
            self._html = without_formulas(f"<pre>{escape(error.message)}</pre>")
        self.notice = ""
        self._publish()
        return True

    def _is_graded(self, source: PolicySource) -> bool:
        """Return whether the grade is that of ``source``. A failure names lines, so these must not have moved."""
        if self._source is None or self.marks is None or source != self._source:
            return False
        return self.marks.is_full or source.places == self._source.places

    def _regrade(self, cls: type, source: PolicySource) -> None:
        """Grade a class, and mark the earlier grade as outdated until that has succeeded."""
        line = StatusLine()
        try:
            if self._html:
                self._set_notice(REGRADING)
                if is_notebook():  # The grade itself may be off the screen.
                    line.show(REGRADING)
            self._take(source, self._lab._grade(cls, 1, 1))
            self._source, self._abandoned = source, None
        except BaseException:
            self._abandoned = source
            self._set_notice(UNFINISHED)
            raise
        finally:
            line.clear()

    def _take(self, source: PolicySource, marks: NotebookGrade) -> None:
        """Show a new grade with its first failure. Opening that takes long too, so nothing changes before."""
        failed = next(filter(marks.way_to, marks.checks), None)
        debugger, told = (None, []) if failed is None else marks.open(failed, False)
        table = Table(marks, {} if failed is None else {failed.name: told})
        seeds = self._lab.lab.seeds
        note = f"For speed, each check ran with one seed; grade() uses {seeds}." if seeds > 1 else ""
        html = f"{table.still()}<p>{escape(note)}</p>{'' if debugger is None else debugger.still()}"
        for outdated in filter(None, (self._table, self._debugger)):
            outdated.close()
        self.marks, self._table, self._debugger = marks, table, debugger
        self._summary, self._html = f"{marks!r}\n{note}".rstrip(), html
        self._failed = None
        if failed is not None and self._lab.lab.kind == "protocol":
            load = partial(load_failed_run, self._lab, source, failed.name, failed.seed)
            self._failed = FailedCheck(self._lab.lab.check(failed.name).shown_name, load)

    def _set_notice(self, notice: str) -> None:
        if notice != self.notice:
            self.notice = notice
            self._publish()

    def _publish(self) -> None:
        self.report = self._report_with(self.notice)
        self._keep()
        self.saved = self.stored_html()

    def _report_with(self, notice: str) -> str:
        if not notice:
            return f'<div class="gs-watched">{self._html}</div>'
        banner = f'<p class="gs-outdated" role="status"><b>Not current. {escape(notice)}</b></p>'
        return f'{banner}<div class="gs-watched">{self._html}</div>'

    def __repr__(self) -> str:
        return f"Not current. {self.notice}\n{self._summary}" if self.notice else self._summary

    def still(self) -> str:
        """Return the grade as it is stored in the notebook, where it is seen only if nothing follows the class."""
        return live(self.place, self._report_with(STOPPED))
