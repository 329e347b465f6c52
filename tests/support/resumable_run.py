"""A pytest plugin that records each test's outcome and duration, and leaves out the tests that have already passed.

``make slow`` loads it. ``python -m tests.support.resumable_run FILE`` prints the failures and the most expensive tests.

The file has one line of JSON for each finished test, and a test's last line counts. Only pytest's main process writes
it, after each test, so a run that is killed loses only the tests that were running. A result counts only for the source
with which it was obtained, unless ``--keep-results`` is given.
"""

import hashlib
import json
import sys
from collections import Counter
from importlib import metadata
from pathlib import Path

import pytest

SOURCE = ("gostore/**/*", "tests/**/*", "docs/**/*", "labs/**/*", "notebooks/**/*", ".ci/*", "*.md", "*.toml", "*.py")
"""The files on which the outcome of a test may depend."""

CACHES = {"__pycache__", ".ipynb_checkpoints"}
FUNCTIONS_SHOWN = 30


def pytest_addoption(parser):
    parser.addoption("--resume", type=Path, metavar="FILE", required=True, help="the file of the results")
    parser.addoption("--keep-results", action="store_true", help="also leave out what has passed with another source")


def pytest_configure(config):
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
    if not results:
        raise SystemExit(f"{path} has no results: run `make slow` first")
    seconds, cases = Counter(), Counter()
    for result in results:
        function = result["test"].partition("[")[0]
        seconds[function] += result["seconds"]
        cases[function] += 1
    for function, total_s in seconds.most_common(FUNCTIONS_SHOWN):
        print(f"{total_s:7.0f} s {cases[function]:4} cases  {function}")
    for result in results:
        if result["outcome"] == "failed":
            print("FAILED", result["test"])
    outcomes = ", ".join(f"{count} {name}" for name, count in Counter(one["outcome"] for one in results).items())
    sources = len({result["source"] for result in results})
    print(f"{outcomes}; {seconds.total() / 60:.1f} minutes of all workers together; versions of the source: {sources}")


if __name__ == "__main__":
    print_report(Path(sys.argv[1]))
