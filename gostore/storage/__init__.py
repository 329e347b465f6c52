"""Durable local storage of a node: one write-ahead log and one chunk store.

The log is in :mod:`gostore.storage.wal`, the chunk store in :mod:`gostore.storage.blobs`.
"""

from __future__ import annotations

from gostore.storage.blobs import BlobStore
from gostore.storage.wal import Record, Wal

__all__ = ["BlobStore", "Record", "Wal"]
