"""Builds the counterexample of ``eventually``: the steps until faults stop, the losses, and the fair execution."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from gostore.explore.counterexample_token import budget_of
from gostore.explore.diagnosis.shortening import STEPS_MAX, shorten, without_loops
from gostore.explore.liveness.cycle_search import CycleSearch
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.liveness.trace_verdict import stall_at_end
from gostore.explore.model.continuation import FairState
from gostore.explore.model.global_state import GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Event
from gostore.explore.search.subsumption_search import Failure


def build_counterexample(
    cycles: CycleSearch, stem: Sequence[Step], root: FairState, name: str, steps_max: int | None = STEPS_MAX
) -> tuple[Rules, Failure]:
    """Return the counterexample in which faults stop in ``root``, with the rules that execute it.

    ``cycles`` has found that the predicate ``name`` can stay false from there. The steps ``stem`` lead to ``root``,
    but may leave further messages in flight, and need not mark duplicates. Shortening them takes up to ``steps_max``.
    With 0, only the initial state is tried instead of ``root``. With None, even that search for a cycle is left out.
    """
    model = cycles.model
    if model.rules.timing is not None:
        return _timed_counterexample(model.rules, [*stem, *(cycles.counterexample(root) or ())], name)
    if model.rules.steering.renumbers_calls:  # The stem is exact, and other steps would give other numbers.
        rules = model.rules.again(model.rules.network, budget_of(stem))
        steps = [*stem, *_losses(rules, _states_along(rules, stem)[-1], root), *(cycles.counterexample(root) or ())]
        rules = rules.again(rules.network, budget_of(steps))
        return rules, _first_failure(model, rules, steps, name)
    is_reliable = not model.rules.network.is_lossy
    rules = model.rules if is_reliable else model.rules.again(Network.GROWING, model.rules.budget)
    stem = [step._replace(kind=StepKind.MESSAGE) if step.kind == StepKind.DOUBLE else step for step in stem]
    if is_reliable or not root.in_flight:

        def root_in(state: GlobalState) -> FairState:
            return model.state_of(state) if is_reliable else model.state(state.nodes, state.clients, ())

        cycles.shallow = True
        cycles.visit = lambda: None
        if steps_max is not None:
            stem = shorten(rules, stem, lambda state: cycles.counterexample(root_in(state)) is not None, steps_max)
        stem = without_loops(rules, stem)  # A long stem uses up ``steps_max`` in a few attempts.
        root = root_in(_states_along(rules, stem)[-1])
    if not is_reliable:
        rules = rules.again(Network.ONCE, rules.budget._replace(doubles=len(stem)))
        stem = _with_duplicates(rules, stem, root)
        stem += _losses(rules, _states_along(rules, stem)[-1], root)
    steps = [*stem, *(cycles.counterexample(root) or ())]
    rules = rules.again(rules.network, budget_of(steps))
    return rules, _first_failure(model, rules, steps, name)


def _timed_counterexample(rules: Rules, steps: list[Step], name: str) -> tuple[Rules, Failure]:
    """Return the ``steps`` over zones, which still need exact times."""
    rules = rules.again(rules.network, budget_of(steps))
    try:
        _states_along(rules, steps)
    except ViolationFound as error:
        return rules, Failure(str(error), error.kind, steps)
    return rules, Failure(f"{name} stays false", "eventually", steps)


def _states_along(rules: Rules, steps: Sequence[Step]) -> list[GlobalState]:
    states = [rules.first()]
    for step in steps:
        states.append(rules.after(states[-1], step))
    return states


def _with_duplicates(rules: Rules, stem: Sequence[Step], root: FairState) -> list[Step]:
    """Mark each delivery as a duplicate whose message is needed again, by a later step or in ``root``."""
    steps = list(stem)
    states = [rules.first()]
    while True:  # each round takes a step or marks one
        index = len(states) - 1
        needed = (
            root.in_flight if index == len(steps) else (steps[index].what,) * (steps[index].kind == StepKind.MESSAGE)
        )
        if missing := Counter(needed) - Counter(rules.in_flight(states[-1])):
            # Let the latest delivery of a missing message leave a copy in flight, and execute again from there.
            index = max(
                place
                for place in range(index)
                if steps[place].kind == StepKind.MESSAGE and steps[place].what in missing
            )
            steps[index] = steps[index]._replace(kind=StepKind.DOUBLE)
            del states[index + 1 :]
        elif index == len(steps):
            return steps
        states.append(rules.after(states[-1], steps[index]))


def _losses(rules: Rules, current: GlobalState, root: FairState) -> list[Step]:
    """Return the steps that remove the messages which ``root`` lacks. Those without an effect arrive instead."""
    steps = []
    for number in (Counter(rules.in_flight(current)) - Counter(root.in_flight)).elements():
        to = rules.nodes.messages[number].to
        state = current.nodes[to]
        is_up = rules.nodes.states[state].is_up
        is_idle = is_up and rules.nodes.after(state, Event("message", number)).is_idle_in(state)
        steps.append(Step(StepKind.MESSAGE if is_idle else StepKind.LOSE, to, number))
    return steps


def _first_failure(model: FairModel, rules: Rules, steps: list[Step], name: str) -> Failure:
    """Return the shortest beginning of ``steps`` that is stuck, closes a fair cycle or violates safety."""
    states = [rules.first()]
    while (stall := stall_at_end(model, states, steps[: len(states) - 1])) is None:
        try:
            states.append(rules.after(states[-1], steps[len(states) - 1]))
        except ViolationFound as error:
            return Failure(str(error), error.kind, steps[: len(states)])
    return Failure(stall.describe(name), "eventually", steps[: stall.length])
