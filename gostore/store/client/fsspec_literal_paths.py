"""An fsspec base class that takes a path literally if such a file exists, and as a glob pattern only otherwise.

fsspec treats every path with ``*``, ``?`` or ``[`` as a pattern, so ``rm("/log[1].csv")`` would delete ``/log1.csv``.
Programs pass names that they got from listings, so a file must be found under its own name. :meth:`glob` always takes a
pattern.
"""

from __future__ import annotations

import os
import stat
from glob import has_magic
from typing import Any

import fsspec
from fsspec.implementations.local import LocalFileSystem, make_path_posix, trailing_sep

from gostore.common.errors import NotSupported, Unavailable
from gostore.common.system.files.local_paths import long_path
from gostore.store.client.fsspec_arguments import (
    Pair,
    Paths,
    as_path,
    as_paths,
    as_sources_and_targets,
    check_distinct_targets,
    pair_up,
)
from gostore.store.client.fsspec_batches import BatchedCalls
from gostore.store.client.transfer.local_files import SkippedEntries
from gostore.store.client.tree.listing import by_relative_path
from gostore.store.client.tree.validated_listing import list_validated

try:
    from fsspec.utils import check_contained, other_paths
except ImportError:
    # No ImportError, whose text fsspec would replace when it opens a URL.
    raise NotSupported(
        f"GoStore needs fsspec 2027.1 or later, but {fsspec.__version__} is installed; run: pip install -U fsspec"
    ) from None

Infos = dict[str, dict[str, Any]]
"""fsspec's description of each path, or an empty one."""


class LiteralPaths(BatchedCalls):
    """An fsspec file system in which an existing path is never expanded as a glob pattern.

    The methods take the same arguments as those of the base class.
    """

    async def _expand_path(
        self,
        path: Any,
        recursive: bool = False,
        maxdepth: int | None = None,
        assume_literal: bool = False,
        withdirs: bool = True,
    ) -> list[str]:
        path = as_paths(path)
        paths = [path] if isinstance(path, str) else path
        literals = paths
        patterns = []
        if not assume_literal:
            literals = [candidate for candidate in paths if await self._names_one(candidate)]
            patterns = sorted({*paths}.difference(literals))
        expanded: dict[str, None] = {}
        for group, literal in ((literals, True), (patterns, False)):
            if group:
                expanded |= dict.fromkeys(
                    await super()._expand_path(group, recursive, maxdepth, assume_literal=literal, withdirs=withdirs)
                )
        if recursive:  # fsspec leaves out a missing path that the caller has named, which would hide its error.
            named = [name for name in self._strip_protocol(patterns) if not has_magic(name) and name not in expanded]
            expanded |= {name: None for name in named if not await self._exists(name)}
        return sorted(expanded)

    async def _glob(self, path: Any, maxdepth: int | None = None, **options: Any) -> Any:
        return await super()._glob(as_path(path), maxdepth, **options)

    async def _names_one(self, path: str) -> bool:
        """Return whether the path contains glob characters but names an existing file or directory."""
        return has_magic(path) and bool(await self._exists(path))

    async def _is_pattern(self, path: str) -> bool:
        return has_magic(path) and not await self._exists(path)

    async def _get(
        self, rpath: Any, lpath: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any
    ) -> None:
        rpath, lpath = as_sources_and_targets(rpath, lpath)
        infos: Infos = {}
        if isinstance(rpath, list) and isinstance(lpath, list):
            sources = self._strip_protocol(rpath)
        elif not (sources := list(infos := await self._sources(rpath, recursive, maxdepth))):
            return
        if isinstance(lpath, str):
            target = make_path_posix(lpath)
            is_pattern = isinstance(rpath, str) and await self._is_pattern(rpath)
            lpath = _other_paths(rpath, sources, target, is_pattern, trailing_sep(target) or os.path.isdir(target))
            check_contained(target, lpath)
        pairs = pair_up(sources, lpath)
        written = [
            (source, os.path.normcase(os.fsdecode(self._local_target(source, local)))) for source, local in pairs
        ]
        await check_distinct_targets(written, self._isdir)
        for source, local in pairs:  # fsspec would create a private directory with the default permissions.
            info = infos.get(source, {})
            if info.get("type") == "directory" and "mode" in info:
                os.makedirs(long_path(local), info["mode"] | stat.S_IRWXU, exist_ok=True)
        await self._get_pairs(pairs, **options)
        await self._check_not_moved(infos)

    async def _copy(
        self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any
    ) -> None:
        pairs, infos = await self._plan_copy(*as_sources_and_targets(path1, path2), recursive, maxdepth)
        directories = {source: info.get("mode") for source, info in infos.items() if info.get("type") == "directory"}
        is_checked = _has_file_ids(infos) and not self._intrans
        if is_checked:  # A file may be deleted meanwhile, and the check reports one that was moved.
            options.setdefault("on_error", "ignore")
        await self._copy_pairs(pairs, directories, **options)
        if is_checked:
            await self._check_not_moved(infos)

    async def _check_not_moved(self, infos: Infos) -> None:
        """Raise ``IncompleteCopy`` if a file of a whole tree has moved within it, as its copy may be another file's."""
        if not _has_file_ids(infos):
            return
        skipped = SkippedEntries()
        paths = {}
        try:
            paths = {info.get("file_id"): path for path, info in (await self._whole_tree(min(infos))).items()}
        except FileNotFoundError, NotADirectoryError, Unavailable:
            skipped.add(min(infos), "it cannot be listed again, so a file that was moved meanwhile may be missing")
        for path, info in infos.items():
            if info.get("file_id") and paths.get(info["file_id"], path) != path:
                skipped.add(path, f"it was moved to {paths[info['file_id']]} meanwhile")
        skipped.raise_failures({})

    async def _plan_copy(
        self, path1: Paths, path2: Paths, recursive: bool, maxdepth: int | None
    ) -> tuple[list[Pair], Infos]:
        """Return each source of a copy with its target by the rules of fsspec, and what is known of the sources."""
        infos: Infos = {}
        if isinstance(path1, list) and isinstance(path2, list):
            sources = self._strip_protocol(path1)
        else:
            sources = list(infos := await self._sources(path1, recursive, maxdepth))
        if isinstance(path2, str):
            path2 = await self._targets(path1, sources, path2) if sources else []
        pairs = pair_up(sources, self._strip_protocol(path2))
        await check_distinct_targets(pairs, self._isdir)
        return pairs, infos

    async def _targets(self, path1: Paths, sources: list[str], path2: str) -> list[str]:
        """Return where ``sources``, the expansion of ``path1``, go if they are copied to ``path2``."""
        if not isinstance(path1, str):
            targets = other_paths(sources, self._strip_protocol(path2), flatten=True)
        elif await self._is_pattern(path1):
            targets = other_paths(sources, self._strip_protocol(path2), exists=len(sources) == 1)
        else:
            # A slash after the source stands for its content. A file has none, and must not become the directory.
            is_content = trailing_sep(path1) and not await self._isfile(path1)
            into = not is_content and (trailing_sep(path2) or await self._isdir(path2))
            targets = other_paths(sources, self._strip_protocol(path2), exists=into)
        return [self._strip_protocol(target) for target in targets]

    async def _put(
        self, lpath: Any, rpath: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any
    ) -> None:
        lpath, rpath = as_sources_and_targets(lpath, rpath)
        source = make_path_posix(lpath) if isinstance(lpath, str) else [make_path_posix(path) for path in lpath]
        if isinstance(source, list) and isinstance(rpath, list):
            sources = source
        elif not (sources := _local_sources(source, recursive, maxdepth)):
            return
        if isinstance(rpath, str):
            into = trailing_sep(rpath) or await self._isdir(rpath)
            is_pattern = isinstance(source, str) and _is_local_pattern(source)
            rpath = _other_paths(source, sources, self._strip_protocol(rpath), is_pattern, into)
        pairs = pair_up(sources, self._strip_protocol(rpath))
        await check_distinct_targets(pairs, _is_local_directory)
        await self._put_pairs(pairs, **options)

    async def _sources(self, path: Paths, recursive: bool, maxdepth: int | None) -> Infos:
        """Return the paths to copy, each with its entry in a listing, if there was one.

        Of a single path or pattern, directories are included only in a recursive copy without a depth limit.
        """
        if not isinstance(path, str):
            return {name: {} for name in await self._expand_path(path, recursive=recursive, maxdepth=maxdepth)}
        if await self._is_pattern(path):
            found = await self._glob(self._strip_protocol(path), maxdepth=maxdepth, detail=True)
            for name, info in list(found.items()) if recursive and maxdepth != 1 else ():
                if info.get("type") == "directory":  # The pattern has used up one level.
                    found |= await self._find(name, maxdepth and maxdepth - 1, withdirs=True, detail=True)
        elif recursive and maxdepth is None and await self._isdir(path):
            found = await self._whole_tree(self._strip_protocol(path))
        elif recursive:
            found = await self._find(path, maxdepth, withdirs=True, detail=True)
        else:
            return {} if await self._isdir(path) else {self._strip_protocol(path): {}}
        if not found:
            raise FileNotFoundError(path)
        is_whole = recursive and maxdepth is None
        return {name: found[name] for name in sorted(found) if is_whole or found[name].get("type") != "directory"}

    async def _whole_tree(self, top: str) -> Infos:
        """Return the type, ID and permissions of each path of a tree. Unlike ``find``, it misses no moved file."""
        fs = await self._fs()
        found = {top: await self._info(top)}
        listing = await fs._runner.run(list_validated(fs, top))
        if listing.doubt:
            raise Unavailable(f"{top} was not copied, because {listing.doubt}")
        for relative, entry in by_relative_path(listing.folders, top).items():
            kind = "directory" if entry.kind == "dir" else "file"
            found[f"{top.rstrip('/')}/{relative}"] = {"type": kind, "file_id": entry.file_id, **entry.attributes()}
        return found


def _has_file_ids(infos: Infos) -> bool:
    return any("file_id" in info for info in infos.values())


def _is_local_pattern(path: str) -> bool:
    return has_magic(path) and not os.path.exists(path)


async def _is_local_directory(path: str) -> bool:
    return os.path.isdir(path)


def _local_sources(given: Paths, recursive: bool, maxdepth: int | None) -> list[str]:
    """Return the local paths to upload, by the rules of :meth:`LiteralPaths._sources`."""
    found: dict[str, None] = {}
    for path in [given] if isinstance(given, str) else given:
        is_literal = not _is_local_pattern(path)
        found |= dict.fromkeys(LocalFileSystem().expand_path([path], recursive, maxdepth, assume_literal=is_literal))
    has_directories = isinstance(given, list) or (recursive and maxdepth is None)
    return [path for path in sorted(found) if has_directories or not os.path.isdir(path)]


def _other_paths(given: Paths, sources: list[str], target: str, is_pattern: bool, into: bool) -> list[str]:
    """Return the targets of a download or upload. ``sources`` is the expansion of ``given``, and ``into`` says whether
    ``target`` denotes a directory.
    """
    if not isinstance(given, str):
        return list(other_paths(sources, target, flatten=True))
    return list(
        other_paths(sources, target, exists=len(sources) == 1 if is_pattern else into and not trailing_sep(given))
    )


__all__ = ["LiteralPaths"]
