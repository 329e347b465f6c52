"""Programs keep working if they use a lab's released folder, or send a built-in's subclass that has attributes."""

import json

import pytest
from click.testing import CliRunner
from gostore.materials import folder

import gostore as gs
from gostore.cli import main
from gostore.compat.lab_names import current_lab_path
from gostore.usercode.reference_loading import load_reference

LABS = folder("labs")


def test_a_released_path_leads_to_the_present_file_unless_it_exists(tmp_path):
    assert current_lab_path(LABS / "01_ring/01_ring.ipynb").name == "01_consistent_hashing.ipynb"
    assert current_lab_path(LABS / "01_ring/missing.py") == LABS / "01_ring/missing.py"
    for name in ("01_ring", "01_consistent_hashing"):
        (tmp_path / name).mkdir()
    assert current_lab_path(tmp_path / "01_ring") == tmp_path / "01_ring"


def test_a_class_is_loaded_from_a_released_folder(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    (tmp_path / "07_mutual_exclusion").mkdir()
    (tmp_path / "07_mutual_exclusion" / "moved_lock.py").write_text("class Lock: pass\n")
    assert load_reference(f"{tmp_path}/07_turns/moved_lock.py:Lock", "class", context="")[1].__name__ == "Lock"


@pytest.mark.slow
@pytest.mark.processes
def test_a_file_in_a_released_folder_is_graded():
    result = CliRunner().invoke(main, ["lab", "grade", "03", str(LABS / "03_before/reference.py"), "--json"])
    assert result.exit_code == 0, result.output
    grade = json.loads(result.stdout.splitlines()[-1])
    assert grade["points"] == grade["points_max"]


class Log(list):
    pass


class Sender:
    def on_request(self, request):
        log = Log([1])
        log.cached = 1
        return log


def test_a_subclass_with_attributes_arrives_with_a_warning():
    with pytest.warns(UserWarning, match="cached"), gs.simulate(Sender, 1) as cluster:
        assert cluster.ask_sync("n1", "read") == [1]
    with pytest.warns(UserWarning, match="cached"):
        assert gs.explore(Sender, 1, ask={"n1": ["read"]}, always=lambda nodes: None)
