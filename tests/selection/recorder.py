"""A pytest plugin that writes a journal of the functions that each test executes. ``make record`` uses it.

Each process appends to its own journal after every test, so an interrupted run loses nothing, and the next run leaves
out the tests that have passed. Work that several tests share is attributed to all of them:

- the import of a test module, to its tests;
- the setup of a fixture with a wider scope than a function, to the tests that use it;
- the work of a child process that outlives a test, such as a kernel, to the later tests of the file or of the fixture,
  because such a process reports each function only once.
"""

import json
import os
import sys
import time
from collections import defaultdict
from pathlib import Path

import pytest

from tests.selection import probe, record, source
from tests.selection.units import deselect, is_shared, shared_fixtures, units_of

_DONE = pytest.StashKey[set]()
"""The tests that had passed when the run began. A worker that replaces a crashed one must leave out the same tests."""


def pytest_addoption(parser):
    parser.addoption("--journals", type=Path, metavar="FOLDER", help="record the executed functions in this folder")
    parser.addoption("--unknown", action="store_true", help="record only the tests that the record does not have")


def pytest_configure(config):
    if not config.option.journals:
        return
    if probe.STARTUP_MODULE not in sys.modules:
        raise pytest.UsageError("This Python would not record child processes. Use make record, which sets one up.")
    config.option.journals.mkdir(parents=True, exist_ok=True)
    if hasattr(config, "workerinput"):
        config.stash[_DONE] = config.workerinput["recorded"]
    else:
        lines = record.read_journals(config.option.journals)
        outcomes = {line["test"]: line["passed"] for line in lines if "test" in line}
        config.stash[_DONE] = {test for test, passed in outcomes.items() if passed}
    is_controller = getattr(config.option, "dist", "no") != "no"
    if not is_controller:
        config.pluginmanager.register(Recorder(config))


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node):
    node.workerinput["recorded"] = node.config.stash[_DONE]


def pytest_sessionfinish(session):
    if session.config.option.journals and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        session.exitstatus = pytest.ExitCode.OK  # Everything was recorded already.


def _cpu_s():
    times = os.times()
    return time.process_time() + times.children_user + times.children_system


def _has_children():
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True


class Recorder:
    """The hooks of a process that runs tests."""

    def __init__(self, config):
        self.config = config
        self.folder = config.option.journals.absolute()
        self.commit = source.last_published_commit(config.rootpath)
        self.done = config.stash[_DONE]
        self.journal = self.folder / f"{time.time_ns()}-{os.getpid()}.jsonl"
        self.collected = defaultdict(list)
        self.of_module = defaultdict(set)
        self.of_fixture = defaultdict(set)
        self.of_children = set()
        self.of_test = set()
        self.outcomes = []
        self.probe = probe.Probe.create(config.rootpath)

    def pytest_unconfigure(self):
        self.probe.stop()
        os.remove(self.probe.path)

    def _append(self, **line):
        with self.journal.open("a", encoding="utf-8") as journal:
            journal.write(json.dumps({**line, "time": time.time()}) + "\n")

    def _take(self):
        own, of_children = self.probe.take()
        self.of_children |= of_children
        return own | of_children

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(self, collector):
        if not isinstance(collector, pytest.Module):
            return (yield)
        self._take()
        report = yield
        self.of_module[collector.path] |= self._take()
        return report

    def pytest_itemcollected(self, item):
        tests = self.collected[item.nodeid.partition("::")[0]]
        # No run would renew the entry of a test that has become a sweep, and CI counts changes from the oldest entry.
        if not item.get_closest_marker("sweep"):
            tests.append(record.stable_name(item.nodeid))

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        if not any("::" in argument for argument in config.args):  # Otherwise, files were collected in part.
            for file, tests in self.collected.items():
                self._append(file=file, tests=tests)
        known = record.Record.read(config.rootpath / record.FILE).tests if config.option.unknown else {}

        def is_done(item):
            return item.nodeid in self.done or record.stable_name(item.nodeid) in known

        deselect(config, items, [item for unit in units_of(items) if all(map(is_done, unit)) for item in unit])

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        if not is_shared(fixturedef):
            return (yield)
        self.of_test |= self._take()
        try:
            return (yield)
        finally:
            self.of_fixture[fixturedef] |= self._take()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self):
        report = yield
        self.outcomes.append(report.passed or hasattr(report, "wasxfail"))
        return report

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item, nextitem):
        self.outcomes = []
        self.of_test = set()
        self._take()
        cpu_s = _cpu_s()
        wall_s = time.monotonic()
        result = yield
        cpu_s = _cpu_s() - cpu_s
        wall_s = time.monotonic() - wall_s
        slots = self._take() | self.of_test | self.of_children | self.of_module[item.path]
        for fixture in shared_fixtures(item):
            self.of_fixture[fixture] |= self.of_children
            slots |= self.of_fixture[fixture]
        if self.of_children and (nextitem is None or nextitem.path != item.path or not _has_children()):
            self.of_children = set()
        if self.outcomes:  # A test that the time limit has left out has none.
            passed = all(self.outcomes)
            cost = {"cpu_s": round(cpu_s, 2), "wall_s": round(wall_s, 1)}
            self._append(test=item.nodeid, passed=passed, commit=self.commit, slots=record.pack_slots(slots), **cost)
        return result
