"""The distributed file system (the ``fs`` service), with a REST API.

Directories and file metadata are objects in the database (``db``). File content is split into chunks, which are
replicated on the hash ring. Start reading at :mod:`gostore.services.fs.filesystem`.

The path of a write
-------------------
``cluster.fs.write("/a", ...)`` passes through these files in ``gostore/``, in this order. It passes through the same
files when a node dies. The *header* of a file holds its name, size and attributes, and the names of its chunks.

1. The client chooses a node and sends the content (``client/file_operations.py``, ``client/connection.py``). If a node
   dies, the client asks another node; the request id prevents a second effect.
2. The call is transmitted and runs at most once (``comm/endpoint.py``, ``comm/calls.py``). If a node dies, the call
   is retried until its deadline, and then raises ``Timeout``.
3. The node cuts the content into chunks (``services/fs/ops/write_path.py``). If a node dies, the upload is repeated
   through another node.
4. Chunks go to their owners on the ring (``services/fs/content/replicas.py``, ``services/fs/content/chunks.py``,
   ``storage/blobs.py``). If a node dies, the new owners get copies.
5. The header is committed as a transaction, which the log of the request decides
   (``services/fs/namespace/transactions.py``, ``services/fs/namespace/sharding.py``, ``services/db/database.py``). If a
   node dies, the client repeats the write through another node.
6. The transaction is sent to the leader of its shard (``services/db/router.py``). If a node dies, the router tries the
   other replicas until a new leader answers.
7. The leader validates it and appends it to the log (``services/db/shard.py``, ``services/db/raft.py``,
   ``consensus/group.py``). If a node dies, the followers elect a new leader.
8. The followers accept or reject the entry; when a majority has synced it, it is acknowledged (``consensus/leader.py``,
   ``consensus/raft.py`` (followers), ``consensus/persistent_state.py``, ``storage/wal.py``). If a node dies, the
   remaining majority is sufficient.
9. Every replica applies it (``services/db/state_machine.py``, ``services/db/mvcc.py``). If a node dies, another node
   gets a replica.

Meanwhile, other modules repair the cluster: ``services/membership/swim.py`` detects the failure,
``services/membership/decision_rules.py`` declares the node offline, ``cluster/view.py`` holds the new membership, and
``consensus/raft.py`` elects leaders. ``services/fs/maintenance/repair.py`` and ``services/db/rebalance.py`` create new
replicas.

``cluster.follow_write`` shows these steps for one write. It captures all events meanwhile
(``testbed/event_capture.py``), including those of the category ``write``, which nodes publish only on request, and
``trace/write_hops.py`` turns them into captions.
"""

from gostore.services.fs.service import FsService

__all__ = ["FsService"]
