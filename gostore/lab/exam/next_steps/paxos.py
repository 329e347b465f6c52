"""The next step of an acceptor and of a proposer in Paxos."""

from __future__ import annotations

from functools import cache
from random import Random
from typing import Final

from gostore.algorithms.paxos import Accept, Ballot, Paxos, Prepare, Promise
from gostore.lab.exam.lone_node import REQUEST, RESTART, Input, LoneNode, Reaction, Receipt
from gostore.lab.exam.message_text import message_text, value_text
from gostore.lab.exam.questions import NONE, Question, choice_part, draw_until, listed

PEERS: Final = ("n2", "n3", "n4", "n5")
VALUES: Final = ("x", "y", "z")
OWN_VALUE: Final = "w"

_NOTATION: Final = (
    "Five nodes run Paxos for one value, and each is a proposer and an acceptor. The figure shows all that happens to "
    "n1, but not what n1 sends. The ballot 4.n2 has the number 4 and belongs to n2."
)


@cache
def _node() -> LoneNode:
    return LoneNode(Paxos, 5, request=("propose", OWN_VALUE))


def _draw_proposals(rng: Random) -> list[Accept]:
    """Return three proposals in the order of their ballots. With five nodes, all their values may differ."""
    ballots = map(Ballot, sorted(rng.sample(range(1, 9), 3)), rng.sample(PEERS, 3))
    return list(map(Accept, ballots, rng.sample(VALUES, 3)))


def _reply_of(reaction: Reaction) -> str:
    return type(reaction.sent[0]).__name__ if reaction.sent else "nothing"


def draw_acceptor_step(rng: Random) -> Question:
    """Ask how an acceptor answers its fourth message, after a restart."""
    replies = ("nothing", *(f"Promise that reports {value}" for value in VALUES), "Accepted")
    wanted = rng.choice(("nothing", "Promise", "Accepted"))

    def draw() -> Question | None:
        proposals = _draw_proposals(rng)
        possible: list[Accept | Prepare] = [*proposals, *(Prepare(proposal.ballot) for proposal in proposals)]
        messages = rng.sample(possible, 4)
        # Textbooks differ on a Prepare for exactly the promised ballot, so none follows its own Accept.
        if any(Prepare(one.ballot) in messages[at:] for at, one in enumerate(messages) if one in proposals):
            return None
        inputs: list[Input] = [Receipt(message.ballot.proposer, message) for message in messages]
        *_, before, last = _node().run(inputs)
        if _reply_of(last) != wanted or before.node.accepted is None:
            return None
        inputs.insert(rng.randrange(1, len(inputs)), RESTART)  # only now, because a restart is slow
        *_, before, last = _node().run(inputs)
        reply = _reply_of(last)
        ballot = value_text(messages[-1].ballot)
        why = {
            "nothing": f"The ballot {ballot} is lower than that promise, so n1 ignores the message.",
            "Promise": f"The ballot {ballot} is higher, so n1 promises it, and reports the proposal it has accepted.",
            "Accepted": f"The ballot {ballot} is not lower than that promise, so n1 accepts the proposal.",
        }
        state = (
            f"Before the last step, n1 has promised {value_text(before.node.promised)} and accepted "
            f"{value_text(before.node.accepted)}. Both are on its disk, so the restart changes nothing."
        )
        right = f"Promise that reports {last.sent[0].accepted.value}" if reply == "Promise" else reply
        parts = (
            choice_part("What does n1 send in the last step?", replies, right, state, why[reply]),
            choice_part(
                "Which value has n1 accepted most recently after that step?",
                VALUES,
                last.node.accepted.value,
                f"The last Accept whose ballot was not below the promise is {message_text(last.node.accepted)}.",
            ),
        )
        text = f"{_NOTATION} Accept has a ballot and a value. An acceptor that refuses a message sends nothing."
        return Question("Paxos: an acceptor", (text,), _node().figure(inputs), parts)

    return draw_until(draw)


def draw_proposer_step(rng: Random) -> Question:
    """Ask what a proposer does with its second promise from another node, which may be a duplicate."""
    choices = ("nothing", *(f"Accept with the value {value}" for value in (OWN_VALUE, *VALUES)))
    proposals = _draw_proposals(rng)
    case = rng.choice(("duplicate", "free", "bound", "bound", "bound"))
    highest = Prepare(Ballot(proposals[-1].ballot.number + 1, rng.choice(PEERS)))
    ballot = Ballot(highest.ballot.number + 1, "n1")
    own, *reported = rng.sample(proposals, 3)
    first = Prepare(own.ballot) if case == "free" else own
    promises = [
        Receipt(acceptor, Promise(ballot, None if case == "free" else proposal))
        for acceptor, proposal in zip(rng.sample(PEERS, 2), reported, strict=True)
    ]
    if case == "duplicate":
        promises[1] = promises[0]
    earlier = [Receipt(own.ballot.proposer, first), Receipt(highest.ballot.proposer, highest)]
    inputs: list[Input] = [*earlier, REQUEST, *promises]
    *_, last = _node().run(inputs)
    known = listed(f"{value_text(accepted)} from {node}" for node, accepted in last.node.promises.items())
    why = {
        "duplicate": "A duplicate does not count twice. Two promises of five are no majority, so n1 waits.",
        "free": "That is a majority, and no acceptor in it has accepted a value, so n1 may propose its own.",
        "bound": "That is a majority. n1 must propose the value with the highest ballot, which may have been chosen.",
    }
    right = f"Accept with the value {last.sent[0].value}" if last.sent else "nothing"
    part = choice_part(
        "What does n1 send in the last step?", choices, right, f"The promises report {known}.", why[case], points=2
    )
    text = (
        f"{_NOTATION} For the request, n1 starts the ballot {value_text(ballot)}, and its own acceptor answers at "
        f"once. A Promise has the ballot, and the acceptor's last accepted ballot and value, or {NONE}."
    )
    return Question("Paxos: a proposer", (text,), _node().figure(inputs), (part,))
