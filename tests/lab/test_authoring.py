"""A lecturer creates a lab, finds labs by name, and builds a wheel without solutions."""

import json
import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main
from gostore.core.errors import BadRequest, NotFound
from gostore.lab import find_labs, load_lab, prove
from gostore.lab.handout import skeleton

LABS = Path(__file__).parents[2] / "labs"


def run(*arguments):
    return CliRunner().invoke(main, ["lab", *map(str, arguments)])


@pytest.mark.parametrize("arguments", [["Acceptor", "--protocol"], ["--class", "Acceptor"]])
def test_a_new_lab_has_the_given_class_in_every_file(tmp_path, arguments):
    assert run("new", "30_mine", *arguments, "--labs", tmp_path).exit_code == 0
    lab = load_lab(tmp_path, "30")
    assert lab.class_name == "Acceptor"
    assert prove(lab, seeds=1).fine
    for name in ("README.md", "30_mine.ipynb", "reference.py", "second.py"):
        assert "Acceptor" in (lab.folder / name).read_text()


@pytest.mark.parametrize("name", ["", "two words", "class", "list", "1st", 'A"\nkind = "x'])
def test_a_name_that_no_class_can_have_creates_nothing(tmp_path, name):
    result = run("new", "30_mine", name, "--labs", tmp_path)
    assert result.exit_code != 0
    assert "Python identifier" in result.output
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("name", ["vector clocks", "Vector-Clock", " VECTOR  CLOCKS ", "vector", "03", 3, "before"])
def test_a_lab_is_found_by_its_standard_name(name):
    assert gs.lab(name, LABS).lab.name == "03_vector_clocks"


def test_an_unknown_or_ambiguous_name_is_explained():
    with pytest.raises(NotFound, match=r"did you mean 'Vector clocks' \(03_vector_clocks\)"):
        load_lab(LABS, "vektor cloks")
    with pytest.raises(NotFound, match=r"several labs.*13_raft_replication.*15_raft_compaction"):
        load_lab(LABS, "raft log")
    with pytest.raises(NotFound, match="there is no lab"):
        load_lab(LABS, "")


def test_a_teacher_s_lab_keeps_a_number_that_a_later_release_uses(tmp_path):
    for name in ("20_primary_backup", "20_mine"):
        skeleton(tmp_path / name, protocol=False)
    assert load_lab(tmp_path, "20").name == "20_mine"
    assert [lab.name for lab in find_labs(tmp_path)] == ["20_mine", "20_primary_backup"]


def test_a_handout_names_the_folder_in_which_students_open_the_lab(tmp_path, monkeypatch):
    skeleton(tmp_path / "teacher" / "30_mine", protocol=False)
    result = run("handout", "30", "--labs", tmp_path / "teacher", "--to", tmp_path / "students")
    assert gs.lab("30", tmp_path / "students").lab.name == "30_mine"
    monkeypatch.chdir(result.output.rpartition(": ")[0])
    assert gs.lab("30").lab.folder.samefile(tmp_path / "students" / "30_mine")


def test_a_lab_with_invalid_names_hides_no_other(tmp_path):
    skeleton(tmp_path / "30_set", protocol=False)
    settings = skeleton(tmp_path / "31_echo", protocol=True) / "lab.toml"
    settings.write_text(settings.read_text() + "names = [1]\n")
    assert load_lab(tmp_path, "a set").name == "30_set"
    with pytest.raises(BadRequest, match="names = a list of texts"):
        load_lab(tmp_path, "31")


@pytest.mark.slow
def test_the_wheel_for_students_installs_and_grades_without_solutions(tmp_path):
    own = skeleton(tmp_path / "mine" / "30_set", protocol=False)
    (own / "draft_solution.py").write_text((own / "reference.py").read_text())
    built = run("wheel", "--to", tmp_path, "--labs", own.parent, "--json")
    wheel = json.loads(built.stdout.splitlines()[-1])["file"]
    with zipfile.ZipFile(wheel) as archive:
        in_labs = {Path(name).name for name in archive.namelist() if "_materials/labs/" in name}
    assert {name for name in in_labs if not name.endswith(".ipynb")} == {
        "README.md", "diagram.svg", "lab.toml", "checks.py",
    }  # fmt: skip
    assert "exists" in run("wheel", "--to", tmp_path).output

    site = tmp_path / "site"
    install = ["install", "--quiet", "--no-index", "--no-deps", "--no-compile", "--target", site, wheel]
    subprocess.run([sys.executable, "-m", "pip", *install], check=True, timeout=500)

    def as_student(*arguments):
        command = [sys.executable, "-m", "gostore.cli", "lab", "grade", *map(str, arguments), "--seeds", "1"]
        environment = {**os.environ, "PYTHONPATH": str(site)}
        return subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)

    assert as_student("vector clocks", LABS / "03_vector_clocks" / "second.py").returncode == 0
    assert as_student("30", own / "reference.py").returncode == 0
    assert "has no solutions" in as_student("03", "--reference").stderr
    assert "has no solutions" in as_student("07", "--break-it", own / "reference.py").stderr
