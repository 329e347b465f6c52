"""Programs that use the import paths and names of a release keep working, and nothing in the repository needs them."""

import importlib
import pickle
import re
import runpy
import subprocess
import sys
from itertools import groupby
from pathlib import Path

import pytest

import gostore as gs
from gostore.compat import released_name
from gostore.compat.table import DEFINITIONS, EXPORTS, MERGED_MODULES, MOVED_MODULES
from gostore.core import hlc
from gostore.core.hlc import NodeHybridClock
from gostore.testbed.connect import connect
from gostore.usercode.capture.fingerprint import CodeFingerprint
from gostore.usercode.capture.from_object import policy_source

ROOT = Path(__file__).parents[2]
GENERATOR = runpy.run_path(str(ROOT / "tests" / "formats" / "write_table.py"))
OLD_MODULES = MOVED_MODULES | MERGED_MODULES


def run_python(*arguments):
    result = subprocess.run([sys.executable, *arguments], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.mark.slow
def test_the_table_is_up_to_date():
    text, missing = GENERATOR["generate"]({})
    assert missing == [], "see tests/formats/write_table.py"
    assert text == GENERATOR["TABLE"].read_text(encoding="utf-8"), "run python tests/formats/write_table.py"


def test_every_public_name_of_a_release_exists():
    public = GENERATOR["public_paths"]()
    assert {"gostore:explore", "gostore.lab.adversary", "gostore.check.models:REFUSED"} <= public
    for path, _, name in (entry.partition(":") for entry in public):
        exec(f"from {path} import {name}" if name else f"import {path}", {})


def test_every_moved_name_is_found_under_its_old_path():
    for old, new in (DEFINITIONS | EXPORTS).items():
        (path, _, name), (home, _, new_name) = old.partition(":"), new.partition(":")
        assert getattr(importlib.import_module(path), name) is vars(importlib.import_module(home))[new_name], old


class Importer:
    def __init__(self, me):
        pass

    def on_request(self, request):
        """Return the names that cannot be imported, or that differ from this node's own copy of their definition."""
        wrong = []
        for old, new in request.args[0].items():
            objects = []
            for path in (old, new):
                module, name = path.split(":")
                objects.append(getattr(__import__(module, fromlist=[name]), name, LookupError))
            if objects[0] is LookupError or objects[0] != objects[1]:
                wrong.append(old)
        return wrong


@pytest.mark.slow
def test_every_released_name_of_the_library_is_found_under_its_old_path_inside_a_node():
    present = GENERATOR["present_names"]()
    library = {module: names for module, names in present.items() if module.startswith("gostore.algorithms.")}
    existing = set().union(*library.values())
    paths = {
        f"{module}:{name.lstrip('+')}"
        for module, names in GENERATOR["released_names"]().items()
        for name in names
        if module.startswith("gostore.algorithms.") and (name in existing or f"{module}:{name}" in DEFINITIONS)
    }
    assert {"gostore.algorithms.pbft:Commit", "gostore.algorithms.value_checks:printed_length"} <= paths
    with gs.simulate(Importer, 1) as cluster:
        # One request for each module, because loading them all would exceed a callback's limit of CPU time.
        for _, of_module in groupby(sorted(paths), lambda path: path.partition(":")[0]):
            assert cluster.ask_sync("n1", "check", {path: DEFINITIONS.get(path, path) for path in of_module}) == []


def table_after(monkeypatch, change, moves=None):
    """Return the table and the missing paths of a tree whose modules and names were changed by ``change``."""
    present = GENERATOR["present_names"]()
    change(present)
    monkeypatch.setitem(GENERATOR["generate"].__globals__, "present_names", lambda: present)
    text, missing = GENERATOR["generate"](moves or {})
    exec(text, table := {})
    return table, missing


def test_only_internal_names_may_be_deleted(monkeypatch):
    def delete(present):
        del present["gostore.core.hlc"]
        present["gostore.check.models"].remove("REFUSED")

    table, missing = table_after(monkeypatch, delete)
    assert missing == ["gostore.check.models:REFUSED"]
    assert "gostore.core.stamps" not in table["MOVED_MODULES"]
    assert "gostore.core.stamps:NodeStamps" not in table["DEFINITIONS"]


def test_a_module_that_moves_again_keeps_both_paths_and_its_first_name(monkeypatch):
    def move(present):
        present["gostore.clocks"] = present.pop("gostore.core.hlc")

    table, missing = table_after(monkeypatch, move, {"gostore.core.hlc": "gostore.clocks"})
    assert missing == []
    assert table["MOVED_MODULES"]["gostore.core.stamps"] == "gostore.clocks"
    assert table["MERGED_MODULES"]["gostore.core.hlc"] == "gostore.clocks"
    first = [old for old, new in table["DEFINITIONS"].items() if new == "gostore.clocks:NodeHybridClock"]
    assert first == ["gostore.core.stamps:NodeStamps"]


@pytest.mark.slow_except(
    "program8", "from gostore import fence; from gostore.recover import examine, opened; assert fence.Fence"
)
@pytest.mark.parametrize(
    "program",
    [
        "import gostore.explore.deeds; assert gostore.explore.deeds.deed.__name__ == 'describe_step'",
        "from gostore.explore import deeds; from gostore.explore.diagnosis import step_text; assert deeds is step_text",
        "from gostore.comm.calls import Shelf, ReplyCache; assert Shelf is ReplyCache",
        "from gostore.comm.calls import *; assert Shelf is ReplyCache",
        "from gostore.viz.spacetime import *; assert callable(space_time)",
        "from gostore.explore.search import Search, subsumption_search as new; assert Search is new.Search",
        "import gostore.services.cls.swim as old, gostore.services.membership.swim as new; assert old is new",
        "import gostore as gs; assert gs.connected.connect is gs.connect; assert gs.lab.remote.RemoteProgram",
        "import gostore.comm.service, gostore.comm as c; assert callable(c.service) and type(c).__name__ == 'module'",
        "from gostore import fence; from gostore.recover import examine, opened; assert fence.Fence",
    ],
)
def test_each_form_of_import_works_in_a_new_process(program):
    run_python("-W", "error", "-c", program)


def test_every_moved_definition_is_hashed_under_its_released_name():
    released = GENERATOR["released_names"]()
    for new in DEFINITIONS.values():
        home, _, name = new.partition(":")
        module, first_name = released_name(home, name)
        assert first_name in released[module], new


def test_an_old_path_can_be_run_as_a_program():
    assert run_python("-m", "gostore.recovery.former") == "0 shards converted\n"


def test_an_old_pickle_loads():
    assert pickle.loads(b"cgostore.core.stamps\nNodeStamps\n.") is NodeHybridClock


def test_unknown_names_still_fail():
    with pytest.raises(ModuleNotFoundError, match="gostore.explore.nothing"):
        importlib.import_module("gostore.explore.nothing")
    with pytest.raises(AttributeError, match="'gostore.core.hlc' has no attribute 'nothing'"):
        _ = hlc.nothing


def test_a_program_with_present_paths_never_loads_the_table():
    program = """
import sys, gostore as gs, gostore.cli, gostore.launch.process_cluster, gostore.node
with gs.simulate(1) as cluster:
    cluster.fs.write_sync("/a", b"a")
without_table = ("gostore.compat.renames", "gostore.compat.log_members")
print([name for name in sys.modules if name.startswith("gostore.compat") and name not in without_table])
"""
    assert run_python("-c", program) == "['gostore.compat']\n"


def test_a_fingerprint_does_not_change_when_gostore_moves_what_the_user_imports():
    """Otherwise a sweep would compute all rows again. The digest is that of commit e26c4e0."""
    assert CodeFingerprint(connect, hlc, NodeHybridClock).digest == "8ae2f456b4c28ae2f456b4c2"


def test_generated_source_imports_what_nodes_of_the_last_release_have():
    class Clocked:
        def on_request(self, request):
            return [hlc.__name__, NodeHybridClock.__name__]

    source = policy_source(Clocked).source
    assert "import gostore.core.stamps as hlc\n" in source
    assert "from gostore.core.stamps import NodeStamps as NodeHybridClock\n" in source
    with gs.simulate(1, protocol=Clocked) as cluster:
        assert cluster.ask_sync("n1", "names") == ["gostore.core.hlc", "NodeHybridClock"]


def test_nothing_in_the_repository_uses_an_old_module_path():
    present = GENERATOR["present_names"]()
    old_path = re.compile(rf"\b({'|'.join(re.escape(old) for old in OLD_MODULES if old not in present)})\b")
    released = ("tests/compat/", "tests/formats/", "tests/usercode/released/", "gostore/compat/table.py")
    ignored = (*released, "docs/copies/")  # `make docs` may replace the copies while this test runs.
    files = [*ROOT.glob("*.md"), *ROOT.glob("*.toml")]
    for folder in ("gostore", "tests", "docs", "labs", "notebooks"):
        files += [file for file in (ROOT / folder).rglob("*") if file.suffix in (".py", ".md", ".ipynb", ".toml")]
    uses = [
        (file.name, match[0])
        for file in files
        if not file.relative_to(ROOT).as_posix().startswith(ignored) and ".ipynb_checkpoints" not in file.parts
        for match in old_path.finditer(file.read_text(encoding="utf-8"))
    ]
    assert uses == []
