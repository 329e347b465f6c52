"""The last phase of a simulated run with storage faults: a node fails *during* a long upload or change of copies.

Random faults rarely meet such a call, and never take a disk that has the only copy of a chunk. This phase aims one
fault at one call, on a cluster that has settled. It compares the result with the disks:

- A file with several copies survives.
- A file with one copy survives if every node knew of the failure before the call had stored its last chunk, because
  the commit came later still. A loss that nobody could see in time is no violation.
- The health soon reports a file that cannot be read.
- The call, and a client that appends beside it, fail only for a reason that the fault explains.
"""

from __future__ import annotations

import asyncio
import math
from random import Random
from typing import Final, NamedTuple

from gostore.common.errors import Corrupt, GoStoreError, Timeout, Unavailable, Unreachable
from gostore.common.events import Event
from gostore.experiments.file_copies import CopiesCheck
from gostore.experiments.run_checks import converge
from gostore.sim import SimCluster
from gostore.sim.clusters.disk_loss_safety import intact_chunks
from gostore.store.api.health import LOST, UNREACHABLE
from gostore.store.client.transfer.upload_sources import PIECE_SIZE_BYTES

PATH: Final = "/long"
CHUNK_SIZE_BYTES: Final = 16 * 1024
LEASE_S: Final = 10.0
FS_SETTINGS: Final = {"chunk_size_bytes": CHUNK_SIZE_BYTES, "intent_lease_s": LEASE_S}
"""The settings of the runs that have this phase. With small chunks, a change of copies takes many round trips."""
CHANGED_CHUNKS: Final = 64
UPLOADED_CHUNKS: Final = 2 * PIECE_SIZE_BYTES // CHUNK_SIZE_BYTES + 8
"""The length of a file whose copies change, and that of an upload, which the client sends in three pieces."""
DELAY_S: Final = 0.1
"""The delay of all messages during the call, so that a fault can fall between any two of its steps."""
FAULTS: Final = ("lose_disk", "lose_disk", "stop", "kill")
EARLY_RESTART_SHARE: Final = 0.3
"""The share of the runs in which the node is started again at once, so that it may never be declared offline."""
LOOK_S: Final = 0.5
LOOKS_MAX: Final = 40
"""The pause between two looks at the health, and the number of looks within which it must report an unreadable file."""


class Transfer(NamedTuple):
    """A long call on a file: the function, the file's number of copies ``before`` it, and the number ``after`` it."""

    function: str
    before: int
    after: int
    has_appender: bool = False


TRANSFERS: Final = (
    Transfer("write", 3, 1),
    Transfer("write", 3, 2),
    Transfer("append", 3, 1),
    Transfer("update", 3, 1),
    Transfer("update", 2, 1, has_appender=True),
    Transfer("update", 3, 2, has_appender=True),
    Transfer("update", 1, 3, has_appender=True),
)


class InterruptedTransfer:
    """One long call and one fault, both drawn from ``rng``. It adds to ``violations`` and the coverage ``counts``."""

    def __init__(self, cluster: SimCluster, rng: Random, violations: list[str], counts: dict[str, int]) -> None:
        self._cluster = cluster
        self._rng = rng
        self._transfer = rng.choice(TRANSFERS)
        self._fault = rng.choice(FAULTS)
        self._victim = rng.choice(cluster.store_nodes())
        self._chunks = CHANGED_CHUNKS if self._transfer.function == "update" else UPLOADED_CHUNKS
        self._chunks_before_fault = rng.randint(1, self._chunks)
        self._is_fault_due = asyncio.Event()
        self._stored_s: dict[str, float] = {}  # when each chunk got its first copy
        self._noticed_s: dict[str, float] = {}  # when each node's view showed the failure
        self._appends = 0  # those that were acknowledged
        self._doubtful_appends = 0
        self._is_appending = self._transfer.has_appender
        self.violations = violations
        self.counts = counts

    async def run(self, settle_s: float) -> None:
        """Run the phase on a healed cluster. It injects nothing if the cluster tolerates no failure."""
        cluster = self._cluster
        for entry in await cluster.fs.list("/"):  # The loss of another file would hide a wrong report of the health.
            await cluster.fs.delete(f"/{entry['name']}", recursive=True)
        await cluster.wait_settled(settle_s)
        if not cluster.can_spare(self._victim):
            return
        content = self._rng.randbytes(self._chunks * CHUNK_SIZE_BYTES)
        old = content if self._transfer.function == "update" else self._rng.randbytes(CHUNK_SIZE_BYTES)
        await cluster.fs.write(PATH, old, replicas=self._transfer.before)
        cluster.events.subscribe(self._note, {"chunk_stored", "member"})
        await cluster.faults.delay(DELAY_S)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._append_steadily())
            striking = group.create_task(self._strike())
            possible = await self._call(old, content)
            self._is_fault_due.set()
            await striking
            await self._judge_copies()
            self._is_appending = False
        await cluster.faults.heal()
        if self._victim not in cluster.running():
            await cluster.faults.restart(self._victim)
        if any(node.fs.statistics()["uploads_open"] for node in cluster.running().values()):
            await asyncio.sleep(1.5 * LEASE_S)  # The client has left a late node, whose upload must now expire.
        await cluster.wait_settled(settle_s)
        await self._judge_content(possible)
        self.violations += await converge(cluster, CopiesCheck(cluster, [PATH]).judge_numbers)

    def _note(self, event: Event) -> None:
        if event.kind == "chunk_stored":
            self._stored_s.setdefault(event.data["chunk"], event.time_s)
            if len(self._stored_s) >= self._chunks_before_fault:
                self._is_fault_due.set()
        elif event.kind == "member" and event.data["member"] == self._victim != event.node:
            self._noticed_s.setdefault(event.node, event.time_s)

    def _fail(self, text: str) -> None:
        function, before, after, _ = self._transfer
        context = f"{self._fault} of {self._victim} during {function} from {before} to {after} copies"
        self.violations.append(f"files: {PATH} {text} ({context})")

    async def _strike(self) -> None:
        await self._is_fault_due.wait()
        await asyncio.sleep(self._rng.uniform(0, 2 * DELAY_S))
        self._noticed_s.clear()
        await getattr(self._cluster.faults, self._fault)(self._victim)
        self.counts[f"transfers_with_{self._fault}"] = 1
        if self._rng.random() < EARLY_RESTART_SHARE:
            await self._cluster.faults.restart(self._victim)

    async def _call(self, old: bytes, content: bytes) -> list[bytes]:
        """Make the long call, and return the contents that its outcome allows."""
        function, _, replicas, _ = self._transfer
        new = old + content if function == "append" else content
        try:
            if function == "update":
                await self._cluster.fs.update(PATH, replicas=replicas)
            else:
                await getattr(self._cluster.fs, function)(PATH, content, replicas=replicas)
        except GoStoreError as error:
            self._check_error(function, error)
            self.counts["transfers_refused"] = 1
            return [old] if error.definite else [old, new]
        self.counts["transfers_completed"] = 1
        return [new]

    async def _append_steadily(self) -> None:
        while self._is_appending:
            try:
                await self._cluster.fs.append(PATH, b"+")
                self._appends += 1
            except GoStoreError as error:
                self._check_error("append", error)
                self._doubtful_appends += not error.definite
                await asyncio.sleep(LOOK_S)

    def _check_error(self, function: str, error: GoStoreError) -> None:
        if not isinstance(error, Timeout | Unreachable | Unavailable | Corrupt):
            self._fail(f"fails a call of {function} with {type(error).__name__}: {error.message}")

    def _absent(self, keys: list[str]) -> list[str]:
        """Return those of the chunks that are on the disk of no running node."""
        disks = [self._cluster.sim.node(name).disk for name in self._cluster.running()]
        held = set().union(*map(intact_chunks, disks))
        return [key for key in keys if key not in held]

    async def _judge_copies(self) -> None:
        """Check whether a loss of the file is excused, and whether the health reports it."""
        header = await self._cluster.fs.header(PATH)
        # The appender replaces its own small chunks all the time.
        keys = [key for key, size in header["chunks"] if size >= CHUNK_SIZE_BYTES]
        if not self._absent(keys):
            return
        self.counts["transfers_with_loss"] = 1
        others = [name for name in self._cluster.store_nodes() if name != self._victim]
        known_s = max(self._noticed_s.get(name, math.inf) for name in others)
        stored_s = max(self._stored_s.get(key, -math.inf) for key in keys)
        if header["replicas"] > 1:
            self._fail(f"has {header['replicas']} copies, but one failure has made it unreadable")
        elif stored_s > known_s:
            self._fail(f"was committed without a copy of a chunk, {stored_s - known_s:.1f} s after all nodes knew it")
        for _ in range(LOOKS_MAX):
            await asyncio.sleep(LOOK_S)
            state = (await self._cluster.snapshot())["health"]["chunks"]["state"]
            if state in (UNREACHABLE, LOST):
                return
        self._fail(f"cannot be read, but the health of the chunks is {state}")

    async def _judge_content(self, possible: list[bytes]) -> None:
        """Check the file once all nodes are back, or delete it if it is lost."""
        fs = self._cluster.fs
        if self._absent([key for key, _ in (await fs.header(PATH))["chunks"]]):
            if self._fault != "lose_disk":
                self._fail("is lost, although no disk is")
            await fs.delete(PATH)
            return
        data = await fs.read(PATH)
        appends = range(self._appends, self._appends + self._doubtful_appends + 1)
        if not any(data == content + b"+" * count for content in possible for count in appends):
            self._fail(f"has {len(data)} bytes that the outcomes of the calls do not allow")
