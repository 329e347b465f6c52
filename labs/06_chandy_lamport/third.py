"""Another correct solution of lab 06: each node logs its payments, and the initiator computes a cut from the logs.

A log may contain the receipt of a payment that is not yet in the payer's log. It is then truncated before that entry.
The result is a consistent cut (Mattern, 1989): every payment that was received in it was also sent in it.
"""

from typing import NamedTuple

SENT, RECEIVED = "sent", "received"


class Payment(NamedTuple):
    amount: int


class Collect(NamedTuple):
    number: int


class Report(NamedTuple):
    number: int
    log: list


class Bank:
    def __init__(self, me):
        self.me = me
        self.log = []  # [SENT or RECEIVED, the other node, amount]
        self.snapshots = {}  # number -> request, logs
        self.count = 0

    def on_request(self, request):
        if request.kind == "pay":
            to, amount = request.args
            self.log.append([SENT, to, amount])
            self.me.send(to, Payment(amount))
            request.reply()
            return
        self.count += 1
        self.snapshots[self.count] = (request, {self.me.name: list(self.log)})
        for peer in self.me.peers:
            self.me.send(peer, Collect(self.count))

    def on_message(self, sender, message):
        match message:
            case Payment(amount):
                self.log.append([RECEIVED, sender, amount])
            case Collect(number):
                self.me.send(sender, Report(number, self.log))
            case Report(number, log):
                request, logs = self.snapshots[number]
                logs[sender] = log
                if len(logs) == len(self.me.nodes()):
                    del self.snapshots[number]
                    request.reply(consistent_cut(logs))


def amounts(log, kind, other):
    return [amount for event, node, amount in log if (event, node) == (kind, other)]


def consistent_cut(logs):
    while any([roll_back(logs, name) for name in logs]):
        pass  # a rollback can create orphans in other logs
    snapshot = {}
    for name, log in logs.items():
        snapshot[name] = 1000 + sum(amount if kind == RECEIVED else -amount for kind, _, amount in log)
        for other in logs:
            if other != name:
                snapshot[f"{other}>{name}"] = amounts(logs[other], SENT, name)[len(amounts(log, RECEIVED, other)) :]
    return snapshot


def roll_back(logs, name):
    """Truncate a log before its first orphan, a receipt that its payer's log lacks. Return whether there was one."""
    unmatched = {other: len(amounts(log, SENT, name)) for other, log in logs.items()}
    for index, (kind, other, _) in enumerate(logs[name]):
        if kind == RECEIVED:
            unmatched[other] -= 1
            if unmatched[other] < 0:
                logs[name] = logs[name][:index]
                return True
    return False
