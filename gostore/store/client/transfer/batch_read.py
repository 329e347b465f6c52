"""Batched reads: fetches small files of one directory with one request (:mod:`gostore.store.fs.ops.batch_read`)."""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.store.api.results.files import FileHeader
from gostore.store.client.operations import observed
from gostore.store.client.retries import Request
from gostore.store.client.transfer.batch_write import batch_small_files
from gostore.store.client.transfer.bounded_tasks import run_all
from gostore.store.client.transfer.shared_requests import ODD_NAMES, BatchFormat
from gostore.store.client.transfer.upload import stored_path
from gostore.store.comm import Reply

if TYPE_CHECKING:
    from gostore.store.client.file_operations import FileOperations


Known = tuple[FileHeader, bytes] | None
"""The header and content of a file from a batched read, or None if the file must be read individually."""


async def read_together(fs: FileOperations, paths: Sequence[str]) -> list[Known]:
    """Read files of one directory with one request. Return ``(metadata, content)`` or None for each path.

    None means that the file must be read individually. Raises the same errors as :meth:`Connection.call`.
    """
    return await _read_together(fs, paths) if len(paths) > 1 else [None] * len(paths)


@observed("fs.read_together", is_read=True)
async def _read_together(fs: FileOperations, paths: Sequence[str]) -> list[Known]:
    reply = await fs._connection().send(_request_for([*map(stored_path, paths)]))
    return [None if part is None else (part.value, bytes(part.data)) for part in _split(reply)]


def _request_for(paths: Sequence[str]) -> Request:
    folder = paths[0].rpartition("/")[0] or "/"
    return Request("fs", "read_together", (folder, [path.rpartition("/")[2] for path in paths]), near=f"{folder}/")


def _split(reply: Reply) -> list[Reply | None]:
    """Return for each file the reply that a read of it alone would have got, or None if it was left out."""
    results: list[Reply | None] = []
    offset = 0
    for header in reply.value:
        if header is None:
            results.append(None)
            continue
        end = offset + header["size"]
        results.append(Reply(header, reply.data[offset:end]))
        offset = end
    return results


WHOLE_READS: Final = BatchFormat(lambda reads: _request_for([read.args[0] for read in reads]), _split)
"""The format in which concurrent reads of whole files share a request."""


def folder_of(path: Any) -> tuple[str, int] | None:
    """Return ``(directory, 0)`` for a path, or None if the file cannot be read in a batch with others.

    This is the ``(directory, size)`` pair by which :func:`batch_small_files` groups files. The size is given as 0
    because it is not known before the read.
    """
    if not isinstance(path, str):
        return None
    folder, _, name = path.rpartition("/")
    return None if name in ODD_NAMES else (folder, 0)


async def read_each[T](
    fs: FileOperations,
    items: Iterable[T],
    file: Callable[[T], tuple[str, int]],
    use: Callable[[T, Known], Coroutine[Any, Any, None]],
    in_flight: int,
) -> None:
    """Read the items' files in batches, and call ``use`` with each item and its prefetched file.

    ``use`` gets None for a file that it must read itself. ``file`` returns the path and size of an item's file.
    """

    def folder_and_size(item: T) -> tuple[str, int]:
        path, size = file(item)
        return path.rpartition("/")[0], size

    async def work(group: list[T]) -> None:
        results = await read_together(fs, [file(item)[0] for item in group])
        for item, prefetched in zip(group, results, strict=True):
            await use(item, prefetched)

    await run_all(batch_small_files(items, folder_and_size), work, in_flight)
