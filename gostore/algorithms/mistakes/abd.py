"""The rules of :class:`ABD`, and its classic mistakes."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any, Final

import gostore as gs
from gostore.algorithms.abd import ABD, UNWRITTEN, Store, Tag, Version

RULES: Final = (
    "Each replica stores a value with a timestamp: a number, and the identity of the write to break ties.",
    "A write first asks a majority for its timestamps, and chooses a higher one.",
    "The write then stores its value with that timestamp at a majority.",
    "A replica replaces its value only by one with a higher timestamp, but acknowledges in any case.",
    "A read asks a majority, and chooses the value with the highest timestamp.",
    "Before it returns, the read writes that value back to a majority, so that no later read can return an older one.",
)


class SkipsWriteQuery(ABD):
    """A write takes its timestamp from its own replica, without asking a majority.

    That replica may have missed a completed write, which then outranks the later one.
    """

    broken_rule = 2

    async def write(self, key: str, value: Any, write_id: Hashable) -> None:
        latest: Version = self.me.storage.get(key, UNWRITTEN)
        version = Version(Tag(latest.tag.number + 1, str(write_id)), value)
        self.me.explain("stores {} with its own next timestamp, {}", value, version.tag.number)
        await self.gather(key, Store(key, version), self.quorum_size())

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two consecutive writes at different nodes, and a read."""
        ask: dict[str, list[Any]] = {
            "alice": [("n1", "write", 1), ("n1", "write", 2), ("n2", "write", 3), ("n1", "read")]
        }
        return super().example().replace(ask=ask)


class StoresAnyVersion(ABD):
    """A replica stores every value that it is sent, whatever its timestamp.

    A delayed message undoes a later write, so a read returns an overwritten value.
    """

    broken_rule = 4

    def replaces(self, version: Version, stored: Version) -> bool:
        return True

    @classmethod
    def example(cls) -> gs.Specification:
        """Return a read whose write-back overlaps a write, and a later read."""
        ask: dict[str, list[Any]] = {"alice": [("n1", "write", 1), ("n2", "read")]}
        return super().example().replace(ask=ask | {"bob": [("n2", "read")]}, partition=[["n3"]])


class SkipsWriteBack(ABD):
    """A read does not write its value back.

    During a write, one read returns the new value and a later read the old one, which violates linearizability.
    """

    broken_rule = 6

    async def write_back(self, key: str, version: Version) -> None:
        self.me.explain("skips the write-back")


MISTAKES: Final = (SkipsWriteQuery, StoresAnyVersion, SkipsWriteBack)
