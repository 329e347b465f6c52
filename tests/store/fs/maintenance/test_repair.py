from __future__ import annotations

import asyncio
import hashlib
import random
from collections import Counter
from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from typing import Any

import pytest

from gostore.common.errors import Corrupt, Unavailable
from gostore.store.fs.cluster_interfaces import gather_bounded, owners_of
from gostore.store.fs.content.replicas import PIN_FIRST_BYTES
from gostore.store.fs.maintenance.repair import PIN_TIMEOUT_S
from gostore.store.ring import NodeState
from tests.support.seeds import then_sweep


def blob(size: int, seed: int = 0) -> bytes:
    return random.Random(seed).randbytes(size)


async def fill(cluster: Any, files: int = 12) -> dict[str, bytes]:
    contents = {f"/d/{number}": blob(3000 + 1500 * number, number) for number in range(files)}
    names = list(cluster.nodes)
    for number, (path, data) in enumerate(contents.items()):
        await cluster.ask(names[number % len(names)], "write", path, data=data)
    return contents


async def verify(cluster: Any, contents: dict[str, bytes]) -> None:
    for path, data in contents.items():
        for name in cluster.nodes:
            assert (await cluster.ask(name, "read", path))[1] == data


async def problems(cluster: Any) -> set[Any]:
    check = await cluster.ask(next(iter(cluster.nodes)), "check")
    return {check[what] for what in ("lost", "under_replicated", "orphans", "dangling")} | {*check["unreached"]}


def exact(cluster: Any) -> None:
    """Every chunk is where its owners are, and nowhere else."""
    held = {key for node in cluster.nodes.values() for key in node.blobs.data}
    for key in held:
        assert sorted(cluster.copies(key)) == sorted(owners_of(cluster.view, key))


@pytest.mark.parametrize("seed", range(8))
def test_the_copies_of_a_lost_node_are_restored_while_reads_succeed(kit: SimpleNamespace, seed: int) -> None:
    async def main() -> None:
        async with kit.Cluster(seed) as cluster:
            contents = await fill(cluster)
            victim = cluster.names[seed % 5]
            await cluster.kill(victim)
            await verify(cluster, contents)  # before anybody knows
            cluster.online(*cluster.nodes)
            await verify(cluster, contents)  # while it is repaired
            await cluster.settle()
            exact(cluster)
            assert await problems(cluster) == {0}
            assert sum(node.fs.repair.copied for node in cluster.nodes.values()) > 0
            await verify(cluster, contents)

    kit.run(main)


@pytest.mark.slow_except("0", "1", "2", "3")
@pytest.mark.parametrize("seed", range(8))
def test_copies_move_when_nodes_join_and_leave(kit: SimpleNamespace, seed: int) -> None:
    async def main() -> None:
        async with kit.Cluster(seed) as cluster:
            contents = await fill(cluster)
            rng = random.Random(seed)
            for _ in range(6):
                down = [name for name in cluster.names if name not in cluster.nodes]
                if down and rng.random() < 0.6:
                    await cluster.start(rng.choice(down))
                elif len(cluster.nodes) > 3:
                    await cluster.kill(rng.choice(list(cluster.nodes)))
                    path = rng.choice(list(contents))
                    cluster.online(*cluster.nodes)
                    contents[path] = blob(rng.randrange(20_000), rng.randrange(1000))
                    await cluster.ask(rng.choice(list(cluster.nodes)), "write", path, data=contents[path])
                cluster.online(*cluster.nodes)
                if rng.random() < 0.5:
                    await asyncio.sleep(rng.random())
                else:
                    await cluster.settle()
                await verify(cluster, contents)
            await cluster.settle()
            exact(cluster)
            assert await problems(cluster) == {0}

    kit.run(main)


@pytest.mark.slow_except("0", "1", "2")
@pytest.mark.parametrize("seed", range(8))
def test_views_that_arrive_late_and_in_pieces_lose_nothing(kit: SimpleNamespace, seed: int) -> None:
    """Nodes act on different views for a while: each ring change is told to a part of them first."""

    async def main() -> None:
        async with kit.Cluster(seed) as cluster:
            contents = await fill(cluster)
            rng = random.Random(seed)
            for _ in range(12):
                online = rng.sample(cluster.names, rng.randrange(3, 6))
                told = [name for name in cluster.names if rng.random() < 0.5]
                cluster.online(*online, told=told)
                await asyncio.sleep(rng.random() * 2)
                for path, data in contents.items():
                    node = rng.choice(cluster.names)
                    if rng.random() < 0.2:
                        await cluster.ask(node, "write", path, data=data)
                held = {key for disk in cluster.disks.values() for key in disk.data}
                for node in cluster.nodes.values():
                    for path in contents:
                        header = await node.fs.find(path)
                        assert all(chunk.key in held for chunk in header.chunks)
            cluster.online(*cluster.names)
            await cluster.settle()
            exact(cluster)
            await verify(cluster, contents)
            assert await problems(cluster) == {0}

    kit.run(main)


@pytest.mark.slow_except("0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11")
@pytest.mark.parametrize("seed", then_sweep(range(15), 30))
def test_a_returning_node_does_not_restore_deleted_chunks(kit: SimpleNamespace, seed: int) -> None:
    """Its repair copies old chunks to their owners while its collection finds that nothing references them."""

    async def main() -> None:
        async with kit.Cluster(seed) as cluster:
            contents = await fill(cluster)
            await cluster.kill("n3")
            cluster.online(*cluster.nodes)
            await cluster.settle()
            await cluster.ask("n1", "write", "/keep", data=contents["/d/5"])
            await cluster.ask("n1", "delete", "/d", True)
            await cluster.settle()
            rng = random.Random(seed)
            cluster.before_call = lambda *_: asyncio.sleep(rng.random())  # a slow network
            await cluster.start("n3")
            cluster.online(*cluster.names)
            await cluster.settle()
            assert await problems(cluster) == {0}
            exact(cluster)
            assert (await cluster.ask("n3", "read", "/keep"))[1] == contents["/d/5"]

    kit.run(main)


def test_the_chunks_of_a_crashed_writer_are_collected_automatically(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            upload = await cluster.ask("n2", "begin", "/f")
            await cluster.ask("n2", "append", upload, 0, data=blob(50_000))
            await cluster.kill("n2")
            cluster.online(*cluster.nodes)
            await cluster.settle()
            assert cluster.kv.values("fs.intents") == {}
            assert not any(node.blobs.data for node in cluster.nodes.values())

    kit.run(main)


def test_a_damaged_copy_is_passed_over_and_healed(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            data = blob(4096)
            written = await cluster.ask("n1", "write", "/f", data=data)
            key = written["chunks"][0][0]
            await cluster.settle()
            for name in cluster.copies(key):
                disk = cluster.disks[name]
                disk.data[key] = disk.data[key][:-1] + bytes([disk.data[key][-1] ^ 1])
                for reader in cluster.names:
                    assert (await cluster.ask(reader, "read", "/f"))[1] == data
                    assert (await cluster.ask(reader, "read", "/f", 10, 10))[1] == data[10:20]
                await cluster.ask(name, "read", "/f")
                await cluster.settle()
                assert disk.get(key) == data
            assert sum(node.fs.healer.healed for node in cluster.nodes.values()) == 3

    kit.run(main)


def test_without_any_good_copy_the_damaged_ones_stay_and_the_error_says_so(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            written = await cluster.ask("n1", "write", "/f", data=blob(4096))
            key = written["chunks"][0][0]
            for name in cluster.copies(key):
                cluster.disks[name].data[key] = b"damaged"
            for reader in cluster.names:
                with pytest.raises(Corrupt, match="^/f is damaged on n., n. and n.: restore it from a backup"):
                    await cluster.ask(reader, "read", "/f")
            with pytest.raises(Corrupt, match="^/f is damaged on"):
                await cluster.ask("n1", "patch", "/f", 10, data=b"more")
            assert len(cluster.copies(key)) == 3
            await cluster.settle()  # nothing is left to do, until the file is written again
            (lost,) = await cluster.ask("n1", "lost")
            assert (lost["path"], lost["version"], lost["nodes"]) == ("/f", 0, cluster.copies(key))
            await cluster.ask("n1", "write", "/f", data=blob(4096))
            await cluster.settle()
            assert await cluster.ask("n1", "lost") == []
            assert (await cluster.ask("n2", "read", "/f"))[1] == blob(4096)

    kit.run(main)


def test_a_write_goes_on_with_a_majority_and_repair_does_the_rest(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            await cluster.kill("n5")  # the view still counts on it
            contents = await fill(cluster)
            await verify(cluster, contents)
            await cluster.start("n5")
            cluster.online(*cluster.names)
            await cluster.settle()
            exact(cluster)
            assert await problems(cluster) == {0}

    kit.run(main)


def test_a_write_that_reaches_no_majority_fails_and_leaves_nothing(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            cluster.partition(["n1"])
            with pytest.raises(Unavailable, match="majority"):
                await cluster.ask("n1", "write", "/f", data=blob(4096))
            cluster.cuts = []
            assert not await cluster.ask("n2", "exists", "/f")
            await asyncio.sleep(60)
            await cluster.settle()
            assert not any(disk.data for disk in cluster.disks.values())

    kit.run(main)


def test_a_writer_with_an_old_view_has_its_chunks_moved(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            cluster.online("n2", "n3", "n4", told=["n2", "n3", "n4", "n5"])
            data = blob(40_000)
            await cluster.ask("n1", "write", "/f", data=data)
            cluster.nodes["n1"].move_to(cluster.view)
            await cluster.settle()
            exact(cluster)
            assert (await cluster.ask("n2", "read", "/f"))[1] == data

    kit.run(main)


def test_a_surplus_copy_is_deleted_only_after_the_owner_has_a_copy(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=2) as cluster:
            data = blob(4096)
            written = await cluster.ask("n1", "write", "/f", data=data)
            key = written["chunks"][0][0]
            del cluster.disks["n2"].data[key]
            tries = 0

            def lose(_source: str, _to: str, _service: str, function: str, _args: Any) -> None:
                nonlocal tries
                if function == "put":
                    tries += 1
                    assert cluster.disks["n1"].data
                    if tries < 5:
                        raise Unavailable("the disk is full")

            cluster.before_call = lose
            cluster.online("n2")
            await cluster.settle()
            assert tries == 5
            assert cluster.copies(key) == ["n2"]

    kit.run(main)


def test_nodes_that_take_each_other_for_the_owner_do_not_both_delete_their_copies(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=2) as cluster:
            data = blob(4096)
            await cluster.ask("n1", "write", "/f", data=data)
            # A fork: two views of one epoch.
            cluster.online("n1", told=["n2"])
            cluster.nodes["n1"].move_to(replace(cluster.make_view(cluster.view.epoch, ["n2"]), digest=99))
            await asyncio.sleep(30)
            assert (await cluster.ask("n1", "read", "/f"))[1] == data
            cluster.online("n1")
            await cluster.settle()
            exact(cluster)
            assert (await cluster.ask("n2", "read", "/f"))[1] == data

    kit.run(main)


def test_a_surplus_copy_that_somebody_relied_on_meanwhile_stays_for_another_pass(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=2) as cluster:
            written = await cluster.ask("n1", "write", "/f", data=blob(4096))
            key = written["chunks"][0][0]
            passes: list[bool] = []

            def rely(source: str, to: str, _service: str, function: str, _args: Any) -> None:
                if (source, to, function) == ("n1", "n2", "pin"):
                    passes.append(cluster.nodes["n1"].fs.holder.pin(key) if not passes else True)

            cluster.before_call = rely
            cluster.online("n2")
            await cluster.settle()
            assert passes == [True, True]
            assert cluster.copies(key) == ["n2"]

    kit.run(main)


def test_a_surplus_copy_stays_while_its_owner_has_another_view(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=2) as cluster:
            written = await cluster.ask("n1", "write", "/f", data=blob(4096))
            key = written["chunks"][0][0]
            cluster.online("n2", told=["n1"])
            await asyncio.sleep(30)
            assert cluster.copies(key) == ["n1", "n2"]
            cluster.nodes["n2"].move_to(cluster.view)
            cluster.nodes["n1"].fs.repair.view_changed()
            await cluster.settle()
            assert cluster.copies(key) == ["n2"]

    kit.run(main)


def test_a_copy_that_a_writer_could_not_make_is_made_soon(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            lost: list[str] = []

            def lose(_from: str, to: str, _service: str, function: str, _args: Any) -> None:
                if function == "put_all" and not lost:
                    lost.append(to)
                    raise Unavailable("the disk is full")

            cluster.before_call = lose
            await cluster.ask("n1", "write", "/f", data=blob(4096))
            assert lost
            await asyncio.sleep(1)
            await cluster.settle()
            exact(cluster)
            assert await problems(cluster) == {0}

    kit.run(main)


def test_a_query_to_a_dead_owner_does_not_delay_the_repair_of_its_copies(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            await fill(cluster)
            await cluster.settle()
            await cluster.kill("n3")
            for node in cluster.nodes.values():
                for key in node.blobs.data:
                    node.fs.repair.consider(key)
            await asyncio.sleep(PIN_TIMEOUT_S / 10)
            cluster.online(*cluster.nodes)
            await asyncio.sleep(PIN_TIMEOUT_S / 10)
            exact(cluster)

    kit.run(main)


def test_a_chunk_that_none_of_its_owners_holds_is_found(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            data = blob(4096)
            written = await cluster.ask("n1", "write", "/f", data=data)
            await cluster.settle()
            key = written["chunks"][0][0]
            owners = cluster.copies(key)
            stranger = next(name for name in cluster.names if name not in owners)
            cluster.disks[stranger].data[key] = data
            for name in owners:
                del cluster.disks[name].data[key]
            for name in cluster.names:
                assert (await cluster.ask(name, "read", "/f"))[1] == data

    kit.run(main)


def test_a_reader_rejects_bytes_with_a_wrong_hash(kit: SimpleNamespace) -> None:
    """The holder read them rightly, and they were damaged later."""

    async def main() -> None:
        async with kit.Cluster() as cluster:
            data = blob(4096)
            written = await cluster.ask("n1", "write", "/f", data=data)
            await cluster.settle()
            owners = cluster.copies(written["chunks"][0][0])
            reader = next(name for name in cluster.names if name not in owners)
            liar = cluster.nodes[owners_of(cluster.view, written["chunks"][0][0])[0]]
            liar.fs.holder.get = lambda _key: b"x" * 4096
            assert (await cluster.ask(reader, "read", "/f"))[1] == data

    kit.run(main)


def test_a_chunk_that_is_being_copied_is_not_collected_so_that_its_copy_is_seen(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            data = blob(4096)
            key = hashlib.sha256(data).hexdigest()
            gate = asyncio.Event()
            copying = asyncio.Event()

            async def wait() -> None:
                copying.set()
                await gate.wait()

            def hold(_from: str, _to: str, _service: str, function: str, _args: Any) -> Any:
                return wait() if function == "put" else None

            cluster.before_call = hold
            cluster.disks["n3"].data[key] = data
            cluster.nodes["n3"].fs.repair.consider(key)
            await copying.wait()
            done = await cluster.ask("n1", "collect")
            assert (done["chunks"], done["kept"]) == (0, 1)
            gate.set()
            await cluster.settle()
            assert (await cluster.ask("n1", "check"))["orphans"] == 1
            await cluster.ask("n1", "collect")
            assert await problems(cluster) == {0}

    kit.run(main)


def test_a_repair_publishes_events(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            await fill(cluster)
            await cluster.kill("n3")
            seen: list[Any] = []
            for node in cluster.nodes.values():
                node.env.events.subscribe(seen.append)
            cluster.online(*cluster.nodes)
            await cluster.settle()
            started = [event for event in seen if event.kind == "repair_started"]
            copied = [event for event in seen if event.kind == "chunk_copied"]
            done = [event for event in seen if event.kind == "repair_done"]
            assert started
            assert sorted({event.node for event in started}) == sorted({event.node for event in done})
            assert sum(event.data["missing"] for event in started) >= len(copied) > 0
            assert all(event.data["source"] != event.node for event in copied)
            assert sum(event.data["copied"] for event in done) >= len(copied)

    kit.run(main)


def test_the_error_of_a_full_cluster_names_the_reason(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:

            def refuse(_from: str, to: str, _service: str, function: str, _args: Any) -> None:
                if function == "put_all":
                    raise Unavailable(f"the disk of {to} is full")

            cluster.before_call = refuse
            with pytest.raises(Unavailable, match="n2: the disk of n2 is full; n3: the disk of n3 is full"):
                await cluster.ask("n1", "write", "/f", data=blob(4096))

    kit.run(main)


def test_many_jobs_need_few_tasks(kit: SimpleNamespace) -> None:
    async def main() -> None:
        most = 0

        async def job(number: int) -> int:
            nonlocal most
            most = max(most, len(asyncio.all_tasks()))
            await asyncio.sleep(0)
            if number < 0:
                raise Unavailable("no")
            return number

        found = await gather_bounded([partial(job, number) for number in range(1000)], 4)
        assert found == list(range(1000))
        assert most == 1 + 4
        with pytest.raises(Unavailable):
            await gather_bounded([partial(job, number) for number in (1, -1, 2)], 2)
        assert await gather_bounded([]) == []

    kit.run(main)


@pytest.mark.parametrize("size", [4096, PIN_FIRST_BYTES + 1])
@pytest.mark.parametrize("met", [True, False])
def test_writing_a_chunk_again_repairs_all_its_corrupt_copies(kit: SimpleNamespace, size: int, met: bool) -> None:
    """``met``: somebody has read the damaged copies before."""

    async def main() -> None:
        async with kit.Cluster(chunk_size_bytes=1 << 20) as cluster:
            data = blob(size)
            key = (await cluster.ask("n1", "write", "/f", data=data))["chunks"][0][0]
            await cluster.settle()
            owners = cluster.copies(key)
            for name in owners:
                cluster.disks[name].data[key] = b"damaged"
            if met:
                with pytest.raises(Corrupt):
                    await cluster.ask("n1", "read", "/f")
            stranger = next(name for name in cluster.names if name not in owners)
            await cluster.ask(stranger, "write", "/f", data=data)
            for name in cluster.names:
                assert (await cluster.ask(name, "read", "/f"))[1] == data
            await cluster.settle()
            assert [cluster.disks[name].data[key] == data for name in owners] == [True] * 3

    kit.run(main)


def test_a_full_owner_is_asked_once_in_a_pass_and_gets_its_copies_when_it_has_space(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3, repairs_in_flight_max=1) as cluster:
            now_s = asyncio.get_running_loop().time
            full_until_s = now_s() + 600
            passes, refused = Counter[str](), Counter[str]()

            def refuse(source: str, to: str, _service: str, function: str, args: Any) -> None:
                passes[source] += to == "n3" and function == "pin"
                if to == "n3" and function in ("put", "put_all") and now_s() < full_until_s:
                    refused[source] += function == "put"  # by repair
                    raise Unavailable("the disk is full")

            cluster.before_call = refuse
            contents = {f"/{number}": blob(4096, number) for number in range(12)}
            for path, data in contents.items():
                await cluster.ask("n1", "write", path, data=data)
            await asyncio.sleep(590)
            assert not any(cluster.disks["n3"].data)
            assert refused.total() > 0
            assert all(refused[name] <= passes[name] < 100 for name in ("n1", "n2"))
            await cluster.settle()
            exact(cluster)
            await verify(cluster, contents)

    kit.run(main)


def _others(cluster: Any, state: NodeState, *names: str) -> None:
    """The next view that all nodes get, with these members in another state than online."""
    view = cluster.make_view(cluster.view.epoch + 1, cluster.names)
    members = {name: replace(member, state=state) if name in names else member for name, member in view.members.items()}
    cluster.view = replace(view, members=members)
    for node in cluster.nodes.values():
        node.move_to(cluster.view)


def test_nothing_is_surplus_while_too_few_members_are_online(kit: SimpleNamespace) -> None:
    """A node that returns may have, for a moment, a view with a single owner."""

    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            key = (await cluster.ask("n1", "write", "/f", data=blob(4096)))["chunks"][0][0]
            await cluster.settle()
            _others(cluster, NodeState.OFFLINE, "n2", "n3")
            await asyncio.sleep(30)
            assert cluster.copies(key) == ["n1", "n2", "n3"]

    kit.run(main)


def test_a_damaged_copy_of_an_owner_does_not_count(kit: SimpleNamespace) -> None:
    """A copy off the ring is the last intact one."""

    async def main() -> None:
        async with kit.Cluster(nodes=4) as cluster:
            data = blob(4096)
            key = (await cluster.ask("n1", "write", "/f", data=data))["chunks"][0][0]
            await cluster.settle()
            owners = cluster.copies(key)
            stranger = next(name for name in cluster.names if name not in owners)
            cluster.disks[stranger].data[key] = data
            for name in owners:
                cluster.disks[name].data[key] = b"damaged"
            seen: list[bool] = []
            remove = cluster.disks[stranger].remove

            async def noted(removed: str) -> bool:
                seen.append(all(cluster.disks[name].data[key] == data for name in owners))
                return bool(await remove(removed))

            cluster.disks[stranger].remove = noted
            cluster.nodes[stranger].fs.repair.consider(key)
            await cluster.settle()
            assert seen == [True], "the copy goes when the owners have healed theirs"
            assert cluster.copies(key) == owners

    kit.run(main)


def test_a_lost_file_does_not_keep_a_node_from_leaving(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=4) as cluster:
            key = (await cluster.ask("n1", "write", "/f", data=blob(4096)))["chunks"][0][0]
            await cluster.settle()
            owners = cluster.copies(key)
            for name in owners:
                cluster.disks[name].data[key] = b"damaged"
            view = cluster.make_view(cluster.view.epoch + 1, cluster.names)
            leaving = replace(view.members[owners[0]], state=NodeState.LEAVING)
            cluster.view = replace(view, members={**view.members, owners[0]: leaving})
            stranger = next(name for name in cluster.names if name not in owners)
            cluster.disks[stranger].data[key] = b"damaged"
            for node in cluster.nodes.values():
                node.move_to(cluster.view)
            await cluster.until(lambda: owners[0] not in cluster.copies(key))

    kit.run(main)


def test_a_flush_waits_for_a_joining_member(kit: SimpleNamespace) -> None:
    """Its disk may be new: until it is online, it is no owner that could lack a copy."""

    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            await cluster.ask("n1", "write", "/f", data=blob(4096))
            await cluster.settle()
            assert await cluster.ask("n1", "flush") == 0
            _others(cluster, NodeState.CONNECTING, "n2")
            assert await cluster.ask("n1", "flush") == 1
            _others(cluster, NodeState.OFFLINE, "n2")  # it may never come back
            assert await cluster.ask("n1", "flush") == 0

    kit.run(main)


def test_a_lost_file_is_named_with_its_directories_and_versions(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            old = await cluster.ask("n1", "write", "/a/b/f", "", {"keep": 1}, data=blob(4096, 1))
            await cluster.ask("n1", "write", "/a/b/f", data=blob(4096, 2))
            await cluster.ask("n1", "write", "/a/whole", data=blob(4096, 3))
            await cluster.settle()
            for disk in cluster.disks.values():
                disk.data[old["chunks"][0][0]] = b"damaged"
            assert await cluster.ask("n2", "lost") == []  # nobody has looked yet
            for name in cluster.names:
                await cluster.ask(name, "scrub")
            (lost,) = await cluster.ask("n2", "lost")
            assert lost["reason"] == "version 1 of /a/b/f is damaged on n1, n2 and n3"
            assert (await cluster.ask("n1", "read", "/a/b/f"))[1] == blob(4096, 2)

    kit.run(main)


def test_a_chunk_that_an_offline_member_may_hold_is_not_reported_lost(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            data = blob(4096)
            key = (await cluster.ask("n1", "write", "/f", data=data))["chunks"][0][0]
            await cluster.settle()
            cluster.disks["n1"].data[key] = cluster.disks["n2"].data[key] = b"damaged"
            _others(cluster, NodeState.OFFLINE, "n3")
            cluster.partition(["n3"])
            with pytest.raises(Unavailable, match="no answer from n3: start the nodes that are down"):
                await cluster.ask("n1", "read", "/f")
            with pytest.raises(Unavailable, match="n3 may have the missing chunks"):
                await cluster.ask("n1", "lost")
            (file,) = await cluster.ask("n1", "lost", True)
            assert file["path"] == "/f", "so n3 must not be removed"
            cluster.cuts = []
            cluster.online(*cluster.names)
            await cluster.settle()
            assert (cluster.disks["n1"].data[key], cluster.disks["n2"].data[key]) == (data, data)
            assert await cluster.ask("n1", "lost", True) == []

    kit.run(main)
