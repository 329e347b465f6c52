"""The interface and the messages that the protocols for atomic commitment share."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass

import gostore as gs


@dataclass(frozen=True)
class Inquiry:
    """Asks the coordinator for the decision, and starts the vote if there has been none."""


@dataclass(frozen=True)
class Prepare:
    """Asks for a vote."""


@dataclass(frozen=True)
class Vote:
    """A node that votes yes gives up its right to abort."""

    is_yes: bool


@dataclass(frozen=True)
class Decision:
    """The outcome of the transaction: "commit" or "abort"."""

    outcome: str


class AtomicCommit(ABC):
    """Decides one transaction. For several, use one layer for each.

    The request ``commit`` starts the protocol at any node, and returns ``"commit"`` or ``"abort"``. The request
    ``refuse`` makes a node vote no, and returns whether it came before the node's vote.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.vote: bool | None = None
        self.decision: str | None = None
        self.waiting: list[gs.Request] = []

    @abstractmethod
    def commit(self) -> None:
        """Try to commit the transaction. The outcome is delivered."""

    def cast_vote(self, is_yes: bool) -> bool:
        """Vote, unless this node has done so before. Return the vote that counts."""
        if self.vote is None:
            self.vote = is_yes
        return self.vote

    def decide(self, outcome: str) -> None:
        if self.decision is None:
            self.decision = outcome
            self.me.deliver(outcome)
        while self.waiting:
            self.waiting.pop().reply(self.decision)

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case ("commit",) if self.decision is not None:
                request.reply(self.decision)
            case ("commit",):
                self.waiting.append(request)
                self.commit()
            case ("refuse",):
                request.reply(not self.cast_vote(is_yes=False))
            case _:
                request.fail("expected commit or refuse")

    def tell_peers(self, message: object) -> None:
        for peer in self.me.peers:
            self.me.send(peer, message)


def commit_is_unanimous(nodes: Mapping[str, AtomicCommit]) -> bool | gs.check.Unmet:
    committed = [name for name, node in nodes.items() if node.decision == "commit"]
    return gs.check.none_of(
        f"{name} has committed without a yes from {other}"
        for name in committed
        for other, node in nodes.items()
        if not node.vote
    )


def has_committed(nodes: Mapping[str, AtomicCommit]) -> bool:
    return any(node.decision == "commit" for node in nodes.values())
