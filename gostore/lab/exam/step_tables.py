"""A puzzle's algorithm as a table, with which a page plays executions without Python and without a network.

The table says what one node does in one of its states for one input. It has no global states, and is built from the
scenario without its property. It therefore holds neither a violation nor a path to one, and goes on after a violation.
"""

from __future__ import annotations

import json
from functools import cache
from typing import Any

from gostore.explore.model.network import Network
from gostore.lab.exam.counterexample_questions import step_groups
from gostore.lab.exam.executions import delivery_text, enabled_steps, message_name, unchecked_graph_of
from gostore.lab.exam.outcomes.scenarios import ALL_PUZZLES
from gostore.lab.exam.puzzles import cast_of, renamed


def step_table(puzzle: str, roles: tuple[str, ...]) -> dict[str, Any]:
    """Return the table as plain data for ``static/page.js``.

    ``states`` has each local state's text and its moves, by the name of the step. A move is the next state, the names
    of the messages sent, and the delivered values. ``first`` has each node's first state.
    """
    table: dict[str, Any] = json.loads(renamed(json.dumps(_table_of(puzzle, cast_of(roles))), roles))
    return table


@cache
def _table_of(puzzle: str, cast: tuple[str, ...]) -> dict[str, Any]:
    spec = ALL_PUZZLES[puzzle].specification(cast)
    graph = unchecked_graph_of(puzzle, cast)
    rules = graph.rules
    outcomes: dict[int, dict[str, Any]] = {number: {} for state in graph.successors for number in state.nodes}
    for state in graph.successors:
        for name, step in enabled_steps(rules, state).items():
            outcomes[state.nodes[step.node]][name] = rules.outcome(state, step)
    texts = {number: ALL_PUZZLES[puzzle].algorithm.describe(rules.nodes.view(number)) for number in outcomes}
    # The search numbers the states by their distance from the start, which the page should not show.
    order = sorted(outcomes, key=lambda number: (texts[number], sorted(outcomes[number])))
    states = []
    for number in order:
        moves = {
            name: [
                order.index(outcome.state),
                [message_name(rules, message) for message in rules.travelling(outcome.sent)],
                [delivery_text(data) for data in outcome.visible.delivered],
            ]
            for name, outcome in sorted(outcomes[number].items())
        }
        states.append({"text": texts[number], "moves": moves})
    return {
        "states": states,
        "first": dict(sorted(zip(spec.names, map(order.index, graph.first.nodes), strict=True))),
        "groups": step_groups(spec),
        "isFifo": rules.network is Network.FIFO,
    }
