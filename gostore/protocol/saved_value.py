"""Durable storage for the single value that a protocol persists across crashes (``me.save`` and ``me.saved``).

Each save appends a record to a file: length, checksum, data. The last complete record is the saved value, so a crash
during a save leaves the previous value. When the file has grown too large, a new file replaces it.
"""

from __future__ import annotations

import struct
from typing import Final
from zlib import crc32

from gostore.core.env_interfaces import Disk, File
from gostore.core.errors import Corrupt, NotSupported

FILE: Final = "saved"
LIFE: Final = "life"

MAGIC: Final = b"GSPV"
VERSION: Final = 1
_HEAD: Final = struct.Struct("<4sI")
_RECORD: Final = struct.Struct("<II")

FILE_SIZE_BYTES: Final = 256 * 1024
"""The file is rewritten once it is larger than both this size and eight times the value being saved."""


async def begin_incarnation(disk: Disk) -> int:
    """Increment the node's incarnation number on disk, and return it once it is durable. The first number is 1.

    Raises :class:`Corrupt` or ``OSError``.
    """
    text = disk.read_bytes(LIFE) if disk.exists(LIFE) else b"0"
    if not text.isdigit():
        raise Corrupt(f"the file {LIFE!r} is damaged: expected an incarnation number, found {text[:40]!r}", file=LIFE)
    life = int(text) + 1
    (await _replace(disk, LIFE, [str(life).encode()])).close()
    return life


async def _replace(disk: Disk, name: str, parts: list[bytes]) -> File:
    """Atomically replace the file ``name`` with a new file that contains ``parts``, and return the open file."""
    new = f"{name}.next"
    if disk.exists(new):
        disk.remove(new)
    file = disk.open(new, create=True)
    await file.write(parts, sync=True)
    disk.rename(new, name)
    await disk.sync_dir(name.rpartition("/")[0])
    return file


class SavedValue:
    """The file that stores the value which a protocol persists with ``me.save``.

    Call :meth:`open` first, and run only one :meth:`write` at a time. ``directory`` is a directory on the node's disk;
    the default is its root.
    """

    def __init__(self, disk: Disk, directory: str = "") -> None:
        self._disk = disk
        self._directory = directory
        self._name = f"{directory}/{FILE}" if directory else FILE
        self._file: File | None = None

    def open(self) -> bytes | None:
        """Return the value that was saved last, or None. Raises :class:`Corrupt` and :class:`NotSupported`."""
        if not self._disk.exists(self._name):
            return None
        data = self._disk.read_bytes(self._name)
        if len(data) < _HEAD.size or data[: len(MAGIC)] != MAGIC:
            raise Corrupt(f"{self._name}: is not a file of saved values", file=self._name)
        version = _HEAD.unpack_from(data)[1]
        if version != VERSION:
            raise NotSupported(
                f"{self._name} has format version {version}; this release reads version {VERSION}: run the release "
                "that wrote it, or remove the file",
                file=self._name,
            )
        value, end = _last(data)
        if end < len(data):
            # A crash left a torn record, which was never acknowledged. The next save starts a new file.
            return value
        self._file = self._disk.open(self._name)
        return value

    async def write(self, data: bytes) -> None:
        """Save ``data`` and return once it is on stable storage. Raises ``OSError``, after which the node must stop."""
        record = _RECORD.pack(len(data), crc32(data))
        if self._file is None or self._file.size() > max(FILE_SIZE_BYTES, 8 * len(data)):
            await self._begin(record, data)
        else:
            await self._file.write([record, data], sync=True)

    async def _begin(self, record: bytes, data: bytes) -> None:
        if self._directory and not self._disk.exists(self._directory):
            self._disk.mkdir(self._directory)
            for parent in ("", self._directory.rpartition("/")[0]):
                await self._disk.sync_dir(parent)
        if self._file is not None:
            self._file.close()  # Windows replaces no file that is open.
            self._file = None
        self._file = await _replace(self._disk, self._name, [_HEAD.pack(MAGIC, VERSION), record, data])


def _last(data: bytes) -> tuple[bytes | None, int]:
    """Return the value of the last complete record in ``data`` (or None), and the offset at which it ends."""
    latest, offset = None, _HEAD.size
    while offset + _RECORD.size <= len(data):
        size, checksum = _RECORD.unpack_from(data, offset)
        value = data[offset + _RECORD.size : offset + _RECORD.size + size]
        # Values are never empty, so the zeros that a power failure may leave are not mistaken for a record.
        if not size or len(value) != size or crc32(value) != checksum:
            break
        latest, offset = value, offset + _RECORD.size + size
    return latest, offset
