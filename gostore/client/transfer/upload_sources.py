"""The sources of an upload: opens bytes, text, a local path or an open file, and reads it in blocks.

A pipe may have no data for minutes. Waiting for it does not block the event loop, so the caller can keep its upload
alive.
"""

from __future__ import annotations

import asyncio
import io
import os
import selectors
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from typing import Any, BinaryIO, Final

from gostore.core.errors import BadRequest
from gostore.system.files.local_metadata import is_seekable
from gostore.system.files.local_paths import long_path
from gostore.system.platforms import WINDOWS

PIECE_SIZE_BYTES: Final = 1024 * 1024
"""The maximum payload of one upload request. Larger content is streamed in blocks of this size.

A larger size needs fewer round trips; a smaller one needs less memory.
"""

IDLE_S: Final = 5.0
"""The interval, in seconds, at which an upload is kept alive while its source has no data.

A node aborts an upload that has been idle for ``fs.intent_lease_s``.
"""

BUSY_S: Final = 0.001
"""How long to block on an empty pipe before waiting through the event loop, in seconds.

A busy pipe refills within this time, and blocking so briefly is cheaper than an iteration of the loop.
"""

PIPE_SIZE_BYTES: Final = 64 * 1024
"""The usual capacity of a pipe, and so the maximum size of one read from it."""

Content = bytes | bytearray | memoryview | str | os.PathLike[str] | BinaryIO
"""The content of a write: bytes, text (stored as UTF-8), the path of a local file, or an open binary file."""


def open_source(content: Content) -> BinaryIO:
    """Return the content as an open binary file. Raises :class:`BadRequest` for a wrong type or an unreadable path."""
    if isinstance(content, str):
        return io.BytesIO(content.encode())
    if isinstance(content, (bytes, bytearray, memoryview)):
        return io.BytesIO(content)
    if isinstance(content, os.PathLike):
        try:
            return open(long_path(os.fspath(content)), "rb")
        except OSError as error:
            raise BadRequest(f"{os.fspath(content)!r} cannot be read: {error.strerror}") from None
    if not hasattr(content, "read"):
        raise BadRequest(f"content is {type(content).__name__}; expected bytes, text, a path or an open binary file")
    return content


async def read_piece(
    source: BinaryIO, size: int = PIECE_SIZE_BYTES, idle: Callable[[], Awaitable[object]] | None = None
) -> bytes:
    """Read the next ``size`` bytes, or fewer at the end of the source.

    ``idle`` is awaited every :data:`IDLE_S` while a pipe or terminal has no data. Raises :class:`BadRequest` if the
    source is a text file, or a non-blocking file that has no data.
    """
    if WINDOWS and _pipe_of(source) is not None and isinstance(asyncio.get_running_loop(), asyncio.BaseEventLoop):
        return await _read_in_thread(source, size, idle)
    with _selector(source) as pipe:
        return await _read(source, size, pipe, idle)


async def _read(
    source: BinaryIO, size: int, pipe: selectors.BaseSelector | None, idle: Callable[[], Awaitable[object]] | None
) -> bytes:
    read: Any = source.read if pipe is None else getattr(source, "read1", source.read)
    most = size if pipe is None else PIPE_SIZE_BYTES
    pieces: list[bytes] = []
    missing = size
    while missing > 0:
        while pipe is not None and not await _readable(pipe):
            if idle is not None:
                await idle()
        piece: Any = read(min(missing, most))
        if piece is None:
            raise BadRequest("content is a non-blocking file without data at the moment; set it to blocking")
        if isinstance(piece, str):
            raise BadRequest("content is a file that was opened as text; open it in binary mode, 'rb'")
        if not piece:
            break
        pieces.append(piece)
        missing -= len(piece)
        if pipe is None and isinstance(source, io.BufferedIOBase):
            break  # A buffered file returns fewer bytes only at its end.
    return pieces[0] if len(pieces) == 1 else b"".join(pieces)


def _pipe_of(source: BinaryIO) -> io.FileIO | None:
    """Return the unbuffered file behind ``source`` if it is a pipe or terminal, otherwise None."""
    raw = source.raw if isinstance(source, io.BufferedReader) else source
    return raw if isinstance(raw, io.FileIO) and not is_seekable(raw) else None


async def _read_in_thread(source: BinaryIO, size: int, idle: Callable[[], Awaitable[object]] | None) -> bytes:
    """Read like :func:`read_piece` from a pipe that cannot be polled. The thread does not delay the program's exit."""
    result: Future[bytes] = Future()

    def read() -> None:
        if not result.set_running_or_notify_cancel():
            return
        data = bytearray()
        try:
            while len(data) < size and (more := source.read(size - len(data))):
                data += more
        except Exception as error:  # The caller raises it.
            result.set_exception(error)
        else:
            result.set_result(bytes(data))

    threading.Thread(target=read, name="upload source", daemon=True).start()
    piece = asyncio.wrap_future(result)
    while not (await asyncio.wait([piece], timeout=IDLE_S))[0]:
        if idle is not None:
            await idle()
    return piece.result()


@contextmanager
def _selector(source: BinaryIO) -> Iterator[selectors.BaseSelector | None]:
    """Yield a selector that tells when ``source`` is readable if it is a pipe or terminal, otherwise None.

    Once the selector reports it readable, one read returns data, even in non-blocking mode. Data that Python has
    already buffered is returned with that read. Wrappers that decode or decrypt get no selector, because their
    descriptor may be idle while they still hold data.
    """
    raw = _pipe_of(source)
    if raw is None or WINDOWS:
        yield None
        return
    with selectors.DefaultSelector() as selector:
        try:
            selector.register(raw.fileno(), selectors.EVENT_READ)
        except OSError:  # The device cannot be polled: EPERM from epoll, EINVAL from kqueue.
            yield None
        else:
            yield selector


async def _readable(pipe: selectors.BaseSelector) -> bool:
    """Wait up to :data:`IDLE_S` for data or end of file on the pipe, and return whether either arrived."""
    if pipe.select(BUSY_S):
        return True
    loop = asyncio.get_running_loop()
    ready = asyncio.Event()
    # Watch the selector instead of the pipe: uvloop would make the pipe non-blocking for all processes that share it.
    selector: Any = pipe
    try:
        loop.add_reader(selector.fileno(), ready.set)
    except NotImplementedError:  # A simulated loop cannot watch real files.
        return True
    try:
        async with asyncio.timeout(IDLE_S):  # `wait_for` would lose a cancellation that coincides with the data.
            await ready.wait()
    except TimeoutError:
        return False
    finally:
        loop.remove_reader(selector.fileno())
    return True
