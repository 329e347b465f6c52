"""A counterexample expanded into its global states, with the causal order between its steps."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.explore.walk import TokenStep, Walk


@dataclass(slots=True)
class FailureTrace:
    """The steps of a counterexample, the global state before each step, and their causal dependencies.

    The list of global states, ``states``, also ends with the final state, unless the last step raised
    :class:`ViolationFound`.
    """

    rules: Rules
    token_steps: Sequence[TokenStep]
    states: list[GlobalState] = field(default_factory=list)
    steps: list[Step] = field(default_factory=list)
    pasts: list[frozenset[int]] = field(default_factory=list)
    """The causal past of each step: the indexes of the steps that happened before it, and its own index."""
    sources: dict[int, tuple[int, int]] = field(default_factory=dict)
    """Maps a step that delivers a message to (the step that sent it, its position among that step's messages)."""

    @classmethod
    def of(cls, rules: Rules, encoded: Sequence[TokenStep]) -> FailureTrace:
        walk = Walk(rules)
        course = cls(rules, encoded)
        senders: list[list[tuple[int, int]]] = [[(-1, 0)] * len(sent) for sent in walk.sent]
        latest: dict[int, int] = {}
        for index, token_step in enumerate(encoded):
            step = resolve_token_step(walk, token_step)
            causes = [latest[step.node]] if step.node in latest else []
            if step.kind == StepKind.START:  # the step replaces the start that the initial state assumes
                senders[step.node] = []
            if step.kind in (StepKind.MESSAGE, StepKind.DOUBLE, StepKind.LOSE):
                sender, number = token_step[2]
                course.sources[index] = source = senders[sender][number]
                causes += source[:1] if source[0] >= 0 else ()
            if step.kind == StepKind.WAIT:  # time passes on all nodes
                causes = list(latest.values())
                latest = dict.fromkeys(range(rules.count), index)
            latest[step.node] = index
            course.states.append(walk.state)
            course.steps.append(step)
            course.pasts.append(frozenset({index}).union(*(course.pasts[cause] for cause in causes)))
            try:
                walk.take(step)
            except ViolationFound:
                return course
            for known, sent in zip(senders, walk.sent, strict=True):
                known += [(index, number) for number in range(len(sent) - len(known))]
        course.states.append(walk.state)
        return course

    def only(self, places: frozenset[int]) -> Walk | None:
        """Execute a subset of the counterexample: only the steps with the indexes ``places``, in order.

        Return the :class:`Walk` that holds the resulting global state, or None if these steps cause a violation.
        """
        walk = Walk(self.rules)
        for index in sorted(places):
            try:
                walk.take(resolve_token_step(walk, self.token_steps[index]))
            except ViolationFound:
                return None
        return walk


def resolve_token_step(walk: Walk, encoded: TokenStep) -> Step:
    """Convert a step of a replay token to a :class:`Step` in the global state that ``walk`` has reached.

    On lossy channels, a message that is no longer in flight is delivered as a duplicate, which consumes nothing.
    """
    step = walk.step_of(encoded)
    if step.kind not in (StepKind.MESSAGE, StepKind.DOUBLE) or not walk.rules.network.is_lossy:
        return step
    return step._replace(kind=StepKind.MESSAGE if walk.state.messages >> step.what & 1 else StepKind.DOUBLE)
