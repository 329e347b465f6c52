"""Each kind of change chooses the tests that could notice it, in a useful order."""

import math

import pytest

from tests.selection.changes import History
from tests.selection.ranking import Reason, rank_tests
from tests.selection.records import record_of

VOTES = "gostore/consensus/votes.py"
USER = "gostore/sim/user.py"
HELPER = "tests/support/helper.py"
FILES = {
    VOTES: '''
import functools
from math import floor

LIMIT = 3
DOUBLE = 2 * LIMIT

def quorum(count):
    """Return the size of a majority."""
    return floor(count / 2) + 1  # a comment

def bound():
    return DOUBLE

@functools.cache
def table():
    return [1]

def never_recorded():
    return 7

class Voter:
    patience = 1

    def vote(self):
        return True
''',
    USER: "from gostore.consensus.votes import LIMIT, table\ndef limit(): return LIMIT\ndef look(): return table()\n",
    HELPER: "def build(): return 1\n",
    "tests/consensus/conftest.py": "def pytest_configure(): return 1\n",
    "tests/consensus/sample.txt": "1",
    "tests/sim/test_user.py": "CASES = [1]\n@cases(CASES)\ndef test_limit(): pass\ndef test_look(): return 1\n",
    "labs/07_mutex/README.md": "1",
    "docs/start/labs.md": "1",
    "pyproject.toml": "version = 1\n[tool.ruff]\nline-length = 80",
}
TESTS = {
    "tests/consensus/test_a.py::test_quorum": (2, [f"{VOTES}::quorum"]),
    "tests/consensus/test_a.py::test_bound": (1, [f"{VOTES}::bound", f"{HELPER}::build"]),
    "tests/consensus/test_a.py::test_table": (1, [f"{VOTES}::table"]),
    "tests/sim/test_b.py::test_vote": (1, [f"{VOTES}::Voter.vote"]),
    "tests/sim/test_user.py::test_limit": (1, [f"{USER}::limit", "tests/sim/test_user.py::test_limit"]),
    "tests/sim/test_user.py::test_look": (1, [f"{USER}::look", "tests/sim/test_user.py::test_look"]),
    "tests/lab/test_labs.py::test_lab[07-2]": (1, []),
    "tests/lab/test_labs.py::test_other_lab[17_raft]": (1, []),
    "tests/project/test_docs.py::test_page[docs/start/labs.md]": (1, []),
    "tests/project/test_docs.py::test_other_page[docs/start/tab.md]": (1, []),
}


def short(test):
    return test.partition("::test_")[2].partition("[")[0]


def ranked(repository, tests=TESTS, unknown=(), age=0):
    changes = History(repository.root).changes([age])
    ranks = rank_tests(dict.fromkeys([*tests, *unknown], False), changes, record_of(tests), lambda _: age)
    return {short(test): ranks[test].reason for test in sorted(ranks, key=ranks.get)}


@pytest.fixture
def project(repository):
    repository.write(FILES)
    repository.commit()
    return repository


@pytest.mark.parametrize(
    ("path", "old", "new", "affected"),
    [
        (VOTES, "+ 1", "+ 2", "quorum"),
        (VOTES, "a comment", "another comment", ""),
        (VOTES, "a majority", "a quorum", ""),
        (VOTES, "def quorum", "def majority", "quorum"),
        (VOTES, "def vote(self):\n        return True", "", "vote"),
        (VOTES, "LIMIT = 3", "LIMIT = 4", "bound limit"),
        (VOTES, "from math import floor", "from math import ceil as floor", "quorum"),
        (VOTES, "patience = 1", "patience = 2", "vote"),
        (VOTES, "class Voter:", "class Voter(Base):", "vote"),
        (VOTES, "patience = 1", "patience = 1\n    def __eq__(self, other): ...", "vote"),
        (VOTES, "return [1]", "return [2]", "table look"),
        (VOTES, "return 7", "return 8", "quorum bound table vote"),
        (VOTES, "LIMIT = 3", "LIMIT = 3\nregister()", "quorum bound table vote limit look"),
        (VOTES, "LIMIT = 3", "LIMIT = (", "quorum bound table vote limit look"),
        (HELPER, "1", "2", "bound"),
        ("tests/sim/test_user.py", "return 1", "return 2", "look"),
        ("tests/sim/test_user.py", "[1]", "[2]", "limit"),
        ("tests/consensus/conftest.py", "1", "2", "quorum bound table"),
        ("tests/consensus/sample.txt", "1", "2", "quorum bound table"),
        ("labs/07_mutex/README.md", "1", "2", "lab"),
        ("docs/start/labs.md", "1", "2", "page"),
        ("pyproject.toml", "80", "90", ""),
        ("pyproject.toml", "1", "2", " ".join(map(short, TESTS))),
    ],
)
def test_a_change_affects_the_tests_that_can_notice_it(project, path, old, new, affected):
    project.replace(path, old, new)
    reasons = ranked(project)
    assert {test for test in reasons if reasons[test] == Reason.AFFECTED} == set(affected.split())


def test_a_deleted_module_affects_its_tests_and_those_of_its_importers(project):
    (project.root / VOTES).unlink()
    assert set(ranked(project)) == {"quorum", "bound", "table", "vote", "limit", "look"}


def test_each_file_of_a_very_large_change_counts_as_changed_entirely(project, monkeypatch):
    monkeypatch.setattr("tests.selection.changes.COMPARED_FILES_MAX", 0)
    project.replace(VOTES, "+ 1", "+ 2")
    assert ranked(project) == dict.fromkeys(["bound", "table", "quorum", "vote"], Reason.AFFECTED)


def test_an_untracked_module_affects_the_tests_of_its_package(project):
    project.write({"gostore/consensus/fresh.py": "def fresh(): pass"})
    assert ranked(project) == dict.fromkeys(["bound", "table", "quorum"], Reason.AFFECTED)


def test_affected_tests_precede_related_ones_and_no_unknown_test_is_skipped(project):
    project.replace(VOTES, "+ 1", "+ 2")
    unknown = ["tests/sim/test_b.py::test_far", "tests/consensus/test_a.py::test_near"]
    assert list(ranked(project, unknown=unknown).items()) == [
        ("near", Reason.AFFECTED),
        ("quorum", Reason.AFFECTED),
        ("bound", Reason.RELATED),
        ("table", Reason.RELATED),
        ("far", Reason.UNKNOWN),
    ]


def test_cheap_tests_and_those_of_the_package_come_first(project):
    project.replace(VOTES, "+ 1", "+ 2")
    costs = {"sim/test_b.py::test_far": 1, "consensus/test_a.py::test_dear": 99, "consensus/test_a.py::test_near": 2}
    tests = {f"tests/{test}": (cpu_s, [f"{VOTES}::quorum"]) for test, cpu_s in costs.items()}
    assert list(ranked(project, tests)) == ["near", "far", "dear"]


@pytest.mark.parametrize("commits_between", [0, 12])
def test_the_newest_change_comes_first(project, commits_between):
    project.replace(HELPER, "1", "2")
    for _ in range(commits_between + 1):
        project.commit()
    project.replace(VOTES, "+ 1", "+ 2")
    project.commit()
    assert list(ranked(project, age=commits_between + 2))[:2] == ["quorum", "bound"]


def test_an_absent_commit_is_infinitely_old(project):
    first = project.git("rev-parse", "HEAD")
    project.commit()
    history = History(project.root)
    assert [history.age_of(commit) for commit in ("HEAD", first, "1" * 40, None)] == [0, 1, math.inf, math.inf]


def test_a_constant_of_a_test_helper_affects_only_modules_that_name_its_folder(project):
    use = "def limit(): return LIMIT  # of the helper\n"
    importing = "tests/sim/importing.py"
    project.write({HELPER: "LIMIT = 1\n", USER: use, importing: f"from tests.support.helper import LIMIT\n{use}"})
    project.commit()
    project.replace(HELPER, "1", "2")
    [change] = History(project.root).changes([0])
    assert change.functions == {f"{importing}::limit"}
