"""Reports the status of a node's shards, and of all shards, for the live view and other services."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, cast

from gostore.common.consistency_levels import LEVELS
from gostore.common.errors import BadRequest, GoStoreError, NotSupported, Unavailable
from gostore.store.api.health import AVAILABLE, HEALTHY, ReplicaReport, shard_health
from gostore.store.api.results.health import ReplicaHealth
from gostore.store.api.results.objects import ReplicaStatus, ReportedReplica, ShardReport
from gostore.store.api.results.places import ShardPlace
from gostore.store.api.results.status import DbStatus
from gostore.store.api.ring_tokens import shard_location
from gostore.store.db.policies.quorum import Quorum
from gostore.store.db.raft import RaftReplication
from gostore.store.db.replication import gather_tasks
from gostore.store.db.shard_host import ShardHost
from gostore.store.ring.member_state import LIVE, NodeState

DESCRIBE_TIMEOUT_S: Final = 1.0


def _authority(report: ReplicaStatus) -> tuple[bool, int]:
    """Return the sort key of a replica's status report: a leader outranks a follower, then the later generation."""
    return report["role"] == "primary", report["generation"]


def _holds(status: ReplicaStatus) -> bool:
    """Return whether a replica has its shard's data. A ``substitute`` serves the shard without them."""
    return status["role"] != "idle" and not status.get("substitute")


def _replica_report(status: ReplicaStatus) -> ReplicaReport:
    """Condense a replica's status. A policy that states no quorum and tracks no followers is trusted to serve alone."""
    voters = status["replicas"] or status["planned"]
    needed = status.get("write_quorum", len(voters) // 2 + 1 if "behind" in status else 1)
    serves = status["role"] == "primary"
    behind, outgoing = status.get("behind", []), status.get("outgoing", [])
    return ReplicaReport(serves, status["generation"], status["committed"], voters, needed, behind, outgoing)


class ReportingShardHost(ShardHost):
    """A host of shard replicas that reports their status and statistics."""

    def own_shards(self, numbers: Sequence[int] | None = None) -> list[ReportedReplica]:
        """Return the status of this node's replica of each shard, or of some: role, primary, generation and more."""
        statuses = [shard.status() for shard in self._shards if numbers is None or shard.number in numbers]
        return [{**status.to_wire(), "node": self._env.name} for status in statuses]

    async def all_shards(self) -> list[ShardReport]:
        """Return one status per shard of the cluster.

        It comes from the shard's leader, from another replica, or else from the membership view (with role unknown).
        ``health`` and ``holders`` are as this node observes them. ``primary`` is None unless the shard can commit.
        """
        answers = await self._survey(range(len(self._shards)))
        statuses = []
        for number in range(len(self._shards)):
            health = self._health(number, answers)
            reports = {name: answer[number] for name, answer in answers.items() if _holds(answer[number])}
            best = max(reports.values(), key=_authority, default=self._unknown_status(number))
            status: ShardReport = {
                **reports.get(health["leader"] or "", best),
                "health": health["state"],
                "holders": health["holders"],
                "leader": health["leader"],
            }
            if health["state"] not in AVAILABLE:
                status |= {"primary": None, "settled": False}
            statuses.append(status)
        return statuses

    async def can_spare(self, name: str, numbers: Sequence[int], deadline_s: float) -> bool:
        """Return whether these shards, which this node leads, provably do without an offline node's disk."""

        async def ask(number: int) -> bool:
            replication = self._shards[number].replication
            if not isinstance(replication, RaftReplication):  # A user's class may report the status of a Raft inside.
                return True
            try:
                return await replication.can_spare(name, deadline_s)
            except GoStoreError as error:
                self._env.log.info("shard %d may still need %s: %s", number, name, error.message)
                return False

        if not all(number in range(len(self._shards)) for number in numbers):
            raise BadRequest(f"numbers = {numbers!r:.60}: expected the numbers of shards")
        return all(await gather_tasks(self._env, "db-spare", map(ask, numbers)))

    async def locate(self, number: int) -> ShardPlace:
        """Return where a shard is: the owners to which requests are routed, its holders, its leader and its health."""
        health = self._health(number, await self._survey([number]))
        return shard_location(number, health, self._owners(self._cls.view, number))

    async def _survey(self, numbers: Sequence[int]) -> dict[str, dict[int, ReportedReplica]]:
        """Return the statuses of shards by node. All members are asked unless the owners prove these shards healthy."""
        live = self._cls.view.in_states(*LIVE)
        candidates = {name for number in numbers for name in self._candidates(number)}
        likely = [name for name in live if name in candidates]
        others = [name for name in live if name not in candidates]
        answers: dict[str, dict[int, ReportedReplica]] = {}
        for names in (likely, others):
            replies = await gather_tasks(self._env, "db-describe", (self._ask(name, numbers) for name in names))
            for name, reply in zip(names, replies, strict=True):
                if reply:
                    answers[name] = {status["shard"]: status for status in reply}
            if all(self._health(number, answers)["state"] == HEALTHY for number in numbers):
                break
        return answers

    def _health(self, number: int, answers: Mapping[str, dict[int, ReportedReplica]]) -> ReplicaHealth:
        view = self._cls.view
        members = [name for name, member in view.members.items() if member.state != NodeState.LEFT]
        away = [name for name in members if name not in answers or name not in view.online]
        reports = {name: _replica_report(answer[number]) for name, answer in answers.items() if _holds(answer[number])}
        return shard_health(reports, view.copies_wanted, members=members, away=away, leaderless=self._is_leaderless)

    def _unknown_status(self, number: int) -> ReportedReplica:
        """Return the status of a shard for which no replica has answered."""
        planned = list(self._owners(self._cls.view, number))
        return {
            "shard": number,
            "role": "unknown",
            "primary": None,
            "generation": 0,
            "replicas": [],
            "planned": planned,
            "last_index": 0,
            "committed": 0,
            "settled": False,
            "node": None,
        }

    async def _ask(self, name: str, numbers: Sequence[int]) -> list[ReportedReplica]:
        """Return the status of at least these shards at the node ``name``, or an empty list if it does not answer."""
        if name == self._env.name:
            return self.own_shards(numbers)
        args = [list(numbers)] if len(numbers) < len(self._shards) else []
        try:
            reply = await self._endpoint.call(name, "db", "describe", *args, timeout_s=DESCRIBE_TIMEOUT_S)
        except GoStoreError:
            return []
        return cast(list[ReportedReplica], reply.value)

    def status(self) -> DbStatus:
        """Return this node's database status, without sending any message."""
        statuses = [shard.replication.status() for shard in self._shards if shard.replication.role != "idle"]
        leads = [status.shard for status in statuses if status.role == "primary"]
        holds = [status.shard for status in statuses]
        unsettled = []
        if self._placement_failed_epoch and self._placement_failed_epoch == self._cls.view.epoch:
            unsettled.append("cannot assign shards to nodes: the placement raises an exception")
        for status in statuses:
            if "stall" in status.details:
                unsettled.append(f"waits for shard {status.shard}: {status.details['stall']}")
            elif status.role == "recovering":
                unsettled.append(f"takes over shard {status.shard}: {status.details['obstacle']}")
            elif status.role == "primary" and not status.settled:
                behind = status.details.get("behind", [])
                lacking = [name for name in status.planned if name not in status.members or name in behind]
                missing = ", ".join(lacking)
                unsettled.append(f"copies shard {status.shard} to {missing}" if missing else f"moves {status.shard}")
            elif status.role == "backup" and "obstacle" in status.details:
                unsettled.append(f"waits for shard {status.shard}: {status.details['obstacle']}")
            elif status.role == "backup" and self._env.name not in status.planned:
                unsettled.append(f"still holds shard {status.shard}")
        short = bool(self._memory.short([self._env.name]))
        described = (status.to_wire() for status in statuses)
        reports = {status["shard"]: _replica_report(status) for status in described if _holds(status)}
        return {
            "leads": leads,
            "holds": holds,
            "failures": [status.details["failure"] for status in statuses if "failure" in status.details],
            "stalls": [[status.shard, status.details["stall"]] for status in statuses if "stall" in status.details],
            "stuck_leases": [[shard.number, *stuck] for shard in self._shards if (stuck := shard.leases.stuck())],
            "replicas": [[shard, *report[:-1]] for shard, report in reports.items()],
            "outgoing": [[shard, report.outgoing] for shard, report in reports.items() if report.outgoing],
            "handovers": [status.details["handover"] for status in statuses if "handover" in status.details],
            "leaderless": self._is_leaderless,
            "unsettled": unsettled,
            "short_of_memory": short,
        }

    def applied_positions(self) -> list[list[Any]]:
        """Return for each replica here its shard, what it has applied as a version vector, and its prepared
        transactions. Raises :class:`NotSupported` for a policy whose replicas need not number their commands alike.
        """
        positions: list[list[Any]] = []
        for shard in self._shards:
            replication = shard.replication
            if isinstance(replication, Quorum):
                vector = replication.applied_vector()
            elif isinstance(replication, RaftReplication) or self._is_on_users_log:
                vector = {"log": shard.machine.applied}
            else:
                raise NotSupported(f"the policy {type(replication).__name__} does not say what a replica has applied")
            if replication.role != "idle":
                positions.append([shard.number, vector, list(shard.machine.prepared)])
        return positions

    def level_routes(self) -> list[list[Any]]:
        """Return for each shard whether this node serves a read at "one" itself, and the nodes that it would ask.

        The list is empty if the replication policy has no levels.
        """
        if not self._levels.policy:
            return []
        is_replica = self._serves_locally if self._is_leaderless else self._voters
        return [[bool(is_replica(number)), self._candidates(number)] for number in range(len(self._shards))]

    def accepted_levels(self, number: int, absent: Sequence[str]) -> list[list[str]]:
        """Return the levels of a read and of a write that this node would accept, if it also suspected ``absent``."""
        view = self._cls.view
        known = view if view.online else view.with_all_online()  # A node that has restarted may find no master.
        suspected = {*self._levels.suspected(), *absent}
        guard = replace(self._levels, view=lambda: known, suspected=lambda: suspected)

        def accepts(level: str, function: str) -> bool:
            try:
                guard.check(number, level, function)
            except Unavailable:
                return False
            return True

        return [[level for level in LEVELS if accepts(level, function)] for function in ("get", "commit")]

    def count_unserved(self, suspected: Sequence[str]) -> int:
        """Count the shards that this node holds or should hold, and of which it knows no leader with a quorum."""
        view = self._cls.view
        reachable = [name for name in view.in_states(*LIVE) if name not in suspected]
        count = 0
        for shard in self._shards:
            status = shard.replication.status().to_wire()
            if _holds(status):
                report = _replica_report(status)
                reached = sum(voter in reachable for voter in report.voters)
                count += shard.replication.primary not in reachable or reached < report.needed
            else:
                owners = self._owners(view, shard.number)
                count += self._env.name in owners or not any(owner in reachable for owner in owners)
        return count

    def counters(self) -> dict[str, int]:
        """Return the ``commits``, ``conflicts`` and ``retries`` since the start, and the ``leaderless`` shards.

        Commits and conflicts are counted where this node was the leader. ``leaderless`` counts the shards held here
        that have no known leader.
        """
        held = [shard.replication for shard in self._shards if shard.replication.role != "idle"]
        return {
            "commits": sum(shard.statistics.commits for shard in self._shards),
            "conflicts": sum(shard.statistics.conflicts for shard in self._shards),
            "retries": self._router.retries,
            "leaderless": sum(replication.primary is None for replication in held),
        }

    def statistics(self) -> dict[str, int]:
        """Return the counters, plus gauges such as the numbers of shards, objects and prepared transactions here."""
        statuses = [shard.status() for shard in self._shards]
        totals = {
            name: sum(status.details[name] for status in statuses)
            for name in ("objects", "size_bytes", "prepared", "coordinated")
        }
        return {
            **self.counters(),
            "transactions": sum(shard.statistics.transactions for shard in self._shards),
            "failed_conditions": sum(shard.statistics.failed_conditions for shard in self._shards),
            "aborts": sum(shard.statistics.aborts for shard in self._shards),
            "shards_primary": sum(status.role == "primary" for status in statuses),
            "shards_held": sum(status.role != "idle" for status in statuses),
            **totals,
        }
