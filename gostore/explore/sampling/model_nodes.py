"""Runs the nodes of random executions in the model, which copies their states and memoizes their callbacks.

This is slower than live cores unless states recur. It serves a class in a sandbox, ``start`` and ``peek``.
"""

from __future__ import annotations

from random import Random
from typing import Any

from gostore.explore.model.durations import longest, shortest
from gostore.explore.model.global_state import Rules
from gostore.explore.model.transitions import Event, Message, Outcome
from gostore.explore.sampling.abstract_state import Abstraction, AbstractState
from gostore.explore.sampling.nodes import CrashPoint, Effects, choose_cut
from gostore.protocol.actions import Action, CancelTimer, Deliver, Reply, Send, SetTimer, Write
from gostore.protocol.rounds import ROUND_TIMER


class ModelNodes:
    """The :class:`~gostore.explore.sampling.nodes.Nodes` of ``rules``, as numbers of node states."""

    def __init__(self, rules: Rules) -> None:
        self._rules = rules
        self._transitions = rules.nodes
        self._inherited = None if rules.first_starts() else rules.first()
        """The state of the simulation from which the search starts, if any."""
        self._states: list[int] = []
        self._abstraction = Abstraction()

    def begin(self, node: int, seed: int, cut: int) -> Effects:
        if not node:
            self._states = [-1 - one for one in range(self._rules.count)]  # as NodeTransitions.start numbers them
        if self._inherited is None:
            return self.handle(node, "start", None, 0.0, seed, cut)
        number = self._inherited.nodes[node]
        sent = tuple(self._rules.sent_before(self._inherited)[node])
        state = self._transitions.states[number]
        actions = self._take(node, Outcome(number, sent, timers_set=state.timers), seed)
        return Effects(actions, is_down=not state.is_up)

    def handle(self, node: int, kind: str, what: Any, clock_s: float, seed: int, cut: int) -> Effects:
        transitions = self._transitions
        if kind == "message":
            what = transitions.number(Message(*what[:4]))
        outcome = transitions.after(self._states[node], Event(kind, what))
        draws = outcome.random_draws(Random(seed)) if outcome.draws else ()
        if draws:
            outcome = transitions.after(self._states[node], Event(kind, what, draws))
        if cut:
            points = [CrashPoint(one.write, self._outputs(one), one.withheld) for one in outcome.cuts]
            cut = choose_cut(points, cut, is_lossy=self._rules.network.is_lossy)
        return Effects(self._take(node, outcome.cuts[cut - 1] if cut else outcome, seed), draws, cut)

    def _take(self, node: int, outcome: Outcome, seed: int) -> list[Action]:
        """Put ``node`` into the state of ``outcome``, and return actions that have its other effects."""
        states = self._transitions.states
        after = states[outcome.state]
        pending = [name for name, _ in after.timers]
        actions: list[Action] = []
        if self._states[node] >= 0:
            before = states[self._states[node]]
            actions += [CancelTimer(name) for name, _ in before.timers if name not in pending]
            actions += [CancelTimer(watch.name) for watch in before.watches - after.watches]
        durations = dict(outcome.timers_set)
        actions += [SetTimer(name, _drawn(durations[name], seed)) for name in pending if name in durations]
        actions += after.watches
        if after.round_timer_s is not None:
            actions.append(SetTimer(ROUND_TIMER, after.round_timer_s))
        if outcome.cuts:
            actions.append(Write(b""))
        self._set_state(node, outcome.state)
        return actions + self._outputs(outcome)

    def _outputs(self, outcome: Outcome) -> list[Action]:
        names = self._transitions.names
        sent = map(self._transitions.messages.__getitem__, outcome.sent)
        return [
            *(Send(names[message.to], message.label, message.data) for message in sent),
            *(Reply(*reply) for reply in outcome.visible.replies),
            *map(Deliver, outcome.visible.delivered),
            *([outcome.failed] if outcome.failed else []),
        ]

    def _set_state(self, node: int, state: int) -> None:
        self._states[node] = state
        if self._transitions.has_watches:
            self._states = list(self._transitions.with_crash_notices(self._states))

    def crash(self, node: int) -> None:
        self._set_state(node, self._transitions.crash(self._states[node]))

    def objects(self) -> dict[str, Any]:
        return self._rules.objects(self._states)

    def abstract_state(self) -> AbstractState:
        if self._transitions.local_callbacks is None:  # The objects cannot be read.
            return {node: (state,) * len(self._states) for node, state in enumerate(self._states)}
        views = zip(self._transitions.names, map(self._transitions.view, self._states), strict=True)
        return self._abstraction.state_of({name: view for name, view in views if view is not None})


def _drawn(seconds: float, seed: int) -> float:
    """Return a duration from the range for which ``seconds`` stands."""
    if shortest(seconds) == longest(seconds):
        return seconds
    return Random(seed).uniform(shortest(seconds), longest(seconds))
