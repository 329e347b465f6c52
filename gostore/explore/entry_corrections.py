"""The corrections that change what an entry of ``gs.algorithms`` does in a run.

A token or recording from before such a correction still opens, but its steps may no longer apply. The replay then names
the correction, and the release that repeats the run. Add a row whenever a change to an entry alters its messages,
timers, random draws or saved values for the same inputs.

The *revision* in a token is the number of the last row that concerned its classes, so rows are only ever appended.
The next row has the release ``0.3.0.post4572+g9514fd92b``.
"""

from __future__ import annotations

from typing import Final, NamedTuple


class Correction(NamedTuple):
    """One change to the behaviour of a module of the library."""

    module: str
    """The name of the module in ``gostore/algorithms``, such as "cyclon"."""
    release: str
    """The last release without the change, as ``gostore --version`` prints it."""
    change: str
    """What is different now, as a clause: "Cyclon now starts its periods at random phases"."""


FIRST_LIBRARY_RELEASE: Final = "0.3.0.post2572+g7f63e5d95"
SECOND_LIBRARY_RELEASE: Final = "0.3.0.post3022+g7bdb763b7"
THIRD_LIBRARY_RELEASE: Final = "0.3.0.post3265+g86cd62d8c"
FOURTH_LIBRARY_RELEASE: Final = "0.3.0.post4173+g0ea3ea4da"

CORRECTIONS: Final[list[Correction]] = [
    Correction("heartbeat_detector", FIRST_LIBRARY_RELEASE, "HeartbeatDetector now suspects a node that was removed"),
    Correction("plumtree", FIRST_LIBRARY_RELEASE, "Plumtree without a graph now follows joins and removals"),
    Correction("cole_vishkin", FIRST_LIBRARY_RELEASE, "ColeVishkin now stops instead of failing on a broken ring"),
    Correction("luby", FIRST_LIBRARY_RELEASE, "Luby now ignores a restarted neighbour that is out of step"),
    Correction("bellman_ford", FIRST_LIBRARY_RELEASE, "BellmanFord now sends the length of the edge with a distance"),
    Correction("total_order_broadcast", FIRST_LIBRARY_RELEASE, "TotalOrderBroadcast now limits its batches"),
    Correction("causal_broadcast", FIRST_LIBRARY_RELEASE, "CausalBroadcast now sorts a burst of held values"),
    Correction("cyclon", FIRST_LIBRARY_RELEASE, "Cyclon now starts its periods at random phases"),
    Correction("broadcast", FIRST_LIBRARY_RELEASE, "the ordered broadcasts now release a long backlog in portions"),
    Correction("raymond", FIRST_LIBRARY_RELEASE, "a restarted node of Raymond now asks its neighbours for the token"),
    Correction("chandy_lamport", FIRST_LIBRARY_RELEASE, "ChandyLamport now skips the snapshots that a restart breaks"),
    Correction("push_sum", FIRST_LIBRARY_RELEASE, "PushSum now starts its periods at random phases"),
    Correction("swim", FIRST_LIBRARY_RELEASE, "SWIM now starts its periods at random phases"),
    Correction("hyparview", FIRST_LIBRARY_RELEASE, "HyParView now has random phases, and probes its spare nodes"),
    Correction("chord", FIRST_LIBRARY_RELEASE, "Chord now has random phases, and a lookup calls the key's owner"),
    Correction("kademlia", FIRST_LIBRARY_RELEASE, "Kademlia now has random phases, and fills its buckets evenly"),
    Correction("numbering", FIRST_LIBRARY_RELEASE, "a restarted node now uses new sequence numbers"),
    Correction("replica", FIRST_LIBRARY_RELEASE, "a log now limits, batches and backs off its commands"),
    Correction("raft", FIRST_LIBRARY_RELEASE, "Raft now steps down without a majority, and adapts its timeouts"),
    Correction("signed_replica", FIRST_LIBRARY_RELEASE, "commands are now signed, and a restarted node catches up"),
    Correction("pbft", FIRST_LIBRARY_RELEASE, "PBFT now votes on digests, and signs its view changes"),
    Correction("streamlet", FIRST_LIBRARY_RELEASE, "Streamlet now relays signed votes"),
    Correction("nakamoto", FIRST_LIBRARY_RELEASE, "a restarted miner now fetches the chain before it mines"),
    Correction("multi_paxos", FIRST_LIBRARY_RELEASE, "a leader of MultiPaxos now steps down without a quorum"),
    Correction("viewstamped_replication", FIRST_LIBRARY_RELEASE, "a primary now steps down without a majority"),
    Correction("chain_replication", FIRST_LIBRARY_RELEASE, "the head of a chain now answers a repeated update"),
    Correction("dynamo", FIRST_LIBRARY_RELEASE, "a write of Dynamo now has a rank, and the context of its client"),
    Correction("two_phase_commit", FIRST_LIBRARY_RELEASE, "a participant that has not voted yes now aborts on its own"),
    Correction("replica", SECOND_LIBRARY_RELEASE, "a log under load now adapts its window and its resending"),
    Correction("raft", SECOND_LIBRARY_RELEASE, "Raft now refills a lost log, and allows for late messages"),
    Correction("signed_replica", SECOND_LIBRARY_RELEASE, "an edited request now keeps its client's signature"),
    Correction("primary_backup", SECOND_LIBRARY_RELEASE, "a backup now keeps commands that have overtaken others"),
    Correction("dynamo", SECOND_LIBRARY_RELEASE, "Dynamo now marks the versions of put, and never reconciles them"),
    Correction("cops", SECOND_LIBRARY_RELEASE, "COPS now repeats writes as fast as they are acknowledged"),
    Correction("hyparview", SECOND_LIBRARY_RELEASE, "HyParView now spreads the walks of simultaneous joins"),
    Correction("raft_membership", SECOND_LIBRARY_RELEASE, "Raft now checks its quorum before it removes a server"),
    Correction("raft_snapshots", SECOND_LIBRARY_RELEASE, "a snapshot now keeps shared parts and all IDs of submit"),
    Correction("shards", SECOND_LIBRARY_RELEASE, "Shards now has sessions, and trusts no single Byzantine replica"),
    Correction("kademlia", THIRD_LIBRARY_RELEASE, "a subclass of Kademlia now fills its buckets and joins like it"),
    Correction("dynamo", THIRD_LIBRARY_RELEASE, "a put of Dynamo no longer counts toward the 16 siblings of write"),
    Correction("dynamo", FOURTH_LIBRARY_RELEASE, "with an own reconcile, a write without a context is now a sibling"),
]
