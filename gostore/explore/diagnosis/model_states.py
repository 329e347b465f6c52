"""Reads the node states along an execution of the model checker, for the debugger."""

from __future__ import annotations

from gostore.explore.model.global_state import GlobalState, Rules, Step
from gostore.explore.model.step import StepKind
from gostore.protocol.state_observer import Observation, StateTracker
from gostore.testbed.state_history import StateHistory

CALLBACK_STEPS = ("message", "double", "timer", "round", "request")
"""The kinds of step that run one callback of a node that is up."""


class ModelStates:
    """Collects what each step of an execution changes. :meth:`append_to` adds the changes to a state history."""

    def __init__(self, rules: Rules) -> None:
        self._rules = rules
        self._trackers: dict[int, StateTracker] = {}
        self._observed: list[tuple[str, float, Observation, bool]] = []

    def begin(self, current: GlobalState, time_s: float) -> None:
        """Observe all nodes in the first global state."""
        for node, state in enumerate(current.nodes):
            self._observe(node, state, time_s, [])

    def take(self, state: GlobalState, step: Step, time_s: float) -> None:
        """Observe the node that takes ``step`` in the global ``state``."""
        rules = self._rules
        if step.kind in (StepKind.LOSE, StepKind.WAIT):
            return
        is_callback = step.kind in CALLBACK_STEPS
        if step.cut or not is_callback:
            self._trackers.pop(step.node, None)
        lines = rules.nodes.lines(state.nodes[step.node], rules.event(state, step)) if is_callback else []
        self._observe(step.node, rules.effects(state, step)[-1].state, time_s, lines)

    def _observe(self, node: int, number: int, time_s: float, lines: list[int]) -> None:
        nodes = self._rules.nodes
        state = nodes.states[number]
        is_start = node not in self._trackers
        if not state.is_up:
            return
        tracker = self._trackers.setdefault(node, StateTracker())
        observation = tracker.observe(nodes.view(number), state.disk, sorted(repr(name) for name, _ in state.timers))
        if nodes.view(number) is None:  # the object is in a sandbox process
            observation.changed.update(nodes.remote_state(number))
        self._observed.append((nodes.names[node], time_s, observation._replace(lines=lines), is_start))

    def append_to(self, history: StateHistory) -> StateHistory:
        """Append the observed changes to ``history``, and return it."""
        for node, time_s, observation, is_start in self._observed:
            history.add(node, time_s, observation, is_start=is_start)
        return history
