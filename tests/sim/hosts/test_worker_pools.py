"""A library's global worker threads serve only their own process, and a failure that does not repeat is located."""

import asyncio
import importlib
import itertools
import socket
import sys

import anyio
import pytest

import gostore as gs
from gostore.sim.machines.errors import DeterminismError

HEAD = """
import queue
import threading
from concurrent.futures import Future

def work(jobs):
    while job := jobs.get():
        future, function = job
        future.set_result(function())

def run(function):
    future = Future()
    submit((future, function))
    return future.result(timeout=60)
"""

POOL = """
class Pool:
    def __init__(self):
        self.jobs = queue.{queue}()
        self.workers = []

    def submit(self, job):
        if not self.workers:
            self.workers.append(threading.Thread(target=work, args=[self.jobs], daemon=True))
            self.workers[0].start()
        self.jobs.put(job)

pool = Pool()

def submit(job):
    pool.submit(job)
"""

STARTED_ONCE = """
class Pool:
    def __init__(self):
        self.jobs = queue.{queue}()
        self.started = threading.Event()

    def start(self):
        if not self.started.is_set():
            self.started.set()
            threading.Thread(target=work, args=[self.jobs], daemon=True).start()

    def submit(self, job):
        self.start()
        self.jobs.put(job)
        self.last_job = job

pool = Pool()
submit = {submit}
"""

VARIABLES = """
jobs = queue.{queue}()
workers = []

def submit(job):
    if not {has_worker}:
        workers.append(threading.Thread(target=work, args=[jobs], daemon=True))
        workers[-1].start()
    jobs.put(job)
"""

NUMBERS = itertools.count()


@pytest.fixture(params=["Queue", "SimpleQueue"])
def install(request, tmp_path, monkeypatch):
    """Return a function that installs a library, and returns its name."""
    name = f"pool_library_{next(NUMBERS)}"

    def write(source, **fields):
        folder = tmp_path / "site-packages"
        folder.mkdir()
        (folder / f"{name}.py").write_text(HEAD + source.format(queue=request.param, **fields))
        monkeypatch.syspath_prepend(folder)
        return name

    yield write
    sys.modules.pop(name, None)


def hosts_of_jobs(library, hosts="ab", **options):
    """Run one job in each process, restart the host "a", and return the hosts on which the jobs have run."""
    seen = []

    async def main():
        await asyncio.sleep(hosts.index(socket.gethostname()))
        if library == "anyio":
            seen.append(await anyio.to_thread.run_sync(socket.gethostname))
        else:
            seen.append(importlib.import_module(library).run(socket.gethostname))

    with gs.simulate_hosts(dict.fromkeys(hosts, main), seed=1, shared=[seen], **options) as cluster:
        cluster.run(asyncio.sleep(2))
        cluster.faults.restart_sync("a")
        cluster.run(asyncio.sleep(2))
    return "".join(seen)


def test_the_workers_of_anyio_serve_their_own_process_in_every_run():
    assert [hosts_of_jobs("anyio") for _ in range(2)] == ["aba", "aba"]


def test_each_process_has_its_own_copy_of_a_pool_that_real_threads_use_too(install):
    name = install(POOL)
    library = importlib.import_module(name)
    assert library.run(int) == 0
    assert [hosts_of_jobs(name) for _ in range(2)] == ["aba", "aba"]
    assert library.run(int) == 0
    library.submit(None)
    (worker,) = library.pool.workers
    worker.join()


@pytest.mark.slow_except("Queue-pool.submit")
@pytest.mark.parametrize("submit", ["pool.submit", "lambda job: (pool.start(), pool.jobs.put(job))"])
def test_an_alias_of_a_method_and_a_function_of_the_module_reach_the_same_copy(install, submit):
    name = install(STARTED_ONCE, submit=submit)
    assert [hosts_of_jobs(name) for _ in range(2)] == ["aba", "aba"]
    assert not hasattr(sys.modules[name].pool, "last_job")


def test_a_job_for_a_dead_worker_is_refused_with_a_remedy_that_works(install):
    name = install(VARIABLES, has_worker="workers")
    with pytest.raises(DeterminismError, match=rf'private_modules=\["{name}"\]'):
        hosts_of_jobs(name)
    assert hosts_of_jobs(name, private_modules=[name]) == "aba"


def test_a_library_that_replaces_its_dead_worker_is_not_refused(install):
    name = install(VARIABLES, has_worker="any(worker.is_alive() for worker in workers)")
    assert hosts_of_jobs(name, hosts="a") == "aa"


@pytest.mark.parametrize(("is_sent", "expected"), [(True, ["first differ", "run 0"]), (False, ["the same events"])])
def test_the_verdict_on_a_failure_that_does_not_repeat_says_where_the_runs_differ(is_sent, expected):
    runs = itertools.count()

    async def serve(reader, writer):
        await reader.read()
        writer.close()

    async def server():
        await asyncio.start_server(serve, "0.0.0.0", 7000)

    async def workload(cluster):
        number = next(runs)
        _, writer = await asyncio.open_connection("a", 7000)
        writer.write(f"run {number}".encode() if is_sent else b"run")
        await asyncio.sleep(1)
        writer.close()
        assert number

    found = gs.search_faults({"a": server}, workload, seeds=1)
    assert found.outcome == "inconclusive"
    assert all(part in found.summary for part in expected), found.summary
