"""Cases for the rule by which causal broadcast holds messages back."""

from __future__ import annotations

from random import Random

from gostore.lab.exam.cases.case_lists import Case, CaseList
from gostore.lab.exam.figures import stacked_figure
from gostore.lab.exam.questions import Question


def draw_held_messages(rng: Random) -> Question:
    """Ask which of six messages can be delivered at once, and which stay in the queue."""
    counts = [rng.randint(2, 5) for _ in range(4)]
    first, second, third = rng.sample(range(1, 4), 3)

    def case(origin: int, ahead: dict[int, int], fate: str, why: str) -> Case:
        # No origin has seen the latest value of n1, so no stamp simply equals the counts.
        stamp = [count + ({0: -1} | ahead).get(node, 0) for node, count in enumerate(counts)]
        return Case(f"from n{origin + 1} with the vector {stamp}", (fate == "ready", fate == "held"), why)

    ready = "No entry exceeds the counts of n1."
    released = f"It follows the next value of n{first + 1}, which is here."
    missing = f"It follows a value of n{first + 1} that has not arrived."
    further = [case(third, {second: -1}, "ready", ready), case(third, {first: 1}, "released", released)]
    always = [
        case(first, {third: -rng.randint(0, 1)}, "ready", ready),
        case(first, {first: 1}, "released", released),
        case(second, {first: 1}, "released", released),
        case(first, {first: 3}, "held", missing),
        case(second, {second: 1, first: 3}, "held", missing),
    ]
    cases = CaseList([*always, rng.choice(further)], rng)
    text = (
        "Four nodes run causal broadcast. A message's vector says how many values of n1, n2, n3 and n4 causally "
        "precede its value, which itself is not counted. Each case is a message, and all six are waiting at n1."
    )
    state = stacked_figure([f"So far, n1 has delivered {counts} values of the four nodes"])
    parts = cases.parts(
        "Which of the messages could n1 deliver first?",
        "Which does it still hold when it has delivered all that it can?",
    )
    return Question("Causal broadcast: held messages", (text,), cases.figure(state), parts)
