"""The reference solution of lab 06: markers through all channels.

Chandy, Lamport: "Distributed Snapshots: Determining Global States of Distributed Systems" (ACM TOCS 1985).
"""

from typing import NamedTuple


class Payment(NamedTuple):
    amount: int


class Marker(NamedTuple):
    id: tuple  # of the snapshot: (initiator, number)


class Report(NamedTuple):
    id: tuple
    state: dict


class Bank:
    def __init__(self, me):
        self.me = me
        self.balance = 1000
        self.recorded = {}  # snapshot ID -> the state of this node and of its incoming channels
        self.recording = {}  # snapshot ID -> the incoming channels whose marker has not arrived
        # The initiator's state
        self.count = 0
        self.requests = {}
        self.snapshots = {}  # snapshot ID -> the states that have been reported

    def on_request(self, request):
        if request.kind == "pay":
            to, amount = request.args
            self.balance -= amount
            self.me.send(to, Payment(amount))
            request.reply()
        else:  # "picture"
            self.count += 1
            id = (self.me.name, self.count)
            self.requests[id], self.snapshots[id] = request, {}
            self.record(id)

    def on_message(self, sender, message):
        match message:
            case Payment(amount):
                self.on_payment(sender, amount)
            case Marker(id):
                self.on_marker(sender, id)
            case Report(id, state):
                self.collect(id, state)

    def on_payment(self, sender, amount):
        self.balance += amount
        for id, channels in self.recording.items():
            if sender in channels:
                self.recorded[id][f"{sender}>{self.me.name}"].append(amount)

    def record(self, id):
        """Apply the marker-sending rule: record the state, and send the markers before any further payment."""
        self.recorded[id] = {self.me.name: self.balance} | {f"{peer}>{self.me.name}": [] for peer in self.me.peers}
        self.recording[id] = list(self.me.peers)
        for peer in self.me.peers:
            self.me.send(peer, Marker(id))

    def on_marker(self, sender, id):
        """Apply the marker-receiving rule: the first marker records the state, and each one closes its channel."""
        if id not in self.recording:
            self.record(id)
        self.recording[id].remove(sender)
        if not self.recording[id]:
            del self.recording[id]
            initiator, state = id[0], self.recorded.pop(id)
            if initiator == self.me.name:
                self.collect(id, state)
            else:
                self.me.send(initiator, Report(id, state))

    def collect(self, id, state):
        self.snapshots[id] |= state
        if all(name in self.snapshots[id] for name in self.me.nodes()):
            self.requests.pop(id).reply(self.snapshots.pop(id))
