"""The results that say whether data has all its copies."""

from typing import NotRequired, TypedDict


class ChunksHealth(TypedDict):
    """The health of all chunks together."""

    state: str
    """The worst state of any chunk."""
    copies: int
    """The number of copies on the nodes that answer."""
    missing: int
    """The number of copies that are lacking."""
    unreachable: int
    """The number of chunks that only absent nodes may hold."""
    lost: int
    """The number of chunks that no node holds."""
    exact: bool
    """False until all chunks are counted."""


class ReplicaHealth(TypedDict):
    """The part of a shard's health that follows from the reports of its replicas."""

    state: str
    """The shard's state of health."""
    leader: str | None
    """Its leader, if it has one that can commit."""
    holders: list[str]
    """The voters that report a replica."""
    voters: list[str]
    """Its voting replicas."""
    outgoing: NotRequired[list[str]]
    """During a change of voters, the previous ones, whose majority is needed too."""
    reached: int
    """The largest number of holders that one of them reaches."""
    needed: int
    """The number of replicas in the quorum of a write."""
    missing: int
    """The number of replicas that it lacks."""
    leaderless: bool
    """Whether its replication policy has no leaders."""


class ShardHealth(ReplicaHealth):
    """The health of one shard."""

    shard: int
    """The shard's number."""
    stall: NotRequired[str]
    """How your own replicated log has stalled, if it has."""
    stuck_leases: NotRequired[int]
    """The number of overdue leases whose keys and locks its leader cannot delete, if there are any."""


class VitalZone(TypedDict):
    """What the loss of one zone would stop."""

    masters: bool
    """Whether the masters' group would lose its majority."""
    shards: list[int]
    """The shards that would lose their quorum."""


class StoreHealth(TypedDict):
    """The state of all stored data."""

    state: str
    """The worst state of any item: ``healthy``, ``under-replicated``, ``unknown``, ``unreachable`` or ``lost``."""
    wanted: int
    """The number of copies that each item should have."""
    shards: list[ShardHealth]
    """All shards, by number."""
    chunks: ChunksHealth
    """A summary of all chunks."""
    vital_zones: NotRequired[dict[str, VitalZone]]
    """If the cluster has zones, each zone whose loss would stop the masters or some shards."""
