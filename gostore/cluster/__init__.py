"""The data model of cluster membership: members, hash rings, membership views and callbacks for their changes.

It performs no I/O.
"""

from gostore.cluster.member_state import (
    GLOBAL_RING,
    LIVE,
    MASTERS_RING,
    TRANSITIONS,
    WAITING,
    Member,
    MemberChange,
    NodeState,
    is_legal,
    merge,
    node_of,
    replica_of,
)
from gostore.cluster.ring import (
    PLACEMENT,
    TOKENS,
    Arc,
    HashRing,
    Move,
    Placement,
    arcs_of,
    check_placement,
    diff,
)
from gostore.cluster.spread_ring import SpreadRing
from gostore.cluster.view import (
    DEFAULT_POLICY,
    Founders,
    Resolution,
    RingCache,
    RingSpec,
    View,
    changes_between,
    initial_shard_members,
)
from gostore.cluster.watchers import Watcher, Watchers
from gostore.core.ring_tokens import shard_key, token_of

__all__ = [
    "DEFAULT_POLICY",
    "GLOBAL_RING",
    "LIVE",
    "MASTERS_RING",
    "PLACEMENT",
    "TOKENS",
    "TRANSITIONS",
    "WAITING",
    "Arc",
    "Founders",
    "HashRing",
    "Member",
    "MemberChange",
    "Move",
    "NodeState",
    "Placement",
    "Resolution",
    "RingCache",
    "RingSpec",
    "SpreadRing",
    "View",
    "Watcher",
    "Watchers",
    "arcs_of",
    "changes_between",
    "check_placement",
    "diff",
    "initial_shard_members",
    "is_legal",
    "merge",
    "node_of",
    "replica_of",
    "shard_key",
    "token_of",
]
