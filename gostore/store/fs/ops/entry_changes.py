"""Runs a move, copy, deletion or update for a client's request, so that it takes effect at most once.

The first attempt commits under the request's IDs. A repeat, perhaps at another node, does not run the change. It ends
all attempts (:meth:`.Transactions.end`), and so learns whether one has committed. If so, it reads the result from the
state at that commit. If not, the client sends the change again with a new ID.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from gostore.common.errors import Conflict, NotADirectory, NotFound, ended_request, lost_result
from gostore.store.fs import path as paths
from gostore.store.fs.header import Header
from gostore.store.fs.namespace.removal import count_key
from gostore.store.fs.namespace.sharding import ENTRIES, INTENTS, entry_key
from gostore.store.fs.namespace.transactions import ClientRequest
from gostore.store.fs.namespace.tree import Tree

_CHANGED_SINCE: Final = (NotFound, NotADirectory, Conflict)
"""The errors of a read whose directory has moved since the commit, or whose snapshot is no longer kept."""


class EntryChange:
    """One attempt at a change of the directory entry at ``path``. ``request`` is None for a call without an ID."""

    def __init__(self, tree: Tree, path: str, request: list[Any] | None, repeated: bool) -> None:
        self._tree = tree
        self._names = tree.parts(path)
        self._what = ""
        self.request = None if request is None else ClientRequest.from_wire(request, repeated)
        if self.request is not None:
            self.request.log = tree.transactions.logs.deciding(self.request.client, self._names[:-1])

    async def run(
        self, what: str, change: Callable[..., Awaitable[Header]], *, names_files: bool = False
    ) -> Mapping[str, object]:
        """Return the reply to a change whose result is the entry's new header. ``change`` gets the ``request``.

        With ``names_files``, the reply also has the request's ``file_ids``, unless an earlier attempt has committed.
        """
        if await self.has_committed(what):
            return self.reply((await self.committed_header()).to_wire())
        header = (await change(request=self.request)).to_wire()
        return self.reply({**header, "file_ids": self.request.file_ids} if names_files and self.request else header)

    async def has_committed(self, what: str) -> bool:
        """Return False for a first attempt. For a repeat, return True, or raise the error that asks for a new ID."""
        if self.request is None or not self.request.repeated:
            return False
        self._what = f"{what} at {paths.join(self._names)}"
        await self._tree.ready()
        if not await self._tree.transactions.end(self.request):
            raise ended_request(self._what)
        return True

    def reply(self, result: Mapping[str, object]) -> Mapping[str, object]:
        """Add the hint ``log`` to a result, if another shard would decide the client's next request more cheaply."""
        better = None if self.request is None else self.request.better
        return result if better is None else {**result, "log": better}

    async def committed_header(self, path: str = "", *, before: bool = False) -> Header:
        """Return the header that the committed change has written, or with ``before`` the one that it has replaced.

        ``path`` chooses another entry of a batch than the first.
        """
        assert self.request is not None, "only a repeat reads an earlier result"
        log, index = self.request.log, self.request.committed
        names = self._tree.parts(path) if path else self._names
        with suppress(*_CHANGED_SINCE):
            key = entry_key(await self._tree.directory(names[:-1]), names[-1])
            stored = await self._tree.kv.get(ENTRIES, key, snapshot={log: index})
            # The commit's index in another shard is unknown, and the path may lead to another directory by now.
            if (stored.shard, stored.version) == (log, index):
                if before:
                    stored = await self._tree.kv.get(ENTRIES, key, snapshot={log: index - 1})
                return Header.from_value(paths.join(names), stored.value)
        raise lost_result(self._what)

    async def count_removed(self) -> int:
        """Return the number of entries that the committed step of a recursive deletion has removed, or at least 1."""
        assert self.request is not None, "only a repeat reads an earlier result"
        key = count_key(self._tree, self.request)
        with suppress(Conflict):  # The key has been reused, and the snapshot is no longer kept.
            for snapshot in (None, {self.request.log: self.request.committed}):
                match (await self._tree.kv.get(INTENTS, key, snapshot=snapshot)).value:
                    case [self.request.write_id, int(entries)]:
                        return entries
        return 1


async def header_of_new_directory(tree: Tree, path: str) -> Header:
    """Return the header of a directory that an earlier attempt of the present request has created."""
    with suppress(*_CHANGED_SINCE):
        header = await tree.find(path)
        if header.is_directory:
            return header
    raise lost_result(f"the creation of {path}")
