"""The client library: handles for a cluster's files, objects, watches and backups.

Importing this package loads none of a node's code. Each exported name imports its module on first use. The main modules
are :mod:`gostore.client.files`, :mod:`gostore.client.objects` and :mod:`gostore.client.connection`.

The top level is flat, because its modules are the handles that users hold and the parts of the connection that they
share. Larger jobs, such as transfers and watching, have subpackages.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from gostore.system.lazy import lazy

if TYPE_CHECKING:
    from gostore.client.cluster_location import read_connection
    from gostore.client.files import FsHandle
    from gostore.client.objects import DbHandle, TransactionHandle
    from gostore.client.store_client import AdminHandle
    from gostore.client.watch import Watch
    from gostore.usercode.capture.from_object import policy_source

__all__ = [
    "AdminHandle",
    "Client",
    "DbHandle",
    "FsHandle",
    "TransactionHandle",
    "Watch",
    "connect",
    "connect_at",
    "policy_source",
    "read_connection",
]

_HOMES = {
    "AdminHandle": "gostore.client.store_client",
    "Client": "gostore.testbed.connect",
    "DbHandle": "gostore.client.objects",
    "FsHandle": "gostore.client.files",
    "TransactionHandle": "gostore.client.objects",
    "Watch": "gostore.client.watch",
    "connect": "gostore.testbed.connect",
    "connect_at": "gostore.testbed.connect",
    "policy_source": "gostore.usercode.capture.from_object",
    "read_connection": "gostore.client.cluster_location",
}

__getattr__, __dir__ = lazy(__name__, _HOMES)
