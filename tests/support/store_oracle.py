"""The truth about a simulated store, from its disks, its state machines and trial commits.

Nothing here uses the store's placement, status, census or health code. `store_audit.py` compares reports with it.
"""

from __future__ import annotations

import asyncio
import hashlib
import random
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import msgpack

import gostore as gs

COPIES = 3
POLICIES = ("raft", "primary_backup", "quorum")
TABLE = "table"
QUIET_S = 12.0
"""Virtual seconds after a fault by which failure detection, elections and repair have done what they can."""


def files_on(directory: Any, prefix: str = "") -> Iterator[tuple[str, bytes]]:
    for name, inode in directory.cached.items():
        if isinstance(inode.cached, dict):
            yield from files_on(inode, f"{prefix}{name}/")
        else:
            yield prefix + name, inode.cached


def intact_chunks(files: Iterable[tuple[str, bytes]]) -> dict[str, int]:
    """The size of each chunk among these files whose name is the hash of its content, and perhaps a number."""
    blobs = ((path.rpartition("/")[2], data) for path, data in files if "blobs/" in path)
    return {name: len(data) for name, data in blobs if re.fullmatch(hashlib.sha256(data).hexdigest() + r"(0\d)?", name)}


class Oracle:
    """Fills a cluster with files of one chunk and with objects, injects faults, and tells where everything is."""

    def __init__(self, cluster: Any, files: int = 24) -> None:
        self.cluster = cluster
        self.cut_off: list[list[str]] = []
        self.contents = {f"/d{number % 3}/f{number}": random.Random(number).randbytes(9000) for number in range(files)}
        self.chunk_of = {path: hashlib.sha256(data).hexdigest() for path, data in self.contents.items()}
        self._trials = 0
        for path, data in self.contents.items():
            cluster.fs.write_sync(path, data)
        cluster.db.create_container_sync(TABLE)
        for number in range(30):
            cluster.db.set_sync(TABLE, f"object {number}", number)
        cluster.wait_settled_sync()
        self.key_of: dict[int, str] = {}  # a key in each shard
        self.shard_of: dict[str, int] = {}  # the shard of each file's header
        for name, node in self.up().items():
            for shard in range(len(node.db.replicas)):
                if keys := self.objects(name, shard, TABLE):
                    self.key_of[shard] = min(keys)
                names = {key.partition("/")[2] for key in self.objects(name, shard, "fs")}
                self.shard_of |= {path: shard for path in self.contents if path.rpartition("/")[2] in names}

    def up(self) -> dict[str, Any]:
        """The nodes that are neither dead nor paused."""
        running = self.cluster.running()
        return {name: node for name, node in running.items() if self.cluster.process_state(name) == "running"}

    def sides(self) -> list[set[str]]:
        """The sets of running nodes that reach each other."""
        up = set(self.up())
        return [side for side in (up.difference(*self.cut_off), *map(up.intersection, self.cut_off)) if side]

    def files(self, name: str) -> Iterator[tuple[str, bytes]]:
        return files_on(self.cluster.sim.node(name).disk._root)

    def disk(self, name: str) -> dict[str, int]:
        """The intact chunks on a node's disk, with their sizes. The node may be dead."""
        return intact_chunks(self.files(name))

    def holders(self, nodes: Iterable[str]) -> dict[str, set[str]]:
        """For each path, those of ``nodes`` whose disks have its chunk."""
        disks = {name: self.disk(name) for name in nodes}
        return {path: {name for name in disks if key in disks[name]} for path, key in self.chunk_of.items()}

    def missing(self, nodes: Iterable[str]) -> int:
        return sum(max(COPIES - len(holders), 0) for holders in self.holders(nodes).values())

    def absent(self, nodes: Iterable[str]) -> list[str]:
        return sorted(path for path, holders in self.holders(nodes).items() if not holders)

    def containers(self, name: str, shard: int) -> dict[str, Any]:
        return self.up()[name].db.replicas[shard].machine.store._containers

    def objects(self, name: str, shard: int, container: str) -> list[str]:
        """The keys of a container in one node's state machine of a shard."""
        containers = self.containers(name, shard).items()
        return [key for physical, keys in containers if physical.partition("@")[0] == container for key in keys]

    def keepers(self, shard: int) -> set[str]:
        """The running nodes whose state machines have the shard's data."""
        return {name for name in self.up() if self.key_of[shard] in self.objects(name, shard, TABLE)}

    def loggers(self, shard: int) -> set[str]:
        """The running nodes with the shard's data on disk. After a restart, only a quorum lets a node apply them."""
        key = msgpack.packb(self.key_of[shard])
        return {
            name for name in self.up() if any(key in data for path, data in self.files(name) if "blobs/" not in path)
        }

    def trial_commits(self) -> dict[int, dict[str, set[str]]]:
        """Try a commit at every keeper. Return, by shard, the nodes that accept it with the keepers that receive it."""
        accepted = []

        async def commit(shard: int, name: str) -> None:
            self._trials += 1
            key = f"trial{self._trials}"
            physical = next(physical for physical in self.containers(name, shard) if physical.startswith(TABLE))
            arguments = [[key, 1, False], [], [["set", physical, key, [], msgpack.packb(0)]]]
            with suppress(gs.GoStoreError):
                await self.cluster.call(name, "db", "shard", shard, "commit", arguments, timeout_s=0.5)
                accepted.append((shard, name, key))

        async def commit_all() -> None:
            await asyncio.gather(
                *(commit(shard, name) for shard in self.key_of for name in sorted(self.keepers(shard)))
            )
            await asyncio.sleep(0.5)

        self.cluster.run(commit_all())
        commits: dict[int, dict[str, set[str]]] = {shard: {} for shard in self.key_of}
        for shard, name, key in accepted:
            commits[shard][name] = {other for other in self.keepers(shard) if key in self.objects(other, shard, TABLE)}
        return commits

    def inject(self, fault: str, nodes: Iterable[str]) -> None:
        """Apply ``kill``, ``pause``, ``wipe``, ``isolate`` or ``partition`` to all these nodes at once."""
        names = sorted(nodes)
        if fault == "partition":
            self.cluster.faults.partition_sync(names)
            self.cut_off.append(names)
            return
        for action in ("kill", "lose_disk", "restart") if fault == "wipe" else (fault,):
            for name in names:
                getattr(self.cluster.faults, f"{action}_sync")(name)
        if fault == "isolate":
            self.cut_off += [[name] for name in names]

    def inject_random(self, rng: random.Random) -> str:
        """Hit the replicas of a shard, those of a chunk, or any nodes: often more than the store tolerates."""
        up = sorted(self.up())
        of_shard = sorted(self.keepers(rng.choice(sorted(self.key_of))))
        of_chunk = sorted(rng.choice(list(self.holders(up).values())))
        nodes = rng.choice([of_shard, of_shard[:2], of_chunk, rng.sample(up, rng.randint(1, 4))]) or up[:1]
        fault = rng.choice(["kill", "kill", "wipe", "wipe", "pause", "isolate", "partition"])
        self.inject(fault, nodes)
        return f"{fault} {nodes}"

    def end_faults(self) -> None:
        self.cluster.faults.heal_sync()
        self.cut_off.clear()
        for name in self.cluster.nodes:
            if self.cluster.process_state(name) == "paused":
                self.cluster.faults.resume_sync(name)
            elif name not in self.up():
                self.cluster.faults.restart_sync(name)


@contextmanager
def filled_store(nodes: int = 8, *, seed: int = 1, policy: str = "raft", shards: int = 3) -> Iterator[Oracle]:
    with gs.simulate(nodes, seed=seed, hashed=False, db={"shards": shards, "replication": policy}) as cluster:
        cluster.wait_settled_sync()
        yield Oracle(cluster)
