"""Another correct solution of lab 11: linear two-phase commit (Gray, 1978).

A participant votes yes by forwarding the Prepare to the next one. Only the last yes, or a no, goes to the coordinator.
A participant in doubt asks the coordinator until it learns the decision.
"""

from typing import NamedTuple

VOTE_TIMEOUT_S = 3.0
RETRY_S = 0.4


class Prepare(NamedTuple):
    id: str
    changes: dict  # of the participants that have not voted


class Vote(NamedTuple):
    id: str
    yes: bool


class Decision(NamedTuple):
    id: str
    commit: bool


class DecisionRequest(NamedTuple):
    id: str


def coordinator_of(id):
    return id.split()[0]


class Bank:
    def __init__(self, me):
        self.me = me
        # A participant keeps its prepared changes and the IDs with a known decision, and a coordinator its commits.
        self.balance, self.prepared, self.finished, self.committed = me.saved or [1000, {}, [], []]
        self.undecided = {}  # coordinator: ID -> the request and its changes
        self.count = 0

    def save(self):
        self.me.save([self.balance, self.prepared, self.finished, self.committed])

    def on_start(self):
        self.me.timer("in doubt", RETRY_S)

    def on_request(self, request):
        if request.kind == "balance":
            request.reply(self.balance)
            return
        self.count += 1
        id = f"{self.me.name} {self.me.life} {self.count}"
        changes = request.args[0]
        self.undecided[id] = (request, changes)
        self.me.timer(id, VOTE_TIMEOUT_S)
        self.forward(id, changes)

    def forward(self, id, changes):
        if changes:
            self.me.send(min(changes), Prepare(id, changes))
        else:
            self.me.send(coordinator_of(id), Vote(id, True))

    def on_timer(self, name):
        if name == "in doubt":
            for id in self.prepared:
                self.me.send(coordinator_of(id), DecisionRequest(id))
            self.me.timer("in doubt", RETRY_S)
        elif name in self.undecided:
            self.decide(name, False)

    def on_message(self, sender, message):
        match message:
            case Prepare(id, changes) if id not in self.finished:
                if self.prepare(id, changes.pop(self.me.name)):
                    self.forward(id, changes)
                else:
                    self.me.send(coordinator_of(id), Vote(id, False))
            case Vote(id, yes) if id in self.undecided:
                self.decide(id, yes)
            case DecisionRequest(id) if id not in self.undecided:
                self.me.send(sender, Decision(id, id in self.committed))
            case Decision(id, commit) if id in self.prepared:
                change = self.prepared.pop(id)
                if commit:
                    self.balance += change
                self.finished.append(id)
                self.save()

    def prepare(self, id, change):
        """Vote yes only if the change can be applied, however the other prepared transfers end."""
        if id not in self.prepared:
            available = self.balance + sum(other for other in self.prepared.values() if other < 0)
            if available + min(change, 0) < 0:
                return False
            self.prepared[id] = change
            self.save()
        return True

    def decide(self, id, commit):
        request, changes = self.undecided.pop(id)
        if commit:
            self.committed.append(id)
            self.save()
        for node in changes:
            self.me.send(node, Decision(id, commit))
        request.reply(commit)
