"""Every lease ends: on a slow network, with many keys, and beside a shard that is down. Waiting costs little."""

import asyncio
import itertools
from collections import Counter

import pytest

import gostore as gs
from gostore.store.admin import inventory
from gostore.store.api.lease_records import Attachment
from gostore.store.api.ring_tokens import shard_of
from gostore.store.client.coordination.locks import _Contender
from gostore.store.client.status.health import problems
from gostore.store.db import lease_keeper


def count_calls(monkeypatch, owner, name, counts):
    original = getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *args, **more: counts.update([name]) or original(*args, **more))


@pytest.mark.parametrize("end", ["expiry", "revocation"])
def test_a_lease_in_many_shards_ends_over_a_slow_network(end):
    with gs.simulate(3, seed=1, hashed=False, latency=0.2, db={"shards": 16}) as cluster:
        db = cluster.db
        db.create_container_sync("c")
        lease = db.lease(5).grant_sync(keep_alive=True)
        with db.transaction() as t:
            for number in range(100):
                t.set("c", str(number), 1, lease=lease)
        assert len(lease.keys_sync()) == 100
        if end == "revocation":
            lease.revoke_sync()
        else:
            lease.stop_renewing_sync()
            cluster.sleep_sync(5 + 5)
        assert db.scan_sync("c") == []


def test_an_expiry_keeps_its_progress_if_no_attempt_can_read_all_keys(monkeypatch):
    monkeypatch.setattr(lease_keeper, "KEYS_TOGETHER_MAX", 4)
    attachments, pages = lease_keeper.LeaseKeeper.attachments, itertools.count(1)

    def fail_often(keeper, lease, start):
        if next(pages) % 4 == 0:
            raise gs.Conflict("the range is locked")
        return attachments(keeper, lease, start)

    monkeypatch.setattr(lease_keeper.LeaseKeeper, "attachments", fail_often)
    with gs.simulate(1, seed=1, hashed=False, db={"shards": 1}) as cluster:
        cluster.db.create_container_sync("c")
        cluster.db.set_many_sync("c", dict.fromkeys(map(str, range(60)), 1), lease=cluster.db.lease_sync(1))
        cluster.sleep_sync(3)
        assert cluster.db.scan_sync("c") == []


def test_few_keys_vanish_together_among_many_that_were_overwritten(monkeypatch):
    monkeypatch.setattr(lease_keeper, "KEYS_TOGETHER_MAX", 4)
    with gs.simulate(1, seed=1, hashed=False, db={"shards": 1}) as cluster:
        db = cluster.db
        db.create_container_sync("c")
        db.set_many_sync("c", dict.fromkeys("abcdefghijklmn", 1), lease=db.lease_sync(1))
        db.set_many_sync("c", dict.fromkeys("bcdfghijlm", 2))
        with db.watch("c", prefix="") as watch:
            cluster.sleep_sync(2)
            changes = watch.poll_sync(1)
        assert [change.key for change in changes] == [*"aekn"]
        assert len({change.version for change in changes}) == 1


def test_a_shard_that_is_down_delays_only_its_leases_and_health_reports_them(monkeypatch):
    monkeypatch.setattr(lease_keeper, "EXPIRING_MAX", 2)

    async def main(cluster):
        db = cluster.db
        await db.create_container("c", separator="/")
        places = {f"k{number}/": await cluster.locate(f"k{number}/", container="c") for number in range(12)}
        owners = {place["shard"]: {*place["owners"]} for place in places.values()}
        pairs = itertools.combinations(cluster.nodes, 2)
        victims, lost = next(
            (pair, hit[0]) for pair in pairs if len(hit := [n for n in owners if {*pair} <= owners[n]]) == 1
        )
        down = next(prefix for prefix, place in places.items() if place["shard"] == lost)
        up = next(prefix for prefix, place in places.items() if place["shard"] != lost)

        async def attach(key, ttl_s):
            while shard_of((lease := await db.lease(ttl_s)).id, None, 3) == lost:
                await lease.revoke()
            await db.set("c", key, 1, lease=lease)

        await asyncio.gather(*(attach(f"{down}{number}", 2) for number in range(20)), attach(up, 8))
        await cluster.faults.kill(list(victims))
        await cluster.sleep(8 + 4)  # A new leader begins the time to live again.
        assert not await db.exists("c", up)
        shards = (await cluster.snapshot())["health"]["shards"]
        assert sum(shard.get("stuck_leases", 0) for shard in shards) == 20
        statuses = {name: await cluster.call(name, "admin", "status") for name in cluster.running()}
        assert ["20 overdue" in str(one) for one in problems(statuses, victims) if one.kind == "leases"] == [True]
        await cluster.faults.restart(list(victims))
        await cluster.wait_settled()
        await cluster.sleep(3)
        assert await db.scan("c") == []
        assert not any("stuck_leases" in shard for shard in (await cluster.snapshot())["health"]["shards"])

    with gs.simulate(5, seed=1, hashed=False, db={"shards": 3}) as cluster:
        cluster.wait_settled_sync()
        cluster.run(main(cluster))


def test_waiters_that_arrive_together_join_once_and_read_a_few_keys_each(monkeypatch):
    counts = Counter()
    count_calls(monkeypatch, _Contender, "_join", counts)
    read = _Contender._read_queue

    async def count_rows(contender, **bounds):
        rows = await read(contender, **bounds)
        counts["rows"] = max(counts["rows"], len(rows))
        return rows

    monkeypatch.setattr(_Contender, "_read_queue", count_rows)

    async def hold(db):
        async with db.lock("a") as lock:
            return lock.token

    async def main(db):
        await hold(db)  # It creates the container.
        counts.clear()
        return await asyncio.gather(*(hold(db) for _ in range(30)))

    with gs.simulate(1, seed=1, hashed=False, db={"shards": 1}) as cluster:
        assert sorted(cluster.run(main(cluster.db))) == [*range(2, 32)]
    assert counts["_join"] == 30
    assert counts["rows"] <= 2


def test_a_waiter_finds_its_predecessor_beyond_contenders_that_have_left():
    async def main(db):
        first, second, last = (db.election("e") for _ in range(3))
        await first.campaign(1)
        waiting = [asyncio.ensure_future(second.campaign(2))]
        for _ in range(12):
            with pytest.raises(gs.Timeout):
                await db.election("e").campaign(0, timeout_s=0)
        waiting.append(asyncio.ensure_future(last.campaign(3)))
        for leader, successor in zip((first, second), waiting, strict=True):
            await asyncio.sleep(1)
            assert not successor.done()
            await leader.resign()
            await asyncio.wait_for(successor, 1)

    with gs.simulate(1, seed=1, hashed=False, db={"shards": 1}) as cluster:
        cluster.run(main(cluster.db))


def test_a_resignation_ends_a_campaign_at_any_moment():
    async def main(db):
        leader, candidate = db.election("e"), db.election("e")
        await leader.campaign("leader")
        for steps in range(12):
            campaign = asyncio.ensure_future(candidate.campaign("candidate"))
            await asyncio.sleep(0.015 * steps)
            await candidate.resign()
            with pytest.raises(gs.LeaseExpired, match="has withdrawn"):
                await asyncio.wait_for(campaign, 0.1)
        await leader.resign()
        assert await leader.leader() is None
        await candidate.campaign("again", timeout_s=0)

    with gs.simulate(1, seed=1, hashed=False, latency=0.01, db={"shards": 1}) as cluster:
        cluster.run(main(cluster.db))


@gs.service("cache")
class Cache:
    async def on_start(self):
        db = self.node.db
        lease = await db.lease(3600)
        for container, count in (("few", 3), ("many", 200)):
            await db.create_container(container)
            await db.set_many(container, dict.fromkeys(map(str, range(count)), 1), lease=lease)
        await db.set("few", "0", "detached")


def test_a_snapshot_counts_the_keys_of_a_lease_without_reading_all(monkeypatch):
    monkeypatch.setattr(inventory, "VERIFIED_KEYS_MAX", 4)
    counts = Counter()
    with gs.simulate(1, seed=1, hashed=False, apps={"cache": Cache}, db={"shards": 1}) as cluster:
        cluster.sleep_sync(1)
        count_calls(monkeypatch, Attachment, "parse", counts)
        ((lease,),) = [app["leases"] for app in cluster.snapshot_sync()["apps"]]
    assert (lease["key_count"], lease["keys"]) == (202, ["few/1", "few/2", "many/0"])
    assert counts["parse"] < 30
