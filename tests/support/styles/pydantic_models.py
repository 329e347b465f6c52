"""Pydantic models with default factories."""

import asyncio
import random
import time
import uuid
from contextlib import suppress

from pydantic import BaseModel, Field

import gostore as gs

from .projects import CLAIM_S, CLIENTS, LOCK_POLLS, PAYMENTS


class Payment(BaseModel):
    amount: int
    id: uuid.UUID = Field(default_factory=uuid.uuid4)


class Claim(BaseModel):
    owner: str
    since: float = Field(default_factory=time.time)


class Contender(BaseModel):
    name: str
    nonce: float = Field(default_factory=random.random)


async def retry(function, *args, **kwargs):
    while True:
        with suppress(gs.GoStoreError):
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

    for amount in PAYMENTS:
        payment = Payment(amount=amount)
        await retry(send, payment.id.hex, payment.amount)


async def work(db, name, buggy):
    async def claim(t):
        if await t.get("jobs", "completions"):
            return False
        held = await t.get("jobs", "claim", default=None)
        if held and Claim(**held).since + CLAIM_S > time.time():
            return Claim(**held).owner == name
        t.set("jobs", "claim", Claim(owner=name).model_dump())
        return True

    async def complete(t):
        if await t.exists("receipts", name):
            return
        held = await t.get("jobs", "claim")
        if buggy or Claim(**held).owner == name:
            t.set("receipts", name, True)
            t.add("jobs", "completions", 1)

    while not await retry(db.get, "jobs", "completions"):
        if await retry(db.transact, claim):
            await asyncio.sleep(random.uniform(0.1, 0.3))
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
        await asyncio.sleep(random.uniform(2, 3))
    return False


async def release(db, name):
    owner, version = await db.get_versioned("locks", "owner")
    if owner == name:
        await db.set("locks", "owner", "", if_version=version)


async def lock(cluster, buggy):
    holders = set()

    async def client(name):
        token = repr(Contender(name=name))
        if await acquire(cluster.db, token, buggy):
            assert not holders, "two clients hold the lock"
            holders.add(name)
            await asyncio.sleep(0.2)
            holders.remove(name)
            await retry(release, cluster.db, token)
            await retry(cluster.db.set, "finished", name, True)

    await asyncio.gather(*(client(name) for name in CLIENTS))
