"""A pytest plugin that records each test's outcome and cost, and leaves out the tests that have already passed.

``make slow`` and ``make test-rest`` load it, and ``make costs`` prints their failures and their most expensive tests.

The file has one line of JSON for each finished test, and a test's last line counts. Only pytest's main process writes
it, after each test, so a run that is killed loses only the tests that were running. A result counts only for the source
with which it was obtained, unless ``--keep-results`` is given.
"""

import contextlib
import hashlib
import json
import sys
import time
from collections import Counter
from importlib import metadata
from pathlib import Path

import psutil
import pytest

SOURCE = ("gostore/**/*", "tests/**/*", "docs/**/*", "labs/**/*", "notebooks/**/*", ".ci/*", "*.md", "*.toml", "*.py")
"""The files on which the outcome of a test may depend."""

CACHES = {"__pycache__", ".ipynb_checkpoints"}
FUNCTIONS_SHOWN = 30
CHILDREN_AFTER_S = 0.1
"""Listing the descendant processes costs milliseconds, so it is done only after a test that has taken this long."""


def pytest_addoption(parser):
    parser.addoption("--resume", type=Path, metavar="FILE", required=True, help="the file of the results")
    parser.addoption("--keep-results", action="store_true", help="also leave out what has passed with another source")


def pytest_configure(config):
    config.pluginmanager.register(CpuMeter())
    if hasattr(config, "workerinput"):
        config.pluginmanager.register(Selection(config.workerinput["passed"], config.workeroutput))
    else:
        config.pluginmanager.register(recorder := Recorder(config))
        config.pluginmanager.register(Selection(recorder.passed, recorder.counts))


def source_version(root):
    packages = sorted(f"{package.name} {package.version}" for package in metadata.distributions())
    digest = hashlib.sha256(repr((sys.version, packages)).encode())
    for path in sorted(path for pattern in SOURCE for path in root.glob(pattern)):
        if path.is_file() and CACHES.isdisjoint(path.parts):
            digest.update(path.relative_to(root).as_posix().encode() + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()[:12]


def read_results(path):
    """Return the last result of each test. A line that a kill has cut off is ignored, so that its test runs again."""
    lines = path.read_text("utf-8").splitlines() if path.exists() else []
    results = {}
    for line in lines:
        try:
            result = json.loads(line)
        except ValueError:
            continue
        results[result["test"]] = result
    return results


def cpu_of_descendants_s():
    """Return the CPU time of the running descendants, and of the ended ones that some process has waited for."""
    me = psutil.Process()
    total_s = me.cpu_times().children_user + me.cpu_times().children_system
    for process in me.children(recursive=True):
        with contextlib.suppress(psutil.NoSuchProcess, psutil.AccessDenied):
            times = process.cpu_times()
            total_s += times.user + times.system + times.children_user + times.children_system
    return total_s


class CpuMeter:
    """Adds a test's CPU time to its last report, in the process that runs it. A shared fixture counts for one test."""

    def __init__(self):
        self.descendants_s = cpu_of_descendants_s()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self):
        self.began_s, self.own_s = time.monotonic(), time.process_time()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, call):
        report = yield
        if call.when == "teardown":
            report.cpu_s = time.process_time() - self.own_s
            if time.monotonic() - self.began_s > CHILDREN_AFTER_S:
                before_s, self.descendants_s = self.descendants_s, cpu_of_descendants_s()
                report.cpu_s += max(self.descendants_s - before_s, 0)  # An orphan takes its time with it.
        return report


class Selection:
    """Deselects the tests in ``passed``, and counts them. It maps each to whether it has passed with this source."""

    def __init__(self, passed, counts):
        self.passed, self.counts = passed, counts

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config, items):
        done = [item for item in items if item.nodeid in self.passed]
        items[:] = [item for item in items if item.nodeid not in self.passed]
        config.hook.pytest_deselected(items=done)
        self.counts["resumed"] = len(done), sum(not self.passed[item.nodeid] for item in done)


class Recorder:
    """Appends the results to the file, in the main process."""

    def __init__(self, config):
        self.path = config.option.resume.resolve()  # A test may change the working directory.
        self.source = source_version(config.rootpath)
        self.passed = {
            test: result["source"] == self.source
            for test, result in read_results(self.path).items()
            if result["outcome"] == "passed" and (config.option.keep_results or result["source"] == self.source)
        }
        self.counts = {"resumed": (0, 0)}
        self.running = {}
        self.path.parent.mkdir(parents=True, exist_ok=True)
        if self.path.exists() and not self.path.read_bytes().endswith(b"\n"):
            self._append("")  # This ends a line that was cut off.

    def _append(self, line):
        with self.path.open("a", encoding="utf-8") as file:
            print(line, file=file)

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node):
        """All workers must collect the same tests, also one that replaces a crashed one, so none reads the file."""
        node.workerinput["passed"] = self.passed

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node):
        self.counts["resumed"] = getattr(node, "workeroutput", {}).get("resumed", self.counts["resumed"])

    def pytest_runtest_logreport(self, report):
        first = {"test": report.nodeid, "source": self.source, "outcome": "passed", "seconds": 0}
        result = self.running.setdefault(report.nodeid, first)
        result["seconds"] = round(result["seconds"] + report.duration, 3)
        if report.failed:
            result |= {"outcome": "failed", "error": result.get("error", "") + report.longreprtext}
        elif report.skipped and not hasattr(report, "wasxfail") and result["outcome"] == "passed":
            result["outcome"] = "skipped"
        if report.when not in ("setup", "call"):  # the teardown, or the crash of a worker
            if hasattr(report, "cpu_s"):
                result["cpu_s"] = round(report.cpu_s, 3)
            self._append(json.dumps(self.running.pop(report.nodeid)))

    def pytest_sessionfinish(self, session):
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self.counts["resumed"][0]:
            session.exitstatus = pytest.ExitCode.OK

    def pytest_terminal_summary(self, terminalreporter):
        count, outdated = self.counts["resumed"]
        terminalreporter.line(f"The results are in {self.path}. Delete that file to run all tests again.")
        if count:
            terminalreporter.line(f"{count} tests have passed earlier, {outdated} of them with another source.")


def print_report(path):
    results = read_results(path).values()
    cpu_s, seconds, cases = Counter(), Counter(), Counter()
    for result in results:
        function = result["test"].partition("[")[0]
        cpu_s[function] += result.get("cpu_s", 0)
        seconds[function] += result["seconds"]
        cases[function] += 1
    print(f"== {path}\n CPU s  real s  cases  function")
    for function, total_s in cpu_s.most_common(FUNCTIONS_SHOWN):
        print(f"{total_s:6.0f} {seconds[function]:7.0f} {cases[function]:6}  {function}")
    for result in results:
        if result["outcome"] == "failed":
            print("FAILED", result["test"])
    outcomes = ", ".join(f"{count} {name}" for name, count in Counter(one["outcome"] for one in results).items())
    sources = len({result["source"] for result in results})
    print(f"{outcomes}; {cpu_s.total() / 60:.1f} CPU minutes; versions of the source: {sources}")


if __name__ == "__main__":
    recorded = [path for path in map(Path, sys.argv[1:]) if path.exists()]
    if not recorded:
        sys.exit("There are no results yet: run `make slow` or `make test-rest` first.")
    for path in recorded:
        print_report(path)
