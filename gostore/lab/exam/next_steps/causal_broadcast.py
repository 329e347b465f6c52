"""The next step of a node in causal broadcast: which held values a new message releases."""

from __future__ import annotations

from functools import cache
from random import Random
from typing import Final

import gostore as gs
from gostore.algorithms.best_effort_broadcast import BestEffortBroadcast
from gostore.algorithms.causal_broadcast import CausalBroadcast, Stamped
from gostore.algorithms.perfect_links import DirectLinks
from gostore.lab.exam.lone_node import LoneNode, Receipt
from gostore.lab.exam.message_text import value_text
from gostore.lab.exam.questions import Question, draw_until, letters_part, listed
from gostore.protocol.layer_messages import LayerAddress

NODES: Final = ("n1", "n2", "n3", "n4")
VALUES: Final = "uvwxyz"
ARRIVALS: Final = 5

_LINKS: Final = LayerAddress().below(BestEffortBroadcast.__name__, None, 1).below(DirectLinks.__name__, None, 1)

_TEXT: Final = (
    "Four nodes run causal broadcast. The figure shows all messages that n1 has received. Each has a vector and a "
    "value. The vector says how many values of n1, n2, n3 and n4 causally precede the value, which itself is not "
    "counted: a node's first value has 0 in the node's own entry."
)


@cache
def _node() -> LoneNode:
    return LoneNode(gs.role(CausalBroadcast, below=gs.role(BestEffortBroadcast, links=DirectLinks)), len(NODES))


def draw_delivery_step(rng: Random) -> Question:
    """Ask which values a node delivers at its fifth message, when it holds two or three back."""
    count = rng.randrange(4)

    def draw() -> Question | None:
        broadcasts = _draw_broadcasts(rng)
        arrivals = rng.sample(broadcasts, ARRIVALS)
        inputs = [Receipt(origin, _LINKS.wrap(message)) for origin, message in arrivals]
        *_, before, last = _node().run(inputs)
        if len(last.delivered) != count or len(before.node.held_back) not in (2, 3):
            return None
        delivered = [value for _, value in last.delivered]
        held = [message for _, message in last.node.held_back]
        counts = value_text(last.node.delivered)
        parts = (
            letters_part(
                "Which values does n1 deliver in the last step?",
                delivered,
                f"Before that step, n1 has delivered {value_text(before.node.delivered)} values of the four nodes, and "
                f"holds back {listed(message.value for _, message in before.node.held_back)}.",
                "A value is delivered, and counted, once no entry of its vector exceeds these counts.",
                f"In this step, n1 delivers {listed(delivered)}.",
                among=VALUES,
            ),
            letters_part(
                "Which values does n1 hold back after that step?",
                (message.value for message in held),
                f"The counts are now {counts}.",
                *(f"{message.value} needs {value_text(message.past)}." for message in held),
                among=VALUES,
            ),
        )
        return Question("Causal broadcast", (_TEXT,), _node().figure(inputs), parts)

    return draw_until(draw)


def _draw_broadcasts(rng: Random) -> list[tuple[str, Stamped]]:
    """Return the broadcasts of the other nodes. Before each, its origin may deliver an earlier one, with its past."""
    known = {node: dict.fromkeys(NODES, 0) for node in NODES[1:]}
    broadcasts = []
    for value in rng.sample(VALUES, len(VALUES)):
        origin, other = rng.sample(NODES[1:], 2)
        if rng.random() < 0.5:
            known[origin] = {node: max(known[origin][node], known[other][node]) for node in NODES}
        broadcasts.append((origin, Stamped(dict(known[origin]), value)))
        known[origin][origin] += 1
    return broadcasts
