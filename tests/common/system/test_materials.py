"""``gostore materials``: whoever installs the package gets the notebooks and labs, and keeps what they wrote."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from gostore.cli import main
from gostore.common.errors import BadRequest
from gostore.common.system import materials
from gostore.common.usercode.capture.from_text import Cell
from gostore.lab.grading.break_it import game_of
from gostore.lab.known_bugs import equal_solution
from gostore.lab.labs import load_lab

ROOT = Path(__file__).parents[3]


def test_a_copy_is_complete_and_a_second_one_overwrites_nothing(tmp_path: Path) -> None:
    first = materials.copy(tmp_path)
    assert first.kept == []
    for kind in materials.KINDS:
        for notebook in (ROOT / kind).rglob("*.ipynb"):
            if not {".ipynb_checkpoints", "copies"} & set(notebook.parts):  # the latter are the built documentation's
                assert (tmp_path / notebook.relative_to(ROOT)).read_bytes() == notebook.read_bytes()
    changed, missing = tmp_path / first.new[0], tmp_path / first.new[1]
    changed.write_text("my solution")
    missing.unlink()
    second = materials.copy(tmp_path)
    assert (second.kept, second.new) == ([first.new[0]], [first.new[1]])
    assert changed.read_text() == "my solution"


@pytest.mark.slow
def test_students_get_no_solutions_and_every_check_and_game_works_without(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    materials.copy(tmp_path / "student")
    materials.copy(tmp_path / "teacher", solutions=True)
    held = [{file.name for file in (tmp_path / who).rglob("*.py")} for who in ("student", "teacher")]
    assert held[0] == {"checks.py"}
    assert held[1] >= {"reference.py", "second.py", "wrong.py"}
    monkeypatch.chdir(tmp_path / "student")
    game = game_of(load_lab(tmp_path / "student" / "labs", "07"))
    assert game.run(1, game.planted[0][1]), "the planted nodes are those of the installed package"


def test_a_lab_s_own_solution_is_recognised(tmp_path: Path) -> None:
    lab = load_lab(ROOT / "labs", "03")
    reference = lab.reference.read_text(encoding="utf-8")
    copied = f'"""By me."""\n# my own work\n{reference}'
    assert equal_solution(lab, [Cell(1, copied)]) == "reference"
    assert equal_solution(lab, [Cell(1, reference.replace("return", "return  0 or", 1))]) == ""


def test_the_command_names_what_it_kept(tmp_path: Path) -> None:
    (tmp_path / "labs").write_text("in the way")
    refused = CliRunner().invoke(main, ["materials", str(tmp_path)])
    assert refused.exit_code == 1
    assert "labs" in refused.output
    with pytest.raises(BadRequest, match="notebooks, labs"):
        materials.folder("films")


def test_a_lab_of_the_installed_package_is_opened_as_a_copy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An upgrade would delete what a student writes there."""
    package = tmp_path / "site-packages" / "gostore" / "_materials"
    shutil.copytree(ROOT / "labs" / "07_mutual_exclusion", package / "labs" / "07_mutual_exclusion")
    (package / "notebooks").mkdir()
    for module in ("gostore.common.system.materials", "gostore.lab.labs"):
        monkeypatch.setattr(f"{module}.folder", lambda kind: package / kind)
    opened: list[Path] = []

    def run(command: list[str], **options: object) -> subprocess.CompletedProcess[bytes]:
        opened.append(Path(command[-1]))
        return subprocess.CompletedProcess(command, 0)

    monkeypatch.setattr(subprocess, "run", run)
    (tmp_path / "home").mkdir()
    monkeypatch.chdir(tmp_path / "home")
    assert CliRunner().invoke(main, ["lab", "run", "07"]).exit_code == 0
    assert opened == [Path("gostore-materials/labs/07_mutual_exclusion/07_mutual_exclusion.ipynb")]
    opened[0].write_text("what the student wrote")
    assert CliRunner().invoke(main, ["lab", "run", "07"]).exit_code == 0
    assert opened[1].read_text() == "what the student wrote"


@pytest.mark.parametrize("notebook", sorted((ROOT / "notebooks").glob("*.ipynb")), ids=lambda path: path.stem)
def test_a_question_does_not_show_its_answer(notebook: Path) -> None:
    """The answer of ``gs.predict`` is in the source of its cell."""
    for cell in json.loads(notebook.read_text("utf-8"))["cells"]:
        if cell["cell_type"] == "code" and "gs.predict(" in "".join(cell["source"]):
            assert cell["metadata"]["jupyter"]["source_hidden"]


def test_the_outdated_files_of_an_older_folder_are_named_and_stay(tmp_path: Path) -> None:
    names = ("notebooks/08_transactions.ipynb", "notebooks/07_ring_and_gossip.ipynb", "docs/operations.md")
    for name in (*names, "notebooks/Untitled.ipynb"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text("my notes")
    output = CliRunner().invoke(main, ["materials", str(tmp_path)]).output
    lines = [line for line in output.splitlines() if "not part of this release" in line]
    assert [sum(str(tmp_path / name) in line for line in lines) for name in names] == [1, 1, 1]
    assert len(lines) == len(names)
    assert [line.rpartition(" ")[2] for line in lines if "is now" in line] == ["05_transactions.ipynb"]
    assert {(tmp_path / name).read_text() for name in names} == {"my notes"}


def test_a_users_file_among_the_tutorials_of_a_clone_is_no_successor(tmp_path, monkeypatch):
    for name in ("clone/notebooks/run.gsrec", "clone/labs/README.md", "clone/docs/README.md", "old/docs/operations.md"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    monkeypatch.setattr(materials, "PACKAGE_ROOT", tmp_path / "clone" / "gostore")
    assert materials.copy(tmp_path / "old").outdated == {Path("docs/operations.md"): None}
