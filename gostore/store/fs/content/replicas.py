"""Chunk replication: quorum writes to a chunk's owners, and verified reads from any node that holds it.

The *owners* of a chunk are the nodes to which the ring assigns it. Its *holders* are the nodes that have a copy. The
two differ after a failure or a change of membership, until repair has made new copies.

A write sends each chunk to all its owners, and succeeds when a majority has stored it. If an owner is missing, a holder
is asked to *spread* the chunk, that is, to copy it there later.

A read needs no quorum. A chunk is immutable and named by its SHA-256, so any copy that matches its name is correct. A
read tries the local copy, then the owners, and then asks the other online nodes.
"""

from __future__ import annotations

import asyncio
import functools
import hashlib
from collections.abc import Callable, Coroutine, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Final

from gostore.common import retry_hints
from gostore.common.errors import Corrupt, GoStoreError, NotFound, Unavailable
from gostore.common.system.env import Env
from gostore.store.api.chunk_keys import digest_of, replicas_of
from gostore.store.comm import Reply
from gostore.store.comm.calls import Leave
from gostore.store.fs.cluster_interfaces import Peers, ViewSource, gather_bounded, members_away, owners_of
from gostore.store.fs.content.chunks import KEYS_MAX, LocalChunks
from gostore.store.fs.content.hedging import HedgedReads, ReadRequest
from gostore.store.fs.header import Chunk

TRANSFER_S_MAX: Final = 600.0
"""The limit in seconds for a call that keeps progressing. The next three timeouts count only time without progress."""
PUT_TIMEOUT_S: Final = 4.0
"""Timeout in seconds for storing one chunk on an owner's disk."""
VERIFY_TIMEOUT_S: Final = 10.0
"""Timeout in seconds for an owner to read and verify a batch of its chunks."""
FETCH_TIMEOUT_S: Final = 2.0
"""Timeout in seconds for fetching a chunk from one holder. The next holder is usually asked much sooner."""
SEARCH_AGAIN_S: Final = 0.2
"""Seconds to wait before searching a second time for a chunk that no node returned."""
ASK_TIMEOUT_S: Final = 0.5
"""Timeout in seconds for querying which chunks a node holds. It is short because a user is waiting."""
STORE_ATTEMPTS_MAX: Final = 5
"""Maximum number of rounds for storing chunks on a majority of their owners, each with the then current view.

With the pauses between them, the rounds take about three seconds.
"""
CUT_LINK_RETRIES: Final = 2
"""The further rounds if only cut links are in the way. No new view will help then, but another node can write."""
STORE_BACK_OFF_S: Final = 0.2
"""Initial backoff in seconds between rounds of storing chunks. It doubles after each round."""
STRAGGLER_S: Final = (0.25, 1.0)
"""Minimum and maximum seconds to wait for the slowest owners once a majority has stored the chunks.

Within these bounds, the wait is four times as long as the majority took. Suspected owners are not waited for. A longer
wait slows writes after a node failure; a shorter one leaves more copies to repair. The maximum does not apply
to an owner that is still receiving, because repair would send its bytes again.
"""
SPREAD_PAUSE_S: Final = (0.5, 30.0)
"""Initial and maximum backoff, in seconds, between attempts to notify a holder of an under-replicated chunk."""
PIN_FIRST_BYTES: Final = 256 * 1024
"""Size above which a writer first queries an owner for the chunks that it already holds, to avoid resending them."""

MESSAGE_SIZE_BYTES: Final = 256 * 1024
"""Maximum size of a message that batches several small chunks for one node.

A higher value needs fewer messages. With a lower value each message reaches the disk sooner, so a busy node is not
mistaken for a failed one.
"""

DUPLICATED_AT_ONCE: Final = 8
STORED_AGAIN_AT_ONCE: Final = 4
"""The chunks that get new keys in one round, and how many chunks without a majority pass through this node at once."""

CHUNK_SIZE_BYTES_MAX: Final = 4 * 1024 * 1024
"""The largest allowed value of the setting ``fs.chunk_size_bytes``."""


class HoldersAway(Unavailable):
    """The error for a chunk that no online node has intact, while other members are down."""


class Replicas:
    """Stores chunks on a majority of their owners, and fetches verified chunks from any node that holds them."""

    def __init__(self, env: Env, peers: Peers, cls: ViewSource, holder: LocalChunks) -> None:
        self._env = env
        self._peers = peers
        self._cls = cls  # the membership service
        self._holder = holder  # this node's own chunks
        self._reads = HedgedReads(env, cls.suspected)
        self.forget_reads = self._reads.forget
        self._abandoned = 0
        self.on_abandoned: Callable[[], None] = lambda: None
        """A callback that is invoked when a chunk put is abandoned although it may still reach its target."""

    async def transfer(self, node: str, function: str, *args: Any, data: bytes = b"", patience_s: float) -> Reply:
        """Call a function of a node's ``chunks`` service. Raises ``Timeout`` after ``patience_s`` without progress."""
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        abandoned = self._abandoned
        try:
            return await self._peers.call(
                node, "chunks", function, *args,
                data=data, timeout_s=TRANSFER_S_MAX, patience_s=patience_s, repeatable=True, leave=Leave.CUT_LINK,
            )  # fmt: skip
        finally:
            # Acknowledgements are cumulative, so until now the node would have accepted a later, abandoned put.
            if self._abandoned != abandoned and loop.time() - started_s > VERIFY_TIMEOUT_S:
                self.on_abandoned()

    # --- storing

    async def store(
        self, pieces: Sequence[tuple[Chunk, bytes]], *, wanted: Callable[[], bool] = lambda: True, window: int = 1
    ) -> None:
        """Store each chunk durably on a majority of its owners. Repair later creates the remaining copies.

        A file's metadata or an intent (the db record of an unfinished write) must already reference the chunks.
        ``wanted`` is called before each retry, and aborts the write by returning False. Raises ``Unavailable``
        (definite). ``window`` is the number of concurrent messages to one owner; a retry sends one at a time.

        This node must have computed or verified each chunk's key from these very bytes.
        """
        refusals: dict[str, GoStoreError] = {}  # the latest error of each node that has failed
        for attempt in range(STORE_ATTEMPTS_MAX):
            if attempt:
                await asyncio.sleep(STORE_BACK_OFF_S * 2 ** (attempt - 1))
                if not wanted():
                    raise Unavailable("the write was aborted")
            # The result has the pieces that are still to be stored.
            pieces = await self._store_round(pieces, refusals, 1 if attempt else window)
            if not pieces:
                return
            only_full_disks = all(error.details.get("full") for error in refusals.values())
            if refusals and only_full_disks:
                break  # fail fast: the client retries the write, and must get the reason before its deadline
            if attempt >= CUT_LINK_RETRIES and refusals and all("cut_link" in e.details for e in refusals.values()):
                break
        reasons = "".join(f"; {node}: {error.message}" for node, error in sorted(refusals.items()))
        raise Unavailable(
            f"{len(pieces)} chunks could not be stored on a majority of their owners in {attempt + 1} rounds; "
            f"nothing was written, try again{reasons}"
        )

    async def duplicate(
        self,
        sources: Mapping[Chunk, Chunk],
        copied: dict[Chunk, Chunk],
        progress: Callable[[float], None] = lambda share: None,
    ) -> None:
        """Store each chunk like :meth:`store`, given its *source*: an existing chunk with the same bytes.

        Owners that hold the source copy it on their own disks, so bytes pass through this node only if these are not a
        majority. ``progress`` is called with the share of the chunks that is done.

        Each stored chunk is added to ``copied`` with its source, and those that are there already are only confirmed.
        So an attempt goes on where the last one has failed, because another writer had replaced one of its sources.
        """
        wanted = [chunk for chunk in sources if chunk not in copied]
        for first in range(0, len(wanted), DUPLICATED_AT_ONCE):
            batch = wanted[first : first + DUPLICATED_AT_ONCE]
            await self._store_again(await self._duplicate_on_owners(batch, sources), sources)
            copied.update((chunk, sources[chunk]) for chunk in batch)
            progress((first + len(batch)) / len(wanted))
        # The commit that follows gives up the sources, so this also looks for a failure that nobody has detected yet.
        await self.hold(sources, sources)

    async def _duplicate_on_owners(self, chunks: Sequence[Chunk], sources: Mapping[Chunk, Chunk]) -> list[Chunk]:
        """Let the owners of chunks copy them from their own sources, and return the chunks that reached no majority."""
        owners = {chunk.key: owners_of(self._cls.view, chunk.key) for chunk in chunks}
        holders: dict[str, list[str]] = {key: [] for key in owners}

        async def duplicate_on(node: str) -> None:
            owned = [chunk for chunk in chunks if node in owners[chunk.key]]
            keys = [sources[chunk].key for chunk in owned], [chunk.key for chunk in owned]
            with suppress(GoStoreError), self._abandoning():
                reply = await self.transfer(node, "duplicate", *keys, patience_s=PUT_TIMEOUT_S)
                for key in reply.value:
                    holders[key].append(node)

        nodes = dict.fromkeys(node for names in owners.values() for node in names)
        await gather_bounded([functools.partial(duplicate_on, node) for node in nodes])
        missing = _without_majority(owners, holders)
        return [chunk for chunk in chunks if chunk.key in missing]

    async def hold(self, chunks: Iterable[Chunk], sources: Mapping[Chunk, Chunk] | None = None) -> None:
        """Protect existing chunks from concurrent removal on a majority of their owners.

        This gives reused chunks the guarantee that :meth:`store` gives new ones. A chunk that no majority holds is
        stored again, with the bytes of its entry in ``sources`` or of a remaining copy. An intent (the db record of an
        unfinished write) must reference the chunks. Raises the errors of :meth:`fetch` and :meth:`store`.
        """
        distinct = list({chunk.key: chunk for chunk in chunks}.values())
        for first in range(0, len(distinct), KEYS_MAX):
            view = self._cls.view
            batch = distinct[first : first + KEYS_MAX]
            owners = {chunk.key: owners_of(view, chunk.key) for chunk in batch}
            holders_by_key = await self._pin_on_owners(owners)
            view_changed = self._cls.view.version != view.version  # the owners may have changed
            under_replicated: dict[str, list[str]] = {}
            missing = []
            for chunk in batch:
                holders = holders_by_key[chunk.key]
                owner_count = len(owners[chunk.key])
                has_majority = len(holders) > owner_count // 2
                if not has_majority:
                    missing.append(chunk)
                elif view_changed or len(holders) < owner_count:
                    under_replicated[chunk.key] = holders
            await self._store_again(missing, sources or {})
            self._spread_later(under_replicated)

    async def _store_again(self, chunks: Sequence[Chunk], sources: Mapping[Chunk, Chunk]) -> None:
        """Store chunks through this node, with the bytes of their ``sources`` or of a remaining copy."""

        async def store_one(chunk: Chunk) -> None:
            await self.store([(chunk, await self._fetch_either(sources.get(chunk, chunk), chunk))])

        await gather_bounded([functools.partial(store_one, chunk) for chunk in chunks], STORED_AGAIN_AT_ONCE)

    async def _fetch_either(self, source: Chunk, chunk: Chunk) -> bytes:
        """Fetch the bytes that two chunks share. If neither can be read, raise the error of ``source``."""
        try:
            return await self.fetch(source)
        except Unavailable, Corrupt:
            if chunk != source:
                with suppress(Unavailable, Corrupt):
                    return await self.fetch(chunk)
            raise

    async def _pin_on_owners(self, owners: Mapping[str, Sequence[str]]) -> dict[str, list[str]]:
        """Pin each chunk on its ``owners``, with one request per node. Return the owners that hold it, by key."""
        keys_by_owner: dict[str, list[str]] = {}
        for key, names in owners.items():
            for name in names:
                keys_by_owner.setdefault(name, []).append(key)
        holders: dict[str, list[str]] = {key: [] for key in owners}

        async def pin(name: str) -> None:
            for key in await self._pin_on(name, keys_by_owner[name]):
                holders[key].append(name)

        await self._run_on_owners(keys_by_owner, pin, lambda: _without_majority(owners, holders))
        return holders

    async def _run_on_owners(
        self, nodes: Iterable[str], run: Callable[[str], Coroutine[Any, Any, None]], missing: Callable[[], list[str]]
    ) -> None:
        """Call ``run(node)`` for all nodes at once. Once no chunk is ``missing()``, the rest get only a short time."""
        started_s = asyncio.get_running_loop().time()
        tasks: dict[asyncio.Task[None], str] = {}
        try:
            for node in nodes:
                tasks[self._env.tasks.start(run(node), name=f"store chunks on {node}")] = node
            waiting: Iterable[asyncio.Task[None]] = tasks
            while waiting and missing():
                _, waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
            await self._wait_for_stragglers(tasks, started_s)
        finally:
            for task in tasks:
                task.cancel()

    async def _pin_on(self, node: str, keys: Sequence[str]) -> list[str]:
        """Protect chunks on ``node`` from concurrent removal, and return the keys of those that it holds.

        A node that does not reply counts as holding none.
        """
        if node == self._peers.name:
            return [key for key in keys if self._holder.pin(key)]
        try:
            held = await self._request_pins(node, list(keys))
        except GoStoreError as error:
            self._env.log.info("chunks on %s: %s", node, error)
            return []
        return [key for key, is_held in zip(keys, held, strict=True) if is_held]

    async def _request_pins(self, node: str, keys: list[str]) -> list[bool]:
        """Ask another node to pin these chunks, and return for each whether the node holds it."""
        reply = await self.transfer(node, "pin", keys, patience_s=PUT_TIMEOUT_S)
        held: list[bool] = reply.value[2]  # the reply is [epoch, digest, held, ...]
        return held

    async def _store_round(
        self, pieces: Sequence[tuple[Chunk, bytes]], refusals: dict[str, GoStoreError], window: int
    ) -> list[tuple[Chunk, bytes]]:
        """Send the chunks to their owners in the current membership view, and return those that reached no majority.

        ``refusals`` is updated with the latest error from each node. Chunks that have a majority but may lack copies
        are spread in the background.
        """
        view = self._cls.view
        owners = {chunk.key: owners_of(view, chunk.key) for chunk, _ in pieces}
        chunks_by_owner: dict[str, dict[str, bytes]] = {}
        for chunk, data in pieces:
            for owner in owners[chunk.key]:
                chunks_by_owner.setdefault(owner, {})[chunk.key] = data
        acks: dict[str, list[str]] = {key: [] for key in owners}  # the nodes that have stored each chunk
        events = self._env.events
        if events.writes:
            events.publish("chunks_sent", owners=owners, bytes=sum(len(data) for _, data in pieces))
        await self._run_on_owners(
            chunks_by_owner,
            lambda node: self._store_on(node, chunks_by_owner[node], acks, refusals, window),
            lambda: _without_majority(owners, acks),
        )
        if events.writes:
            stored = {key: list(names) for key, names in acks.items()}
            events.publish("chunks_acknowledged", owners=owners, stored=stored)

        failed = _without_majority(owners, acks)
        view_changed = self._cls.view.version != view.version  # the owners may have changed
        under_replicated: dict[str, list[str]] = {}
        for key, holders in acks.items():
            may_lack_copies = view_changed or len(holders) < len(owners[key])
            if may_lack_copies and key not in failed:
                under_replicated[key] = holders
        self._spread_later(under_replicated)
        return [(chunk, data) for chunk, data in pieces if chunk.key in failed]

    async def _wait_for_stragglers(self, tasks: Mapping[asyncio.Task[None], str], started_s: float) -> None:
        """Give the slower owners a short time to finish storing, unless they are suspected to have failed.

        ``tasks`` maps each task of the round that began at ``started_s`` to its owner. See :data:`STRAGGLER_S`.
        """
        suspected = self._cls.suspected()
        stragglers = [task for task, node in tasks.items() if not task.done() and node not in suspected]
        if stragglers:
            least_s, most_s = STRAGGLER_S
            majority_took_s = asyncio.get_running_loop().time() - started_s
            await asyncio.wait(stragglers, timeout=min(max(least_s, 4 * majority_took_s), most_s))
            for _ in range(int(4 * majority_took_s / most_s)):
                if not any(self._peers.is_transferring(tasks[task]) for task in stragglers if not task.done()):
                    break
                await asyncio.wait(stragglers, timeout=most_s)

    def _spread_later(self, holders: Mapping[str, Sequence[str]]) -> None:
        """Request, in the background, that holders copy these chunks to the owners that lack them.

        Chunks with the same holders share one request.
        """
        for names, keys in group_by_holders(holders):
            self._env.tasks.start(self._spread(keys, names), name="spread chunks")

    async def _spread(self, keys: Sequence[str], names: Sequence[str]) -> None:
        """Ask a holder to re-replicate these chunks, with backoff until one replies or the membership view changes."""
        # After a change of the view, repair examines all chunks anyway.
        version = self._cls.view.version
        pause_s, pause_max_s = SPREAD_PAUSE_S
        while not await self.spread_now(keys, names) and self._cls.view.version == version:
            await asyncio.sleep(pause_s)
            pause_s = min(2 * pause_s, pause_max_s)

    async def spread_now(self, keys: Sequence[str], names: Sequence[str]) -> bool:
        """Request one of the holders ``names`` to repair these under-replicated chunks (at most ``KEYS_MAX``).

        Returns whether any holder replied.
        """
        for name in names:
            try:
                await self._peers.call(name, "chunks", "spread", list(keys), timeout_s=PUT_TIMEOUT_S)
            except GoStoreError as error:
                self._env.log.info("%d chunks lack copies, and %s cannot be notified: %s", len(keys), name, error)
            else:
                return True
        return False

    async def _store_on(
        self,
        node: str,
        wanted: Mapping[str, bytes],
        acks: dict[str, list[str]],
        refusals: dict[str, GoStoreError],
        window: int,
    ) -> None:
        """Store the chunks ``wanted`` (their bytes by key) on one node, and add the node to ``acks`` for each success.

        An error is not raised, but recorded as the node's entry in ``refusals``.
        """
        try:
            if node == self._peers.name:
                await self._store_locally(wanted, acks)
            else:
                await self._store_remotely(node, wanted, acks, window)
            refusals.pop(node, None)
        except GoStoreError as error:
            refusals[node] = error
            self._env.log.info("chunks for %s: %s", node, error)

    async def _store_locally(self, wanted: Mapping[str, bytes], acks: dict[str, list[str]]) -> None:
        """Store chunks on this node's disk concurrently, and add this node to ``acks`` for each success."""

        async def keep(key: str) -> None:
            await self._holder.put(key, wanted[key], is_verified=True)
            acks[key].append(self._peers.name)

        await gather_bounded([functools.partial(keep, key) for key in wanted])

    async def _store_remotely(
        self, node: str, wanted: Mapping[str, bytes], acks: dict[str, list[str]], window: int
    ) -> None:
        """Store chunks on another node, and add that node to ``acks`` for each success. Raises the first error."""
        # Asking which chunks the node already holds costs a round trip, so it pays only for much data.
        held: list[bool] = [False] * len(wanted)
        size_bytes = sum(map(len, wanted.values()))
        if size_bytes > PIN_FIRST_BYTES:
            held = await self._request_pins(node, list(wanted))
        to_send: dict[str, bytes] = {}
        for (key, data), is_held in zip(wanted.items(), held, strict=True):
            # A pin protects a copy from removal as a put does. It does not read the copy, so that is checked too.
            if is_held and await self._intact_on(node, key):
                acks[key].append(node)
            else:
                to_send[key] = data

        async def send(batch: Mapping[str, bytes]) -> None:
            await self._put_some_on(node, batch)
            for key in batch:
                acks[key].append(node)

        await gather_bounded([functools.partial(send, batch) for batch in _in_messages(to_send)], window)

    async def intact_on(self, node: str, keys: Sequence[str]) -> list[str]:
        """Have ``node`` read and verify these chunks, and return the intact ones (none if it does not reply)."""
        if node == self._peers.name:
            return list(filter(self._holder.is_intact, keys))
        try:
            reply = await self.transfer(node, "verify", list(keys), patience_s=VERIFY_TIMEOUT_S)
            intact = reply.value
        except GoStoreError as error:
            self._env.log.info("chunks on %s: %s", node, error)
            return []
        return [key for key, is_intact in zip(keys, intact, strict=True) if is_intact]

    async def _intact_on(self, node: str, key: str) -> bool:
        """Return whether a node has an intact copy of a chunk. Raises an error if it does not reply.

        This reads 0 bytes at offset 0, because even an empty read makes the node verify the whole chunk.
        """
        try:
            await self.transfer(node, "get", key, 0, 0, patience_s=PUT_TIMEOUT_S)
        except NotFound, Corrupt:
            return False
        return True

    async def _put_some_on(self, node: str, batch: Mapping[str, bytes]) -> None:
        """Store several chunks on another node with one message. Raises the same errors as :meth:`put_on`."""
        sizes = [len(data) for data in batch.values()]
        data = b"".join(batch.values())
        with self._abandoning():
            await self.transfer(node, "put_all", list(batch), sizes, data=data, patience_s=PUT_TIMEOUT_S)

    async def put_on(self, node: str, key: str, data: bytes, *, timeout_s: float, repair: bool = False) -> None:
        """Store one chunk on another node. Raises the node's error, or ``Timeout``.

        ``repair`` tells the node that this is a copy made by repair, not a part of a write.

        A request that timed out may still arrive, even after the chunk's file was deleted and all garbage collections
        have finished. Later requests to that node identify the abandoned ones (see :mod:`gostore.store.comm.calls`),
        which it then drops. Another collection must therefore follow.
        """
        with self._abandoning():
            await self.transfer(node, "put", key, repair, data=data, patience_s=timeout_s)

    @contextmanager
    def _abandoning(self) -> Iterator[None]:
        """Report through the callback ``on_abandoned`` if a chunk's transfer in this context has an unknown outcome.

        The chunk may still arrive, so another garbage collection must follow (see :meth:`put_on`).
        """
        try:
            yield
        except BaseException as error:  # including cancellation
            certainly_failed = isinstance(error, GoStoreError) and error.definite
            if not certainly_failed:
                self._abandoned += 1
                self.on_abandoned()
            raise

    # --- fetching

    async def fetch(self, chunk: Chunk, low: int = 0, high: int | None = None) -> bytes:
        """Return the bytes from ``low`` up to ``high`` of a chunk, from the first node that has an intact copy.

        The local copy is tried first, then the owners in preference order, then any other holder. A slow holder is not
        waited for (:mod:`gostore.store.fs.content.hedging`). Raises ``Unavailable``, or ``Corrupt`` if no member of
        the cluster has an intact copy.
        """
        high = chunk.size if high is None else high
        if self._holder.has(chunk.key):
            try:
                return self._holder.get(chunk.key)[low:high]
            except Corrupt, NotFound:
                pass  # the copy is being healed; other nodes have the chunk
        return await self._search_twice(chunk.key, low, high - low, chunk.size)

    async def fetch_some(self, chunks: Sequence[Chunk]) -> dict[str, bytes]:
        """Fetch whole chunks with one call each to as few owners as possible, and return their bytes by key.

        A chunk that no owner returns is omitted.
        """
        wanted = {chunk.key: chunk for chunk in chunks}
        fetched: dict[str, bytes] = {}
        for key in wanted:
            if self._holder.has(key):
                try:
                    fetched[key] = self._holder.get(key)
                except Corrupt, NotFound:
                    continue  # the copy is being healed; other nodes have the chunk
        tried = (self._peers.name,)
        await self._fetch_missing(list(wanted), tried, fetched)
        return fetched

    async def _fetch_missing(
        self, keys: Sequence[str], tried: tuple[str, ...], fetched: dict[str, bytes]
    ) -> dict[str, bytes] | None:
        """Add the chunks ``keys`` to ``fetched``, from owners that were not ``tried`` yet.

        Returns ``fetched`` if it now has all these chunks, and otherwise None, which a hedged read takes as a failure.
        """
        missing = [key for key in keys if key not in fetched]
        jobs = []
        for name, batch in self._plan_fetches(missing, tried).items():
            # If this owner fails or is slow, the same procedure is repeated for its batch, without it. That ends when
            # all owners were tried. The second request has no single node, so its name is empty.
            from_owner = ReadRequest(name, functools.partial(self._fetch_all_from, name, batch, fetched))
            from_others = ReadRequest("", functools.partial(self._fetch_missing, batch, (*tried, name), fetched))
            jobs.append(functools.partial(self._reads.first_result, [from_owner, from_others]))
        await gather_bounded(jobs)
        return _if_complete(fetched, keys)

    def _plan_fetches(self, keys: Sequence[str], tried: tuple[str, ...]) -> dict[str, list[str]]:
        """Choose for each chunk one owner that was not ``tried``, and return the keys to fetch from each owner.

        An owner that is asked anyway is preferred, to save a request. Otherwise the first one that is not slow is
        chosen, if there is one. A chunk whose owners were all tried is left out.
        """
        view = self._cls.view
        keys_by_owner: dict[str, list[str]] = {}
        for key in keys:
            owners = self._reads.fastest_first(name for name in owners_of(view, key) if name not in tried)
            if not owners:
                continue
            asked_anyway = [name for name in owners if name in keys_by_owner]
            chosen = asked_anyway[0] if asked_anyway else owners[0]
            keys_by_owner.setdefault(chosen, []).append(key)
        return keys_by_owner

    async def _fetch_all_from(
        self, name: str, keys: Sequence[str], fetched: dict[str, bytes]
    ) -> dict[str, bytes] | None:
        """Ask the node ``name`` for the chunks ``keys``, and add those that arrive intact to ``fetched``.

        Returns ``fetched`` if it now has all these chunks, and None if it does not or if the call fails.
        """
        try:
            reply = await self.transfer(name, "get_all", list(keys), patience_s=FETCH_TIMEOUT_S)
        except GoStoreError:
            return None
        # The reply's value lists the sizes of the chunks, and its data is their concatenation.
        offset = 0
        for key, size in zip(keys, reply.value, strict=True):
            if size < 0:  # the node did not send this chunk
                continue
            data = bytes(reply.data[offset : offset + size])
            offset += size
            if hashlib.sha256(data).hexdigest() == digest_of(key):
                fetched[key] = data
            else:
                self._peers.cast(name, "chunks", "suspect", key)  # make the node verify and repair its copy
        return _if_complete(fetched, keys)

    async def fetch_whole(self, key: str) -> bytes:
        """Fetch and verify a whole chunk of unknown size from another node. Raises the errors of :meth:`fetch`."""
        # No chunk is larger than this range, so it covers the whole chunk.
        return await self._search_twice(key, 0, CHUNK_SIZE_BYTES_MAX, None)

    async def _search_twice(self, key: str, offset: int, size: int, chunk_size: int | None) -> bytes:
        """Search the cluster for a chunk, and retry once if it is not found, because repair may have just moved it.

        The arguments and errors are those of :meth:`_search`.
        """
        try:
            return await self._search(key, offset, size, chunk_size)
        except Corrupt:
            await asyncio.sleep(SEARCH_AGAIN_S)
            return await self._search(key, offset, size, chunk_size)

    async def _search(self, key: str, offset: int, size: int, chunk_size: int | None) -> bytes:
        """Fetch ``size`` bytes at ``offset`` of a chunk from its owners, or else from any other online node.

        ``chunk_size`` is the size of the whole chunk, if it is known. Raises ``Unavailable`` if a silent or offline
        node may have the chunk, and ``Corrupt`` if no member has an intact copy.
        """
        view = self._cls.view
        owners = [name for name in owners_of(view, key) if name != self._peers.name]
        silent: list[str] = []  # the nodes that did not reply
        # A search begins only if the local copy is missing or unusable.
        damaged = [self._peers.name] if self._holder.has(key) else []

        async def fetch_from_any(names: Sequence[str]) -> bytes | None:
            """Return the first valid reply of these nodes, or None. Failures add to ``silent`` and ``damaged``."""
            fetch = functools.partial(
                self._fetch_from,
                key=key,
                offset=offset,
                size=size,
                chunk_size=chunk_size,
                silent=silent,
                damaged=damaged,
            )
            fastest_first = self._reads.fastest_first(names)
            requests = [ReadRequest(name, functools.partial(fetch, name)) for name in fastest_first]
            return await self._reads.first_result(requests)

        data = await fetch_from_any(owners)
        if data is not None:
            return data
        # After a change of membership, the chunk may still be on its former owners only.
        others = [name for name in view.online if name not in owners and name != self._peers.name]
        other_holders = await self._who_has(key, others, silent)
        data = await fetch_from_any(other_holders)
        if data is not None:
            return data
        # A member that is down may hold the chunk, so the chunk does not count as lost yet.
        is_moving = any(view.members[name].live for name in members_away(view))  # It may still hand over its copy.
        error = Unavailable if silent or is_moving else HoldersAway
        silent = sorted({*silent, *members_away(view)})
        if silent:
            failure = error(
                f"no online node returned the chunk {key}; no answer from {', '.join(silent)}: "
                "start the nodes that are down, or try again",
                chunk=key,
            ).with_hint(retry_hints.CHUNK_AWAY)
            # No repair can follow the failure of the only holder, so the client need not wait for its deadline.
            is_final = error is HoldersAway and replicas_of(key) == 1 and not await self._is_any_back(silent)
            raise failure.with_hint(retry_hints.IS_FINAL) if is_final else failure
        raise Corrupt(
            f"no node has an intact copy of the chunk {key}; nodes with a damaged copy: {', '.join(damaged) or 'none'}",
            chunk=key,
            nodes=sorted(damaged),
        )

    async def _is_any_back(self, names: Sequence[str]) -> bool:
        """Return whether one of these offline members answers, because it has just been started again."""

        async def answers(name: str) -> bool:
            with suppress(GoStoreError):
                await self._peers.call(name, "chunks", "has", [], timeout_s=ASK_TIMEOUT_S)
                return True
            return False

        return any(await gather_bounded([functools.partial(answers, name) for name in names]))

    async def _fetch_from(
        self,
        name: str,
        key: str,
        offset: int,
        size: int,
        chunk_size: int | None,
        silent: list[str],
        damaged: list[str],
    ) -> bytes | None:
        """Fetch a chunk range from one node.

        Returns None if the node lacks the chunk, does not reply (it is added to ``silent``), or has a corrupt copy (it
        is added to ``damaged``). A whole chunk is verified here; a partial range is verified only by its holder. A
        ``chunk_size`` of None means that the whole chunk is wanted and its size is unknown.
        """
        try:
            reply = await self.transfer(name, "get", key, offset, size, patience_s=FETCH_TIMEOUT_S)
        except NotFound:
            return None
        except Corrupt:
            damaged.append(name)
            return None
        except GoStoreError:
            silent.append(name)
            return None
        data = bytes(reply.data)
        is_whole_chunk = chunk_size is None or size == chunk_size
        is_valid = (hashlib.sha256(data).hexdigest() == digest_of(key)) if is_whole_chunk else (len(data) == size)
        if not is_valid:
            damaged.append(name)
            self._peers.cast(name, "chunks", "suspect", key)  # make the node verify and repair its copy
            return None
        return data

    async def holders(self, keys: Sequence[str]) -> dict[str, list[str]]:
        """Return, for each chunk, the online nodes that hold it. Nodes that do not reply promptly are omitted."""
        holders: dict[str, list[str]] = {key: [] for key in keys}
        names = self._cls.view.online if keys else ()  # without keys, nobody is asked

        async def ask(name: str) -> list[bool]:
            """Return whether the node holds each of the chunks, up to the first batch that it does not answer."""
            held: list[bool] = []
            for first in range(0, len(keys), KEYS_MAX):
                batch = list(keys[first : first + KEYS_MAX])
                try:
                    reply = await self._peers.call(name, "chunks", "has", batch, timeout_s=ASK_TIMEOUT_S)
                except GoStoreError:
                    break
                held += reply.value
            return held

        answers = await gather_bounded([functools.partial(ask, name) for name in names])
        for name, held in zip(names, answers, strict=True):
            # The answer of a node that stopped replying is shorter than ``keys``.
            for key, has in zip(keys, held, strict=False):
                if has:
                    holders[key].append(name)
        return holders

    async def _who_has(self, key: str, names: Sequence[str], silent: list[str]) -> list[str]:
        """Return those of the nodes ``names`` that hold the chunk. Nodes that do not reply are added to ``silent``."""

        async def ask(name: str) -> bool:
            try:
                reply = await self._peers.call(name, "chunks", "has", [key], timeout_s=FETCH_TIMEOUT_S)
            except GoStoreError:
                silent.append(name)
                return False
            return bool(reply.value[0])  # the answer for the only key

        answers = await gather_bounded([functools.partial(ask, name) for name in names])
        return [name for name, has in zip(names, answers, strict=True) if has]


def group_by_holders(holders: Mapping[str, Sequence[str]]) -> Iterator[tuple[tuple[str, ...], list[str]]]:
    """Group chunks by their set of holders, and yield ``(holders, keys)`` with at most :data:`KEYS_MAX` keys each.

    ``holders`` maps each chunk key to the nodes that hold it.
    """
    groups: dict[tuple[str, ...], list[str]] = {}
    for key, names in holders.items():
        groups.setdefault(tuple(sorted(names)), []).append(key)
    for names, keys in groups.items():
        for first in range(0, len(keys), KEYS_MAX):
            yield names, keys[first : first + KEYS_MAX]


def _without_majority(owners: Mapping[str, Sequence[str]], holders: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the chunks that at most half of their owners hold, or that have no owner."""
    return [key for key, names in owners.items() if len(holders[key]) <= len(names) // 2]


def _if_complete(fetched: dict[str, bytes], keys: Sequence[str]) -> dict[str, bytes] | None:
    """Return ``fetched`` if it contains all ``keys``, and otherwise None."""
    return fetched if all(key in fetched for key in keys) else None


def _in_messages(chunks: Mapping[str, bytes]) -> Iterator[dict[str, bytes]]:
    """Split chunks into batches of at most :data:`MESSAGE_SIZE_BYTES`. A larger chunk gets its own batch."""
    batch: dict[str, bytes] = {}
    size = 0
    for key, data in chunks.items():
        if batch and size + len(data) > MESSAGE_SIZE_BYTES:
            yield batch
            batch = {}
            size = 0
        batch[key] = data
        size += len(data)
    if batch:
        yield batch
