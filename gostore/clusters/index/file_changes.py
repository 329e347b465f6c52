"""Finds the latest change of a file in the pages of the inventories. A graph's view collects no such events.

A shard lists its changes in the order of its log. Nothing but modification times orders the changes of different shards
between two polls. These times contain the skew of the writer's clock, so they are used only while no clock is skewed.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from gostore.clusters.index.contents import FileTree, Identity, chunks_of, identity_of
from gostore.clusters.index.records import FileChange
from gostore.common.hlc import stamp_wall_ms


class _Difference(NamedTuple):
    """A changed entry with its former path. Changes with the same ``sequence`` are listed in their order."""

    key: str
    path: str
    old: Identity
    new: Identity
    sequence: int | str


class FileChanges:
    """Compares each poll's pages with the tree, and then names the latest change."""

    def __init__(self) -> None:
        self._found: list[_Difference] = []
        self._earlier: list[_Difference] = []  # The two shards of a rename may report it at different polls.
        self._read_s = 0.0

    def compare(self, tree: FileTree, shard: int, rows: Mapping[str, Any], *, is_ordered: bool) -> None:
        """Note how the rows of a shard differ from the tree, before they are put into it."""
        for key, outline in rows.items():
            old = tree.identity(key)
            new = identity_of(outline)
            # A new number of copies gives a file other chunks, and leaves its time.
            if old != new or (key in tree.files and tree.files[key].chunks != chunks_of(outline)):
                self._found.append(_Difference(key, tree.path_of(key), old, new, shard if is_ordered else key))

    def conclude(self, tree: FileTree, snapshot: Mapping[str, Any], *, trusts_clocks: bool) -> FileChange | None:
        """Return the latest of the changes that were noted since the last call, or None."""
        found, self._found = self._found, []
        both = [*self._earlier, *found]
        sources = {one.old: one.path for one in both if one.new is None}
        targets = {one.new: one.key for one in both if one.new is not None}
        since_s = self._read_s
        until_s = self._read_s = snapshot["time_s"]
        self._earlier = found
        changes = {}
        paths = set()
        for one in found:
            identity = one.new or one.old
            change = FileChange(one.path, "deleted", since_s, until_s)
            if one.old == one.new:
                change = change._replace(verb="updated")
            elif identity in sources and identity in targets:
                change = change._replace(path=tree.path_of(targets[identity]), verb="renamed", source=sources[identity])
            elif isinstance(one.new, str):  # A new directory has no copies to show.
                continue
            elif one.new is not None:
                change = change._replace(path=tree.path_of(one.key), verb="overwritten" if one.old else "written")
                if trusts_clocks:
                    time_s = (stamp_wall_ms(one.new) - snapshot["started_ms"]) / 1000
                    time_s = min(max(time_s, since_s), until_s)
                    change = change._replace(since_s=time_s, until_s=time_s)
            if change.path.startswith("/"):  # Otherwise its directory is unknown, or was deleted.
                changes[one.sequence] = change
                paths.add(change.path)
        latest = max(reversed(changes.values()), key=lambda change: change.until_s, default=None)
        return latest and latest._replace(others=len(paths) - 1)
