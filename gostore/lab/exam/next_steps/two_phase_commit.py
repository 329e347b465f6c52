"""The next step of the coordinator and of a participant in two-phase commit."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from random import Random
from typing import Final

from gostore.algorithms.atomic_commit import Decision, Inquiry, Prepare, Vote
from gostore.algorithms.two_phase_commit import TwoPhaseCommit
from gostore.lab.exam.lone_node import REQUEST, RESTART, TIMEOUT, Input, LoneNode, Reaction, Receipt
from gostore.lab.exam.message_text import message_text
from gostore.lab.exam.questions import Question, choice_part, draw_until

PARTICIPANTS: Final = ("n2", "n3", "n4")
DECISIONS: Final = ("undecided", "commit", "abort")

Case = tuple[str, str]
"""What a node sends in the last step, and its decision afterwards."""

_COORDINATOR_CASES: Final[Mapping[Case, str]] = {
    ("nothing", "undecided"): "Nobody has voted no and the timer has not expired, but a yes is missing, so n1 waits.",
    ("Decision(commit)", "commit"): "All three participants have voted yes in time. The decision is on the disk.",
    ("Decision(abort)", "abort"): "A no or the timeout has come before the third yes. The decision is on the disk.",
    ("nothing", "abort"): "n1 has decided to abort before this step. A later vote changes nothing.",
}
_PARTICIPANT_CASES: Final[Mapping[Case, str]] = {
    ("Inquiry", "undecided"): "n2 has voted yes, and the vote is on its disk. It may not decide alone, so it asks.",
    ("Vote(yes)", "undecided"): "n2 has not refused before its first vote, so it votes yes, and must then wait.",
    ("Vote(no)", "abort"): "n2 has refused before it voted. No commit is possible without it, so it aborts at once.",
    ("nothing", "commit"): "n2 has voted yes, and follows the coordinator's decision.",
    ("nothing", "abort"): "n2 follows the coordinator's decision, whatever its own vote was.",
}

_NOTATION: Final = (
    "Four nodes run two-phase commit with the coordinator n1. The figure shows all that happens to {0}, but not what "
    "{0} sends. Messages may be lost or duplicated. Inquiry asks for the decision, and no message is acknowledged."
)


@cache
def _node(name: str, request: str) -> LoneNode:
    return LoneNode(TwoPhaseCommit, 4, name, (request,))


def draw_coordinator_step(rng: Random) -> Question:
    """Ask what the coordinator does at its fifth input."""

    def draw_inputs() -> list[Input]:
        votes = [Receipt(name, Vote(rng.random() < 0.85)) for name in PARTICIPANTS]
        possible: list[Input] = [*votes, rng.choice(votes), TIMEOUT]
        inputs = rng.sample(possible, 4)
        uncertain = [vote.sender for vote in votes if vote.message.is_yes and vote in inputs[:3]]
        if uncertain and rng.random() < 0.3:
            inputs[-1] = Receipt(rng.choice(uncertain), Inquiry())
        return [REQUEST, *inputs]

    text = (
        "On the request, n1 votes yes itself, sends Prepare to the others, and starts its timer. It announces its "
        "decision once, and repeats it only for an Inquiry. It ignores an Inquiry until it has decided."
    )
    return _draw_step(rng, "the coordinator", _node("n1", "commit"), draw_inputs, _COORDINATOR_CASES, text)


def draw_participant_step(rng: Random) -> Question:
    """Ask what a participant that is still undecided does at its fourth input."""
    prepare = Receipt("n1", Prepare())

    def draw_inputs() -> list[Input]:
        possible: list[Input] = [prepare, prepare, REQUEST, RESTART, RESTART, TIMEOUT]
        inputs = rng.sample(possible, 4)
        if rng.random() < 0.4:
            has_voted_yes = next((one for one in inputs[:3] if one in (prepare, REQUEST)), None) == prepare
            inputs[-1] = Receipt("n1", Decision(rng.choice(DECISIONS[1:]) if has_voted_yes else "abort"))
        return inputs

    text = (
        "n2 votes yes unless it has received the request to refuse before its first vote. It saves that request to "
        "disk. Until it has decided, it answers every Prepare."
    )
    return _draw_step(rng, "a participant", _node("n2", "refuse"), draw_inputs, _PARTICIPANT_CASES, text)


def _case_of(reaction: Reaction) -> Case:
    return "".join(map(message_text, reaction.sent)) or "nothing", reaction.node.decision or "undecided"


def _draw_step(
    rng: Random, role: str, node: LoneNode, draw_inputs: Callable[[], Sequence[Input]], cases: Mapping[Case, str],
    text: str,
) -> Question:  # fmt: skip
    wanted = rng.choice(list(cases))

    def draw() -> Sequence[Input] | None:
        inputs = draw_inputs()
        reactions = node.run(inputs)
        if not reactions or _case_of(reactions[-1]) != wanted:
            return None
        # Protocols differ on whether a participant that has decided answers again.
        is_settled = node.name != "n1" and reactions[-2].node.decision is not None
        return None if is_settled else inputs

    figure = node.figure(draw_until(draw))
    sent, decision = wanted
    replies = list(dict.fromkeys(reply for reply, _ in cases))
    parts = (
        choice_part(f"What does {node.name} send in the last step?", replies, sent, cases[wanted]),
        choice_part(f"What is the decision of {node.name} after that step?", DECISIONS, decision, cases[wanted]),
    )
    return Question(f"Two-phase commit: {role}", (f"{_NOTATION.format(node.name)} {text}",), figure, parts)
