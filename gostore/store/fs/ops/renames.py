"""Renames and copies, which change only metadata (headers) and directory entries, and never move file content.

Moving a directory changes a single link. A file's header may move from a key that a running garbage collection has not
yet scanned to one that it has already scanned. The file's chunks are therefore announced in an intent (a db record that
protects them from collection) and pinned, as for a new write (:mod:`gostore.store.fs.content.intents`,
:mod:`gostore.store.fs.maintenance.gc`).
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from gostore.common.errors import AlreadyExists, BadRequest, Conflict, GoStoreError, IsADirectory
from gostore.store.api.keyvalue import PointRead, Read, Write
from gostore.store.fs import path as paths
from gostore.store.fs.attributes import ALWAYS, Condition
from gostore.store.fs.content.intents import Intent
from gostore.store.fs.header import Chunk, Header, check
from gostore.store.fs.maintenance.lost_files import unreadable_file_error
from gostore.store.fs.namespace.sharding import ENTRIES, entry_key
from gostore.store.fs.namespace.transactions import ClientRequest
from gostore.store.fs.namespace.tree import EntryLookup, Tree
from gostore.store.fs.ops.batch_read import read_file_headers
from gostore.store.fs.ops.batch_write import BatchWrite
from gostore.store.fs.ops.write_path import WriterContext


@dataclass(slots=True)
class ChunkReservation:
    """Protects existing chunks from garbage collection, while a rename or copy writes a file's metadata.

    It lists them in a database record, the *intent*.
    """

    context: WriterContext
    intent: Intent | None = None
    keys: dict[str, None] = field(default_factory=dict)
    attempts: int = 0

    async def hold(self, directory_id: str, header: Header) -> tuple[list[Read], list[Write]]:
        """Protect a file's chunks from garbage collection: list them in a db record (the *intent*) and pin them on
        their owners.

        Returns the reads and writes that delete the intent in the transaction that commits the file's metadata.
        """
        self.attempts += 1
        new = await self.announce(directory_id, header.referenced())
        try:
            await self.context.replicas.hold(new)
        except GoStoreError as error:
            raise unreadable_file_error(header.path, error) from None
        self.keys.update(dict.fromkeys(chunk.key for chunk in new))
        return await self.consume(header)

    async def announce(self, directory_id: str, chunks: Iterable[Chunk]) -> list[Chunk]:
        """List in the intent those chunks that are not among the protected ``keys`` yet, and return them."""
        new = [chunk for chunk in chunks if chunk.key not in self.keys]
        if self.intent is not None:
            await self.context.intents.extend(self.intent, new)
        elif new:
            self.intent = await self.context.intents.open(directory_id, new)
        return new

    async def consume(self, header: Header) -> tuple[list[Read], list[Write]]:
        """Return the reads and writes that delete the intent, if there is one, in the commit of ``header``."""
        return await self.context.intents.consume(self.intent, [header]) if self.intent is not None else ([], [])


async def move(
    context: WriterContext,
    source: str,
    target: str,
    *,
    overwrite: bool = False,
    condition: Condition = ALWAYS,
    replacing: Condition = ALWAYS,
    request: ClientRequest | None = None,
) -> Header:
    """Rename a file or directory atomically, creating missing parents of the target, and return its metadata
    (:class:`Header`).

    With ``overwrite``, an existing file at the target is replaced. ``condition`` is a precondition on the source, and
    ``replacing`` one on the target. Raises ``NotFound``, ``AlreadyExists``, ``PreconditionFailed``, or ``BadRequest``
    for the root or for moving a directory into itself.
    """
    tree = context.tree
    old, new = _both(context, source, target)
    if new[: len(old)] == old:
        if new == old:
            return await tree.find(source)
        raise BadRequest(f"{paths.join(old)} cannot be moved into itself, to {paths.join(new)}")
    if old[: len(new)] == new:
        raise AlreadyExists(f"{paths.join(new)} exists: it is the directory that {paths.join(old)} is in")

    async def attempt(announced: ChunkReservation) -> tuple[Header, Header | None]:
        moves = tree.lookup.moves
        origin = await tree.entry(old)
        assert origin.header is not None, "entry() raises"
        check(condition, origin.header.path, origin.header)
        header = replace(origin.header, path=paths.join(new))
        destination = await _aim(context, new, header, overwrite, replacing)
        reads: list[Read] = [PointRead(ENTRIES, entry_key(origin.directory_id, old[-1]), origin.version)]
        more_reads, writes = await tree.guard(destination, new)
        reads += more_reads
        key = entry_key(destination.directory_id, new[-1])
        writes += [
            Write("delete", ENTRIES, entry_key(origin.directory_id, old[-1])),
            Write("set", ENTRIES, key, header.to_value()),
        ]
        more_reads, more_writes = (
            await tree.lookup.moved(moves)
            if header.is_directory
            else await announced.hold(destination.directory_id, origin.header)
        )
        await tree.transactions.commit_entry(key, reads + more_reads, writes + more_writes, request)
        tree.made(destination)
        if header.is_directory:
            tree.lookup.removed(origin.directory_id, old[-1], header.directory_id)
        return header, destination.header

    await tree.ready()
    header, replaced = await announcing(context, lambda held: tree.retry_change(partial(attempt, held), old, new))
    if replaced is not None and (replaced.size or replaced.past):
        context.collector.release(replaced.referenced(), header)
    context.env.events.publish("fs_move", path=paths.join(old), target=header.path)
    return header


async def copy(
    context: WriterContext,
    source: str,
    target: str,
    *,
    overwrite: bool = False,
    replacing: Condition = ALWAYS,
    request: ClientRequest | None = None,
) -> Header:
    """Copy a file by writing new metadata (:class:`Header`) that references the same chunks.

    Raises the same errors as :func:`move`.
    """
    tree = context.tree
    old, new = _both(context, source, target)
    write_id = tree.transactions.new_id()

    async def attempt(announced: ChunkReservation) -> tuple[Header, Header | None]:
        origin = await tree.entry(old)
        assert origin.header is not None, "entry() raises"
        if origin.header.is_directory:
            raise IsADirectory(f"{origin.header.path} is a directory; copy it recursively")
        if request is not None:
            request.file_ids = [origin.header.file_id]
        destination = await _aim(context, new, origin.header, overwrite, replacing)
        header = _Copy(tree, origin.header, new, paths.join(new), overwrite).header_after(destination.header, write_id)
        more_reads, more_writes = await tree.guard(destination, new)
        reads, writes = await announced.hold(destination.directory_id, origin.header.alone())
        key = entry_key(destination.directory_id, new[-1])
        writes = [Write("set", ENTRIES, key, header.to_value()), *writes, *more_writes]
        await tree.transactions.commit_entry(key, [*reads, *more_reads], writes, request)
        tree.made(destination)
        return header, destination.header

    await tree.ready()
    if old == new:
        raise BadRequest(f"{paths.join(old)} cannot be copied onto itself")
    header, replaced = await announcing(context, lambda held: tree.retry_change(partial(attempt, held), new, old))
    if overwrite:
        context.collector.release(replaced.referenced() if replaced else (), header)
    return header


@dataclass(slots=True)
class _Copy:
    """The copy of the file ``origin`` at ``path``."""

    tree: Tree
    origin: Header
    names: tuple[str, ...]
    path: str
    overwrite: bool

    def header_after(self, before: Header | None, write_id: str) -> Header:
        if before is not None and not self.overwrite:
            raise AlreadyExists(f"{self.path} exists")
        version = before.version + 1 if before is not None else 1
        mtime = self.tree.transactions.stamp()
        header = replace(self.origin.alone(), path=self.path, version=version, write_id=write_id, mtime=mtime)
        return self.tree.with_past(header, before)


class _Move(_Copy):
    """The file ``origin`` after its move to ``path``."""

    def header_after(self, before: Header | None, write_id: str) -> Header:
        if before is not None and not self.overwrite:
            raise AlreadyExists(f"{self.path} exists")
        return replace(self.origin, path=self.path)


async def move_together(
    context: WriterContext, pairs: Sequence[Sequence[str]], overwrite: bool, request: ClientRequest
) -> list[Header]:
    """Move files of one directory to one directory with one commit, and return their headers.

    ``pairs`` has the path and the target of each. A definite error means that none was moved.
    """
    tree = context.tree
    batch = BatchWrite(context, request)
    olds, news = zip(*(_both(context, *pair) for pair in pairs), strict=True)
    if not set(olds).isdisjoint(news):
        raise BadRequest("the target of one of these moves is the source of one")
    origins = await tree.retry(partial(batch.look, olds), batch.folder_of(olds))
    found = [origin.header for origin in origins if origin.header is not None]
    if len(found) < len(olds):
        raise Conflict("not all of these files exist")
    moves = [_Move(tree, one, new, paths.join(new), overwrite) for one, new in zip(found, news, strict=True)]
    sources = [
        PointRead(ENTRIES, entry_key(origin.directory_id, old[-1]), origin.version)
        for origin, old in zip(origins, olds, strict=True)
    ]
    chunks = [chunk for header in found for chunk in header.referenced()]
    pin = partial(context.replicas.hold, chunks)
    headers = await batch.commit(moves, partial(batch.under_intent, news[0], chunks, pin), sources)
    for origin, header in zip(found, headers, strict=True):
        context.env.events.publish("fs_move", path=origin.path, target=header.path)
    return headers


async def copy_together(
    context: WriterContext, folder: str, pairs: Sequence[Sequence[str]], overwrite: bool, request: ClientRequest
) -> bool:
    """Copy files of one ``folder`` to another with one commit. ``pairs`` has the name and the target path of each.

    Returns False if none was or ever will be copied, as :func:`write_file_batch` does.
    """
    tree = context.tree
    batch = BatchWrite(context, request)

    async def work() -> None:
        # The earlier attempts can be ended only in their log, so it is chosen before anything can fail.
        request.log = tree.transactions.logs.deciding(request.client, tree.parts(pairs[0][1])[:-1])
        origins = await read_file_headers(tree, folder, [name for name, _ in pairs])
        copies = []
        for name, target in pairs:
            names = tree.parts(target)
            if name not in origins or not names or paths.join(names) == origins[name].path:
                raise BadRequest(f"{name!r} is no file, or cannot be copied to {target}")
            copies.append(_Copy(tree, origins[name], names, paths.join(names), overwrite))
        request.file_ids = [one.origin.file_id for one in copies]
        chunks = [chunk for origin in origins.values() for chunk in origin.chunks]
        pin = partial(context.replicas.hold, chunks)
        await batch.commit(copies, partial(batch.under_intent, copies[0].names, chunks, pin))

    return await batch.run(work())


async def copy_directory(context: WriterContext, origin: Header, target: str, request: ClientRequest) -> None:
    """Copy a directory without its entries, which the client copies with further requests."""
    old, new = _both(context, origin.path, target)
    if new[: len(old)] == old:
        raise BadRequest(f"{paths.join(old)} cannot be copied into itself, to {paths.join(new)}")
    directory = await context.tree.mkdir(target, attributes=origin.attributes, request=request)
    if origin.attributes != directory.attributes:  # the directory already existed
        await context.tree.change(target, lambda it: replace(it, attributes=origin.attributes), request=request)


def _both(context: WriterContext, source: str, target: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    old = context.tree.parts(source)
    new = context.tree.parts(target)
    if not old or not new:
        raise BadRequest("the root cannot be moved, copied or replaced; name a file or directory in it")
    return old, new


async def _aim(
    context: WriterContext, names: tuple[str, ...], header: Header, overwrite: bool, replacing: Condition
) -> EntryLookup:
    """Look up the target entry of a rename or copy. Raises ``AlreadyExists`` if it must not be replaced."""
    destination = await context.tree.entry_for(names, replacing)
    check(replacing, paths.join(names), destination.header)
    if destination.header is not None and (not overwrite or destination.header.is_directory or header.is_directory):
        kind = " and is a directory" if destination.header.is_directory else ""
        hint = "" if kind or header.is_directory else "; ask for it to be overwritten, or choose another name"
        raise AlreadyExists(f"{destination.header.path} exists{kind}{hint}")
    return destination


async def announcing[T](context: WriterContext, job: Callable[[ChunkReservation], Awaitable[T]]) -> T:
    """Run a rename or copy ``job`` while the chunks that it reuses are protected from garbage collection, and return
    its result.

    The protecting db record (the *intent*) is closed on success and aborted on failure.
    """
    announced = ChunkReservation(context)
    try:
        result = await job(announced)
    except BaseException:
        if announced.intent is not None:
            try:
                await context.intents.give_up(announced.intent)
            except GoStoreError:
                pass
            context.collector.release()  # the chunks' file may have been deleted in the meantime
        raise
    if announced.intent is not None:
        context.intents.consumed(announced.intent)
        if announced.attempts > 1:
            context.collector.release()  # an earlier attempt may have pinned chunks of a version that is gone
    return result
