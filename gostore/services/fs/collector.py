"""Collection of chunks that nothing references, and the check of what is there.

Why mark and sweep
------------------
Files with the same content share chunks. A deleted file therefore does not show whether its chunks can be removed. An
index "chunk -> files" in db would show it, but would change with every header, in as many shards as a file has
chunks, and would need repair whenever it contradicts the headers. Instead, a collection reads the headers themselves.
One scan serves all deletions since the last one, on all nodes. It costs a page of db for every few hundred files, and
runs in the background for a limited part of the time.

Why it is right
---------------
Chunks are referenced by *headers* and by *intents* (writers announce chunks before they store or use them, see
:mod:`.intents`). A collection can run on any node. Its steps are:

1. Take a *mark* on each online node that has the same view. Then get from each the list of chunks that it holds or is
   storing.
2. Read all intents, and delete those of failed writers. Their headers can then no longer be committed.
3. Read all headers. The chunks that they or the remaining intents name are referenced. All reads are linearizable.
4. If the view is still the same, tell each node to remove those of its listed chunks that are not referenced and were
   not touched since the mark. A node with another view refuses.

The collection never removes a chunk that a header names at the end. Its writer committed an intent before touching any
copy. If this was before step 2 read the intents, the collection has seen the chunk in the intent, or else in the
header: a writer replaces the intent by the header in one transaction, and headers are read after intents. If it was
later, the writer touched the chunk after the mark, and step 4 keeps it. A crash can only leave unreferenced chunks,
which the next collection removes. No step reads a clock, and several collections may run at the same time.

Some unreferenced chunks cannot be removed at once; the collection is then repeated:

* A chunk that is still being stored counts as *kept*. This happens if a disk is slow, while the writer has continued
  with a majority and the file is deleted already. The node requests another collection when the chunk is stored.
* Repair may copy an unreferenced chunk during the collection. If the copy arrives after its new holder was listed, the
  source was lent or touched after the mark, and is kept. If the source was removed before it was listed, because the
  owners have the chunk, its node reports that copies have *moved* since the mark.

Chunks on unreachable nodes remain until a later collection. One runs when a node with chunks comes online, when a node
that is not online copies a chunk to an owner (it may have been collected meanwhile), when a node fails (its unfinished
writes have no owner), when a writer stops waiting for a put that may still arrive, and when a commit in doubt is
decided.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, TypeVar

from gostore.core.errors import Conflict, Corrupt, Fenced, GoStoreError, TooLarge
from gostore.core.keyvalue import Entry, KeyValue, PointRead, Write
from gostore.env import Env
from gostore.services.fs.chunks import KEYS_MAX, Mark
from gostore.services.fs.directory import Tree
from gostore.services.fs.header import Chunk, Header, chunks_from_value
from gostore.services.fs.logs import ENTRIES, INTENTS
from gostore.services.fs.lookup import MOVED
from gostore.services.fs.losses import Lost, lost_files
from gostore.services.fs.peers import Peers, ViewSource, gather_bounded, owners_of
from gostore.services.fs.transactions import Transactions

T = TypeVar("T")

SCAN_PAGE: Final = 256
"""Headers read at a time; with inline data about 1 MiB. Halved while a page is too large for a message."""
NODE_TIMEOUT_S: Final = 10.0
"""Time for one node to answer one question of a collection."""
COLLECT_DELAY_S: Final = 0.2
"""Pause between a request and the collection, so that several deletions share one."""
COLLECT_SHARE: Final = 4
"""After a collection that worked for t, there is a pause of four times t. Collections thus take at most a fifth of the
time."""
QUESTION_WORK_S_MAX: Final = 0.5
"""Maximum work that one question counts as (for a page of names or headers, or to remove some chunks). A page takes
milliseconds. A slower answer was mostly spent waiting, because the network was cut, a node paused, or a shard without a
leader. (Removals may take longer, but each chunk is removed only once.) More: after an outage, chunks remain for
several times its length; less: if pages really take so long, the pauses are too short for them."""
COLLECT_ATTEMPTS_MAX: Final = 8
"""Attempts to reach all nodes and to keep no chunk, before the pauses between them become long."""
COLLECT_RETRY_S: Final = (0.5, 8.0)
"""Pause between these attempts: from, doubling, to. A new request ends it."""
COLLECT_REST_S: Final = 60.0
"""Pause between later attempts."""
ABANDONED_S: Final = 15.0
"""Longer than nodes wait for each other's answers. A request after this time names the earlier ones as abandoned."""
NAMED_MAX: Final = 20
"""Chunks that a check lists of each kind. All are counted."""


@dataclass(slots=True)
class Work:
    """Time that other nodes have worked on questions, which were asked one after another."""

    seconds: float = 0.0

    @contextlib.contextmanager
    def question(self) -> Iterator[None]:
        """Add the time of this context, also after an error: a node that fails to answer may have worked as well."""
        loop = asyncio.get_running_loop()
        begun_s = loop.time()
        try:
            yield
        finally:
            self.seconds += min(loop.time() - begun_s, QUESTION_WORK_S_MAX)


@dataclass(slots=True)
class Collected:
    """The result of a collection. ``kept``: unreferenced chunks that were touched meanwhile, and chunks that moved.

    ``unreached``: nodes that did not take part. ``work``: time that db and the nodes spent on it.
    """

    chunks: int = 0
    bytes: int = 0
    kept: int = 0
    intents: int = 0
    unreached: list[str] = field(default_factory=list)
    work: Work = field(default_factory=Work)

    def to_wire(self) -> dict[str, Any]:
        return {
            "chunks": self.chunks,
            "bytes": self.bytes,
            "kept": self.kept,
            "intents": self.intents,
            "unreached": self.unreached,
        }


class Collector:
    """The collections and checks of one node.

    Collections run when :meth:`want` was called, or at once by :meth:`collect`.
    """

    def __init__(
        self, env: Env, peers: Peers, cls: ViewSource, kv: KeyValue, tree: Tree, transactions: Transactions
    ) -> None:
        self._env = env
        self._peers = peers
        self._cls = cls
        self._kv = kv
        self._tree = tree
        self._transactions = transactions
        self._wanted = asyncio.Event()
        self._late: asyncio.TimerHandle | None = None
        self._running = False
        self.collections = 0

    @property
    def idle(self) -> bool:
        """Whether no collection is running or will start here soon. One may follow after minutes."""
        return not self._wanted.is_set() and not self._running

    def want(self) -> None:
        """Request a collection, because some chunks may no longer be referenced."""
        self._wanted.set()

    def want_twice(self) -> None:
        """Request a collection now, and another one when abandoned requests can no longer arrive."""
        self.want()
        if self._late is not None:
            self._late.cancel()
        self._late = asyncio.get_running_loop().call_later(ABANDONED_S, self.want)

    async def run(self) -> None:
        """Run the requested collections until cancelled.

        Unfinished ones are repeated, after longer and longer pauses.
        """
        attempt = 0  # attempts since the last request, or since the last complete collection
        while True:
            if not attempt or await self._wished_within(_pause_s(attempt)):
                await self._wanted.wait()
                attempt = 0
            await asyncio.sleep(COLLECT_DELAY_S)
            if self._wanted.is_set():
                attempt = 0
            # Clear it before the collection begins, which may miss the chunks of later requests.
            self._wanted.clear()
            self._running = True
            done = Collected()
            try:
                await self.collect(done)
                unfinished = bool(done.unreached or done.kept)
            except GoStoreError as error:
                self._env.log.info("collection: %s", error)
                unfinished = True
            attempt = min(attempt + 1, COLLECT_ATTEMPTS_MAX) if unfinished else 0
            self._running = 0 < attempt < COLLECT_ATTEMPTS_MAX
            await asyncio.sleep(done.work.seconds * COLLECT_SHARE)

    async def _wished_within(self, pause_s: float) -> bool:
        try:
            async with asyncio.timeout(pause_s):
                await self._wanted.wait()
        except TimeoutError:
            return False
        return True

    # --- collecting

    async def collect(self, done: Collected | None = None) -> Collected:
        """Remove all unreferenced chunks on all nodes. ``done`` is updated during the collection.

        Raises the errors of db. In this case no chunk was removed.
        """
        done = Collected() if done is None else done
        await self._tree.ready()
        view = self._cls.view
        marks = await self._ask_all(view.online, self._mark, done)
        held = await self._ask_all(tuple(marks), lambda node, work: self._names(node, work, arriving=True), done)
        intents = await self._intents(done.work)
        standing = await self._reap(intents)
        done.intents = len(intents) - len(standing)
        if any(held.values()):
            referenced = await self._referenced(standing, done.work)
            if self._cls.view.version != view.version:
                raise Fenced("the view changed during the collection; nothing was removed")
            for node, keys in held.items():
                await self._sweep(node, marks[node], [key for key in keys if key not in referenced], done)
        # If a chunk moved, the new holder may have been listed before the copy arrived, and the old one after it was
        # removed.
        reached = [node for node in marks if node not in done.unreached]
        for node, now in (await self._ask_all(reached, self._mark, done)).items():
            before = marks[node]
            done.kept += now.moved - before.moved if now.incarnation == before.incarnation else 1
        self.collections += 1
        return done

    async def _ask_all(
        self, nodes: Sequence[str], ask: Callable[[str, Work], Awaitable[T]], done: Collected
    ) -> dict[str, T]:
        """Ask nodes at the same time; returns the answers. Nodes that do not answer are noted as unreached."""
        longest_s = 0.0  # they work at the same time, so only the slowest counts

        async def one(node: str) -> T | None:
            nonlocal longest_s
            work = Work()
            try:
                answer = await ask(node, work)
            except GoStoreError:
                done.unreached.append(node)  # waiting for a silent node is no work
                return None
            longest_s = max(longest_s, work.seconds)
            return answer

        answers = await gather_bounded([functools.partial(one, node) for node in nodes])
        done.work.seconds += longest_s
        return {node: answer for node, answer in zip(nodes, answers, strict=True) if answer is not None}

    async def _mark(self, node: str, work: Work) -> Mark:
        view = self._cls.view
        with work.question():
            reply = await self._peers.call(node, "chunks", "mark", timeout_s=NODE_TIMEOUT_S)
        mark = Mark.from_wire(reply.value)
        if (mark.epoch, mark.digest) != view.version:
            raise Fenced(f"{node} has the view of epoch {mark.epoch}, not {view.epoch}")
        return mark

    async def _sweep(self, node: str, mark: Mark, loose: list[str], done: Collected) -> None:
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

    async def _names(self, node: str, work: Work, *, arriving: bool = False) -> list[str]:
        """The chunks that a node holds. ``arriving``: including those that it is storing."""
        found: list[str] = []
        while True:
            args = (found[-1] + "0" if found else "", KEYS_MAX, arriving)
            with work.question():
                reply = await self._peers.call(node, "chunks", "names", *args, timeout_s=NODE_TIMEOUT_S)
            found += reply.value
            if len(reply.value) < KEYS_MAX:
                return found

    async def _intents(self, work: Work) -> list[Entry]:
        return [entry async for entry in self.scan(INTENTS, work)]

    async def _referenced(self, intents: Sequence[Entry], work: Work) -> frozenset[str]:
        """Chunks named by these intents or by headers. The intents must be read first: see the module."""
        found = [chunk.key for entry in intents for chunk in _intent_chunks(entry)]
        async for entry in self.scan(ENTRIES, work):
            found += [chunk.key for chunk in _entry_chunks(entry)]
        return frozenset(found)

    async def _reap(self, intents: Sequence[Entry]) -> list[Entry]:
        """Delete the intents whose writers have failed; returns the others."""
        by_node: dict[str, list[Entry]] = {}
        for entry in intents:
            node = entry.value.get("node") if isinstance(entry.value, dict) else None
            by_node.setdefault(str(node), []).append(entry)
        standing: list[Entry] = []
        for node, entries in by_node.items():
            for first in range(0, len(entries), KEYS_MAX):
                some = entries[first : first + KEYS_MAX]
                alive = await self._alive(node, [entry.key for entry in some])
                for entry, works in zip(some, alive, strict=True):
                    if works or not await self._delete(entry):
                        standing.append(entry)
        return standing

    async def _delete(self, intent: Entry) -> bool:
        """False if its writer has consumed or extended it after all."""
        read, write = PointRead(INTENTS, intent.key, intent.version), Write("delete", INTENTS, intent.key)
        try:
            await self._transactions.commit([read], [write])
        except Conflict:
            return False
        return True

    async def lost_files(self) -> list[Lost]:
        """The files of which pieces are damaged on all nodes that have them, as far as this is known."""
        chunks: dict[str, list[str]] = {}
        view = self._cls.view
        answers = await gather_bounded([functools.partial(self._lost_at, node) for node in view.online])
        for node, keys in zip(view.online, answers, strict=True):
            for key in keys:
                chunks.setdefault(key, []).append(node)
        return await lost_files(self.scan(ENTRIES, Work()), chunks) if chunks else []

    async def files_elsewhere(self) -> list[Lost]:
        """The files of which no online node has all pieces intact; members that are away may have them.

        Raises ``Unavailable`` if a node does not answer, and the errors of db.
        """
        intact: dict[str, None] = {}
        damaged: dict[str, list[str]] = {}
        work = Work()
        for node in self._cls.view.online:
            known = (await self._peers.call(node, "chunks", "lost", True, timeout_s=NODE_TIMEOUT_S)).value
            bad = dict.fromkeys(known)
            for key in await self._names(node, work):
                if key in bad:
                    damaged.setdefault(key, []).append(node)
                else:
                    intact[key] = None
        referenced = await self._referenced(await self._intents(work), work)
        missing = [key for key in sorted(referenced) if key not in intact]
        chunks = {key: damaged.get(key, []) for key in missing}
        return await lost_files(self.scan(ENTRIES, work), chunks) if chunks else []

    async def _lost_at(self, node: str) -> list[str]:
        try:
            found: list[str] = (await self._peers.call(node, "chunks", "lost", timeout_s=NODE_TIMEOUT_S)).value
        except GoStoreError:  # also if it has an earlier release
            return []
        return found

    async def _alive(self, node: str, keys: list[str]) -> Sequence[bool]:
        if node not in self._cls.view.online:
            return [False] * len(keys)
        try:
            reply = await self._peers.call(node, "chunks", "intents", keys, timeout_s=NODE_TIMEOUT_S)
        except GoStoreError:
            return [True] * len(keys)  # it may still be working on them
        answer: list[bool] = reply.value
        return answer

    async def scan(self, container: str, work: Work) -> AsyncIterator[Entry]:
        """All entries of a container, page by page."""
        start: str | None = ""
        limit = SCAN_PAGE
        while start is not None:
            try:
                with work.question():
                    page = await self._kv.scan(container, start=start, limit=limit)
            except TooLarge:
                if limit == 1:
                    raise
                limit //= 2
                continue
            for entry in page.entries:
                if (container, entry.key) != (INTENTS, MOVED):  # this entry is no intent
                    yield entry
            start = page.next_start

    # --- checking

    async def check(self) -> dict[str, Any]:
        """Count files and chunks, and everything that is wrong with them. Exact while there are no writes.

        ``lost``: chunks of files that no online node holds. ``under_replicated``: chunks that an owner lacks.
        ``orphans``: chunks on some node that nothing references. ``dangling``: entries without their directory, and
        directories without a link. ``corrupt``: entries that cannot be read. ``unreached``: nodes that did not answer.
        """
        await self._tree.ready()
        view, work = self._cls.view, Work()
        holders: dict[str, list[str]] = {}
        unreached: list[str] = []
        for node in view.online:
            try:
                for key in await self._names(node, work):
                    holders.setdefault(key, []).append(node)
            except GoStoreError:
                unreached.append(node)
        intents = await self._intents(work)
        announced = frozenset(chunk.key for entry in intents for chunk in _intent_chunks(entry))
        census = Census()
        async for entry in self.scan(ENTRIES, work):
            census.add(entry)
        lost = [key for key in census.chunks if key not in holders]
        under = [
            key
            for key in census.chunks
            if key in holders and any(owner not in holders[key] for owner in owners_of(view, key))
        ]
        orphans = [key for key in sorted(holders) if key not in census.chunks and key not in announced]
        return {
            "epoch": view.epoch,
            **census.figures(),
            "intents": len(intents),
            "lost": len(lost),
            "lost_chunks": lost[:NAMED_MAX],
            "under_replicated": len(under),
            "orphans": len(orphans),
            "orphan_chunks": orphans[:NAMED_MAX],
            "unreached": unreached,
        }


def _pause_s(attempt: int) -> float:
    """Pause after this number of unfinished attempts."""
    first_s, most_s = COLLECT_RETRY_S
    return min(first_s * 2 ** (attempt - 1), most_s) if attempt < COLLECT_ATTEMPTS_MAX else COLLECT_REST_S


class Census:
    """Counts the entries of the container ``fs``, and checks that directories, links and entries belong together."""

    def __init__(self) -> None:
        self.chunks: dict[str, int] = {}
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
            header = Header.from_value(entry.key, entry.value)
        except Corrupt:
            self._corrupt += 1
            return
        if header.is_directory:
            self._linked[header.directory_id] = None
            return
        self._files += 1
        self._bytes += header.size
        for chunk in header.referenced():
            self.chunks[chunk.key] = chunk.size

    def figures(self) -> dict[str, int]:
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


def _entry_chunks(entry: Entry) -> tuple[Chunk, ...]:
    """Raises ``Corrupt``: without knowing all references, a collection must not continue."""
    if entry.key.endswith("/"):
        return ()
    return tuple(Header.from_value(entry.key, entry.value).referenced())


def _intent_chunks(entry: Entry) -> tuple[Chunk, ...]:
    listed = entry.value.get("chunks", []) if isinstance(entry.value, dict) else []
    return chunks_from_value(entry.key, listed)
