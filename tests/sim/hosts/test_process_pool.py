"""A process pool works on a simulated host."""

import asyncio
import socket
import time
from concurrent.futures import InterpreterPoolExecutor, ProcessPoolExecutor

import pytest

import gostore as gs
from gostore.sim.machines.errors import DeterminismError


def work(number):
    time.sleep(1)
    return socket.gethostname(), 1 / number


@pytest.mark.parametrize("is_shared", [False, True])
def test_jobs_run_in_parallel_on_the_host_that_submits_them(is_shared):
    results = {}

    async def main():
        loop = asyncio.get_running_loop()
        with shared if is_shared else ProcessPoolExecutor(2) as pool:
            began_s = loop.time()
            jobs = [loop.run_in_executor(pool, work, number) for number in (1, 0)]
            first, error = await asyncio.gather(*jobs, return_exceptions=True)
            took_s = round(loop.time() - began_s)
            results[socket.gethostname()] = first, type(error), took_s, list(pool.map(abs, [-1, -2], chunksize=2))

    with ProcessPoolExecutor(2) as shared, gs.simulate_hosts({"a": main, "b": main}, shared=[results]) as cluster:
        cluster.sleep_sync(5)
    assert results == {name: ((name, 1.0), ZeroDivisionError, 1, [1, 2]) for name in "ab"}


@pytest.mark.parametrize(
    ("use", "remedy"),
    [(lambda: ProcessPoolExecutor().terminate_workers(), "cancel_futures"), (InterpreterPoolExecutor, "ThreadPool")],
)
def test_what_cannot_be_simulated_is_refused_with_a_remedy(use, remedy):
    with pytest.raises(DeterminismError, match=remedy), gs.simulate_hosts({"a": lambda: use()}) as cluster:  # noqa: PLW0108
        cluster.sleep_sync(1)
