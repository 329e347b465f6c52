"""Decides whether nodes would behave the same with other random numbers, so that one search covers them all.

Most protocols use randomness only for timer durations. The model has no durations, so these numbers are irrelevant as
long as the same timers can expire next. This can be decided from the memoized transitions alone, of which there are a
few thousand.
"""

from __future__ import annotations

from collections.abc import Hashable

from gostore.explore.model.state_copy import key_of
from gostore.explore.model.transitions import NodeTransitions, Outcome


def is_random_independent(nodes: NodeTransitions, others: NodeTransitions, *, looks_inside: bool) -> bool:
    """Return whether the nodes behave the same with two random sequences, by comparing ``nodes`` with ``others``.

    ``nodes`` comes from a completed search. ``others`` are the same nodes with another random sequence, and have not
    run yet. ``looks_inside`` is true if an invariant reads the attributes, which must then be equal too.
    """
    alike: dict[int, int] = {}
    """Maps each state number in ``nodes`` to the corresponding state number in ``others``."""

    def same(here: Outcome, there: Outcome) -> bool:
        if here.state not in alike:
            if _due(nodes, here.state) != _due(others, there.state):
                return False
            if looks_inside and key_of(nodes.view(here.state)) != key_of(others.view(there.state)):
                return False
            if looks_inside and nodes.states[here.state].app >= 0 and nodes.states[here.state].view is None:
                return False  # the invariant may read variables outside the object, which a view's key does not cover
            alike[here.state] = there.state
        return (
            alike[here.state] == there.state
            and here.told == there.told
            and (here.failed is None) == (there.failed is None)
            and [nodes.messages[sent] for sent in here.sent] == [others.messages[sent] for sent in there.sent]
            and here.withheld == there.withheld
            and len(here.cuts) == len(there.cuts)
            and all(map(same, here.cuts, there.cuts))
        )

    for state, event, outcome in nodes.callbacks_run():
        if state < 0:
            there = others.start(-1 - state)
        elif state not in alike:
            return False  # the state was copied from the simulation at which the search started
        else:
            what = others.number(nodes.messages[event.what]) if event.kind == "message" else event.what
            there = others.after(alike[state], event._replace(what=what))
        if not same(outcome, there):
            return False
    return True


def _due(nodes: NodeTransitions, number: int) -> tuple[bool, list[Hashable]]:
    """Return whether the node is up in the state ``number``, and the names of the timers that can expire next."""
    state = nodes.states[number]
    return state.app >= 0, [state.timers[index][0] for index in state.due()]
