from __future__ import annotations

import asyncio
import subprocess
import sys
import threading

import pytest

from gostore.viz.periodic import PeriodicLoopTask, PeriodicThread

WAIT_S = 300.0


def test_it_works_again_and_again_until_it_is_stopped() -> None:
    third, calls = threading.Event(), []

    def work() -> None:
        calls.append(1)
        if len(calls) == 3:
            third.set()

    pump = PeriodicThread(work, interval_s=0.001, name="test")
    pump.start()
    assert third.wait(WAIT_S)
    pump.stop()
    assert not pump._thread.is_alive()
    pump.stop()


def test_a_nudge_does_not_wait_for_the_interval() -> None:
    worked = threading.Event()
    pump = PeriodicThread(worked.set, interval_s=3600, name="test")
    pump.start()
    pump.nudge()
    assert worked.wait(WAIT_S)
    pump.stop()


def test_it_goes_on_after_an_error(caplog: pytest.LogCaptureFixture) -> None:
    second, calls = threading.Event(), []

    def work() -> None:
        calls.append(1)
        if len(calls) == 1:
            raise RuntimeError("the disk is full of bees")
        second.set()

    pump = PeriodicThread(work, interval_s=0.001, name="test")
    pump.start()
    assert second.wait(WAIT_S)
    pump.stop()
    assert "full of bees" in caplog.text


def test_it_can_stop_itself() -> None:
    ended = threading.Event()

    def work() -> None:
        pump.stop()
        ended.set()

    pump = PeriodicThread(work, interval_s=0.001, name="test")
    pump.start()
    assert ended.wait(WAIT_S)
    pump._thread.join(WAIT_S)
    assert not pump._thread.is_alive()


def test_a_shorter_interval_counts_at_once() -> None:
    worked = threading.Event()
    pump = PeriodicThread(worked.set, interval_s=3600, name="test")
    pump.start()
    pump.interval_s = 0.001
    assert worked.wait(WAIT_S)
    pump.stop()


def test_without_threads_it_works_on_the_event_loop(caplog: pytest.LogCaptureFixture) -> None:
    async def main() -> int:
        calls: list[int] = []
        woken = asyncio.Event()

        def work() -> None:
            calls.append(1)
            woken.set()
            if len(calls) == 1:
                raise RuntimeError("the disk is full of bees")

        async def until(count: int) -> None:
            while len(calls) < count:
                woken.clear()
                await woken.wait()

        pump = PeriodicLoopTask(work, interval_s=0.001, name="test")
        pump.start()
        await until(3)
        pump.interval_s = 3600
        before = len(calls)
        pump.nudge()
        await until(before + 1)
        pump.interval_s = 0.001
        await until(before + 2)
        pump.stop()
        pump.stop()
        assert pump._next is None
        return len(calls)

    assert asyncio.run(asyncio.wait_for(main(), WAIT_S)) >= 5
    assert "full of bees" in caplog.text


NUDGE_AT_EXIT = """
import atexit

@atexit.register
def nudge():
    updates.nudge()
    updates._thread.join()
    print("ended")

from gostore.viz.periodic import PeriodicThread

def update():
    print("updated")
    updates.stop()

updates = PeriodicThread(update, interval_s=3600, name="view")
updates.start()
"""


def test_no_update_begins_while_python_exits():
    assert subprocess.check_output([sys.executable, "-c", NUDGE_AT_EXIT], text=True, timeout=WAIT_S) == "ended\n"
