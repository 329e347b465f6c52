"""Synchronous rounds in the simulator; :mod:`gostore.protocol.rounds` states the rules.

A round lasts until its slowest message has arrived, and waits for nodes that are paused or saving. Loss and partitions
drop messages, and nothing is duplicated.
"""

from __future__ import annotations

import asyncio
import weakref
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextvars import Context
from itertools import chain
from operator import attrgetter
from typing import TYPE_CHECKING, Final, cast

from gostore.protocol.rounds import NEEDED_S, ROUND_S, ROUND_TIMER, HeldTimer
from gostore.sim.machines.handles import PlainHandle, SimHandle
from gostore.sim.machines.net import DEFAULT_BANDWIDTH, Host
from gostore.sim.machines.unused_generator import skip_draws
from gostore.sim.protocol.packets import SimProtocolMessage, pack_parts, packet_of

if TYPE_CHECKING:
    from gostore.sim.protocol.cluster import SimProtocolCluster

RoundMessage = tuple[str, str, int, int, float, str, bytes]
"""A message: the names of its sender and its receiver, followed by its :data:`~gostore.sim.protocol.packets.Parts`."""

BATCH_MAX: Final = 1_000
BATCH_S_MAX: Final = 0.001
"""The most messages that a node sends in a round's batches, and the time in which so many small ones leave it."""

_index_of: Final = attrgetter("index")


def _packet_of(letter: RoundMessage) -> SimProtocolMessage:
    return packet_of(letter[2:])


class SynchronousChannels:
    """Holds each message until its round ends, and then gives every node its turn."""

    own = True

    def __init__(self, cluster: SimProtocolCluster) -> None:
        self._cluster: SimProtocolCluster = weakref.proxy(cluster)
        self._net = cluster.sim.net
        # A latency function gets a real generator.
        self._net.defers_generators = self._net.latency is None
        self._outboxes: dict[Host, list[RoundMessage]] = defaultdict(list)
        self._charged: dict[Host, int] = {}
        """The number of messages at the start of each outbox for which the sender's interface has been charged."""
        self._timers: dict[Host, float] = {}
        """The duration of the round timer of each node that has set it."""
        self._turns: dict[Host, list[RoundMessage]] = {}
        """The nodes that have yet to take their turn, with their messages."""
        self._last_arrival_s = self._earliest_end_s = 0.0
        self._is_scheduled = False
        self._is_ending = False
        """Whether the round's messages have arrived, and not all turns are over."""
        self._is_changing_graph = False
        self.last_receivers: dict[str, set[str]] = {}
        """The nodes that a crashing node still reaches, if a check chooses them instead of the seed."""

    @property
    def is_busy(self) -> bool:
        """Whether a round is ending, or another one is needed."""
        return bool(self._is_ending or self._outboxes) or NEEDED_S in self._timers.values()

    @property
    def ends_s(self) -> float:
        """The time at which the current round ends, unless it has to wait for a node."""
        return max(self._last_arrival_s, self._earliest_end_s, self._net.scheduler.now)

    def send(self, source: Host, target: Host, data: bytes) -> None:
        net = self._net
        link = net.links.get(source.name, target.name)
        self._charge_batches(source)
        if link.cut or net.loses(link, source, target, data):
            net.dropped("cut" if link.cut else "loss", source.index, target.index, data)
        else:
            self._outboxes[source].append((source.name, target.name, *cast(SimProtocolMessage, data).parts))
            self._charged[source] = len(self._outboxes[source])
            if target is not source:
                departs, latency_s = net.transit(link, source, target, data)
                self._last_arrival_s = max(self._last_arrival_s, departs + latency_s)
        self._schedule()

    def arrives_in_time(self, source: Host, count: int) -> bool:
        """Return whether ``count`` small messages that leave ``source`` now all arrive before the round can end."""
        net = self._net
        now = net.scheduler.now
        if not net.links.is_uniform or net.latency is not None or source.bandwidth != DEFAULT_BANDWIDTH:
            return False
        if source.nic_free_at > now or len(self._outboxes.get(source, ())) + count > BATCH_MAX:
            return False
        end_s = self._earliest_end_s if self._is_scheduled else now + ROUND_S
        return now + BATCH_S_MAX + net.links.default.transit_s_max <= end_s

    def send_in_time(self, source: Host, letters: list[RoundMessage]) -> None:
        """Send messages for which :meth:`arrives_in_time` is true."""
        self._outboxes[source] += letters
        skip_draws(source.rng, len(letters))  # later losses and crashes must be those of the general path
        self._schedule()

    def _charge_batches(self, source: Host) -> None:
        """Occupy a node's interface with this round's batches, because a message that follows waits for them.

        Computing their sizes is slow, and needless if no message follows: they have all left when the round ends.
        """
        outbox = self._outboxes.get(source, [])
        for letter in outbox[self._charged.get(source, 0) :]:
            _, _, _, _, sent_s, _, _ = letter
            start_s = max(source.nic_free_at, sent_s)
            source.nic_free_at = start_s + len(_packet_of(letter)) / DEFAULT_BANDWIDTH
        self._charged[source] = len(outbox)

    def set_timer(self, host: Host, seconds: float) -> HeldTimer:
        """Let the node on ``host`` take part in the next round, and return the handle of its round timer."""
        self._timers[host] = seconds
        if seconds == NEEDED_S:
            self._schedule()
        return tuple.__new__(HeldTimer, (self._net.scheduler.now + seconds,))  # faster than its constructor

    def waiting(self) -> list[tuple[Host, Host, bytes]]:
        """Return (source, target, data) for each message in flight."""
        hosts = self._net.hosts
        letters = chain(*self._turns.values(), *self._outboxes.values())
        return [(hosts[letter[0]], hosts[letter[1]], _packet_of(letter)) for letter in letters]

    def sender_died(self, source: Host) -> None:
        """Lose a random suffix of the messages that the node on ``source`` has sent to each receiver in this round."""
        self._timers.pop(source, None)
        self._charge_batches(source)
        missed: set[Host] = set()
        chosen = self.last_receivers.get(source.name)
        for letter in self._outboxes.pop(source, ()):
            target = self._net.hosts[letter[1]]
            is_unsent = source.rng.random() < 0.5 if chosen is None else target.name not in chosen
            # As in the model checker, a message to a node that is down still lets the next round take place.
            if (target in missed or is_unsent) and self._is_running(target):
                missed.add(target)
                self._drop("sender crashed", letter)
            else:
                self._outboxes[source].append(letter)
        self._charged[source] = len(self._outboxes.get(source, ()))
        if source in self._turns:  # the cluster has yet to record the node's end, which invariants must see
            self._net.discarded["down"] += len(self._turns[source])
            self._turns[source] = []
            self._net.scheduler.after(0.0, self._end_turn, source)

    def _drop(self, reason: str, letter: RoundMessage) -> None:
        hosts = self._net.hosts
        self._net.dropped(reason, hosts[letter[0]].index, hosts[letter[1]].index, _packet_of(letter))

    def _is_running(self, host: Host) -> bool:
        record = self._cluster.node_context.places.get(host.name)
        return record is not None and record.driver is not None

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self._earliest_end_s = self._net.scheduler.now + ROUND_S
            self._net.scheduler.after(ROUND_S, self._await_arrivals)

    def _await_arrivals(self, _: None) -> None:
        # Messages that timers send from now on do not prolong the round, or it might never end.
        scheduler = self._net.scheduler
        scheduler.at(max(self._last_arrival_s, scheduler.now), self._begin_turns)

    def _begin_turns(self, _: None) -> None:
        cluster = self._cluster
        scheduler = self._net.scheduler
        if self._is_ending or cluster.node_context.unready.has():
            scheduler.after(ROUND_S, self._begin_turns)
            return
        self._is_scheduled = False
        if not self.is_busy:
            return
        self._turns = self._deliver()
        if not self._turns:
            return
        self._is_ending = True
        cluster.note_round(has_ended=False)
        if not cluster.has_graph_per_round:
            self._post_turns(self._turns)
        else:
            self._is_changing_graph = True
            cluster.sim.client().spawn(self._change_graph_and_post_turns(), name="set_graph")

    def _deliver(self) -> dict[Host, list[RoundMessage]]:
        """Empty the outboxes, and return the inbox of each node that takes a turn."""
        hosts = self._net.hosts
        history = self._cluster.mail.link_history
        inboxes: dict[str, list[RoundMessage]] = {host.name: [] for host in self._timers}
        self._charged.clear()
        for source in sorted(self._outboxes, key=_index_of):
            outbox = self._outboxes.pop(source)
            self._trace(source, outbox)
            for letter in outbox:
                receiver = letter[1]
                if receiver not in inboxes:
                    if not self._is_running(hosts[receiver]):
                        self._drop("down", letter)
                        continue
                    inboxes[receiver] = []
                if history is not None and history.is_lost(letter[0], receiver, letter[4], letter[3]):
                    self._drop("cut", letter)
                else:
                    inboxes[receiver].append(letter)
        return {hosts[name]: inbox for name, inbox in inboxes.items()}

    def _trace(self, source: Host, outbox: list[RoundMessage]) -> None:
        """Add a node's messages to the trace as one entry, which is several times faster than one for each."""
        scheduler = self._net.scheduler
        data = pack_parts(outbox) if scheduler.trace.is_read else b""
        scheduler.trace.message(scheduler.now, b"R", source.index, 0, data)
        scheduler.trace.messages += len(outbox) - 1

    async def _change_graph_and_post_turns(self) -> None:
        await self._cluster.enter_next_graph(self._take_turns_of)
        self._is_changing_graph = False
        self._post_turns(self._turns)
        self._end_round_if_done()

    async def _take_turns_of(self, names: Sequence[str]) -> None:
        """Give the nodes that leave the graph their turn, at this same instant."""
        hosts = [self._net.hosts[name] for name in names]
        for host in hosts:
            self._cluster.sim.node(host.name).loop.post_at_once(SimHandle((self._take_turn, host), Context()))
        if hosts:
            await asyncio.sleep(0)

    def _post_turns(self, hosts: Iterable[Host]) -> None:
        machines = self._cluster.sim.nodes
        take_turn = self._take_turn
        for host in sorted(hosts, key=_index_of):
            machines[host.name].loop.post(PlainHandle((take_turn, host), Context()))

    def _take_turn(self, host: Host) -> None:
        if host not in self._turns:
            return
        record = self._cluster.node_context.places[host.name]
        assert record.wire is not None, "a node that is down runs no callback"
        inbox, self._turns[host] = self._turns[host], []
        if inbox:
            record.wire.take_round(inbox)
        if self._timers.pop(host, None) is not None and record.driver is not None:
            record.driver.fire(ROUND_TIMER)
        self._end_turn(host)

    def _end_turn(self, host: Host) -> None:
        if self._turns.pop(host, None) is not None:
            self._end_round_if_done()

    def _end_round_if_done(self) -> None:
        if self._is_ending and not self._turns and not self._is_changing_graph:
            self._is_ending = False
            self._cluster.events.trim()  # the scheduler does so by its count of callbacks, but a turn is only one
            self._cluster.note_round(has_ended=True)
            if self._cluster.has_invariants:
                self._cluster.check_invariants()
