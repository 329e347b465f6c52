"""A work queue on the store."""

import asyncio
import random

from ..projects import CLAIM_S, CLIENTS
from .helpers import now, retry


async def work(db, name, buggy):
    async def claim(t):
        if await t.get("jobs", "completions"):
            return False
        held = await t.get("jobs", "claim", default=None)
        if held and held["expires"] > now():
            return held["owner"] == name
        t.set("jobs", "claim", {"owner": name, "expires": now() + CLAIM_S})
        return True

    async def complete(t):
        if await t.exists("receipts", name):
            return
        held = await t.get("jobs", "claim")
        if buggy or held["owner"] == name:
            t.set("receipts", name, True)
            t.add("jobs", "completions", 1)

    while not await retry(db.get, "jobs", "completions"):
        if await retry(db.transact, claim):
            await asyncio.sleep(random.uniform(0.1, 0.3))
            await retry(db.transact, complete)
        await asyncio.sleep(1)


async def queue(cluster, buggy):
    await asyncio.gather(*(work(cluster.db, name, buggy) for name in CLIENTS))
