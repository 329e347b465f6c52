"""A solution of lab 06 with calls: the initiator collects every node's report with one call, and sends no markers.

A payment says which snapshots precede it, and a channel holds the payments that were sent but not received. Lai and
Yang: "On Distributed Snapshots" (Information Processing Letters 25(3), 1987).
"""

from dataclasses import dataclass


@dataclass(frozen=True)
class Payment:
    amount: int
    snapshots: dict  # initiator -> the number of its latest snapshot that the payer has recorded


@dataclass(frozen=True)
class Collect:
    number: int


@dataclass(frozen=True)
class Report:
    balance: int
    sent: dict
    received: dict


class Bank:
    def __init__(self, me):
        self.me = me
        self.balance = 1000
        self.sent = dict.fromkeys(me.peers, ())
        self.received = dict.fromkeys(me.peers, 0)
        self.snapshots = dict.fromkeys(me.nodes(), 0)
        self.reports = {}

    async def on_request(self, request):
        if request.kind == "pay":
            to, amount = request.args
            self.balance -= amount
            self.sent[to] += (amount,)
            self.me.send(to, Payment(amount, self.snapshots))
            return request.reply()
        reports = await self.me.quorum(Collect(self.snapshots[self.me.name] + 1), len(self.me.nodes()))
        snapshot = {name: report.balance for name, report in reports.items()}
        for payer, report in reports.items():
            for payee, amounts in report.sent.items():
                snapshot[f"{payer}>{payee}"] = list(amounts[reports[payee].received[payer] :])
        return snapshot

    def on_call(self, sender, message):
        self.record(sender, message.number)
        return self.reports.pop((sender, message.number))

    def on_message(self, sender, message):
        for initiator, number in message.snapshots.items():
            self.record(initiator, number)
        self.balance += message.amount
        self.received[sender] += 1

    def record(self, initiator, latest):
        while self.snapshots[initiator] < latest:
            self.snapshots[initiator] += 1
            self.reports[initiator, self.snapshots[initiator]] = Report(
                self.balance, dict(self.sent), dict(self.received)
            )
