"""Random executions in which time is measured, and one fault lasts until the protocol has dealt with it.

If time is measured, a scheduler cannot let one timeout expire early: a failover takes all the heartbeats before it. The
short phases of :mod:`gostore.explore.sampling.phases` then mostly end before anything has happened. A bug that involves
clocks needs the opposite: long stretches without new faults, and a request at the moment when another has completed.
These executions therefore consist of *outages*, each with four parts:

1. The nodes run without requests, up to the middle of an exchange of messages.
2. Some links are cut, often those of the busiest node. Clients send requests, until one has a result.
3. The clients send further requests at once, on both sides of the cut, and before the clocks have advanced much.
4. The links are restored, and the messages that were held back arrive, or are lost.

An outage may also cut no link, so that concurrent requests just run to their ends.

A stale copy shows only if its node is read before it expires, and the workload rarely has such a read left. The final
readers of a class's search therefore read before the cut, which gives their nodes leases, in part 3, and at the end.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Hashable, Sequence
from dataclasses import replace
from typing import Final

from gostore.explore.model.step import StepKind
from gostore.explore.sampling.execution import RESULT, Execution
from gostore.explore.sampling.phases import Mixture, Phase, Style, draw_cut
from gostore.explore.sampling.random_search import RandomSearch
from gostore.explore.sampling.scheduler import RETRYING_SHARE, Scheduler, first_starts

OUTAGES_SHARE: Final = 0.6
"""The share of a search's steps for executions with outages. The others have short phases, and more kinds of fault."""

OUTAGES: Final = (1, 1, 2, 3)
"""The numbers of outages that an execution may have."""

MOVES_PER_NODE: Final = 40
"""The greatest length of one part of an outage, per node. It suffices for a failover and a request."""

EXCHANGE_MOVES_PER_NODE: Final = 4
"""The rough length of an exchange of messages, such as a heartbeat and its answers, per node."""

ROUND_TRIP_MOVES: Final = 2

ISOLATION_SHARE: Final = 0.3
ONE_LINK_SHARE: Final = 0.2
"""The shares of outages that cut all links of the busiest node, and only one, so that a third node hears both ends."""

LOSS_SHARE: Final = 0.3
"""The share of outages after which the messages that were held back are lost, if the channels may lose them."""

READING_SHARE: Final = 0.7
READS_PER_OUTAGE: Final = 3
"""The share of outages in which the final readers take part, if there are any, and the reads of each."""

CRASH_SHARE: Final = 0.2
"""The share of outages in which a node also crashes."""


class TimedSearch(RandomSearch):
    """A search that gives :data:`OUTAGES_SHARE` of its steps to executions with outages."""

    def _are_outages_due(self) -> bool:
        all_steps = self._guidance.outage_steps + sum(self._guidance.steps.values())
        return self._guidance.outage_steps < OUTAGES_SHARE * all_steps and self._system.rules.rounds is None

    def sample(self) -> Execution:
        system = self._system
        if not self._are_outages_due():
            return super().sample()
        rng = self._rng
        before = system.steps
        mixture = Mixture.drawn(rng, Style.TIMELY).without_faults()
        mixture = replace(mixture, overtake=rng.choice((0.0, 0.3, 1.0)), pause=rng.choice((0.0, 0.0, 0.05)))
        execution = system.begin(first_starts(rng, system.rules.count, mixture))
        scheduler = OutageScheduler(execution, mixture, rng, self._guidance.outputs)
        for _ in range(rng.choice(OUTAGES)):
            scheduler.run_outage()
            if execution.ending is not None or not execution.ready_clients():
                break
            self._on_phase()
        self._guidance.outage_steps += system.steps - before
        return execution


class OutageScheduler(Scheduler):
    """Continues a timed execution with outages."""

    def run_outage(self) -> None:
        """Run the four parts of one outage."""
        rng = self._rng
        has_reads = bool(self._execution.system.final_readers) and rng.random() < READING_SHARE
        readers = self._nodes if has_reads else ()
        self._run_into_exchange(readers)
        busiest = self._busiest_node()
        cut_links, asked = self._drawn_cut(busiest)
        if rng.random() < CRASH_SHARE:
            self._take(self._move(StepKind.CRASH, rng.choice((busiest, rng.choice(self._nodes)))))
        timeouts = None
        if readers:  # Their own results must not end the next part.
            self._run(self._phase(cut_links, timeouts=0))
            timeouts = rng.choice((None, None, 0))  # Without any, the links are back before a lease expires.
        requests = rng.choice((1, 1, 2, math.inf))
        self._run(self._phase(cut_links, asked=asked, requests=requests, goal=RESULT, timeouts=timeouts))
        if readers:
            self._read_at(readers)
        else:
            self._run(self._phase(cut_links, asked=self._nodes, timeouts=rng.choice((0, 0, 1, self._count))))
        self._restart_some()
        if readers and self._channels.has_loss_steps:  # A late grant may then arrive without its revocation.
            self._lose([packet for packet in self._channels.in_flight if rng.random() < LOSS_SHARE])
        elif rng.random() < LOSS_SHARE and self._channels.has_loss_steps:
            self._lose(self._channels.in_flight[:])
        self._run(self._phase(timeouts=0))
        self._read_at(readers)

    def _read_at(self, nodes: Sequence[int]) -> None:
        """Let the final readers of ``nodes`` send their next reads, if they can."""
        for node in nodes:
            if move := self._request(self._phase(), [node], is_final=True):
                self._take(move)

    def _run_into_exchange(self, readers: Sequence[int]) -> None:
        """Let a few timers and their messages take their course, and then only the first moves of one more."""
        rng = self._rng
        self._run(self._phase(timeouts=rng.choice((0, 1, 1, 2, self._count))))
        self._read_at(readers)
        exchange = self._phase(timeouts=0 if readers and self._channels.in_flight else 1)
        exchange.length = rng.randrange(ROUND_TRIP_MOVES * len(readers) or EXCHANGE_MOVES_PER_NODE * self._count)
        self._run(exchange)

    def _busiest_node(self) -> int:
        """Return the node that has taken the most of the latest moves. The others are likely to depend on it."""
        latest = self._execution.moves[-2 * EXCHANGE_MOVES_PER_NODE * self._count :]
        return Counter(move.node for move in latest).most_common(1)[0][0]

    def _drawn_cut(self, busiest: int) -> tuple[int, Sequence[int]]:
        """Draw the links to cut, as :attr:`Phase.cut_links`, and the nodes that get the first requests."""
        rng = self._rng
        count = self._count
        others = [node for node in self._nodes if node != busiest]
        shape = rng.random()
        if not others or shape >= ISOLATION_SHARE + ONE_LINK_SHARE:
            cut_links = draw_cut(rng, count, busiest)
            return cut_links, others if cut_links else self._nodes
        if shape < ONE_LINK_SHARE:
            ready = [node for node, _ in self._execution.ready_clients() if node != busiest]
            others = [rng.choice(ready or others)]
        return sum(1 << busiest * count + other | 1 << other * count + busiest for other in others), others

    def _phase(
        self,
        cut_links: int = 0,
        *,
        asked: Sequence[int] = (),
        requests: float = math.inf,
        goal: Hashable = None,
        timeouts: int | None = None,
    ) -> Phase:
        """Return a phase in which the clients of the nodes ``asked`` do not let a timer pass before they send."""
        length = MOVES_PER_NODE * self._count
        return Phase(
            length=length,
            goal=goal,
            times=1,
            cut_links=cut_links,
            ticking=self._nodes,
            timeouts=length if timeouts is None else timeouts,
            asked=asked,
            eager=asked,
            request=self._rng.choice((0.0, 0.3, 0.9)),
            requests=requests,
            may_retry=self._rng.random() < RETRYING_SHARE,
        )
