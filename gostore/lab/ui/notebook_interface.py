"""The notebook interface to a lab, which ``gs.lab("07")`` returns."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import fields, replace
from functools import partial
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Unpack, cast

from gostore.common.errors import BadRequest, ErrorWithGlossary
from gostore.common.notebook_markup import without_formulas
from gostore.common.policy_slots import PolicySource
from gostore.common.system.progress_line import StatusLine, delayed_status, is_notebook
from gostore.common.usercode.module_bundle import read
from gostore.common.usercode.runtime.silencing import quiet
from gostore.lab.checks import Wrong
from gostore.lab.class_under_test import Subject
from gostore.lab.grading.attribution import reference_subject
from gostore.lab.grading.failed_runs import failed_cluster
from gostore.lab.grading.grader import failure, grade, run_check, run_checks, seed_range, submitted_code
from gostore.lab.grading.subjects import subject_of
from gostore.lab.labs import Lab
from gostore.lab.lms.nbgrader_kernel import stop_autograde_on_grader_error
from gostore.lab.results import NOT_RUN, Grade, GradedCheck
from gostore.lab.sandbox.client import ALONE
from gostore.lab.submissions import file_named
from gostore.lab.ui.saved_notebook import compare_with_saved, running_notebook

if TYPE_CHECKING:
    from gostore.check.result import MultilineText
    from gostore.clusters.journal import Journal
    from gostore.lab.grading.break_it import Finding
    from gostore.lab.ui.grade_table import NotebookGrade, OpenedRun
    from gostore.lab.ui.regrade_on_change import GradeWatcher
    from gostore.lab.ui.service_run import ServiceRun
    from gostore.public_types import DiagramOptions, GameOrDebugger, SpaceTime

Solution = type | Callable[..., object] | str | Path | PolicySource
"""A class or function, its source code, or the name of a notebook or Python file that defines it."""

MINIMIZED: Final = "This is a smaller run with the same kind of failure. In the graded run:"

STATES_MAX: Final = 5_000
"""The steps of an attack for which states are computed. A longer run is a livelock, whose states take minutes."""


def _tell(line: StatusLine, failed: GradedCheck) -> None:
    """Show the first failure in the status line, until the table of results replaces it."""
    if is_notebook():
        failure = without_formulas(f"{escape(failed.title)}: {escape(failed.told[0])}")
        line.show(f"{failure}<br>Running the remaining checks.")


def _keep_states(journal: Journal, *, is_minimized: bool) -> None:
    """Compute the node states of a run for the debugger now, because they need the sandbox, which is about to end."""
    if journal.states is not None:
        history = journal.states()
        history.advance(STATES_MAX if is_minimized else len(history.inputs))
        history.end(f"the states of an attack are computed for its first {STATES_MAX:,} steps")
        journal.states = lambda: history


def shown_cluster(subject: Subject, wrong: Wrong | None) -> Any:
    """Return the cluster of a check that is worth a diagram, with its states."""
    cluster = failed_cluster(subject, wrong)
    is_minimized = cluster is subject.minimized
    _keep_states(cluster.events, is_minimized=is_minimized)
    if wrong is not None:
        wrong.is_minimized = is_minimized
    return cluster


def _feedback_on(lab: Lab, failed: GradedCheck, wrong: Wrong | None) -> list[str]:
    """Return the feedback on the run that is shown for a failed check, or ``[]`` if the check's own fits that run.

    Raises :class:`BadRequest` if that run has passed.
    """
    if wrong is None:
        raise BadRequest("the check passed when it ran again with the same seed")
    shown = failure(lab.check(failed.name), wrong, failed.seed)
    if shown.hint == NOT_RUN:
        shown = replace(shown, hint=failed.hint)
    return [] if shown.told == failed.told else [*shown.told, f"{MINIMIZED} {failed.message}"]


def _as_written(solution: Solution, source: PolicySource) -> str:
    """Return the expression by which a notebook refers to a solution: the class's name, or the file's."""
    return source.name if file_named(solution) is None else repr(str(solution))


class CheckFailed(ErrorWithGlossary, AssertionError):
    """A check failed. The message gives the failure, the hint, and the call that shows the run.

    ``result`` is the check's :class:`~gostore.lab.results.GradedCheck`, with ``outcome``, ``checked`` and ``reason``.
    """

    result: GradedCheck

    @classmethod
    def of(cls, result: GradedCheck, call: str) -> CheckFailed:
        """Return the error for a failed check. ``call`` is the source of the call that shows its run, or ""."""
        error = cls(
            "\n".join(
                [*result.told, *([f"To open the failing run: {call}"] if call and result.has_run_to_show else [])]
            )
        )
        error.result = result
        return error


class _PrintedResult(GradedCheck):
    """The result of a single check that has earned its points. It is printed, so a notebook does not repeat it."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)

    def _ipython_display_(self) -> None:
        """Display nothing."""


class OpenLab:
    """A lab opened in a notebook, with methods to grade a class and to inspect its failures.

    Each check is also a method, which takes the class and raises ``AssertionError`` if the check earns no points.
    Otherwise it returns the :class:`~gostore.lab.results.GradedCheck`.
    """

    def __init__(self, lab: Lab) -> None:
        self.lab = lab

    def __repr__(self) -> str:
        width = max(len(check.shown_name) for check in self.lab.checks)
        lines = [f"Lab {self.lab.name}: {self.lab.title}"]
        for check in self.lab.checks:
            column = "" if check.name == check.shown_name else f" (in tables of grades: {check.name})"
            lines.append(f"  {check.points} {check.shown_name:<{width}}  {check.title}{column}")
        return "\n".join(lines)

    def __dir__(self) -> list[str]:
        return ["break_it", "grade", "play", "show", "watch", *(check.shown_name for check in self.lab.checks)]

    def __getattr__(self, name: str) -> Callable[..., GradedCheck]:
        if name.startswith("_"):
            raise AttributeError(name)
        check = self.lab.check(name)

        def run(cls: Solution, seed: int = 1, seeds: int | None = None) -> GradedCheck:
            """Run this check on a class. Print and return the result if it earns the points, else raise
            :class:`CheckFailed`.

            ``seeds`` is the number of seeds, starting at ``seed``. It defaults to the lab's setting.
            """
            numbers = seed_range(self.lab, seed, seeds)
            source = self._source(cls)
            subject = subject_of(source, self.lab.kind)
            subject.reference = partial(reference_subject, self.lab)
            with stop_autograde_on_grader_error(), closing(subject), quiet():
                [result] = run_checks([check], subject, numbers[:1] if check.once else numbers)
            result = self._drawable(result, source)
            if result.message:
                raise CheckFailed.of(result, self._call(_as_written(cls, source), name, result.seed))
            printed = _PrintedResult(*(getattr(result, field.name) for field in fields(result)))
            print(printed)
            return printed

        run.__name__ = name
        return run

    def grade(self, cls: Solution, seed: int = 1, seeds: int | None = None) -> NotebookGrade:
        """Run all checks, as ``gostore lab grade`` would. In a notebook, the result is a table of the failures.

        In Jupyter and VS Code, a remark warns if the saved notebook may get another grade than the class in memory.

        Args:
            cls: Your class, or the name of a notebook or Python file that defines it.
            seed: The seed of the run. A grade uses several seeds, which begin with this one.
            seeds: The number of seeds; by default as many as the lab sets.

        Returns:
            The grade, with the points and the hint of each check.

        Raises:
            GraderError: The grader itself has failed.
        """
        is_from_cell = callable(cls) and cls.__module__ == "__main__"
        return self._grade(cls, seed, seeds, running_notebook() if is_from_cell else None)

    def _grade(self, cls: Solution, seed: int, seeds: int | None, file: Path | None = None) -> NotebookGrade:
        """Do the work of :meth:`grade`. ``file`` is the notebook with whose saved class ``cls`` is compared."""
        from gostore.lab.grading.student_game import has_game
        from gostore.lab.ui.grade_table import NotebookGrade

        source = self._source(cls)
        line = StatusLine()

        def grade_own_work(code: PolicySource, **options: Any) -> Grade:
            with delayed_status() as show:  # Each run of the store takes long enough to be worth a line.
                options["progress"] = show if self.lab.kind == "service" else None
                return grade(self.lab, code, seed=seed, seeds=seeds, jobs=0, unconfined=True, **options)

        try:
            result = grade_own_work(source, told=partial(_tell, line))
        finally:
            line.clear()
        remarks = [*result.remarks]
        wanted = self.lab.class_name
        modules = ", ".join(Path(module.file).name for module in read(source.source) if module.file)
        if modules and file_named(cls) is None:  # the modules of a file come from its archive
            remarks.append(f"{modules} will be missing when your class is graded: {ALONE}")
        if source.name != wanted:
            remarks.append(f"this class is named {source.name}; the one that you hand in must be named {wanted}")
        elif file is not None:
            remarks += compare_with_saved(file, source, result, grade_own_work, self.lab.parts)
        return NotebookGrade(
            lab=result.lab,
            checks=tuple(self._drawable(check, source) for check in result.checks),
            remarks=tuple(remarks),
            open=partial(self._open, source),  # The notebook or the file may have changed by then.
            call=lambda check: self._call(_as_written(cls, source), check.name, check.seed),
            play="Replay on the board" if self.lab.kind == "service" else "",
            more=f'Now expose planted bugs: gs.lab("{self.lab.number}").break_it()' if has_game(self.lab) else "",
        )

    def watch(self, cls: type) -> GradeWatcher:
        """Show the grade and a diagram of the first failure, and update them whenever a cell changes the class.

        Args:
            cls: Your class, as a cell of this notebook defines it.

        Returns:
            The widget that shows them.
        """
        from gostore.lab.ui.regrade_on_change import GradeWatcher

        return GradeWatcher(self, cls)

    def _drawable(self, result: GradedCheck, cls: Solution) -> GradedCheck:
        return replace(result, draw=partial(self.show, cls, result.name, result.seed))

    def _call(self, cls: str, check: str, seed: int) -> str:
        """Return the ``show(...)`` call, as text, that a student can run to see the diagram of a failed check.

        Returns an empty string if the lab has no simulated runs.
        """
        if not self.lab.has_runs:
            return ""
        return f'gs.lab("{self.lab.number}").show({cls}, "{self.lab.check(check).shown_name}", seed={seed})'

    def show(
        self, cls: Solution, check: str, seed: int = 1, **options: Unpack[DiagramOptions]
    ) -> SpaceTime | ServiceRun:
        """Return the space-time diagram of a check's run. If the check failed, it shows the events that led to that.

        A failure that the adversary has found is minimized first, so it is of the same kind as in the grade, but
        its nodes and values may differ. The title describes the run that is shown.

        In a lab on the store, the result is the story of the run's calls instead. Its ``view()`` replays the run.

        Args:
            cls: Your class, or the name of a notebook or Python file that defines it.
            check: The name of the check.
            seed: The seed of the run. A grade uses several seeds, which begin with this one.
            **options: Options of the diagram. ``since_s``, ``until_s``, ``nodes`` and ``categories`` filter the events,
                and ``hide`` leaves out the messages of a layer's class. ``events_max`` limits the number of events, and
                ``title`` and ``width_px`` set the title and the width. :func:`gostore.viz.space_time` describes the
                others.
        """
        if self.lab.kind == "service":
            if options:
                raise BadRequest(f"a story has no option {next(iter(options))}; its attribute story has all rows")
            return self._service_run(cls, check, seed)
        return self._draw(cls, *self._run(cls, check, seed, minimizes=True), **options)

    def _service_run(self, cls: Solution, check: str, seed: int) -> ServiceRun:
        from gostore.lab.ui.service_run import ServiceRun

        return ServiceRun(self._source(cls), self.lab.check(check), seed)

    def _open(self, cls: Solution, failed: GradedCheck, is_game: bool) -> OpenedRun:
        """Run a failed check again, and return its debugger or its game, with the feedback that fits that run."""
        from gostore.lab.ui.grade_table import OpenedRun
        from gostore.lab.ui.play import open_run

        if self.lab.kind == "service":
            opened = self._service_run(cls, failed.name, failed.seed)
            if not is_game:
                opened.close()
            return OpenedRun(opened.view() if is_game else opened, _feedback_on(self.lab, failed, opened.wrong))
        run = self._run(cls, failed.name, failed.seed, minimizes=True)
        told = _feedback_on(self.lab, failed, run[0])
        return OpenedRun(
            open_run(self.lab, self._source(cls), *run) if is_game else self._draw(cls, *run).debugger(), told
        )

    def _draw(self, cls: Solution, wrong: Wrong | None, cluster: Any, found: Any, **options: Any) -> SpaceTime:
        from gostore.lab.ui.failure_diagram import draw_failure
        from gostore.lab.ui.play import take_over

        options.setdefault("branch", partial(take_over, self.lab, self._source(cls), cluster, found))
        if wrong is None:
            return cast("SpaceTime", cluster.space_time(**options))
        options.setdefault("too_late", wrong.too_late)
        return draw_failure(cluster, wrong, **options)

    def _run(self, cls: Solution, check: str, seed: int, *, minimizes: bool = False) -> tuple[Wrong | None, Any, Any]:
        """Run one check, and return its failure, its cluster, and the model-checking run that found the failure, if
        any.

        Raises :class:`BadRequest` if the check simulates no cluster.
        """
        subject = subject_of(self._source(cls), self.lab.kind)
        subject.shown = True
        subject.minimizes = minimizes
        try:
            with quiet():
                wrong, _ = run_check(self.lab.check(check), subject, seed)
            if not subject.clusters:
                raise BadRequest(f"{check} runs no simulated cluster, so there is no diagram")
            return wrong, shown_cluster(subject, wrong), getattr(subject, "searched", None)
        finally:
            subject.close()

    def play(self, cls: Solution, check: str | None = None, seed: int = 1) -> GameOrDebugger:
        """Open an interactive game in which you act as the network for your protocol class, choosing each next step.

        An indicator shows whether the lab's safety property holds. In a lab on the store, the board replays the run of
        ``check`` instead.

        Args:
            cls: Your class, or the name of a notebook or Python file that defines it.
            check: The name of a check. The game then starts from that check's failure, reduced to as few steps as are
                needed. If the failure depends on more than the order of steps, such as when a timer expires, the
                recorded run opens instead, and "Take over from here" starts the game at any step.
            seed: The seed of the run. A grade uses several seeds, which begin with this one.

        Returns:
            The game, which a notebook displays as a widget.

        Raises:
            BadRequest: The check simulates no cluster.
        """
        from gostore.lab.ui.play import begin, open_run

        if self.lab.kind == "service":
            if check is None:
                raise BadRequest("a lab on the store has no game; name a check, whose run the board then replays")
            return cast("GameOrDebugger", self._service_run(cls, check, seed).view())
        source = self._source(cls)
        if check is None:
            return begin(self.lab, source)
        return open_run(self.lab, source, *self._run(cls, check, seed, minimizes=True))

    def break_it(self, node: int | None = None, schedule: Sequence[object] | None = None) -> Finding | MultilineText:
        """Play the "Break it" game: run your ``schedule`` of requests and faults to expose an injected bug.

        Args:
            node: The number of one of the lab's buggy classes, counted from 1.
            schedule: The requests and faults to run against that class.

        Returns:
            Whether the schedule exposed the bug. Without ``schedule``, the result is the relevant part of the class's
            source, and without ``node`` the instructions.
        """
        from gostore.lab.grading.student_game import open_game

        game = open_game(self.lab)
        if node is None:
            return game.rules()
        if schedule is None:
            return game.excerpt(node)
        return game.run(node, schedule, keep=lambda journal: _keep_states(journal, is_minimized=True))

    def _source(self, cls: Solution) -> PolicySource:
        return submitted_code(self.lab, cls if isinstance(cls, str | Path | PolicySource) else self._capture(cls))

    def _capture(self, cls: Any) -> PolicySource:
        """Return the source of a class of the running program, with the lab's further parts."""
        from gostore.common.usercode.capture.from_object import policy_source
        from gostore.lab.ui.live_program import capture_program

        return capture_program(cls, self.lab.parts) if self.lab.kind == "service" else policy_source(cls)


def redraw_failure(lab: Lab, file: Path, failed: GradedCheck) -> str:
    """Run a failed check again, and return its run as HTML. Raises :class:`BadRequest` if it passes this time."""
    from gostore.lab.ui.failure_diagram import failure_html

    if lab.kind == "service":
        with closing(OpenLab(lab)._service_run(file, failed.name, failed.seed)) as run:
            _feedback_on(lab, failed, run.wrong)
            return run.still() + run.board_at_fault()
    wrong, cluster, _ = OpenLab(lab)._run(file, failed.name, failed.seed, minimizes=True)
    told = "\n".join(_feedback_on(lab, failed, wrong))
    assert wrong is not None
    return (f"<pre>{escape(told)}</pre>" if told else "") + failure_html(cluster, wrong)
