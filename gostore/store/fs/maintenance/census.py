"""The census of chunks: counts the copies that are missing, and finds the chunks of files that no node holds.

Repair cannot tell either: it knows only the chunks that its node holds, and does not start without a new membership
view. So one node, the *taker*, lists the chunks of all reachable members whenever that set of members changes. It then
asks again only for the chunks that lack copies, until none does. A healthy cluster sends no message for the census, and
a status only reads its result. Chunks without any copy are looked for again only after some node has stored a chunk or
run a collection, which follows the deletion of a file.

After a member has failed, the taker also needs the chunks that files reference. It takes them from the collector's
scan, which follows a failure anyway, and scans by itself only if no collection does. That scan cannot see the header
of a write that commits later. So the taker first reads the intents, watches those that name a chunk without a copy, and
scans again when one of them ends. This does not depend on what the writer has noticed, or on its survival.

A write in progress is never counted as a loss. A header is committed after its chunks are stored, and they are not
collected while it exists. So a chunk is *absent* only if a header names it both before and after all nodes have denied
holding it.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from functools import partial
from typing import Any, Final

from gostore.common.errors import GoStoreError, NotFound, Unavailable
from gostore.common.plural import plural
from gostore.common.system.env import Env
from gostore.store.api.chunk_keys import REPLICAS_MAX
from gostore.store.api.health import count_shortfall
from gostore.store.api.results.status import CensusStatus
from gostore.store.fs.cluster_interfaces import Peers, ViewSource, gather_bounded, members_except, reachable_members
from gostore.store.fs.content.chunks import LocalChunks
from gostore.store.fs.header import WITH_CHUNKS
from gostore.store.fs.maintenance.gc import COLLECT_SHARE, NODE_TIMEOUT_S, Collector, References, WorkTimer
from gostore.store.fs.maintenance.lost_files import LostFile, lost_files
from gostore.store.fs.maintenance.repair import Repair
from gostore.store.fs.namespace.sharding import ENTRIES

PAUSE_S: Final = (0.05, 1.0)
"""Seconds between two rounds of a census: while the counts change, and at most. The pause doubles in between."""
CHECK_S: Final = 0.25
"""Seconds between two checks whether a round in progress still asks the right nodes."""
SCAN_PATIENCE_S: Final = 2.0
"""Seconds for which the census waits for a collection to begin its scan of the headers, if one is to be expected."""
RECHECK_S: Final = 60.0
"""Seconds after which absent chunks are looked for in any case, because a collection may not reach the taker."""


class Census:
    """Takes the census of chunks while this node is the first online member that it does not suspect."""

    def __init__(
        self,
        env: Env,
        peers: Peers,
        cls: ViewSource,
        collector: Collector,
        holder: LocalChunks,
        repair: Repair,
        require_headers: Callable[[], Awaitable[None]],
    ) -> None:
        self._env = env
        self._peers = peers
        self._cls = cls
        self._collector = collector
        self._holder = holder
        self._repair = repair
        self._require_headers = require_headers  # raises if a scan would silently miss a shard
        self._holdings = (0, 0)  # the numbers of chunks held and removed here, as of the last round
        self._wake = asyncio.Event()
        self._counted: dict[str, int] = {}  # the incarnation of each node that the counts cover
        self._short: dict[str, int] = {}  # the number of copies of each chunk that has some, but too few
        self._absent: References = {}
        self._scan: asyncio.Task[References | None] | None = None
        self._is_scan_due = True
        self._scan_demands = 0  # lets a round notice that its scan has become outdated
        self._is_listing_due = False
        # The chunks of each intent that may have lost some to the latest failure, or None until the intents are read.
        self._watched: dict[str, list[str]] | None = None
        self._was_partial = False  # whether a member was away in the last round
        self._rounds = 0
        self._activity: list[Any] = []  # see _has_activity

    def _taker(self) -> str | None:
        suspected = self._cls.suspected()
        return next((name for name in self._cls.view.online if name not in suspected), None)

    def _covers_all(self, nodes: Mapping[str, int]) -> bool:
        return not members_except(self._cls.view, nodes)

    def report(self) -> CensusStatus | None:
        """Return the latest result, or None if another node takes the census."""
        if self._taker() != self._env.name:
            return None
        wanted = self._cls.view.copies_wanted_of
        nodes = len(self._counted)
        counts = self._short | dict.fromkeys(self._absent, 0)
        return {
            "nodes": self._counted,
            "exact": not self._is_scan_due and self._counted == reachable_members(self._cls),
            **count_shortfall(counts, wanted, away=not self._covers_all(self._counted)),
            "restorable": sum(max(min(wanted(key), nodes) - copies, 0) for key, copies in self._short.items()),
            "rounds": self._rounds,
        }

    def wake(self) -> None:
        """End the pause before the next round."""
        self._wake.set()

    def recount(self) -> None:
        """Make the next round list all chunks, because a node may have new ones that lack copies."""
        self._is_listing_due = True

    def note_failure(self) -> None:
        """Scan the headers again, because the view has lost a member. It may have got chunks while it was suspected."""
        self._require_scan()

    async def run(self) -> None:
        """Take the census in rounds whenever this node is the taker, until cancelled."""
        shortest_s, longest_s = PAUSE_S
        pause_s = longest_s
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await self._wake.wait()
            self._wake.clear()
            pause_s = min(2 * pause_s, longest_s)
            taker = self._taker()
            if taker is not None and self._has_news():
                self._peers.cast(taker, "fs", "recount")
            if taker != self._env.name:
                self._counted = {}
                self._short = {}
                self._absent = {}
                self._require_scan()
                continue
            before = self._short
            work = WorkTimer()
            await self._round_while_current(work)
            if self._scan is None:
                self._rounds += 1
            if self._short != before:
                pause_s = shortest_s
            await asyncio.sleep(work.seconds * COLLECT_SHARE)

    def _require_scan(self) -> None:
        """Discard a scan in progress, because it may have missed the headers that matter now."""
        self._is_scan_due = True
        self._scan_demands += 1
        self._watched = None
        if self._scan is not None:
            self._scan.cancel()
            self._scan = None

    async def _round_while_current(self, work: WorkTimer) -> None:
        """Run a round, but abandon it when the reachable members change: it may be waiting for a dead one."""
        nodes = reachable_members(self._cls)
        is_restorable = any(copies < len(nodes) for copies in self._short.values())
        is_due = is_restorable or self._is_scan_due or self._is_listing_due or nodes != self._counted
        if not (is_due or self._absent or self._watched):
            return
        task = self._env.tasks.start(self._round(nodes, work, is_due=is_due), name="fs census round")
        while not task.done() and nodes == reachable_members(self._cls):
            await asyncio.wait([task], timeout=CHECK_S)
        if task.cancel():
            self.wake()

    def _has_news(self) -> bool:
        """Return whether this node has copies to make, or its chunks have changed while a write cannot make all."""
        view = self._cls.view
        before = self._holdings
        self._holdings = (self._holder.figures()[0], self._holder.removed)
        most_copies = view.copies_possible(REPLICAS_MAX) if view.has_file_replicas else view.copies_wanted
        is_degraded = len(view.online) < most_copies or bool(self._cls.suspected())
        return self._repair.status().missing > 0 or (is_degraded and self._holdings != before)

    async def _has_activity(self, nodes: Iterable[str]) -> bool:
        """Return whether an absent chunk may have been stored again, or its file deleted, since the previous call."""
        calls = [partial(self._peers.call, node, "chunks", "mark", timeout_s=NODE_TIMEOUT_S) for node in nodes]
        marks = [reply.value for reply in await gather_bounded(calls)]
        before = self._activity
        self._activity = [marks, self._holder.collections_seen, asyncio.get_running_loop().time() // RECHECK_S]
        return self._activity != before

    async def _watch_writes(self) -> None:
        """Make a scan due if a watched write has ended. One that ends during a scan needs another, so this waits."""
        watched = self._watched
        if watched and self._scan is None:
            for key in await self._collector.ended_intents(list(watched)):
                del watched[key]
                self._is_scan_due = True

    async def _round(self, nodes: dict[str, int], work: WorkTimer, *, is_due: bool) -> None:
        try:
            await self._watch_writes()
            if is_due or self._is_scan_due or (self._absent and await self._has_activity(nodes)):
                await self._count(nodes, work)
        except GoStoreError as error:
            self._env.log.info("census: %s", error)
            self._require_scan()

    async def _count(self, nodes: dict[str, int], work: WorkTimer) -> None:
        view = self._cls.view
        has_changed = nodes != self._counted
        has_failure = not self._counted.items() <= nodes.items()
        # Under a sloppy quorum, a returning member may bring headers that the last scan could not see.
        if has_changed and (has_failure or self._absent or self._was_partial):
            self._require_scan()
        if self._is_scan_due and self._scan is None:
            self._scan = self._env.tasks.start(self._references(), name="fs census scan")
        demands = self._scan_demands
        scanned = None
        if self._scan is not None and self._scan.done():
            scanned = self._scan.result()
            self._scan = None
        candidates = self._absent if scanned is None else scanned
        watched = {} if scanned is None else self._watched or {}
        if has_changed or scanned or watched or self._is_listing_due:
            self._is_listing_due = False
            copies = await self._collector.count_copies(nodes, work)
            for intent in [intent for intent, keys in watched.items() if all(key in copies for key in keys)]:
                del watched[intent]
        else:
            copies = await self._collector.count_copies(nodes, work, list({**self._short, **candidates}))
        self._short = {key: count for key, count in copies.items() if count < view.copies_wanted_of(key)}
        self._absent = {key: headers for key, headers in self._absent.items() if key not in copies}
        self._counted = nodes
        self._was_partial = not self._covers_all(nodes)
        if self._is_scan_due and scanned is None:
            return
        absent = await self._collector.confirm_absent(candidates, copies, nodes, work)
        if self._scan_demands != demands:
            return
        # If the header of an absent chunk has changed, only a scan tells whether the file was deleted or renamed.
        self._is_scan_due = scanned is None and absent.keys() != self._absent.keys()
        if not self._is_scan_due:
            self._absent = absent

    async def _references(self) -> References | None:
        """Return the chunks of all files from a scan that begins after this call, or None if db cannot be read."""
        expects_collection = bool(self._cls.suspected()) or not self._collector.idle
        try:
            await self._require_headers()
            if self._watched is None:
                self._watched = await self._collector.announced_chunks()
            references = await self._collector.next_references(SCAN_PATIENCE_S if expects_collection else 0.0)
        except NotFound:  # No file has ever been written.
            references = {}
        except GoStoreError as error:
            self._env.log.info("census: %s", error)
            return None
        if references is not None:
            self.wake()
        return references

    async def lost_files(self, *, away: bool, without: Collection[str] = ()) -> list[LostFile]:
        """Return the files that need a chunk of which no member has an intact copy; with ``away``, no reachable one.

        Raises the errors of db, and those of a node that should answer if the result depends on it. Without ``away``,
        raises ``Unavailable`` if the result depends on a member that is not online, or is in ``without``.
        """
        nodes = [node for node in reachable_members(self._cls) if node not in without]
        work = WorkTimer()
        await self._require_headers()
        try:
            references = await self._collector.references(work)
        except NotFound:
            return []
        copies = await self._collector.count_copies(nodes, work)
        absent = await self._collector.confirm_absent(references, copies, nodes, work)
        absent_members = members_except(self._cls.view, nodes)
        is_partial = away or bool(absent_members)
        damaged = await self._collector.damaged_copies(nodes, away=is_partial)
        if is_partial:
            damaged = {key: holders for key, holders in damaged.items() if len(holders) >= copies[key]}
        damaged |= {key: [] for key in absent}
        if not damaged:
            return []
        files = await lost_files(self._collector.scan(ENTRIES, work, projection=WITH_CHUNKS), damaged)
        if files and absent_members and not away:
            raise Unavailable(
                f"{plural(len(files), 'file')} cannot be read, but {', '.join(absent_members)} may have the missing "
                "chunks: start those nodes, or list the files with lost(away=True)"
            )
        return files
