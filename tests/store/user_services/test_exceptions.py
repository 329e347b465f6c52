"""Whatever ends a service's function or task, its caller or ``node_failures`` says what it was."""

import asyncio
import sys
from concurrent.futures import ProcessPoolExecutor

import pytest

import gostore as gs
from gostore.common.errors import PolicyError, Unavailable

ENGINES = ["simulate", pytest.param("launch", marks=[pytest.mark.processes, pytest.mark.slow])]


async def fail(kind):
    raise Unavailable("no leader") if kind == "outage" else KeyError("a bug")


@gs.service("worker")
class Worker:
    starts = 0

    @gs.remote
    async def in_group(self, kinds):
        async with asyncio.TaskGroup() as group:
            for kind in kinds:
                group.create_task(fail(kind))

    @gs.remote
    async def undecodable(self):
        raise ValueError("no header in " + b"caf\xe9.csv".decode(errors="surrogateescape"))

    @gs.remote
    async def leave(self, how):
        if how == "task":
            self.job = asyncio.create_task(self.exit())
        else:
            asyncio.get_running_loop().call_soon(sys.exit, 3)

    async def exit(self):
        sys.exit(3)

    @gs.remote
    async def supervise(self):
        self.node.start(self.await_cancelled, restart=True)

    async def await_cancelled(self):
        self.starts += 1
        task = asyncio.create_task(asyncio.sleep(60))
        task.cancel()
        await task

    @gs.remote
    async def count(self):
        return self.starts

    @gs.remote
    async def run_program(self):
        await asyncio.create_subprocess_exec(sys.executable, "-V")


def start(engine="simulate"):
    return getattr(gs, engine)(1, apps={"worker": gs.role(Worker, 1)}, db={"shards": 1})


def call(cluster, *args):
    return cluster.call_sync("worker1", "worker", *args)


def test_a_task_group_raises_its_bug_or_else_its_outage():
    with start() as cluster:
        with pytest.raises(Unavailable, match="no leader"):
            call(cluster, "in_group", ["outage", "outage"])
        with pytest.raises(PolicyError, match="KeyError: 'a bug'") as raised:
            call(cluster, "in_group", ["outage", "bug"])
        assert raised.value.details["exception"] == "KeyError"


def test_an_error_with_a_lone_surrogate_reaches_the_caller():
    with start() as cluster, pytest.raises(PolicyError, match=r"no header in caf\\udce9"):
        call(cluster, "undecodable")


@pytest.mark.parametrize("engine", ENGINES)
@pytest.mark.parametrize("how", ["task", "callback"])
def test_exit_is_one_failure_of_the_app(engine, how):
    with start(engine) as cluster:
        call(cluster, "leave", how)
        for _ in range(300):
            if cluster.node_failures():
                break
            cluster.sleep_sync(0.1)
        cluster.sleep_sync(0.5)
        assert call(cluster, "count") == 0
        assert ["exit(3)" in failure for failure in cluster.node_failures()] == [True]


def test_a_task_that_awaits_a_cancelled_one_is_reported_and_restarted():
    with start() as cluster:
        call(cluster, "supervise")
        cluster.sleep_sync(5)
        assert call(cluster, "count") > 1
        assert ["awaited a task that was cancelled" in failure for failure in cluster.node_failures()] == [True]


@pytest.mark.processes
@pytest.mark.slow
def test_a_process_pool_runs_a_function_that_came_with_the_class():
    def cube(number):
        return number**3

    @gs.service("worker")
    class Local:
        @gs.remote
        async def compute(self, number):
            with ProcessPoolExecutor(1) as pool:
                return await asyncio.wrap_future(pool.submit(cube, number))

    with gs.launch(1, apps={"worker": gs.role(Local, 1)}, db={"shards": 1}) as cluster:
        assert call(cluster, "compute", 3) == 27


def test_a_simulated_service_is_told_that_it_cannot_start_a_process():
    with pytest.raises(Exception, match="cannot start another process"), start() as cluster:
        call(cluster, "run_program")
