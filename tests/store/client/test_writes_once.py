"""Writes of files that a client repeats at another node: nothing waits for a dead node, and nothing happens twice."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import gostore as gs
from gostore.common.errors import PreconditionFailed
from gostore.sim import SimCluster
from gostore.store.client.connection import Connection
from gostore.store.client.transfer.upload_sources import PIECE_SIZE_BYTES
from tests.support.late_writes import CHANGES, FAULTS, REQUESTS, wrong_after


def _connection(cluster: SimCluster) -> Connection:
    connection = cluster._connection
    assert connection is not None
    connection.is_usable = lambda name: True  # as a client that knows nothing of the faults
    return connection


def _ask_first(connection: Connection, name: str) -> None:
    """Let the next call begin at this node."""
    while connection._order()[1] != name:
        pass


@pytest.mark.slow_except("10-0", "10-1", "10-2", "10-3", "10-4", "10-5", "200000-4", "200000-5")
@pytest.mark.parametrize("seed", range(6))
@pytest.mark.parametrize("size", [10, 200_000, PIECE_SIZE_BYTES + 10])
def test_a_write_through_a_node_that_stops_happens_once(seed: int, size: int) -> None:
    """The node is suspended at any moment of the write, and goes on after the client has written something newer."""
    with gs.simulate(3, seed=seed, db={"shards": 2}) as cluster:
        cluster.wait_settled_sync()
        connection = _connection(cluster)

        async def scenario() -> None:
            loop = asyncio.get_running_loop()
            await cluster.fs.write("/log", b"0")
            _ask_first(connection, "n1")
            begun_s = loop.time()
            write = asyncio.ensure_future(cluster.fs.write("/a", b"1" * size))
            append = asyncio.ensure_future(cluster.fs.append("/log", b"1"))
            await asyncio.sleep(0.0007 * 3**seed)
            await cluster.faults.pause("n1")
            assert (await write)["version"] == 1
            assert (await append)["version"] == 2
            assert loop.time() - begun_s < 10.0, "of virtual time"
            assert (await cluster.fs.write("/a", b"2"))["version"] == 2
            await cluster.faults.resume("n1")
            await cluster.wait_settled()
            assert await cluster.fs.read("/a") == b"2"
            assert await cluster.fs.read("/log") == b"01"

        cluster.run(scenario())


@pytest.mark.parametrize("seed", range(4))
def test_a_condition_that_the_write_itself_has_changed_is_no_error(seed: int) -> None:
    """A lock file: the write that is repeated finds its own file, and not that of somebody else."""
    with gs.simulate(3, seed=seed, db={"shards": 2}) as cluster:
        cluster.wait_settled_sync()
        connection = _connection(cluster)

        async def scenario() -> None:
            _ask_first(connection, "n1")
            write = asyncio.ensure_future(cluster.fs.write("/lock", b"mine", if_none_match="*"))
            await asyncio.sleep(0.002 * 3**seed)
            await cluster.faults.pause("n1")
            assert (await write)["version"] == 1
            with pytest.raises(PreconditionFailed):
                await cluster.fs.write("/lock", b"mine", if_none_match="*")
            assert (await cluster.fs.header("/lock"))["version"] == 1

        cluster.run(scenario())


@pytest.mark.parametrize("size", [10, 200_000])
@pytest.mark.parametrize("answered", [True, False])
def test_an_attempt_that_cannot_be_made_tells_whether_another_was(size: int, answered: bool) -> None:
    """The file had to exist, and its directory is gone. The last node has never heard of either."""
    with gs.simulate(3, seed=1, db={"shards": 2}) as cluster:
        cluster.wait_settled_sync()
        connection = _connection(cluster)

        async def scenario() -> None:
            etag = (await cluster.fs.write("/d/a", b"1", via="n1"))["etag"]
            args = "/d/a", "", {"if_match": etag}, None, ["somebody@", 1, 1]
            store = partial(connection.call_node, data=b"2" * size)
            if answered:
                await store("n1", "fs", "store", *args, False)
            await cluster.fs.delete("/d", recursive=True, via="n1")
            if answered:
                await store("n2", "fs", "store", *args, True)
            else:
                with pytest.raises(PreconditionFailed) as caught:
                    await store("n2", "fs", "store", *args, True)
                assert caught.value.definite
            await cluster.fs.write("/d/a", b"1")
            if not answered:  # now it comes
                with pytest.raises(gs.GoStoreError):
                    await store("n1", "fs", "store", *args, False)
            assert await cluster.fs.read("/d/a") == b"1"

        cluster.run(scenario())


@settings(max_examples=12)
@given(
    st.integers(0, 1000), st.sampled_from(list(REQUESTS)), st.sampled_from(FAULTS), st.sampled_from(list(CHANGES)),
    st.integers(0, 7), st.booleans(), st.booleans(),
)  # fmt: skip
def test_a_request_has_one_effect_wherever_its_path_leads_by_then(
    seed: int, request: str, fault: str, change: str, moment: int, busy: bool, forgotten: bool
) -> None:
    """The directory is deleted, renamed or replaced while an earlier attempt is still under way at a node."""
    assert wrong_after(seed, request, fault, change, moment=moment, busy=busy, forgotten=forgotten) == []


@pytest.mark.parametrize("fault", [pytest.param("isolate in", marks=pytest.mark.slow), "pause"])
def test_nothing_is_left_of_a_request_when_its_client_may_be_forgotten(fault: str) -> None:
    assert wrong_after(1, "write", fault, "file replaced", moment=4, forgotten=True) == []


@pytest.mark.parametrize("change", ["file replaced", "deleted"])
def test_a_request_over_http_ends_with_its_client(change: str) -> None:
    """The node stands still while it commits. Its client hangs up, writes through another node, and then goes on."""
    assert wrong_after(5, "http", "pause", change, moment=5) == []


@pytest.mark.slow_except("isolate both-copy")
@pytest.mark.parametrize("request_", REQUESTS)
@pytest.mark.parametrize("fault", FAULTS)
def test_each_kind_of_request_meets_each_kind_of_fault(request_: str, fault: str) -> None:
    for seed, change in enumerate(CHANGES):
        assert wrong_after(seed, request_, fault, change, moment=seed % 8, busy=seed % 2 == 0) == [], change
