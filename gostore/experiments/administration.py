"""The profile ``admin`` of ``gostore sim``: adds, removes and replaces nodes while another node fails.

A schedule is a series of *episodes*, each one :class:`~gostore.faults.Step`. An episode begins on a settled cluster,
makes the public calls of one operation, and injects one fault shortly before or during them. The store tolerates that
fault, so the run's usual checks must hold. If the fault came first, every shard must also accept a write before it is
healed. A call may fail while the fault lasts, but must succeed when it is repeated afterwards, and a removal that
returns must have happened.
"""

from __future__ import annotations

import asyncio
import itertools
import random
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from typing import Final

from gostore.common.errors import BadRequest, GoStoreError, Unavailable
from gostore.experiments.consistency_workload import write_to_every_shard
from gostore.faults import Nemesis, Step
from gostore.faults.generators import ADMIN
from gostore.sim import SimCluster
from gostore.store.ring import NodeState

CLUSTER_SIZE_MIN: Final = 3
"""The smallest cluster that tolerates a fault. A removal from it is followed by an addition."""

CLUSTER_SIZE_MAX: Final = 5
"""The size up to which a cluster grows, unless it starts larger."""

FAULTS: Final = ("kill", "power_cut", "pause", "isolate", "full_disk", "lose_disk", "lose_disk")
"""The kinds of fault in an episode. A kind that is listed twice is chosen twice as often."""

DELAYS_S: Final = (-4.0, -1.0, -0.1, 0.0, 0.0, 0.002, 0.01, 0.1, 1.0, 5.0)
"""The times from a request to its fault. Most lie within the two seconds that the detection of a failure takes."""

LASTING_S: Final = (1.0, 4.0)
"""The range of the time for which a fault lasts once the request has been made."""

SYNC_S: Final = (0.0, 0.0, 0.05)
"""The durations of a sync during an episode. With slow disks, a handover takes long enough to be interrupted."""

SETTLE_S: Final = 60.0


@dataclass(frozen=True, slots=True)
class Episode:
    """The arguments of a step. The node ``add`` is added, and then the node ``remove`` is removed; either may be "".

    With ``crashed``, the node to remove is killed first. The ``fault`` strikes the node ``victim`` ``delay_s`` after
    the request, or as soon as the request has ended. A negative delay puts the fault before the request.
    """

    add: str = ""
    remove: str = ""
    crashed: bool = False
    fault: str = ""
    victim: str = ""
    delay_s: float = 0.0
    sync_s: float = 0.0

    def to_step(self, at_s: float, until_s: float) -> Step:
        """Return the step of this episode, without the arguments that have their defaults."""
        arguments = {name: value for name, value in asdict(self).items() if value}
        return Step(round(at_s, 3), round(until_s, 3), ADMIN, arguments)

    @classmethod
    def from_step(cls, step: Step) -> Episode:
        """Return the episode of a step. Raises :class:`BadRequest` for any other step."""
        with suppress(TypeError):
            if step.word == ADMIN and (episode := cls(**step.arguments)).fault in ("", *FAULTS):
                return episode
        raise BadRequest(f"step `{str(step).strip()}`: the profile {ADMIN!r} takes only the steps that it generates")


def draw_episodes(rng: random.Random, nodes: Sequence[str], seconds: float) -> list[Step]:
    """Generate the schedule of a run that starts with ``nodes``. Raises :class:`BadRequest` if they are too few."""
    if len(nodes) < CLUSTER_SIZE_MIN:
        raise BadRequest(f"nodes = {len(nodes)}: the profile {ADMIN!r} needs at least {CLUSTER_SIZE_MIN}")
    size_max = max(len(nodes), CLUSTER_SIZE_MAX)
    # Some nodes leave at once, so that short runs meet small clusters too.
    surplus = rng.sample(nodes, rng.randint(0, min(len(nodes), CLUSTER_SIZE_MAX) - CLUSTER_SIZE_MIN))
    steps = [Episode(remove=name).to_step(0.0, 0.0) for name in surplus]
    members = [name for name in nodes if name not in surplus]
    at_s = rng.uniform(*LASTING_S) / 2
    while at_s < seconds:
        # The first free name is often that of a removed node, which an outdated view still shows as left.
        free = next(name for number in itertools.count(1) if (name := f"n{number}") not in members)
        old = rng.choice(members)
        operations = [("", old, False), ("", old, False), ("", old, True)]  # (add, remove, crashed)
        if len(members) < size_max:
            operations += [(free, "", False), (free, old, False), (free, free, False)]
        add, remove, crashed = rng.choice(operations)
        episode = Episode(
            add, remove, crashed, rng.choice(FAULTS), rng.choice(members), rng.choice(DELAYS_S), rng.choice(SYNC_S)
        )
        until_s = at_s + rng.uniform(*LASTING_S)
        steps.append(episode.to_step(at_s, until_s))
        members = [name for name in (*members, add) if name not in ("", remove)]
        if len(members) < CLUSTER_SIZE_MIN:
            steps.append(Episode(add=remove).to_step(until_s, until_s))
            members.append(remove)
        at_s = until_s + abs(episode.delay_s)
    return steps


class Administrator(Nemesis):
    """Runs a schedule of episodes, one after the other. It appends each false success to ``violations``."""

    def __init__(self, cluster: SimCluster, schedule: Sequence[Step], violations: list[str]) -> None:
        super().__init__(cluster)
        self._cluster = cluster
        self._episodes = [(step, Episode.from_step(step)) for step in schedule]
        self._violations = violations

    async def run(self, seconds: float) -> None:
        """Run the episodes. Each begins at its time, or later if the previous one has not ended by then."""
        loop = asyncio.get_running_loop()
        start_s = loop.time()
        for step, episode in self._episodes:
            await asyncio.sleep(start_s + step.at_s - loop.time())
            if self._is_possible(episode):
                await self._perform(episode, step.until_s - step.at_s)
        await asyncio.sleep(start_s + seconds - loop.time())

    def _is_possible(self, episode: Episode) -> bool:
        """Return whether the cluster has the nodes for an episode. In a minimized schedule, it may not."""
        nodes = self._cluster.store_nodes()
        if episode.add in nodes or episode.remove not in ("", episode.add, *nodes):
            return False
        return len(nodes) >= CLUSTER_SIZE_MIN or not (episode.fault or episode.remove)

    async def _perform(self, episode: Episode, lasting_s: float) -> None:
        cluster = self._cluster
        remaining = len(cluster.store_nodes()) + bool(episode.add) - bool(episode.remove)
        await self._set_syncs(episode.sync_s)
        if episode.crashed:
            await self.inject("kill", node=episode.remove)
        if episode.delay_s <= 0:
            await self._strike(episode)
            await asyncio.sleep(-episode.delay_s)
        async with asyncio.TaskGroup() as group:
            request = group.create_task(self._attempt(episode))
            # Two nodes do not survive a lost disk, and the user has asked for two.
            if episode.delay_s > 0 and (remaining >= CLUSTER_SIZE_MIN or episode.fault != "lose_disk"):
                await asyncio.wait([request], timeout=episode.delay_s)
                await self._strike(episode)
            await asyncio.sleep(lasting_s)
            await self._set_syncs(0.0)
            if episode.fault and episode.delay_s <= 0 and not episode.crashed:
                await self._require_writes(episode)
            await self.heal()
        await self.heal()  # A node may have stopped late, because its disk was full.
        await cluster.wait_settled(SETTLE_S)
        if not request.result():
            await self._administer(episode)
            await cluster.wait_settled(SETTLE_S)

    async def _require_writes(self, episode: Episode) -> None:
        """Write to every shard. Raises ``Unavailable`` if one has stopped."""
        node = next(iter(self._cluster.running().values()))
        try:
            await write_to_every_shard(self._cluster.db, node.config.db.shards)
        except* GoStoreError as errors:
            stall = f"a shard stalls during an operation and one fault: {episode}: {errors.exceptions[0]}"
            raise Unavailable(stall) from None

    async def _set_syncs(self, sync_s: float) -> None:
        for name in list(self._cluster.nodes):
            await self._cluster.faults.slow_disk(name, sync_s)

    async def _strike(self, episode: Episode) -> None:
        if episode.fault:
            with suppress(BadRequest):  # The victim has left, or is down already.
                await self.inject(episode.fault, node=episode.victim)

    async def heal(self) -> None:
        """Make room on every disk, and heal all other faults."""
        for name in list(self._cluster.nodes):
            await self._cluster.faults.full_disk(name, -1)
        await super().heal()

    async def _attempt(self, episode: Episode) -> bool:
        """Make an episode's calls, and return whether they have succeeded."""
        try:
            await self._administer(episode)
        except GoStoreError:
            self._count("refused_call")
            return False
        return True

    async def _administer(self, episode: Episode) -> None:
        cluster = self._cluster
        if episode.add and episode.add not in cluster.nodes:
            await cluster.add_node(episode.add)
            self._count("add_node")
        if episode.remove:
            await cluster.remove_node(episode.remove)
            self._count("remove_node")
            self._check_has_left(episode.remove)

    def _check_has_left(self, name: str) -> None:
        """Compare a removal's success with the newest view that any running node has."""
        views = [node.cls.view for node in self._cluster.running().values()]
        member = max(views, key=lambda view: view.epoch).members[name]
        if member.state is not NodeState.LEFT:
            self._violations.append(f"false success: remove_node({name!r}) returned while the node was {member.state}")

    def _count(self, what: str) -> None:
        self.done[what] = self.done.get(what, 0) + 1
