"""A pytest plugin with which CI accounts for every test.

``--ledger FILE`` leaves out the tests that have passed according to that file, appends the outcomes of the others, and
fails a test that is skipped unexpectedly. With ``--collect-only``, the ledger is compared with all tests instead.
"""

from collections import Counter
from pathlib import Path

import pytest

from tests.selection import time_limit
from tests.selection.units import deselect, units_of

EXPECTED_SKIPS = (
    "network namespaces need root on Linux",
    "network namespaces are not allowed here",
    "only root can become somebody else",
    "in this container, root may not move the process of another user",
    "each node imports its own code",  # a test of the zygote, with nodes that are spawned
    "this file system has no generations",
    "recording needs Python 3.13",  # the stage pythons runs that test
)
"""The reasons for a skip that CI cannot remove by installing a package."""


def pytest_addoption(parser):
    parser.addoption("--ledger", type=Path, metavar="FILE", help="record outcomes here, and fail unexpected skips")


def pytest_configure(config):
    if config.option.ledger:
        config.pluginmanager.register(Ledger(config))


def read_ledger(file):
    """Map each recorded test to its latest outcome. A stop, such as one in the teardown, replaces no failure."""
    lines = file.read_text("utf-8").splitlines() if file.exists() else []
    outcomes = {}
    for line in lines:
        outcome, _, test = line.partition(" ")
        if outcome != "stopped" or outcomes.get(test) != "failed":
            outcomes[test] = outcome
    return outcomes


def fail_unexpected_skip(report):
    if report.skipped and not hasattr(report, "wasxfail") and not time_limit.was_stopped(report):
        reason = report.longrepr[2]
        if not any(expected in reason for expected in EXPECTED_SKIPS):
            report.outcome = "failed"
            report.longrepr = f"{reason}. Install what the test needs, or add the reason to EXPECTED_SKIPS."
    return report


class Ledger:
    """The hooks of ``--ledger``."""

    def __init__(self, config):
        self.config = config
        self.file = config.option.ledger.absolute()
        passed = {test for test, outcome in read_ledger(self.file).items() if outcome == "passed"}
        self.passed = getattr(config, "workerinput", {}).get("passed", passed)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        if not config.option.collectonly:
            passed = [unit for unit in units_of(items) if all(item.nodeid in self.passed for item in unit)]
            deselect(config, items, [item for unit in passed for item in unit])

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node):
        node.workerinput["passed"] = self.passed  # Another stage may append while the workers start.

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self):
        return fail_unexpected_skip((yield))

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_make_collect_report(self):
        return fail_unexpected_skip((yield))

    def pytest_runtest_logreport(self, report):
        is_worker = hasattr(self.config, "workerinput")  # xdist passes a worker's reports on to the controller
        if not is_worker and (report.when == "call" or not report.passed):
            outcome = "stopped" if time_limit.was_stopped(report) else report.outcome
            with self.file.open("a", encoding="utf-8") as ledger:
                ledger.write(f"{outcome} {report.nodeid}\n")

    def pytest_sessionfinish(self, session):
        if self.passed and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK
        if self.config.option.collectonly:
            self.file.with_suffix(".summary").write_text(self.summary(session.items), encoding="utf-8")

    def summary(self, items):
        outcomes = read_ledger(self.file)
        counts = Counter(outcomes.get(item.nodeid, "left out") for item in items)
        return (
            f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped\n"
            f"{counts['left out'] + counts['stopped']} of {len(items)} tests were left out\n"
        )
