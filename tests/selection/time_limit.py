"""A pytest plugin that ends a run after ``--minutes`` or at CI's deadline, without failing a correct test.

No test starts after the limit. A test that still runs ``GRACE_S`` later is stopped, and counts as left out. It fails
instead if the record shows that it should have finished long ago, because it then hangs.

A run without ``--minutes`` gets SIGINT from ``.ci/run`` at the time ``CI_DEADLINE``. The code under test may handle
that signal, or lose its child processes to it. A test that fails from then on therefore counts as left out too.
"""

import os
import time

import pytest

from tests.selection import record

GRACE_S = 30
HANG_FACTOR = 10
HANG_MARGIN_S = 60
"""A test hangs if it has run for so many times its recorded duration, plus the margin."""

STOPPED = "stopped at the time limit"


def pytest_addoption(parser):
    parser.addoption("--minutes", type=float, help="start no test after so many minutes, counted from pytest's start")


def pytest_configure(config):
    if config.option.minutes is not None:
        config.pluginmanager.register(TimeLimit(config), "time limit")
    elif deadline := os.environ.get("CI_DEADLINE"):
        config.pluginmanager.register(Interruption(float(deadline)), "interruption")


def was_stopped(report):
    return report.skipped and STOPPED in str(report.longrepr)


def mark_as_stopped(report, item):
    report.outcome = "skipped"
    report.longrepr = (str(item.path), 0, STOPPED)


class Interruption:
    """Ends the run as interrupted after the deadline, even if the signal has not reached pytest."""

    def __init__(self, deadline):
        self.now = time.time  # Tests replace the module's function.
        self.deadline = deadline

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item):
        report = yield
        if self.now() >= self.deadline:
            item.session.shouldstop = STOPPED
            if report.failed:
                mark_as_stopped(report, item)
        return report


class TimeLimit:
    """The hooks of ``--minutes``. Workers get the deadline from the controller, so it is a time of the wall clock."""

    def __init__(self, config):
        self.config = config
        self.now = time.time  # Tests replace the module's function.
        self.deadline = getattr(config, "workerinput", {}).get("deadline", self.now() + 60 * config.option.minutes)
        self.started = self.now()
        self.is_over = False
        self.collected = 0
        self.finished = set()
        self.stopped = set()

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node):
        node.workerinput["deadline"] = self.deadline

    @pytest.hookimpl(wrapper=True, tryfirst=True, specname="pytest_runtest_protocol")
    def pytest_runtest_protocol_with_timeout(self, item):
        self.started = self.now()
        self.is_over = self.is_over or self.started >= self.deadline
        marker = item.get_closest_marker("timeout")
        default_s = self.config.getoption("timeout") or self.config.getini("timeout") or "inf"
        own_s = float(marker.args[0] if marker and marker.args else default_s)
        left_s = self.deadline + GRACE_S - self.started
        if not self.is_over and left_s < own_s:
            item.add_marker(pytest.mark.timeout(left_s), append=False)
        return (yield)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self):
        return self.is_over or None

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item):
        report = yield
        if report.failed and self.now() >= self.deadline + GRACE_S and not self._hangs(item):
            mark_as_stopped(report, item)
        return report

    def pytest_runtest_logreport(self, report):
        (self.stopped if was_stopped(report) else self.finished).add(report.nodeid)

    def pytest_sessionfinish(self, session):
        self.collected = session.testscollected

    def pytest_terminal_summary(self, terminalreporter):
        not_started = self.collected - len(self.finished | self.stopped)
        if self.now() >= self.deadline and (not_started or self.stopped) and not self.config.option.collectonly:
            terminalreporter.line(f"time limit: {not_started} of {self.collected} tests did not start")
        for test in sorted(self.stopped):
            terminalreporter.line(f"time limit: stopped {test}")

    def _hangs(self, item):
        entry = record.Record.read(self.config.rootpath / record.FILE).tests.get(record.stable_name(item.nodeid))
        return entry is not None and self.now() - self.started > HANG_FACTOR * entry.wall_s + HANG_MARGIN_S
