"""Batched writes: store several small files of one directory atomically, in one transaction.

One intent (a db record that protects chunks from garbage collection) covers all files.

Written individually, a file costs two replicated commits, which is most of the work for a small file. A client that
uploads a directory therefore sends many files in one call. If anything fails (a name belongs to a directory, a file
keeps conflicting, a disk is full), nothing is written. The client then sends the files individually, so that an error
affects only its own file.

The client may retry the call on another node (see :class:`ClientRequest`). Each commit attempt has its own request ID,
which is the same on every node. Before a node replies that nothing was written, it fences off all these IDs. An earlier
attempt that is still in flight on a seemingly dead node therefore cannot overwrite later writes.

Concurrent calls of one client use the same batches (:mod:`gostore.store.client.transfer.shared_requests`). Each needs
its file's header, so a repeat of such a batch only looks for the first attempt's commit (:class:`.EntryChange`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from hashlib import blake2b
from typing import Any, Final, Protocol, Self

from gostore.common import retry_hints
from gostore.common.errors import BadRequest, Conflict, GoStoreError, IsADirectory
from gostore.store.api.keyvalue import PointRead, Read, Write
from gostore.store.fs import path as paths
from gostore.store.fs.attributes import ALWAYS
from gostore.store.fs.attributes import options as parse
from gostore.store.fs.cluster_interfaces import gather_bounded
from gostore.store.fs.content.intents import Intent
from gostore.store.fs.header import Chunk, Header
from gostore.store.fs.namespace.sharding import ENTRIES, entry_key, own_key
from gostore.store.fs.namespace.transactions import ClientRequest
from gostore.store.fs.namespace.tree import EntryLookup, written_by
from gostore.store.fs.ops.write_path import Writer, WriterContext

FILES_MAX: Final = 256
"""Maximum number of files in one batched write, chosen to fit easily in one transaction."""
INLINE_SIZE_BYTES_MAX: Final = 1024 * 1024
"""Maximum total size of the contents that one batched write stores inline in headers.

db limits a transaction to a few MiB. Files beyond this total are stored as chunks.
"""
ATTEMPTS: Final = 2
"""Number of commit attempts of a batched write. The first assumes that all files are new; the second reads them."""


@dataclass(frozen=True, slots=True)
class SmallFile:
    """One file of a batched write. ``options`` are as for a single write, but must not contain preconditions."""

    path: str
    type: str
    options: dict[str, Any]
    data: memoryview

    @classmethod
    def all_from_wire(cls, wire: Any, data: memoryview) -> list[Self]:
        """Parse ``[[path, type, options, size], ...]`` and split the concatenated ``data`` among the files.

        Raises ``BadRequest``.
        """
        if not isinstance(wire, list) or not 1 <= len(wire) <= FILES_MAX:
            raise BadRequest(f"files: expected a list of 1 to {FILES_MAX}")
        files = []
        offset = 0
        for file in wire:
            match file:
                case [str(path), str(type_), dict(options), int(size)] if 0 <= size <= len(data) - offset:
                    files.append(cls(path, type_, options, data[offset : offset + size]))
                    offset += size
                case _:
                    raise BadRequest(f"{file!r:.100}: expected [path, type, options, size]; got {len(data)} bytes")
        if offset != len(data):
            raise BadRequest(f"the sizes of the files add up to {offset} bytes, but {len(data)} were sent")
        return files


async def write_file_batch(context: WriterContext, files: Sequence[SmallFile], request: ClientRequest) -> bool:
    """Write all ``files`` atomically and return True, or return False if none was or ever will be written.

    The files must be in one directory, which is created if it is missing. Raises an error if the outcome is unknown.
    """
    batch = BatchWrite(context, request)
    return await batch.run(batch.write(files))


class NewFile(Protocol):
    """A file of a batch, whose chunks are protected."""

    names: tuple[str, ...]
    path: str

    def header_after(self, before: Header | None, write_id: str) -> Header:
        """Return the header that replaces ``before``."""
        ...


class BatchWrite:
    """Commits the headers of several files of one directory in one transaction."""

    def __init__(self, context: WriterContext, request: ClientRequest) -> None:
        self._context = context
        self._request = request
        self._write_id = request.write_id

    async def run(self, work: Awaitable[object]) -> bool:
        """Await the work that commits the batch. Return False if nothing was or ever will be written."""
        try:
            await work
        except GoStoreError as error:
            if not error.definite:
                raise
            self._context.env.log.info("files could not be written as one batch: %s", error)
            return await self._end_attempts()
        return True

    async def write(self, files: Sequence[SmallFile]) -> list[Header]:
        """Store the chunks and commit the metadata of all files of a batch, and return that metadata."""
        started_s = asyncio.get_running_loop().time()
        writers = [self._writer(file) for file in files]
        return self._publish(await self.commit(writers, partial(self._store, writers)), started_s)

    async def find_written(self, files: Sequence[SmallFile]) -> list[Header]:
        """Return the headers that an earlier attempt has committed.

        That of a file which has been replaced since is an estimate, whose ETag matches no version.
        """

        async def find(number: int, writer: Writer) -> Header:
            write_id = self._id_of(number)
            current = None
            with suppress(GoStoreError):
                current = await self._context.tree.find(writer.path)
            return written_by(write_id, current) or writer.header_after(None, write_id)

        started_s = asyncio.get_running_loop().time()
        writers = [self._writer(file) for file in files]
        self._prepare(writers)
        self._request.done_before = True
        self._context.collector.release()  # The earlier attempt may have replaced files.
        return self._publish(await gather_bounded([partial(find, *one) for one in enumerate(writers)]), started_s)

    def _id_of(self, number: int) -> str:
        return blake2b(f"{number} {self._write_id}".encode(), digest_size=12).hexdigest()

    def _publish(self, headers: list[Header], started_s: float) -> list[Header]:
        duration_s = asyncio.get_running_loop().time() - started_s
        for header in headers:
            self._context.env.events.publish(
                "fs_write", path=header.path, size=header.size, version=header.version, chunks=len(header.chunks),
                write=header.write_id, repeated=self._request.repeated, done_before=self._request.done_before,
                commit=self._request.committed, duration_s=duration_s,
            )  # fmt: skip
        return headers

    def folder_of(self, files: Sequence[tuple[str, ...]]) -> tuple[str, ...]:
        """Return the directory of the files with these path components. Raises an error unless they suit a batch."""
        folder = files[0][:-1]
        if any(names[:-1] != folder for names in files) or len(set(files)) < len(files):
            raise BadRequest("files that are written together need different names in one directory")
        if any(map(self._context.tree.is_contended, files)):
            raise Conflict("the changes of one of these files take turns")
        return folder

    async def commit(
        self,
        writers: Sequence[NewFile],
        protect: Callable[[], Awaitable[Intent | None]],
        sources: Sequence[PointRead] = (),
    ) -> list[Header]:
        """Commit and return the files' headers. ``protect`` puts their chunks in place, and returns the intent.

        The same transaction deletes the entries ``sources``, which must be unchanged.
        """
        tree = self._context.tree
        targets = [writer.names for writer in writers]
        self._request.log = tree.transactions.logs.deciding(self._request.client, targets[0][:-1])
        folder = self.folder_of(targets)
        intent = await protect()
        old: Sequence[EntryLookup] = ()
        try:
            while (headers := await self._commit(writers, old, folder, intent, sources)) is None:
                if self._request.attempts >= ATTEMPTS:
                    raise Conflict("other writers keep changing these files")
                old = await tree.retry(lambda: self.look(targets), folder)
        except BaseException:
            self._give_up(intent)
            raise
        if intent is not None:
            self._context.intents.consumed(intent)
        replaced = [entry.header for entry in old if entry.header is not None]
        has_garbage = self._request.repeated or bool(replaced)
        if has_garbage or (intent is not None and await self._context.intents.may_remain(intent)):
            self._context.collector.release(chunk for header in replaced for chunk in header.referenced())
        return headers

    def _writer(self, file: SmallFile) -> Writer:
        attributes, condition = parse(file.options)
        if condition is not ALWAYS:
            raise BadRequest("a batch does not support conditions; write this file separately")
        writer = Writer(self._context, file.path, file.type, attributes)
        writer.take(file.data)
        return writer

    async def _store(self, writers: Sequence[Writer]) -> Intent | None:
        """Store the chunks of all files, after recording them in an intent, which protects them from garbage
        collection.

        Returns the intent, or None if all contents fit inline in the files' metadata.
        """
        if any(writer.replicas is not None for writer in writers):
            await self._context.cls.allow_file_replicas()
        pieces = self._prepare(writers)
        store = partial(self._context.replicas.store, pieces)
        return await self.under_intent(writers[0].names, [chunk for chunk, _ in pieces], store)

    def _prepare(self, writers: Sequence[Writer]) -> list[tuple[Chunk, bytes]]:
        """Decide which contents go into their headers, and return the chunks of the others."""
        budget = INLINE_SIZE_BYTES_MAX
        pieces: list[tuple[Chunk, bytes]] = []
        for writer in writers:
            inline = writer.size <= min(budget, self._context.config.inline_size_bytes_max)
            budget -= writer.size * inline
            pieces += writer.prepare(inline=inline)
        return pieces

    async def under_intent(
        self, names: tuple[str, ...], chunks: Sequence[Chunk], work: Callable[[], Awaitable[object]]
    ) -> Intent | None:
        """Open an intent beside the file ``names``, and then run the ``work`` that stores or pins its chunks."""
        if not chunks:
            return None
        directory_id = await self._context.tree.directory_for(names, ALWAYS)
        intent = await self._context.intents.open(directory_id, chunks)
        try:
            await work()
        except BaseException as error:
            self._give_up(intent)
            if isinstance(error, GoStoreError):  # The chunks of some files may be within reach, so each tries alone.
                error.with_hint(retry_hints.IS_FINAL)
            raise
        return intent

    def _give_up(self, intent: Intent | None) -> None:
        if intent is not None:
            with suppress(RuntimeError):  # the node is stopping; a later collection deletes the intent
                self._context.env.tasks.start(self._given_up(intent), name="give up an intent")

    async def _given_up(self, intent: Intent) -> None:
        await self._context.intents.give_up(intent)
        self._context.collector.release(intent.chunks())

    async def look(self, files: Sequence[tuple[str, ...]]) -> list[EntryLookup]:
        """Return the entries of the files with these path components, or an empty list if their directory is missing.

        Does not retry. Raises ``IsADirectory``.
        """
        tree = self._context.tree
        directory = await tree.folder(files[0][:-1])
        if directory.making is not None:
            return []
        keys = [entry_key(directory.directory_id, names[-1]) for names in files]
        entries = await gather_bounded([partial(tree.kv.get, ENTRIES, key) for key in keys])
        existing = []
        for path, entry in zip(map(paths.join, files), entries, strict=True):
            header = Header.from_value(path, entry.value) if entry.found else None
            if header is not None and header.is_directory:
                raise IsADirectory(f"{path} is a directory")
            existing.append(EntryLookup(directory.directory_id, header, entry.version))
        return existing

    async def _commit(
        self, writers: Sequence[NewFile], old: Sequence[EntryLookup], folder: tuple[str, ...], intent: Intent | None,
        sources: Sequence[PointRead],
    ) -> list[Header] | None:  # fmt: skip
        """Make one attempt to commit the metadata of a batch of files, and return it, or None after a conflict.

        ``old`` holds the directory entries to be replaced. If it is empty, the files are assumed not to exist.
        """
        tree = self._context.tree
        directory = await tree.retry(lambda: tree.folder(folder), folder)
        if old and old[0].directory_id != directory.directory_id:
            raise Conflict("the directory of these files was replaced meanwhile")
        old = old or [directory] * len(writers)
        if directory.making is None:
            own = await tree.lookup.own_version(directory.directory_id, folder)
            reads: list[Read] = [PointRead(ENTRIES, own_key(directory.directory_id), own)]
            writes: list[Write] = []
        else:
            reads = list(directory.making.reads)
            writes = list(directory.making.writes)
        headers = []
        for number, (writer, entry) in enumerate(zip(writers, old, strict=True)):
            header = writer.header_after(entry.header, self._id_of(number))
            key = entry_key(directory.directory_id, writer.names[-1])
            if directory.making is None:
                reads.append(PointRead(ENTRIES, key, entry.version))
            writes.append(Write("set", ENTRIES, key, header.to_value()))
            headers.append(header)
        reads += sources
        writes += [Write("delete", ENTRIES, source.key) for source in sources]
        if intent is not None:
            more_reads, more_writes = await self._context.intents.consume(intent, headers)
            reads += more_reads
            writes += more_writes
        try:
            await self._context.transactions.commit(reads, writes, self._request)
        except Conflict as error:
            if retry_hints.ENDED in error.details:  # A repeat has told the client that no attempt will commit.
                raise
            tree.lookup.forget(folder)
            return None
        if not self._request.repeated:
            tree.made(directory)
        log = tree.transactions.logs.of(own_key(directory.directory_id))
        self._request.nearer = log if log != self._request.log else None
        return headers

    async def _end_attempts(self) -> bool:
        """Prevent this write's earlier attempts, on any node, from taking effect. Return whether one had already
        committed.
        """
        return self._request.repeated and await self._context.transactions.end(self._request)
