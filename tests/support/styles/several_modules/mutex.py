"""A lock on the store."""

import asyncio
import random
from contextlib import suppress

import gostore as gs

from ..projects import CLIENTS, LOCK_POLLS
from .helpers import retry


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

    await asyncio.gather(*(client(name) for name in CLIENTS))
