"""Runs one plan of the adversary on a simulated cluster."""

from __future__ import annotations

from collections.abc import Hashable
from math import ceil

from gostore.lab.attacks.phase_run import PhaseRun
from gostore.lab.attacks.plan import Plan, Topology
from gostore.lab.attacks.steered_run import SteeredRun
from gostore.lab.attacks.target import Target
from gostore.lab.scripted_network import Message


class Episode(SteeredRun):
    """The state that outlasts a phase: the messages that are held back, the open requests and the steps seen."""

    def __init__(self, target: Target) -> None:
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

    async def run(self, plan: Plan) -> None:
        """Inject the plan's faults, end them, and let the target check progress. Stop early if a node has failed."""
        async with self.steering():
            for index, phase in enumerate(plan):
                self.share = ceil(self.requests_left / (len(plan) - index))
                self.steps.append(set())
                await PhaseRun(self, phase).run()
                if self.cluster.failures:
                    return
            await self._heal()
            await self.check_progress()

    async def _heal(self) -> None:
        """Restart all nodes, deliver or lose the late messages, and hand the links back to the usual network."""
        rng = self.target.rng
        down = self.repliers[-1:] if self._has_failed_over() and rng.random() < 0.5 else []
        await self.end_faults(down)
        late = [*self.late, *self.network.take()]
        rng.shuffle(late)
        lost = rng.randint(0, len(late)) if any(self.target.faults.loss) else 0
        if not self.target.has_quorums and lost > 2 * len(late) // 3:
            lost = len(late)  # a protocol that relays survives the loss of any part
        if down and lost:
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
        self.share, self.requests_left = self.share - 1, self.requests_left - 1
        return True
