"""An fsspec base class whose ``mv`` puts each file where ``cp`` would put it, and never loses one.

fsspec's own ``mv`` copies and then deletes whatever the source names, including files that it has not copied or that it
has copied over each other. Here, the whole move is planned and checked first, and each file is then renamed atomically.
"""

from __future__ import annotations

import errno
import posixpath
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any, Final

from fsspec.asyn import sync

from gostore.common.errors import NotADirectory, NotFound
from gostore.store.client.file_operations import FileOperations
from gostore.store.client.fsspec_arguments import Pair, Paths, as_sources_and_targets, refuse_replicas
from gostore.store.client.fsspec_batches import collecting_failures
from gostore.store.client.fsspec_literal_paths import LiteralPaths
from gostore.store.client.transfer.bounded_tasks import run_all
from gostore.store.client.transfer.upload import stored_path
from gostore.store.client.tree.partial_failure import skipping_unreadable

IN_FLIGHT: Final = 128
"""The most renames, or checks of paths, at a time. Concurrent renames share requests and commits."""

LISTED_FROM: Final = 16
"""The number of targets in one directory from which a page of its listing is cheaper than a lookup of each."""


class CheckedMove(LiteralPaths):
    """An fsspec file system that moves files by renaming them.

    A subclass implements ``_mv_file`` as the atomic rename of a file or a directory.
    """

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any) -> None:
        """Move files to where :meth:`copy` would put them, and remove the source directories that become empty.

        ``path1`` is a path, a pattern or a list of them; ``path2`` is a path or a list. A target that ends with a slash
        is a directory. An existing target file is replaced. A single directory is moved even without ``recursive``, and
        atomically if its target does not exist.

        Raises ``OSError``, before anything is moved, if a source is missing, if a file would replace a directory or
        another file of the same move, or if a directory would replace a file or move into itself.
        """
        sync(self.loop, self._mv, path1, path2, recursive=recursive, maxdepth=maxdepth, **options)

    async def _mv(
        self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any
    ) -> None:
        refuse_replicas("mv", options)
        path1, path2 = as_sources_and_targets(path1, path2)
        if path1 == path2:
            return
        if isinstance(path1, str) and not await self._is_pattern(path1):
            recursive = True
            source = (await self._info(path1))["name"]
            if isinstance(path2, str) and maxdepth is None:
                (target,) = await self._targets(path1, [source], path2)
                _check_not_into_itself(source, target)
                if not await self._exists(target):
                    await self._mv_file(source, target)
                    return
        pairs, infos = await self._plan_copy(path1, path2, recursive, maxdepth)
        moves = await self._plan_move(path1, path2, pairs, recursive, maxdepth)

        async def describe(source: str) -> None:
            infos[source] = await self._info(source)

        await run_all([source for source in moves if not infos.get(source)], describe, IN_FLIGHT)
        is_directory = {source: infos[source]["type"] == "directory" for source in moves}
        await self._check_move(moves, is_directory)
        folders = [source for source in moves if is_directory[source]]
        await self._make_directories({moves[source]: infos[source].get("mode") for source in folders})
        await self._rename_files([pair for pair in moves.items() if not is_directory[pair[0]] and pair[0] != pair[1]])
        for source in sorted(set(folders).difference(moves.values()), reverse=True):
            await self._change(source, partial(_remove_if_empty, source))

    async def _rename_files(self, pairs: list[Pair]) -> None:
        """Rename files concurrently. No target is another file's source or target, so their order does not matter."""

        async def rename(pair: Pair) -> None:
            with skipping_unreadable(pair[0], skipped):
                await self._mv_file(*pair)

        await self._make_parents([target for _, target in pairs])
        with collecting_failures("move", pairs) as skipped:
            await run_all(pairs, rename, IN_FLIGHT)

    async def _plan_move(
        self, path1: Paths, path2: Paths, pairs: list[Pair], recursive: bool, maxdepth: int | None
    ) -> dict[str, str]:
        """Return the target of each file and directory that is to be moved, given the ``pairs`` of a copy."""
        moves: dict[str, str] = {}
        for source, target in pairs:
            if moves.setdefault(source, target) != target:
                raise OSError(
                    errno.EINVAL, f"cannot move to two targets, {moves[source]} and {target}; use copy", source
                )
        if isinstance(path1, list) and not (recursive and isinstance(path2, str)):
            # A copy takes none of the content of these directories. Inner ones come first, to keep their own targets.
            for source in sorted(moves, reverse=True):
                for path in await self._find(source, maxdepth=maxdepth, withdirs=True):
                    if path not in moves and not recursive:
                        raise IsADirectoryError(errno.EISDIR, "it is a directory; pass recursive=True", source)
                    moves.setdefault(path, posixpath.join(moves[source], path.removeprefix(source).lstrip("/")))
        return moves

    async def _check_move(self, moves: Mapping[str, str], is_directory: Mapping[str, bool]) -> None:
        """Raise ``OSError`` if the moves would lose a file, or could be carried out only in part."""
        files: dict[str, str] = {}
        directories: set[str] = set()
        for source, target in moves.items():
            directories.update(_parents(target))
            if is_directory[source]:
                _check_not_into_itself(source, target)
                directories.add(target)
            elif files.setdefault(target, source) != source:
                reason = f"both {files[target]} and {source} would be moved there; give them different targets"
                raise FileExistsError(errno.EEXIST, reason, target)

        flat: set[str] = set()  # the targets' directories in which no target needs a lookup of its own

        async def check_parent(parent: str) -> None:
            if await _lacks_subdirectories(await self._fs(), parent):
                flat.add(parent)

        async def check_target(target: str) -> None:
            source = files[target]
            if target in directories or (posixpath.dirname(target) not in flat and await self._isdir(target)):
                raise IsADirectoryError(errno.EISDIR, f"the file {source} cannot replace a directory", target)
            if target in moves and target != source:
                reason = f"{source} would replace this target, which is to be moved too; move it first"
                raise FileExistsError(errno.EEXIST, reason, target)

        counts = Counter(map(posixpath.dirname, files))
        await run_all([parent for parent, count in counts.items() if count >= LISTED_FROM], check_parent, IN_FLIGHT)
        await run_all(files, check_target, IN_FLIGHT)
        for directory in sorted(directories):
            if await self._isfile(directory):
                raise NotADirectoryError(errno.ENOTDIR, "it is a file, but the move needs a directory", directory)


async def _lacks_subdirectories(fs: FileOperations, path: str) -> bool:
    """Return whether the first page of a listing proves that there is no directory directly below ``path``."""
    try:
        page = await fs._runner.run(fs._ask("list", stored_path(path)))
    except NotFound, NotADirectory:
        return True
    return page["next_start"] is None and not any(entry["directory"] for entry in page["children"])


async def _remove_if_empty(path: str, fs: FileOperations) -> None:
    header = await fs.header(path)
    if header["directory"] and not await fs.list(path):
        await fs.delete(path, if_match=header["etag"])  # Spare a file that has replaced it meanwhile.


def _parents(path: str) -> Iterator[str]:
    while path := path.rpartition("/")[0]:
        yield path


def _check_not_into_itself(source: str, target: str) -> None:
    if target != source and target.startswith(f"{source.rstrip('/')}/"):
        raise OSError(errno.EINVAL, f"it cannot be moved into itself, to {target}", source)


__all__ = ["CheckedMove"]
