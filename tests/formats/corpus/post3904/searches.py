"""Programs that search for faults with clocks, random numbers and locks, and that compare a sweep with a formula."""

import asyncio
import io
import json
import logging
import random
import time
from contextlib import redirect_stderr, redirect_stdout, suppress
from datetime import UTC, datetime
from pathlib import Path

import gostore as gs
from gostore.faults import Step

SAVED = Path(__file__).with_name("saved")


async def setup(cluster):
    await cluster.db.create_container("bank")


async def deposit(cluster):
    while True:
        with suppress(gs.GoStoreError):
            return await cluster.db.add("bank", "alice", 10)
        await cluster.sleep(1)


async def check(cluster):
    assert await cluster.db.get("bank", "alice") == 10, "the balance is wrong"


async def accept(cluster):
    assert await cluster.db.get("bank", "nobody") is None


def search(workload, check=check, **options):
    return gs.search_faults(1, workload, check, setup=setup, db={"shards": 1}, **options)


def one_run(workload):
    refusal = Step(0, 2, "call_refused", {"function": "deposit", "call": "db.add", "number": 1})
    return search(workload, seeds=[7], schedule=[refusal]).outcome


def program_stored_token():
    found = search(deposit, replay=json.loads((SAVED / "tokens.json").read_text("utf-8"))["deposit"])
    return found.outcome, [row.text for row in found.story if row.fault]


def program_readings_of_the_time_module():
    readings = []

    async def read(cluster):
        readings[:] = [time.time(), time.time(), time.monotonic(), time.monotonic()]
        await deposit(cluster)
        readings.extend([time.time(), time.monotonic(), random.random()])

    return one_run(read), readings


def program_successive_dates():
    dates = []

    async def read(cluster):
        dates[:] = [datetime.now(UTC), datetime.now(UTC)]
        await deposit(cluster)

    return one_run(read), dates[0] < dates[1]


def program_runs_of_a_search_with_a_lock():
    async def work(cluster):
        with suppress(gs.GoStoreError):
            async with cluster.db.lock("printer"):
                await cluster.db.get("bank", "alice")

    async def both(cluster):
        await asyncio.gather(work(cluster), work(cluster))

    found = search(both, accept, seeds=1, limit_s=600)
    return found.outcome, found.summary


class Logging:
    def on_request(self, request):
        logging.getLogger("corpus").warning("asked for %s", request.kind)
        print("printed")
        return 1


def program_output_of_a_node():
    output = io.StringIO()
    with redirect_stdout(output), redirect_stderr(output), gs.simulate(Logging, 1, seed=1) as cluster:
        answer = cluster.ask_sync("n1", "read")
    return answer, "n1 0.000 s: printed" in output.getvalue()


def program_time_of_settling():
    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster:
        cluster.db.create_container_sync("bank")
        cluster.db.set_sync("bank", "alice", 1)
        before_s = cluster.time_s
        cluster.wait_settled_sync()
        return round(cluster.time_s - before_s, 6)


def share(size, seed):
    return {"share": (size + seed % 3) / 100, "latency_ms": size + seed / 10}


def comparison(column, formula, seeds):
    table = gs.sweep(share, size=[10, 20], seeds=seeds, jobs=1)
    return list(gs.compare(table, "size", column, formula, statistic="mean").agrees)


def program_comparison_of_several_runs():
    return comparison("share", lambda size: (size + 1) / 100, 6), comparison("latency_ms", lambda size: 2 * size, 6)


def program_comparison_of_one_run():
    return comparison("share", lambda size: 0.9, 1)
