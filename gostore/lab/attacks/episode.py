"""Runs one plan of the adversary on a simulated cluster."""

from __future__ import annotations

from collections.abc import Hashable
from math import ceil
from random import Random

from gostore.lab.attacks.phase_run import PhaseRun
from gostore.lab.attacks.plan import (
    Ending,
    Phase,
    Plan,
    Shape,
    Topology,
    draw_topology,
    isolate,
    limit_partition,
    stage_topology,
)
from gostore.lab.attacks.steered_run import SteeredRun
from gostore.lab.attacks.target import Target
from gostore.lab.scripted_network import Message


class Episode(SteeredRun):
    """The state that outlasts a phase: the messages that are held back, the open requests and the steps seen."""

    def __init__(self, target: Target, ignored: frozenset[Hashable]) -> None:
        super().__init__(target)
        self.latest = target.entry_nodes[0]
        """The node that has last answered a request, or has begun something by sending to several nodes."""
        self.repliers: list[str] = []
        """The node of each request that has succeeded."""
        self.topologies: list[Topology] = []
        self.late: list[Message] = []
        self.interrupted: set[Message] = set()
        """The messages that were about to arrive when the first phase ended."""
        self.delivered: dict[tuple[str, str], list[Message]] = {}
        """For each link, one message of each size from each earlier phase, if messages may be duplicated."""
        self.requests_left = target.requests_max
        self.share = 0
        """The number of requests that the present phase may still send, if the target limits them."""
        self.steps: list[set[Hashable]] = []
        """The kinds of steps that the nodes took in each phase."""
        self.cast: list[str] = []
        """The node of each part, from the first staged phase on."""
        self.phase_of: dict[Message, int] = {}
        """The phase in which each message was first delivered or held back."""
        self.has_exposure = False
        """Whether the plan cuts off a node that reacts to an old message, unless that reaction is ``ignored``."""
        self.ignored = ignored
        self.reaction: Hashable = None
        """The reaction to an old message that has ended a phase, or None. ``suspect`` is its node."""
        self.suspect = ""

    async def run(self, plan: Plan, ending: Ending) -> None:
        """Inject the plan's faults, end them, and let the target check progress. Stop early if a node has failed."""
        self.has_exposure = any(phase.shape is Shape.SUSPECT for phase in plan)
        async with self.steering():
            for index, phase in enumerate(plan):
                self.share = ceil(self.requests_left / (len(plan) - index))
                self.steps.append(set())
                if phase.shape is not Shape.SUSPECT or self.suspect:
                    await PhaseRun(self, phase).run()
                if self.cluster.failures:
                    return
            if ending is Ending.NONE:
                self.collect_requests()
                return
            await self._heal(ending)
            is_loaded = ending is Ending.LOAD
            await self.check_progress(self._draw_loaded() if is_loaded else (), keeps_up=is_loaded)

    def add_topology(self, phase: Phase, rng: Random) -> Topology:
        """Choose the links of the next phase."""
        target = self.target
        if phase.shape is Shape.SUSPECT:
            topology = isolate([self.suspect], target)
        elif phase.is_staged:
            self.cast = self.cast or self._draw_cast(rng)
            topology = stage_topology(phase, target, self.cast)
        else:
            topology = draw_topology(phase, rng, target, self.latest, self.topologies)
        self.topologies.append(limit_partition(topology, target))
        return self.topologies[-1]

    def _draw_cast(self, rng: Random) -> list[str]:
        target = self.target
        first = self.repliers[-1] if self.repliers else rng.choice(target.entry_nodes)
        group = next((group for group in target.quorum_groups if first in group), self.nodes)
        others = [node for node in group if node != first and node in self.nodes]
        return [first, *rng.sample(others, len(others))]

    def _draw_loaded(self) -> tuple[str, ...]:
        """Return the node whose work was interrupted, or else all nodes that take requests."""
        return tuple(self.cast[:1] or self.target.entry_nodes)

    def _draw_outage(self) -> list[str]:
        """Return as many nodes as may stay down. Half of the time, they include the node that acted last."""
        target = self.target
        rng = self.target.rng
        candidates = rng.sample(target.crashing, len(target.crashing))
        if all(node in target.fixed_leaders for node in self.repliers):
            candidates = [node for node in candidates if node not in target.fixed_leaders]
        if rng.random() < 0.5:
            candidates.sort(key=lambda node: node != self.latest)
        if not target.has_quorums:
            return candidates[: min(target.faults.max_down, rng.randint(1, max(1, len(candidates) - 1)))]
        down: list[str] = []
        for group in target.quorum_groups:
            spare = sum(map(self._will_run, group)) - (len(group) // 2 + 1)
            down += [node for node in candidates if node in group and self._will_run(node)][: max(0, spare)]
        return down[: target.faults.max_down]

    def _will_run(self, node: str) -> bool:
        return self.target.faults.restarts or self.is_up(node)

    async def _heal(self, ending: Ending) -> None:
        """Restart all nodes, deliver or lose the late messages, and hand the links back to the usual network."""
        rng = self.target.rng
        down = self.repliers[-1:] if self._has_failed_over() and rng.random() < 0.5 else []
        if ending is not Ending.CALM:
            down = self._draw_outage() if ending is Ending.OUTAGE else []
        await self.end_faults(down)
        late = [*self.late, *self.network.take()]
        rng.shuffle(late)
        lost = rng.randint(0, len(late)) if any(self.target.faults.loss) else 0
        if not self.target.has_quorums and lost > 2 * len(late) // 3:
            lost = len(late)  # a protocol that relays survives the loss of any part
        if ending is not Ending.CALM and any(self.target.faults.loss):
            late.sort(key=lambda message: not self.has_faults(message))
            lost = sum(map(self.has_faults, late))
        elif down and lost:
            late.sort(key=lambda message: message.sender not in down)
            lost = max(lost, sum(message.sender in down for message in late))
        self.lose(late[:lost])
        await self.release_network(self.target.latency_s)
        self.deliver(late[lost:])

    def _has_failed_over(self) -> bool:
        """Return whether another node of the last replier's group has replied, so the protocol can do without it."""
        faults = self.target.faults
        groups = self.target.quorum_groups if self.target.has_quorums and faults.max_down and faults.restarts else ()
        return any(len(set(self.repliers) & set(group)) > 1 and self.repliers[-1] in group for group in groups)

    def may_request(self) -> bool:
        """Return whether the phase may send one more request, and count it."""
        if not self.target.requests_max:
            return True
        if not self.share:
            return False
        self.share -= 1
        self.requests_left -= 1
        return True
