"""Schedules *duels*: two rivals each begin an operation, are suspended halfway, and then finish one after the other.

Each rival has a bare majority, so only the node in both, the *pivot*, can prevent a conflict. It fails to do so if it
forgets something in a restart, or takes an old message for a new one. As with threads, few switches between the two
suffice for that.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from gostore.explore.model.step import StepKind
from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.failovers import FailoverScheduler

HOPS: Final = (1, 2, 2, 2, 3, 4)
"""The numbers of message delays after which a rival may be suspended. Two are one round trip."""

VARIATION_SHARE: Final = 0.3
"""The probability of each departure from the plain duel, such as another quorum or a further timeout."""


@dataclass
class _Rival:
    """A ``node``, the ``quorum`` with which it finishes, and the packets of its operation that are ``held`` back."""

    node: int
    quorum: list[int]
    held: set[Packet] = field(default_factory=set)


class DuelScheduler(FailoverScheduler):
    """Continues an execution of at least three nodes with one duel."""

    def turns(self) -> Iterator[Callable[[], None]]:
        """Yield the parts of the duel. The caller runs each one before it asks for the next."""
        rng = self._rng
        execution = self._execution
        self._restart_some()
        asked = {node for node, client in execution.ready_clients() if client not in execution.system.final_readers}
        one, other, pivot, *rest = sorted(rng.sample(self._nodes, self._count), key=lambda node: node not in asked)
        further = self._count // 2 - 1
        if roles := execution.system.roles:  # The quorums of the largest role are those that barely intersect.
            sizes = {node: (len(role.nodes), not role.is_serving) for role in roles for node in role.nodes}
            pivot, *rest = sorted([pivot, *rest], key=sizes.__getitem__, reverse=True)
        orders = ([one, pivot, *rest, other], [other, pivot, *rest[::-1], one])
        rivals = [_Rival(order[0], self._majority(order)) for order in orders]
        hops = rng.choice(HOPS)
        without_pivot = [one, other, *rest[:further]] if self._varies() else None
        attempts = 2 if self._varies() else 1
        for rival in rivals:
            yield partial(self._open, rival, without_pivot or rival.quorum, hops, attempts)
            hops = rng.choice(HOPS) if self._varies() else hops
        if not without_pivot and not execution.system.rules.has_final_crashes and not self._varies():
            yield partial(self._reboot, pivot)
        for rival in rng.sample(rivals, 2):
            yield partial(self._finish, rival)
        yield self.run_final_read

    def _varies(self) -> bool:
        return self._rng.random() < VARIATION_SHARE

    def _open(self, rival: _Rival, group: list[int], hops: int, attempts: int) -> None:
        """Let ``rival`` begin an operation, whose messages travel so many ``hops`` within ``group``."""
        phase = self._exchange(group, ())
        self._provoke(rival.node, may_ask=True)
        earlier = phase.withheld
        for hop in range(hops):
            if arriving := self._arriving(phase):
                earlier = self._channels.in_flight[:]
            for packet in arriving:
                self._take(self._move(StepKind.MESSAGE, packet.to, packet))
            if not hop and attempts > 1:  # The replies to the first attempt then meet the second.
                self._provoke(rival.node, may_ask=False)
        # A node outside the group misses the beginning of the operation, and gets only its latest messages.
        rival.held = set(self._channels.in_flight).difference(earlier)

    def _provoke(self, node: int, *, may_ask: bool) -> None:
        """Give ``node`` a request, and then timeouts, until it sends a message to several nodes."""
        phase = self._exchange([node], ())
        phase.requests = 1
        phase.ticking = [node]
        phase.timeouts = self._count
        expired: Counter[Hashable] = Counter()
        move = self._next_request(phase, is_final=False) if may_ask else None
        move = move or self._rarest_expiry(phase, expired)
        while move and self._take(move) and len({packet.to for packet in self._execution.sent}) < 2:
            move = self._rarest_expiry(phase, expired)

    def _reboot(self, node: int) -> None:
        self._take(self._move(StepKind.CRASH, node))
        self._take(self._move(StepKind.RESTART, node))

    def _finish(self, rival: _Rival) -> None:
        """Release the messages of ``rival``, and let its quorum work until it has a result."""
        phase = self._exchange(rival.quorum, rival.held)
        phase.eager = phase.ticking = [rival.node]
        if self._rng.random() < 0.5:  # A further attempt may be needed for a result, or may repair the damage.
            phase.requests = 1
            phase.timeouts = self._count
        self._run_to_result(phase, is_final=False)
