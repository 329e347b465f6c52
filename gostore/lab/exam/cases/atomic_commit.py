"""Cases for the decision of the coordinator and of a participant in two-phase commit."""

from __future__ import annotations

from random import Random

from gostore.lab.exam.cases.case_lists import Case, CaseList
from gostore.lab.exam.questions import Question


def draw_coordinator(rng: Random) -> Question:
    """Ask what the coordinator has decided after each of seven sequences of events."""

    def case(events: str, decision: str, why: str) -> Case:
        text = events.format(*rng.sample(("n2", "n3", "n4"), 3))
        return Case(text, (decision == "commit", decision == "abort"), why)

    further = [
        case("{0} yes, {1} yes, {1} yes, {2} yes", "commit", "Commit: all have voted yes."),
        case("{0} yes, {0} yes, {1} yes, timeout", "abort", "Abort: a vote is missing at the timeout."),
        case("{0} yes, {1} yes", "", "Undecided: a majority is not enough."),
    ]
    always = [
        case("{0} yes, {1} yes, {2} yes, restart, timeout", "commit", "Commit: that decision is on disk, and final."),
        case("{0} yes, {1} yes, {0} yes", "", "Undecided: a duplicate does not replace the missing vote."),
        case("{0} yes, {1} yes, timeout, {2} yes", "abort", "Abort at the timeout. The late vote changes nothing."),
        case("{0} yes, {1} yes, {2} no", "abort", "Abort: a commit needs every vote."),
        case("{0} yes, {1} no", "abort", "Abort: after a no, the missing vote cannot matter."),
    ]
    cases = CaseList([*always, *rng.sample(further, 2)], rng)
    text = (
        "n1 coordinates two-phase commit. It is willing to commit, has asked n2, n3 and n4 for their votes, and "
        "decides as early as it can. Each case lists in order all that then happens at n1: a vote arrives, perhaps "
        "twice; the time for the votes ends (timeout); or n1 crashes and recovers with its disk (restart)."
    )
    parts = cases.parts("In which cases is n1's decision commit at the end?", "In which cases is it abort?")
    return Question("Two-phase commit: decisions", (text,), cases.figure(), parts)


def draw_participant(rng: Random) -> Question:
    """Ask when a participant may decide without its coordinator."""
    yes = "has voted yes"
    silent = "does not answer"

    def case(own: str, other: str, action: str, why: str, third: str = "") -> Case:
        peers = rng.sample([other, third or rng.choice((yes, silent))], 2)
        return Case(f"n2 {own}; n3 {peers[0]}; n4 {peers[1]}", (action == "abort", action == "wait"), why)

    further = [
        case(yes, "has voted no", "abort", "Abort: n1 cannot have committed after a no."),
        case(yes, "has received the decision abort", "abort", "Abort: that is the decision."),
        case(yes, silent, "wait", "Wait: n1 may have decided either way."),
    ]
    always = [
        case(yes, yes, "wait", "Wait: n1 may have committed, or have aborted because a vote was late.", yes),
        case(f"{yes}, and has restarted since", silent, "wait", "Wait: the vote is on disk, and still binds n2."),
        case("has not voted", yes, "abort", "Abort: n1 cannot commit without the vote of n2."),
        case(yes, "has not voted, and will vote no", "abort", "Abort: n1 cannot commit without that vote."),
        case(yes, "has received the decision commit", "commit", "Commit: that is the decision."),
    ]
    cases = CaseList([*always, *rng.sample(further, 2)], rng)
    text = (
        "n1 coordinates two-phase commit among n2, n3 and n4, and no longer answers. n2 knows no decision, and asks "
        "the other participants. Each case lists all that n2 then knows. No two nodes may ever decide differently."
    )
    parts = cases.parts(
        "In which cases can n2 safely abort now?", "In which cases can it neither commit nor abort yet?"
    )
    return Question("Two-phase commit: a silent coordinator", (text,), cases.figure(), parts)
