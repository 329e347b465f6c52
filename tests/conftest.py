"""What every test relies on."""

from __future__ import annotations

import atexit
import gc
import os
import signal
import time
import zlib
from collections import Counter, defaultdict
from collections.abc import Generator

import pytest
from hypothesis import HealthCheck, settings

from tests.support import seeds

# A busy machine is slow, and that is no fault of what is tested. Everybody tries the same examples, so that a change is
# judged by what it changes; `--hypothesis-profile=search` tries others.
settings.register_profile("search", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("any-machine", settings.get_profile("search"), derandomize=True)
settings.load_profile("any-machine")

# A job in the background of a shell is started with interrupts ignored, and so would be all of its children; the tests
# of interrupts would then wait for something that cannot come.
if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    signal.signal(signal.SIGINT, signal.default_int_handler)


# Reading five thousand tests leaves nothing to collect.
gc.disable()

# A worker has told everything when it ends. To take all its objects apart would cost it half a minute.
if "PYTEST_XDIST_WORKER" in os.environ:
    atexit.register(os._exit, 0)


def pytest_collection_finish() -> None:
    """Whoever collects garbage in a test need not look at all the others again, which takes half a second each time."""
    gc.freeze()
    gc.set_threshold(10_000)  # with the default of 700, collections take 4 % of the tests' time
    gc.enable()


def pytest_runtest_setup(item: pytest.Item) -> None:
    """``UNTIL`` is a time in seconds since 1970. Long tests that would start later are skipped."""
    if item.get_closest_marker("slow") and time.time() > float(os.environ.get("UNTIL", "inf")):
        pytest.skip("the time for long tests is over (UNTIL)")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, None, None]:
    """The same for what the tests of one file have left."""
    yield
    if nextitem is None or nextitem.path != item.path:
        gc.collect()
        gc.freeze()


def pytest_report_header() -> str:
    return f"seeds of this commit: {', '.join(map(str, seeds.of_this_commit()))}"


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """``EVERY=2`` keeps every second case of each long test, and ``SAMPLE=10`` the tests of every tenth file.

    Tests that are marked ``platforms`` need ``PLATFORMS=1``.
    """
    if not os.environ.get("PLATFORMS"):
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("platforms")])
        items[:] = [item for item in items if not item.get_closest_marker("platforms")]
    if "SAMPLE" in os.environ:
        kept = seeds.sample(int(os.environ["SAMPLE"]), items)
        config.hook.pytest_deselected(items=list(set(items) - set(kept)))
        items[:] = kept
    if "EVERY" in os.environ:
        kept = seeds.every(int(os.environ["EVERY"]), items)
        config.hook.pytest_deselected(items=list(set(items) - set(kept)))
        items[:] = kept
    (_in_turn if "UNTIL" in os.environ else _longest_first)(items)


def _longest_first(items: list[pytest.Item]) -> None:
    """Files that may take longest begin first: one that begins last would let the other workers wait for it."""
    longest: defaultdict[object, float] = defaultdict(float)
    for item in items:
        if (limit := item.get_closest_marker("timeout")) is not None and limit.args:
            longest[item.path] = max(longest[item.path], limit.args[0])
    count = Counter(item.path for item in items)
    items.sort(key=lambda item: (-longest[item.path], -count[item.path]))


def _in_turn(items: list[pytest.Item]) -> None:
    """With a time limit, the order of the files changes with each commit, so that none is always skipped."""
    first = seeds.of_this_commit(1)[0]
    turn = {path: zlib.crc32(f"{first} {path.name}".encode()) for path in {item.path for item in items}}
    items.sort(key=lambda item: turn[item.path])


@pytest.fixture
def patient_snapshots(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a snapshot wait for every running node. By default, it shows a slow node with its last known status."""
    for module in ("store_cluster", "protocol_cluster"):
        monkeypatch.setattr(f"gostore.testbed.{module}.STATUS_TIMEOUT_S", 120.0)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="write what golden scenarios print into their files")
