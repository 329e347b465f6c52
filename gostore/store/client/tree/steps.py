"""Deletes, copies and updates directory trees in steps.

Each step is one commit with a request id, so that it can fail over. A node answers a step with the key ``remaining`` if
more are needed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import aclosing, suppress
from typing import TYPE_CHECKING, Any, Final, NotRequired, TypedDict, cast

from gostore.common import retry_hints
from gostore.common.errors import (
    GoStoreError,
    NotADirectory,
    NotFound,
    PreconditionFailed,
    Timeout,
    Unreachable,
    expired_call,
)
from gostore.store.api.results.files import FileHeader
from gostore.store.client.transfer.batch_read import folder_of
from gostore.store.client.transfer.batch_write import batch_small_files
from gostore.store.client.transfer.bounded_tasks import cancel_and_wait, run_all
from gostore.store.client.transfer.local_files import SkippedEntries
from gostore.store.client.transfer.upload import write_options
from gostore.store.client.tree.batch_mkdir import mkdir_in_batches
from gostore.store.client.tree.listing import Folders, ListedEntry
from gostore.store.client.tree.partial_failure import MultiStepCall
from gostore.store.client.tree.passes import GONE, TreePasses, check_reached_file

if TYPE_CHECKING:
    from gostore.store.client.file_operations import FileOperations

TREE_TIMEOUT_S: Final = 3600.0
"""The seconds that one attempt may take: a deletion must descend to the leaves, and new copies be written."""

COPIES_IN_FLIGHT: Final = 16
"""The number of batches or single entries that are copied at a time, as in the other bulk operations."""

PROGRESS_S: Final = 0.5
"""The seconds between two questions about the progress of a change of a file's number of copies."""

REPLACEMENTS_MAX: Final = 4
"""How often a tree may be replaced between the reading of its etag and the first step of its deletion."""


class _DeletionStep(TypedDict):
    entries: int
    remaining: NotRequired[bool]


async def delete_tree(fs: FileOperations, path: str, if_match: str, via: str | None) -> int:
    """Delete the tree that is now at ``path``, and return the number of deleted entries.

    Each step is conditional on the tree's etag, so that none deletes another tree that has replaced it.
    """
    node = ""

    async def step(etag: str) -> _DeletionStep:
        nonlocal node
        request = fs._writer.new_change(path, "delete", (path, True, write_options(if_match=etag)), via, TREE_TIMEOUT_S)
        request.declaration = request.declaration._replace(is_long=True)
        if node:  # It adds up the steps for the event ``fs_delete``.
            request.first = node
            request.near = None
        report: _DeletionStep = await fs._writer.send_change(path, request)
        node = request.node
        return report

    for attempt in range(1, REPLACEMENTS_MAX + 1):
        try:
            etag = (await fs._ask("header", path))["etag"] if if_match in ("", "*") else if_match
        except GoStoreError as error:  # No step has had an effect.
            if type(error) is Timeout:
                raise expired_call(error.message, Unreachable, **error.details) from None
            error.definite = True
            raise
        try:
            report = await step(etag)
            break
        except PreconditionFailed:
            if etag == if_match or attempt == REPLACEMENTS_MAX:
                raise
    entries = report["entries"]
    tree_is_gone = (NotFound, NotADirectory, PreconditionFailed)
    with MultiStepCall(f"the deletion of {path}"), suppress(*tree_is_gone):
        while "remaining" in report:
            report = await step(etag)
            entries += report["entries"]
    return entries


async def copy_entry(fs: FileOperations, path: str, target: str, recursive: bool, overwrite: bool) -> FileHeader:
    """Copy a file or a directory, and return the header of the copy."""
    if not recursive:
        return cast(FileHeader, await fs._writer.change(target, "duplicate", path, target, recursive, overwrite))
    call = MultiStepCall(f"the copy of {path} to {target}", effects=0)

    skipped = SkippedEntries()
    source = path.rstrip("/")
    passes = TreePasses(fs, source, skipped)
    entries: dict[tuple[str, str], ListedEntry] = {}
    written: set[str] = set()  # A later pass may replace the copies of an earlier one.

    async def step(paths: tuple[str, str]) -> tuple[FileHeader, str]:
        args = (*paths, recursive, overwrite or paths[1] in written)
        try:
            header = await fs._writer.change(paths[1], "duplicate", *args, tree_s=TREE_TIMEOUT_S)
        except GoStoreError as error:
            if retry_hints.COMMITTED not in error.details:
                raise
            call.effects += 1
            header = await fs._ask("header", paths[1])
        written.add(paths[1])
        return _split_reply(header)

    async def copy_group(pairs: list[tuple[str, str]]) -> None:
        file_ids = await fs._writer.copy_together(pairs, overwrite=overwrite) if len(pairs) > 1 else None
        written.update(copy for _, copy in pairs if file_ids)
        for number, pair in enumerate(pairs):
            with passes.reaching(pair[0], entries[pair]):
                file_id = file_ids[number] if file_ids else (await step(pair))[1]
                # Without an ID, the listed content proves the copy, even if its source has gone since.
                if file_id or not await _has_content(fs, pair[1], entries[pair]):
                    await check_reached_file(fs, pair[0], entries[pair], file_id)

    async def copy_directory(pair: tuple[str, str]) -> None:
        with suppress(*GONE):  # If it was moved, its files cause another pass.
            await step(pair)

    async def copy_listed(listed: Folders, top: str) -> None:
        entries.clear()
        for folder, children in listed.items():
            copy = top + folder.removeprefix(source)
            pairs = {(f"{folder}/{entry.name}", f"{copy}/{entry.name}"): entry for entry in children}
            entries.update({pair: entry for pair, entry in pairs.items() if passes.is_due(pair[0], entry)})
        folders = {pair: entry for pair, entry in entries.items() if entry.kind == "dir"}
        # A batch neither replaces the attributes of an existing directory, nor knows those that a listing omits.
        is_new = len(folders) > 1 and not (await fs._ask("list", target, "", 1))["children"]
        plain = {copy: one.attributes() for (_, copy), one in folders.items() if is_new and one.extras == []}
        made = plain.keys() - set(await mkdir_in_batches(fs._connection(), plain))
        await run_all((pair for pair in folders if pair[1] not in made), copy_directory, COPIES_IN_FLIGHT)
        files = (pair for pair in entries if pair not in folders)
        await run_all(batch_small_files(files, lambda pair: folder_of(pair[0])), copy_group, COPIES_IN_FLIGHT)

    with call:
        top, _ = await call.step(step((path, target)))
        if not top["directory"]:
            return top
        async with aclosing(passes.listings()) as listings:
            async for listed in listings:
                await copy_listed(listed, top["path"])
    skipped.raise_failures(top)
    return top


async def _has_content(fs: FileOperations, path: str, entry: ListedEntry) -> bool:
    return bool(entry.checksum) and (await fs._ask("header", path)).get("checksum") == entry.checksum.hex()


async def update_entry(
    fs: FileOperations, path: str, type_: str, options: dict[str, Any], progress: Callable[[int], object]
) -> FileHeader:
    """Change a file or directory, and return its header. A number of copies applies to all files below a directory."""
    if "replicas" not in options:
        return cast(FileHeader, await fs._writer.change(path, "update", path, type_, options))
    await fs._writer.require_replicas(options["replicas"])
    header: FileHeader = await fs._ask("header", path)
    if not header["directory"]:
        return (await _change_replicas(fs, path, header["size"], type_, options, progress))[0]
    others = dict(options)
    number = {"replicas": others.pop("replicas")}
    call = MultiStepCall(f"the update of {path}", effects=0)

    skipped = SkippedEntries(what="update")
    passes = TreePasses(fs, path, skipped)

    async def change(file: tuple[str, ListedEntry]) -> None:
        where, entry = file
        with passes.reaching(where, entry):
            _, file_id = await call.step(_change_replicas(fs, where, entry.size, "", number, progress))
            await check_reached_file(fs, where, entry, file_id)

    with call:
        if type_ or others:
            header = await call.step(update_entry(fs, path, type_, others, progress))
        async with aclosing(passes.listings()) as listings:
            async for listed in listings:
                found = ((f"{folder.rstrip('/')}/{one.name}", one) for folder, some in listed.items() for one in some)
                files = [(where, one) for where, one in found if one.kind == "file" and passes.is_due(where, one)]
                await run_all(files, change, COPIES_IN_FLIGHT)
    skipped.raise_failures(header)
    return header


async def _change_replicas(
    fs: FileOperations, path: str, size: int, type_: str, options: dict[str, Any], progress: Callable[[int], object]
) -> tuple[FileHeader, str]:
    """Change a file's number of copies in one long request, and meanwhile ask its node how far it is."""
    request = fs._writer.new_change(path, "replicate", (path, type_, options), None, TREE_TIMEOUT_S)
    sending = asyncio.ensure_future(fs._writer.send_change(path, request))
    reported = 0
    try:
        while not (await asyncio.wait([sending], timeout=PROGRESS_S))[0]:
            share = 0.0
            with suppress(GoStoreError):  # The request itself finds out whether its node has failed.
                ask = fs._connection().call_node
                share = (await ask(request.node, "fs", "replicate_progress", path, timeout_s=PROGRESS_S)).value
            if (part := int(share * size) - reported) > 0:
                reported += part
                progress(part)
        reply = sending.result()
    finally:
        await cancel_and_wait([sending])
    progress(size - reported)
    return _split_reply(reply)


def _split_reply(reply: dict[str, Any]) -> tuple[FileHeader, str]:
    """Return the header in the reply to a step, and the ID of the file on which it has worked, if that is known."""
    reply.pop("remaining", None)
    (file_id,) = reply.pop("file_ids", None) or [""]
    return cast(FileHeader, reply), file_id
