"""Removal of files and directories, including recursive removal in batched transactions.

A recursive removal traverses the tree depth-first in bounded pages, and removes children before their parents. A
directory is added to the next transaction as soon as that transaction covers all its remaining entries, so one
transaction can remove many nested or sibling directories. The removal is not atomic, but every intermediate state is a
consistent tree. An entry created concurrently is either removed too or causes a conflict, after which the traversal
restarts at the top with smaller transactions. The removal gives up after a bounded number of rounds without progress.

A directory that is concurrently moved out of the tree must keep its contents, even though none of its entries has
changed. Each transaction therefore checks that no directory was renamed since the traversal began
(:data:`gostore.store.fs.namespace.lookup.MOVED`). A transaction that removes the top directory needs no such check,
because it reads all links from there to everything that it removes.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Final

from gostore.common import retry_hints
from gostore.common.errors import BadRequest, Conflict, NotEmpty, TooLarge
from gostore.store.api.keyvalue import Page, PointRead, Read, Write
from gostore.store.fs import path as paths
from gostore.store.fs.attributes import ALWAYS, Condition
from gostore.store.fs.cluster_interfaces import gather_bounded
from gostore.store.fs.gc_pause import credit_for
from gostore.store.fs.header import WITHOUT_DATA, Header, check
from gostore.store.fs.namespace.lookup import MOVED
from gostore.store.fs.namespace.sharding import ENTRIES, INTENTS, entry_key, own_key
from gostore.store.fs.namespace.transactions import CONFLICT_RETRIES_MAX, ClientRequest

if TYPE_CHECKING:
    from gostore.store.fs.namespace.tree import Tree

REMOVE_PAGE: Final = 128
"""Target number of entries per transaction of a recursive removal; one further page of files may be added.

At four operations per directory and two per file, a transaction stays below db's limit.
"""

LOOKED_AT_ONCE: Final = 8
"""Number of sibling directories that a recursive removal reads concurrently.

A higher value is faster if latency is high. A lower value saves memory: each takes one page per level of the tree.
"""

REMOVED: Final = "/entries removed"
"""The end of the keys, in the intents container, under which the steps of clients' removals store their counts.

A client that repeats a step reads its count from the state at its commit. The keys are reused, so none accumulate.
"""


def count_key(tree: Tree, request: ClientRequest) -> str:
    """Return one of 16 keys in the request's shard, so that concurrent removals seldom wait for each other's locks."""
    return tree.transactions.logs.key_in(request.log, request.write_id[0] + REMOVED)


@dataclass(slots=True)
class RemovalProgress:
    """The progress of a removal: the number of ``entries`` removed, and the collector's ``credit`` for their chunks.

    It ``is_partial`` if it was one step of several.
    """

    entries: int = 0
    credit: int = 0
    is_partial: bool = False

    def count(self, credit: int = 0) -> None:
        self.entries += 1
        self.credit += credit


@dataclass(frozen=True, slots=True)
class _Link:
    """A directory to be removed: its parent and name, its ID, and the db version of its entry in the parent."""

    parent_id: str
    name: str
    id: str
    path: str
    version: int

    @property
    def key(self) -> str:
        return entry_key(self.parent_id, self.name)


async def remove(
    tree: Tree,
    path: str,
    *,
    recursive: bool = False,
    removed: RemovalProgress | None = None,
    condition: Condition = ALWAYS,
    request: ClientRequest | None = None,
) -> RemovalProgress:
    """Remove a file or directory, and return how much was removed.

    Raises ``NotFound``, ``NotEmpty`` (nothing was removed), or ``BadRequest`` for the root. If a recursive removal
    fails midway, ``removed`` records its partial progress, and calling it again continues the removal. A client's
    ``request`` stands for one commit, so it performs only one step of a recursive removal.
    """
    names = tree.parts(path)
    if not names:
        raise BadRequest("the root cannot be deleted; delete its contents instead")
    await tree.ready()
    removed = RemovalProgress() if removed is None else removed
    moves = 0

    async def attempt() -> _Link | None:
        """Remove a file or empty directory.

        For a recursive removal, only look up the directory and return its ID and its place in its parent.
        """
        nonlocal moves
        moves = tree.lookup.moves
        target = await tree.entry(names)
        header = target.header
        assert header is not None, "entry() raises"
        check(condition, header.path, header)
        if not header.is_directory:
            key = entry_key(target.directory_id, names[-1])
            reads = [PointRead(ENTRIES, key, target.version)]
            await tree.transactions.commit_entry(key, reads, [Write("delete", ENTRIES, key)], request)
            removed.count(credit_for(header.referenced()))
            return None
        link = _Link(target.directory_id, names[-1], header.directory_id, header.path, target.version)
        if recursive:
            return link
        page = await tree.kv.scan(ENTRIES, own_key(link.id), limit=2)
        if any(entry.key != own_key(link.id) for entry in page.entries):
            raise NotEmpty(f"{link.path} is not empty; delete it recursively, or delete its contents first")
        batch = _Batch()
        batch.add(_ScannedPage(link, (), (), page.ranges, whole=True))
        await batch.commit(tree, link, removed, request)
        return None

    top = await tree.retry_change(attempt, names)
    if top is not None:
        removed.is_partial = not await _remove_tree(tree, top, moves, removed, request)
    return removed


@dataclass(slots=True)
class _ScannedPage:
    """The first page of a directory's entries, as scanned by a recursive removal.

    ``below`` holds its subdirectories. ``whole`` means that there is no further page. ``entered`` means that the
    removal of its subdirectories has started.
    """

    link: _Link
    below: tuple[_Link, ...]
    files: tuple[tuple[PointRead, int], ...]
    """The read that validates each file in the page, paired with the collector's credit for its chunks."""
    ranges: tuple[Read, ...]
    whole: bool
    entered: bool = False


@dataclass(slots=True)
class _Batch:
    """The reads and writes of one removal transaction.

    ``directories`` maps the db key of each removed directory's entry in its parent to that directory.
    """

    reads: list[Read] = field(default_factory=list)
    writes: list[Write] = field(default_factory=list)
    directories: dict[str, _Link] = field(default_factory=dict)
    removed: RemovalProgress = field(default_factory=RemovalProgress)

    def add(self, seen: _ScannedPage) -> None:
        """Add the files in a page of directory entries to this removal transaction, and the directory itself if it has
        no further page.

        The page's subdirectories must already be in the transaction.
        """
        for read, credit in seen.files:
            self.reads.append(read)
            self.writes.append(Write("delete", ENTRIES, read.key))
            self.removed.count(credit)
        if seen.whole:
            link = seen.link
            self.reads += [PointRead(ENTRIES, link.key, link.version), *seen.ranges]
            self.writes += [Write("delete", ENTRIES, own_key(link.id)), Write("delete", ENTRIES, link.key)]
            self.directories[link.key] = link
            self.removed.count()

    async def commit(self, tree: Tree, top: _Link, removed: RemovalProgress, request: ClientRequest | None) -> None:
        """Commit this transaction of file and directory removals, and add its counts to ``removed``.

        Raises ``Conflict`` if it had no effect.
        """
        if request is not None and self.removed.entries > 1:
            self.writes.append(
                Write("set", INTENTS, count_key(tree, request), [request.write_id, self.removed.entries])
            )
        await tree.transactions.commit_entry(top.key, self.reads, self.writes, request)
        for link in self.directories.values():
            tree.lookup.removed(link.parent_id, link.name, link.id)
        removed.entries += self.removed.entries
        removed.credit += self.removed.credit


async def _remove_tree(
    tree: Tree, top: _Link, moves: int, removed: RemovalProgress, request: ClientRequest | None
) -> bool:
    """Remove the directory ``top`` recursively, unless it is removed or moved concurrently. Return whether it is gone.

    ``moves`` is the version of the counter of directory renames from before ``top`` was looked up. If it is stale, the
    first round conflicts.
    """
    batch_size = REMOVE_PAGE
    conflicts = 0
    while True:
        walk = _Walk(tree, top, removed, batch_size, moves, request)
        before = removed.entries
        try:
            return await walk.run()
        except (Conflict, TooLarge) as error:
            if retry_hints.ENDED in error.details:
                raise
            # Any directory rename aborts a round. Even with frequent renames, each round still makes progress.
            conflicts = conflicts + 1 if removed.entries == before else 1
            if conflicts > CONFLICT_RETRIES_MAX or (isinstance(error, TooLarge) and walk.most == 1):
                raise type(error)(f"{top.path}: only a part of it was removed ({error.message}); try again") from error
            batch_size = max(walk.most // 2, 1)
        await tree.transactions.back_off(conflicts)
        moves = await tree.lookup.learn_moves()
        entry = await tree.kv.get(ENTRIES, top.key)
        if not entry.found or Header.from_value(top.path, entry.value).directory_id != top.id:
            return True
        top = replace(top, version=entry.version)


@dataclass(slots=True)
class _Walk:
    """One depth-first pass that removes a directory tree in batched transactions.

    ``most`` is the target number of entries per transaction, which grows while there are no conflicts. ``moves`` is the
    version of the counter of directory renames (:data:`gostore.store.fs.namespace.lookup.MOVED`) from before the
    tree was read.
    """

    tree: Tree
    top: _Link
    removed: RemovalProgress
    most: int
    moves: int
    request: ClientRequest | None
    batch: _Batch = field(default_factory=_Batch)

    async def run(self) -> bool:
        """Traverse the directory tree and commit the removals, or only the first for a request. Return whether all are.

        The stack holds at most one page of entries per level.
        """
        stack: list[_Link | _ScannedPage] = [self.top]
        while stack:
            item = stack.pop()
            if isinstance(item, _Link):
                siblings = [item]
                while len(siblings) < LOOKED_AT_ONCE and stack and isinstance(link := stack[-1], _Link):
                    siblings.append(link)
                    stack.pop()
                stack += reversed(await gather_bounded([partial(self._look, link) for link in siblings]))
                continue
            remaining = [link for link in item.below if link.key not in self.batch.directories]
            if remaining:
                # If the directory was entered before, its page is partly stale, so scan it again.
                stack += [item.link] if item.entered else [item, *remaining]
                item.entered = True
                continue
            self.batch.add(item)
            if not item.whole:
                stack.append(item.link)
            if not item.whole or not stack or self.batch.removed.entries >= self.most:
                if self.top.key not in self.batch.directories:
                    self.batch.reads.append(PointRead(INTENTS, MOVED, self.moves))
                await self.batch.commit(self.tree, self.top, self.removed, self.request)
                if self.request is not None:
                    return not stack
                self.batch = _Batch()
                self.most = min(2 * self.most, REMOVE_PAGE)
        return True

    async def _look(self, link: _Link) -> _ScannedPage:
        """Scan the first page of a directory and split it into files and subdirectories.

        Raises ``Conflict`` if the directory no longer exists.
        """
        page = await self._first_page(link)
        if not page.entries:
            raise Conflict(f"{link.path} was removed meanwhile")
        prefix = own_key(link.id)
        below: list[_Link] = []
        files: list[tuple[PointRead, int]] = []
        for entry in page.entries:
            name = entry.key[len(prefix) :]
            if not name:
                continue
            header = Header.from_value(paths.child(link.path, name), entry.value, projected=True)
            if header.is_directory:
                below.append(_Link(link.id, name, header.directory_id, header.path, entry.version))
            else:
                files.append((PointRead(ENTRIES, entry.key, entry.version), credit_for(header.referenced())))
        return _ScannedPage(link, tuple(below), tuple(files), page.ranges, page.next_start is None)

    async def _first_page(self, link: _Link) -> Page:
        """Read the first page of a directory from db, halving the page size while it is too large for a message."""
        limit = max(self.most, 2)  # the directory's own object and one more
        while True:
            try:
                return await self.tree.kv.scan(ENTRIES, own_key(link.id), limit=limit, projection=WITHOUT_DATA)
            except TooLarge:
                if limit == 2:
                    raise
                limit = max(limit // 2, 2)
