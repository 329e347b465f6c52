"""Programs that search for faults, and that replay what the release has found and written to ``saved``."""

import asyncio
import json
import random
import time
import uuid
from contextlib import suppress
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


async def deposit_under_a_lock(cluster):
    async with cluster.db.lock("alice", ttl_s=60):
        await deposit(cluster)


async def check(cluster):
    assert await cluster.db.get("bank", "alice") == 10, "the balance is wrong"


def search(workload, **options):
    return gs.search_faults(1, workload, check, setup=setup, db={"shards": 1}, **options)


def verdict(found):
    return "violated" if found.violation else "inconclusive" if found.reason else "passed"


def at_the_deposit(word):
    return [Step(0, 2, word, {"function": "deposit", "call": "db.add", "number": 1})]


def program_story_and_schedule():
    found = search(deposit, seeds=1)
    steps = [(step.word, json.dumps(step.arguments)) for step in found.schedule]
    return verdict(found), steps, [(row.client, row.text, bool(row.fault)) for row in found.story]


def program_stored_tokens():
    tokens = json.loads((SAVED / "tokens.json").read_text("utf-8"))
    results = [search(one, replay=tokens[one.__name__]) for one in (deposit, deposit_under_a_lock)]
    return [(verdict(found), [row.text for row in found.story if row.fault]) for found in results]


def program_seeded_values():
    values = []

    async def draw(cluster):
        values[:] = [random.random(), str(uuid.uuid4()), random.getrandbits(16), int(time.time() // 3600)]
        await deposit(cluster)

    return verdict(search(draw, seeds=[7], schedule=at_the_deposit("call_refused"))), values


def program_calendar_clock():
    async def wait(cluster):
        began = datetime.now(UTC)
        await deposit(cluster)
        await cluster.sleep(30)
        assert (datetime.now(UTC) - began).total_seconds() >= 30

    return verdict(search(wait, seeds=[1], schedule=at_the_deposit("call_refused")))


def program_cancelled_and_closed_coroutines():
    async def hedge(cluster):
        asyncio.create_task(deposit(cluster)).cancel()
        deposit(cluster).close()
        await asyncio.wait_for(deposit(cluster), 50)

    return verdict(search(hedge, seeds=[1], schedule=at_the_deposit("call_refused")))


def program_variables_after_a_failure():
    balances = []

    async def note(cluster):
        balances.clear()
        await deposit(cluster)
        balances.append(await cluster.db.get("bank", "alice"))

    shrunk = verdict(search(note, seeds=1)), list(balances)
    given = verdict(search(note, seeds=2, schedule=at_the_deposit("call_timeout"))), list(balances)
    return shrunk, given


class Counter:
    total = 0

    def on_request(self, request):
        if request.kind == "add":
            self.total += request.args[0]
        return self.total


def program_search_of_a_protocol():
    spec = gs.Specification(Counter, 1, ask={"n1": [("add", 1), "read", "read"]}, check="counter")
    found = gs.search_faults(spec, seeds=20, faults=["kill"], max_down=1)
    again = gs.search_faults(spec, seeds=[found.seed], schedule=found.schedule)
    return verdict(found), verdict(again), found.seed, [(step.word, step.arguments) for step in found.schedule]
