"""Synchronous rounds in the model checker; :mod:`gostore.protocol.rounds` states their rules.

The turns of a round commute, and no invariant sees a state within a round. The model therefore runs them in the order
of the nodes, so a round branches only at random draws and at crashes during saves. Requests, timers and other crashes
happen between rounds. A crashed node stays down, and each of its messages of that round may be lost.

The first step of a round gives each node its ``turn``: the messages that are in flight to it at that moment. It is a
part of the node's state, so every search that knows node states and messages in flight also knows the round. Replay,
the game and the search for cycles take these steps; :mod:`gostore.explore.search.round_search` takes whole rounds.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from gostore.explore.model.step import Step, StepKind
from gostore.protocol.rounds import NEEDED_S

if TYPE_CHECKING:
    from gostore.explore.model.transitions import Message, State

Turn = tuple[int, ...] | None
"""The messages that a node has yet to receive in this round, or None if it has no step left in it."""


class LockStep:
    """Decides which step of a round is next. ``states`` and ``messages`` are the tables of the nodes' transitions."""

    def __init__(self, states: list[State], messages: list[Message]) -> None:
        self._states = states
        self._messages = messages
        self._with_turns: dict[tuple[int, Turn], int] = {}
        """Maps a node state without a turn, and a turn, to the node state that has both."""
        self._plain: dict[int, int] = {}
        """Maps each node state that has a turn to the same state without it."""

    def is_within(self, nodes: Iterable[int]) -> bool:
        """Return whether a round has begun and not ended in these node states."""
        # The keys are exactly the node states that have a turn.
        return not self._plain.keys().isdisjoint(nodes)

    def is_round_step(self, nodes: Sequence[int], step: Step) -> bool:
        """Return whether ``step`` is a part of a round, rather than something that happens between two."""
        if step.kind in (StepKind.MESSAGE, StepKind.ROUND):
            return True
        # In a round, a node that is down loses the messages that it would receive.
        return step.kind == StepKind.LOSE and not self._states[nodes[step.node]].is_up

    def steps(self, nodes: Sequence[int], in_flight: Sequence[int]) -> list[Step]:
        """Return the next step of the present or the next round; none if no round is needed."""
        for node, turn in enumerate(self._turns(nodes, in_flight)):
            if turn:  # The node has a message left to receive.
                kind = StepKind.MESSAGE if self._states[nodes[node]].is_up else StepKind.LOSE
                return [Step(kind, node, turn[0])]
            if turn is not None:  # The node has received all its messages, and has yet to end its round.
                return [Step(StepKind.ROUND, node)]
        return []

    def is_needed(self, nodes: Iterable[int], *, has_messages: bool) -> bool:
        """Return whether another round follows a state between two rounds."""
        # A node asks for another round by setting its round timer to NEEDED_S.
        return has_messages or any(self._states[number].round_timer_s == NEEDED_S for number in nodes)

    def after(self, nodes: Sequence[int], in_flight: Sequence[int], step: Step, state: int) -> tuple[int, ...]:
        """Return the node states after ``step``, whose callback has left its node in ``state``."""
        following = (*nodes[: step.node], state, *nodes[step.node + 1 :])
        if not self.is_round_step(nodes, step):
            return following
        turns = self._turns(nodes, in_flight)
        turn = turns[step.node]
        # A delivery removes the first message of the turn. With no message left, the step has ended the node's round.
        turns[step.node] = self._remaining(state, turn[1:]) if turn else None
        # Store every node's turn, since the first step of a round assigns all of them.
        return tuple(map(self._with_turn, following, turns))

    def without_turn(self, state: int) -> int:
        """Return the state that a callback sees, which does not depend on the messages that are yet to come."""
        return self._plain.get(state, state)

    def _turns(self, nodes: Sequence[int], in_flight: Sequence[int]) -> list[Turn]:
        """Return each node's turn in the present round or, between two rounds, in the next one if that is needed."""
        states = [self._states[number] for number in nodes]
        if self.is_within(nodes) or not self.is_needed(nodes, has_messages=bool(in_flight)):
            return [state.turn for state in states]
        # A new round begins, in which each node receives the messages that are now in flight to it.
        turns = []
        for node, number in enumerate(nodes):
            # The queues of the network are in the order of their senders.
            arriving = tuple(message for message in in_flight if self._messages[message].to == node)
            turns.append(self._remaining(number, arriving))
        return turns

    def _remaining(self, state: int, messages: tuple[int, ...]) -> Turn:
        """Return the turn of a node that has yet to receive ``messages``.

        Without messages, the node has a turn only if its round timer is set.
        """
        return messages if messages or self._states[state].round_timer_s is not None else None

    def _with_turn(self, state: int, turn: Turn) -> int:
        """Return the number of the node state that equals ``state``, but has this ``turn``."""
        plain = self.without_turn(state)
        if turn is None:
            return plain
        if (plain, turn) not in self._with_turns:
            # This is a new node state. It is appended to the table that the nodes' transitions share.
            self._with_turns[plain, turn] = number = len(self._states)
            self._plain[number] = plain
            self._states.append(replace(self._states[plain], turn=turn))
        return self._with_turns[plain, turn]
