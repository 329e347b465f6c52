"""What a user's pytest run shows: counterexamples line by line, their seed or token, and nodes that have failed."""

import re
import shutil
import subprocess
import sys
from importlib.metadata import distribution

from gostore.viz import nbval_plugin

TESTS = """
import gostore as gs

class Lock:
    def on_request(self, request):
        self.me.send(self.me.peers[0], request.kind)
        return True

    def on_message(self, sender, message):
        assert message != "poison", "poisoned"

def test_explore():
    assert gs.explore(Lock, 2, ask={"n1": ["enter"], "n2": ["enter"]}, check="lock")

def test_check():
    with gs.simulate(2, protocol=Lock, seed=41) as cluster:
        cluster.ask_sync("n1", "enter")
        cluster.ask_sync("n2", "enter")
    assert gs.check(cluster.history, "lock")

def test_failure():
    with gs.simulate(2, protocol=Lock) as cluster:
        cluster.ask_sync("n1", "poison")
        cluster.sleep_sync(1)

def test_expected_violation():
    assert not gs.explore(Lock, 2, ask={"n1": ["enter"], "n2": ["enter"]}, check="lock")
"""


def test_the_output_of_a_users_pytest_run(tmp_path, monkeypatch):
    (tmp_path / "test_lock.py").write_text(TESTS)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    command = [sys.executable, "-m", "pytest", "-q", "--tb=short"]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    assert "3 failed, 1 passed" in output
    assert "\\n" not in output
    assert len(re.findall(r"^E +(AssertionError: )?assert <.*both hold the lock", output, re.M)) == 2
    assert re.search(r"^ +1\. .*n\d.*\n.*(sends|answers) .*\n +2\. .*n\d", output, re.M)
    assert re.search(r"^Token for gs\.replay: gx1\.\S+$", output, re.M)
    assert re.search(r"^Seed: 41$", output, re.M)
    assert re.search(r"^E .*NodeFailureWarning: n2 failed in on_message .* poisoned", output, re.M)


SEARCHES = """
import pytest
import gostore as gs

class Echo:
    def on_request(self, request):
        return 1

async def stale(cluster):
    pytest.fail("a stale read")

async def no_error(cluster):
    with pytest.raises(KeyError):
        pass

def test_ignored():
    gs.search_faults(Echo, stale, nodes=1, seeds=1)

def test_printed():
    print(gs.search_faults(Echo, no_error, nodes=1, seeds=1))

def test_ignored_on_the_store():
    async def read(cluster):
        await cluster.db.create_container("c")
        pytest.fail("a stale read")

    gs.search_faults(1, read, db={"shards": 1}, seeds=1)

def test_caught():
    with pytest.raises(pytest.fail.Exception, match="stale"):
        gs.search_faults(Echo, stale, nodes=1, seeds=1)
"""


def test_pytest_fail_in_a_search_is_raised_with_the_report(tmp_path, monkeypatch):
    (tmp_path / "test_search.py").write_text(SEARCHES)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    command = [sys.executable, "-m", "pytest", "-v"]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    assert dict(re.findall(r"(?m)^test_search.py::test_(\w+) ([A-Z]+)", output)) == {
        **dict.fromkeys(["ignored", "printed", "ignored_on_the_store"], "FAILED"),
        "caught": "PASSED",
    }
    assert re.search(r'The line that fails:\n.*: pytest.fail\("a stale read"\)', output)


OTHER_PROJECT = """
import sys

def test_it(pytestconfig):
    assert pytestconfig.pluginmanager.has_plugin("gostore_nbval")
    assert "gostore" not in sys.modules
    import gostore
    assert "@pytest_ar" not in vars(gostore), "its assertions were rewritten"
"""


def test_other_projects_test_runs_neither_import_nor_rewrite_gostore(tmp_path):
    # Unlike an editable installation, a wheel lists the package's files, from which pytest takes those to rewrite.
    (metadata := tmp_path / "gostore-0.dist-info").mkdir()
    (metadata / "METADATA").write_text("Name: gostore\nVersion: 0\n")
    (metadata / "RECORD").write_text("gostore/__init__.py,,\n")
    (metadata / "entry_points.txt").write_text("[pytest11]\ngostore_nbval = gostore_nbval\n")
    shutil.copy(nbval_plugin.__file__, tmp_path / "gostore_nbval.py")
    (tmp_path / "test_other.py").write_text(OTHER_PROJECT)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:nbval"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    assert {plugin.value for plugin in distribution("gostore").entry_points.select(group="pytest11")} <= {
        "gostore_nbval"
    }


def test_nbval_ignores_addresses_and_the_paths_in_warnings():
    def compared(address, process, outcome="holds"):
        text = f"{{'n1': <protocol_Raft.Raft at {address}>}} {outcome}\n"
        text += f"/tmp/ipykernel_{process}/77.py:1: AssumptionWarning: overridden\n"
        for pattern, replacement in nbval_plugin.PATTERNS.items():
            text = re.sub(pattern, replacement, text)
        return text

    assert compared("0x7fe43a8b3390", 11) == compared("0x1C2A", 22)
    assert compared("0x1", 11) != compared("0x1", 11, "violated")
    assert "AssumptionWarning: overridden" in compared("0x1", 11)
