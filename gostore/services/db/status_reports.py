"""Reports the status of a node's shards, and of all shards, for the live view and other services."""

from __future__ import annotations

from typing import Any, Final, cast

from gostore.core.errors import GoStoreError
from gostore.services.db.replication import gather_tasks
from gostore.services.db.shard_host import ShardHost

DESCRIBE_TIMEOUT_S: Final = 1.0


def _authority(report: dict[str, Any]) -> tuple[bool, int]:
    """Return the sort key of a replica's status report: a leader outranks a follower, then the later generation."""
    return report["role"] == "primary", report["generation"]


class ReportingShardHost(ShardHost):
    """A host of shard replicas that reports their status and statistics."""

    def own_shards(self) -> list[dict[str, Any]]:
        """Return the status of this node's replica of each shard: role, primary, generation, replicas and more."""
        statuses = [shard.status() for shard in self._shards]
        return [{**status.to_wire(), "node": self._env.name} for status in statuses]

    async def all_shards(self) -> list[dict[str, Any]]:
        """Return one status per shard of the cluster.

        It comes from the shard's leader, from another replica, or else from the membership view (with role unknown).
        """
        numbers = range(len(self._shards))
        candidates = {name for number in numbers for name in self._candidates(number)}
        primaries = {self._primary(number) or "" for number in numbers}
        nodes = [name for name in sorted(candidates | primaries) if name in self._cls.view.online]
        answers = await gather_tasks(self._env, "db-describe", map(self._ask, nodes))
        statuses = []
        for number in numbers:
            reports = [answer[number] for answer in answers if answer and answer[number]["role"] != "idle"]
            statuses.append(max(reports, key=_authority, default=self._unknown_status(number)))
        return statuses

    def _unknown_status(self, number: int) -> dict[str, Any]:
        """Return the status of a shard for which no replica has answered."""
        planned = list(self._owners(self._cls.view, number))
        primary = self._primary(number)
        return {
            "shard": number,
            "role": "unknown",
            "primary": primary,
            "generation": 0,
            "replicas": [],
            "planned": planned,
            "last_index": 0,
            "committed": 0,
            "settled": False,
            "node": primary,
        }

    async def _ask(self, name: str) -> list[Any]:
        """Return the status of each shard at the node ``name``, or an empty list if that node does not answer."""
        if name == self._env.name:
            return self.own_shards()
        try:
            reply = await self._endpoint.call(name, "db", "describe", timeout_s=DESCRIBE_TIMEOUT_S)
        except GoStoreError:
            return []
        return cast(list[Any], reply.value)

    def status(self) -> dict[str, Any]:
        """Return this node's database status, without sending any message.

        ``leads`` and ``holds`` list shard numbers. ``unsettled`` describes problems that should be transient.
        """
        statuses = [shard.replication.status() for shard in self._shards if shard.replication.role != "idle"]
        leads = [status.shard for status in statuses if status.role == "primary"]
        holds = [status.shard for status in statuses]
        unsettled = []
        if self._placement_failed_epoch and self._placement_failed_epoch == self._cls.view.epoch:
            unsettled.append("cannot assign shards to nodes: the placement raises an exception")
        for status in statuses:
            if status.role == "recovering":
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
        return {"leads": leads, "holds": holds, "unsettled": unsettled, "short_of_memory": short}

    def counters(self) -> dict[str, int]:
        """Return the ``commits``, ``conflicts`` and ``retries`` since the start, and the ``leaderless`` shards.

        Commits and conflicts are counted where this node was the leader. ``leaderless`` counts the shards held here
        that have no known leader.
        """
        held = [shard.replication for shard in self._shards if shard.replication.role != "idle"]
        return {
            "commits": sum(shard.commits for shard in self._shards),
            "conflicts": sum(shard.conflicts for shard in self._shards),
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
            "shards_primary": sum(status.role == "primary" for status in statuses),
            "shards_held": sum(status.role != "idle" for status in statuses),
            **totals,
        }
