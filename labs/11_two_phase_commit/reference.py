"""The reference solution of lab 11: two-phase commit with presumed abort.

Gray: "Notes on Data Base Operating Systems" (1978); Mohan, Lindsay and Obermarck: "Transaction Management in the R*
Distributed Database Management System" (TODS 11(4), 1986).
"""

from typing import NamedTuple

VOTE_TIMEOUT_S = 2.0
RETRY_S = 0.5


class Prepare(NamedTuple):
    id: str
    change: int


class Vote(NamedTuple):
    id: str
    yes: bool


class Decision(NamedTuple):
    id: str
    commit: bool


class DecisionRequest(NamedTuple):
    id: str


class Bank:
    def __init__(self, me):
        self.me = me
        # Stable storage. A participant keeps the changes on which it is in doubt and the IDs that it has applied.
        # A coordinator keeps the IDs that it has committed.
        self.balance, self.prepared, self.applied, self.committed = me.saved or (1000, {}, [], [])
        self.undecided = {}  # coordinator: ID -> the request, its changes, and the nodes that have voted
        self.count = 0

    def save(self):
        self.me.save((self.balance, self.prepared, self.applied, self.committed))

    def on_start(self):
        self.me.timer("in doubt", RETRY_S)

    def on_timer(self, name):
        if name == "in doubt":  # the termination protocol
            for id in self.prepared:
                coordinator = id.split(".")[0]
                self.me.send(coordinator, DecisionRequest(id))
            self.me.timer("in doubt", RETRY_S)
        elif name in self.undecided:
            self.decide(name, False)

    def on_message(self, sender, message):
        match message:
            case Prepare(id, change) if id not in self.applied:
                self.me.send(sender, Vote(id, self.prepare(id, change)))
            case Vote(id, yes) if id in self.undecided:
                _, changes, voters = self.undecided[id]
                voters.add(sender)
                if not yes or len(voters) == len(changes):
                    self.decide(id, yes)
            case DecisionRequest(id) if id not in self.undecided:  # an unknown transfer is presumed aborted
                self.me.send(sender, Decision(id, id in self.committed))
            case Decision(id, commit) if id in self.prepared:
                self.finish(id, commit)

    # Coordinator

    def on_request(self, request):
        if request.kind == "balance":
            request.reply(self.balance)
            return
        changes = request.args[0]
        self.count += 1
        id = f"{self.me.name}.{self.me.life}.{self.count}"
        self.undecided[id] = (request, changes, set())
        for node, change in changes.items():
            self.me.send(node, Prepare(id, change))
        self.me.timer(id, VOTE_TIMEOUT_S)

    def decide(self, id, commit):
        request, changes, _ = self.undecided.pop(id)
        if commit:
            self.committed.append(id)
            self.save()
        for node in changes:
            self.me.send(node, Decision(id, commit))
        request.reply(commit)

    # Participant

    def prepare(self, id, change):
        """Vote yes only if the change can be applied, however the other prepared transfers end."""
        if id not in self.prepared:
            available = self.balance + sum(other for other in self.prepared.values() if other < 0)
            if available + min(change, 0) < 0:
                return False
            self.prepared[id] = change
            self.save()
        return True

    def finish(self, id, commit):
        change = self.prepared.pop(id)
        if commit:
            self.balance += change
            self.applied.append(id)
        self.save()
