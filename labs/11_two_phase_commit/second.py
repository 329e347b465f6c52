"""Another correct solution of lab 11: the coordinator repeats each message until it is acknowledged.

A node promises one transfer at a time, and refuses others meanwhile. What was begun is saved before anybody hears of
it, so that a restarted node can tell the others that it came to nothing. Nobody else ever asks.
"""

TRIES = 6


class Bank:
    def __init__(self, me):
        self.me = me
        self.balance, self.promised, self.ended, mine = me.saved or [1000, None, [], []]
        self.mine = {number: Transfer(self, number, changes, outcome) for number, changes, outcome in mine}
        self.next = 0

    def on_start(self):
        for transfer in list(self.mine.values()):
            transfer.end(bool(transfer.outcome))

    def on_request(self, request):
        if request.kind == "balance":
            request.reply(self.balance)
            return
        self.next += 1
        number = f"{self.me.name}/{self.me.life}/{self.next}"
        self.mine[number] = Transfer(self, number, request.args[0], None, request)
        self.save()
        self.mine[number].on_timer()

    def on_timer(self, number):
        if number in self.mine:
            self.mine[number].on_timer()

    def on_message(self, sender, message):
        kind, number = message["type"], message["number"]
        if kind == "prepare" and number not in self.ended:
            if self.promised is None and self.balance + message["change"] >= 0:
                self.promised = [number, message["change"]]
                self.save()
            ready = self.promised is not None and self.promised[0] == number
            self.me.send(sender, {"type": "ready" if ready else "refused", "number": number})
        elif kind in ("commit", "abort"):
            if number not in self.ended:
                if self.promised is not None and self.promised[0] == number:
                    self.balance += self.promised[1] if kind == "commit" else 0
                    self.promised = None
                self.ended.append(number)
                self.save()
            self.me.send(sender, {"type": "noted", "number": number})
        elif number in self.mine:
            self.mine[number].hear(sender, kind)

    def save(self):
        mine = [[transfer.number, transfer.changes, transfer.outcome] for transfer in self.mine.values()]
        self.me.save([self.balance, self.promised, self.ended, mine])


class Transfer:
    """One that began here."""

    def __init__(self, node, number, changes, outcome, request=None):
        self.node, self.number, self.changes, self.outcome, self.request = node, number, changes, outcome, request
        self.missing = sorted(changes)
        self.tries = 0

    def on_timer(self):
        self.tries += 1
        if self.outcome is None and self.tries > TRIES:
            self.end(False)
            return
        kind = {None: "prepare", True: "commit", False: "abort"}[self.outcome]
        for party in self.missing:
            self.node.me.send(party, {"type": kind, "number": self.number, "change": self.changes[party]})
        self.node.me.timer(self.number, 0.3)

    def hear(self, sender, kind):
        if kind == "refused" and self.outcome is None:
            self.end(False)
        elif kind == ("ready" if self.outcome is None else "noted") and sender in self.missing:
            self.missing.remove(sender)
            if not self.missing and self.outcome is None:
                self.end(True)
            elif not self.missing:
                del self.node.mine[self.number]
                self.node.me.cancel(self.number)

    def end(self, outcome):
        if self.outcome is None:
            self.outcome = outcome
            self.node.save()
        if self.request is not None:
            self.request.reply(outcome)
            self.request = None
        self.missing = sorted(self.changes)
        self.on_timer()
