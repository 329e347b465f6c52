"""Changes in the middle of files, renames, copies and versions, against a model of plain dictionaries and bytes."""

from __future__ import annotations

import asyncio
import random
from types import SimpleNamespace
from typing import Any

import pytest

from gostore.common.errors import (
    AlreadyExists,
    BadRequest,
    Conflict,
    NotFound,
    PreconditionFailed,
    TooLarge,
    Unavailable,
)
from gostore.store.fs.attributes import Condition

SIZES = (0, 1, 15, 16, 17, 4095, 4096, 4097, 9000, 20_000)


async def read_all(cluster: Any, node: str, path: str) -> bytes:
    return (await cluster.ask(node, "read", path))[1]


@pytest.mark.parametrize("seed", range(4))
def test_files_change_in_place_as_bytes_do(kit: SimpleNamespace, seed: int) -> None:
    async def main() -> None:
        rng = random.Random(seed)
        async with kit.Cluster(seed) as cluster:
            model: dict[str, bytes] = {}
            for step in range(60):
                node, path = rng.choice(cluster.names), f"/d/{rng.randrange(3)}"
                data = rng.randbytes(rng.choice(SIZES))
                old = model.get(path, b"")
                offset = rng.choice([0, len(old), rng.randrange(len(old) + 1), len(old) + rng.choice(SIZES)])
                kind = rng.choice(["write", "append", "patch", "patch", "cut", "copy", "move", "upload"])
                if kind == "write":
                    await cluster.ask(node, "write", path, data=data)
                    model[path] = data
                elif kind == "append":
                    await cluster.ask(node, "patch", path, data=data)
                    model[path] = old + data
                elif kind == "patch":
                    await cluster.ask(node, "patch", path, offset, data=data)
                    model[path] = old[:offset].ljust(offset, b"\0") + data + old[offset + len(data) :]
                elif kind == "cut":
                    await cluster.ask(node, "patch", path, offset, True)
                    model[path] = old[:offset].ljust(offset, b"\0")
                elif kind == "upload":
                    upload = await cluster.ask(node, "begin", path, "", {}, [offset, False])
                    for start in range(0, len(data), 7000):
                        await cluster.ask(node, "append", upload, start, data=data[start : start + 7000])
                    await cluster.ask(node, "commit", upload)
                    model[path] = old[:offset].ljust(offset, b"\0") + data + old[offset + len(data) :]
                elif path in model:
                    target = f"/d/{rng.randrange(3)}x"
                    arguments = (path, target, True) if kind == "move" else (path, target, False, True)
                    await cluster.ask(node, {"move": "rename", "copy": "duplicate"}[kind], *arguments)
                    model[target] = old
                    if kind == "move":
                        del model[path]
                if step % 10 == 9:
                    await cluster.ask(rng.choice(cluster.names), "collect")
                    for path, content in model.items():
                        assert await read_all(cluster, rng.choice(cluster.names), path) == content, path
            await cluster.settle()
            check = await cluster.ask("n1", "check")
            assert (check["files"], check["lost"], check["orphans"], check["intents"]) == (len(model), 0, 0, 0)
            assert check["dangling"] == 0

    kit.run(main)


def test_appending_keeps_the_chunks_full_and_loses_nothing(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            lines = [f"{number:04d} ".encode() * 60 for number in range(40)]
            await asyncio.gather(
                *(cluster.ask(f"n{n % 5 + 1}", "patch", "/log", data=line) for n, line in enumerate(lines))
            )
            content = await read_all(cluster, "n1", "/log")
            assert sorted(content[at : at + 300] for at in range(0, len(content), 300)) == lines
            header = await cluster.ask("n1", "header", "/log")
            assert [size for _, size in header["chunks"]] == [4096, 4096, 12_000 - 8192]

    kit.run(main)


def test_a_renamed_directory_is_found_at_its_new_path_only_by_everybody(kit: SimpleNamespace) -> None:
    """Also by nodes that know the way to the old one."""

    async def main() -> None:
        async with kit.Cluster() as cluster:
            await cluster.ask("n1", "write", "/a/b/c/f", data=b"1")
            for name in cluster.names:
                assert await read_all(cluster, name, "/a/b/c/f") == b"1"
            await cluster.ask("n2", "rename", "/a/b", "/new/b2")
            for name in cluster.names:
                with pytest.raises(NotFound):
                    await cluster.ask(name, "read", "/a/b/c/f")
                assert await read_all(cluster, name, "/new/b2/c/f") == b"1"
                await cluster.ask(name, "write", f"/a/b/c/{name}", data=b"other")
            names = [entry["name"] for entry in (await cluster.ask("n3", "list", "/new/b2/c"))["children"]]
            assert names == ["f"]
            assert kit.tree_problems(cluster.kv) == []

    kit.run(main)


@pytest.mark.parametrize("seed", range(10))
def test_two_renames_never_make_a_circle(kit: SimpleNamespace, seed: int) -> None:
    async def main() -> None:
        async with kit.Cluster(seed) as cluster:
            await cluster.ask("n1", "mkdir", "/a/x")
            await cluster.ask("n1", "mkdir", "/b/y")
            moves = [cluster.ask("n2", "rename", "/a", "/b/y/a"), cluster.ask("n3", "rename", "/b", "/a/x/b")]
            done = await asyncio.gather(*moves, return_exceptions=True)
            assert any(isinstance(outcome, dict) for outcome in done), done
            found, stack = 0, ["/"]
            while stack:
                found += 1
                path = stack.pop()
                listed = (await cluster.ask("n5", "list", path))["children"]
                stack += [f"{path.rstrip('/')}/{entry['name']}" for entry in listed]
            assert found == (await cluster.ask("n4", "check"))["directories"] >= 5

    kit.run(main)


@pytest.mark.parametrize("function", ["rename", "duplicate"])
def test_a_directory_that_was_made_anew_is_a_target_at_once(kit: SimpleNamespace, function: str) -> None:
    """Also for a node that remembers the one before."""

    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            await cluster.ask("n1", "write", "/in/box/first", data=b"1")
            await cluster.ask("n1", "write", "/from/f", data=b"2")
            await cluster.ask("n2", "delete", "/in", True)
            await cluster.ask("n2", "mkdir", "/in/box")
            assert (await cluster.ask("n1", function, "/from/f", "/in/box/f"))["path"] == "/in/box/f"
            assert await read_all(cluster, "n3", "/in/box/f") == b"2"

    kit.run(main)


def test_what_renames_and_copies_refuse(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            await cluster.ask("n1", "write", "/d/f", data=b"1")
            await cluster.ask("n1", "write", "/g", data=b"2")
            for function, source, target, error in [
                ("rename", "/d", "/d/below", BadRequest),
                ("rename", "/", "/x", BadRequest),
                ("rename", "/none", "/x", NotFound),
                ("rename", "/d", "/g", AlreadyExists),
                ("rename", "/g", "/d/f", AlreadyExists),
                ("rename", "/g", "/d", AlreadyExists),
                ("rename", "/d/f", "/d", AlreadyExists),
                ("duplicate", "/d/f", "/g", AlreadyExists),
            ]:
                with pytest.raises(error):
                    await cluster.ask("n2", function, source, target)
            assert (await read_all(cluster, "n1", "/d/f"), await read_all(cluster, "n1", "/g")) == (b"1", b"2")

    kit.run(main)


def test_versions_are_kept_read_restored_and_pruned(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            contents = [bytes([number]) * 5000 for number in range(6)]
            for content in contents:
                await cluster.ask("n1", "write", "/f", "", {"keep": 3}, data=content)
            assert [header["version"] for header in await cluster.ask("n2", "versions", "/f")] == [6, 5, 4, 3]
            await cluster.settle()
            assert (await cluster.ask("n1", "check"))["chunks"] == 8
            for version in (3, 6):
                assert (await cluster.ask("n3", "read", "/f", 0, -1, version))[1] == contents[version - 1]
            with pytest.raises(Conflict, match="version 6 now, not 2; kept are 6, 5, 4, 3"):
                await cluster.ask("n3", "read", "/f", 0, -1, 2)
            assert (await cluster.ask("n3", "revert", "/f", 4))["version"] == 7
            assert await read_all(cluster, "n1", "/f") == contents[3]
            await cluster.ask("n1", "rename", "/f", "/g")
            assert await cluster.ask("n1", "forget", "/g", 1) == 2
            await cluster.settle()
            assert [header["version"] for header in await cluster.ask("n2", "versions", "/g")] == [7, 6]
            assert (await cluster.ask("n1", "check"))["orphans"] == 0
            await cluster.ask("n1", "delete", "/g")
            await cluster.settle()
            assert not any(disk.data for disk in cluster.disks.values())

    kit.run(main)


def test_conditions_hold_at_the_commit(kit: SimpleNamespace) -> None:
    """Of many who change what they read, one at a time succeeds; the others learn of it and change nothing."""

    async def main() -> None:
        async with kit.Cluster() as cluster:
            created = [
                cluster.ask(name, "write", "/n", "", {"if_none_match": "*"}, data=b"0") for name in cluster.names
            ]
            done = await asyncio.gather(*created, return_exceptions=True)
            assert sum(isinstance(outcome, dict) for outcome in done) == 1
            succeeded = 0

            async def add(name: str) -> None:
                nonlocal succeeded
                for _ in range(10):
                    header, data = await cluster.ask(name, "read", "/n")
                    try:
                        options = {"if_match": header["etag"]}
                        await cluster.ask(name, "write", "/n", "", options, data=str(int(data) + 1).encode())
                    except PreconditionFailed:
                        continue
                    succeeded += 1

            await asyncio.gather(*map(add, cluster.names))
            assert int(await read_all(cluster, "n1", "/n")) == succeeded > 5
            with pytest.raises(PreconditionFailed):
                await cluster.ask("n1", "delete", "/n", False, {"if_match": "1-old"})
            assert await cluster.ask("n1", "exists", "/n")

    kit.run(main)


def test_a_file_moved_while_a_collection_reads_keeps_its_chunks(kit: SimpleNamespace) -> None:
    """From a place that the collection reads later, to one that it has read already."""

    async def main() -> None:
        async with kit.Cluster() as cluster:
            data = random.Random(1).randbytes(9000)
            await cluster.ask("n1", "write", "/f", data=data)
            await cluster.ask("n1", "mkdir", "/d")
            for node in cluster.nodes.values():
                node.fs.collector.want = lambda: None
            scans: list[Any] = []
            scan = cluster.kv.scan

            async def halved(container: str, *arguments: Any, **options: Any) -> Any:
                """A page for each entry of ``fs``; the file moves away from under the collection."""
                if container == "fs" and options.get("limit", 0) > 100:
                    page = await scan(container, *arguments, **{**options, "limit": 1})
                    scans.append(page)
                    entry = page.entries[0] if page.entries else None
                    if entry is not None and not moved and entry.key != "root/f":
                        moved.append(entry.key)
                        home = entry.key.split("/")[0]
                        target = "/d/f" if home != "root" else "/a"
                        await cluster.ask("n4", "rename", "/f", target)
                        moved.append(target)
                    return page
                return await scan(container, *arguments, **options)

            moved: list[str] = []
            cluster.kv.scan = halved
            await cluster.ask("n2", "collect")
            assert len(moved) == 2
            assert len(scans) > 2
            cluster.kv.scan = scan
            assert await read_all(cluster, "n3", moved[1]) == data

    kit.run(main)


def test_a_refused_write_makes_no_directories(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            await cluster.ask("n1", "write", "/f", data=b"1")
            must_exist = {"if_match": "*"}
            for error, function, *args in [
                (PreconditionFailed, "patch", "/typo/deep/f", 0, True, must_exist),
                (PreconditionFailed, "write", "/typo/deep/f", "", {"if_match": "1-abc"}),
                (TooLarge, "patch", "/typo/deep/f", 10**15, False),
            ]:
                for size in (1, 10_000):
                    with pytest.raises(error):
                        await cluster.ask("n2", function, *args, data=b"x" * size)

            async def upload() -> None:
                session = await cluster.ask("n2", "begin", "/typo/deep/f", "", must_exist)
                for offset in range(0, 100_000, 10_000):
                    await cluster.ask("n2", "append", session, offset, data=b"x" * 10_000)

            with pytest.raises(PreconditionFailed):
                await upload()
            for act in (cluster.nodes["n2"].fs.move, cluster.nodes["n2"].fs.copy):
                with pytest.raises(PreconditionFailed):
                    await act("/f", "/typo/deep/f", replacing=Condition(match=("*",)))
            assert [entry["name"] for entry in (await cluster.ask("n3", "list", "/"))["children"]] == ["f"]

    kit.run(main)


def test_text_keeps_its_charset_when_a_part_is_written(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            large = "ż".encode() * 4096  # two chunks

            async def after(path: str, old: bytes, offset: int | None, new: bytes, *, cut: bool = False) -> Any:
                await cluster.ask("n1", "write", path, data=old)
                return (await cluster.ask("n2", "patch", path, offset, cut, data=new)).get("charset")

            for old, offset, new, expected in [
                ("Łódź".encode(), None, b" and more", "utf-8"),
                (b"plain", None, "ż".encode(), "utf-8"),
                (b"plain", None, b" text", None),
                ("Łódź".encode(), None, b"\xe9", None),
                ("Łódź".encode(), 1, b"x", None),  # half of a letter is left
                ("Łódź".encode(), 0, b"xx", "utf-8"),
                (large, None, b"more", "utf-8"),
                (large, len(large), "ż".encode(), "utf-8"),
                (large, None, b"\xe9", None),
                (large, 1, b"x", None),
                (b"plain" * 1000, None, "ż".encode(), "utf-8"),
                (b"plain" * 1000, 7, "ż".encode(), "utf-8"),
                (b"plain" * 1000, 7, b"more", None),
                (b"plain" * 1000, None, b"\xe9", None),
            ]:
                assert await after("/t.txt", old, offset, new) == expected, (old[:20], offset, new)
            assert await after("/t.txt", large, 3, b"", cut=True) is None
            assert await after("/t.bin", "Łódź".encode(), None, b"x") is None
            assert (await cluster.ask("n1", "patch", "/new.txt", data="ż".encode()))["charset"] == "utf-8"
            assert (await cluster.ask("n1", "patch", "/large.txt", data=large))["charset"] == "utf-8"
            await cluster.ask("n1", "write", "/grows.txt", data=b"plain" * 1000)
            await cluster.ask("n1", "patch", "/grows.txt", data=b"more")
            assert (await cluster.ask("n1", "patch", "/grows.txt", data="ż".encode()))["charset"] == "utf-8"

    kit.run(main)


def test_an_error_after_a_part_was_done_says_so(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            for number in range(300):
                await cluster.ask("n1", "write", f"/d/sub{number % 3}/f{number}", data=b"1")
            commits = 0

            def fail(operation: str, _: Any) -> None:
                nonlocal commits
                commits += operation == "commit"
                if commits > 1:
                    raise Unavailable("no majority")

            cluster.kv.before = fail
            with pytest.raises(Unavailable) as caught:
                await cluster.ask("n1", "delete", "/d", True)
            assert not caught.value.definite
            cluster.kv.before = lambda *_: None
            for function, *args in [("duplicate", "/none", "/copy", True), ("delete", "/none", True)]:
                with pytest.raises(NotFound) as refused:
                    await cluster.ask("n1", function, *args)
                assert refused.value.definite

    kit.run(main)


def test_a_path_of_1500_new_directories_takes_a_few_transactions(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster() as cluster:
            path = "/a" * 1500 + "/f"
            await cluster.ask("n1", "write", path, data=b"far down")
            assert cluster.kv.commits < 20
            assert await read_all(cluster, "n2", path) == b"far down"
            assert kit.tree_problems(cluster.kv) == []

    kit.run(main)


def test_records_in_fixed_slots_fill_chunks(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            content = b""
            for number in range(20):
                content = content.ljust(number * 1024, b"\0") + b"%04d" % number
                await cluster.ask("n1", "patch", "/records", number * 1024, data=b"%04d" % number)
            header, found = await cluster.ask("n2", "read", "/records")
            assert found == content
            assert [size for _, size in header["chunks"]] == [4096] * 4 + [3 * 1024 + 4]

    kit.run(main)


def test_a_file_deleted_and_collected_while_it_is_appended_to_begins_anew(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            await cluster.ask("n1", "write", "/log", data=b"x" * 1000)
            replicas = cluster.nodes["n1"].fs.replicas
            fetch = replicas.fetch

            async def late(*arguments: Any) -> bytes:
                if await cluster.ask("n2", "exists", "/log"):
                    await cluster.ask("n2", "delete", "/log")
                    await cluster.ask("n2", "collect")
                return await fetch(*arguments)

            replicas.fetch = late
            await cluster.ask("n1", "patch", "/log", data=b"y" * 100)
            assert await read_all(cluster, "n3", "/log") == b"y" * 100

    kit.run(main)


def test_what_was_stored_in_vain_is_collected(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            entry = ""

            def once(act: Any) -> None:
                """Do it before the next commit that concerns the entry."""

                async def first() -> None:
                    cluster.kv.before = lambda *_: None
                    await act()
                    await cluster.settle()

                def before(operation: str, details: Any) -> Any:
                    if operation == "commit" and any((one.container, one.key) == ("fs", entry) for one in details):
                        return first()
                    return None

                cluster.kv.before = before

            # Both versions are in the header; the chunk made of the first and the new bytes is referenced by nothing.
            await cluster.ask("n1", "write", "/f", data=b"one")
            entry = "root/f"
            once(lambda: cluster.ask("n2", "write", "/f", data=b"two"))
            await cluster.ask("n1", "patch", "/f", data=b"x" * 100)
            assert await read_all(cluster, "n1", "/f") == b"two" + b"x" * 100
            await cluster.settle()
            assert (await cluster.ask("n1", "check"))["orphans"] == 0
            # The rename held the chunks while its file was deleted.
            once(lambda: cluster.ask("n2", "delete", "/f"))
            with pytest.raises(NotFound):
                await cluster.ask("n1", "rename", "/f", "/g")
            await cluster.settle()
            assert (await cluster.ask("n1", "check"))["orphans"] == 0

    kit.run(main)


def test_a_flush_goes_on_when_a_directory_is_deleted(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:
            for path in ("/a/f", "/b/f", "/c/f"):
                await cluster.ask("n1", "write", path, data=path.encode() * 50)
            tree = cluster.nodes["n1"].fs.tree
            children = tree.children

            async def late(path: str, start: str = "") -> Any:
                if path == "/b":
                    await cluster.ask("n2", "delete", "/b", True)
                return await children(path, start)

            tree.children = late
            del cluster.disks["n3"].data[(await cluster.ask("n1", "header", "/a/f"))["chunks"][0][0]]
            assert await cluster.ask("n1", "flush", "/") == 1
            with pytest.raises(NotFound):
                await cluster.ask("n1", "flush", "/b")

    kit.run(main)


def test_an_upload_that_no_disk_takes_leaves_no_directories(kit: SimpleNamespace) -> None:
    async def main() -> None:
        async with kit.Cluster(nodes=3) as cluster:

            def refuse(_from: str, to: str, _service: str, function: str, _args: Any) -> None:
                if function in ("put", "put_all"):
                    raise Unavailable(f"the disk of {to} is full")

            cluster.before_call = refuse
            with pytest.raises(Unavailable, match="is full"):
                await cluster.ask("n1", "write", "/new/deep/f", data=b"x" * 10_000)
            assert not await cluster.ask("n2", "exists", "/new")
            cluster.before_call = lambda *_: None
            await cluster.ask("n1", "write", "/new/deep/f", data=b"x" * 10_000)
            assert await read_all(cluster, "n2", "/new/deep/f") == b"x" * 10_000
            await cluster.settle()
            check = await cluster.ask("n1", "check")
            assert (check["orphans"], check["intents"], check["dangling"]) == (0, 0, 0)

    kit.run(main)
