"""A scan returns a state that existed: beside writers, and over several pages."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

import gostore as gs
from gostore.common.errors import BadRequest
from gostore.sim import SimCluster
from gostore.store.client.objects import DbHandle
from gostore.store.db import database, mvcc
from gostore.store.db.gates import HOLD_S, Gates

ACCOUNTS = 8
TOTAL = 100 * ACCOUNTS


def open_bank(cluster: SimCluster) -> None:
    cluster.db.create_container_sync("bank")
    with cluster.db.transaction() as t:
        for number in range(ACCOUNTS):
            t.set("bank", f"account {number}", 100)


@pytest.fixture
def cluster() -> Iterator[SimCluster]:
    with gs.simulate(3, seed=1, db={"shards": 4}) as cluster:
        open_bank(cluster)
        yield cluster


@pytest.fixture
def gates(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """The range of each gate that is closed, or None for a backup's."""
    closed: list[Any] = []
    close = Gates.close

    def note(self: Gates, name: str, hold_s: float = HOLD_S, keys: Any = None) -> None:
        closed.append(keys)
        close(self, name, hold_s, keys)

    monkeypatch.setattr(Gates, "close", note)
    return closed


@asynccontextmanager
async def transfers(db: DbHandle, streams: int = 1) -> AsyncIterator[list[int]]:
    """Move money without a pause. Provide the number of transfers of each stream."""
    done = [0] * streams

    async def transfer(stream: int) -> None:
        for number in itertools.count(2 * stream):
            async with db.transaction() as t:
                t.add("bank", f"account {number % ACCOUNTS}", -10)
                t.add("bank", f"account {(number + 3) % ACCOUNTS}", 10)
            done[stream] += 1

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(transfer(stream)) for stream in range(streams)]
        yield done
        for task in tasks:
            task.cancel()


async def sums_beside_transfers(db: DbHandle, scans: int, streams: int = 1, scanners: int = 1) -> set[int]:
    async def scan() -> list[int]:
        return [sum(balance for _, balance in await db.scan("bank")) for _ in range(scans)]

    async with transfers(db, streams) as done:
        sums = await asyncio.gather(*(scan() for _ in range(scanners)))
    assert sum(done) >= scans // 10, "the scans have starved the writers"
    return set(itertools.chain(*sums))


@pytest.mark.parametrize(("streams", "scanners"), [(1, 1), (6, 1), (2, 4)])
def test_scans_beside_transfers_have_the_right_sum(cluster: SimCluster, streams: int, scanners: int) -> None:
    assert cluster.run(sums_beside_transfers(cluster.db, 30, streams, scanners)) == {TOTAL}


def test_a_scan_does_not_starve_on_a_slow_network() -> None:
    with gs.simulate(3, seed=2, latency=0.08, db={"shards": 4}) as cluster:
        open_bank(cluster)
        assert cluster.run(sums_beside_transfers(cluster.db, 20, streams=3)) == {TOTAL}


def test_a_scan_keeps_the_order_of_single_writes(cluster: SimCluster) -> None:
    """A writer counts up the keys in turn, so they never ascend, and the first is at most one ahead of the last."""

    async def scenario() -> None:
        async def count() -> None:
            for number in itertools.count():
                await cluster.db.add("bank", f"account {number % ACCOUNTS}", 1)

        counting = asyncio.create_task(count())
        for _ in range(60):
            items, _ = await cluster.db.scan_page("bank", limit=ACCOUNTS - 1)
            values = [value for _, value in items]
            assert values == sorted(values, reverse=True)
            assert values[0] - values[-1] <= 1
        counting.cancel()
        assert values[0] > 100

    cluster.run(scenario())


@pytest.mark.parametrize("history", [mvcc.HISTORY_CHANGES_MAX, 1])
def test_all_pages_show_one_state_even_if_the_history_is_too_short(
    cluster: SimCluster, gates: list[Any], monkeypatch: pytest.MonkeyPatch, history: int
) -> None:
    monkeypatch.setattr(database, "SCAN_LIMIT_MAX", 1)
    monkeypatch.setattr(mvcc, "HISTORY_CHANGES_MAX", history)
    assert cluster.run(sums_beside_transfers(cluster.db, 12, streams=2)) == {TOTAL}
    assert (None in gates) == (history == 1)


def test_a_listing_shows_the_keys_of_its_start(cluster: SimCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database, "SCAN_LIMIT_MAX", 2)
    listed = []
    for key in cluster.db.keys_sync("bank"):
        cluster.db.delete_sync("bank", f"account {ACCOUNTS - 1}")
        listed.append(key)
    assert listed == [f"account {number}" for number in range(ACCOUNTS)]


def test_a_scan_does_not_join_the_pages_of_two_containers(cluster: SimCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database, "SCAN_LIMIT_MAX", 2)
    db = cluster.db
    pages = itertools.count()

    async def replace_after_a_page(operation: Any, proceed: Any) -> Any:
        if operation.name == "kv.scan" and next(pages) == 1:
            monkeypatch.undo()
            await db.drop_container("bank")
            await db.create_container("bank")
            await db.set("bank", "new", 1)
        return await proceed()

    db._connection().observers.append(replace_after_a_page)
    assert db.scan_sync("bank") == [("new", 1)]


def test_writes_elsewhere_and_stale_scans_pause_nobody(cluster: SimCluster, gates: list[Any]) -> None:
    db = cluster.db

    async def scenario() -> None:
        await db.set("bank", "other", 1)
        await cluster.wait_settled(applied=True)  # Any replica may answer a stale scan.
        async with transfers(db):
            for _ in range(10):
                assert await db.scan("bank", "other") == [("other", 1)]
                assert len(await db.scan("bank", "account", consistency="stale")) == ACCOUNTS
                await cluster.fs.collect()

    cluster.run(scenario())
    assert gates == []


def test_the_queues_of_elections_are_read_without_pausing_a_contender(cluster: SimCluster, gates: list[Any]) -> None:
    async def contend() -> None:
        for _ in range(4):
            election = cluster.db.election("e")
            await election.campaign("a candidate")
            await election.resign()

    async def scenario() -> set[int]:
        contenders = asyncio.gather(*(contend() for _ in range(8)))
        tokens = set()
        while not contenders.done():
            if leader := await cluster.db.election("e").leader():
                tokens.add(leader.token)
        await contenders
        return tokens

    assert len(cluster.run(scenario())) > 4
    assert gates == []


def test_the_gate_of_a_scan_stops_only_its_range_and_opens_by_itself(cluster: SimCluster) -> None:
    physical = cluster.running()["n1"].db.local_containers()["bank"]
    for shard in cluster.db.shards_sync():
        hold = ["of a dead node", 1.0, physical, "account", "accounu"]
        cluster.call_sync(shard["primary"], "db", "shard", shard["shard"], "hold", hold)
    began_s = cluster.time_s
    cluster.db.set_sync("bank", "other", 1)
    assert cluster.time_s - began_s < 0.5
    cluster.db.set_sync("bank", "account 0", 1)
    assert cluster.time_s - began_s > 0.5


def test_a_stale_scan_needs_no_majority(cluster: SimCluster) -> None:
    cluster.wait_settled_sync(applied=True)
    cluster.faults.kill_sync(["n2", "n3"])
    assert len(list(cluster.db.keys_sync("bank", consistency="stale", via="n1"))) == ACCOUNTS
    with pytest.raises(BadRequest, match="linearizable, stale"):
        cluster.db.scan_sync("bank", consistency="fresh")
    with pytest.raises(BadRequest, match="a transaction is always linearizable"):
        cluster.db.transaction().scan_sync("bank", consistency="stale")


def test_the_list_of_containers_shows_all_of_a_restore_or_nothing(cluster: SimCluster, tmp_path: Path) -> None:
    db = cluster.db
    names = {f"c{number}" for number in range(6)}

    async def scenario() -> None:
        for name in sorted(names):
            await db.create_container(name)
        await db.backup(tmp_path / "all", containers=sorted(names))
        for name in sorted(names):
            await db.drop_container(name)
        restoring = asyncio.create_task(db.restore(tmp_path / "all"))

        async def count_listed() -> set[int]:
            counts = set()
            while not restoring.done():
                counts.add(len(names & (await db.containers()).keys()))
            return counts

        assert set().union(*await asyncio.gather(*(count_listed() for _ in range(4)))) <= {0, len(names)}
        await restoring

    cluster.run(scenario())
