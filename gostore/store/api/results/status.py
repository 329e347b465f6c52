"""What one node of the store reports about itself and about the membership."""

from typing import Any, NotRequired, TypedDict

from gostore.common.adaptive_timeouts import PaceStatus
from gostore.store.api.results.objects import Handover


class MemberBeliefs(TypedDict):
    """What one node believes about the membership."""

    node: str
    """The node's name."""
    epoch: int
    """The number of its membership view."""
    master: str | None
    """The master of that view."""
    members: dict[str, str]
    """The state of each member in that view, by name."""
    suspects: list[str]
    """The members that its failure detector suspects."""


class MemberRecord(TypedDict):
    """A member's record in a membership view."""

    state: str
    """The member's state, such as ``online``."""
    address: list[Any]
    """Its address, as ``[host, TCP port, UDP port]``."""
    rest_port: int
    """The port of its REST server, or 0 if it has none."""
    incarnation: int
    """A number that grows with each start."""
    disk: str
    """The ID of the disk with which it votes."""
    zone: NotRequired[str]
    """Its zone, if the cluster has zones."""


class VotingStatus(TypedDict):
    """A node's view of the masters' group, the Raft group that replicates the membership."""

    voters: list[str]
    """The voters. A node outside the group reports the members that its view chooses as voters."""
    leads: bool
    """Whether this node leads the group."""
    complete: bool
    """Whether every member that should vote is a voter. Only the leader can determine this."""
    outgoing: list[str]
    """During a change of voters, the previous ones, whose majority is needed too."""
    disk: str
    """The ID of the disk with which this node votes."""


class ChunkShortfall(TypedDict):
    """The part of a count of chunks that says what is lacking."""

    missing: int
    """The number of copies that are lacking."""
    unreachable: int
    """The number of chunks that only absent nodes may hold."""
    lost: int
    """The number of chunks that no node holds."""


class CensusStatus(ChunkShortfall):
    """The latest result of the census, which counts the copies of all chunks in the background."""

    nodes: dict[str, int]
    """The nodes that the counts cover, with their incarnations."""
    exact: bool
    """Whether the counts are up to date, and cover all members that answer."""
    restorable: int
    """The number of missing copies that repair can make now."""
    rounds: int
    """The number of completed rounds."""


class RepairStatus(TypedDict):
    """A node's work on the repair of chunks."""

    active: bool
    """Whether it is repairing."""
    missing: int
    """The number of copies that it has yet to make."""
    copied: int
    """The number of copies that it has made since the membership last changed."""
    lost: int
    """The number of chunks that it knows to have no intact copy."""
    unreachable: int
    """The number of its damaged chunks of which only absent nodes may hold an intact copy."""
    healed: int
    """The number of damaged chunks that it has replaced by an intact copy."""
    damaged: int
    """The number of damaged chunks that it has found."""


class DiskStatus(TypedDict):
    """The state of a node's disk."""

    free_bytes: int | None
    """The free space, or None if it is unlimited."""
    refuses: str
    """The reason why new chunks are rejected. It is empty if they are accepted."""


class ActivityCounters(TypedDict, total=False):
    """A selection of a node's statistics since its start."""

    calls: int
    """The number of requests executed, except those of ``admin``."""
    sent: int
    """The number of messages sent: ``comm.sent_frames``."""
    received: int
    """The number of messages received: ``comm.received_frames``."""
    dropped: int
    """The number of discarded messages or packets: the sum of ``comm.dropped_*``."""
    bytes_sent: int
    """The sum of ``comm.sent_bytes_*``."""
    bytes_received: int
    """The sum of ``comm.received_bytes_*``."""
    gossip: int
    """The number of messages of SWIM and gossip sent: ``cls.messages``."""
    commits: int
    """The number of commits as a leader: ``db.commits``."""
    conflicts: int
    """The number of failed validations: ``db.conflicts``."""
    wal_syncs: int
    """The number of syncs of the write-ahead log: ``wal.syncs``."""


class ServiceActivity(TypedDict):
    """What one of your services has done since its node's start."""

    calls: int
    """The number of calls."""
    failures: int
    """The number of its exceptions."""
    last_failure: str
    """The latest one, as text. It is empty if there was none."""


class ServicesStatus(TypedDict, total=False):
    """The part of a node's status that describes your services, if it has any."""

    services: list[str]
    """The names of your services."""
    service_activity: dict[str, ServiceActivity]
    """The activity of each, by name."""
    attributes: list[list[str]]
    """Their attributes, each as ``[name, short text]``."""
    outline: list[Any]
    """Their attributes in the form that the live view draws."""


class NodeStatus(ServicesStatus):
    """The status of a node of the store, which it reports without asking other nodes."""

    name: str
    """The node's name."""
    state: str
    """Its state in its own membership view."""
    epoch: int
    """The number of that view."""
    incarnation: int
    """A number that grows with each start."""
    cluster: str
    """The ID of its cluster."""
    master: str | None
    """The master of its view."""
    voting: VotingStatus
    """Its view of the masters' group."""
    roles: list[str]
    """``master`` or ``candidate``, if it votes in the masters' group."""
    suspect: list[str]
    """The members that it suspects."""
    cut_links: list[str]
    """The online members that it reaches only through another node."""
    replicas: int
    """The replication factor."""
    settings: dict[str, int | str]
    """The values of some settings that must be equal on all nodes, by name."""
    leaders: str
    """The setting ``db.leaders``."""
    placement: str
    """The name of the placement class."""
    mechanisms: NotRequired[dict[str, str]]
    """The names of your classes in the slots ``detector``, ``gossip``, ``repair`` and ``reads``, by slot."""
    members: dict[str, MemberRecord]
    """The members of its view, by name."""
    shard_count: int
    """The number of the cluster's shards."""
    limits: dict[str, int]
    """Its limits on the sizes of values and transactions, by name."""
    shards: list[int]
    """The shards that it leads."""
    shards_held: list[int]
    """The shards of which it has a replica."""
    shard_replicas: list[list[Any]]
    """Each replica with data, as ``[shard, whether it serves, generation, committed, voters, quorum, behind]``."""
    shard_outgoing: NotRequired[list[list[Any]]]
    """The shards whose voters are changing, as ``[shard, previous voters]``."""
    leaderless: bool
    """Whether the replication policy has no leaders."""
    unordered_writes: NotRequired[bool]
    """Present if your own policy has leaders, but may not validate each write against all earlier ones."""
    fixed_replicas: NotRequired[bool]
    """Present if the shards run on your own log, whose replicas do not move."""
    shard_failures: NotRequired[list[str]]
    """The exceptions that have stopped your own log."""
    shard_stalls: NotRequired[list[list[Any]]]
    """The shards in which your own log has stalled, as ``[shard, description]``."""
    stuck_leases: NotRequired[list[list[Any]]]
    """The shards in which it cannot end overdue leases, as ``[shard, number of leases, latest error]``."""
    handovers: NotRequired[list[Handover]]
    """The shards that it leads in the place of their preferred leader."""
    collection_deferred: NotRequired[bool]
    """Present if a garbage collection waits for its turn."""
    census: CensusStatus | None
    """The count of all chunks, or None if another node takes it."""
    chunks: int
    """The number of chunks on its disk."""
    bytes: int
    """Their total size."""
    repair: RepairStatus
    """Its work on the repair of chunks."""
    disk: DiskStatus
    """The state of its disk."""
    short_of_memory: bool
    """Whether it refuses new objects for lack of memory."""
    unsettled: list[str]
    """The reasons why it is not yet stable, which should pass by themselves."""
    pace: PaceStatus
    """The delays by which it adapts its timeouts."""
    counters: ActivityCounters
    """A selection of its statistics."""


class AppStatus(ServicesStatus):
    """The status of an app."""

    name: str
    """The name of the app's process."""
    incarnation: int
    """A number that grows with each start."""
    app: str
    """Its role in ``apps=``."""


class DbStatus(TypedDict):
    """What ``db`` contributes to a :class:`NodeStatus`, where the first six keys have names that begin with "shard"."""

    leads: list[int]
    holds: list[int]
    failures: list[str]
    stalls: list[list[Any]]
    stuck_leases: list[list[Any]]
    replicas: list[list[Any]]
    outgoing: list[list[Any]]
    handovers: list[Handover]
    leaderless: bool
    unsettled: list[str]
    short_of_memory: bool


class FsStatus(TypedDict):
    """What ``fs`` contributes to a :class:`NodeStatus`, under the same keys."""

    chunks: int
    bytes: int
    repair: RepairStatus
    census: CensusStatus | None
    collection_deferred: bool
    disk: DiskStatus
    unsettled: list[str]
