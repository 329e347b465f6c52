"""A pytest plugin that fails a run in which a test is left out or unexpectedly skipped. ``STRICT=1`` loads it."""

from pathlib import Path

import pytest

EXPECTED_SKIPS = (
    "network namespaces need root on Linux",
    "network namespaces are not allowed here",
    "only root can become somebody else",
    "in this container, root may not move the process of another user",
    "each node imports its own code",  # a test of the zygote, with nodes that are spawned
    "this file system has no generations",
    "only benchmarks install the extra peers",  # One of its packages has no wheel.
    "CI installs SeaweedFS only where it finds micromamba",  # Debian has no package. Only a slow test needs it.
    "CI installs no SSH server",  # Its package would start a service. Only a slow test needs it.
    "this copy of the repository lacks the release's commit",
)
"""The reasons for a skip that CI cannot remove by installing a package."""

NIGHTLY_MARKERS = ("slow", "sweep", "platforms")


def pytest_addoption(parser):
    parser.addoption("--already-run", type=Path, metavar="LIST", help="deselect the files and tests in this list")


def pytest_configure(config):
    config.pluginmanager.register(FinishedTests())


def _is_listed(item, names):
    """Compare whole names. pytest's ``--deselect`` would also drop each test whose name only begins with one."""
    file = item.nodeid.partition("::")[0]
    function = item.nodeid.partition("[")[0]
    return not names.isdisjoint((file, function, item.nodeid))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_collection_modifyitems(config, items):
    if config.option.already_run:
        names = set(config.option.already_run.read_text("utf-8").split())
        config.hook.pytest_deselected(items=[item for item in items if _is_listed(item, names)])
        items[:] = [item for item in items if not _is_listed(item, names)]
    due = {item.nodeid for item in items if not any(map(item.get_closest_marker, NIGHTLY_MARKERS))}
    yield
    left_out = sorted(due - {item.nodeid for item in items})
    if left_out and config.option.markexpr not in NIGHTLY_MARKERS:
        message = f"{len(left_out)} tests were deselected although they are not slow, such as {left_out[0]}"
        config.hook.pytest_collectreport(report=pytest.CollectReport(left_out[0], "failed", message, []))


def _fail_unexpected_skip(report):
    if report.skipped and not hasattr(report, "wasxfail"):
        reason = report.longrepr[2]
        if not any(expected in reason for expected in EXPECTED_SKIPS):
            report.outcome = "failed"
            report.longrepr = f"{reason}. Install what the test needs, or add the reason to EXPECTED_SKIPS."
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport():
    return _fail_unexpected_skip((yield))


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_make_collect_report():
    return _fail_unexpected_skip((yield))


class FinishedTests:
    """Counts the tests that have run, and fails a session that reports success before all of them have."""

    def __init__(self):
        self.count = 0

    def pytest_runtest_logfinish(self):
        self.count += 1

    def pytest_sessionfinish(self, session):
        is_worker = hasattr(session.config, "workerinput")  # Only xdist's controller sees all reports.
        missing = session.testscollected - self.count
        if missing > 0 and not is_worker and session.exitstatus == pytest.ExitCode.OK:
            session.config.get_terminal_writer().line(f"\n{missing} of {session.testscollected} tests did not run")
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
