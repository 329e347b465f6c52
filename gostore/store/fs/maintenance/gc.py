"""Mark-and-sweep garbage collection of unreferenced chunks, and a consistency check of the file system.

Why mark and sweep
------------------

Files with the same content share chunks, so deleting a file does not show whether its chunks can be removed. A reverse
index from chunks to files in db would show it. But that index would change with every header (a file's metadata), in as
many shards as the file has chunks, and would need repair whenever it contradicted the headers. Instead, a collection
reads the headers themselves. One scan covers all deletions on all nodes since the previous one. The shards skip small
files, which have no chunks. The scan runs in the background for a limited fraction of the time, and the larger it is,
the more deletions it waits for (:mod:`gostore.store.fs.gc_pause`).

Why it is safe
--------------

Chunks are referenced by *headers* and by *intents* (writers announce chunks before they store or reuse them; see
:mod:`gostore.store.fs.content.intents`). Any node can run a collection, in these steps:

1. Take a *mark* on each online or leaving node that has the same view. List the chunks that each holds or is storing.
2. Read all intents, and delete those of failed writers. Their headers can then no longer be committed.
3. Read all headers. A chunk is referenced if a header or a remaining intent names it.
4. If the view is unchanged, request each node to remove those of its listed chunks that are unreferenced and were
   not touched since the mark. A node with another view rejects the request.

A collection never removes a chunk that a header ends up naming. The writer committed an intent before touching any
copy. If that was before step 2, the collection saw the chunk in the intent or else in the header, because a writer
replaces the intent with the header in one transaction and headers are read after intents. If it was later, the writer
touched the chunk after the mark, and step 4 keeps it. A crash can only leave unreferenced chunks, which the next
collection removes. No step reads a clock, and several collections may run concurrently.

This argument needs linearizable reads. Under any other replication policy, all replicas must confirm each deletion
(:mod:`gostore.store.fs.maintenance.replica_survey`), and the sweep is *postponed* until they can.

Some unreferenced chunks cannot be removed at once, so the collection is retried:

* A chunk that is still being stored counts as *kept*. This happens if one disk is slow, the writer has continued with
  a majority, and the file is already deleted. The node requests another collection once the chunk is stored.
* Repair may copy an unreferenced chunk during the collection. If the copy arrives after its new holder was listed, the
  source was lent or touched after the mark, and is kept. If the source was removed before it was listed, because the
  owners have the chunk, its node reports that copies have *moved* since the mark.

Chunks on unreachable nodes remain until a later collection. Apart from deletions, a collection is triggered when

* a node with chunks comes online;
* a node that is not online copies a chunk to an owner (the chunk may have been collected in the meantime);
* a node fails (its unfinished writes are orphaned);
* a writer stops waiting for a put that may still arrive; or
* an in-doubt commit is resolved.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from gostore.common.errors import Conflict, Corrupt, Fenced, GoStoreError, NotFound, TooLarge, Unavailable
from gostore.common.system.env import Env
from gostore.store.api.health import chunk_summary, count_shortfall
from gostore.store.api.keyvalue import Entry, LocalKeyValue, PointRead, Projection, ReadAhead, Write
from gostore.store.api.results.files import CollectionReport, EntryCounts, FsCheckReply
from gostore.store.comm.calls import Leave
from gostore.store.fs.cluster_interfaces import (
    LocalShards,
    Peers,
    ViewSource,
    gather_bounded,
    members_away,
    members_except,
    owners_of,
    reachable_members,
)
from gostore.store.fs.content.chunks import KEYS_MAX, CollectionMark
from gostore.store.fs.gc_pause import CollectionPause, credit_for
from gostore.store.fs.header import WITH_CHUNKS, WITHOUT_DATA, Chunk, Header, chunks_from_value
from gostore.store.fs.maintenance.replica_survey import IncompleteKnowledge, ReplicaSurvey
from gostore.store.fs.namespace.lookup import MOVED
from gostore.store.fs.namespace.removal import REMOVED
from gostore.store.fs.namespace.sharding import ENTRIES, INTENTS
from gostore.store.fs.namespace.transactions import Transactions
from gostore.store.fs.namespace.tree import Tree
from gostore.store.ring.member_state import NodeState

References = dict[str, list[tuple[str, int]]]
"""For each chunk, the key and the version in db of every header that names it."""

SCAN_PAGE: Final = 256
"""Number of headers that a garbage collection reads from db per page, about 1 MiB with inline data.

The page size is halved for as long as a page is too large for one message.
"""
NODE_TIMEOUT_S: Final = 10.0
"""Timeout in seconds for each request that a garbage collection sends to a node."""
COLLECT_DELAY_S: Final = 0.2
"""Delay in seconds before a requested garbage collection starts, so that several deletions share one."""
COLLECT_SHARE: Final = 4
"""Ratio of the pause after a garbage collection to the time that the collection worked.

With a ratio of 4, collections take at most a fifth of the time.
"""
QUESTION_WORK_S_MAX: Final = 0.5
"""Maximum seconds that one request (a page of keys or headers, or a removal) counts as garbage collection work.

A page takes milliseconds, so a slower reply mostly measures waiting: a partition, a paused node or a leaderless shard.
(Removals may take longer, but each chunk is removed only once.) With a higher value, garbage remains for several times
the length of an outage. With a lower value, the pauses are too short if pages really are that slow.
"""
COLLECT_ATTEMPTS_MAX: Final = 8
"""Number of quick retries of an incomplete garbage collection, before the pause grows to ``COLLECT_REST_S``.

A collection is incomplete if it did not reach every node or had to keep an unreferenced chunk.
"""
POSTPONED_ATTEMPTS_MAX: Final = 4
"""Number of attempts (about four seconds) for which a sweep that waits for replicas to catch up counts as running."""
COLLECT_RETRY_S: Final = (0.5, 8.0)
"""Initial and maximum backoff, in seconds, between retries of an incomplete garbage collection.

The pause doubles each time. A new request for a collection ends it early.
"""
COLLECT_REST_S: Final = 60.0
"""Seconds between retries of an incomplete garbage collection after ``COLLECT_ATTEMPTS_MAX`` attempts."""
ABANDONED_S: Final = 15.0
"""Seconds after which a follow-up garbage collection runs when a chunk put was abandoned.

A request that is sent after all earlier calls have ended marks them as abandoned, so their receiver drops them. This
delay exceeds the fixed timeouts of calls between nodes. A slow transfer may outlast it, and restarts it when it ends.
"""
NAMED_MAX: Final = 20
"""Maximum number of lost chunks, and of orphaned chunks, that a check lists by key. All are still counted."""


class _NamedChunks(NamedTuple):
    """The ``keys`` of the chunks that a header names in one ``version``."""

    version: int
    keys: frozenset[str]


@dataclass(slots=True)
class WorkTimer:
    """Accumulates the time that a garbage collection spends on sequential requests, in order to throttle it."""

    seconds: float = 0.0
    requests: int = 0

    @contextlib.contextmanager
    def question(self) -> Iterator[None]:
        """Time one request of a garbage collection and add its duration, capped at ``QUESTION_WORK_S_MAX``, to
        ``seconds``.

        A failed request counts too, because the node may have done the work anyway.
        """
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        self.requests += 1
        try:
            yield
        finally:
            self.seconds += min(loop.time() - started_s, QUESTION_WORK_S_MAX)


@dataclass(slots=True)
class CollectionResult:
    """The result of one garbage collection: the ``chunks``, ``bytes`` and ``intents`` (records of unfinished writes)
    that it removed.

    ``kept`` counts unreferenced chunks that were stored or used during the collection, and chunks that moved to other
    nodes. ``unreached`` lists the nodes that did not take part. ``work`` is the time that db and the nodes spent on it.
    ``postponed`` is the reason why chunks that seem unreferenced were not removed, if any.
    """

    chunks: int = 0
    bytes: int = 0
    kept: int = 0
    intents: int = 0
    unreached: list[str] = field(default_factory=list)
    work: WorkTimer = field(default_factory=WorkTimer)
    postponed: str = ""

    def to_wire(self) -> CollectionReport:
        report: CollectionReport = {
            "chunks": self.chunks,
            "bytes": self.bytes,
            "kept": self.kept,
            "intents": self.intents,
            "unreached": self.unreached,
        }
        if self.postponed:
            report["postponed"] = self.postponed
        return report


class Collector:
    """The garbage collector for chunks. It runs cluster-wide collections and consistency checks from this node.

    :meth:`want` schedules a collection in the background, :meth:`release` does so after the pause, and :meth:`collect`
    runs one immediately.
    """

    def __init__(
        self,
        env: Env,
        peers: Peers,
        cls: ViewSource,
        kv: LocalKeyValue,
        tree: Tree,
        transactions: Transactions,
        shards: LocalShards | None = None,
    ) -> None:
        self._env = env
        self._peers = peers
        self._cls = cls
        self._kv = kv
        self._tree = tree
        self._transactions = transactions
        self._shards = shards
        self._last_scan_size = 0
        self.pause = CollectionPause(self.want, self._scan_size)
        self._wanted = asyncio.Event()
        self._late: asyncio.TimerHandle | None = None
        self._running = False
        self._is_unfinished = False
        self._scan_begun = asyncio.Event()
        self._scan_wanted: asyncio.Future[References | None] | None = None  # see next_references
        self.collections = 0
        self.survey: ReplicaSurvey | None = None
        """Confirms deletions with all replicas. It is None if db is linearizable, so that a scan is proof enough."""
        if shards is not None and not shards.is_linearizable:
            self.survey = ReplicaSurvey(peers, cls, shards, _object_chunks)

    @property
    def idle(self) -> bool:
        """Whether no garbage collection is running or about to start on this node. A slow retry may still follow."""
        return not self._wanted.is_set() and not self._running

    def want(self) -> None:
        """Schedule a garbage collection, because some chunks may no longer be referenced."""
        self._wanted.set()

    def release(self, chunks: Iterable[Chunk] = (), successor: Header | None = None) -> None:
        """Schedule a collection after the pause. The ``chunks`` may be garbage, unless ``successor`` names them."""
        reused = frozenset(successor.referenced() if successor else ())
        self.pause.request(credit_for(chunk for chunk in chunks if chunk not in reused))

    def _scan_size(self) -> int:
        """Estimate the size of the next scan. The local replicas show whether files were added since the last one."""
        return max(self._last_scan_size, 0 if self._shards is None else self._shards.count_objects(ENTRIES))

    def view_changed(self) -> None:
        """Resume a postponed sweep, because the members that it waits for may have returned or left."""
        if self.survey is not None and (self._is_unfinished or self._running):
            self.want()

    def want_twice(self) -> None:
        """Schedule a garbage collection now, and another once abandoned chunk writes can no longer arrive."""
        self.want()
        if self._late is not None:
            self._late.cancel()
        self._late = asyncio.get_running_loop().call_later(ABANDONED_S, self.want)

    async def run(self) -> None:
        """Run the scheduled garbage collections until cancelled, retrying incomplete ones with backoff."""
        attempt = 0  # attempts since the last request, or since the last complete collection
        while True:
            if not attempt or await self._wished_within(_pause_s(attempt)):
                await self._wanted.wait()
                attempt = 0
            await asyncio.sleep(COLLECT_DELAY_S)
            if self._wanted.is_set():
                attempt = 0
            # Clear the flag before the collection starts, because it may miss the chunks of later requests.
            self._wanted.clear()
            self.pause.restart()
            self._running = True
            result = CollectionResult()
            try:
                await self.collect(result)
                unfinished = bool(result.unreached or result.kept or result.postponed)
                has_outage = result.unreached or (result.postponed and members_away(self._cls.view))
                if unfinished and not has_outage and self.pause.remaining_s():
                    self.release()  # Concurrent overwrites leave most scans incomplete, so this retry must wait too.
                    unfinished = False
            except GoStoreError as error:
                self._env.log.info("collection: %s", error)
                unfinished = True
            attempt = min(attempt + 1, COLLECT_ATTEMPTS_MAX) if unfinished else 0
            if unfinished and self.survey is not None and members_away(self._cls.view):
                attempt = COLLECT_ATTEMPTS_MAX  # quick retries are useless before the next view
            self._is_unfinished = unfinished
            self._running = 0 < attempt < (POSTPONED_ATTEMPTS_MAX if result.postponed else COLLECT_ATTEMPTS_MAX)
            await asyncio.sleep(result.work.seconds * COLLECT_SHARE)

    async def _wished_within(self, pause_s: float) -> bool:
        try:
            async with asyncio.timeout(pause_s):
                await self._wanted.wait()
        except TimeoutError:
            return False
        return True

    # --- collecting

    async def collect(self, done: CollectionResult | None = None) -> CollectionResult:
        """Remove all unreferenced chunks on all nodes, and return the result.

        If ``done`` is given, it is updated as the collection progresses. Raises the errors of db, in which case no
        chunk was removed.
        """
        done = CollectionResult() if done is None else done
        if self.survey is None:  # Otherwise this might create a second, empty file system on substitute replicas.
            await self._tree.ready()
        view = self._cls.view
        # A leaving node that kept its garbage would copy it to the owners again after each collection, and never leave.
        marks = await self._ask_all(view.in_states(NodeState.ONLINE, NodeState.LEAVING), self._mark, done)
        held = await self._ask_all(tuple(marks), lambda node, work: self._names(node, work, arriving=True), done)
        intents = await self._intents(done.work)
        remaining = await self._reap(intents, done)
        done.intents = len(intents) - len(remaining)
        if any(held.values()):
            referenced = await self._referenced(remaining, done.work)
            loose = sorted({key for keys in held.values() for key in keys} - referenced)
            spared = referenced | await self._disputed(loose, done)
            if self._cls.view.version != view.version:
                raise Fenced("the view changed during the collection; nothing was removed")
            for node, keys in held.items():
                await self._sweep(node, marks[node], [key for key in keys if key not in spared], done)
        # If a chunk moved, the new holder may have been listed before the copy arrived, and the old one after it was
        # removed.
        reached = [node for node in marks if node not in done.unreached]
        for node, now in (await self._ask_all(reached, self._mark, done)).items():
            before = marks[node]
            done.kept += now.moved - before.moved if now.incarnation == before.incarnation else 1
        self.collections += 1
        return done

    async def _disputed(self, loose: list[str], done: CollectionResult) -> frozenset[str]:
        """Return the chunks that must stay although the scan found no reference, and note the reason in ``done``."""
        if self.survey is None:
            return frozenset()
        try:
            with done.work.question():
                disputed = await self.survey.referenced(loose)
        except IncompleteKnowledge as error:
            done.postponed = error.message
            return frozenset(loose)
        if disputed:
            done.postponed = f"some replicas still reference {len(disputed)} chunks"
        return disputed

    async def _ask_all[T](
        self, nodes: Sequence[str], ask: Callable[[str, WorkTimer], Awaitable[T]], done: CollectionResult
    ) -> dict[str, T]:
        """Query the nodes concurrently and return their replies by node.

        Add failed nodes to the garbage collection's result ``done.unreached``.
        """
        longest_s = 0.0  # the nodes work concurrently, so only the slowest counts

        async def one(node: str) -> T | None:
            nonlocal longest_s
            work = WorkTimer()
            try:
                answer = await ask(node, work)
            except GoStoreError:
                done.unreached.append(node)  # waiting for an unresponsive node does not count as work
                return None
            longest_s = max(longest_s, work.seconds)
            return answer

        answers = await gather_bounded([functools.partial(one, node) for node in nodes])
        done.work.seconds += longest_s
        return {node: answer for node, answer in zip(nodes, answers, strict=True) if answer is not None}

    async def _mark(self, node: str, work: WorkTimer) -> CollectionMark:
        view = self._cls.view
        with work.question():
            reply = await self._peers.call(node, "chunks", "mark", timeout_s=NODE_TIMEOUT_S)
        mark = CollectionMark.from_wire(reply.value)
        if (mark.epoch, mark.digest) != view.version:
            raise Fenced(f"{node} has the view of epoch {mark.epoch}, not {view.epoch}")
        return mark

    async def _sweep(self, node: str, mark: CollectionMark, loose: list[str], done: CollectionResult) -> None:
        for first in range(0, len(loose), KEYS_MAX):
            keys = loose[first : first + KEYS_MAX]
            try:
                with done.work.question():
                    which = (mark.epoch, mark.digest, mark.incarnation, mark.number)
                    reply = await self._peers.call(node, "chunks", "sweep", *which, keys, timeout_s=NODE_TIMEOUT_S)
            except GoStoreError:
                done.unreached.append(node)
                return
            removed, size_bytes = reply.value
            done.chunks += removed
            done.bytes += size_bytes
            done.kept += len(keys) - removed

    async def _names(self, node: str, work: WorkTimer, *, arriving: bool = False) -> list[str]:
        """Fetch the keys of all chunks that ``node`` holds. With ``arriving``, include those being stored."""
        keys: list[str] = []
        while True:
            args = (keys[-1] + "0" if keys else "", KEYS_MAX, arriving)
            with work.question():
                reply = await self._peers.call(
                    node, "chunks", "names", *args, timeout_s=NODE_TIMEOUT_S, leave=Leave.CUT_LINK
                )
            keys += reply.value
            if len(reply.value) < KEYS_MAX:
                return keys

    async def _intents(self, work: WorkTimer) -> list[Entry]:
        return [entry async for entry in self.scan(INTENTS, work)]

    async def announced_chunks(self) -> dict[str, list[str]]:
        """Return the keys of the chunks of each unfinished write, by the key of its intent."""
        try:
            intents = await self._intents(WorkTimer())
        except NotFound:  # The census must still scan the headers.
            return {}
        return {entry.key: [chunk.key for chunk in _intent_chunks(entry)] for entry in intents}

    async def ended_intents(self, keys: Sequence[str]) -> list[str]:
        """Return those of these intents that have been consumed or given up."""
        stored = await gather_bounded([functools.partial(self._kv.get, INTENTS, key) for key in keys])
        return [key for key, intent in zip(keys, stored, strict=True) if not intent.found]

    async def _referenced(self, intents: Sequence[Entry], work: WorkTimer) -> frozenset[str]:
        """Return the keys of all chunks that any file's metadata (header) or these intents (records of unfinished
        writes) reference.

        For safety, the intents must have been read before this scans the headers (see the module docstring).
        """
        keys = [chunk.key for entry in intents for chunk in _intent_chunks(entry)]
        return frozenset(keys).union(await self.references(work))

    async def references(self, work: WorkTimer) -> References:
        """Scan all headers, and return the chunks that they name."""
        wanted = self._scan_wanted
        self._scan_wanted = None
        self._scan_begun.set()
        references: References = {}
        is_complete = False
        first_page = work.requests + 1
        try:
            async for entry in self.scan(ENTRIES, work, projection=WITH_CHUNKS):
                for chunk in _entry_chunks(entry):
                    references.setdefault(chunk.key, []).append((entry.key, entry.version))
            is_complete = True
            # Files without chunks show only in the number of pages.
            self._last_scan_size = max(sum(map(len, references.values())), (work.requests - first_page) * SCAN_PAGE)
        finally:
            if wanted is not None and not wanted.done():
                wanted.set_result(references if is_complete else None)
        return references

    async def next_references(self, patience_s: float) -> References | None:
        """Share the next scan of the headers, or scan if none begins in time. None means that a shared scan failed."""
        wanted: asyncio.Future[References | None] = asyncio.get_running_loop().create_future()
        self._scan_wanted = wanted
        self._scan_begun.clear()
        try:
            async with asyncio.timeout(patience_s):
                await self._scan_begun.wait()
        except TimeoutError:
            return await self.references(WorkTimer())
        return await wanted

    async def _reap(self, intents: Sequence[Entry], done: CollectionResult) -> list[Entry]:
        """Delete the intents (db records of unfinished writes) whose writers have failed, and return the remaining
        ones.
        """
        by_node: dict[str, list[Entry]] = {}
        for entry in intents:
            node = entry.value.get("node") if isinstance(entry.value, dict) else None
            by_node.setdefault(str(node), []).append(entry)
        remaining: list[Entry] = []
        for node, entries in by_node.items():
            for first in range(0, len(entries), KEYS_MAX):
                batch = entries[first : first + KEYS_MAX]
                alive = await self._alive(node, [entry.key for entry in batch])
                for entry, in_progress in zip(batch, alive, strict=True):
                    if in_progress or not await self._delete(entry, done):
                        remaining.append(entry)
        return remaining

    async def _delete(self, intent: Entry, done: CollectionResult) -> bool:
        """Delete an intent (the record of an unfinished write) from db, and return whether it was deleted.

        Returns False if its writer has removed or extended it since it was read, or may have.
        """
        read = PointRead(INTENTS, intent.key, intent.version)
        write = Write("delete", INTENTS, intent.key)
        try:
            if self.survey is not None and not await self.survey.is_undisputed(intent.key):
                raise IncompleteKnowledge("the replicas disagree about an unfinished write")
            await self._transactions.commit([read], [write])
        except IncompleteKnowledge as error:
            done.postponed = error.message
            return False
        except Conflict:
            return False
        return True

    async def _alive(self, node: str, keys: list[str]) -> Sequence[bool]:
        if node not in self._cls.view.online:
            return [False] * len(keys)
        try:
            reply = await self._peers.call(node, "chunks", "intents", keys, timeout_s=NODE_TIMEOUT_S)
        except GoStoreError:
            return [True] * len(keys)  # it may still be working on them
        answer: list[bool] = reply.value
        return answer

    async def scan(
        self, container: str, work: WorkTimer, skipped_shards: Sequence[int] = (), projection: Projection | None = None
    ) -> AsyncIterator[Entry]:
        """Yield all entries of a db container (key-value collection) page by page, adding the time taken to the timer
        ``work``.
        """
        start: str | None = ""
        limit = SCAN_PAGE
        read_ahead: ReadAhead = {}
        while start is not None:
            try:
                with work.question():
                    page = await self._kv.scan(
                        container,
                        start=start,
                        limit=limit,
                        read_ahead=read_ahead,
                        skipped_shards=skipped_shards,
                        projection=projection,
                    )
            except NotFound:
                if self.survey is None or skipped_shards:
                    raise
                return  # No file was written yet, or the catalogue's replicas are away. The survey tells these apart.
            except TooLarge:
                if limit == 1:
                    raise
                limit //= 2
                continue
            for entry in page.entries:
                if container != INTENTS or not entry.key.endswith((MOVED, REMOVED)):  # These are not intents.
                    yield entry
            start = page.next_start

    # --- checking

    async def count_copies(
        self, nodes: Collection[str], work: WorkTimer, keys: list[str] | None = None
    ) -> Counter[str]:
        """Count the nodes that hold each chunk, or each of ``keys``. Raises ``Unavailable`` if one does not reply."""

        async def held_by(node: str, timer: WorkTimer) -> list[str]:
            if keys is None:
                return await self._names(node, timer)
            held: list[str] = []
            for first in range(0, len(keys), KEYS_MAX):
                batch = keys[first : first + KEYS_MAX]
                with timer.question():
                    reply = await self._peers.call(node, "chunks", "has", batch, timeout_s=NODE_TIMEOUT_S)
                held += itertools.compress(batch, reply.value)
            return held

        return Counter({key: len(names) for key, names in (await self._holders(nodes, held_by, work)).items()})

    async def damaged_copies(
        self, nodes: Collection[str], *, away: bool, unreached: list[str] | None = None
    ) -> dict[str, list[str]]:
        """Return the holders of the corrupt copies that cannot be healed; with ``away``, of all corrupt copies."""

        async def ask(node: str, _: WorkTimer) -> Any:
            reply = await self._peers.call(node, "chunks", "lost", away, timeout_s=NODE_TIMEOUT_S, leave=Leave.CUT_LINK)
            return reply.value

        # Without ``away``, a member that does not answer is assumed to have an intact copy.
        return await self._holders(nodes, ask, WorkTimer(), unreached if away else [])

    async def _holders(
        self,
        nodes: Collection[str],
        ask: Callable[[str, WorkTimer], Awaitable[list[str]]],
        work: WorkTimer,
        unreached: list[str] | None = None,
    ) -> dict[str, list[str]]:
        """Return the nodes that name each chunk. A silent node is added to ``unreached``, or raises ``Unavailable``."""
        asked = CollectionResult(work=work)
        holders: dict[str, list[str]] = {}
        for node, keys in (await self._ask_all(list(nodes), ask, asked)).items():
            for key in keys:
                holders.setdefault(key, []).append(node)
        if unreached is not None:
            unreached += asked.unreached
        elif asked.unreached:
            raise Unavailable(f"the chunks of {', '.join(asked.unreached)} are unknown for lack of a reply; try again")
        return holders

    async def confirm_absent(
        self, references: References, held: Collection[str], nodes: Collection[str], work: WorkTimer
    ) -> References:
        """Return those ``references`` beyond ``held`` that the nodes still lack, and that a header still names."""
        candidates = [key for key in references if key not in held]
        arrived = await self.count_copies(nodes, work, candidates)
        present: dict[str, _NamedChunks] = {}
        absent: References = {}
        renewed: list[str] = []  # the absent chunks whose header has changed, as it does with every append
        for key in candidates:
            for header, version in () if key in arrived else references[key]:
                if header not in present:
                    present[header] = await self._named_by(header, work)
                if key in present[header].keys:
                    absent[key] = references[key]
                    if present[header].version != version:
                        renewed.append(key)
                    break
        # The file may have been replaced by other content, and then written again with the former.
        for key in await self.count_copies(nodes, work, renewed):
            del absent[key]
        return absent

    async def _named_by(self, header: str, work: WorkTimer) -> _NamedChunks:
        with work.question():
            stored = await self._kv.get(ENTRIES, header)
        chunks = _entry_chunks(Entry(header, stored.value, stored.version)) if stored.found else ()
        return _NamedChunks(stored.version, frozenset(chunk.key for chunk in chunks))

    async def check(self, skipped_shards: Sequence[int] = ()) -> FsCheckReply:
        """Check the consistency of the file system, like fsck, and return counts of files, chunks and problems.

        The headers in ``skipped_shards`` are not read. Orphans and dangling entries are then unknown, and omitted.
        """
        if not skipped_shards:
            await self._tree.ready()
        view = self._cls.view
        work = WorkTimer()
        nodes = reachable_members(self._cls)
        silent: list[str] = []
        holders = await self._holders(nodes, self._names, work, silent)
        damaged = await self.damaged_copies([node for node in nodes if node not in silent], away=True, unreached=silent)
        reached = [node for node in nodes if node not in silent]
        intents = [entry async for entry in self.scan(INTENTS, work, skipped_shards)]
        announced = frozenset(chunk.key for entry in intents for chunk in _intent_chunks(entry))
        census = EntryCounter()
        async for entry in self.scan(ENTRIES, work, skipped_shards, WITHOUT_DATA):
            census.add(entry)
        # A file that seems to lack a chunk may have been written after the nodes were listed.
        lost = list(await self.confirm_absent(census.chunks, holders, reached, work))
        intact = {key: len({*holders[key]}.difference(damaged.get(key, ()))) for key in census.chunks if key in holders}
        intact |= dict.fromkeys(lost, 0)
        away = members_except(view, reached)
        health = chunk_summary(
            copies=sum(intact.values()),
            **count_shortfall(intact, view.copies_wanted_of, away=bool(away)),
            exact=not silent and not skipped_shards,
        )
        under = [
            key
            for key in census.chunks
            if key in holders and any(owner not in holders[key] for owner in owners_of(view, key))
        ]
        orphans = [key for key in sorted(holders) if key not in census.chunks and key not in announced]
        counts: FsCheckReply = {
            "epoch": view.epoch,
            **census.figures(),  # type: ignore[typeddict-item]  # mypy wants every optional key here
            "intents": len(intents),
            "lost": len(lost),
            "lost_chunks": lost[:NAMED_MAX],
            "under_replicated": len(under),
            "orphans": len(orphans),
            "orphan_chunks": orphans[:NAMED_MAX],
            "unreached": [node for node in view.online if node not in reached],
            "unreachable": health["unreachable"],
            "away": away,
            "health": health,
        }
        if any(self._peers.is_link_cut(node) for node in silent):
            counts["cut_link"] = True  # The client then asks another node, which may reach them all.
        if skipped_shards:
            del counts["orphans"], counts["orphan_chunks"], counts["dangling"]
        return counts


def _pause_s(attempt: int) -> float:
    """Return the backoff in seconds after ``attempt`` consecutive incomplete garbage collections."""
    first_s, most_s = COLLECT_RETRY_S
    return min(first_s * 2 ** (attempt - 1), most_s) if attempt < COLLECT_ATTEMPTS_MAX else COLLECT_REST_S


class EntryCounter:
    """Counts files, directories and chunks during a scan of the file system's metadata, and detects entries without a
    parent directory and directories that no entry links to.
    """

    def __init__(self) -> None:
        self.chunks: References = {}
        self._files = 0
        self._bytes = 0
        self._corrupt = 0
        self._own: dict[str, None] = {}
        self._linked: dict[str, None] = {}
        self._homes: dict[str, int] = {}

    def add(self, entry: Entry) -> None:
        directory_id, _, name = entry.key.partition("/")
        if not name:
            self._own[directory_id] = None
            return
        self._homes[directory_id] = self._homes.get(directory_id, 0) + 1
        try:
            header = Header.from_value(entry.key, entry.value, projected=True)
        except Corrupt:
            self._corrupt += 1
            return
        if header.is_directory:
            self._linked[header.directory_id] = None
            return
        self._files += 1
        self._bytes += header.size
        for chunk in header.referenced():
            self.chunks.setdefault(chunk.key, []).append((entry.key, entry.version))

    def figures(self) -> EntryCounts:
        dangling = sum(count for directory_id, count in self._homes.items() if directory_id not in self._own)
        dangling += sum(directory_id not in self._own for directory_id in self._linked)
        dangling += sum(id_ not in self._linked for id_ in self._own if id_ != "root")
        return {
            "files": self._files,
            "directories": len(self._own),
            "bytes": self._bytes,
            "chunks": len(self.chunks),
            "corrupt": self._corrupt,
            "dangling": dangling,
        }


def _object_chunks(container: str, entry: Entry) -> tuple[Chunk, ...]:
    return _intent_chunks(entry) if container == INTENTS else _entry_chunks(entry)


def _entry_chunks(entry: Entry) -> tuple[Chunk, ...]:
    """Return the chunks that a directory entry references.

    Raises ``Corrupt`` for unreadable metadata, because a garbage collection must not continue without knowing all
    references.
    """
    if entry.key.endswith("/"):
        return ()
    return tuple(Header.from_value(entry.key, entry.value, projected=True).referenced())


def _intent_chunks(entry: Entry) -> tuple[Chunk, ...]:
    listed = entry.value.get("chunks", []) if isinstance(entry.value, dict) else []
    return chunks_from_value(entry.key, listed)
