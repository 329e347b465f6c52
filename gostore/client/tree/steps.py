"""Deletes and copies directory trees in steps. Each step is one commit with a request id, so that it can fail over.

A node answers a step with the key ``remaining`` if more are needed. One of an earlier release does the whole tree.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing, contextmanager, suppress
from typing import TYPE_CHECKING, Final

from gostore.client.transfer.bounded_tasks import map_as_completed
from gostore.client.transfer.upload import FileWriter, Header, write_options
from gostore.core.errors import GoStoreError, NotADirectory, NotFound, PreconditionFailed

if TYPE_CHECKING:
    from gostore.client.file_operations import FileOperations

TREE_TIMEOUT_S: Final = 3600.0
"""The time in seconds that a node of an earlier release gets for a whole tree."""

COPIES_IN_FLIGHT: Final = 16


async def delete_entry(writer: FileWriter, path: str, recursive: bool, if_match: str, via: str | None) -> int:
    """Delete a file or a directory, and return the number of deleted entries."""

    async def step(etag: str) -> Header:
        long_s = TREE_TIMEOUT_S if recursive else 0.0
        options = write_options(if_match=etag)
        return dict(await writer.change(path, "delete", path, recursive, options, via=via, long_s=long_s))

    report = await step(if_match)
    entries: int = report["entries"]
    # The etag keeps the later steps from a tree that has replaced this one, after another client has removed it.
    with _partly_done(), suppress(NotFound, NotADirectory, PreconditionFailed):
        while "remaining" in report:
            report = await step(report["remaining"])
            entries += report["entries"]
    return entries


async def copy_entry(fs: FileOperations, path: str, target: str, recursive: bool, overwrite: bool) -> Header:
    """Copy a file or a directory, and return the header of the copy."""
    unlisted: list[tuple[str, str]] = []

    async def step(paths: tuple[str, str]) -> Header:
        long_s = TREE_TIMEOUT_S if recursive else 0.0
        header = dict(await fs._writer.change(paths[1], "duplicate", *paths, recursive, overwrite, long_s=long_s))
        if header.pop("remaining", False):
            unlisted.append(paths)
        return header

    async def listed() -> AsyncGenerator[tuple[str, str], None]:
        while unlisted:
            source, copy = (directory.rstrip("/") for directory in unlisted.pop())
            start: str | None = ""
            while start is not None:
                page = await fs._ask("list", source, start, near=f"{source}/")
                for child in page["children"]:
                    yield f"{source}/{child['name']}", f"{copy}/{child['name']}"
                start = page["next_start"]

    top = await step((path, target))
    with _partly_done():
        while unlisted:  # The last steps may find further directories.
            async with aclosing(map_as_completed(listed(), step, COPIES_IN_FLIGHT)) as headers:
                async for _ in headers:
                    pass
    return top


@contextmanager
def _partly_done() -> Iterator[None]:
    """Make the errors of later steps indefinite, because the first has taken effect."""
    try:
        yield
    except GoStoreError as error:
        error.definite = False
        raise
