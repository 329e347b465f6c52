"""Saves and restores the attributes that a local disk cannot hold, in one JSON file at the top of a copied tree."""

from __future__ import annotations

import json
import logging
import os
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import aclosing
from typing import TYPE_CHECKING, Any, Final

from gostore.client.transfer.bounded_tasks import map_as_completed, run_all
from gostore.client.transfer.local_files import atomic_replace, show
from gostore.client.tree.listing import ListedEntry
from gostore.core.errors import BadRequest, NotADirectory, NotFound, NotSupported

if TYPE_CHECKING:
    from gostore.client.file_operations import FileOperations

FILE_NAME: Final = ".gostore-attributes.json"
FORMAT_VERSION: Final = 1
SAVED: Final = {"type": str, "meta": dict, "keep": int, "encoding": str}
OPTION: Final = "attributes=True (--attributes)"

Saved = dict[str, dict[str, Any]]
"""The attributes by relative path. The top directory has the empty path."""

log = logging.getLogger("gostore.files")


def report_omitted(top: Mapping[str, Any], entries: Iterable[ListedEntry], *, are_saved: bool = False) -> None:
    """Log what a local copy lacks of a directory with the header ``top``, and of the entries below it."""
    counts = Counter(name for entry in entries for name in entry.extras or ())
    counts.update(name for name in SAVED if name in top and name != "type")
    if versions := counts.pop("past", 0):
        log.warning("not copied: the previous versions of %d of the files", versions)
    if counts and not are_saved:
        omitted = ", ".join(f"{name} ({count})" for name, count in sorted(counts.items()))
        log.warning("not copied: the attributes %s; to keep them, sync with %s", omitted, OPTION)


def _file_in(root: bytes) -> bytes:
    return os.path.join(root, FILE_NAME.encode())


def load(root: bytes) -> Saved:
    """Read the attributes that were saved in a local directory. Raises ``BadRequest`` or ``NotSupported``."""
    file = _file_in(root)
    try:
        with open(file, "rb") as opened:
            document = json.load(opened)
        if document["version"] != FORMAT_VERSION:
            raise NotSupported(f"{show(file)} has another format version; use the release that wrote it")
        saved: Saved = document["attributes"]
        if all(type(value) is SAVED[name] for values in saved.values() for name, value in values.items()):
            return saved
    except OSError as error:
        raise BadRequest(f"{show(file)} cannot be read: {error.strerror}; a download with {OPTION} writes it") from None
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        pass
    raise BadRequest(f"{show(file)} is damaged; delete it and make the backup again, or leave out {OPTION}")


async def _fetch(fs: FileOperations, base: str, paths: Iterable[str], in_flight: int) -> Saved:
    """Return the current attributes of those of the relative ``paths`` that exist."""

    async def fetch(relative: str) -> Saved:
        try:
            header = await fs.header(f"{base}/{relative}")
        except (NotFound, NotADirectory):
            return {}
        if header["directory"]:
            del header["type"]
        return {relative: {name: header[name] for name in SAVED if name in header}}

    async with aclosing(map_as_completed(paths, fetch, in_flight)) as results:
        return {relative: values async for found in results for relative, values in found.items()}


async def save(
    fs: FileOperations, base: str, root: bytes, there: Mapping[str, ListedEntry], kept: Saved, in_flight: int
) -> None:
    """Save the attributes of the entries ``there``, and ``kept``: those of files that remain only in the copy."""
    paths = [relative for relative, entry in there.items() if entry.extras is None or entry.extras]
    found = kept | await _fetch(fs, base, ["", *paths], in_flight)
    document = {"version": FORMAT_VERSION, "attributes": {path: values for path, values in found.items() if values}}
    with atomic_replace(_file_in(root), {"mode": 0o600}, follow=False) as out:
        out.write(json.dumps(document, indent=1, sort_keys=True).encode())


async def restore(fs: FileOperations, base: str, saved: Saved, copied: Collection[str], in_flight: int) -> None:
    """Give the top directory and the entries ``copied`` their saved attributes, where these differ."""
    current = await _fetch(fs, base, [path for path in saved if not path or path in copied], in_flight)

    async def update(relative: str) -> None:
        values = dict(saved[relative])
        path = f"{base}/{relative}"
        await fs._writer.change(path, "update", path, values.pop("type", ""), values)

    different = [path for path, values in current.items() if values | saved[path] != values]
    await run_all(different, update, in_flight)
