"""A lazily opened connection to a cluster's file system, used by the fsspec adapter.

The cluster is given by its location, as for ``--at``: its directory, or ``HOST:PORT``. While a program runs, the
directory may get a new cluster with other addresses or another secret, so its ``cluster.json`` is checked before each
use.
"""

from __future__ import annotations

import asyncio
import os
import weakref
from typing import TYPE_CHECKING

from gostore.client.cluster_file import RECORD
from gostore.client.cluster_location import Target, read_connection
from gostore.client.io_thread import ClientThread, client_thread
from gostore.client.store_client import StoreClient
from gostore.core.sync_wrappers import SyncTwins, sync_twin

if TYPE_CHECKING:
    from gostore.client.connection import Connection
    from gostore.client.files import FsHandle

_Stamp = tuple[int, int, int] | None


class LazyConnection(SyncTwins):
    """Connects to the cluster at ``at`` on first use, and reconnects when its ``cluster.json`` names another target.

    ``at`` is a location as :func:`~gostore.client.cluster_location.absolute` returns it.
    """

    def __init__(self, at: str) -> None:
        self._runner: ClientThread = client_thread()
        self._at = at
        self._opening = asyncio.Lock()
        self._current: tuple[_Stamp, Target, StoreClient] | None = None

    async def fs(self) -> FsHandle:
        """Return the client for the cluster's file system, connecting first if necessary.

        Raises the errors of :func:`~gostore.client.cluster_location.read_connection` and of :meth:`StoreClient.open`.
        """
        async with self._opening:
            current = self._current
            stamp = self._stamp()
            if current is None or current[0] != stamp:
                target = read_connection(self._at)
                if current is None or current[1] != target:
                    client = await StoreClient(target).open()
                    # A replaced client stays open until its last user drops it.
                    weakref.finalize(client, _close, client._connected(), self._runner)
                else:
                    client = current[2]
                current = self._current = stamp, target, client
            return current[2].fs

    fs_sync = sync_twin(fs)

    @property
    def ready(self) -> FsHandle | None:
        """The client for the cluster's file system if the connection is open and up to date, otherwise None."""
        current = self._current
        return current[2].fs if current is not None and current[0] == self._stamp() else None

    def _stamp(self) -> _Stamp:
        """Return a fingerprint of the cluster's connection file, ``cluster.json``, or None if the file is missing.

        The fingerprint changes with every write.
        """
        try:
            status = os.stat(os.path.join(self._at, RECORD))
        except OSError:
            return None
        return status.st_ino, status.st_mtime_ns, status.st_size


def _close(connection: Connection, thread: ClientThread) -> None:
    """Schedule the connection's closing without waiting, because a finalizer may run in the client thread itself."""
    if thread.usable:
        asyncio.run_coroutine_threadsafe(connection.close(), thread.loop)
