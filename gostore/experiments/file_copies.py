"""Compares the files of a simulated run with its disks: their numbers of copies, and their losses.

A file may be lost only if faults have destroyed all copies of one of its chunks. One flipped bit does that to a file
with a single copy, so this is no violation, but ``fs.lost`` must report it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from contextlib import suppress

from gostore.common.errors import NotFound
from gostore.common.events import Event
from gostore.sim import SimCluster
from gostore.sim.clusters.disk_loss_safety import intact_chunks
from gostore.store.api.chunk_keys import KEY, replicas_of
from gostore.store.api.results.files import FileHeader


class CopiesCheck:
    """Notes which copies the faults destroy, and then judges the files ``paths`` on the settled cluster."""

    def __init__(self, cluster: SimCluster, paths: Iterable[str]) -> None:
        self._cluster = cluster
        self._paths = list(paths)
        self._destroyed: dict[str, set[str]] = {}  # the nodes on which each chunk was damaged
        self.lost: list[str] = []
        """The paths that :meth:`judge_losses` has found lost."""
        cluster.events.subscribe(self._note_fault, {"fault"})

    def _note_fault(self, event: Event) -> None:
        if event.data["fault"] == "corrupt":
            node = event.data["arguments"]["node"]
            disk = self._cluster.sim.node(node).disk
            intact = intact_chunks(disk)
            for file in disk.files():  # The name of a file that is being written also begins with its key.
                if (key := KEY.match(file.rpartition("/")[2])) and key[0] not in intact:
                    self._destroyed.setdefault(key[0], set()).add(node)

    async def _headers(self) -> list[FileHeader]:
        headers = []
        for path in self._paths:
            with suppress(NotFound):
                headers.append(await self._cluster.fs.header(path))
        return headers

    def _count_copies(self) -> Counter[str]:
        return Counter(key for name in self._cluster.nodes for key in intact_chunks(self._cluster.sim.node(name).disk))

    def _wanted(self, header: FileHeader) -> int:
        usual = next(iter(self._cluster.running().values())).config.ring.replicas
        return min(int(header.get("replicas", usual)), len(self._cluster.store_nodes()))

    async def judge_losses(self) -> list[str]:
        """Return a violation for each loss that no fault explains, and for a wrong report of the losses."""
        violations = []
        headers = await self._headers()
        copies = self._count_copies()
        for header in headers:
            if absent := [key for key, _ in header["chunks"] if not copies[key]]:
                self.lost.append(header["path"])
                if any(len(self._destroyed.get(key, ())) < self._wanted(header) for key in absent):
                    violations.append(f"files: {header['path']} is lost, although no fault has destroyed all copies")
        if self.lost:
            reported = [file["path"] for file in (await self._cluster.fs.scrub()).get("lost", ())]
            if sorted(reported) != sorted(self.lost):
                violations.append(f"files: {self.lost} are lost, but the store reports {reported}")
        return violations

    async def judge_numbers(self) -> list[str]:
        """Return a violation for each file of which the disks do not have exactly its number of copies."""
        violations = []
        headers = await self._headers()
        copies = self._count_copies()
        for header in headers:
            own = header.get("replicas")
            found = sorted({copies[key] if replicas_of(key) == own else 0 for key, _ in header["chunks"]})
            if found != [self._wanted(header)] and (found or own):  # Only a file without a number may be inline.
                violations.append(f"files: {header['path']} should have {self._wanted(header)} copies, but has {found}")
        return violations
