"""A pytest plugin that runs the tests of what has changed, in the order of :mod:`.ranking`, and says what is left.

The process that pytest starts reads the changes. Each xdist worker ranks the tests that it has collected, and writes
the same *plan* to a file, from which the first process learns the units to hand out and the tests to account for.
"""

import json
import math
import os
import pickle
import tempfile
from collections import Counter
from pathlib import Path
from typing import NamedTuple

import pytest
from xdist.scheduler import LoadScopeScheduling

from tests.selection import ranking, record, source, time_limit
from tests.selection.changes import History
from tests.selection.ranking import Reason
from tests.selection.units import deselect, units_of

LEFT_FILE = Path("build/tests-left.txt")
FILES_SHOWN = 5
DESCRIPTIONS = {
    Reason.AFFECTED: "affected by the changes",
    Reason.RELATED: "related to the changed files",
    Reason.UNKNOWN: "unknown to the record",
}


def pytest_addoption(parser):
    parser.addoption(
        "--since",
        metavar="COMMIT",
        help="run the tests of the changes since a commit, since the 'branch' began, or since the 'record' was made",
    )
    parser.addoption("--changed", action="append", metavar="FILE", help="run the tests of everything in this file")


def pytest_configure(config):
    if config.option.since and config.option.changed:
        raise pytest.UsageError("Give either --since or --changed.")
    if config.option.since or config.option.changed:
        config.pluginmanager.register(Choice(config))


class Scope(NamedTuple):
    """The changes to test, and the age of the oldest one that matters to the tests that were recorded at a commit."""

    changes: list
    age_by_commit: dict
    default_age: float
    description: str

    def age_of(self, entry):
        return self.age_by_commit.get(entry.commit, self.default_age) if entry else self.default_age


def _scope_of_files(history, names):
    files = [Path(name).resolve() for name in names]
    for file in files:
        if not file.is_file() or not file.is_relative_to(history.root):
            raise pytest.UsageError(f"--changed needs a file in {history.root}, got {file}")
    paths = [file.relative_to(history.root).as_posix() for file in files]
    return Scope([history.change_of_whole_files(paths)], {}, 0, "the list that was given")


def scope_since_record(history, known):
    ages = {entry.commit: history.age_of(entry.commit) for entry in known.tests.values()}
    present = [age for age in ages.values() if age < math.inf]
    oldest = max(ages.values(), default=math.inf)
    description = f"the {max(present, default=0)} commits since the record"
    if oldest == math.inf:
        description = "all commits of this clone, because it lacks a commit of the record"
    changes = history.changes([*present, min(oldest, len(history.commits))])
    return Scope(changes, ages, oldest, description)


def _scope_since(history, base):
    if not history.commits:
        raise pytest.UsageError("This folder has no git history. Name the changed files: make check FILES='a.py b.py'")
    age = history.age_of(source.last_published_commit(history.root) if base == "branch" else base)
    if age == math.inf:
        raise pytest.UsageError(f"This clone has no commit {base!r}. Fetch it, or name another one.")
    if base == "branch" and age == 0 and not history.paths_since(0):
        age = 1  # Nothing differs from the main branch, so the last commit is the change.
    return Scope(history.changes([age]), {}, age, f"uncommitted changes and the last {age} commits")


def find_scope(config, known):
    history = History(config.rootpath)
    if config.option.changed:
        return _scope_of_files(history, config.option.changed)
    if config.option.since == "record":
        return scope_since_record(history, known)
    return _scope_since(history, config.option.since)


class PlannedScheduling(LoadScopeScheduling):
    """Hands the units of the plan to the workers, in order."""

    def __init__(self, config, log, read_plan):
        super().__init__(config, log)
        self.read_plan = read_plan
        self.plan = None

    def _split_scope(self, nodeid):
        self.plan = self.plan or self.read_plan()
        return self.plan[nodeid]["unit"]

    def mark_test_complete(self, node, item_index, duration=0):
        super().mark_test_complete(node, item_index, duration)
        # xdist would count the tests of all finished units again after each test.
        unit = self._split_scope(self.registered_collections[node][item_index])
        if all(self.assigned_work[node][unit].values()):
            del self.assigned_work[node][unit]


class Choice:
    """The hooks of ``--since`` and ``--changed``."""

    def __init__(self, config):
        self.config = config
        try:
            self.known = record.Record.read(config.rootpath / record.FILE)
        except ValueError as error:
            raise pytest.UsageError(str(error)) from None
        self.finished = set()
        self.stopped = set()
        if hasattr(config, "workerinput"):
            self.scope, self.plan_file = pickle.loads(config.workerinput["choice"])
        else:
            folder = tempfile.TemporaryDirectory(prefix="plan")
            config.add_cleanup(folder.cleanup)
            self.scope = find_scope(config, self.known)
            self.plan_file = Path(folder.name, "plan.json")
            config.option.loadscopereorder = False

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node):
        node.workerinput["choice"] = pickle.dumps((self.scope, self.plan_file))

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_make_scheduler(self, config, log):
        return PlannedScheduling(config, log, self._read_plan)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_collection_modifyitems(self, config, items):
        yield
        tests = {item.nodeid: item.get_closest_marker("slow") is not None for item in items}
        ranks = ranking.rank_tests(tests, self.scope.changes, self.known, self.scope.age_of)
        costs = {
            test: ranking.cost_of(self.known.tests.get(record.stable_name(test)), is_slow)
            for test, is_slow in tests.items()
        }
        chosen = []
        for unit in units_of(items):
            if found := [(ranks[item.nodeid], item.nodeid) for item in unit if item.nodeid in ranks]:
                rank, test = min(found)
                share = sum(costs[item.nodeid] for item in unit) / costs[test]
                chosen.append((rank._replace(weighted_cost_s=rank.weighted_cost_s * share), unit))
        chosen.sort(key=lambda pair: pair[0])
        plan = {
            item.nodeid: {"unit": unit[0].nodeid, "reason": rank.reason, "cost_s": costs[item.nodeid]}
            for rank, unit in chosen
            for item in unit
        }
        deselect(config, items, [item for item in items if item.nodeid not in plan])
        items[:] = [item for _, unit in chosen for item in unit]
        unfinished = self.plan_file.with_suffix(f".{os.getpid()}")
        unfinished.write_text(json.dumps(plan), encoding="utf-8")
        unfinished.replace(self.plan_file)

    def _read_plan(self):
        return json.loads(self.plan_file.read_text("utf-8")) if self.plan_file.exists() else {}

    def pytest_runtest_logreport(self, report):
        if time_limit.was_stopped(report):
            self.stopped.add(report.nodeid)
        elif report.when == "call" or not report.passed:
            self.finished.add(report.nodeid)

    def pytest_sessionfinish(self, session):
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK

    def pytest_terminal_summary(self, terminalreporter):
        if hasattr(self.config, "workerinput") or not self.plan_file.exists():
            return
        plan = self._read_plan()
        left = [test for test in plan if test not in self.finished or test in self.stopped]
        paths = {path for change in self.scope.changes for path in change.paths}
        terminalreporter.section("tests of the changes")
        terminalreporter.line(f"changed files: {len(paths)}, in {self.scope.description}")
        for reason, description in DESCRIPTIONS.items():
            count = sum(facts["reason"] == reason for facts in plan.values())
            costs = [plan[test]["cost_s"] for test in left if plan[test]["reason"] == reason]
            rest = f"; {len(costs)} are left, about {math.ceil(sum(costs) / 60)} CPU minutes" if costs else ""
            terminalreporter.line(f"{description}: {count - len(costs)} of {count} ran{rest}")
        files = Counter(test.partition("::")[0] for test in left if plan[test]["reason"] == Reason.AFFECTED)
        for file, count in files.most_common(FILES_SHOWN):
            terminalreporter.line(f"{count:6} affected tests are left in {file}")
        left_file = self.config.rootpath / LEFT_FILE
        left_file.parent.mkdir(exist_ok=True)
        left_file.write_text("".join(f"{test}\n" for test in left), encoding="utf-8")
        if left:
            terminalreporter.line(f"{LEFT_FILE} lists the tests that are left, in order.")
