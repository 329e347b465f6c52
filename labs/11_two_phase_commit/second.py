"""Another correct solution of lab 11: the coordinator repeats each message until it is acknowledged.

A participant prepares one transfer at a time, and votes no on others meanwhile. The coordinator logs a transfer before
its first message, so that it can abort it after a restart. Participants therefore need no termination protocol.
"""

from typing import NamedTuple

RETRY_S = 0.3
PREPARE_ATTEMPTS = 6


class Prepare(NamedTuple):
    id: str
    change: int


class Vote(NamedTuple):
    id: str
    yes: bool


class Decision(NamedTuple):
    id: str
    commit: bool


class Ack(NamedTuple):
    id: str


class Bank:
    def __init__(self, me):
        self.me = me
        # `prepared` maps the ID of at most one transfer to its change. `finished` has the IDs with a known decision.
        self.balance, self.prepared, self.finished, log = me.saved or [1000, {}, [], []]
        self.coordinators = {id: Coordinator(self, id, changes, decision) for id, changes, decision in log}
        self.count = 0

    def save(self):
        log = [[id, coordinator.changes, coordinator.decision] for id, coordinator in self.coordinators.items()]
        self.me.save([self.balance, self.prepared, self.finished, log])

    def on_start(self):
        for coordinator in self.coordinators.values():
            coordinator.decide(bool(coordinator.decision))  # an undecided transfer aborts

    def on_request(self, request):
        if request.kind == "balance":
            request.reply(self.balance)
            return
        self.count += 1
        id = f"{self.me.name}/{self.me.life}/{self.count}"
        self.coordinators[id] = Coordinator(self, id, request.args[0], None, request)
        self.save()
        self.coordinators[id].transmit()

    def on_timer(self, id):
        self.coordinators[id].transmit()

    def on_message(self, sender, message):
        match message:
            case Prepare(id, change) if id not in self.finished:
                if not self.prepared and self.balance + change >= 0:
                    self.prepared[id] = change
                    self.save()
                self.me.send(sender, Vote(id, id in self.prepared))
            case Vote(id, yes) if id in self.coordinators:
                self.coordinators[id].on_vote(sender, yes)
            case Decision(id, commit):
                if id not in self.finished:
                    change = self.prepared.pop(id, 0)
                    if commit:
                        self.balance += change
                    self.finished.append(id)
                    self.save()
                self.me.send(sender, Ack(id))
            case Ack(id) if id in self.coordinators:
                self.coordinators[id].on_ack(sender)


class Coordinator:
    """The coordinator of one transfer. Its decision is None during the first phase."""

    def __init__(self, bank, id, changes, decision, request=None):
        self.bank, self.me = bank, bank.me
        self.id, self.changes, self.decision = id, changes, decision
        self.request = request
        self.pending = set(changes)  # the participants that have not replied in this phase
        self.attempts = 0

    def transmit(self):
        self.attempts += 1
        if self.decision is None and self.attempts > PREPARE_ATTEMPTS:
            self.decide(False)
            return
        for participant in sorted(self.pending):
            if self.decision is None:
                self.me.send(participant, Prepare(self.id, self.changes[participant]))
            else:
                self.me.send(participant, Decision(self.id, self.decision))
        self.me.timer(self.id, RETRY_S)

    def on_vote(self, participant, yes):
        if self.decision is None:
            self.pending.discard(participant)
            if not yes or not self.pending:
                self.decide(yes)

    def on_ack(self, participant):
        self.pending.discard(participant)
        if not self.pending:
            del self.bank.coordinators[self.id]
            self.me.cancel(self.id)

    def decide(self, commit):
        if self.decision is None:
            self.decision = commit
            self.bank.save()
        if self.request is not None:
            self.request.reply(commit)
            self.request = None
        self.pending = set(self.changes)
        self.transmit()
