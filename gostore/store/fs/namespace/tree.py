"""The file system's namespace: a directory tree whose entries are db objects, changed only by transactions.

Theory of operation
-------------------

Each directory has an ID that is never reused. In the container ``fs`` (whose separator ``/`` puts all keys of one
directory in one shard), a directory consists of

* its *own object*, a marker with the key ``"<id>/"`` (no entry has the empty name) that exists exactly as long as the
  directory does;
* its *entries*, with the keys ``"<id>/<name>"``: file headers, and links to subdirectories (see
  :mod:`gostore.store.fs.header`);
* the *link* to it in its parent. The root has the fixed ID ``root`` and no link.

Three kinds of transaction keep these consistent. db executes each atomically, even if it spans two shards:

=============  ================================================  ===========================================
               reads                                             writes
=============  ================================================  ===========================================
create entry   the parent's own object; that the entry is absent the entry (and, of a directory, its own object);
                                                                 missing parent directories
remove dir     that the range ``"<id>/..."`` holds nothing but   deletes the own object and the link
               the own object; the link
change, remove the entry                                         the entry
=============  ================================================  ===========================================

Creating an entry conflicts with removing its directory, because each transaction reads what the other writes. Creations
in one directory do not conflict with each other, because they only read its own object. This gives the invariant on
which this module relies:

    *Everything that exists is reachable*: if an entry exists, so do its directory's own object, the link to that
    directory, and so on up to the root.

The invariant holds after every transaction, so a crash between two transactions leaves a consistent tree with nothing
dangling. It also makes it safe to cache links (:mod:`gostore.store.fs.namespace.lookup`). Removal is in
:mod:`gostore.store.fs.namespace.removal`. Renames and copies, which replace entries and links, are in
:mod:`gostore.store.fs.ops.renames`.

A commit with an unknown outcome (``Timeout``) is retried with the same request ID, which db applies only once.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import count
from typing import Any, Final

from gostore.common.errors import (
    AlreadyExists,
    BadRequest,
    Conflict,
    GoStoreError,
    IsADirectory,
    NotFound,
    TooLarge,
    Unavailable,
)
from gostore.store.api.keyvalue import LocalKeyValue, PointRead, Read, VersionedValue, Write
from gostore.store.api.listing_entries import LIST_LIMIT_MAX
from gostore.store.api.mime_types import DEFAULT_TYPE
from gostore.store.api.unicode_forms import hint_at_other_form
from gostore.store.fs import path as paths
from gostore.store.fs.attributes import ALWAYS, NONE_SET, Attributes, Condition
from gostore.store.fs.header import WITHOUT_DATA, Content, Header, check
from gostore.store.fs.namespace.lookup import PathResolver, PendingDirectories
from gostore.store.fs.namespace.removal import REMOVE_PAGE, RemovalProgress, remove
from gostore.store.fs.namespace.sharding import ENTRIES, INTENTS, ROOT_ID, SEPARATOR, entry_key, own_key
from gostore.store.fs.namespace.transactions import ClientRequest, Transactions
from gostore.store.fs.namespace.turns import CONFLICTS_BEFORE_TURN, FileTurns

__all__ = ["ENTRIES", "INTENTS", "REMOVE_PAGE", "Listing", "RemovalProgress", "Tree", "entry_key", "own_key"]

Consume = Callable[[Header], Awaitable[tuple[list[Read], list[Write]]]]
MakeContent = Callable[[Header | None], Awaitable[Content]]
"""An async function that computes a file's new content from its current header (None if it does not exist)."""

PAST_SIZE_BYTES_MAX: Final = 960_000
"""Maximum size of a header including the file's previous versions, of which the oldest are dropped first.

It stays below db's limit of 1 MiB per value.
"""


@dataclass(frozen=True, slots=True)
class Listing:
    """One page of a directory listing. ``next_start`` is where the next page starts, or None on the last page.

    ``indices`` has the directory's ID, with the log index at which the page was read.
    """

    children: tuple[Header, ...]
    next_start: str | None
    indices: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class EntryLookup:
    """The result of looking up the directory entry for a path other than the root.

    ``directory_id`` identifies the parent directory. ``header`` is the entry's metadata, or None if the entry does not
    exist, and ``version`` is the entry's version in db. If the parent directory is missing, ``making`` holds the reads
    and writes that create it.
    """

    directory_id: str
    header: Header | None
    version: int
    making: PendingDirectories | None = None


class Tree:
    """A node's interface to the directory tree in db: looks up, lists, creates and changes entries.

    All methods may be called concurrently. They raise ``BadRequest`` for an invalid path, and db's errors if it is
    unavailable. ``keep`` is the number of previous versions kept per file, unless the file's own metadata overrides it.
    Without ``turns``, conflicting changes only back off.
    """

    def __init__(
        self,
        kv: LocalKeyValue,
        transactions: Transactions,
        *,
        path_size_bytes_max: int,
        keep: int = 0,
        turns: FileTurns | None = None,
    ) -> None:
        self.kv = kv
        self.transactions = transactions
        self.lookup = PathResolver(kv, transactions)
        self._path_size_bytes_max = path_size_bytes_max
        self._keep = keep
        self._turns = turns
        self._ready = False

    # --- lookups

    def parts(self, path: str) -> tuple[str, ...]:
        return paths.parts(path, self._path_size_bytes_max)

    async def ready(self) -> None:
        """Create the file system's db containers (key-value collections) and the root directory on the cluster's first
        use.

        Later calls are cheap.
        """
        if self._ready:
            return
        for container in (ENTRIES, INTENTS):
            await self.kv.create_container(container, separator=SEPARATOR)
        await self.lookup.ready()
        root = await self.kv.get(ENTRIES, own_key(ROOT_ID))
        if not root.found:
            own = Write("set", ENTRIES, own_key(ROOT_ID), {"kind": "own", "mtime": self.transactions.stamp()})
            try:
                await self.transactions.commit([PointRead(ENTRIES, own_key(ROOT_ID), 0)], [own])
            except Conflict:
                pass  # another node created it concurrently
        self._ready = True

    async def warm_up(self) -> None:
        """Read what the first call would have to read, but create nothing."""
        with suppress(NotFound, Conflict):  # The file system's containers or its root are still missing.
            await self.lookup.ready()
            await self.lookup.own_version(ROOT_ID, ())
            self._ready = True

    async def find(self, path: str) -> Header:
        """Return the metadata (:class:`Header`) of a file or directory. Raises ``NotFound`` or ``NotADirectory``."""
        return (await self.find_home(path))[0]

    async def find_home(self, path: str) -> tuple[Header, str]:
        """Return the metadata (:class:`Header`) at ``path`` and the ID of its parent directory.

        The root is its own parent.
        """
        names = self.parts(path)
        await self.ready()
        if not names:
            own = await self.kv.get(ENTRIES, own_key(ROOT_ID))
            return Header(paths.ROOT, _mtime(own), directory_id=ROOT_ID), ROOT_ID
        entry = await self.retry(lambda: self.entry(names), names)
        assert entry.header is not None, "entry() raises"
        return entry.header, entry.directory_id

    async def find_local(self, path: str, local: Callable[[str, str], VersionedValue | None]) -> Header | None:
        """Return the metadata (:class:`Header`) at ``path`` from this node's own shard replica, or None if it is not
        there.

        Only the last path component is read locally. The parent directory is resolved as usual, which raises
        ``NotFound`` if it is missing. ``local(container, key)`` reads that replica, and returns None if the node does
        not hold the shard.
        """
        names = self.parts(path)
        await self.ready()
        directory_id = await self.directory(names[:-1])
        name = names[-1] if names else ""
        stored = local(ENTRIES, entry_key(directory_id, name))
        if stored is None or not stored.found:
            return None
        if not names:
            return Header(paths.ROOT, _mtime(stored), directory_id=ROOT_ID)
        return Header.from_value(paths.join(names), stored.value)

    async def entry(self, names: tuple[str, ...], *, absent: bool = False, create: bool = False) -> EntryLookup:
        """Look up and return the directory entry at the non-root path ``names``, without retrying after a conflict.

        With ``absent``, a missing entry is not an error. With ``create``, missing parent directories are not an error
        either, and the result says how to create them with the entry. Raises ``NotFound``, ``NotADirectory`` or
        ``Conflict``.
        """

        async def read(directory_id: str) -> EntryLookup:
            stored = await self.kv.get(ENTRIES, entry_key(directory_id, names[-1]))
            header = Header.from_value(paths.join(names), stored.value) if stored.found else None
            if header is None and not absent:
                await self.lookup.own_version(directory_id, names[:-1], trust=False)
                raise paths.missing(paths.join(names))
            return EntryLookup(directory_id, header, stored.version)

        if not create:
            return await self.lookup.at(names[:-1], read)
        existing, making = await self.lookup.at_or_making(names[:-1], read)
        if making is not None:
            return EntryLookup(making.directory_id, None, 0, making)
        assert existing is not None, "it was read"
        return existing

    async def add_hint(self, error: GoStoreError) -> None:
        """Extend an error about a missing path, if a name in it is stored in another Unicode normalization form.

        That costs reads, so it is done only where an error leaves the node.
        """
        names = self.parts(error.missing_path) if error.missing_path else ()
        error.missing_path = ""  # An upload raises its error again at each call.
        for depth, name in enumerate(names):
            error.message += await hint_at_other_form(name, partial(self._names_in, names[:depth]))
            error.args = (error.message,)

    async def _names_in(self, directory: tuple[str, ...], prefix: str, limit: int) -> list[str]:
        start = own_key(await self.directory(directory))
        page = await self.kv.scan(ENTRIES, start + prefix, limit=limit, projection=WITHOUT_DATA)
        return [entry.key.removeprefix(start) for entry in page.entries]

    async def guard(self, found: EntryLookup, names: tuple[str, ...]) -> tuple[list[Read], list[Write]]:
        """Return the extra reads and writes that a transaction needs to safely create or change a directory entry.

        They verify that the lookup result ``found`` is still current, and create any missing parent directories. The
        write of the entry itself is not included.
        """
        if found.making is not None:
            return list(found.making.reads), list(found.making.writes)
        reads: list[Read] = [PointRead(ENTRIES, entry_key(found.directory_id, names[-1]), found.version)]
        if found.header is None:
            # An existing entry proves that its directory exists. For a new entry, the transaction must check that.
            own = await self.lookup.own_version(found.directory_id, names[:-1])
            reads.append(PointRead(ENTRIES, own_key(found.directory_id), own))
        return reads, []

    def made(self, found: EntryLookup) -> None:
        """Cache the parent directories that a transaction built with :meth:`guard` has created. Call it on commit."""
        if found.making is not None:
            self.lookup.made(found.making)

    async def children(self, path: str, start: str = "", limit: int = LIST_LIMIT_MAX) -> Listing:
        """Return one page of a directory's entries, sorted by name. ``start`` is the previous page's ``next_start``.

        The headers lack the contents of small files. A page has fewer than ``limit`` entries if they are large. Raises
        ``NotFound``, ``NotADirectory``, or ``BadRequest`` unless ``limit`` is between 1 and :data:`LIST_LIMIT_MAX`.
        """
        if not 1 <= limit <= LIST_LIMIT_MAX:
            raise BadRequest(f"limit must be between 1 and {LIST_LIMIT_MAX}, got {limit}")
        names = self.parts(path)
        await self.ready()
        where = paths.join(names)

        async def read(directory_id: str) -> Listing:
            page = await self.page(directory_id, where, start, limit)
            if page is None:
                await self.lookup.own_version(directory_id, names, trust=False)
            return page or Listing((), None, {directory_id: 0})

        return await self.retry(lambda: self.lookup.at(names, read), names)

    async def page(self, directory_id: str, where: str, start: str = "", limit: int = LIST_LIMIT_MAX) -> Listing | None:
        """Return one page of a directory's entries like :meth:`children`, for a directory whose ID is known.

        Returns None if the scan finds nothing, in which case the directory may no longer exist.
        """
        prefix = own_key(directory_id)
        most = limit
        while True:
            try:
                # Request one extra row on the first page, which begins with the directory's own object.
                page = await self.kv.scan(
                    ENTRIES, prefix, start=prefix + start, limit=most + (not start), projection=WITHOUT_DATA
                )
                break
            except TooLarge:
                if most == 1:
                    raise
                most //= 2
        if not page.entries:
            return None
        children = tuple(
            Header.from_value(paths.child(where, name), entry.value, projected=True)
            for entry in page.entries
            if (name := entry.key[len(prefix) :])
        )
        next_start = page.next_start[len(prefix) :] if page.next_start is not None else None
        return Listing(children, next_start, {directory_id: min(page.snapshot.values(), default=0)})

    # --- changes

    async def directory(self, names: tuple[str, ...]) -> str:
        """Return the ID of the directory with the path components ``names``.

        Raises ``NotFound`` or ``NotADirectory``.
        """
        await self.ready()
        return await self.retry(lambda: self.lookup.at(names, _same), names)

    async def folder(self, names: tuple[str, ...]) -> EntryLookup:
        """Look up the directory in which new entries will be created, or plan its creation if it is missing.

        Does not retry. Raises ``NotADirectory`` or ``Conflict``.
        """
        await self.ready()
        directory_id, making = await self.lookup.at_or_making(names, _same)
        return (
            EntryLookup(directory_id or "", None, 0)
            if making is None
            else EntryLookup(making.directory_id, None, 0, making)
        )

    async def directory_for(self, names: tuple[str, ...], condition: Condition, *, repeated: bool = False) -> str:
        """Return the ID of the parent directory of the file ``names``, or the root's ID if it is missing.

        A missing directory is created only with the file, so a write that fails earlier leaves none behind. Raises
        ``PreconditionFailed`` if the directory is missing but ``condition`` requires the file to exist.

        ``repeated`` means that an earlier attempt may have taken effect. Final errors are then suppressed, because only
        :meth:`put` can determine the outcome.
        """
        try:
            return await self.directory(names[:-1])
        except GoStoreError as error:
            if repeated and _is_final(error):
                return ROOT_ID
            if not isinstance(error, NotFound):
                raise
            check(condition, paths.join(names), None)
            return ROOT_ID

    async def entry_for(self, names: tuple[str, ...], condition: Condition) -> EntryLookup:
        """Look up the directory entry that an operation is about to create or replace, without retrying after a
        conflict.

        Missing parent directories are planned for creation with the entry. If ``condition`` requires the entry to
        exist, they raise ``PreconditionFailed`` instead.
        """
        try:
            return await self.entry(names, absent=True, create=condition.match is None)
        except NotFound:
            check(condition, paths.join(names), None)
            raise

    async def mkdir(
        self,
        path: str,
        *,
        exist_ok: bool = True,
        attributes: Attributes = NONE_SET,
        condition: Condition = ALWAYS,
        request: ClientRequest | None = None,
    ) -> Header:
        """Create a directory and its missing parents, and return its metadata (:class:`Header`).

        ``attributes`` apply only if the directory is new. For ``request``, whose ``log`` must be set, see :meth:`put`.
        Raises ``AlreadyExists``, ``NotADirectory`` or ``PreconditionFailed``.
        """
        names = self.parts(path)
        await self.ready()
        if not names:
            root = await self.find(path)
            check(condition, root.path, root)
            if not exist_ok:
                raise AlreadyExists("/ always exists")
            return root

        async def attempt() -> Header:
            entry = await self.entry_for(names, condition)
            header = entry.header
            check(condition, paths.join(names), header)
            if header is None:
                reads, writes = await self.guard(entry, names)
                created = self.lookup.new_directory(names, entry.directory_id, attributes, writes)
                await self.transactions.commit(reads, writes, request)
                if request is None or not request.repeated:
                    self.made(entry)
                return created
            if not header.is_directory or not exist_ok:
                raise AlreadyExists(f"{header.path} exists" + ("" if header.is_directory else " and is a file"))
            return header

        return await self._once(lambda: self.retry(attempt, names), request)

    async def _once[T](self, job: Callable[[], Awaitable[T]], request: ClientRequest | None) -> T:
        """Run ``job`` for a client request that other nodes may also have received, committing at most once.

        If the job ends without committing, this also fences off the other nodes' attempts, which could otherwise take
        effect after the client has moved on.
        """
        if request is None:
            return await job()
        try:
            result = await job()
        except GoStoreError as error:
            if request.repeated and _is_final(error) and await self.transactions.end(request):
                error.definite = False
            raise
        if request.repeated and not request.committed:
            await self.transactions.end(request)
        return result

    async def mkdir_all(
        self, wanted: Mapping[str, Attributes], request: ClientRequest | None = None
    ) -> dict[str, Header]:
        """Create many directories and their missing parents in one transaction (see :meth:`PathResolver.make_all`).

        Returns the metadata, by path, of the requested directories that now exist. The caller must create the others
        individually.
        """
        names = {self.parts(path): attributes for path, attributes in wanted.items()}
        await self.ready()
        if request is not None:
            request.log = self.transactions.logs.deciding(request.client, next(iter(names), ()))
        headers = await self._once(lambda: self.retry(lambda: self.lookup.make_all(names, request), *names), request)
        by_path = {path: headers.get(self.parts(path)) for path in wanted}
        return {path: header for path, header in by_path.items() if header is not None and header.is_directory}

    async def put(
        self,
        path: str,
        type_: str,
        content: Content | MakeContent,
        consume: Consume | None = None,
        attributes: Attributes | Callable[[Header | None], Attributes] = NONE_SET,
        condition: Condition = ALWAYS,
        type_new: str = DEFAULT_TYPE,
        request: ClientRequest | None = None,
    ) -> tuple[Header, Header | None]:
        """Commit a new version of a file, which is the write's linearization point.

        Return its (new, previous) metadata (:class:`Header`). An empty ``type_`` keeps an existing file's MIME type,
        and gives a new file ``type_new``. Each attempt awaits ``consume`` for further reads and writes to include in
        the transaction (those that delete the record protecting the write's chunks from garbage collection).
        ``request`` identifies a client's write: if an earlier attempt on another node succeeded, that attempt's header
        is returned.

        Raises ``IsADirectory``, ``NotADirectory``, ``PreconditionFailed``, and the errors of ``content`` and
        ``consume``.
        """
        names = self.parts(path)
        if not names:
            raise IsADirectory("/ is a directory")
        await self.ready()
        write_id = self.transactions.new_id() if request is None else request.write_id
        repeated = request is not None and request.repeated
        if request is not None:
            request.log = self.transactions.logs.deciding(request.client, names[:-1])

        async def next_after(before: Header | None) -> Header:
            new = content if isinstance(content, Content) else await content(before)
            return self.next_header(
                names, type_ or (before.type if before else type_new), before, write_id, new,
                attributes if isinstance(attributes, Attributes) else attributes(before),
            )  # fmt: skip

        async def attempt() -> tuple[Header, Header | None]:
            entry = await self.entry_for(names, condition)
            before = entry.header
            if request is not None and repeated and (written := written_by(write_id, before)) is not None:
                request.done_before = True
                return written, None
            if before is not None and before.is_directory:
                raise IsADirectory(f"{before.path} is a directory")
            check(condition, paths.join(names), before)
            header = await next_after(before)
            key = entry_key(entry.directory_id, names[-1])
            reads, writes = await self.guard(entry, names)
            writes = [Write("set", ENTRIES, key, header.to_value()), *writes]
            if consume is not None:
                more_reads, more_writes = await consume(header)
                reads += more_reads
                writes += more_writes
            committed = await self.transactions.commit_entry(key, reads, writes, request)
            # The write is committed. Nothing below may raise Conflict, or the retry would write it again.
            if request is None:
                self.made(entry)
                return header, before
            if not request.repeated:  # otherwise another attempt may have created the directories, with other IDs
                self.made(entry)
            log = self.transactions.logs.of(key)
            return await self._as_written(
                request, names, header, before, committed.versions.get(log, 0) > entry.version
            )

        try:
            return await self.retry_change(attempt, names)
        except GoStoreError as error:
            # Whatever blocks this attempt, an earlier one may have taken effect or may still do so.
            if request is None or not repeated or not _is_final(error):
                raise
            if not await self.transactions.end(request):
                raise
            return await self._as_written(request, names, await next_after(None), None, new=False)

    async def _as_written(
        self, request: ClientRequest, names: tuple[str, ...], header: Header, before: Header | None, new: bool
    ) -> tuple[Header, Header | None]:
        """Return the file's (new, previous) metadata, as :meth:`put` does, for a write that this attempt or an earlier
        one has committed.

        ``header`` is the metadata that this attempt built. ``new`` means that the entry has a version that did not
        exist before this attempt.
        """
        if new and not request.repeated:
            return header, before
        try:
            now = written_by(request.write_id, (await self.entry(names, absent=True)).header)
        except GoStoreError:
            now = None
        if now is not None and now.mtime == header.mtime:
            return header, before
        request.done_before = not new or now is not None
        if now is not None:
            return now, None
        # The file has since been overwritten, so the version of this write is unknown. Return an estimate below the
        # current version, so that a precondition on it fails instead of overwriting a later write.
        return replace(header, version=max(header.version - 2, 1)), None

    def next_header(
        self,
        names: tuple[str, ...],
        type_: str,
        before: Header | None,
        write_id: str,
        new: Content,
        attributes: Attributes,
    ) -> Header:
        """Return the metadata (:class:`Header`) for the file version that follows ``before``, with the current
        timestamp.
        """
        version = before.version + 1 if before else 1
        stamp = self.transactions.stamp()
        header = Header(paths.join(names), stamp, type_, version, write_id, new, attributes=attributes)
        return self.with_past(header, before)

    def with_past(self, header: Header, before: Header | None) -> Header:
        """Return the file metadata ``header`` with the previous versions from the older metadata ``before`` attached,
        within the count and size limits. It continues the identity of ``before``, or begins a new one.
        """
        keep = self._keep if header.attributes.keep is None else header.attributes.keep
        past: list[Header] = []
        budget = PAST_SIZE_BYTES_MAX - header.size_in_db()
        if before is not None:
            newest_first = (before.alone(), *before.past)
            for former in newest_first[:keep]:
                budget -= former.size_in_db()
                if budget < 0:
                    break
                past.append(former)
        return replace(header, past=tuple(past), first_write_id=before.file_id if before else "")

    async def change(
        self,
        path: str,
        make: Callable[[Header], Header],
        condition: Condition = ALWAYS,
        request: ClientRequest | None = None,
    ) -> tuple[Header, Header]:
        """Atomically replace the metadata (:class:`Header`) of the file or directory ``path`` with ``make(header)``,
        and return the new and old headers.

        The new header must keep the current content or reuse that of a previous version.
        """
        names = self.parts(path)
        if not names:
            raise BadRequest("the root has no attributes")
        await self.ready()

        async def attempt() -> tuple[Header, Header]:
            entry = await self.entry(names)
            assert entry.header is not None, "entry() raises"
            check(condition, entry.header.path, entry.header)
            header = make(entry.header)
            write = Write("set", ENTRIES, entry_key(entry.directory_id, names[-1]), header.to_value())
            reads, _ = await self.guard(entry, names)
            await self.transactions.commit_entry(write.key, reads, [write], request)
            return header, entry.header

        return await self.retry_change(attempt, names)

    async def remove(
        self,
        path: str,
        *,
        recursive: bool = False,
        removed: RemovalProgress | None = None,
        condition: Condition = ALWAYS,
        request: ClientRequest | None = None,
    ) -> RemovalProgress:
        """Remove a file or directory; see :func:`gostore.store.fs.namespace.removal.remove`."""
        return await remove(self, path, recursive=recursive, removed=removed, condition=condition, request=request)

    async def retry[T](self, attempt: Callable[[], Awaitable[T]], *paths_used: tuple[str, ...]) -> T:
        """Retry ``attempt`` until it does not conflict, invalidating the cached path lookups after each conflict.

        ``paths_used`` lists all paths that the attempt looks up, with the main one first.
        """

        def forget() -> None:
            # The conflict may come from a stale cached version of an own object, so the next attempt rereads it.
            for names in paths_used:
                self.lookup.forget(names)

        return await self.transactions.retry(attempt, paths.join(paths_used[0]), forget)

    def is_contended(self, names: tuple[str, ...]) -> bool:
        """Return whether the changes of a file take turns, so that a batch would overtake those that wait."""
        return self._turns is not None and self._turns.arbiter_of(paths.join(names)) is not None

    async def retry_change[T](
        self, attempt: Callable[[], Awaitable[T]], *paths_used: tuple[str, ...], starts_slowly: bool = False
    ) -> T:
        """Like :meth:`retry`, for a change of the main path, which takes turns with others if it is contended.

        ``starts_slowly`` says that the first attempts do long work that later ones reuse, so nobody may wait for them.
        """
        path = paths.join(paths_used[0])
        conflicts = count()

        async def attempt_in_turn() -> T:
            has_lost = next(conflicts) >= CONFLICTS_BEFORE_TURN
            if self._turns is None or not (has_lost or (self._turns.arbiter_of(path) and not starts_slowly)):
                return await attempt()
            async with self._turns.turn(path, has_lost=has_lost):
                return await attempt()

        return await self.retry(attempt_in_turn, *paths_used)


def _is_final(error: GoStoreError) -> bool:
    """Return whether a client accepts ``error`` as final. After other errors it retries on another node."""
    return error.definite and not isinstance(error, Unavailable)


async def _same(directory_id: str) -> str:
    return directory_id


def written_by(write_id: str, header: Header | None) -> Header | None:
    """Return the metadata of the file version that the write ``write_id`` created, or None if there is none.

    ``header`` is the file's current metadata, which includes its previous versions.
    """
    versions = (header, *header.past) if header is not None else ()
    return next((version for version in versions if version.write_id == write_id), None)


def _mtime(own: VersionedValue) -> int:
    value: Any = own.value
    return int(value["mtime"]) if isinstance(value, dict) and isinstance(value.get("mtime"), int) else 0
