"""Every lab is sound: its mistakes cost points, and the start gets none. ``test_full_marks.py`` grades its reference.

``gostore lab prove NAME`` checks on many seeds that each planted bug of a lab is caught by the intended check;
``make proofs`` runs it for all labs. Here, only the tests of the quickest labs are not marked as slow.
"""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from gostore.cli import main
from gostore.lab import Grade, Lab, find_labs, grade, load_lab, proof, prove
from gostore.lab.handout import check_starter_notebook, skeleton
from gostore.lab.labs import load_module
from gostore.lab.proof import report

LABS = Path(__file__).parents[2] / "labs"
QUICK = ("02", "03", "06", "08", "14")


def labs() -> list[Any]:
    """Every lab, as a parameter of a test."""
    return [
        pytest.param(lab, id=lab.name, marks=[] if lab.name.startswith(QUICK) else pytest.mark.slow)
        for lab in find_labs(LABS)
    ]


@pytest.mark.slow
@pytest.mark.parametrize("name", [lab.name for lab in find_labs(LABS)])
def test_the_order_of_the_checks_changes_no_points(name: str) -> None:
    def points_of(source: str, step: int) -> dict[str, int]:
        lab = load_lab(LABS, name)
        result = grade(replace(lab, checks=lab.checks[::step]), source, seeds=1, allows_library=True)
        return {check.name: check.points for check in result.checks}

    lab = load_lab(LABS, name)
    solution = lab.reference.read_text(encoding="utf-8")
    assert points_of(solution, -1) == {check.name: check.points for check in lab.checks}
    # The bugs follow the order of the checks, so other checks precede this one's in either order.
    mistakes = proof.mistakes_of(lab)
    bug = mistakes[len(mistakes) // 2].applied_to(solution)
    assert points_of(bug, -1) == points_of(bug, 1)


@pytest.mark.slow
def test_mistakes_are_caught() -> None:
    proof = prove(load_lab(LABS, "03"), seeds=1)
    assert list(report(proof)) == []


@pytest.mark.parametrize(
    ("name", "mistake"),
    [
        ("08", "a set in a state"),
        ("10", "built-in hash()"),
        pytest.param("05", "the time-out is hardly longer than the pause", marks=pytest.mark.slow),
    ],
)
def test_a_small_mistake_costs_a_part(name: str, mistake: str) -> None:
    lab = load_lab(LABS, name)
    source = next(one for one in proof.mistakes_of(lab) if one.name == mistake).applied_to(
        lab.reference.read_text("utf-8")
    )
    assert lab.points_max / 3 < grade(lab, source, seeds=1, trusted=True).points < lab.points_max


@pytest.mark.slow
def test_real_nodes_disagree_on_a_ring_that_uses_the_built_in_hash() -> None:
    lab = load_lab(LABS, "01")
    mistake = next(one for one in proof.mistakes_of(lab) if one.name == "built-in hash()")
    source = mistake.applied_to(lab.reference.read_text("utf-8"))
    (result,) = grade(lab, source, seeds=1, only=["a_real_cluster_runs_on_it"]).checks
    assert (result.points, result.hint) == (0, mistake.hint)


@pytest.mark.slow
def test_a_lab_s_own_classes_get_the_same_marks_without_a_process() -> None:
    lab = load_lab(LABS, "14")
    solution = lab.reference.read_text(encoding="utf-8")
    for source in (solution, proof.mistakes_of(lab)[2].applied_to(solution)):
        assert grade(lab, source, seeds=1, trusted=True) == grade(lab, source, seeds=1)


@pytest.mark.parametrize("lab", [lab for lab in find_labs(LABS) if lab.kind == "protocol"], ids=lambda lab: lab.name)
def test_the_notebook_follows_the_class_and_leads_to_its_game(lab: Lab) -> None:
    text = (lab.folder / f"{lab.name}.ipynb").read_text(encoding="utf-8")
    opened = f'gs.lab(\\"{lab.name[:2]}\\")'
    assert f'"{opened}.watch({lab.class_name})"' in text
    assert f"{opened}.play({lab.class_name})" in text


@pytest.mark.parametrize("lab", find_labs(LABS), ids=lambda lab: lab.name)
def test_the_notebook_is_one_click_away_and_stores_no_widgets(lab: Lab) -> None:
    notebook = f"{lab.name}.ipynb"
    assert f"](../labs/{lab.name}/{notebook})" in (LABS.parent / "notebooks" / "00_contents.ipynb").read_text("utf-8")
    assert f"]({notebook})" in (lab.folder / "README.md").read_text(encoding="utf-8")
    # JupyterLab would apply the style sheet of a stored widget to today's views, and so hide their buttons.
    assert "widgets" not in json.loads((lab.folder / notebook).read_bytes())["metadata"]


@pytest.mark.parametrize("folder", [LABS.parent, LABS / "03_vector_clocks"], ids=["project", "lab"])
def test_the_command_of_the_text_runs_in_either_folder(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "`gostore lab grade 03`" in (LABS / "03_vector_clocks" / "README.md").read_text(encoding="utf-8")
    monkeypatch.chdir(folder)
    assert "0 of 11 points" in CliRunner().invoke(main, ["lab", "grade", "03", "--seeds", "1"]).output


@pytest.mark.slow
def test_an_error_on_real_nodes_quotes_only_the_students_line() -> None:
    source = "class MyRing:\n    def __init__(self, *args): pass\n    def owners(self, key):\n        return [][0]\n"
    (result,) = grade(load_lab(LABS, "01"), source, seeds=1, only=["a_real_cluster_runs_on_it"]).checks
    assert result.message.endswith("MyRing: IndexError: list index out of range\n    line 4: return [][0]")


@pytest.mark.parametrize("lab", find_labs(LABS), ids=lambda lab: lab.name)
def test_there_are_enough_mistakes(lab: Lab) -> None:
    mistakes = load_module(lab.folder, "wrong").MISTAKES
    assert len(mistakes) >= 8
    assert sum(bool(mistake.origin) for mistake in mistakes) >= 4, "from papers, courses and reports"


@pytest.mark.parametrize("lab", labs())
def test_the_start_is_worth_nothing(lab: Lab) -> None:
    assert check_starter_notebook(lab) == []


def test_a_proof_tries_the_start(tmp_path: Path) -> None:
    lab = skeleton(tmp_path / "20_my_lab", protocol=False)
    notebook = lab / "20_my_lab.ipynb"
    begin = notebook.read_text()
    notebook.write_text(begin.replace("class Bag", "class Box"))
    result = CliRunner().invoke(main, ["lab", "prove", "20", "--labs", str(tmp_path), "--seeds", "1"])
    assert "20_my_lab.ipynb: the submission defines no class Bag, but Box" in result.output
    assert result.exit_code == 0, "the lab is sound"
    right = json.dumps((lab / "reference.py").read_text())[1:-1]
    notebook.write_text(begin.replace("class Bag:\\n    ...", right))
    assert "its class passes what_was_added_is_there unchanged" in check_starter_notebook(load_lab(tmp_path, "20"))[0]


def test_many_seeds_do_not_share_the_processor_time_of_one_submission(monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[range] = []

    def graded(lab: Lab, source: str, *, seed: int, seeds: int, unconfined: bool, vary: bool) -> Grade:
        """Of all checks: the directed ones run once for each range."""
        asked.append(range(seed, seed + seeds))
        return Grade(lab.name, ())

    monkeypatch.setattr(proof, "grade", graded)
    monkeypatch.setattr(proof, "mistakes_of", lambda lab: [])
    assert prove(load_lab(LABS, "01"), seed=7, seeds=120).seeds == 120
    assert asked == [range(7, 57), range(57, 107), range(107, 127)] * 3, "for each of its three solutions"
