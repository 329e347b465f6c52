"""Runs one node of a library algorithm on chosen inputs, with the model checker's transition function."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from gostore.check.specification import Specification
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import Network
from gostore.explore.model.object_states import HiddenStateFound
from gostore.explore.model.transitions import Event, Message, NodeTransitions
from gostore.explore.search_config import setup_for
from gostore.lab.exam.figures import Arrow, LocalStep, sequence_figure
from gostore.lab.exam.message_text import message_text
from gostore.lab.exam.questions import Figure
from gostore.protocol.values import pack, unpack

STATES_MAX: Final = 5_000
"""The number of memoized node states at which the memo is dropped."""

TIMEOUT: Final = "timeout"
RESTART: Final = "restart"
REQUEST: Final = "request"


class Receipt(NamedTuple):
    """A message that arrives."""

    sender: str
    message: Any


Input = Receipt | str
"""A message, :data:`TIMEOUT`, :data:`RESTART` or :data:`REQUEST`."""


class Reaction(NamedTuple):
    """What a node does for one input, and its object afterwards. ``sent`` has each different message once."""

    sent: list[Any]
    delivered: list[Any]
    node: Any


class LoneNode:
    """The node ``name`` among ``count`` nodes that run ``protocol``. :data:`REQUEST` stands for ``request``."""

    def __init__(self, protocol: Any, count: int, name: str = "n1", request: tuple[str, ...] = ()) -> None:
        self.name = name
        self._request = request
        self._setup = setup_for(Specification(protocol, count, ask={name: [request]} if request else None))
        self._transitions: NodeTransitions | None = None

    def run(self, inputs: Sequence[Input]) -> list[Reaction]:
        """Start the node, and return its reaction to each input, or nothing if a timeout finds no timer."""

        def attempt() -> list[Reaction]:
            if self._transitions is None or len(self._transitions.states) > STATES_MAX:
                self._transitions = self._setup.rules(Network.of(self._setup.channels), Budget()).nodes
            try:
                return self._run(self._transitions, inputs)
            except HiddenStateFound:
                self._transitions = None
                raise

        return self._setup.settled(attempt)

    def figure(self, inputs: Sequence[Input]) -> Figure:
        """Draw the inputs, with the last one highlighted."""
        texts = {
            TIMEOUT: "its timer expires",
            RESTART: "crash and restart",
            REQUEST: f"request: {' '.join(self._request)}",
        }
        rows = [
            LocalStep(self.name, texts[one])
            if isinstance(one, str)
            else Arrow(one.sender, self.name, message_text(one.message))
            for one in inputs
        ]
        return sequence_figure(self._setup.names, rows, asks_last=True)

    def _run(self, transitions: NodeTransitions, inputs: Sequence[Input]) -> list[Reaction]:
        classes = self._setup.classes
        state = transitions.start(self._setup.names.index(self.name)).state
        reactions = []
        for one in inputs:
            if one == TIMEOUT and not transitions.states[state].timers:
                return []
            outcome = transitions.after(state, self._event(transitions, state, one))
            assert outcome.failed is None, outcome.failed
            state = outcome.state
            sent = dict.fromkeys(transitions.messages[number].data for number in outcome.sent)
            delivered = [unpack(data, classes) for data in outcome.visible.delivered]
            reactions.append(Reaction([unpack(data, classes) for data in sent], delivered, transitions.view(state)))
        return reactions

    def _event(self, transitions: NodeTransitions, state: int, one: Input) -> Event:
        if isinstance(one, Receipt):
            names = self._setup.names
            message = Message(names.index(one.sender), names.index(self.name), "", pack(one.message))
            return Event("message", transitions.number(message))
        if one == TIMEOUT:
            ((timer, _),) = transitions.states[state].timers
            return Event("timer", timer)
        return Event("request", 0) if one == REQUEST else Event("start")
