"""What a client knows of the members when nobody tells it, as with ``gs.connect``."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import replace

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, Timeout, Unavailable, UnknownService
from gostore.sim import SimCluster


@pytest.fixture
def cluster() -> Iterator[SimCluster]:
    with gs.simulate(3, seed=1, db={"shards": 2}) as found:
        found.wait_settled_sync()
        found._connection.processes.clear()  # as for a client that has not started the nodes
        yield found


def test_a_node_that_is_new_to_the_client_can_be_asked(cluster: SimCluster) -> None:
    async def scenario() -> None:
        connection = cluster._connection
        assert connection is not None
        del connection.members["n3"]
        await connection.call("admin", "ping", via="n3")
        del connection.members["n3"]
        await connection.call_node("n3", "admin", "ping")
        with pytest.raises(BadRequest, match="node 'n9' does not exist; existing nodes: n1, n2, n3"):
            await connection.call_node("n9", "admin", "ping")

    cluster.run(scenario())


def test_a_node_that_runs_at_another_address_is_found_there(cluster: SimCluster) -> None:
    """Also if all calls succeed meanwhile, as the others answer them."""

    async def scenario() -> None:
        connection = cluster._connection
        assert connection is not None
        address = connection.members["n2"]
        connection.members["n2"] = replace(address, tcp_port=1, udp_port=1)
        connection.shun("n2")
        async with asyncio.timeout(60.0):
            while connection.members["n2"] != address:  # noqa: ASYNC110 - the client tells nobody
                await asyncio.sleep(1.0)
        await connection.call_node("n2", "admin", "ping")

    cluster.run(scenario())


def test_no_call_goes_round_a_connection_that_is_closed(cluster: SimCluster) -> None:
    async def scenario() -> None:
        connection = cluster._connection
        assert connection is not None
        for name in cluster.nodes:
            await cluster.faults.pause(name)
        connection.is_usable = lambda name: True
        loop = asyncio.get_running_loop()
        call = asyncio.ensure_future(connection.call("admin", "ping"))
        while not connection.endpoint.statistics()["calls_in_flight"]:  # noqa: ASYNC110 - it tells nobody
            await asyncio.sleep(0.001)
        begun_s = loop.time()
        await connection.close()
        with pytest.raises(gs.GoStoreError):
            await call
        assert loop.time() - begun_s < 1.0, "of virtual time"

    cluster.run(scenario())


@pytest.mark.parametrize("members", [3, 20])
def test_what_takes_long_everywhere_is_waited_for_in_the_end(
    cluster: SimCluster, monkeypatch: pytest.MonkeyPatch, members: int
) -> None:
    """In a large cluster, too, where a round takes long."""

    async def scenario() -> None:
        connection = cluster._connection
        assert connection is not None
        connection.members.update({f"m{number}": connection.members["n1"] for number in range(members - 3)})

        async def answer(node: str, *args: object, patience_s: float = 0.0, **options: object) -> str:
            await asyncio.sleep(min(patience_s, 4.0))
            if patience_s < 4.0:
                raise Timeout("no answer in time")
            return "answered"

        monkeypatch.setattr(connection.endpoint, "call", answer)
        monkeypatch.setattr(connection, "shun", lambda node: None)
        assert await connection.call("db", "get") == "answered"  # type: ignore[comparison-overlap]

    cluster.run(scenario())


def test_a_node_that_is_no_member_yet_does_not_tell_who_is(
    cluster: SimCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It was started with an empty disk, and answers before it has joined: a client would see an empty cluster."""

    async def scenario() -> None:
        connection = cluster._connection
        assert connection is not None
        call = connection.endpoint.call
        joined = asyncio.Event()
        new, *others = connection.members.values()

        async def answer(to: object, *args: object, **options: object) -> object:
            reply = await call(to, *args, **options)  # type: ignore[arg-type]
            return reply if to != new or joined.is_set() else replace(reply, value={**reply.value, "members": {}})

        monkeypatch.setattr(connection.endpoint, "call", answer)
        connection.members.clear()
        connection.seeds = new, *others
        await connection.refresh()
        assert set(connection.members) == {"n1", "n2", "n3"}
        connection.members.clear()
        connection.seeds = (new,)
        with pytest.raises(Unavailable, match="is starting"):
            await connection.refresh(2.0)
        asyncio.get_running_loop().call_later(1.0, joined.set)
        await connection.refresh()
        assert set(connection.members) == {"n1", "n2", "n3"}

    cluster.run(scenario())


def test_running_members_are_found_by_name_or_at_a_seed(cluster: SimCluster) -> None:
    connection = cluster._connection
    assert connection is not None
    cluster.faults.kill_sync("n2")
    incarnations = {node["name"]: node["incarnation"] for node in cluster.snapshot_sync()["nodes"]}
    connection.seeds = tuple(connection.members.values())
    del connection.members["n3"]  # as if it had come back at another address
    assert cluster.run(connection.find_running(["n2", "n3"], 1.0)) == {"n3": incarnations["n3"]}
    connection.seeds = ()
    assert cluster.run(connection.find_running(["n1", "n2"], 1.0)) == {"n1": incarnations["n1"]}


def test_a_node_that_starts_is_not_the_last_word_on_a_write(
    cluster: SimCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It lost its disk, and serves nothing until it has joined again. The attempt before may have had its effect."""

    async def scenario() -> None:
        connection = cluster._connection
        assert connection is not None
        call = connection.endpoint.call
        answers = {"n1": Timeout("no answer"), "n2": UnknownService("n2 has no service 'fs'; its services: none")}

        async def answer(to: str, service: str, *args: object, **options: object) -> object:
            reply = await call(to, service, *args, **options)  # type: ignore[arg-type]
            if service == "fs" and to in answers:
                raise answers[to]
            return reply

        monkeypatch.setattr(connection.endpoint, "call", answer)
        monkeypatch.setattr(connection, "_order", lambda first=None: ["n1", "n2", "n3"])
        await cluster.fs.write("/f", b"1")
        assert (await cluster.fs.header("/f"))["version"] == 1
        answers["n3"] = answers["n2"]
        with pytest.raises(Timeout) as caught:
            await connection.call("fs", "mkdir", "/d", timeout_s=2.0)
        assert not caught.value.definite
        with pytest.raises(UnknownService):  # what only some nodes may serve
            await connection.call("mine", "function")

    cluster.run(scenario())
