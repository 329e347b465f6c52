"""TaskGroup, asyncio.timeout and the event loop's clock."""

import asyncio
import random
import uuid
from contextlib import suppress

import gostore as gs

from .projects import CLAIM_S, CLIENTS, LOCK_POLLS, PAYMENTS


async def retry(function, *args, **kwargs):
    while True:
        with suppress(gs.GoStoreError, TimeoutError):
            async with asyncio.timeout(10):
                return await function(*args, **kwargs)
        await asyncio.sleep(random.uniform(0.5, 1))


@gs.service("bank")
class Bank:
    @gs.remote
    async def pay(self, payment, amount, buggy):
        if buggy and await self.node.db.get("receipts", payment, default=False):
            return

        async def transfer(t):
            if buggy or not await t.exists("receipts", payment):
                t.set("receipts", payment, True)
                t.add("accounts", "alice", -amount)
                t.add("accounts", "bob", amount)

        await self.node.db.transact(transfer)


async def payments(cluster, buggy):
    async def send(payment, amount):
        node = random.choice(list(cluster.nodes))
        await cluster.call(node, "bank", "pay", payment, amount, buggy, timeout_s=2)

    async with asyncio.TaskGroup() as group:
        for amount in PAYMENTS:
            group.create_task(retry(send, str(uuid.uuid4()), amount))


async def work(db, name, buggy):
    async def claim(t):
        if await t.get("jobs", "completions"):
            return False
        held = await t.get("jobs", "claim", default=None)
        if held and held["expires"] > asyncio.get_running_loop().time():
            return held["owner"] == name
        t.set("jobs", "claim", {"owner": name, "expires": asyncio.get_running_loop().time() + CLAIM_S})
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
    async with asyncio.TaskGroup() as group:
        for name in CLIENTS:
            group.create_task(work(cluster.db, name, buggy))


async def acquire(db, name, buggy):
    for _ in range(LOCK_POLLS):
        owner, version = await retry(db.get_versioned, "locks", "owner")
        if owner == name and not buggy:  # A write that timed out has taken effect.
            return True
        if not owner:
            with suppress(gs.GoStoreError):
                await db.set("locks", "owner", name, if_version=version)
                return True
        await asyncio.sleep(random.uniform(2, 3))
    return False


async def release(db, name):
    owner, version = await db.get_versioned("locks", "owner")
    if owner == name:
        await db.set("locks", "owner", "", if_version=version)


async def lock(cluster, buggy):
    holders = set()

    async def client(name):
        if await acquire(cluster.db, name, buggy):
            assert not holders, "two clients hold the lock"
            holders.add(name)
            await asyncio.sleep(0.2)
            holders.remove(name)
            await retry(release, cluster.db, name)
            await retry(cluster.db.set, "finished", name, True)

    async with asyncio.TaskGroup() as group:
        for name in CLIENTS:
            group.create_task(client(name), name=name)
