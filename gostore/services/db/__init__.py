"""The database service: a sharded, replicated store of nested objects in containers (key-value collections), with
transactions.

:mod:`gostore.services.db.service` has the remote functions, :mod:`gostore.services.db.shard_host` hosts a node's
replicas, and :mod:`gostore.services.db.router` forwards requests to the leader of a shard. A shard
(:mod:`gostore.services.db.shard`) is a state machine (:mod:`gostore.services.db.state_machine`) on top of a replicated
log (:mod:`gostore.services.db.raft`). A transaction across shards has a :mod:`~gostore.services.db.coordinator`, which
collects the vote of each :mod:`~gostore.services.db.participant`.

A lease is ordinary objects in two system containers (``core/lease_records.py``), so logs and snapshots have no format
for it. Only its shard's leader knows the deadline (``services/db/lease_keeper.py``). Locks and elections are client
code (``client/coordination/locks.py``).

The package is flat, because most of its modules share the commands and the state of one shard.
"""

from gostore.services.db.service import DbService

__all__ = ["DbService"]
