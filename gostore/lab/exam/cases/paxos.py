"""Cases for the rules of an acceptor and of a proposer in Paxos."""

from __future__ import annotations

from dataclasses import replace
from random import Random

from gostore.lab.exam.cases.case_lists import POINTS, Case, CaseList
from gostore.lab.exam.figures import stacked_figure
from gostore.lab.exam.questions import NONE, Question, numbers_part


def draw_acceptor(rng: Random) -> Question:
    """Ask which of six messages an acceptor answers after a restart, and what it reports."""
    lowest, first, second, refused, low, promised, high, highest = sorted(rng.sample(range(1, 20), 8))
    values = rng.sample(range(21, 99), 6)
    past = [
        f"Accept({first}, {values[0]})",
        f"Accept({second}, {values[1]})",
        f"Prepare({promised})",
        f"Accept({refused}, {values[2]})",
    ]
    past.insert(rng.randint(0, 4), f"Accept({lowest}, {values[3]})")

    def case(ballot: int, value: int | None = None) -> Case:
        text = f"Prepare({ballot})" if value is None else f"Accept({ballot}, {value})"
        relation = "below" if ballot < promised else "not below"
        return Case(text, (ballot >= promised,), f"{ballot} is {relation} the promise {promised}, which is on disk.")

    always = [case(low), case(high), case(low, values[1]), case(promised, values[4]), case(highest, values[5])]
    cases = CaseList([*always, case(rng.choice((refused, highest)))], rng)
    report = numbers_part(
        "Which accepted ballot and value does it report if it answers one of these Prepares? Give these two numbers.",
        (second, values[1]),
        f"That is its accepted proposal with the highest ballot. It refused {refused}, having promised {promised}.",
    )
    text = (
        "An acceptor of Paxos for one value gets the messages Prepare(ballot) and Accept(ballot, value). If it refuses "
        "a message, it sends nothing. It refuses only what safety forbids, and a Prepare that cannot lead to a vote. "
        "The cases are alternatives for its next message."
    )
    history = stacked_figure([f"So far, in this order: {', '.join(past)}", "Then the acceptor crashes and restarts"])
    parts = (*cases.parts("In which cases does the acceptor answer?"), replace(report, points=POINTS))
    return Question("Paxos: an acceptor's answers", (text,), cases.figure(history), parts)


def draw_proposer(rng: Random) -> Question:
    """Ask which value a proposer sends, for six sets of promises."""
    ballot = rng.randint(12, 19)
    own, *values = rng.sample(range(21, 99), 5)
    smaller, larger = sorted(values[:2])
    low, middle, high = sorted(rng.sample(range(1, 9), 3))

    def promises(*reports: object, last_ballot: int = ballot) -> list[str]:
        rows = zip(rng.sample(range(1, 6), 3), (ballot, ballot, last_ballot), reports, strict=True)
        return [f"n{acceptor}: Promise({promised}, {report})" for acceptor, promised, report in rows]

    def case(received: list[str], value: int, why: str) -> Case:
        return Case("; ".join(received), (value,), why)

    repeated, other, _ = promises(NONE, (middle, values[2]), NONE)
    outdated = promises((low, values[3]), NONE, NONE, last_ballot=ballot - rng.randint(1, 3))
    outvoted = promises((low, larger), (high, smaller), (middle, larger))
    situations = [
        case(promises(NONE, NONE, NONE), own, "A majority has accepted nothing, so the proposer is free."),
        case(rng.sample(promises((low, values[2]), NONE, NONE), 3), values[2], "This value may have been chosen."),
        case(outvoted[:: rng.choice((1, -1))], smaller, "The highest ballot decides, not the number of reports."),
        case(rng.sample(promises((high, larger), (low, smaller), NONE), 3), larger, "The highest ballot decides."),
        case([repeated, other, repeated], 0, "A duplicate does not count twice, and two of five are no majority."),
        case(rng.sample(outdated, 3), 0, "One promise is for an earlier ballot, and two of five are no majority."),
    ]
    cases = CaseList(situations, rng)
    text = (
        "Paxos for one value has the five acceptors n1 to n5, and a proposer that is none of them. A Promise has the "
        f"promised ballot, and then the acceptor's last accepted (ballot, value), or {NONE}. Each case lists all that "
        "the proposer has received since its Prepare."
    )
    state = stacked_figure([f"The proposer wants the value {own}, and has sent Prepare({ballot})"])
    parts = cases.parts("Which value does the proposer send in Accept? Write 0 if it must wait.")
    return Question("Paxos: a proposer's value", (text,), cases.figure(state), parts)
