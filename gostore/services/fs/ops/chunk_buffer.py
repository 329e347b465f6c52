"""Collects the content of a write, and cuts it into chunks as it arrives, so that no large buffer is copied."""

from __future__ import annotations


class ChunkBuffer:
    """The bytes of a write that are not being stored yet, as blocks of ``chunk_size_bytes`` and a shorter rest."""

    def __init__(self, chunk_size_bytes: int) -> None:
        self._chunk_size_bytes = chunk_size_bytes
        self._blocks: list[bytes] = []
        self._rest = bytearray()

    def __len__(self) -> int:
        return len(self._blocks) * self._chunk_size_bytes + len(self._rest)

    def __bytes__(self) -> bytes:
        return b"".join([*self._blocks, self._rest])

    def add(self, data: bytes | memoryview) -> None:
        view = memoryview(data)
        while len(view) >= (missing := self._chunk_size_bytes - len(self._rest)):
            self._blocks.append(b"".join([self._rest, view[:missing]]))
            self._rest.clear()
            view = view[missing:]
        self._rest += view

    def take_full_blocks(self) -> list[bytes]:
        """Remove and return the blocks that have the size of a chunk."""
        blocks = self._blocks
        self._blocks = []
        return blocks

    def take_all(self) -> list[bytes]:
        """Remove and return all blocks, of which the last may be shorter."""
        if self._rest:
            self._blocks.append(bytes(self._rest))
            self._rest.clear()
        return self.take_full_blocks()
