"""One-way synchronization between a local directory and a directory in the cluster, copying only what differs.

A file counts as unchanged if its size, permissions and checksum match. No timestamp can spare the reading of the local
file: archives give different contents the same time, a move, even of a directory above the file, brings another
content to its path without a write, and a write through a memory map may change neither ``mtime`` nor ``ctime``.

Nothing is deleted because its counterpart could not be read: a directory without read permission, or on a failing disk,
is not treated as empty. A download deletes last, and only if it has read every file of a validated listing, because
the local file may be the earlier copy of one that was moved.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
from collections.abc import Iterable, Mapping
from contextlib import aclosing, nullcontext, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING

from gostore.common.errors import BadRequest, NotFound, Unavailable
from gostore.common.system.files.local_metadata import has_permissions, read_link
from gostore.common.system.files.local_paths import extended_path
from gostore.store.api.results.files import FileAttributes, SyncReport
from gostore.store.client.caller_thread import run_source
from gostore.store.client.transfer.batch_read import Known, read_each
from gostore.store.client.transfer.batch_write import SMALL_SIZE_BYTES
from gostore.store.client.transfer.bounded_tasks import check_in_flight
from gostore.store.client.transfer.local_files import (
    SPECIAL_FILE,
    Entry,
    Local,
    SkippedEntries,
    local_path,
    may_write_cluster_data,
    remove,
    scan,
    temporarily_writable,
)
from gostore.store.client.tree import saved_attributes
from gostore.store.client.tree.copy import (
    Progress,
    TreeDownload,
    finish_folders,
    log,
    make_directories,
    make_folder,
    make_top_directory,
    store_files,
)
from gostore.store.client.tree.listing import ListedEntry, by_relative_path, list_tree
from gostore.store.client.tree.local_scans import report_moved, scan_validated
from gostore.store.client.tree.name_collisions import (
    collision_key,
    find_unstorable_names,
    match_stored_spelling,
    why_no_links,
)
from gostore.store.client.tree.partial_failure import MultiStepCall
from gostore.store.client.tree.passes import GONE, TreePasses

if TYPE_CHECKING:
    from gostore.store.client.file_operations import FileOperations


@dataclass(slots=True)
class SyncPlan:
    """The steps of a synchronization, as relative paths: delete ``drop``, create ``folders``, then copy ``copy``.

    ``blocked``: paths at which the target has an entry of another kind that cannot be replaced, because deleting is not
    allowed or something could not be read. ``same``: the number of unchanged files.
    """

    drop: dict[str, None] = field(default_factory=dict)
    folders: list[str] = field(default_factory=list)
    copy: list[str] = field(default_factory=list)
    blocked: dict[str, None] = field(default_factory=dict)
    same: int = 0

    def to_figures(self) -> SyncReport:
        return {"copied": len(self.copy), "deleted": len(self.drop), "same": self.same}


async def _check_nothing_hidden(fs: FileOperations) -> None:
    """Raise ``Unavailable`` if the replication policy may hide entries from a listing."""
    if doubt := await fs._ask("doubt"):
        raise Unavailable(f"nothing was copied or deleted: {doubt}, or sync without deleting")


def _checksum(local: Entry) -> bytes:
    with open(local.local, "rb", buffering=0) as opened:
        if local.status.st_size <= SMALL_SIZE_BYTES:
            return hashlib.sha256(opened.read()).digest()  # Twice as fast for a small file.
        return hashlib.file_digest(opened, "sha256").digest()


def _same(local: Entry, entry: ListedEntry) -> bool:
    """Return whether a local file, link or directory equals its counterpart in the cluster, and needs no copy."""
    status = local.status
    if local.kind == "dir":
        return has_permissions(status, entry.mode) and entry.modified_ns == status.st_mtime_ns
    try:
        if local.kind == "link":
            return hashlib.sha256(read_link(local.local)).digest() == entry.checksum
        if status.st_size != entry.size or not (entry.mode is None or has_permissions(status, entry.mode)):
            return False
        return _checksum(local) == entry.checksum
    except OSError:  # The attempt to copy it will report the error.
        return False


def _readable(local: Entry) -> bool:
    if local.kind != "file":
        return True
    try:
        with open(local.local, "rb"):
            return True
    except OSError:
        return False


def plan(
    here: Mapping[str, Entry],
    there: Mapping[str, ListedEntry],
    *,
    upload: bool,
    delete: bool,
    unread: Iterable[str] = (),
) -> SyncPlan:
    """Compare the local tree ``here`` with the cluster's tree ``there``, and return the steps that synchronize them.

    ``upload``: change the cluster instead of the local directory. ``unread``: local paths whose content is unknown.
    Nothing at or below them is deleted, nor is a local directory that contains one of them. This reads files, so it
    must not run on the thread that renews the client's leases.
    """
    steps = SyncPlan()
    source: Mapping[str, Entry | ListedEntry] = here if upload else there
    target: Mapping[str, Entry | ListedEntry] = there if upload else here
    unreadable = dict.fromkeys(unread)
    ancestors = {path[:end]: None for path in unreadable for end, character in enumerate(path) if character == "/"}

    def known_whole(path: str) -> bool:
        """Return whether deleting this path is safe in a synchronization: the local scan read all that it affects."""
        return not (
            "" in unreadable or path in unreadable or _below(path, unreadable) or (path in ancestors and not upload)
        )

    for path, entry in source.items():
        kind = entry.kind
        existing = target.get(path)
        if _below(path, steps.blocked):
            continue
        if existing is not None and existing.kind != kind:
            if not (delete and known_whole(path) and (not upload or _readable(here[path]))):
                steps.blocked[path] = None
                continue
            steps.drop[path] = None
        elif existing is not None and _same(here[path], there[path]):
            steps.same += kind != "dir"
            continue
        (steps.folders if kind == "dir" else steps.copy).append(path)
    if delete:
        for path in target:
            if path in source or _below(path, steps.drop) or _below(path, steps.blocked):
                continue
            if known_whole(path):
                steps.drop[path] = None
    return steps


def _below(path: str, some: Mapping[str, None]) -> bool:
    """Return whether one of the path's ancestor directories is in ``some``."""
    return bool(some) and any(path[:end] in some for end, character in enumerate(path) if character == "/")


def _unstorable(source: bytes, here: Mapping[str, Entry], there: Mapping[str, ListedEntry]) -> dict[str, str]:
    """Return the cluster paths that may be missing locally only because the disk cannot store them.

    Each path maps to the reason: the name is not allowed or collides with another, or the disk has no links.
    """
    missing = [relative for relative in there if relative not in here]
    if not missing:
        return {}
    impossible = find_unstorable_names(source, [*(relative for relative in there if relative in here), *missing])
    reasons = {collision_key(relative): why for relative, why in impossible.items()}
    hidden = {relative: reasons[key] for relative in missing if (key := collision_key(relative)) in reasons}
    links = [relative for relative in missing if there[relative].kind == "link"]
    return dict.fromkeys(links, why) | hidden if links and (why := why_no_links(source)) else hidden


async def upload(
    fs: FileOperations, source: Local, path: str, *, delete: bool, dry_run: bool, in_flight: int, progress: Progress,
    attributes: bool,
) -> SyncReport:  # fmt: skip
    """Make a directory in the cluster equal to a local directory. See :meth:`FileOperations.sync_up`."""
    root = extended_path(os.fsencode(source))
    if not os.path.isdir(root):
        raise BadRequest(f"{os.fsdecode(source)!r} is not a directory")
    skipped = SkippedEntries(log.warning)
    listing = asyncio.ensure_future(list_tree(fs, path))
    try:
        scanned = await scan_validated(root, skipped)
        there = by_relative_path((await listing).folders, path)
    except NotFound:
        there = {}
    finally:
        listing.cancel()
    here = match_stored_spelling(scanned, there)
    saved = saved_attributes.take(here, there, is_wanted=attributes)
    hidden = _unstorable(root, here, there) if delete else {}
    for relative, why in hidden.items():
        skipped.add(f"{path.rstrip('/')}/{relative}", f"not deleted: {why}")
    todo = await run_source(partial(plan, here, there, upload=True, delete=delete, unread=[*skipped.unread, *hidden]))
    for relative in todo.blocked:
        skipped.add(here[relative].local, "the cluster has an entry of another kind with this name")
    base = path.rstrip("/")

    counts = todo.to_figures()
    if not dry_run:
        check_in_flight(in_flight)  # before anything is deleted
        await make_top_directory(fs, source, path)
        with MultiStepCall(f"the upload to {path}"):
            for relative in todo.drop:
                with suppress(*GONE):
                    await fs.delete(f"{base}/{relative}", recursive=True)
            folders = [here[relative] for relative in todo.folders]
            await make_directories(fs, base, folders, skipped, in_flight=in_flight)
            others = [here[relative] for relative in todo.copy]
            stored = await store_files(fs, base, others, saved, skipped, in_flight=in_flight, progress=progress)
            counts["copied"] = stored.files + stored.links
            await report_moved(root, stored.replaced, skipped)
            await saved_attributes.restore(fs, base, saved, here.keys() - todo.blocked.keys(), skipped, in_flight)
    return skipped.conclude(counts, dry_run=dry_run)


def _exclude_unwritable(
    root: bytes, path: str, here: dict[str, Entry], there: dict[str, ListedEntry], skipped: SkippedEntries
) -> None:
    """Remove the entries that a download must not replace, or whose names the disk cannot store, from both trees."""
    for relative in skipped.kept:
        if relative in there and relative not in skipped.unread:  # Only a cluster's directory is also unread.
            skipped.add(f"{path.rstrip('/')}/{relative}", f"the local entry of this name is in the way: {SPECIAL_FILE}")
    for tree in (here, there):
        for relative in [relative for relative in tree if relative in skipped.kept or _below(relative, skipped.kept)]:
            del tree[relative]
    for relative, why in find_unstorable_names(root, sorted(there, key=lambda relative: relative not in here)).items():
        skipped.add(f"{path.rstrip('/')}/{relative}", why)
        for hidden in [other for other in there if other == relative or other.startswith(f"{relative}/")]:
            del there[hidden]


def _make_folders(root: bytes, there: Mapping[str, ListedEntry], todo: SyncPlan, skipped: SkippedEntries) -> None:
    """Create the local directories of a plan. One that fails is blocked, so that nothing is written below it."""
    for relative in todo.folders:
        if _below(relative, todo.blocked):
            continue
        if not make_folder(local_path(root, relative), there[relative].attributes(), skipped, top=False, whole=True):
            todo.blocked[relative] = None


def _folders_to_finish(
    root: bytes, there: Mapping[str, ListedEntry], todo: SyncPlan
) -> list[tuple[bytes, FileAttributes]]:
    """Return all local directories with their metadata. Replacing an entry changes the time of an unchanged one too."""
    return [
        (local_path(root, relative), entry.attributes())
        for relative, entry in there.items()
        if entry.kind == "dir" and relative not in todo.blocked and not _below(relative, todo.blocked)
    ]


async def download(
    fs: FileOperations, path: str, target: Local, *, delete: bool, dry_run: bool, in_flight: int, progress: Progress,
    attributes: bool,
) -> SyncReport:  # fmt: skip
    """Make a local directory equal to a directory in the cluster. See :meth:`FileOperations.sync_down`."""
    skipped = SkippedEntries(log.warning)
    transfer = TreeDownload(fs, TreePasses(fs, path, skipped), skipped, in_flight, progress)
    root = extended_path(os.fsencode(target))
    counts = SyncReport(copied=0, deleted=0, same=0)
    top: FileAttributes = {}
    if delete:
        await _check_nothing_hidden(fs)
    async with aclosing(transfer.passes.listings()) as listings:
        async for listed in listings:
            if delete:
                with MultiStepCall(f"the download of {path}") if not transfer.passes.is_first else nullcontext():
                    await _check_nothing_hidden(fs)
            there = by_relative_path(listed, path)
            before = saved_attributes.load(root, there) if attributes else {}
            todo = await _plan_download(root, path, there, skipped, delete=delete and transfer.passes.is_validated)
            if transfer.passes.is_first:
                saved_attributes.report_omitted_versions(there.values())
                if dry_run:
                    counts = todo.to_figures()
                    continue
                counts["same"] = todo.same
                check_in_flight(in_flight)  # before anything is deleted
                may_write_cluster_data(root)
                top = {} if os.path.exists(root) else await fs.header(path)  # An existing directory keeps its own.
                make_folder(root, top, skipped, top=True, whole=True)
            with MultiStepCall(f"the download of {path}"), temporarily_writable() as unlock:
                for relative in sorted({*todo.drop, *todo.folders, *todo.copy}):
                    unlock(os.path.dirname(local_path(root, relative)))
                counts["deleted"] += await _carry_out(transfer, todo, path, root, there)
                counts["copied"] = len(transfer.sizes)
                if attributes:
                    unlock(root)
                    await saved_attributes.save(fs, path.rstrip("/"), root, there, before, skipped, in_flight)
            finish_folders([(root, top), *_folders_to_finish(root, there, todo)], skipped)
    return skipped.conclude(counts, dry_run=dry_run)


async def _plan_download(
    root: bytes, path: str, there: dict[str, ListedEntry], skipped: SkippedEntries, *, delete: bool
) -> SyncPlan:
    """Compare the local directory with ``there``, which loses the entries that the directory cannot take."""
    here = match_stored_spelling(scan(root, skipped) if os.path.isdir(root) else (), there)
    saved_attributes.take(here, there, is_wanted=False)  # A sync does not delete these files.
    _exclude_unwritable(root, path, here, there, skipped)
    todo = await run_source(partial(plan, here, there, upload=False, delete=delete, unread=skipped.unread))
    for relative in todo.blocked:
        skipped.add(here[relative].local, "the cluster has an entry of another kind with this name")
    return todo


async def _carry_out(
    transfer: TreeDownload, todo: SyncPlan, path: str, root: bytes, there: Mapping[str, ListedEntry]
) -> int:
    """Perform the steps of one pass of a download, and return the number of local entries that it has deleted."""
    base = path.rstrip("/")
    skipped = transfer.skipped

    async def fetch(relative: str, known: Known) -> None:
        local = local_path(root, relative)
        await transfer.fetch(f"{base}/{relative}", local, there[relative], known, replaces=relative in todo.drop)

    def remove_each(paths: list[str]) -> int:
        removed = 0
        for relative in paths:
            try:
                remove(local_path(root, relative))
                removed += 1
            except OSError as error:
                skipped.add(local_path(root, relative), f"it cannot be deleted: {error.strerror}")
        return removed

    # An entry in the place of a file is deleted once its replacement has been downloaded.
    replaced = [relative for relative in todo.drop if relative in there and there[relative].kind != "dir"]
    deleted = len(replaced) + remove_each([name for name in todo.drop if name in there and there[name].kind == "dir"])
    _make_folders(root, there, todo, skipped)
    files = [name for name in todo.copy if not (_below(name, todo.blocked) or transfer.passes.has_failed(there[name]))]
    await read_each(transfer.fs, files, lambda name: (f"{base}/{name}", there[name].size), fetch, transfer.in_flight)
    if transfer.passes.has_read_all:
        deleted += remove_each([relative for relative in todo.drop if relative not in there])
    return deleted
