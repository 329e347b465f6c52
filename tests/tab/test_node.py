"""GoStore in Python for browsers, run by Node.js: the same runs, searches and marks as on a computer."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from itertools import groupby
from pathlib import Path

import pytest

from gostore.lab import grade, load_lab
from gostore.lab.known_bugs import mistakes_of
from gostore.lab.results import ON_A_COMPUTER

ROOT = Path(__file__).parents[2]
TOOLS = Path(sys.prefix) / "tab"
LIBRARIES = (
    "msgpack,xxhash,sortedcontainers,aiohttp,aiohappyeyeballs,aiosignal,attrs,frozenlist,idna,multidict,propcache,yarl"
    ",networkx,chardet"
)
LABS = ("03", "07", "08")


WORDS_DIFFER = (
    "01_consistent_hashing: built-in hash()",  # it is another in each process
    "01_consistent_hashing: a ring without nodes fails",  # Python 3.14 words the error otherwise
)
# With ALL_LABS=1: all labs with all their planted mistakes, which takes half an hour.
ALL = tuple(folder.name[:2] for folder in sorted((ROOT / "labs").glob("[0-9]*")))


def require_tools() -> None:
    if not (TOOLS / "wheels").is_dir() or not shutil.which("node"):
        assert not os.environ.get("REQUIRE_BROWSER"), "make installs what this needs where npm is installed"
        pytest.skip("Python for browsers is not installed: install npm, and run `make setup-npm`")


def lines(command: list[str]) -> dict[str, object]:
    answer = subprocess.run(command, capture_output=True, text=True, check=False, timeout=3000)
    assert answer.returncode == 0, answer.stderr[-3000:]
    return dict(json.loads(line) for line in answer.stdout.splitlines() if line.startswith("["))


@pytest.mark.slow
@pytest.mark.timeout(3600)
@pytest.mark.parametrize(("labs", "mistakes"), [(ALL, 1000) if os.environ.get("ALL_LABS") else (LABS, 2)])
def test_a_tab_answers_as_a_computer_does(labs: tuple[str, ...], mistakes: int) -> None:
    require_tools()
    script = Path(__file__).with_name("same.py")
    node = ["node", ROOT / "docs/tab/run.mjs", TOOLS, ROOT, LIBRARIES, script, "/gostore/labs"]
    tab = lines([*map(str, node), str(mistakes), *labs])
    computer = lines([sys.executable, str(script), str(ROOT / "labs"), str(mistakes), *labs])
    assert tab.pop("refused") == [
        "gs.launch needs a local installation, as a browser cannot start processes; use gs.simulate(...) here.",
        "gs.connect needs a local installation, as a browser cannot start processes.",
    ]
    assert tab.keys() == computer.keys()
    assert tab["echo, lossy"][:2] == tab["echo, synchronous"][:2] == [156, True]
    assert len(tab) > len(labs)
    elsewhere = 0
    for name, found in computer.items():
        mine = tab[name]
        for row, other in zip(mine, found, strict=True) if name[:2] in labs else ():
            if row[-1] == ON_A_COMPUTER:
                assert row[0] == other[0]
                row[:], elsewhere = other, elsewhere + 1
        if name in WORDS_DIFFER:
            mine, found = [row[:5] + row[6:] for row in mine], [row[:5] + row[6:] for row in found]
        assert mine == found, name
    assert elsewhere, "lab 07 has a check with real processes"


STORE_PROGRAM = """
import json
import gostore as gs

with gs.simulate(3) as cluster:
    cluster.fs.write_sync("/a", "text")
    print(json.dumps(["read", cluster.fs.read_sync("/a").decode()]))


class Mechanisms:
    def __init__(self, me, slot):
        self.slot = slot

    def suspects(self, peer, silent_s):
        return self.note(silent_s > 0.5)

    def targets(self, peers):
        return self.note(peers)

    def priority(self, copy):
        return self.note(copy.copies)

    def choose(self, replicas):
        return self.note(sorted(replicas))

    def note(self, answer):
        if self.slot:
            print(json.dumps([self.slot, "asked"]))
            self.slot = None
        return answer


policies = {slot: gs.role(Mechanisms, slot=slot) for slot in ("detector", "gossip", "repair", "reads")}
with gs.simulate(3, policies=policies, db={"shards": 1}) as cluster:
    cluster.db.create_container_sync("t")
    for number in range(4):
        cluster.fs.write_sync(f"/{number}", bytes([number]) * 10_000)
    cluster.add_node_sync()
    cluster.wait_settled_sync()
    cluster.db.get_sync("t", "k", default=None, consistency="one")
"""


def test_the_simulated_store_and_its_slots_work_in_a_tab(tmp_path: Path) -> None:
    """The store patches standard modules such as ssl, which differ in Python for browsers."""
    require_tools()
    script = tmp_path / "store.py"
    script.write_text(STORE_PROGRAM, encoding="utf-8")
    node = ["node", ROOT / "docs/tab/run.mjs", TOOLS, ROOT, LIBRARIES, script]
    asked = dict.fromkeys(("detector", "gossip", "repair", "reads"), "asked")
    assert lines(list(map(str, node))) == {"read": "text", **asked}


NOTEBOOK_RUNNER = """
import json, sys
from IPython.core.interactiveshell import InteractiveShell

shell = InteractiveShell.instance()
for number, cell in enumerate(json.load(open(sys.argv[1]))["cells"]):
    if cell["cell_type"] == "code":
        shell.run_cell("".join(cell["source"]), store_history=True).raise_error()
        print(json.dumps([number, getattr(shell.user_ns.get("found"), "outcome", "")]))
"""


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_the_three_calls_of_notebook_21_work_in_a_tab(tmp_path: Path) -> None:
    require_tools()
    script = tmp_path / "runner.py"
    script.write_text(NOTEBOOK_RUNNER, encoding="utf-8")
    libraries = ",".join(wheel.name.partition("-")[0] for wheel in (TOOLS / "wheels").iterdir())
    node = ["node", ROOT / "docs/tab/run.mjs", TOOLS, ROOT, libraries, script]
    outcomes = lines([*map(str, node), "/gostore/notebooks/21_watch_run_find_bugs.ipynb"])
    assert [outcome for outcome, _ in groupby(outcomes.values())] == ["", "violated", "inconclusive"]


def test_an_error_has_the_same_line_where_there_are_no_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    lab = load_lab(ROOT / "labs", "08")
    text = lab.reference.read_text(encoding="utf-8")
    wrong = next(mistake for mistake in mistakes_of(lab) if mistake.name == "what isn't there cannot be removed")
    found = []
    for in_tab in (True, False):
        monkeypatch.setattr("gostore.lab.class_under_test.IN_TAB", in_tab)
        found.append(grade(lab, wrong.applied_to(text), seeds=1, only=[wrong.check]).checks[0].message)
    assert found[0] == found[1]
    assert "line 19: del self.dots[item]" in found[0]
