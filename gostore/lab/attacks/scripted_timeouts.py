"""A scripted network in which a check also decides which node times out next.

The scripts read no message and know no timeout, so they fit a class that counts ticks as well as one with a single
timer. Timers expire late, but never early. A lab's system model must therefore allow paused nodes.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Final

from gostore.lab.scripted_network import Message, ScriptedNetwork

if TYPE_CHECKING:
    from gostore.sim.protocol.cluster import SimProtocolCluster

SILENCE_S_MAX: Final = 5.0
TICKS_MAX: Final = 1_000
"""The time and the number of timer expiries after which a node that has sent nothing is left alone."""

HOPS_MAX: Final = 30
"""The longest chain of messages and replies that is followed."""


class ScriptedTimeouts(ScriptedNetwork):
    """Holds the messages of ``cluster``, and holds its timers while one of these methods lets time pass."""

    def __init__(self, cluster: SimProtocolCluster) -> None:
        cluster.faults.guard("pause", {})
        super().__init__(cluster)

    async def wake(self, node: str) -> None:
        """Let only the timers of ``node`` run, until it sends something to another node."""
        others = [name for name in self._cluster.nodes if name != node]
        earlier = len(self.held([node], others))
        end_s = self._cluster.sim.now + SILENCE_S_MAX
        for _ in range(TICKS_MAX):
            driver = self._cluster.drivers().get(node)
            timers = driver.timers_left() if driver else []
            next_s = min((left_s for _, left_s in timers), default=SILENCE_S_MAX)
            if len(self.held([node], others)) > earlier or self._cluster.sim.now + next_s >= end_s:
                return
            await self._sleep(next_s + 1e-6, awake=node)  # just past the deadline
            await self.settle()
            await self.flow([node])

    async def flow(self, nodes: Collection[str], hops: int = HOPS_MAX) -> None:
        """Deliver the held messages among ``nodes``, then those that they have caused, and so on ``hops`` times."""
        for _ in range(hops):
            if not (messages := self.take(nodes, nodes)):
                return
            self.deliver(messages)
            await self.settle()

    async def elect(self, candidate: str, voters: Collection[str], hops: int = HOPS_MAX) -> None:
        """Let ``candidate`` time out and talk to ``voters``. Whether it wins is up to the protocol."""
        await self.wake(candidate)
        await self.flow([candidate, *voters], hops)

    async def race(self, winner: str, rival: str, voter: str, stalled_hops: int, hops: int) -> list[Message]:
        """Start two elections with the same voter, and return the rival's latest messages, which have not arrived.

        The rival's election stalls after ``stalled_hops``, which are 2 for a pre-vote. The winner's gets ``hops``.
        """
        await self.elect(rival, [voter], stalled_hops)
        stalled = self.take([rival])
        await self.elect(winner, [voter], hops)
        return stalled

    async def restart(self, *nodes: str) -> None:
        """Cut the power of ``nodes`` and restart them, so that they no longer believe in a live leader."""
        for node in nodes:
            await self._cluster.faults.power_cut(node)
            self.drop([node], [node])
            await self._cluster.faults.restart(node)
        await self.settle()

    async def _sleep(self, seconds: float, awake: str = "") -> None:
        for node, driver in self._cluster.drivers().items():
            if node != awake:
                driver.postpone_timers(seconds)
        await self._cluster.sleep(seconds)
