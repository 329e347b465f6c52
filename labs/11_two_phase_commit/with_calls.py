"""A solution of lab 11 with calls and typed messages: two-phase commit with presumed abort.

The coordinator collects the votes with one quorum call. A participant in doubt calls the coordinator until it knows.
"""

from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

VOTE_TIMEOUT_S = 2.0
INQUIRY_TIMEOUT_S = 10.0
INQUIRY_EVERY_S = 0.5


class Transfer(NamedTuple):
    coordinator: str
    life: int
    number: int


@dataclass(frozen=True)
class Prepare:
    transfer: Transfer
    changes: dict


@dataclass(frozen=True)
class DecisionRequest:
    """Ask the coordinator whether it has committed a transfer. The reply is None while that is undecided."""

    transfer: Transfer


@dataclass(frozen=True)
class Decision:
    transfer: Transfer
    commit: bool


@dataclass
class Ledger:
    """Everything that a node saves."""

    balance: int = 1000
    prepared: dict = field(default_factory=dict)  # transfer -> this node's change, while it is in doubt
    applied: set = field(default_factory=set)
    committed: set = field(default_factory=set)  # as the coordinator


class Bank:
    def __init__(self, me):
        self.me = me
        self.ledger = me.saved or Ledger()
        self.undecided = set()
        self.count = 0

    def on_start(self):
        for transfer in self.ledger.prepared:
            self.me.timer(transfer, INQUIRY_EVERY_S)

    async def on_request(self, request):
        if request.kind == "balance":
            return self.ledger.balance
        self.count += 1
        transfer, changes = Transfer(self.me.name, self.me.life, self.count), request.args[0]
        self.undecided.add(transfer)
        try:
            votes = await self.me.quorum(Prepare(transfer, changes), len(changes), VOTE_TIMEOUT_S, nodes=changes)
            commit = all(votes.values())
        except TimeoutError:
            commit = False
        self.undecided.remove(transfer)
        if commit:
            self.ledger.committed.add(transfer)
            self.me.save(self.ledger)
        for node in changes:
            self.me.send(node, Decision(transfer, commit))
        return commit

    def on_call(self, sender, message):
        match message:
            case Prepare(transfer, changes):
                return transfer in self.ledger.applied or self.prepare(transfer, changes[self.me.name])
            case DecisionRequest(transfer):
                return None if transfer in self.undecided else transfer in self.ledger.committed

    def prepare(self, transfer, change):
        """Vote yes only if the change is possible whatever becomes of the other prepared transfers."""
        prepared = self.ledger.prepared
        if transfer not in prepared:
            if self.ledger.balance + sum(min(other, 0) for other in [*prepared.values(), change]) < 0:
                return False
            prepared[transfer] = change
            self.me.save(self.ledger)
            self.me.timer(transfer, INQUIRY_EVERY_S)
        return True

    async def on_timer(self, transfer):
        self.me.timer(transfer, INQUIRY_EVERY_S)  # the next inquiry does not wait for this one
        with suppress(TimeoutError):
            commit = await self.me.call(transfer.coordinator, DecisionRequest(transfer), INQUIRY_TIMEOUT_S)
            if commit is not None:
                self.finish(transfer, commit)

    def on_message(self, sender, message):
        self.finish(message.transfer, message.commit)

    def finish(self, transfer, commit):
        if transfer in self.ledger.prepared:
            change = self.ledger.prepared.pop(transfer)
            if commit:
                self.ledger.balance += change
                self.ledger.applied.add(transfer)
            self.me.save(self.ledger)
            self.me.cancel(transfer)
