"""Maps a key to its token on the consistent-hashing ring, and to its shard. Pure."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from xxhash import xxh3_64_intdigest

hash_key: Final[Callable[[bytes], int]] = xxh3_64_intdigest
"""The hash function for the ring and the shards. Changing it would make existing clusters unable to find their data."""


def token_of(key: bytes) -> int:
    """Return a key's position (token) on the consistent-hashing ring: its unseeded 64-bit xxh3 hash."""
    return hash_key(key)


def shard_of(key: str, separator: str | None, shards: int) -> int:
    """Return the shard of ``key``, out of ``shards``. Keys with the same prefix before ``separator`` share a shard."""
    partition = key.partition(separator)[0] if separator else key
    return token_of(partition.encode()) * shards >> 64
