"""A class with a clock as a default argument, own generators and secrets."""

import asyncio
import random
import secrets
import time
from contextlib import suppress

import gostore as gs

from .projects import CLAIM_S, CLIENTS, LOCK_POLLS, PAYMENTS


class Clock:
    def __init__(self, read_ns=time.time_ns):
        self.read_ns = read_ns

    def now(self):
        return self.read_ns() / 1e9


CLOCK = Clock()


async def retry(function, *args, **kwargs):
    while True:
        with suppress(gs.GoStoreError):
            return await function(*args, **kwargs)
        await asyncio.sleep(random.Random().uniform(0.5, 1))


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
        node = secrets.choice(list(cluster.nodes))
        await cluster.call(node, "bank", "pay", payment, amount, buggy, timeout_s=2)

    for amount in PAYMENTS:
        await retry(send, secrets.token_hex(8), amount)


async def work(db, name, buggy):
    async def claim(t):
        if await t.get("jobs", "completions"):
            return False
        held = await t.get("jobs", "claim", default=None)
        if held and held["expires"] > CLOCK.now():
            return held["owner"] == name
        t.set("jobs", "claim", {"owner": name, "expires": CLOCK.now() + CLAIM_S})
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
            await asyncio.sleep(random.Random().uniform(0.1, 0.3))
            await retry(db.transact, complete)
        await asyncio.sleep(1)


async def queue(cluster, buggy):
    await asyncio.gather(*(work(cluster.db, name, buggy) for name in CLIENTS))


async def acquire(db, name, buggy):
    for _ in range(LOCK_POLLS):
        owner, version = await retry(db.get_versioned, "locks", "owner")
        if owner == name and not buggy:  # A write that timed out has taken effect.
            return True
        if not owner:
            with suppress(gs.GoStoreError):
                await db.set("locks", "owner", name, if_version=version)
                return True
        await asyncio.sleep(random.Random().uniform(2, 3))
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

    await asyncio.gather(*(client(name) for name in CLIENTS))
