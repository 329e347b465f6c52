"""The write path: split content into chunks, store them on the ring, and commit the file's metadata (its header).

A chunked write commits an intent (a db record that protects its chunks from garbage collection), then stores the
chunks, then commits the header (:mod:`gostore.store.fs.content.intents` explains why). The file exists once its
header is committed. A small file is stored inline in its header and needs no intent. Single-call writes, upload
sessions and REST uploads all use :class:`Writer`.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from gostore.common.errors import (
    BadRequest,
    Conflict,
    Corrupt,
    GoStoreError,
    NotADirectory,
    NotFound,
    TooLarge,
    Unavailable,
)
from gostore.common.system.env import Env
from gostore.store.api.keyvalue import Read, Write
from gostore.store.api.mime_types import ASCII, LINK_TYPE, guess_type
from gostore.store.config import FsConfig
from gostore.store.fs.attributes import ALWAYS, Attributes, Condition
from gostore.store.fs.cluster_interfaces import ViewSource
from gostore.store.fs.content.intents import Intent, Intents
from gostore.store.fs.content.replicas import Replicas
from gostore.store.fs.content.transfer_budget import UNCOUNTED_BYTES, TransferBudget
from gostore.store.fs.header import CHUNKS_MAX, Chunk, Content, Header, check_type
from gostore.store.fs.maintenance.gc import Collector
from gostore.store.fs.maintenance.lost_files import unreadable_file_error
from gostore.store.fs.mime import CharsetDetector, is_text, names_charset
from gostore.store.fs.namespace.transactions import ClientRequest, Transactions
from gostore.store.fs.namespace.tree import MakeContent, Tree
from gostore.store.fs.ops.chunk_buffer import ChunkBuffer, chunk_of
from gostore.store.fs.ops.partial_write import check_size, splice
from gostore.store.fs.path import join

BATCH_CHUNKS: Final = 4
"""Number of full chunks that a streaming write buffers before storing them.

A higher value needs fewer commits of the intent, but more memory.
"""
SLOW_BATCH_BYTES: Final = 1024 * 1024
BATCH_S: Final = 6.0
"""The size of a write's first batch, and the seconds that each later one may take at the rate of its predecessor.

A client's request waits for up to two batches, which must fit into its deadline on a slow link too.
"""
BULK_FROM_BYTES: Final = 16 * 1024 * 1024
BULK_CHUNK_S_MAX: Final = 0.2
"""A write continues *in bulk* once it has stored this much, while a chunk takes at most this long on average.

On a slower network or disk, concurrent chunks would only push each other past their timeouts. A bulk write keeps
several cores busy, so it also needs ``Env.offload``.
"""
BULK_BATCH_CHUNKS: Final = 11
BULK_WINDOW: Final = 4
"""The chunks in a bulk batch, and how many of them are on their way to one owner, which syncs one while it receives
the next. With the default chunk size, two such batches fit into the transfer budget.
"""
SESSIONS_MAX: Final = 64
"""Maximum number of open upload sessions per node. They share the budget of
:mod:`gostore.store.fs.content.transfer_budget`.
"""


@dataclass(frozen=True, slots=True)
class WriterContext:
    """The node's components and configuration that file writes, renames and copies depend on."""

    env: Env
    config: FsConfig
    transactions: Transactions
    tree: Tree
    intents: Intents
    replicas: Replicas
    collector: Collector
    room: TransferBudget
    cls: ViewSource


@dataclass(frozen=True, slots=True)
class WritePosition:
    """The position of a partial write in a file. An ``offset`` of None appends; ``cut`` truncates after the write.

    A gap beyond the end of the file is filled with zeros. A missing file is treated as empty.
    """

    offset: int | None = None
    cut: bool = False


class Writer:
    """A streaming write of one file, which takes effect atomically on :meth:`commit`.

    Add content with :meth:`take` or :meth:`append`, then call :meth:`commit` or :meth:`abort`. One batch of chunks is
    buffered while the previous one is stored, so at most two batches are in memory, and less if many files are written
    concurrently (:mod:`gostore.store.fs.content.transfer_budget`).

    An empty ``type_`` is guessed from the file name. ``attributes`` are the attributes to set
    (:mod:`gostore.store.fs.attributes`). ``place`` selects a partial write; None replaces the whole file.
    ``request`` identifies a write that the client may retry.

    The constructor raises ``BadRequest`` for an invalid path, type or attribute, and ``TooLarge`` for an offset beyond
    the maximum file size. Any later error aborts the write and discards its data.
    """

    def __init__(
        self,
        context: WriterContext,
        path: str,
        type_: str,
        attributes: Mapping[str, Any] | None = None,
        condition: Condition = ALWAYS,
        place: WritePosition | None = None,
        request: ClientRequest | None = None,
    ) -> None:
        self._context = context
        self._request = request
        self.names = context.tree.parts(path)
        if not self.names:
            raise BadRequest("/ is a directory; name a file in it")
        self.path = path
        self._guessed_type = guess_type(join(self.names))
        if type_:
            self._type = check_type(type_)
        elif place is None:
            self._type = check_type(self._guessed_type)
        else:
            self._type = ""  # a partial write keeps the type of an existing file
        self._attributes = attributes or {}
        Attributes.from_wire(self._attributes)  # reject invalid attributes before any data is stored
        self._condition = condition
        self._place = place
        self.replicas = self._replicas_after(None)
        """The number of copies with which chunks are stored. It may change when the previous version is known."""
        is_in_use = context.cls.view.has_file_replicas or self.replicas is not None
        self._is_guess = is_in_use and "replicas" not in self._attributes
        self._has_discarded_chunks = False  # whether it has stored chunks with a number that the file does not get
        if place is not None and place.offset is not None:
            check_size(place.offset, self.chunk_size_bytes)
        self._begun_s = asyncio.get_running_loop().time()
        self._hash = hashlib.sha256()
        self._detector = CharsetDetector() if place is not None or is_text(self._type) else None
        """The charset detector for the written bytes, unless the file is known not to be a text."""
        self._whole_detector: CharsetDetector | None = None
        """For a partial write, the charset detector for the file's entire new content, if that was available."""
        self._buffer = ChunkBuffer(self.chunk_size_bytes)
        self._is_bulk = False
        self._batch_size_bytes: float = SLOW_BATCH_BYTES
        self._chunks: list[Chunk] = []  # the chunks that are stored, in the order of the file
        self._intent: Intent | None = None  # None before the first chunk, and after the write has ended
        # The background task that stores the previous batch, until its result is collected.
        self._storing: asyncio.Task[list[Chunk] | GoStoreError] | None = None
        # Slots of the node's transfer budget: those held for the buffer, and those for the batch being stored.
        self._buffer_slots = 0
        self._storing_slots = 0
        self._splices = 0  # how often a partial write was merged with the old content: once per commit attempt
        self._content: Content | None = None  # set by prepare(), for a batched write
        self.size = 0
        self.wanted = True
        """Whether a client still waits for this write. Set it to False to stop retrying failed chunk stores."""

    def take(self, data: bytes | memoryview) -> None:
        """Buffer more content without storing any of it. The caller must limit the amount."""
        self._hash.update(data)
        self._add(data)

    async def _take_in_bulk(self, data: bytes | memoryview) -> None:
        """Like :meth:`take`, but hash on other cores. The two hashes would be half of the event loop's work."""
        offload = self._context.env.offload
        assert offload is not None, "_store() checks this"
        self._add(data)
        await asyncio.gather(offload(functools.partial(self._hash.update, data)), offload(self._buffer.hash_blocks))

    def _add(self, data: bytes | memoryview) -> None:
        if self._detector is not None:
            self._detector.feed(bytes(data))
        self._buffer.add(data)
        self.size += len(data)

    async def append(self, data: bytes | memoryview) -> None:
        """Add content, and store full batches of chunks in the background so that memory stays bounded.

        Raises any error from storing earlier content.
        """
        try:
            await self._make_room(len(data))
            if self._is_bulk:
                await self._take_in_bulk(data)
            else:
                self.take(data)
            if self._has_full_batch():
                # Only one batch is stored at a time, which bounds the memory and keeps the chunks in order.
                await self._wait_until_stored()
                if self._is_bulk or self._has_full_batch():  # The batch size may have grown meanwhile.
                    self._store_full_chunks()
        except BaseException:  # including cancellation: discard the partial write
            self.abort()
            raise

    def _has_full_batch(self) -> bool:
        chunks = min(max(self._batch_size_bytes // self.chunk_size_bytes, 1), BATCH_CHUNKS)
        return len(self._buffer) >= (BULK_BATCH_CHUNKS if self._is_bulk else chunks) * self.chunk_size_bytes

    async def ready(self) -> None:
        """Wait until the node's memory budget for file transfers allows more content.

        For backpressure, call this before reading input.
        """
        await self._make_room(min(UNCOUNTED_BYTES, self.chunk_size_bytes))

    async def _make_room(self, size: int) -> None:
        """Reserve enough of the node's transfer memory budget for the buffer plus ``size`` bytes.

        The budget consists of slots of one chunk each. If none is free, this writer first frees its own, by storing its
        full chunks. It waits for other writers only while it holds no slot, so writers cannot deadlock.
        """
        room = self._context.room
        if not self._buffer_slots and len(self._buffer) + size <= UNCOUNTED_BYTES:
            return  # a small file needs no slot, so it never waits behind large ones
        while self._buffer_slots * self.chunk_size_bytes < len(self._buffer) + size:
            if room.try_take():
                self._buffer_slots += 1
            elif self._storing is not None:
                await self._wait_until_stored()
            elif len(self._buffer) >= self.chunk_size_bytes:
                self._store_full_chunks()
            elif self._buffer_slots:
                return  # the data that completes a chunk may spill over into the next
            else:
                await room.take()
                self._buffer_slots += 1

    async def commit(self) -> Header:
        """Store the remaining content, commit the file, and return its metadata (:class:`Header`).

        Raises the errors of db and of the nodes that store the chunks.
        """
        try:
            await self._wait_until_stored()
            header, before = await self._put(functools.partial(self._content_after, await self._final_content()))
        except BaseException:  # including cancellation
            self.abort()
            raise
        self._release_slots()
        # Whether an earlier attempt of the client may have taken effect, and whether one is known to have.
        repeated = self._request is not None and self._request.repeated
        done_before = self._request is not None and self._request.done_before
        # A first attempt that the client's retry has overtaken leaves its intent behind.
        has_other_attempts = repeated or (done_before and bool(self._chunks or self._splices))
        replaced_chunks = [] if before is None else list(before.referenced())
        # Chunks of another attempt, of a retried splice or of the replaced version may now be unreferenced.
        if has_other_attempts or self._splices > 1 or self._has_discarded_chunks or replaced_chunks:
            self._context.collector.release(replaced_chunks, header)
        self._context.env.events.publish(
            "fs_write",
            path=header.path,
            size=header.size,
            version=header.version,
            chunks=len(header.chunks),
            write=header.write_id,
            repeated=repeated,
            done_before=done_before,
            commit=self._request.committed if self._request is not None else 0,
            duration_s=asyncio.get_running_loop().time() - self._begun_s,
        )
        return header

    async def _final_content(self) -> Content | None:
        """Return the content for the new header: inline bytes if it is small, or else chunks, which are stored first.

        The result of a partial write depends on the old content, so each commit attempt computes it, and this is None.
        """
        if self._place is not None:
            return None
        is_small = not self.size or self.size <= self._context.config.inline_size_bytes_max
        # Without an intent, the whole content is still in the buffer.
        if self._intent is None and is_small and not self._needs_chunks():
            return Content(self.size, self._hash.hexdigest(), bytes(self._buffer))
        self._chunks += await self._keep_pieces(self._buffer.take_all())
        return Content(self.size, self._hash.hexdigest(), None, tuple(self._chunks))

    def _needs_chunks(self) -> bool:
        """Return whether the content has its own number of copies. In the header, it would have that of the shard."""
        return self.size > 0 and self.replicas is not None

    def _replicas_after(self, before: Header | None) -> int | None:
        """Return the new version's number of copies: the caller's, that of the version ``before``, or the setting."""
        if "replicas" in self._attributes:
            given: int | None = self._attributes["replicas"]
            return given
        if self._type == LINK_TYPE:
            return None
        if before is not None and (before.attributes.replicas or self._place is not None):
            return before.attributes.replicas
        return self._context.config.replicas

    async def _follow(self, before: Header | None) -> None:
        """Store further chunks with the number of copies of the version that follows ``before``."""
        replicas = self._replicas_after(before)
        self._has_discarded_chunks |= replicas != self.replicas and self._intent is not None
        self.replicas = replicas
        self._is_guess = False
        if replicas is not None:
            await self._context.cls.allow_file_replicas()

    async def _put(self, content: MakeContent) -> tuple[Header, Header | None]:
        """Commit the file's header, and return it with the header that it replaces (None for a new file).

        The same transaction deletes the intent, because the header protects the chunks from then on.
        """
        headers = await self._context.tree.put(
            self.path, self._type, content, self._consume, self._attributes_after, self._condition,
            check_type(self._guessed_type), self._request,
        )  # fmt: skip
        if self._intent is not None:
            await self._context.intents.confirm_committed(self._intent, headers[0])
            if self._was_overtaken(self._intent):
                self._context.collector.release()
            self._context.intents.consumed(self._intent)
            self._intent = None
        return headers

    def _was_overtaken(self, intent: Intent) -> bool:
        """Return whether the commit is older than the intent, so that it is a retry's and has left the intent behind.

        The header cannot tell if the file has been deleted since. Versions are comparable only within one shard.
        """
        request = self._request
        return request is not None and request.nearer is None and 0 < request.committed < intent.parts[0].version

    async def _consume(self, header: Header) -> tuple[list[Read], list[Write]]:
        """Return the reads and writes with which the header's transaction deletes this write's intent, if any."""
        if self._intent is None:
            return [], []
        return await self._context.intents.consume(self._intent, [header])

    def _attributes_after(self, before: Header | None) -> Attributes:
        """Return the attributes of the new file version.

        They are those kept from the previous version ``before``, the detected charset, and those that the caller gave.
        """
        # A new file, or one that replaces a symbolic link, inherits nothing.
        attributes = before.attributes if before is not None and before.type != LINK_TYPE else Attributes()
        if self._place is None:  # the whole content is replaced
            attributes = attributes.lasting()
            if self._detector is not None and not names_charset(self._type):
                attributes = replace(attributes, charset=self._detector.charset())
        else:  # a partial write keeps all but the recorded modification time and the charset
            attributes = replace(attributes, modified_ns=None, charset=self._charset_after(before))
        return replace(attributes.changed(self._attributes), replicas=self._replicas_after(before))

    def _charset_after(self, before: Header | None) -> str:
        """Return the file's charset after a partial write, or "" if that would require reading the rest of it."""
        assert self._place is not None
        assert self._detector is not None
        old_type = before.type if before is not None else self._guessed_type
        type_ = self._type or old_type
        if not is_text(type_) or names_charset(type_):
            return ""  # the file has no charset, or its MIME type states it
        if self._whole_detector is not None:
            return self._whole_detector.charset()
        old_charset = before.attributes.charset if before is not None else ASCII
        if old_charset == ASCII:
            return self._detector.charset()  # the rest is ASCII, so the position of the new bytes does not matter
        # Appending UTF-8 to UTF-8 gives UTF-8. A write elsewhere could cut a character in two.
        at_end = before is not None and self._place.offset in {None, before.size}
        if old_charset == "utf-8" and at_end and self._detector.is_utf8():
            return old_charset
        return ""

    async def _content_after(self, content: Content | None, before: Header | None) -> Content:
        """Return the content that follows the version ``before``, in chunks with the file's number of copies.

        Without a ``content``, the written bytes are merged into that version. Raises ``Conflict``, so that the commit
        is tried again, if it was replaced and its chunks are gone.
        """
        await self._follow(before)
        try:
            if content is None:
                assert self._place is not None, "_final_content() checks this"
                self._whole_detector = None
                self._splices += 1
                old = before.content if before is not None else None
                content = await splice(self, old, self._place.offset, self._place.cut)
            if content.inline and self.replicas is not None:
                return replace(content, inline=None, chunks=tuple(await self.keep([content.inline])))
            content, sources = content.with_replicas(self.replicas)
            if sources:
                copied = self._intent.sources if self._intent is not None else {}
                intent = await self._announce([chunk for chunk in sources if chunk not in copied])
                await self._context.replicas.duplicate(sources, intent.sources)
        except (Unavailable, Corrupt) as error:
            if before is None:
                raise
            raise await explain_missing_chunk(self._context, before, error) from None
        return content

    # --- for batched writes: take(), prepare(), then header_after() in each commit attempt

    def prepare(self, *, inline: bool) -> list[tuple[Chunk, bytes]]:
        """Finalize the buffered content for a batched write, and return the chunks to store, each with its bytes.

        With ``inline``, the content goes into the file's header, and there are no chunks.
        """
        if inline and not self._needs_chunks():
            self._content = Content(self.size, self._hash.hexdigest(), bytes(self._buffer), ())
            return []
        pieces = [(chunk.with_replicas(self.replicas), data) for chunk, data in self._buffer.take_all()]
        chunks = tuple(chunk for chunk, _ in pieces)
        self._content = Content(self.size, self._hash.hexdigest(), None, chunks)
        return pieces

    def header_after(self, before: Header | None, write_id: str) -> Header:
        """Return the metadata (:class:`Header`) of the new file version that replaces ``before``.

        Call :meth:`prepare` first.
        """
        assert self._content is not None, "prepare() comes first"
        if self._replicas_after(before) != self.replicas:
            raise Conflict(f"{self.path} has its own number of copies")  # The client then writes it separately.
        return self._context.tree.next_header(
            self.names, self._type, before, write_id, self._content, self._attributes_after(before)
        )

    # --- for splice()

    @property
    def chunk_size_bytes(self) -> int:
        return self._context.config.chunk_size_bytes

    @property
    def inline_size_bytes_max(self) -> int:
        return self._context.config.inline_size_bytes_max

    def written(self) -> tuple[list[Chunk], bytes]:
        """Return the data written so far: the chunks already stored, and the buffered bytes that follow them."""
        return self._chunks, bytes(self._buffer)

    def see_whole(self, data: bytes) -> None:
        """Detect the charset from ``data``, the file's entire content after a partial write."""
        self._whole_detector = CharsetDetector()
        self._whole_detector.feed(data)

    async def fetch(self, chunk: Chunk, low: int = 0, high: int | None = None) -> bytes:
        """Return the bytes of a stored chunk from ``low`` up to ``high``, or to its end if that is None."""
        return await self._context.replicas.fetch(chunk, low, high)

    async def keep(self, blocks: Sequence[bytes]) -> list[Chunk]:
        """Split each block into chunks, store these on their owners, and return them.

        An empty block has no chunks. Raises ``TooLarge`` if the file would have too many, and the errors of db and of
        :meth:`.Replicas.store`.
        """
        size = self.chunk_size_bytes
        parts = [block[offset : offset + size] for block in blocks for offset in range(0, len(block), size)]
        return await self._keep_pieces([(chunk_of(part), part) for part in parts])

    async def _keep_pieces(self, pieces: Sequence[tuple[Chunk, bytes]]) -> list[Chunk]:
        """Like :meth:`keep`, for chunks that are given with their bytes."""
        size = self.chunk_size_bytes
        if not pieces:
            return []
        if self._is_guess:  # A wrong guess would store everything twice.
            await self._follow(await _current_header(self._context.tree, self.path))
        pieces = [(chunk.with_replicas(self.replicas), data) for chunk, data in pieces]
        chunks = [chunk for chunk, _ in pieces]
        if len(self._chunks) + len(chunks) > CHUNKS_MAX:
            raise TooLarge(f"{self.path}: a file has at most {CHUNKS_MAX} chunks of {size} bytes; write several files")
        await self._announce(chunks)
        await self._store(pieces)
        return chunks

    async def _announce(self, chunks: Sequence[Chunk]) -> Intent:
        """List chunks in the intent before they are stored, so that a collection never sees them unreferenced."""
        if self.replicas is not None:
            await self._context.cls.allow_file_replicas()
        if self._intent is None:
            repeated = self._request is not None and self._request.repeated
            directory_id = await self._context.tree.directory_for(self.names, self._condition, repeated=repeated)
            self._intent = await self._context.intents.open(directory_id, chunks)
        else:
            await self._context.intents.extend(self._intent, chunks)
        return self._intent

    async def _store(self, pieces: Sequence[tuple[Chunk, bytes]]) -> None:
        """Store a batch on its owners, and decide from the time that this takes whether the next goes in bulk."""
        loop = asyncio.get_running_loop()
        started_s = loop.time()
        window = BULK_WINDOW if self._is_bulk else 1
        await self._context.replicas.store(pieces, wanted=lambda: self.wanted, window=window)
        took_s = max(loop.time() - started_s, 0.001)
        self._batch_size_bytes = len(pieces) * self.chunk_size_bytes * BATCH_S / took_s
        is_fast = took_s <= BULK_CHUNK_S_MAX * len(pieces)
        is_long = (len(self._chunks) + len(pieces)) * self.chunk_size_bytes >= BULK_FROM_BYTES
        self._is_bulk = is_fast and is_long and self._context.env.offload is not None

    def _store_full_chunks(self) -> None:
        """Take the full chunks out of the buffer, and start to store them in the background."""
        blocks = self._buffer.take_full_blocks()
        # The blocks stay in memory until they are stored, so their slots of the budget go with them.
        self._storing_slots = min(self._buffer_slots, len(blocks))
        self._buffer_slots -= self._storing_slots
        self._context.room.storing += self._storing_slots
        self._storing = self._context.env.tasks.start(self._keep_blocks(blocks), name="store a part of an upload")

    async def _keep_blocks(self, blocks: list[tuple[Chunk, bytes]]) -> list[Chunk] | GoStoreError:
        """Store the ``blocks`` of file content as chunks in a background task, and return the chunks or the error.

        The error is returned, not raised, because it belongs to the caller of :meth:`append` or :meth:`commit` and is
        not a failure of the node's task.
        """
        try:
            return await self._keep_pieces(blocks)
        except GoStoreError as error:
            return error
        finally:
            blocks.clear()  # free the memory before its slots are given to other writers
            self._release_slots(storing=True)

    def _release_slots(self, *, storing: bool = False) -> None:
        """Return this writer's slots to the node's transfer memory budget.

        With ``storing``, only the slots of the batch that was being stored are returned, and the buffer keeps its own.
        """
        slots = self._storing_slots
        self._storing_slots = 0
        self._context.room.storing -= slots
        if not storing:
            slots = slots + self._buffer_slots
            self._buffer_slots = 0
        if slots:
            self._context.room.give(slots)

    async def _wait_until_stored(self) -> None:
        """Wait for the batch of chunks that is being stored in the background, and raise its error if it failed."""
        if self._storing is not None:
            chunks = await self._storing
            if isinstance(chunks, GoStoreError):
                raise chunks
            self._chunks += chunks
            self._storing = None

    def abort(self) -> None:
        """Cancel the write. The chunks that it has already stored are garbage-collected."""
        storing = self._storing
        self._storing = None
        self._buffer = ChunkBuffer(self.chunk_size_bytes)
        self._release_slots()
        if storing is None and self._intent is None:
            return  # nothing was stored, or it is already being cleaned up
        with contextlib.suppress(RuntimeError):  # the node is stopping; a later collection deletes the intent
            self._context.env.tasks.start(self._give_up(storing), name="give up an intent")

    async def _give_up(self, storing: asyncio.Task[list[Chunk] | GoStoreError] | None) -> None:
        """Clean up after an aborted write: cancel the task ``storing``, delete the intent, and ask for a collection."""
        if storing is not None:
            # That task may be opening the intent, so it must end first.
            storing.cancel()
            await asyncio.wait([storing])
        intent = self._intent
        self._intent = None
        if intent is not None:
            await self._context.intents.give_up(intent)
        self._context.collector.release(intent.chunks() if intent else ())


async def _current_header(tree: Tree, path: str) -> Header | None:
    try:
        return await tree.find(path)
    except NotFound, NotADirectory:
        return None


async def explain_missing_chunk(
    context: WriterContext, header: Header, error: GoStoreError, restored: int = 0
) -> GoStoreError:
    """Return the error for a change that could not reuse a chunk of the file version ``header``.

    The chunk may have been collected because the file was overwritten or deleted concurrently. That is a ``Conflict``.
    ``restored`` is the number of the earlier version that the change was to restore, or 0.
    """
    current = await _current_header(context.tree, header.path)
    if current is None or (current.etag != header.etag and not await _still_lacks(context, current, error)):
        return Conflict(f"{header.path} was changed meanwhile")
    return unreadable_file_error(header.path, error, restored)


async def _still_lacks(context: WriterContext, header: Header, error: GoStoreError) -> bool:
    """Return whether a newer version needs the chunk that ``error`` names too, as after an append, and lacks it."""
    chunk = next((chunk for chunk in header.referenced() if chunk.key == error.details.get("chunk")), None)
    if chunk is None:
        return False
    try:
        await context.replicas.fetch(chunk)  # The file may have been written again with its former content.
    except Unavailable, Corrupt:
        return True
    return False


@dataclass(slots=True, eq=False)
class _Session:
    """An open upload: its writer, the time of its last use, and a lock that serializes its calls."""

    writer: Writer
    used_s: float
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class UploadSessions:
    """The open upload sessions of one node, for files that are written with several calls.

    A session consists of ``begin``, ``append`` calls with increasing offsets, and ``commit`` or ``abort``. It is
    aborted if it stays idle for longer than the lease (``fs.intent_lease_s``).
    """

    def __init__(self, context: WriterContext) -> None:
        self._context = context
        self._sessions: dict[str, _Session] = {}

    def __len__(self) -> int:
        return len(self._sessions)

    def begin(self, writer: Writer) -> str:
        """Open an upload session for ``writer`` and return its ID.

        Raises ``Unavailable`` at :data:`SESSIONS_MAX` sessions.
        """
        if len(self._sessions) >= SESSIONS_MAX:
            raise Unavailable(
                f"{self._context.env.name} has {SESSIONS_MAX} uploads in progress; try again later or on another node"
            )
        session = self._context.transactions.new_id()
        self._sessions[session] = _Session(writer, asyncio.get_running_loop().time())
        return session

    async def append(self, session: str, offset: int, data: bytes | memoryview) -> int:
        """Append ``data`` to an upload and return its new size.

        Raises ``NotFound`` for an unknown session, and ``BadRequest`` unless ``offset`` equals the upload's current
        size. An error from storing the data ends the session.
        """
        upload = self._get(session)
        async with upload.lock:
            self._get(session)  # it may have ended while this call waited
            if offset != upload.writer.size:
                raise BadRequest(f"offset = {offset}: this upload has {upload.writer.size} bytes; continue from there")
            try:
                await upload.writer.append(data)
            except BaseException:  # the writer has aborted itself
                self._sessions.pop(session, None)
                raise
            return upload.writer.size

    async def commit(self, session: str) -> Header:
        """End an upload session, commit its file, and return the file's header."""
        upload = self._get(session)
        async with upload.lock:
            self._get(session)  # it may have ended while this call waited
            del self._sessions[session]
            return await upload.writer.commit()

    async def abort(self, session: str) -> None:
        """End an upload session, and discard its data."""
        upload = self._get(session)
        # Set this before taking the lock: an append that holds it then stops retrying.
        upload.writer.wanted = False
        async with upload.lock:
            if self._sessions.pop(session, None) is not None:
                upload.writer.abort()

    def _get(self, session: str) -> _Session:
        """Return the open upload with this ID, and renew its lease. Raises ``NotFound`` if there is none."""
        upload = self._sessions.get(session)
        if upload is None:
            raise NotFound(
                f"there is no upload {session!r:.50} on {self._context.env.name}: it has ended, or was idle for longer "
                f"than {self._context.config.intent_lease_s:g} s; start again"
            )
        upload.used_s = asyncio.get_running_loop().time()
        return upload

    async def run(self) -> None:
        """Periodically abort the upload sessions that have been idle for longer than their lease, until cancelled."""
        loop = asyncio.get_running_loop()
        lease_s = self._context.config.intent_lease_s
        while True:
            await asyncio.sleep(lease_s / 4)  # so a session ends at most a quarter of a lease late
            for session, upload in list(self._sessions.items()):
                has_expired = loop.time() - upload.used_s > lease_s
                if has_expired and not upload.lock.locked():  # a locked session has a call in progress
                    del self._sessions[session]
                    upload.writer.abort()
