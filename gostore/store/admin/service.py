"""The ``admin`` service of a store node: status, statistics, events, link faults and policies.

The node that receives a request serves it itself.
"""

from __future__ import annotations

import asyncio
import math
import sys
from collections.abc import Callable, Mapping
from itertools import groupby
from typing import Any, Final, Protocol

from gostore.common.adaptive_timeouts import DELAY_S_MAX
from gostore.common.errors import BadRequest, GoStoreError, NotFound
from gostore.common.policy_slots import PolicySource
from gostore.common.system.env import Env
from gostore.store.admin.inventory import Inventory
from gostore.store.admin.known_clients import KnownClients
from gostore.store.admin.testbed_operations import ControlService
from gostore.store.api.results import omit_empty
from gostore.store.api.results.objects import ReplicaStatus, ReportedReplica
from gostore.store.api.results.places import FilePlace, KeyLocation
from gostore.store.api.results.status import (
    ActivityCounters,
    DbStatus,
    FsStatus,
    MemberRecord,
    NodeStatus,
    ServicesStatus,
    VotingStatus,
)
from gostore.store.api.ring_tokens import token_of
from gostore.store.comm import Call, Endpoint, remote, service
from gostore.store.config import NodeConfig
from gostore.store.mechanisms import METHODS
from gostore.store.ring import GLOBAL_RING, Arc, Member, NodeState, View, arcs_of

ARCS_MAX: Final = 4_096
GROUPS_MAX: Final = 256
"""Number of groups in one ``groups`` reply beyond which no further shards are listed."""

PINGED_MAX: Final = 16
"""Number of members that a node pings to measure the round-trip time, or to open its connections."""

_RARE_KEYS: Final = (
    "shard_outgoing", "unordered_writes", "fixed_replicas", "shard_failures", "shard_stalls", "handovers",
    "collection_deferred", "mechanisms", "stuck_leases",
)  # fmt: skip
"""The keys that a status has only while they apply."""


class Membership(Protocol):
    """The interface of the membership service (``cls``) that the admin service uses."""

    @property
    def view(self) -> View: ...
    def suspected(self) -> list[str]: ...
    def unsettled(self) -> list[str]: ...
    def voting(self) -> VotingStatus: ...
    def statistics(self) -> dict[str, Any]: ...
    async def set_placement(self, policy: PolicySource | None) -> int: ...


class DataService(Protocol):
    """The common interface of the ``db`` and ``fs`` services that the admin service uses."""

    def statistics(self) -> dict[str, Any]: ...
    async def warm_up(self, containers: Mapping[str, str]) -> None: ...


class Database(DataService, Protocol):
    """The interface of the ``db`` service that the admin service uses.

    ``counters`` returns only the statistics that are cheap to read, including ``commits`` and ``conflicts``.
    """

    def status(self) -> DbStatus: ...
    def counters(self) -> dict[str, int]: ...
    def count_unserved(self, suspected: list[str]) -> int: ...
    def own_shards(self) -> list[ReportedReplica]: ...
    def local_containers(self) -> dict[str, str]: ...
    def applied_positions(self) -> list[list[Any]]: ...


class Files(DataService, Protocol):
    """The interface of the ``fs`` service that the admin service uses."""

    def status(self) -> FsStatus: ...
    def hurry_collector(self) -> None: ...


class Locator(Protocol):
    """The interface of the ``fs`` service that reports where a file's replicas are stored."""

    async def locate(self, path: str) -> FilePlace: ...


class Consensus(Protocol):
    """The interface of the consensus driver that describes this node's Raft groups."""

    def described(self) -> list[dict[str, Any]]: ...


class StatisticsSource(Protocol):
    """The interface of any other node component whose statistics the admin service reports."""

    def statistics(self) -> dict[str, Any]: ...


class HostedServices(Protocol):
    """The interface of the node's user-defined services that the admin service uses."""

    def status(self) -> ServicesStatus: ...
    def packed_attributes(self) -> dict[str, Any]: ...


@service("admin")
class AdminService(ControlService):
    """The ``admin`` service of a store node, which reports its status and statistics and accepts control requests.

    ``figures`` maps names to further components for :meth:`statistics`. The callback ``stop`` shuts the node down.
    """

    startup_categories = ("cls", "protocol", "fault")  # with the output and the failures of users' services

    def __init__(
        self,
        env: Env,
        endpoint: Endpoint,
        config: NodeConfig,
        *,
        membership: Membership,
        db: Database,
        fs: Files,
        locator: Locator,
        consensus: Consensus,
        contents: Inventory,
        hosted: HostedServices | None,
        figures: dict[str, StatisticsSource],
        stop: Callable[[], None],
    ) -> None:
        super().__init__(env, endpoint, stop)
        self._config = config
        self._membership = membership
        self._db = db
        self._fs = fs
        self._locator = locator
        self._consensus = consensus
        self._figures = figures
        self._stop = stop
        self.contents = contents
        self.clients = KnownClients(endpoint)
        self._hosted = hosted
        self._limits = config.limits.to_wire()

    @property
    def _view(self) -> View:
        return self._membership.view

    @remote
    async def ping(self, call: Call) -> dict[str, Any]:
        """Return this node's name, incarnation and membership epoch, and whether it appears to be partitioned.

        ``cut_off`` is true if this node is offline, or suspects or cannot reach most members. A client is then better
        served by another node. A ping with data asks for an announcement of each new epoch.
        """
        if call.data:
            self.clients.note_follower(call.source)
        me = self._view.members.get(self._env.name)
        is_offline = me is not None and me.state is NodeState.OFFLINE
        unreached = {*self._membership.suspected(), *filter(self._endpoint.presence.is_silent, self._view.online)}
        return {
            "name": self._env.name,
            "incarnation": self._endpoint.incarnation,
            "epoch": self._view.epoch,
            "cut_off": is_offline or 2 * len(unreached) > len(self._view.online),
        }

    @remote
    async def status(self, call: Call) -> NodeStatus:
        """Return this node's status report, without calling other nodes."""
        view = self._view
        db = self._db.status()
        fs = self._fs.status()
        me = view.members.get(self._env.name)
        services: ServicesStatus = {} if self._hosted is None else self._hosted.status()
        status: NodeStatus = {
            "name": self._env.name,
            "state": str(me.state) if me else str(NodeState.JOINING),
            "epoch": view.epoch,
            "incarnation": self._endpoint.incarnation,
            "cluster": view.cluster,
            "master": view.master,
            "voting": self._membership.voting(),
            "roles": self._roles(view),
            "suspect": self._membership.suspected(),
            "cut_links": [name for name in view.online if self._endpoint.presence.relay(name)],
            "replicas": view.rings[GLOBAL_RING].replicas,
            "settings": {
                "ring.replicas": self._config.ring.replicas,
                "db.replication": self._config.db.replication,
                "cls.profile": self._config.cls.profile,
            },
            "leaders": self._config.db.leaders,
            "placement": view.policy.name if view.policy else "HashRing",
            "mechanisms": {slot: source["name"] for slot, source in self._config.policies.items() if slot in METHODS},
            "members": {name: _describe(member) for name, member in view.members.items()},
            "shard_count": self._config.db.shards,
            "limits": self._limits,
            "shards": db["leads"],
            "shards_held": db["holds"],
            "shard_replicas": db["replicas"],
            "shard_outgoing": db["outgoing"],
            "leaderless": db["leaderless"],
            "unordered_writes": not (self._config.has_ordered_writes or db["leaderless"]),
            "fixed_replicas": bool(self._config.log_class),
            "shard_failures": db["failures"],
            "shard_stalls": db["stalls"],
            "stuck_leases": db["stuck_leases"],
            "handovers": db["handovers"],
            "collection_deferred": fs["collection_deferred"],
            "census": fs["census"],
            "chunks": fs["chunks"],
            "bytes": fs["bytes"],
            "repair": fs["repair"],
            "disk": fs["disk"],
            "short_of_memory": db["short_of_memory"],
            "unsettled": [*self._unsettled(me), *db["unsettled"], *fs["unsettled"]],
            "pace": self._endpoint.pace.described(),
            "counters": self._counters(),
            **services,
        }
        return omit_empty(status, *_RARE_KEYS)

    @remote
    async def greet(self, call: Call, address: list[Any] | None) -> None:
        """Record the address of the calling app, so that this node's services can call it, or forget it."""
        self.clients.greet(call.source, address)

    @remote
    async def inherit_apps(self, call: Call, apps: dict[str, Any]) -> None:
        self.clients.inherit(apps)

    @remote
    async def forget_faults(self, call: Call, has_lagged: bool, keeps_pace: bool) -> None:
        """Forget what delays and failures have taught this node, so that the trials of an experiment are independent.

        ``has_lagged`` says that a fault may also have delayed this node's timers. With ``keeps_pace``, the measured
        delays stay.
        """
        round_trip_s = math.inf if keeps_pace else await self._ping_members(DELAY_S_MAX)
        self._endpoint.pace.forget(asyncio.get_running_loop().time(), round_trip_s, lag=has_lagged and not keeps_pace)

    @remote
    async def hurry_collector(self, call: Call) -> None:
        """Start a deferred garbage collection now."""
        self._fs.hurry_collector()

    @remote
    async def local_containers(self, call: Call) -> dict[str, Any]:
        """Return the ``containers`` that this node's replicas of the catalogue list, and its ``incarnation``."""
        return {"containers": self._db.local_containers(), "incarnation": self._endpoint.incarnation}

    @remote
    async def applied_positions(self, call: Call) -> dict[str, Any]:
        """Return how far each of this node's ``replicas`` has applied its shard's commands."""
        return {"replicas": self._db.applied_positions()}

    @remote
    async def warm_up(self, call: Call, containers: dict[str, str]) -> None:
        """Do now what the first use of these containers would have to do. This writes nothing."""
        await self._db.warm_up(containers)
        await asyncio.gather(self._fs.warm_up(containers), self._ping_members(4 * DELAY_S_MAX, connects=True))

    async def _ping_members(self, timeout_s: float, *, connects: bool = False) -> float:
        """Ping online members concurrently. Return the longest round-trip time, or ``timeout_s`` if none answers."""
        loop = asyncio.get_running_loop()
        began_s = loop.time()

        async def ping(name: str) -> float | None:
            try:
                if connects:  # The TCP handshake takes one round trip, like the ping.
                    self._endpoint.connect(name)
                await self._endpoint.call(name, "admin", "ping", timeout_s=timeout_s, attempts=1)
            except GoStoreError:
                return None
            return loop.time() - began_s

        others = [name for name in self._view.online if name != self._env.name]
        pinged = self._env.rng.sample(others, min(len(others), PINGED_MAX))
        times_s = await asyncio.gather(*map(ping, pinged))
        return max((time_s for time_s in times_s if time_s is not None), default=timeout_s if pinged else 0.0)

    @remote
    async def service_objects(self, call: Call) -> dict[str, Any]:
        """Return the serialized attributes of each user-defined service."""
        return {} if self._hosted is None else self._hosted.packed_attributes()

    @remote
    async def clock(self, call: Call) -> float:
        """Return the present reading of the clock from which this node's events take their ``time_s``."""
        return self._env.events.time_s()

    @remote
    async def version(self, call: Call) -> str:
        """Return the release that this node runs. The status omits it, so that simulated runs do not depend on it."""
        return str(sys.modules["gostore"].__version__)

    def _roles(self, view: View) -> list[str]:
        if view.master == self._env.name:
            return ["master"]
        return ["candidate"] if self._env.name in view.masters else []

    def _unsettled(self, me: Member | None) -> list[str]:
        if me is None or not me.online or me.incarnation < self._endpoint.incarnation:
            return ["has not joined yet"]
        return self._membership.unsettled()

    def _counters(self) -> ActivityCounters:
        cls = self._membership.statistics()
        db = self._db.counters()
        comm = self._endpoint.statistics()

        def total(prefix: str) -> int:
            return sum(count for what, count in comm.items() if what.startswith(prefix))

        counters: ActivityCounters = {
            # Exclude admin requests: a live view that polls once per second should not count as load.
            "calls": total("requests_") - comm.get("requests_admin", 0),
            "sent": comm.get("sent_frames", 0),
            "received": comm.get("received_frames", 0),
            "dropped": total("dropped_"),
            "bytes_sent": total("sent_bytes_"),
            "bytes_received": total("received_bytes_"),
            "gossip": cls.get("messages", 0),
            "commits": db["commits"],
            "conflicts": db["conflicts"],
        }
        if (wal := self._figures.get("wal")) is not None:
            counters["wal_syncs"] = wal.statistics().get("syncs", 0)
        return counters

    def alarms(self) -> dict[str, tuple[str, float, str]]:
        """Return the metrics that an operator should alert on, as name -> (type, value, description)."""
        view = self._view
        fs = self._fs.status()
        db = self._db.counters()
        states = [member.state for member in view.members.values()]
        free = fs["disk"]["free_bytes"]
        memory = self._env.memory_bytes()
        unserved = self._db.count_unserved(self._membership.suspected())
        census = fs.get("census") or {"missing": 0, "unreachable": 0, "exact": True}  # One node reports for all.
        unreachable = census["unreachable"] + fs["repair"].get("unreachable", 0)
        metrics: dict[str, tuple[str, float, str]] = {
            "members_online": ("gauge", len(view.online), "Members that are online, according to this node."),
            "members_offline": ("gauge", states.count(NodeState.OFFLINE), "Members that are offline."),
            "shards_without_leader": ("gauge", unserved, "Shards for which this node misses a leader with a quorum."),
            "copies_missing": ("gauge", census["missing"], "Missing chunk copies, on the node that takes the census."),
            "chunks_unreachable": ("gauge", unreachable, "Chunks that only absent members can hold."),
            "census_incomplete": ("gauge", not census["exact"], "1 while chunks may be lost without being counted."),
            "copies_damaged_total": (
                "counter",
                fs["repair"]["damaged"],
                "Damaged copies of chunks found here: the disk may be failing.",
            ),
            "chunks_lost": (
                "gauge",
                fs["repair"]["lost"],
                "Chunks that this node knows to have no intact copy anywhere.",
            ),
            "disk_refuses_files": ("gauge", bool(fs["disk"]["refuses"]), "1 when the disk is too full for new files."),
            "memory_refuses_objects": (
                "gauge",
                self._db.status()["short_of_memory"],
                "1 when memory is too low for new objects.",
            ),
            "commits_total": ("counter", db["commits"], "Transactions committed by leaders on this node."),
            "conflicts_total": ("counter", db["conflicts"], "Transactions refused because of a conflict."),
        }
        if free is not None:
            metrics["disk_free_bytes"] = ("gauge", free, "Free bytes of the disk with the data directory.")
        if memory is not None:
            metrics["memory_bytes"] = ("gauge", memory, "Resident memory of the process.")
        return metrics

    @remote
    async def statistics(self, call: Call) -> dict[str, Any]:
        """Return the cumulative statistics of each component of the node, by component name."""
        return {
            "comm": self._endpoint.statistics(),
            "cls": self._membership.statistics(),
            "db": self._db.statistics(),
            "fs": self._fs.statistics(),
            **{name: part.statistics() for name, part in self._figures.items()},
            "tasks": {"running": len(self._env.tasks), "failed": self._env.tasks.failed},
        }

    @remote
    async def groups(self, call: Call) -> dict[str, Any]:
        """Describe the replication groups that this node belongs to.

        The reply has the keys ``replication`` (the shards' policy) and ``groups``. Each group has:

        - ``name``, ``kind`` (``raft`` or the policy's name), ``role``, ``term``, ``leader`` and ``quiet``;
        - for a shard, the number of its ``objects``;
        - the log indices ``last``, ``committed``, ``applied`` and ``snapshot`` (the latest snapshot);
        - ``installed`` (snapshots received from a leader) and ``size_bytes`` (approximate size of a snapshot);
        - ``voters``, ``learners`` and ``outgoing``;
        - ``vote`` (this node's vote in this term) and ``timer`` (seconds until it requests votes, and the timeout);
        - on the leader, ``followers``: name -> ``state`` (probe, replicate or snapshot), ``match``, and ``sent_bytes``
          of a snapshot in flight.

        For a policy that does not use consensus, the fields are derived from the status of its shards.
        """
        policy = self._config.policies.get("replication")
        replication = PolicySource.from_wire(policy).name if policy else self._config.db.replication
        groups = [{"kind": "raft", **group} for group in self._consensus.described()]
        known = {group["name"]: group for group in groups}
        for shard in self._db.own_shards():
            name = f"shard {shard['shard']}"
            if name in known:
                known[name]["objects"] = shard["objects"]
            elif shard["role"] != "idle" and len(groups) < GROUPS_MAX:
                groups.append({"kind": replication, "name": name, **_as_group(shard)})
        return {"replication": replication, "groups": groups}

    @remote
    async def arcs(self, call: Call, limit: int = ARCS_MAX) -> list[Any]:
        """Return the arcs of the hash ring as ``[start, end, owners]``, merging adjacent arcs with the same owners.

        Ring tokens are given as 16 hexadecimal digits.
        """
        return merged_arcs(arcs_of(self._view.ring()), min(limit, ARCS_MAX))

    @remote
    async def locate(self, call: Call, key: str) -> KeyLocation:
        """Return a key's token on the hash ring and its preference list."""
        raw = key.encode()
        return {"key": key, "token": f"{token_of(raw):016x}", "owners": list(self._view.resolve(raw).owners)}

    @remote
    async def locate_file(self, call: Call, path: str) -> FilePlace:
        """Return where a file's directory entry and chunks belong, and which nodes currently hold them."""
        return await self._locator.locate(path)

    @remote
    async def inventory(self, call: Call, question: str, argument: Any) -> Any:
        """Tell the store's index what this node holds; see :mod:`gostore.store.admin.inventory`."""
        return self.contents.answer(question, argument)

    @remote
    async def install(self, call: Call, slot: str, policy: dict[str, Any] | None) -> dict[str, int]:
        """Install a user's policy class on every node, or restore the default if ``policy`` is None.

        Return the membership ``epoch`` of the change. ``slot`` names the replaceable component. Only ``placement`` can
        change at run time; any other raises ``NotFound``. Raises ``BadRequest`` if ``policy`` is malformed, and
        ``PolicyError`` if its class is invalid.
        """
        if slot != "placement":
            raise NotFound(f"slot {slot!r} cannot be changed while the cluster runs; only the `placement` policy can")
        try:
            source = PolicySource.from_wire(policy) if policy is not None else None
        except ValueError as error:
            raise BadRequest(str(error)) from None
        return {"epoch": await self._membership.set_placement(source)}


_ROLES: Final = {"primary": "leader", "recovering": "candidate"}


def _as_group(shard: ReplicaStatus) -> dict[str, Any]:
    """Convert the status of a shard that does not use Raft to the fields that describe a Raft group."""
    return {
        "role": _ROLES.get(shard["role"], "follower"),
        "term": shard["generation"],
        "leader": shard["primary"],
        "quiet": False,
        "last": shard["last_index"],
        "committed": shard["committed"],
        "applied": shard.get("applied", shard["committed"]),
        "snapshot": 0,
        "installed": 0,
        "size_bytes": shard.get("size_bytes", 0),
        "objects": shard["objects"],
        "voters": shard["replicas"],
        "learners": [],
        "outgoing": [],
        "followers": {},
    }


def _describe(member: Member) -> MemberRecord:
    record: MemberRecord = {
        "state": str(member.state), "address": member.address.to_wire(), "rest_port": member.rest_port,
        "incarnation": member.incarnation, "disk": member.disk, "zone": member.zone,
    }  # fmt: skip
    return omit_empty(record, "zone")


def merged_arcs(arcs: list[Arc], limit: int) -> list[Any]:
    """Merge adjacent ring arcs that have the same owners, and return them as ``[start, end, owners]``.

    If more than ``limit`` remain, arcs are merged by their first owner instead, and at most ``limit`` are returned.
    """
    merged = _merge(arcs, lambda arc: arc.owners)
    if len(merged) > limit:
        merged = _merge(arcs, lambda arc: arc.owners[:1])[:limit]
    return [[f"{start:016x}", f"{end % (1 << 64):016x}", list(owners)] for start, end, owners in merged]


def _merge(arcs: list[Arc], key: Callable[[Arc], tuple[str, ...]]) -> list[tuple[int, int, tuple[str, ...]]]:
    runs = [list(run) for _, run in groupby(arcs, key)]
    return [(run[0].start, run[-1].end, run[0].owners) for run in runs]
