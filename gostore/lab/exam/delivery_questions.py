"""Questions that ask which orders a history of broadcasts and deliveries satisfies. The checkers give the key."""

from __future__ import annotations

from itertools import permutations
from random import Random
from typing import Final, NamedTuple

from gostore.check.broadcasts import BroadcastRun, Submission
from gostore.check.deliveries import CAUSAL_ORDER, FIFO, order
from gostore.lab.exam.cases.case_lists import Case, CaseList
from gostore.lab.exam.figures import delivery_figure
from gostore.lab.exam.questions import Question, choice_part, draw_until, listed, yes_no_part

NODES: Final = ("n1", "n2", "n3")
VALUES: Final = "wxyz"
CHOICES: Final = ("causal order", "FIFO order, but not causal order", "neither")

_TEXT: Final = (
    "Each row shows what one node does, in its own order. Positions in different rows say nothing about time. Every "
    "node delivers each value, its own too."
)


class _Delivery(NamedTuple):
    node: str
    value: str
    time_s: float = 0.0


def draw_delivery_orders(rng: Random) -> Question:
    """Ask whether deliveries are in FIFO, causal and total order. Each choice of a part is equally likely."""
    is_total = rng.random() < 0.5
    # Total order and FIFO order together imply causal order here, which rules out the middle choice.
    (level,) = rng.choices(range(len(CHOICES)), (1, 0, 1) if is_total else (1, 4, 1))

    def draw() -> Question | None:
        actions, run = _draw_run(rng, is_total)
        not_causal = run.violation(CAUSAL_ORDER)
        not_fifo = run.violation(FIFO)
        not_total = order(run.deliveries)
        if (not_causal is not None) + (not_fifo is not None) != level or (not_total is None) != is_total:
            return None
        why = [f"{_dependencies(actions)} Causal order requires all of these, and FIFO order those with one origin."]
        worst = not_fifo or not_causal
        why.append("Every node delivers in this order." if worst is None else _sentence(worst.text))
        if level == 1:
            why.append("The two values of the same origin are in order everywhere.")
        common = listed(value for verb, value in actions[NODES[0]] if verb == "deliver")
        why_total = f"All nodes deliver {common} in this order." if not_total is None else _sentence(not_total.text)
        parts = (
            choice_part("Which is the strongest order that the deliveries satisfy?", CHOICES, CHOICES[level], *why),
            yes_no_part("Do all nodes deliver the values in the same order (total order)?", is_total, why_total),
        )
        return Question("Orders of broadcast", (_TEXT,), delivery_figure(actions), parts)

    return draw_until(draw)


def draw_listener_orders(rng: Random) -> Question:
    """Ask which of six orders of delivery at a further node are FIFO, and which are causal."""
    levels = [0, 1, 2, *rng.choices(range(len(CHOICES)), k=3)]

    def draw() -> Question | None:
        actions, run = _draw_run(rng, is_total=False)
        if run.violation(CAUSAL_ORDER):
            return None
        shown = [tuple(value for verb, value in own if verb == "deliver") for own in actions.values()]
        by_level: list[list[Case]] = [[] for _ in CHOICES]
        for values in permutations(rng.sample(VALUES, len(VALUES))):
            longer = BroadcastRun([*run.deliveries, *(_Delivery("n4", value) for value in values)], run.submissions)
            not_fifo = longer.violation(FIFO)
            worst = not_fifo or longer.violation(CAUSAL_ORDER)
            why = _sentence(worst.text) if worst else "Every value follows all that precede it at its origin."
            if values not in shown:  # Otherwise, it would be enough to compare the rows.
                case = Case(f"n4 delivers {', '.join(values)}", (not not_fifo, not worst), why)
                by_level[bool(not_fifo) + bool(worst)].append(case)
        if any(len(own) < levels.count(level) for level, own in enumerate(by_level)):
            return None
        cases = CaseList((one for at, own in enumerate(by_level) for one in rng.sample(own, levels.count(at))), rng)
        parts = cases.parts("In which cases does n4 keep FIFO order?", "In which cases does it keep causal order?")
        text = f"{_TEXT} A fourth node, n4, broadcasts nothing. The cases are alternatives for its order of delivery."
        return Question("Orders of delivery", (text,), cases.figure(delivery_figure(actions)), parts)

    return draw_until(draw)


def _draw_run(rng: Random, is_total: bool) -> tuple[dict[str, list[tuple[str, str]]], BroadcastRun]:
    """Run four broadcasts, two of them by one node. With ``is_total``, all nodes deliver in one random order."""
    origins = [*NODES, rng.choice(NODES)]
    rng.shuffle(origins)
    unsent = list(zip(origins, rng.sample(VALUES, len(VALUES)), strict=True))
    common = rng.sample(VALUES, len(VALUES))
    undelivered = {node: list(common) for node in NODES}
    actions: dict[str, list[tuple[str, str]]] = {node: [] for node in NODES}
    deliveries: list[_Delivery] = []
    submissions = []
    lookahead = 1 if is_total else len(VALUES)
    while any(undelivered.values()):
        waiting = [value for _, value in unsent]
        offered = [(node, value) for node, left in undelivered.items() for value in left[:lookahead]]
        enabled = [(node, value) for node, value in offered if value not in waiting]
        if unsent and (not enabled or rng.random() < 0.3):
            node, value = unsent.pop()
            submissions.append(Submission(node, (value,), len(deliveries), acknowledged=True))
            actions[node].append(("broadcast", value))
        else:
            node, value = rng.choice(enabled)
            undelivered[node].remove(value)
            deliveries.append(_Delivery(node, value))
            actions[node].append(("deliver", value))
    return actions, BroadcastRun(deliveries, submissions)


def _dependencies(actions: dict[str, list[tuple[str, str]]]) -> str:
    """Say which values precede each broadcast at its origin."""
    sentences = []
    for node, own in actions.items():
        for position, (verb, value) in enumerate(own):
            if verb == "broadcast" and position:
                earlier = listed(dict.fromkeys(other for _, other in own[:position]))
                sentences.append(f"{node} broadcasts {value} after {earlier}.")
    return " ".join(sentences)


def _sentence(text: str) -> str:
    return f"The checker finds: {text}."
