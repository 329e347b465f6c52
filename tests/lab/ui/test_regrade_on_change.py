"""``watch`` shows a grade as current only if it is."""

import sys
from types import SimpleNamespace

import pytest
from IPython.core.interactiveshell import InteractiveShell

from gostore.common.usercode.capture.from_object import policy_source
from gostore.lab.results import ON_A_COMPUTER, GradedCheck
from gostore.lab.ui.grade_table import NotebookGrade
from gostore.lab.ui.live_program import capture_program
from gostore.lab.ui.regrade_on_change import REGRADING, RENAMED, UNFINISHED, GradeWatcher

CLASS = "class Turn:\n    POINTS = %d\n\n    def on_request(self, request):\n        request.reply()\n"


def grade_of(*checks):
    return NotebookGrade("none", checks, open=lambda check, is_game: None, call=lambda check: "")


class FakeLab:
    """Gives a class the points that it asks for, and raises ``error`` instead if that is set."""

    lab = SimpleNamespace(name="none", seeds=1, kind="protocol", parts=())
    _capture = staticmethod(policy_source)
    error = None
    watcher = None

    def __init__(self):
        self.reports = []
        """What the watcher has shown during each grading."""

    def _grade(self, cls, seed, seeds):
        self.reports.append(self.watcher and self.watcher.report)
        if self.error:
            raise self.error
        return grade_of(GradedCheck("check", cls.POINTS, 13, 1, "", ""))


@pytest.fixture
def watched(monkeypatch, tmp_path):
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])  # The shell replaces it.
    shell = InteractiveShell.instance()
    lab = FakeLab()

    def run(source):
        shell.run_cell(source, store_history=True)

    run(CLASS % 13)
    lab.watcher = GradeWatcher(lab, shell.user_ns["Turn"])
    yield lab, lab.watcher, run
    lab.watcher.close()
    shell.restore_sys_module_state()
    InteractiveShell.clear_instance()


def shows(watcher, points, *, is_current):
    return f"{points} of 13" in watcher.report and ("Not current" not in watcher.report) == is_current


@pytest.mark.parametrize("error", [KeyboardInterrupt, RuntimeError])
def test_a_regrade_that_does_not_finish_is_repeated_when_its_cell_runs_again(watched, error, capsys):
    lab, watcher, run = watched
    lab.error = error
    run(CLASS % 4)
    assert REGRADING in lab.reports[-1]
    assert watcher.notice == UNFINISHED
    assert ("Error in callback" in capsys.readouterr().out) == (error is RuntimeError)
    lab.error = None
    run("1 + 1")
    assert shows(watcher, 13, is_current=False)
    run(CLASS % 4)
    assert shows(watcher, 4, is_current=True)


def test_the_graded_class_is_current_again_without_a_regrade(watched):
    lab, watcher, run = watched
    lab.error = KeyboardInterrupt
    run(CLASS % 4)
    lab.error = None
    run(CLASS % 13)
    assert shows(watcher, 13, is_current=True)


@pytest.mark.parametrize(
    "edit",
    [CLASS % 4 + "    def (", CLASS % 4 + "    1 / 0", (CLASS % 4).replace("Turn", "Lock"), "del Turn"],
    ids=["syntax error", "exception", "renamed", "deleted"],
)
@pytest.mark.parametrize("points", [4, 13])
def test_an_edit_that_does_not_reach_the_class_marks_the_grade(watched, edit, points):
    _, watcher, run = watched
    run(edit)
    assert shows(watcher, 13, is_current=False)
    run("1 + 1")
    assert shows(watcher, 13, is_current=False)
    run(CLASS % points)
    assert shows(watcher, points, is_current=True)


@pytest.mark.parametrize("cell", ["1 / 0", "def (", "class Longer(Turn):\n    pass", "class Message:\n    pass"])
def test_another_cell_leaves_the_grade_current(watched, cell):
    lab, watcher, run = watched
    run(cell)
    assert shows(watcher, 13, is_current=True)
    assert len(lab.reports) == 1


def test_a_renamed_part_marks_the_grade_until_it_has_its_name_again(watched):
    lab, watcher, run = watched
    lab.lab = SimpleNamespace(**vars(lab.lab) | {"parts": ("Tickets",)})
    tickets = "class Tickets:\n    def take(self):\n        pass\n"
    run(tickets)
    run(tickets.replace("Tickets", "Counter"))
    assert watcher.notice == RENAMED.format(other="Counter", name="Tickets")
    run(CLASS % 4)
    assert shows(watcher, 4, is_current=False)
    run(tickets)
    assert shows(watcher, 4, is_current=True)


@pytest.mark.parametrize(("points", "gradings"), [(13, 0), (4, 1)])
def test_a_failure_is_graded_again_when_its_lines_move(watched, points, gradings):
    lab, _, run = watched
    lab._capture = lambda cls: capture_program(cls, ())
    run(CLASS % points)
    before = len(lab.reports)
    run("# a comment\n" + CLASS % points)
    run("1 + 1")
    assert len(lab.reports) - before == gradings


def test_the_headline_says_when_only_skipped_checks_are_lacking():
    passed = GradedCheck("passed", 10, 10, 1, "", "")
    skipped = GradedCheck("skipped", 0, 2, 1, "", ON_A_COMPUTER, reason=ON_A_COMPUTER)
    failed = GradedCheck("failed", 0, 1, 1, "a hint", "it fails")
    assert grade_of(passed, skipped).headline == "All that can be checked here has passed: 10 of 12 points"
    assert grade_of(passed, skipped, failed).headline == "10 of 13 points"
    assert grade_of(passed).headline == "10 of 10 points"
