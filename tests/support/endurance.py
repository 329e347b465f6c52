"""An endurance run: steady overwrites and deletions of a fixed amount of data, on three real processes.

``python tests/support/endurance.py [OVERWRITES]`` prints the memory and disk space of each node after each tenth.
"""

import asyncio
import contextlib
import random
import sys
import tempfile
from pathlib import Path

import psutil

import gostore as gs

WRITERS = 256
KEYS_PER_WRITER = 8
VALUE_SIZE_BYTES = 1000
FILE_SIZE_BYTES = 9000
# Most steps of a writer overwrite one key. These are the periods of the other steps:
TRANSACTION_EVERY = 5  # overwrites all its keys
FILE_EVERY = 100  # overwrites its file
KEY_DELETION_EVERY = 50  # also creates and deletes a new key
FILE_DELETION_EVERY = 300  # also creates and deletes a new file


class Writer:
    """Overwrites its own keys and its own file, and remembers their last content."""

    def __init__(self, cluster, number):
        self.cluster = cluster
        self.name = f"w{number}"
        self.rng = random.Random(number)
        self.step = number  # The offset keeps the writers from writing their files at the same time.
        self.values = {}
        self.files = {}

    def change(self, number):
        key = f"{self.name}:{number}"
        self.values[key] = self.rng.randbytes(VALUE_SIZE_BYTES)
        return key, self.values[key]

    async def take_step(self, tickets):
        db, fs = self.cluster.db, self.cluster.fs
        self.step += 1
        if self.step % FILE_EVERY == 0:
            path = f"/{self.name}/state"
            self.files[path] = self.rng.randbytes(FILE_SIZE_BYTES)
            await fs.write(path, self.files[path])
        elif self.step % TRANSACTION_EVERY == 0:
            async with db.transaction() as transaction:
                transaction.set("data", *self.change(0))
                for number, _ in zip(range(1, KEYS_PER_WRITER), tickets, strict=False):
                    transaction.set("data", *self.change(number))
        else:
            await db.set("data", *self.change(self.step % KEYS_PER_WRITER))
        new_name = f"/{self.name}/{self.step}"
        if self.step % KEY_DELETION_EVERY == 0:
            await db.set("data", new_name, self.step)
            await db.delete("data", new_name)
        if self.step % FILE_DELETION_EVERY == 0:
            await fs.write(new_name, self.rng.randbytes(FILE_SIZE_BYTES))
            await fs.delete(new_name)

    async def run(self, tickets):
        """Write until the iterator ``tickets``, which all writers share, has ended. Each overwrite takes one."""
        for _ in tickets:
            await self.take_step(tickets)

    async def verify(self):
        for key, value in self.values.items():
            assert await self.cluster.db.get("data", key) == value, key
        for path, content in self.files.items():
            assert await self.cluster.fs.read(path) == content, path


def disk_bytes(folder):
    total = 0
    for path in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # The node may delete a file at any time.
            total += path.stat().st_size
    return total


async def main(overwrites, folder):
    async with gs.launch(3, path=folder) as cluster:
        await cluster.db.create_container("data", separator=":")
        writers = [Writer(cluster, number) for number in range(WRITERS)]
        for tenth in range(11):
            tickets = iter(range(overwrites // 10 if tenth else 0))
            await asyncio.gather(*(writer.run(tickets) for writer in writers))
            memory = [psutil.Process(cluster.nodes[node].pid).memory_info().rss // 10**6 for node in cluster.nodes]
            disk = [disk_bytes(folder / node) // 10**6 for node in cluster.nodes]
            client = psutil.Process().memory_info().rss // 10**6
            print(f"{tenth * overwrites // 10:9,}: memory {memory} MB, disk {disk} MB, client {client} MB", flush=True)
            await asyncio.gather(*(writer.verify() for writer in writers))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        asyncio.run(main(int(sys.argv[1]) if sys.argv[1:] else 1_000_000, Path(directory)))
