"""Detect the character set of text from its bytes."""

from __future__ import annotations

import codecs

from gostore.store.api.mime_types import ASCII


class CharsetDetector:
    """An incremental detector that classifies streamed bytes as ASCII, UTF-8 or neither.

    The charset is worth detecting because many HTTP clients assume Latin-1 for text without one.
    """

    def __init__(self) -> None:
        self._decoder = codecs.getincrementaldecoder("utf-8")()
        self._plain = True
        self._valid = True

    def feed(self, data: bytes) -> None:
        if not self._valid or (self._plain and data.isascii()):
            return
        self._plain = False
        try:
            self._decoder.decode(data)
        except UnicodeDecodeError:
            self._valid = False

    def charset(self) -> str:
        """Return :data:`ASCII`, ``utf-8``, or "" for anything else. Call this after feeding all data."""
        if self._plain:
            return ASCII
        return "utf-8" if self.is_utf8() else ""

    def is_utf8(self) -> bool:
        """Return whether the data is valid UTF-8, which includes ASCII. Call this after feeding all data."""
        try:
            self._decoder.decode(b"", final=True)
        except UnicodeDecodeError:
            return False
        return self._valid


def names_charset(type_: str) -> bool:
    return "charset=" in type_.lower()


def is_text(type_: str) -> bool:
    return type_.lower().startswith("text/")
