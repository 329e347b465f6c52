"""Schedules *failovers*: a bare majority works until it has a new result, and its node is then cut off at once.

Most bugs of replication first do *hidden damage*: a node forgets a promise, or a committed entry has too few copies.
The next messages usually repair that. It shows only if the nodes that know better stay silent, while the others
decide or answer something. A failover therefore goes on without the node of the latest result, whose messages stay in
flight. The last failovers of a run send the problem's final reads.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Sequence
from typing import Final

from gostore.explore.model.step import StepKind
from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.execution import Move
from gostore.explore.sampling.phases import Phase, links_outside, quorum_of_roles
from gostore.explore.sampling.scheduler import RETRYING_SHARE, Scheduler

MOVES_PER_NODE: Final = 16
"""The greatest length of a failover, per node."""

MUTING_SHARE: Final = 0.75
"""The share of failovers that leave out the node of the latest move."""

UNFINISHED_SHARE: Final = 0.5
"""The share of failovers that end at some other output, before they have a result."""

OTHER_QUORUM_SHARE: Final = 0.3
"""The share of those that go on with another majority."""

LATE_ARRIVAL_SHARE: Final = 0.4
"""The share of failovers after which an overdue message arrives."""

LONE_WORK_SHARE: Final = 0.3
"""The share of failovers after which a node gets requests while it reaches nobody."""


class FailoverScheduler(Scheduler):
    """Continues an execution with failovers. It has neither measured time nor rounds."""

    def run_phase(self) -> None:
        rng = self._rng
        phase = self._failover()
        if rng.random() < UNFINISHED_SHARE and self._outputs:
            phase.goal = rng.choice(list(self._outputs))
        self._run_to_result(phase, is_final=False)
        if phase.goal in self._execution.outputs and rng.random() < OTHER_QUORUM_SHARE:
            self._finish_with_other_quorum()
        self.phases.cast = self.phases.cast._replace(delayed=(*self.phases.cast.delayed, *self._execution.sent))
        if rng.random() < LONE_WORK_SHARE:
            self._work_alone(self._execution.moves[-1].node)
        elif rng.random() < LATE_ARRIVAL_SHARE:
            self.run_late_arrival()

    def run_late_arrival(self) -> None:
        """Deliver an overdue message, mostly to the latest node. Its consequences overtake that node's own messages."""
        execution = self._execution
        rng = self._rng
        latest = execution.sent[:]
        received = {move.what[:4] for move in execution.moves if move.kind is StepKind.MESSAGE}
        sent = [packet for packets in self._channels.sent.values() for packet in packets.values()]
        overdue = [one for one in sent or self._channels.in_flight if one[:4] not in received and one not in latest]
        if rng.random() < 0.7:
            overdue = [one for one in overdue if one.to == execution.moves[-1].node]
        packet = rng.choice(overdue) if overdue else None
        if packet and self._take(self._move(StepKind.MESSAGE, packet.to, packet)):
            self._run_to_result(self._exchange(self._nodes, execution.sent), is_final=False)
            self._run_to_result(self._exchange(self._nodes, (*latest, *self.phases.cast.delayed)), is_final=False)

    def run_connected(self) -> None:
        """Let all nodes work without a timeout, as some results need every node."""
        phase = self._exchange(self._nodes, self._channels.in_flight)
        phase.requests = 2
        self._run_to_result(phase, is_final=False)

    def _finish_with_other_quorum(self) -> None:
        """Let the latest messages reach other nodes than the earlier ones have, such as an accept after a prepare."""
        moves = self._execution.moves
        sender = moves[-1].node
        heard = {move.node for move in moves[-self._count :]}
        others = [node for node in self._rng.sample(self._nodes, self._count) if node != sender]
        group = self._majority([sender, *sorted(others, key=heard.__contains__)])
        self._run_to_result(self._exchange(group, self._execution.sent), is_final=False)

    def _majority(self, order: list[int]) -> list[int]:
        """Return the first nodes of ``order`` that are a bare majority of all nodes, or of each role."""
        roles = self._execution.system.roles
        return quorum_of_roles(order, roles, self._rng) if roles else order[: self._count // 2 + 1]

    def _exchange(self, group: Sequence[int], packets: Collection[Packet]) -> Phase:
        """Return a phase without timeouts and requests, in which only ``packets`` and their consequences arrive."""
        return Phase(
            length=MOVES_PER_NODE * len(group),
            goal=None,
            times=1,
            cut_links=links_outside(group, self._count),
            ticking=(),
            timeouts=0,
            asked=group,
            eager=group,
            request=0.0,
            requests=0,
            withheld=set(self._channels.in_flight).difference(packets),
        )

    def run_final_read(self) -> None:
        """Run a failover whose request is a final read, or any other one if the problem has none."""
        self._run_to_result(self._failover(), is_final=True)

    def _failover(self) -> Phase:
        execution = self._execution
        rng = self._rng
        count = self._count
        latest = execution.moves[-1]
        # A node that has just restarted may have forgotten something, so it should be heard.
        is_muting = latest.kind not in (StepKind.CRASH, StepKind.RESTART) and rng.random() < MUTING_SHARE
        absent = [*execution.down, latest.node] if is_muting else execution.down
        order = sorted(rng.sample(self._nodes, count), key=absent.__contains__)
        quorum = 2 * count // 3 + 1 if execution.system.byzantine else count // 2 + 1
        group = order[: rng.choice((quorum, quorum, quorum, quorum, max(count - 1, 1), count))]
        if execution.system.roles and len(group) == count // 2 + 1:
            serving = [node for role in execution.system.roles if role.is_serving for node in role.nodes]
            actor = min(serving, key=order.index)
            group = self._majority(sorted(order, key=lambda node: node != actor))
        withheld = set(self._channels.in_flight) if rng.random() < 0.5 else set()
        return Phase(
            length=MOVES_PER_NODE * count,
            goal=None,
            times=rng.choice((1, 1, 1, 2)),
            cut_links=links_outside(group, count),
            ticking=rng.choice((group[:1], group)),
            timeouts=4 * count,
            asked=group,
            eager=group[:1],
            request=0.0,
            requests=rng.choice((1, 1, 2)),
            may_retry=rng.random() < RETRYING_SHARE,
            withheld=withheld,
        )

    def _run_to_result(self, phase: Phase, *, is_final: bool) -> None:
        """Deliver messages, and let requests and timeouts take turns whenever none can arrive."""
        execution = self._execution
        expired: Counter[Hashable] = Counter()
        may_ask = self._rng.random() < 0.7  # A node that must be elected first would refuse the request.
        for _ in range(phase.length):
            move = self._delivery(phase, self._arriving(phase))
            if move is None and may_ask:
                move = self._next_request(phase, is_final=is_final)
            move = move or self._rarest_expiry(phase, expired) or self._next_request(phase, is_final=is_final)
            results = len(execution.results)
            if move is None or not self._take(move):
                return
            if move.kind is StepKind.REQUEST:  # An immediate reply may only acknowledge the request.
                phase.requests -= 1
                may_ask = False
                continue
            may_ask |= move.kind is StepKind.TIMER
            phase.times -= len(execution.results) > results or phase.goal in execution.outputs
            if not phase.times:
                return

    def _next_request(self, phase: Phase, *, is_final: bool) -> Move | None:
        move = self._request(phase, phase.eager, is_final=is_final)
        return move or self._request(phase, phase.asked) or self._request(phase, phase.asked, is_final=True)

    def _rarest_expiry(self, phase: Phase, expired: Counter[Hashable]) -> Move | None:
        """Return the timer that has ``expired`` least often, so that a long timeout need not wait for many ticks."""
        execution = self._execution
        ticking: Sequence[int] = phase.ticking if expired.total() < self._count else phase.asked
        expiries = execution.instant_expiries(phase.asked) or execution.expiries(ticking)
        if not expiries or expired.total() >= phase.timeouts:
            return None
        _, node, name = min(expiries, key=lambda one: (expired[one[1:]], one[0]))
        expired[node, name] += 1
        return self._move(StepKind.TIMER, node, name)

    def _work_alone(self, node: int) -> None:
        """Send requests to ``node``, which hears only itself. A leader then has entries that no other node knows."""
        phase = self._exchange([node], ())
        phase.requests = self._rng.choice((1, 2, 3))
        self._run(phase)
