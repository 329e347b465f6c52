"""``sometimes``, ``eventually``, steering and the random mode agree with brute force on random tables."""

from __future__ import annotations

import random
from collections import Counter
from dataclasses import replace

import pytest

import gostore as gs
from tests.explore.differential.generator import generate
from tests.explore.differential.liveness_reference import FairGraph, SteeredExplorer
from tests.explore.differential.reference import UNLIMITED, State, TooManyStates
from tests.explore.differential.table_node import protocol_class, view_of
from tests.support.seeds import of_this_commit

STATES_MAX = 400


class Case:
    """A random table with random steering, for the model checker and for the reference."""

    def __init__(self, seed: int, **fault_model) -> None:
        rng = self.rng = random.Random(seed)
        table = replace(generate(seed), check=None, memory=0)
        if table.channels == "fifo" and seed % 3 == 0:
            table = replace(table, channels="reliable")
        table = replace(table, **fault_model)
        if rng.random() < 0.3 and (late := [key for key in table.rules if key[1][-1] in "23"]):
            early = rng.choice([key for key in table.rules if key[1][-1] == "1"])
            key = rng.choice(late)  # this message now causes an earlier one, so that messages may circulate
            actions = [action for action in table.rules[key] if action[0] != "send"]
            table = replace(table, rules={**table.rules, key: (*actions, ("send", *early[:2], 1))})
        budgets = [rng.randrange(3) for _ in table.names] if rng.random() < 0.3 else None
        self.table, self.isolated = table, ("n1",) if table.nodes > 1 and rng.random() < 0.2 else ()
        self.steering = {"timers": budgets, "isolated": self.isolated}
        self.spec = gs.Specification(
            protocol_class(table), table.nodes, ask=table.routed_ask, channels=table.channels, crashes=table.crashes,
            timers=table.timers if budgets is None else dict(zip(table.names, budgets, strict=True)),
            partition=[self.isolated] if self.isolated else None, restarts=table.restarts,
        )  # fmt: skip
        self.unpruned = sorted(self.views(UNLIMITED))
        # The reference has steps within a save, at which the model checker does not prune.
        if not table.crashes and rng.random() < 0.3:
            pruned = rng.choice(self.unpruned)
            self.steering["prune"] = pruned.__eq__
            self.spec = self.spec.replace(prune=lambda nodes: view_of(nodes) == pruned)

    def explorer(self, duplicates: int) -> SteeredExplorer:
        return SteeredExplorer(self.table, duplicates, **self.steering)

    def states(self, duplicates: int) -> list[State]:
        return self.explorer(duplicates).reachable(STATES_MAX)

    def views(self, duplicates: int) -> set[tuple]:
        """Return what a function of the nodes can see. With lossy channels, the search restarts a node at once."""
        views = map(self.explorer(duplicates).view, self.states(duplicates))
        restarts_at_once = self.table.channels == "lossy" and self.table.restarts
        return {view for view in views if not restarts_at_once or len(view) == self.table.nodes}

    def explore(self, **fields):
        return gs.explore(self.spec, simulations=0, **{"max_states": 20 * STATES_MAX, "limit_s": 600} | fields)

    def distance(self, view: tuple, duplicates: int, timers: int) -> float:
        """Return the fewest steps to ``view`` with so many timer expiries and without a crash."""
        steering = self.steering | {"timers": None}
        explorer = SteeredExplorer(replace(self.table, timers=timers, crashes=0), duplicates, **steering)
        level = {explorer.initial()}
        for distance in range(30):
            if view in map(explorer.view, level):
                return distance
            level = {after for state in level for after in explorer.successors(state)}
            if len(level) > STATES_MAX:
                raise TooManyStates
        return float("inf")


def duplicates_of(result) -> int:
    return 1 if result.checked.bounds.get("duplicates") == 1 else UNLIMITED


def compare_steering(case: Case) -> str:
    """A steered search visits exactly the states of the reference, and the random mode some of them."""
    seen: set[tuple] = set()
    result = case.explore(always=lambda nodes: seen.add(view_of(nodes)))
    if not result.complete:
        raise TooManyStates
    assert seen == case.views(duplicates_of(result))
    sampled: set[tuple] = set()
    result = case.explore(always=lambda nodes: sampled.add(view_of(nodes)), mode="random", max_states=500)
    assert result.outcome == "inconclusive"
    assert sampled <= case.views(UNLIMITED)
    return "all sampled" if sampled >= seen else "some sampled"


def compare_sometimes(case: Case) -> str:
    view = case.rng.choice(case.unpruned)
    if case.rng.random() < 0.3:  # combine the nodes of two states, which is often unreachable
        view = (*view[:1], *case.rng.choice(case.unpruned)[1:])

    def is_reached(nodes):
        return view_of(nodes) == view

    result = case.explore(sometimes=is_reached)
    if result.witness is None:
        assert view not in case.views(duplicates_of(result)) or result.stopped
        assert result.outcome == "violated" or result.stopped or "prune= is true in the initial" in result.reason
        return result.outcome
    assert view in case.views(UNLIMITED)
    steps = result.witness.steps
    if not case.table.crashes and case.steering["timers"] is None:
        timers = sum("expires" in step for step in steps)
        assert case.distance(view, UNLIMITED, timers) <= len(steps) <= case.distance(view, 0, timers)
    for found in (result, case.explore(sometimes=is_reached, mode="random", max_states=2_000)):
        assert found.witness is None or gs.replay(found.witness.token, case.spec, sometimes=is_reached).reproduced
    return result.outcome


def compare_eventually(case: Case, argument: str = "eventually") -> str:
    bad = case.rng.sample(case.unpruned, min(len(case.unpruned), case.rng.choice((1, 2, 4))))

    bad_count = None if case.isolated or case.rng.random() < 0.7 else case.rng.randrange(3)

    def is_good_with(view: tuple, messages) -> bool:
        return view not in bad and len(messages) != bad_count

    def of_nodes(nodes):
        return view_of(nodes) not in bad

    def of_messages(nodes, in_flight):
        return is_good_with(view_of(nodes), in_flight)

    goal = {argument: of_nodes if bad_count is None else of_messages}

    def is_violated(duplicates: int) -> bool:
        graph = FairGraph(case.table, is_good_with, case.isolated, must_last=argument == "eventually_always")
        return graph.is_violated(case.states(duplicates), 3 * STATES_MAX)

    result = case.explore(**goal)
    sampled = case.explore(**goal, mode="random", max_states=300)
    assert sampled.outcome != "holds"
    for found in (result, sampled):
        if found.found:
            assert is_violated(UNLIMITED) or is_violated(1) or is_violated(2), found
            assert gs.replay(found.token, case.spec, **goal).violation == found.found
    if result.found:
        return "cycle" if "cycle" in result.found else "stuck"
    if result.stopped or "fault-free executions had not" in result.reason:
        raise TooManyStates
    assert is_violated(duplicates_of(result)) == ("later than others" in result.reason), result
    assert result or "later than others" in result.reason or "true in every state" in result.reason
    return result.outcome


def compare_eventually_always(case: Case) -> str:
    return compare_eventually(case, "eventually_always")


EXPECTED = {
    compare_steering: {"all sampled"},
    compare_sometimes: {"holds", "violated"},
    compare_eventually: {"holds", "stuck", "cycle"},
    compare_eventually_always: {"holds", "stuck", "cycle"},
}
"""The outcomes without which a comparison could not reveal a mistake."""


def outcomes_of(compare, seeds, **fault_model) -> Counter[str]:
    outcomes: Counter[str] = Counter()
    for seed in seeds:
        try:
            outcomes[compare(Case(seed, **fault_model))] += 1
        except TooManyStates:
            outcomes["skipped"] += 1
        except AssertionError as error:
            error.add_note(f"seed {seed}")
            raise
    return outcomes


@pytest.mark.slow
@pytest.mark.parametrize("compare", EXPECTED)
def test_the_search_agrees_with_brute_force(compare):
    outcomes = outcomes_of(compare, range(30))
    assert outcomes.keys() >= EXPECTED[compare], outcomes
    assert outcomes["skipped"] < outcomes.total() / 2, outcomes


def test_a_vacuous_check_states_its_bound_on_duplicates():
    """The goal of this case is false only after two duplicates, and a pruned search allows one."""
    assert compare_eventually(Case(6107632)) == "inconclusive"


@pytest.mark.slow_except("compare_steering-{'channels': 'lossy-fifo'}-seeds0")
@pytest.mark.parametrize("seeds", [range(5), pytest.param(range(5, 40), marks=pytest.mark.sweep)])
@pytest.mark.parametrize("fault_model", [{"restarts": False, "crashes": 1}, {"channels": "lossy-fifo"}], ids=str)
@pytest.mark.parametrize("compare", [compare_steering, compare_eventually, compare_eventually_always])
def test_other_fault_models_agree_with_brute_force(compare, fault_model, seeds):
    outcomes = outcomes_of(compare, seeds, **fault_model)
    assert outcomes["skipped"] < outcomes.total() * 2 / 3, outcomes


@pytest.mark.sweep
@pytest.mark.parametrize("first", of_this_commit(2))
@pytest.mark.parametrize("compare", EXPECTED)
def test_the_search_agrees_with_brute_force_on_the_seeds_of_this_commit(compare, first):
    outcomes_of(compare, range(first, first + 70))
