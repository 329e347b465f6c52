"""No commit relies on a copy that a failure has taken, and the health notices each file that it has made unreadable."""

import asyncio
import io
import random
from collections import Counter
from contextlib import suppress

import pytest

import gostore as gs
from gostore.store.fs.content.replicas import Replicas
from gostore.store.fs.namespace.transactions import Transactions
from tests.support.rest import rest

CHUNK = 4096
DATA = random.Random(1).randbytes(24 * CHUNK)
SMALL = {f"/d/{number}": random.Random(number).randbytes(CHUNK) for number in range(24)}


def store(replication="raft"):
    fs = {"chunk_size_bytes": CHUNK, "inline_size_bytes_max": 100}
    return gs.simulate(5, seed=1, db={"shards": 1, "replication": replication}, fs=fs, hashed=False)


def bystanders(cluster):
    """Return the nodes that hold no replica of the only shard, so that their failure delays no commit."""
    return sorted(set(cluster.nodes) - set(cluster.locate_file_sync("/")["owners"]), reverse=True)


async def strike(cluster, fault, victim):
    """Inject a fault, and return once the other nodes know of it."""
    await getattr(cluster.faults, "lose_disk" if fault == "replace_disk" else fault)(victim)
    if fault == "replace_disk":
        await cluster.faults.restart(victim)  # It can join only after its former life was declared offline.
    await cluster.wait_state(victim, "offline")


def run_with_fault(cluster, monkeypatch, step, call, fault):
    """Run a call, and strike a bystander. Return the call's error, if any.

    The fault follows the first ``step`` of ``Replicas``, or precedes the step ``commit_entry``.
    """
    victims = bystanders(cluster)
    owner = Transactions if step == "commit_entry" else Replicas
    original = getattr(owner, step)
    held, struck = [], []

    async def wait_for_fault(node):
        if not held:
            held.append(node)
            while not struck:  # noqa: ASYNC110 - the node and the test have different event loops
                await asyncio.sleep(0.05)

    async def hold_up(part, *args, **options):
        if owner is Transactions:
            await wait_for_fault(part._env.name)
        result = await original(part, *args, **options)
        await wait_for_fault(part._env.name)
        return result

    async def main():
        task = asyncio.ensure_future(call(cluster.fs))
        while not held:  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        victim = next(name for name in victims if name not in held)
        await strike(cluster, fault, victim)
        struck.append(victim)
        await asyncio.wait([task])
        return task.exception()

    monkeypatch.setattr(owner, step, hold_up)
    return cluster.run(main())


WRITES = {
    "write": ("store", lambda fs: fs.write("/d/f", DATA, replicas=1, via="n1"), {"/d/f": DATA}),
    "two_copies": ("store", lambda fs: fs.write("/d/f", DATA, replicas=2, via="n1"), {"/d/f": DATA}),
    "append": ("store", lambda fs: fs.append("/d/f", DATA, replicas=1, via="n1"), {"/d/f": DATA}),
    "batch": ("store", lambda fs: fs.write_many(SMALL.items(), replicas=1), SMALL),
    "lower": ("duplicate", lambda fs: fs.update("/d/old", replicas=1), {"/d/old": DATA}),
    "lower_by_append": (
        "duplicate", lambda fs: fs.append("/d/old", b"+", replicas=1, via="n1"), {"/d/old": DATA + b"+"},
    ),
}  # fmt: skip


@pytest.mark.slow_except("write-kill", "lower-replace_disk", "batch-stop")
@pytest.mark.parametrize("fault", ["kill", "stop", "replace_disk"])
@pytest.mark.parametrize("kind", WRITES)
def test_a_file_is_readable_although_a_node_has_failed_before_its_commit(kind, fault, monkeypatch):
    step, call, expected = WRITES[kind]
    with store() as cluster:
        cluster.fs.write_sync("/d/old", DATA)
        assert run_with_fault(cluster, monkeypatch, step, call, fault) is None
        cluster.wait_settled_sync()
        assert {path: cluster.fs.read_sync(path) for path in expected} == expected


@pytest.mark.slow_except("quorum-write")
@pytest.mark.parametrize("kind", ["write", "lower"])
@pytest.mark.parametrize("replication", ["quorum", "primary_backup"])
def test_the_weaker_policies_confirm_chunks_too(replication, kind, monkeypatch):
    step, call, expected = WRITES[kind]
    with store(replication) as cluster:
        cluster.fs.write_sync("/d/old", DATA)
        assert run_with_fault(cluster, monkeypatch, step, call, "replace_disk") is None
        cluster.wait_settled_sync()
        assert {path: cluster.fs.read_sync(path) for path in expected} == expected


@pytest.mark.parametrize("kind", ["lower", "lower_by_append"])
def test_fewer_copies_survive_a_failure_while_their_commit_waits(kind, monkeypatch):
    _, call, _ = WRITES[kind]
    with store() as cluster:
        cluster.fs.write_sync("/d/old", DATA)
        assert run_with_fault(cluster, monkeypatch, "commit_entry", call, "replace_disk") is None
        cluster.wait_settled_sync()
        assert cluster.fs.read_sync("/d/old", size=len(DATA)) == DATA
        assert cluster.fs.check_sync()["orphans"] == 0


def test_an_upload_over_http_is_refused_if_a_failure_has_taken_a_chunk(kit, monkeypatch):
    async def main(http):
        async def store_and_lose_a_node(replicas, *args, **options):
            await original(replicas, *args, **options)
            if "n3" in http.cluster.nodes:
                await http.cluster.kill("n3")
                http.cluster.online("n1", "n2")

        http.cluster.replicas = 1
        http.cluster.online("n1", "n2", "n3")
        await http("POST", "/f", 201, data=b"before")
        monkeypatch.setattr(Replicas, "store", store_and_lose_a_node)
        assert "a node failed during the write" in (await http("PUT", "/f", 503, data=DATA))[1]["detail"]
        assert (await http("GET", "/f", 200))[1] == b"before"

    original = Replicas.store
    rest(kit, main)


def test_without_a_failure_no_call_asks_for_its_chunks_again(monkeypatch):
    asked = Counter()
    transfer = Replicas.transfer

    def count(replicas, node, function, *args, **options):
        asked[function, node] += 1
        return transfer(replicas, node, function, *args, **options)

    def requests(call, *args, **options):
        """Return the most requests of each kind that one node gets."""
        cluster.wait_settled_sync()
        asked.clear()
        call(*args, **options)
        return {function: count for (function, _), count in reversed(asked.most_common())}

    with store() as cluster:
        monkeypatch.setattr(Replicas, "transfer", count)
        fs = cluster.fs
        fs.write_sync("/first", "x", replicas=1)  # The first number changes the view, which starts a pass of repair.
        assert requests(fs.write_sync, "/f", DATA, keep=1) == {"put_all": 1}
        assert requests(fs.append_sync, "/f", DATA[::-1][:5000]) == {"put_all": 1}
        assert requests(fs.write_many_sync, SMALL.items()) == {"put_all": 1}
        assert requests(fs.restore_sync, "/f", 1) == {}
        assert requests(fs.copy_sync, "/f", "/g") == {"pin": 1}
        assert requests(fs.update_sync, "/g", replicas=1) == {"duplicate": 3, "pin": 1}


def test_a_stream_that_cannot_be_sent_again_fails_without_effect(monkeypatch):
    class Pipe(io.BytesIO):
        def seekable(self):
            return False

    with store() as cluster:
        cluster.fs.write_sync("/f", "before")
        source = Pipe(DATA * 11)
        error = run_with_fault(
            cluster, monkeypatch, "store", lambda fs: fs.write("/f", source, replicas=1, via="n1"), "kill"
        )
        assert (type(error), error.definite) == (gs.Unavailable, True)
        assert cluster.fs.read_sync("/f") == b"before"


def test_a_copy_does_not_replace_a_file_once_its_source_is_gone(monkeypatch):
    with store() as cluster:
        cluster.fs.write_sync("/source", DATA, replicas=1)
        cluster.fs.write_sync("/target", "before")
        copy = lambda fs: fs.copy("/source", "/target", overwrite=True)  # noqa: E731
        assert isinstance(run_with_fault(cluster, monkeypatch, "hold", copy, "replace_disk"), gs.Corrupt)
        assert cluster.fs.read_sync("/target") == b"before"


def test_more_copies_are_completed_from_those_already_made(monkeypatch):
    with store() as cluster:
        cluster.fs.write_sync("/f", DATA, replicas=1)
        change = lambda fs: fs.update("/f", replicas=2)  # noqa: E731
        assert run_with_fault(cluster, monkeypatch, "duplicate", change, "lose_disk") is None
        assert cluster.fs.read_sync("/f") == DATA


@pytest.mark.parametrize(("fault", "error"), [("replace_disk", gs.Corrupt), ("kill", gs.Unavailable)])
def test_a_version_whose_copies_are_gone_is_not_restored(fault, error):
    with store() as cluster:
        cluster.fs.write_sync("/f", DATA, replicas=1, keep=1)
        cluster.run(strike(cluster, fault, bystanders(cluster)[0]))
        cluster.fs.write_sync("/f", "present")
        with pytest.raises(error, match="version 1 of /f"):
            cluster.fs.restore_sync("/f", 1)
        assert cluster.fs.read_sync("/f") == b"present"


def test_the_health_notices_a_lost_chunk_of_a_file_that_keeps_growing():
    async def append_steadily():
        while True:
            with suppress(gs.GoStoreError):
                await cluster.fs.write_at("/log", len(DATA), random.Random(cluster.time_s).randbytes(CHUNK))

    async def main():
        appending = asyncio.ensure_future(append_steadily())
        await cluster.faults.delay(0.02)
        await strike(cluster, "kill", victim)
        await cluster.sleep(5)
        appending.cancel()
        return (await cluster.snapshot())["health"]["chunks"]["state"]

    with store() as cluster:
        cluster.fs.write_sync("/log", DATA, replicas=1)
        victim = bystanders(cluster)[0]
        assert cluster.run(main()) == "unreachable"
