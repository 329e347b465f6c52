"""Folders, assignments and seeds that use the names under which the labs were first released keep working."""

import shutil
from pathlib import Path

import pytest

import gostore as gs
from gostore.lab import find_labs, load_lab
from gostore.lab.grading.break_it import game_of
from gostore.lab.labs import labs_folder
from gostore.lab.lms.submission_folders import submissions_in
from gostore.lab.lms.submitter_identity import seed_of
from gostore.lab.stated_limits import solution_at_limits
from gostore.lab.submissions import extract_class_source
from gostore.system import materials

LABS = Path(__file__).parents[2] / "labs"
RELEASED = (
    "01_ring", "03_before", "04_rumours", "05_alive", "06_picture", "07_turns", "08_carts", "09_register",
    "10_difference", "11_all_or_nothing", "12_leader", "13_log", "14_liar", "15_snapshots",
)  # fmt: skip


@pytest.fixture
def old_copy(tmp_path):
    """Lab 07 as `gostore materials` of an earlier release has copied it, with a student's work."""
    lab = tmp_path / "labs" / "07_turns"
    shutil.copytree(LABS / "07_mutual_exclusion", lab, ignore=shutil.ignore_patterns(*materials.OF_TEACHER, "*.ipynb"))
    (lab / "07_turns.ipynb").write_text("my work")
    return lab


@pytest.mark.parametrize("name", RELEASED)
def test_a_released_name_opens_the_lab(name):
    number, words = name.split("_", 1)
    assert load_lab(LABS, name).number == load_lab(LABS, words).number == number


def test_an_old_copy_has_both_names_and_the_installed_solutions(old_copy, monkeypatch):
    for name in ("07", "07_turns", "07_mutual_exclusion", "mutual exclusion"):
        assert load_lab(old_copy.parent, name).folder == old_copy
    assert load_lab(old_copy.parent, "07").reference.samefile(LABS / "07_mutual_exclusion" / "reference.py")
    monkeypatch.chdir(old_copy)
    assert labs_folder() == old_copy.parent


def test_copying_the_materials_again_adds_no_second_folder(old_copy, tmp_path):
    assert materials.copy(tmp_path).kept == [Path("labs/07_turns/07_turns.ipynb")]
    assert [lab.name for lab in find_labs(old_copy.parent) if lab.number == "07"] == ["07_turns"]
    assert [file.read_text() for file in old_copy.glob("*.ipynb")] == ["my work"]


@pytest.mark.parametrize("is_copied_again", [False, True])
def test_installed_files_are_not_applied_to_another_reference(old_copy, tmp_path, is_copied_again):
    shutil.copy(LABS / "07_mutual_exclusion" / "second.py", old_copy / "reference.py")
    if is_copied_again:
        materials.copy(tmp_path, solutions=True)
    lab = load_lab(old_copy.parent, "07")
    assert solution_at_limits(lab) is None
    assert game_of(lab).excerpt(1) == game_of(load_lab(LABS, "07")).excerpt(1)


@pytest.mark.parametrize(("number", "nodes"), [("12", 3), ("13", 3), ("15", 3), ("16", 6)])
def test_a_reference_has_the_attributes_that_released_scripts_read(number, nodes):
    lab = load_lab(LABS, number)
    protocol = extract_class_source(lab.reference.read_text(encoding="utf-8"), lab.class_name)
    with gs.simulate(nodes, protocol=protocol, seed=1) as cluster:
        cluster.sleep_sync(2.0)
        node = cluster.instances()["n1"]
        assert node.leader in cluster.nodes
        if number == "12":
            assert [node.term, node.leader] == cluster.ask_sync("n1", "leader")


def test_an_old_copy_goes_before_a_new_one(old_copy):
    new = shutil.copytree(LABS / "07_mutual_exclusion", old_copy.with_name("07_mutual_exclusion"))
    assert load_lab(old_copy.parent, "07").folder == load_lab(old_copy.parent, "distributed lock").folder == old_copy
    assert load_lab(old_copy.parent, new.name).folder == new


def test_an_old_assignment_is_found_in_a_course(tmp_path):
    files = [tmp_path / "submitted" / "ada" / name / f"{name}.ipynb" for name in ("07_turns", "08_carts")]
    for file in files:
        file.parent.mkdir(parents=True)
        file.touch()
    (tmp_path / "gradebook.db").touch()
    assert submissions_in([tmp_path], "07_mutual_exclusion") == files[:1]


def test_individual_seeds_are_those_of_the_releases():
    assert seed_of(b"secret", "ada", "07_mutual_exclusion") == seed_of(b"secret", "ada", "07_turns") == 236979275
