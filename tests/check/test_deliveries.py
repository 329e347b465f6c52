"""The checks of deliveries: against their definitions on small lists, and on the runs of broadcast protocols."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from itertools import combinations, permutations
from random import Random
from typing import Any

import pytest

import gostore as gs
from gostore.check.deliveries import Delivered, agreement
from tests.support.brute_force import case_counts, compare

Lists = dict[str, list[Any]]


@dataclass(frozen=True)
class Given:
    node: str
    value: Any
    time_s: float = 0.0


def random_lists(rng: Random, *, repeats: bool) -> Lists:
    """Return what three nodes deliver: one sequence, with some values missing, swapped or repeated."""
    values = rng.sample([1, True, "1", [1], {"a": 1}], rng.randint(1, 4))
    lists = {}
    for node in ("n1", "n2", "n3"):
        own = [value for value in values if rng.random() < 0.8]
        own = rng.sample(own, len(own)) if rng.random() < 0.3 else own
        lists[node] = own + [rng.choice(values)] * (repeats and rng.random() < 0.2)
    return lists


def interleaved(rng: Random, lists: Lists) -> list[Given]:
    turns = [node for node, own in lists.items() for _ in own]
    remaining = {node: iter(own) for node, own in lists.items()}
    return [Given(node, next(remaining[node])) for node in rng.sample(turns, len(turns))]


def totally_ordered(lists: Lists) -> bool:
    pairs = [set(combinations(own, 2)) for own in lists.values()]
    return not any((second, first) in other for one, other in permutations(pairs, 2) for first, second in one)


def has_common_pair(lists: Lists) -> bool:
    pairs = [{frozenset(map(repr, pair)) for pair in combinations(own, 2)} for own in lists.values()]
    return any(one & other for one, other in combinations(pairs, 2))


DEFINITIONS: dict[str, Any] = {
    "order": totally_ordered,
    "once": lambda lists: all(count == 1 for own in lists.values() for count in Counter(own).values()),
    "total-order": totally_ordered,
    "consensus": lambda lists: len({tuple(own) for own in lists.values() if own}) <= 1 >= max(map(len, lists.values())),
    "agreement": lambda lists: len({frozenset(own) for own in lists.values() if own}) <= 1,
}


@case_counts
@pytest.mark.parametrize("name", list(DEFINITIONS))
def test_agrees_with_the_definition(name: str, cases: int) -> None:
    def outcomes(rng: Random) -> tuple[str, str]:
        lists = random_lists(rng, repeats=not name.endswith("order"))
        holds = DEFINITIONS[name]({node: list(map(repr, own)) for node, own in lists.items()})
        is_tested = has_common_pair(lists) if name.endswith("order") else any(lists.values())
        expected = "violated" if not holds else "holds" if is_tested else "inconclusive"
        answer = gs.check(interleaved(rng, lists), name)
        lacks_silent_nodes = "the nodes that have delivered nothing" in answer.reason
        assert lacks_silent_nodes == (name == "agreement" and expected == "holds")
        return "holds" if lacks_silent_nodes else answer.outcome, expected

    compare(cases, outcomes)


@case_counts
def test_agreement_among_correct_nodes_agrees_with_the_definition(cases: int) -> None:
    def outcomes(rng: Random) -> tuple[str, str]:
        lists = random_lists(rng, repeats=True)
        correct = rng.sample(list(lists), rng.randint(1, 3))
        sets = {node: frozenset(map(repr, own)) for node, own in lists.items()}
        decided_differently = max(map(len, sets.values())) == 1 and len(set(sets.values()) - {frozenset()}) > 1
        holds = len({sets[node] for node in correct}) == 1 and not decided_differently
        return "violated" if agreement(interleaved(rng, lists), correct) else "holds", "holds" if holds else "violated"

    compare(cases, outcomes)


class BestEffort:
    me: Any

    def on_request(self, request: Any) -> None:
        self.me.deliver(request.args[0])
        for peer in self.me.peers:
            self.me.send(peer, request.args[0])
        request.reply()

    def on_message(self, sender: str, message: Any) -> None:
        self.me.deliver(message)


def test_a_correct_node_that_delivers_nothing_violates_agreement() -> None:
    with gs.simulate(3, protocol=BestEffort) as cluster:
        cluster.faults.isolate_sync("n3")
        cluster.ask_sync("n1", "say", "a")
        cluster.sleep_sync(1)
    for what in (cluster, cluster.deliveries, cluster.history):
        assert gs.check(what, "agreement").violation == 'n1 delivered "a", n3 did not'
    assert "needs cluster.deliveries" in gs.check(list(cluster.deliveries), "agreement").reason
    assert gs.check(cluster, "consensus")


def test_a_node_that_was_absent_need_not_deliver() -> None:
    with gs.simulate(4, protocol=BestEffort) as cluster:
        cluster.faults.kill_sync("n4")
        cluster.ask_sync("n1", "say", "a")
        cluster.sleep_sync(1)
        cluster.faults.kill_sync("n3")
        cluster.ask_sync("n1", "say", "b")
        cluster.sleep_sync(1)
        cluster.faults.restart_sync("n4")
        cluster.add_node_sync()
        assert gs.check(cluster, "agreement")
        cluster.faults.restart_sync("n3")
        assert gs.check(cluster, "agreement").violation == 'n1 delivered "b", n3 did not'


def test_a_value_in_flight_is_not_missing_yet() -> None:
    with gs.simulate(2, protocol=BestEffort) as cluster:
        cluster.faults.delay_sync(5.0)
        cluster.ask_sync("n1", "say", "a")
        assert "messages are still in flight" in gs.check(cluster, "agreement").reason
        cluster.sleep_sync(10)
        assert gs.check(cluster, "agreement")


def test_a_paused_node_may_still_deliver() -> None:
    with gs.simulate(2, protocol=BestEffort) as cluster:
        cluster.faults.pause_sync("n2")
        cluster.ask_sync("n1", "say", "a")
        cluster.sleep_sync(1)
        assert "n2 is paused" in gs.check(cluster, "agreement").reason


def test_the_decision_of_a_crashed_node_counts() -> None:
    with gs.simulate(2, protocol=BestEffort) as cluster:
        cluster.faults.isolate_sync("n1")
        cluster.ask_sync("n1", "propose", "a")
        cluster.faults.kill_sync("n1")
        assert "only nodes that have crashed" in gs.check(cluster, "agreement").reason
        cluster.ask_sync("n2", "propose", "b")
        assert gs.check(cluster, "agreement").violation == 'n1 delivered "a", but n2 delivered "b"'


def test_a_function_of_the_deliveries() -> None:
    def polite(values: Any) -> str | None:
        return "n2 heard a rude word" if "rude" in values["n2"] else None

    with gs.simulate(2, protocol=BestEffort) as cluster:
        assert gs.check(cluster, Delivered(polite)).reason == "nothing was delivered"
        for word, outcome in (("kind", "holds"), ("rude", "violated")):
            cluster.ask_sync("n1", "say", word)
            cluster.sleep_sync(1)
            for what in (cluster, cluster.deliveries):
                answer = gs.check(what, Delivered(polite))
                assert (answer.outcome, answer.checked.properties) == (outcome, ("polite",))


class DeliversAtStart:
    def on_start(self):
        if self.me.name in ("n1", "n2"):
            self.me.deliver("hello")


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.processes)])
def test_only_an_added_node_may_miss_a_value_that_was_delivered_at_the_start(start):
    with start(DeliversAtStart, 3) as cluster:
        cluster.eventually_sync(lambda _: len(cluster.deliveries) == 2)
        cluster.add_node_sync()
        cluster.flush_events_sync()
        assert cluster.late_nodes == {"n4"}
        assert gs.check(cluster, "agreement").outcome != "holds"
        assert gs.replay(cluster.recording_sync(), DeliversAtStart).cluster.late_nodes == {"n4"}
