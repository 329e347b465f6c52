"""The exchange of two interchangeable nodes, and its effect on node states, messages, clients and steps."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Literal

from gostore.check.planned_requests import REQUESTS_MAX
from gostore.explore.model.global_state import PEEK, Rules, Step, opening_of
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Event, NodeTransitions, VisibleEffects

Part = tuple[Literal["state", "message", "clients", "node"], int]
"""A part of a global state: a node state, a message, the client state, or the index of a node."""


@dataclass(slots=True, eq=False)
class Swap:
    """The exchange of the nodes with the indexes ``first`` and ``second``. Applying it twice changes nothing.

    ``clients`` holds the index of each client's counterpart. The dictionaries hold the images that
    :class:`~gostore.explore.symmetry.renaming.Symmetry` has verified so far: of node states, messages, client states
    (``client_states``), and a node's replies and deliveries (``effects``).
    """

    nodes: NodeTransitions
    first: int
    second: int
    clients: tuple[int, ...]
    states: dict[int, int] = field(default_factory=dict)
    messages: dict[int, int] = field(default_factory=dict)
    client_states: dict[int, int] = field(default_factory=dict)
    effects: dict[tuple[int, VisibleEffects], tuple[int, VisibleEffects]] = field(default_factory=dict)

    @property
    def names(self) -> tuple[str, str]:
        """The names of the two nodes."""
        return self.nodes.names[self.first], self.nodes.names[self.second]

    def node(self, node: int) -> int:
        """Return the index of the counterpart of ``node``."""
        if node == self.first:
            return self.second
        if node == self.second:
            return self.first
        return node

    def request(self, request: int) -> int:
        """Return the number of the counterpart of ``request``."""
        if request == PEEK:
            return request
        client, position = divmod(request, REQUESTS_MAX)
        return self.clients[client] * REQUESTS_MAX + position

    def message(self, number: int) -> int:
        """Return the image of a message, which may be a further copy of an equal message."""
        image = self.messages[self.nodes.original(number)]
        for _ in range(self.nodes.messages[number].copy):
            image = self.nodes.another(image)
        return image

    def part(self, part: Part) -> Part:
        """Return the image of any part of a global state."""
        kind, number = part
        if kind == "state":
            return kind, self.states[number]
        if kind == "clients":
            return kind, self.client_states[number]
        return kind, self.message(number) if kind == "message" else self.node(number)

    def event(self, state: int, event: Event) -> Event:
        """Return the image of an event in the node state ``state``.

        A timer's name may contain the name of a node, so it is identified by its rank among those that can expire.
        """
        if event.kind == "message":
            return Event("message", self.messages[event.what])
        if event.kind == "request":
            return Event("request", self.request(event.what))
        if event.kind == "timer":
            own, other = (self.nodes.states[number] for number in (state, self.states[state]))
            ranks = {own.timers[index][0]: twin for index, twin in zip(own.due(), other.due(), strict=True)}
            return Event("timer", other.timers[ranks[event.what]][0])
        return event

    def step(self, state: int, step: Step) -> Step:
        """Return the image of a step whose node is in ``state``."""
        what = step.what
        if step.kind in (StepKind.MESSAGE, StepKind.DOUBLE, StepKind.LOSE):
            what = self.messages[what]
        elif step.kind == StepKind.TIMER:
            what = self.event(state, Event("timer", what)).what
        elif step.kind == StepKind.REQUEST:
            what = self.clients[what]
        return step._replace(node=self.node(step.node), what=what)


Renaming = tuple[Swap, ...]
"""A permutation of interchangeable nodes, as the swaps to apply in order."""


def renamed_steps(rules: Rules, steps: Sequence[Step], renaming: Renaming) -> list[Step]:
    """Return the execution that leads to the renamed final state of the execution ``steps``.

    It begins in the same initial state, which no renaming changes.
    """
    if not renaming:
        return list(steps)
    current = rules.first()
    renamed = []
    for step in steps:
        state = current.nodes[step.node]
        image = step
        for swap in renaming:
            image = swap.step(state, image)
            state = swap.states[state]
        renamed.append(image)
        current = rules.after(current, step)
    starts = opening_of(step for step in renamed if step.kind == StepKind.START)
    return starts + renamed[len(starts) :]
