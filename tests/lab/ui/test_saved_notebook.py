"""A student sees the grade that the instructor will see, and experiments cost no points."""

import json
import sys
from contextlib import closing

import nbformat
import pytest
from click.testing import CliRunner
from IPython.core.interactiveshell import InteractiveShell

import gostore as gs
from gostore.cli.lab import lab as lab_command
from gostore.common.policy_slots import PolicySource
from gostore.lab import Grade
from gostore.lab.known_bugs import mistakes_of
from gostore.lab.submissions import extract_class_source
from gostore.lab.ui.saved_notebook import compare_with_saved

CLOCK = """class Clock:
    def __init__(self, name, names):
        self.name, self.counts = name, dict.fromkeys(names, 0)
    def event(self):
        self.counts[self.name] += STEP
        return dict(self.counts)
    def receive(self, stamp):
        self.counts = {name: max(count, stamp[name]) for name, count in self.counts.items()}
        return self.event()
    def before(self, a, b):
        return a != b and all(a[name] <= b[name] for name in a)
"""


def save(file, *cells):
    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in cells]), file)
    return file


@pytest.mark.parametrize(
    "experiment",
    [
        "for STEP in (2, 1):\n    print(gs.lab('03').grade(Clock))",
        "lab = gs.lab('03')\nfor k in (2, 1):\n    STEP = k\n    grade = lab.grade(Clock)\n    print(grade.points)",
        "for k in (2, 1):\n    async with gs.simulate(Clock, 1) as c:\n        STEP = k\n        print(c.nodes)",
        "def run():\n    return gs.explore(Clock)\nrows = []\nfor STEP in (2, 1):\n    rows.append(run())\n    rows[0]",
        "from gostore import simulate as run\ntry:\n    STEP = 1\n    run(Clock)\nexcept Exception:\n    STEP = 7",
        "STEP = 1\nwhile True:\n    STEP = 1\n    if gs.explore(Clock):\n        break",
        "k = gs.lab('03')\nfor k in (2, 1):\n    STEP = k",
        "for STEP in (2, 1):\n    found = gs.explore(Clock)\n    if found:\n        print(found)",
    ],
)
def test_only_the_assignments_of_an_experiment_are_loaded(tmp_path, experiment):
    file = save(tmp_path / "mine.ipynb", "import gostore as gs\nSTEP = 5", CLOCK, experiment)
    variables = {}
    exec(extract_class_source(file, "Clock").source, variables)
    assert variables["STEP"] == 1
    assert not {"run", "grade", "found", "c"} & variables.keys()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("saved", "warning"),
    [
        (["STEP = 1", CLOCK], ""),
        (["STEP = 3 - 2", CLOCK], ""),
        (["STEP = 1"], "cannot be graded"),
        (["STEP = 1", CLOCK.replace("max", "min")], "differs"),
        (["STEP = ONE", "ONE = 1", CLOCK], "0 of 11 points"),
    ],
)
def test_a_grade_warns_if_the_saved_notebook_differs(tmp_path, monkeypatch, saved, warning):
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])  # the shell replaces it
    shell = InteractiveShell.instance()
    try:
        shell.user_ns["__session__"] = str(save(tmp_path / "mine.ipynb", *saved))
        shell.run_cell("STEP = 1\n" + CLOCK, store_history=True)
        grade = gs.lab("03").grade(shell.user_ns["Clock"], seeds=1)
    finally:
        InteractiveShell.clear_instance()
    warnings = [remark for remark in grade.remarks if "mine.ipynb" in remark]
    assert grade.points == 11
    assert [warning in text for text in warnings] == [True] * bool(warning)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "counted", "status"),
    [
        (["in"], ["in/ann/clock.py", "in/bo/clock.py"], 0),
        (["in/ann/clock.py", "in/bo/clock.py"], ["in/ann/clock.py", "in/bo/clock.py"], 0),
        (["in", "--per-file"], ["in/ann/a.py", "in/ann/clock.py", "in/bo/clock.py"], 1),
    ],
)
def test_the_table_has_one_row_per_student(tmp_path, monkeypatch, arguments, counted, status):
    monkeypatch.chdir(tmp_path)
    for name in ("ann/a.py", "ann/clock.py", "ann/venv/pyvenv.cfg", "ann/venv/lib/six.py", "bo/clock.py"):
        file = tmp_path / "in" / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("STEP = 1\n" + CLOCK * (file.stem == "clock"))
    options = ["--seeds", "1", "--jobs", "1", "--csv", "grades.csv", "--json"]
    result = CliRunner().invoke(lab_command, ["grade", "03", *arguments, *options])
    rows = (tmp_path / "grades.csv").read_text().splitlines()[1:]
    assert ([row.split(",")[0] for row in rows], result.exit_code) == (counted, status)
    submissions = json.loads(result.stdout.splitlines()[-1])["submissions"]
    assert [entry["file"] for entry in submissions if entry["counts"]] == counted


@pytest.mark.parametrize(
    ("saved", "is_graded"),
    [
        ("import re\nfrom math import e, pi\n{}", False),
        ("from math import pi\nfrom math import e\nimport re as re\n{}", False),
        ("import re\nfrom math import e, tau as pi\n{}", True),
    ],
)
def test_the_saved_file_is_graded_only_if_its_imports_bind_something_else(tmp_path, saved, is_graded):
    cls = "class Clock:\n    uses = re, e, pi\n"
    in_kernel = PolicySource("Clock", f"from __future__ import annotations\nfrom math import pi, e\nimport re\n{cls}")
    file, result, graded = save(tmp_path / "mine.ipynb", saved.format(cls)), Grade("03", ()), []
    compare_with_saved(file, in_kernel, result, lambda source: graded.append(source) or result)
    assert bool(graded) == is_graded


def test_a_table_opens_the_code_that_it_has_graded(tmp_path):
    file = tmp_path / "mine.py"
    lab = gs.lab("02")
    solution = lab.lab.reference.read_text(encoding="utf-8")
    file.write_text(mistakes_of(lab.lab)[0].applied_to(solution), encoding="utf-8")
    table = lab.grade(file, seeds=1)
    file.write_text(solution, encoding="utf-8")
    failed = next(filter(table.way_to, table.checks))
    with closing(table.open(failed, False).widget) as debugger:  # The corrected class has no failure to open.
        assert debugger.still()
