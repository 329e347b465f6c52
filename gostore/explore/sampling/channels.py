"""The messages of a random execution, and which of them each kind of channel can deliver or lose next."""

from __future__ import annotations

from collections.abc import Collection
from operator import attrgetter
from typing import NamedTuple

from gostore.explore.model.global_state import Rules
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind


class Packet(NamedTuple):
    """A message between two nodes, given by index. ``position`` is its index among the messages of its sender."""

    sender: int
    to: int
    label: str
    data: bytes
    position: int


class Channels:
    """The network of ``rules``. ``in_flight`` lists the packets that have neither arrived nor been lost, oldest first.

    A lossy network can deliver any packet that was ever sent, so it ``has_silent_losses``: a scheduler just calls
    :meth:`forget`. ``sent`` has these packets by (sender, receiver, label), and then by content. If the network
    ``counts_copies``, as time and properties of messages require, each loss and each duplicate is a step instead.
    ``faults`` says whether a message between running nodes was lost, and whether one was duplicated.
    """

    def __init__(self, rules: Rules, *, counts_copies: bool) -> None:
        self.in_flight: list[Packet] = []
        self.sent: dict[tuple[int, int, str], dict[bytes, Packet]] = {}
        self.faults: set[StepKind] = set()
        self.has_silent_losses = rules.network.is_lossy and not counts_copies
        self.keeps_duplicates = rules.network.is_lossy and counts_copies
        self.has_loss_steps = rules.steering.has_lossy_queues or self.keeps_duplicates
        self._is_fifo = rules.network is Network.FIFO
        self._has_rounds = rules.rounds is not None
        steering = rules.steering
        self._connects = steering.connects if steering.groups is not None or steering.failed_links else None
        self._counts = [0] * rules.count

    def send(self, sender: int, to: int, label: str, data: bytes) -> Packet:
        """Add a message to the network, unless it crosses a partition. Return its packet."""
        packet = Packet(sender, to, label, data, self._counts[sender])
        self._counts[sender] += 1
        if self._connects is not None and not self._connects(sender, to):
            return packet
        self.in_flight.append(packet)
        if self.has_silent_losses:
            self.sent.setdefault((sender, to, label), {})[data] = packet
        return packet

    def receive(self, wanted: Packet) -> Packet | None:
        """Remove and return the packet that arrives in place of ``wanted``, or None if none can."""
        if self._has_rounds:
            return None
        if self._is_fifo:
            return self._removed(self._queue_of(wanted)[:1])
        if wanted in self.in_flight:
            self.in_flight.remove(wanted)
            return wanted
        if not self.has_silent_losses:
            return self._removed(self._similar(wanted))
        earlier = self.sent.get(wanted[:3])
        if earlier is None:
            return None
        packet = earlier.get(wanted.data) or next(reversed(earlier.values()))
        if copy := self._removed([one for one in self.in_flight if one[:4] == packet[:4]]):
            return copy
        self.faults.add(StepKind.DOUBLE)
        return packet

    def duplicate(self, wanted: Packet) -> Packet | None:
        """Return the packet that arrives in place of ``wanted`` and also stays in flight, or None if none can."""
        if not self.keeps_duplicates or not (candidates := self._similar(wanted)):
            return None
        self.faults.add(StepKind.DOUBLE)
        return candidates[0]

    def lose(self, wanted: Packet, down: Collection[int]) -> Packet | None:
        """Remove and return the packet that a step loses in place of ``wanted``, or None if the channel loses none."""
        sender, to = wanted[:2]
        if self.has_silent_losses or (self._has_rounds and to in down):
            return None
        candidates = self._queue_of(wanted) if self._is_fifo else self._similar(wanted)
        if to in down:
            return self._removed(candidates)
        if self.has_loss_steps:
            if candidates:
                self.faults.add(StepKind.LOSE)
            return self._removed(candidates)
        if sender not in down:
            return None
        # A crashed node loses what it had not yet transmitted, which is the end of a queue.
        return self._removed(candidates[-1:] if self._is_fifo else candidates)

    def forget(self, kept: list[Packet]) -> None:
        """Let a lossy network lose all packets in flight but those that are ``kept``."""
        if len(kept) < len(self.in_flight):
            self.faults.add(StepKind.LOSE)
        self.in_flight = kept

    def drop_to(self, down: Collection[int]) -> None:
        """Let a lossy network lose the packets to the nodes that are ``down`` for ever."""
        self.in_flight = [packet for packet in self.in_flight if packet.to not in down]

    def take_all(self) -> list[Packet]:
        """Remove and return the packets of a synchronous round, in the order of their senders."""
        packets = sorted(self.in_flight, key=attrgetter("sender"))
        self.in_flight = []
        return packets

    def _queue_of(self, wanted: Packet) -> list[Packet]:
        return [packet for packet in self.in_flight if packet.to == wanted.to and packet.sender == wanted.sender]

    def _similar(self, wanted: Packet) -> list[Packet]:
        """Return the packets in flight that equal ``wanted`` or, without any, those that have its label."""
        alike = [packet for packet in self._queue_of(wanted) if packet.label == wanted.label]
        return [packet for packet in alike if packet.data == wanted.data] or alike

    def _removed(self, candidates: list[Packet]) -> Packet | None:
        """Remove and return the first of ``candidates``, if there is one."""
        if not candidates:
            return None
        self.in_flight.remove(candidates[0])
        return candidates[0]
