"""Chandy and Lamport's algorithm for a consistent snapshot of a running system."""

from __future__ import annotations

import copy
from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass
from typing import Any

import gostore as gs


@dataclass(frozen=True)
class Payload:
    """A message of the application."""

    value: Any


@dataclass(frozen=True)
class Marker:
    """Separates the messages that the sender sent before it recorded its state from the later ones."""

    number: int


@dataclass(frozen=True)
class LocalSnapshot:
    """One node's part of a snapshot: its state, and the messages that were in flight from each neighbour."""

    number: int
    state: Any
    channels: dict[str, list[Any]]


@gs.solves("snapshot", cost="Marker <= 2 * m * count('snapshot')")
@gs.assumes(channels="fifo", topology="connected", faults="none", membership="fixed", links="fixed")
@gs.shows("gostore.algorithms.demos.chandy_lamport")
class ChandyLamport:
    """Records a global state of an application without stopping it.

    A node records its state when it starts a snapshot or gets the first marker, and sends a marker on every channel.
    What arrives on a channel between then and that channel's marker was in flight. The application sends through
    :meth:`send`. The requests are ``send(to, value)`` and ``snapshot``.

    Assumptions: a connected graph; FIFO channels; no crashes. A restart leaves the snapshots incomplete that are under
    way. The restarted node has forgotten their numbers, so it starts none before it has taken part in a later one.

    Guarantee: a node delivers ``(sender, value)`` for each message, and a :class:`LocalSnapshot` for each snapshot.
    Those with one number form a consistent cut: each message that was sent before it is received or in a channel.

    Cost: 2m markers for each snapshot. Nodes that start the same number concurrently share one snapshot.

    Left out: collecting the parts at one node.

    Source: Chandy and Lamport, "Distributed snapshots: determining global states of distributed systems", TOCS 3(1),
    1985.

    Args:
        state: Returns the application's state. By default, it is the number of messages sent minus those received.
    """

    def __init__(self, me: gs.Me, state: Callable[[], Any] | None = None) -> None:
        self.me = me
        self.state = state
        self.balance = 0
        self.started = 0
        self.recording: dict[int, LocalSnapshot] = {}
        self.markers = dict.fromkeys(me.predecessors, 0)
        """The number of the last marker on each incoming channel."""
        self.latest: LocalSnapshot | None = None

    def send(self, to: Hashable, value: Any) -> None:
        """Send a message of the application to a neighbour."""
        self.balance += 1
        self.me.send(to, Payload(value))

    def snapshot(self) -> int:
        """Start the next snapshot, and return its number."""
        for peer in self.me.predecessors:
            self.add_channel(peer)
        self.started += 1
        number = self.started
        state = self.balance if self.state is None else copy.deepcopy(self.state())
        self.recording[number] = LocalSnapshot(number, state, {peer: [] for peer in self.markers})
        self.me.explain("records its state, and sends a marker on every channel")
        for peer in self.me.peers:
            self.me.send(peer, Marker(number))
        self.deliver_if_complete(number)
        return number

    def add_channel(self, sender: str) -> None:
        """Begin to watch the channel from a node that has joined. It belongs only to later snapshots."""
        self.markers.setdefault(sender, self.started)

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case "send", to, value if self.me.name_of(to) in self.me.peers:
                self.send(to, value)
                request.reply()
            case ("snapshot",) if not self.started and self.me.life > 1 and self.markers:
                request.fail("this node has restarted and forgotten the snapshots' numbers; start one at another node")
            case ("snapshot",):
                request.reply(self.snapshot())
            case _:
                request.fail("expected send(neighbour, value) or snapshot")

    def on_message(self, sender: str, message: Payload | Marker) -> None:
        self.add_channel(sender)
        match message:
            case Payload(value):
                self.record_in_flight(sender, value)
                self.balance -= 1
                self.me.deliver((sender, value))
            case Marker(number):
                self.on_marker(sender, number)

    def on_marker(self, sender: str, number: int) -> None:
        # Only a restart makes a channel skip or repeat a number. The skipped snapshots cannot be completed.
        if number <= self.markers[sender]:
            return
        for skipped in [one for one in self.recording if self.markers[sender] < one < number]:
            del self.recording[skipped]
        if number > self.started:
            self.me.explain("gets its first marker, from {}", sender)
            self.started = number - 1
            self.snapshot()
        else:
            self.me.explain("stops recording the channel from {}, whose marker has arrived", sender)
        self.markers[sender] = number
        self.deliver_if_complete(number)

    def record_in_flight(self, sender: str, value: Any) -> None:
        for number, snapshot in self.recording.items():
            if self.markers[sender] < number:
                snapshot.channels[sender].append(value)
                self.me.explain("records {} as in flight: it precedes the marker of {}", value, sender)

    def deliver_if_complete(self, number: int) -> None:
        if number in self.recording and all(last >= number for last in self.markers.values()):
            self.latest = self.recording.pop(number)
            self.me.explain("has a marker from every channel, so its part is complete")
            self.me.deliver(self.latest)

    @classmethod
    def example(cls) -> gs.Specification:
        """Three nodes, two of which send a message while a snapshot is taken."""
        ask: dict[str, list[object]] = {"n1": ["snapshot"], "n2": [("send", "n1", "a")], "n3": [("send", "n2", "b")]}
        return gs.problems.specify(
            cls, 3, ask=ask, always=no_message_is_missing, eventually=all_have_recorded, progress="quiescence"
        )


def no_message_is_missing(nodes: Mapping[str, ChandyLamport]) -> bool | gs.check.Unmet:
    parts = {name: node.latest for name, node in nodes.items() if node.latest is not None}
    in_flight = sum(part.state for part in parts.values())
    in_channels = sum(len(values) for part in parts.values() for values in part.channels.values())
    if len(parts) < len(nodes) or in_flight == in_channels:
        return True
    states = {name: part.state for name, part in parts.items()}
    return gs.check.Unmet(f"the recorded states {states} add up to {in_flight}, but the channels hold {in_channels}")


def all_have_recorded(nodes: Mapping[str, ChandyLamport]) -> bool | gs.check.Unmet:
    return gs.check.none_of(f"{name} has recorded no snapshot" for name, node in nodes.items() if node.latest is None)
