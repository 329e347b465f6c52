"""Another correct solution of lab 06: each payment names the snapshots that precede it, so channels need not be FIFO.

Lai, Yang: "On Distributed Snapshots" (1987). The initiator detects termination by counting messages, as in Mattern:
"Efficient Algorithms for Distributed Snapshots and Global Virtual Time Approximation" (1993).
"""

from typing import NamedTuple


class Payment(NamedTuple):
    amount: int
    recorded: dict  # the paper's colour, for every initiator


class Record(NamedTuple):
    number: int


class Report(NamedTuple):
    number: int
    balance: int
    sent: dict
    received: dict


class InTransit(NamedTuple):
    """Reports a payment that was sent before a snapshot and received after it."""

    number: int
    channel: str
    amount: int


class Bank:
    def __init__(self, me):
        self.me = me
        self.balance = 1000
        self.sent = dict.fromkeys(me.peers, 0)  # the number of payments to each node
        self.received = dict.fromkeys(me.peers, 0)
        self.recorded = dict.fromkeys([me.name, *me.peers], 0)  # initiator -> its latest snapshot that is recorded here
        self.snapshots = {}  # initiated here: number -> the request, the reports, and the states of the channels

    def on_request(self, request):
        if request.kind == "pay":
            to, amount = request.args
            self.balance -= amount
            self.sent[to] += 1
            self.me.send(to, Payment(amount, self.recorded))
            request.reply()
            return
        number = self.recorded[self.me.name] + 1
        self.snapshots[number] = (request, {}, {})
        self.record(self.me.name, number)
        for peer in self.me.peers:
            self.me.send(peer, Record(number))

    def record(self, initiator, latest):
        while self.recorded[initiator] < latest:
            self.recorded[initiator] += 1
            self.send(initiator, Report(self.recorded[initiator], self.balance, dict(self.sent), dict(self.received)))

    def send(self, node, message):
        if node == self.me.name:
            self.on_message(node, message)
        else:
            self.me.send(node, message)

    def on_message(self, sender, message):
        match message:
            case Payment(amount, recorded):
                self.on_payment(sender, amount, recorded)
            case Record(number):
                self.record(sender, number)
            case Report(number):
                _, reports, _ = self.snapshots[number]
                reports[sender] = message
                self.reply_if_complete(number)
            case InTransit(number, channel, amount):
                _, _, channels = self.snapshots[number]
                channels.setdefault(channel, []).append(amount)
                self.reply_if_complete(number)

    def on_payment(self, sender, amount, recorded):
        # A snapshot that precedes the sending must also precede the receipt.
        for initiator, latest in recorded.items():
            self.record(initiator, latest)
        self.balance += amount
        self.received[sender] += 1
        for initiator, latest in self.recorded.items():
            for number in range(recorded[initiator] + 1, latest + 1):
                self.send(initiator, InTransit(number, f"{sender}>{self.me.name}", amount))

    def reply_if_complete(self, number):
        request, reports, channels = self.snapshots[number]
        if len(reports) == len(self.recorded) and all(
            sent == reports[payee].received[payer] + len(channels.get(f"{payer}>{payee}", []))
            for payer, report in reports.items()
            for payee, sent in report.sent.items()
        ):
            del self.snapshots[number]
            request.reply({name: report.balance for name, report in reports.items()} | channels)
