"""Groups small files of one directory into batches, each written with one request and one commit.

:mod:`gostore.store.fs.ops.batch_write` is the node's side.
"""

from __future__ import annotations

import asyncio
import io
import os
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Coroutine, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Final, Self

from gostore.store.client.source_iteration import is_lazy, read_batches
from gostore.store.client.transfer.bounded_tasks import cancel_and_wait, check_in_flight
from gostore.store.client.transfer.local_files import stat_attributes
from gostore.store.client.transfer.upload_sources import Content, known_rest, open_source

FILES_MAX: Final = 64
"""The maximum number of files in a batch. More saves commits; fewer means less to resend if a batch is rejected."""

SIZE_BYTES_MAX: Final = 2 * 1024 * 1024
"""The maximum total size of the files in one batch."""

SMALL_SIZE_BYTES: Final = 256 * 1024
"""The size up to which a file is batched. For a larger file, the commit is only a small part of the work."""

_BLOCKED: Final = (
    "the iterator of write_many is blocking the event loop that awaits the call, so no other task can feed it; "
    "pass an asynchronous iterator, such as an 'async def' generator that awaits its files"
)


class LocalFileCopy(bytes):
    """The content of a local file at one moment, with its ``mode`` and ``modified_ns``."""

    attributes: dict[str, Any]


@dataclass(frozen=True, slots=True)
class SmallFile:
    """A small file that is held in memory for a batched write. ``attributes`` are further options of the write."""

    path: str
    data: bytes
    type: str = ""
    attributes: dict[str, Any] = field(default_factory=dict)

    @classmethod
    def of(cls, path: str, content: Content) -> Self:
        """Create a :class:`SmallFile` by loading ``content`` (text, bytes or a local file) into memory.

        The content must be of a kind whose size :func:`directory_and_size` can tell. Raises :class:`BadRequest` if it
        cannot be read.
        """
        if isinstance(content, LocalFileCopy):
            return cls(path, content, attributes=content.attributes)
        if isinstance(content, str):
            return cls(path, content.encode())
        if isinstance(content, bytes | bytearray | memoryview):
            return cls(path, bytes(content))
        with open_source(content) as source:
            return cls(path, source.read(), attributes=stat_attributes(os.fstat(source.fileno())))


def directory_and_size(file: tuple[str, Content]) -> tuple[str, int] | None:
    """Return the directory and size of a ``(path, content)`` pair, or None if the size is not known in advance."""
    path, content = file
    if isinstance(content, os.PathLike):
        status = os.stat(content) if os.path.isfile(content) else None
        size = status.st_size if status is not None else None
    elif isinstance(content, memoryview):
        size = content.nbytes
    else:
        size = len(content) if isinstance(content, bytes | bytearray | str) else None
    return None if size is None else (path.rpartition("/")[0], size)


def batch_small_files[T](items: Iterable[T], place: Callable[[T], tuple[str, int] | None]) -> Iterator[list[T]]:
    """Split the items into batches of consecutive small files of one directory, keeping their order.

    ``place`` returns the directory and size of an item, or None if the item cannot be batched.
    """
    group: list[T] = []
    folder = ""
    size = 0
    for item in items:
        where = place(item)
        if where is None or where[1] > SMALL_SIZE_BYTES:
            if group:
                yield group
                group = []
            yield [item]
            continue
        if group and (where[0] != folder or len(group) == FILES_MAX or size + where[1] > SIZE_BYTES_MAX):
            yield group
            group = []
        if not group:
            folder = where[0]
            size = 0
        group.append(item)
        size += where[1]
    if group:
        yield group


def _checked_pair(file: Any) -> tuple[str, Content]:
    """Return an item of the files of ``write_many``. Raises ``ValueError`` or ``TypeError`` unless it is a pair."""
    try:
        path, content = [file] if isinstance(file, str) else file  # A path of two letters would pass for a pair.
    except (TypeError, ValueError) as error:
        raise type(error)(f"write_many takes a mapping, or pairs (path, content), got {file!r:.60}") from None
    return path, content


def _is_immutable(content: Content) -> bool:
    return isinstance(content.obj if isinstance(content, memoryview) else content, bytes | str)


def _frozen(path: str, content: Content) -> Content:
    """Return an immutable copy of a content that is known to be small, and otherwise the content itself."""
    if isinstance(content, io.BytesIO | io.BufferedReader | io.BufferedRandom | io.FileIO):
        return content.read() if 0 < known_rest(content) <= SIZE_BYTES_MAX else content
    if isinstance(content, memoryview) and _is_immutable(content):
        return memoryview(content)  # The source may release its own view.
    place = None if _is_immutable(content) else directory_and_size((path, content))
    if place is None or place[1] > SIZE_BYTES_MAX:
        return content
    file = SmallFile.of(path, content)
    copy = LocalFileCopy(file.data)
    copy.attributes = file.attributes
    return copy


async def _batch_as_awaited(
    files: AsyncIterable[tuple[str, Content]],
) -> AsyncGenerator[list[tuple[str, Content]]]:
    """Yield the batches of an asynchronous iterator."""
    pending: list[tuple[str, Content]] = []
    async for file in files:
        path, content = _checked_pair(file)
        frozen = _frozen(path, content)
        batches = list(batch_small_files([*pending, (path, frozen)], directory_and_size))
        pending = batches.pop() if _is_immutable(frozen) else []
        for batch in batches:
            yield batch
    if pending:
        yield pending


def is_asynchronous(files: object) -> bool:
    """Return whether only ``async for`` can iterate over ``files``."""
    return isinstance(files, AsyncIterable) and not isinstance(files, Iterable)


async def write_as_yielded(
    files: Iterable[tuple[str, Content]] | AsyncIterable[tuple[str, Content]],
    write: Callable[[list[tuple[str, Content]]], Coroutine[Any, Any, None]],
    in_flight: int,
) -> None:
    """Call ``write`` with batches of ``files``, and with up to ``in_flight`` batches at once.

    An iterator may change or close a content when it continues. A small content is therefore copied at once, and any
    other that can change is written before the iterator continues.
    """
    check_in_flight(in_flight)

    def split(items: Iterable[tuple[str, Content]]) -> Iterator[list[tuple[str, Content]]]:
        pairs = map(_checked_pair, items)
        frozen = ((path, _frozen(path, content) if is_lazy(files) else content) for path, content in pairs)
        return batch_small_files(frozen, directory_and_size)

    source: Any = files
    batches = _batch_as_awaited(source) if is_asynchronous(files) else read_batches(source, split, warning=_BLOCKED)
    running: list[asyncio.Task[None]] = []

    async def wait_for_one() -> None:
        await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
        for task in [task for task in running if task.done()]:
            running.remove(task)
            task.result()

    try:
        async for batch in batches:
            if any(task.done() for task in running):
                await wait_for_one()
            latest = asyncio.ensure_future(write(batch))
            running.append(latest)
            may_change = is_lazy(files) and not all(_is_immutable(content) for _, content in batch)
            while len(running) >= in_flight or (may_change and latest in running):
                await wait_for_one()
        while running:
            await wait_for_one()
    finally:
        await batches.aclose()
        await cancel_and_wait(running)
