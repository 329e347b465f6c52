"""Runs one plan of the adversary on a simulated cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Hashable, Iterable
from math import ceil
from typing import Final

from gostore.lab.attacks.phase_run import SYNC_S, PhaseRun
from gostore.lab.attacks.plan import Plan, Topology
from gostore.lab.attacks.target import Target
from gostore.lab.scripted_network import FifoNetwork, Message, ScriptedNetwork

DOWN_S: Final = 1e-5
"""The shortest time for which a node is down, so that the time of an event tells which incarnation it belongs to."""


class Episode:
    """The state that outlasts a phase: the messages that are held back, the open requests and the steps seen."""

    def __init__(self, target: Target) -> None:
        self.target, self.cluster = target, target.cluster
        self.nodes = list(target.nodes)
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
        self.requests: list[asyncio.Task[bool]] = []
        self.steps: list[set[Hashable]] = []
        """The kinds of steps that the nodes took in each phase."""
        self.network: ScriptedNetwork

    async def run(self, plan: Plan) -> None:
        """Inject the plan's faults, end them, and let the target check progress. Stop early if a node has failed."""
        self.network = (FifoNetwork if self.cluster.channels == "fifo" else ScriptedNetwork)(self.cluster)
        await self._slow_disks(SYNC_S)
        try:
            for index, phase in enumerate(plan):
                self.share = ceil(self.requests_left / (len(plan) - index))
                self.steps.append(set())
                await PhaseRun(self, phase).run()
                if self.cluster.failures:
                    return
            await self._heal()
            if self.target.awaits_requests and self.requests:
                await asyncio.wait(self.requests, return_when=asyncio.FIRST_EXCEPTION)
            self.collect_requests()
            await self.target.finish()
            self.collect_requests()
        finally:
            for task in self.requests:
                task.cancel()
            await asyncio.gather(*self.requests, return_exceptions=True)

    async def _slow_disks(self, sync_s: float) -> None:
        for node in self.nodes if self.target.faults.max_down else ():
            await self.cluster.faults.slow_disk(node, sync_s)

    async def _heal(self) -> None:
        """Restart all nodes, deliver or lose the late messages, and hand the links back to the usual network."""
        rng = self.target.rng
        down = self.repliers[-1:] if self._has_failed_over() and rng.random() < 0.5 else []
        await self.restart(self.nodes)
        await self._slow_disks(0.0)
        await self.crash(down)
        late = [*self.late, *self.network.take()]
        rng.shuffle(late)
        lost = rng.randint(0, len(late)) if any(self.target.faults.loss) else 0
        if not self.target.has_quorums and lost > 2 * len(late) // 3:
            lost = len(late)  # a protocol that relays survives the loss of any part
        if down and lost:
            late.sort(key=lambda message: message.sender not in down)
            lost = max(lost, sum(message.sender in down for message in late))
        self.network.lose(late[:lost])
        self.network.release()
        await self.cluster.faults.delay(self.target.latency_s)
        self.network.deliver(late[lost:])
        if down:
            await self.target.fail_over([node for node in self.target.entry_nodes if node not in down])
            await self.restart(down)

    def _has_failed_over(self) -> bool:
        """Return whether another node of the last replier's group has replied, so the protocol can do without it."""
        groups = self.target.quorum_groups if self.target.has_quorums and self.target.faults.max_down else ()
        return any(len(set(self.repliers) & set(group)) > 1 and self.repliers[-1] in group for group in groups)

    def may_request(self) -> bool:
        """Return whether the phase may send one more request, and count it."""
        if not self.target.requests_max:
            return True
        if not self.share:
            return False
        self.share, self.requests_left = self.share - 1, self.requests_left - 1
        return True

    def collect_requests(self) -> None:
        """Forget the requests that have ended, and raise the first violation that one of them has found."""
        ended = [task for task in self.requests if task.done()]
        self.requests = [task for task in self.requests if not task.done()]
        for error in [task.exception() for task in ended]:
            if error is not None:
                raise error

    def is_up(self, node: str) -> bool:
        return bool(self.cluster.process_state(node).alive)

    async def crash(self, nodes: Iterable[str]) -> None:
        for node in filter(self.is_up, (node for node in nodes if node in self.target.crashing)):
            self.network.drop([node], [node])
            faults = self.cluster.faults
            await (faults.lose_disk(node) if node in self.target.diskless else faults.power_cut(node))

    async def restart(self, nodes: Iterable[str]) -> None:
        down = [node for node in nodes if not self.is_up(node)]
        if down and not self.cluster.failures:
            await self.cluster.sleep(DOWN_S)
            for node in down:
                await self.cluster.faults.restart(node)
