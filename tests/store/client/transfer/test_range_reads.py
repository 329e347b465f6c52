"""Large files are read by the names of their chunks."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

import gostore as gs
from gostore.clusters import Testbed
from gostore.common.errors import BadRequest, Conflict
from gostore.store.client.transfer.range_reads import LOOKED_UP, pieces

MIB = 1024 * 1024
CONTENT = random.Random(1).randbytes(11 * MIB + 5)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Testbed]:
    with gs.simulate(4, seed=3) as cluster:
        cluster.fs.write_sync("/large", CONTENT)
        yield cluster


@pytest.fixture
def asked(cluster: Testbed, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The functions of fs that the client called."""
    connection, found = cluster.fs._connection(), list[str]()
    send = connection.send

    async def counted(request: Any, *args: Any) -> Any:
        if request.service == "fs":
            found.append(request.function)
        return await send(request, *args)

    monkeypatch.setattr(connection, "send", counted)
    return found


def test_the_pieces_cover_the_file_and_the_last_is_looked_up() -> None:
    rng = random.Random(2)
    for _ in range(200):
        sizes = [
            rng.choice((1, 1000, MIB, MIB, 4 * MIB, rng.randrange(1, 3 * MIB))) for _ in range(rng.randrange(1, 60))
        ]
        header = {"chunks": [[str(number), size] for number, size in enumerate(sizes)]}
        owners = {str(number): rng.sample("abcde", 3) for number in range(len(sizes))}
        begins = [sum(sizes[:number]) for number in range(len(sizes))]
        start = rng.randrange(sum(sizes))
        end = rng.randrange(start, sum(sizes)) + 1
        found = list(pieces(header, start, end, owners))
        at = start
        for number, piece in enumerate(found, 1):
            assert piece.start == at
            at += piece.size
            assert bool(piece.parts) == (number < len(found) and number % LOOKED_UP != 0)
            inside = piece.start
            for key, size, low, high in piece.parts:
                assert (size, begins[int(key)] + low) == (sizes[int(key)], inside)
                assert 0 <= low < high <= size
                inside += high - low
            assert not piece.parts or inside == at
            held = Counter(node for key, *_ in piece.parts for node in owners[key])
            assert not held or held[piece.node] == max(held.values())
        assert at == end


def test_a_large_file_is_looked_up_seldom(cluster: Testbed, asked: list[str]) -> None:
    assert cluster.fs.read_sync("/large") == CONTENT
    assert sorted(asked) == ["read", "read", "read_chunks", "read_chunks", "read_chunks"]
    assert cluster.fs.read_sync("/large", 777, 9 * MIB) == CONTENT[777 : 777 + 9 * MIB]


def test_chunks_that_are_gone_are_no_obstacle(cluster: Testbed) -> None:
    """A file that was replaced by another, and its chunks removed, is noticed as such."""
    cluster.fs.write_sync("/gone", CONTENT[1:])
    found = cluster.fs.stream_sync("/gone")
    first = next(found)
    cluster.fs.write_sync("/gone", b"another")
    cluster.wait_settled_sync()
    cluster.fs.collect_sync()
    with pytest.raises(Conflict, match="/gone was replaced"):
        next(found)
    assert first == CONTENT[1 : 1 + 4 * MIB]


def test_a_node_checks_what_it_is_asked_for(cluster: Testbed) -> None:
    key = "0" * 64
    part = [key, MIB, 0, MIB]
    for parts in (
        [[key, MIB, 0]],
        [[key, MIB, 1, 1]],
        [[key, MIB, 0, MIB + 1]],
        [["x", 1, 0, 1]],
        [part] * 5,
        None,
        [],
    ):
        with pytest.raises(BadRequest):
            cluster.run(cluster.fs._connection().call("fs", "read_chunks", parts))
    reply = cluster.run(cluster.fs._connection().call("fs", "read_chunks", [part]))
    assert (reply.value, bytes(reply.data)) == (False, b"")


def test_pieces_are_asked_of_nodes_that_hold_them(cluster: Testbed, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gostore.store.client.transfer.range_reads.OWNERS_FROM_BYTES", MIB)
    connection, found = cluster.fs._connection(), list[tuple[Any, Any]]()
    call = connection.call

    async def noted(service: str, function: str, *args: Any, first: str | None = None, **options: Any) -> Any:
        if function == "read_chunks":
            found.append((args[0], first))
        return await call(service, function, *args, first=first, **options)

    monkeypatch.setattr(connection, "call", noted)
    assert cluster.fs.read_sync("/large") == CONTENT
    assert found
    for parts, node in found:
        keys = [key for key, *_ in parts]
        held = cluster.run(connection.call("chunks", "has", keys, via=node)).value
        assert any(held)
