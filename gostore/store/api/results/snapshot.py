"""The snapshot of a store's cluster: what a client makes of the statuses of all nodes."""

from typing import Any, NotRequired, TypedDict

from gostore.common.adaptive_timeouts import PaceStatus
from gostore.store.api.results.apps import AppReport
from gostore.store.api.results.health import StoreHealth
from gostore.store.api.results.status import ActivityCounters, ServiceActivity


class NodeSnapshot(TypedDict):
    """A node in a snapshot."""

    name: str
    """The node's name."""
    zone: NotRequired[str]
    """Its zone, if the cluster has zones."""
    state: str
    """Its state in the newest membership view."""
    alive: bool
    """Whether its process exists."""
    paused: bool
    """Whether the process is suspended."""
    suspect: list[str]
    """The nodes that suspect it."""
    stale: bool
    """Whether it has not answered, so that its figures are older."""
    roles: list[str]
    """``master`` or ``follower``, if it votes in the masters' group."""
    epoch: int
    """The number of its own view."""
    incarnation: int
    """A number that grows with each start."""
    address: str | None
    """Its host and TCP port."""
    rest: str | None
    """The URL of its REST server, if it has one."""
    pid: int | None
    """Its process ID, if it has a process on this machine."""
    shards: list[int]
    """The shards that it leads."""
    shards_held: list[int]
    """The shards of which it has a replica."""
    chunks: int
    """The number of chunks on its disk."""
    bytes: int
    """Their total size."""
    counters: ActivityCounters
    """A selection of its statistics. It is empty until the node has answered."""
    pace: PaceStatus
    """The delays by which it adapts its timeouts. It is empty until the node has answered."""
    attributes: NotRequired[list[list[str]]]
    """The attributes of your services, each as ``[name, short text]``."""
    service_activity: NotRequired[dict[str, ServiceActivity]]
    """The activity of each of your services, by name."""


FaultyLink = TypedDict("FaultyLink", {"from": str, "to": str, "blocked": bool, "drop": float, "delay_s": float})
"""A link with an injected fault.

from: The sender.
to: The receiver.
blocked: Whether every message is lost.
drop: The probability of a loss, under all active faults together.
delay_s: Their delay.
"""


class ReplicaProgress(TypedDict, total=False):
    """The part of a replica's description that needs its own report, or a snapshot in flight."""

    role: str
    """Its role. This key and those up to ``timer`` need its own report."""
    term: int
    """Its term."""
    applied: int
    """The index of its last applied entry."""
    snapshot: int
    """The index at which its latest snapshot ends."""
    installed: int
    """The number of snapshots that it has received from a leader."""
    vote: str | None
    """Its vote in this term."""
    timer: list[float] | None
    """The rest and the length of its election timeout, in seconds."""
    sent_bytes: int
    """The part of a snapshot in flight that it has been sent."""
    size_bytes: int
    """The approximate size of that snapshot."""


class ReplicaPosition(ReplicaProgress):
    """The part of a replica's description that says how far its log is."""

    last: int | None
    """The index of its last entry, as far as the leader knows it."""
    state: str | None
    """The leader's progress state for it: ``probe``, ``replicate`` or ``snapshot``."""


class ReplicaSnapshot(ReplicaPosition):
    """A replica of a consensus group in a snapshot."""

    member: bool
    """Whether it is in the group's configuration."""
    down: bool
    """Whether it is dead or paused."""
    stale: bool
    """Whether it has not answered."""


class GroupSnapshot(TypedDict):
    """A consensus group in a snapshot."""

    name: str
    """``masters``, or ``shard`` and a number."""
    kind: str | None
    """``raft``, or the name of the policy. It is None until a node has reported it."""
    state: str
    """``led``, ``election``, ``leaderless`` (no candidate yet), ``no quorum``, ``unknown`` (no replica answers), or
    ``serving`` under a policy without leaders.
    """
    health: NotRequired[str]
    """A shard's state of health."""
    leader: str | None
    """The leader, if there is one."""
    term: int
    """The highest term."""
    quiet: bool
    """Whether the idle group has stopped its heartbeats."""
    last: int
    """The index of the last entry."""
    committed: int
    """The index of the last committed entry."""
    objects: int | None
    """The number of a shard's objects."""
    voters: list[str]
    """The voting replicas."""
    learners: list[str]
    """The replicas that do not vote yet."""
    outgoing: list[str]
    """The former voters during a change of the configuration."""
    decides_alone: str | None
    """The only voter, if there is just one."""
    replicas: dict[str, ReplicaSnapshot]
    """The replicas, by node."""


class RepairProgress(TypedDict):
    """The progress of the re-replication of chunks."""

    active: bool
    """Whether a node is repairing."""
    missing: int
    """The number of copies that are lacking."""
    copied: int
    """The number of copies made since the membership last changed."""
    without_node: NotRequired[int]
    """The number of lacking copies for which no node is available, if there are any."""


class LoadInterval(TypedDict):
    """The requests of a background load that have ended in one interval."""

    time_s: float
    """The interval's start, since that of the load."""
    throughput: float | None
    """The successful requests per second, or None after the end of sending."""
    median_ms: float | None
    """Their median latency."""
    p99_ms: float | None
    """The 99th percentile of their latency."""
    conflicts: float
    """The requests per second that have ended in a conflict."""
    failures: float
    """The requests per second that have timed out, found the store unavailable, or were refused."""


class LoadSnapshot(TypedDict):
    """A background load in a snapshot."""

    running: bool
    """Whether requests are still sent or awaited."""
    time_s: float
    """The cluster's present time, or that of the load's end."""
    error: str | None
    """The exception that has ended the load, as text."""
    sent_until_s: float | None
    """When sending has ended, since the load's start."""
    every_s: float
    """The length of an interval."""
    timeline: list[LoadInterval]
    """The intervals of the last minute."""
    faults: list[list[Any]]
    """The faults of these intervals, as ``[seconds since the load's start, text]``."""


class StoreSnapshot(TypedDict):
    """The present state of a store's cluster, in JSON values."""

    version: int
    """The version of this schema."""
    name: str
    """The cluster's name."""
    world: str
    """The backend, such as ``processes`` or ``simulation``."""
    time_s: float
    """The time since the cluster's start."""
    started_ms: int
    """The Unix time of the start."""
    running: bool
    """False before the start and after the stop."""
    begun: NotRequired[bool]
    """Whether a cluster that is not running has been started."""
    epoch: int
    """The number of the newest membership view."""
    master: str | None
    """That view's master."""
    replicas: int | None
    """The replication factor. This value and the next three are None until a node has reported them."""
    shards: int | None
    """The number of shards."""
    placement: str | None
    """The name of the placement class."""
    mechanisms: NotRequired[dict[str, str]]
    """The names of your classes in the slots ``detector``, ``gossip``, ``repair`` and ``reads``, by slot."""
    replication: str | None
    """The name of the shards' replication policy."""
    nodes: list[NodeSnapshot]
    """The nodes, in launch order."""
    arcs: list[list[Any]]
    """The ring as ``[start, end, owners]``, with tokens as 16 hexadecimal digits, and start ≤ token < end."""
    links: list[FaultyLink]
    """The links that have a fault."""
    overload: str | None
    """A warning about nodes that run late."""
    groups: list[GroupSnapshot]
    """The consensus groups: ``masters``, then the shards by number."""
    health: StoreHealth
    """The state of the stored data."""
    beliefs: dict[str, dict[str, str]]
    """For each answering node, the state in which it sees each member, or ``suspect``."""
    repair: RepairProgress
    """The progress of the re-replication of chunks."""
    apps: NotRequired[list[AppReport]]
    """The apps in the order of their starts, if the cluster has any."""
    load: NotRequired[LoadSnapshot]
    """The latest background load, if there was one."""
