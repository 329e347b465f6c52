"""The abstract state tells situations apart by how the nodes relate, and the scheduler keeps delayed messages."""

from dataclasses import dataclass, replace
from random import Random
from types import SimpleNamespace
from typing import NamedTuple

import pytest

import gostore as gs
from gostore.explore.model.fixed_random import SAMPLING
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.sampling import coverage
from gostore.explore.sampling.abstract_state import IS_DOWN, LATEST_WRITE, Abstraction
from gostore.explore.sampling.execution import Move, System
from gostore.explore.sampling.live_nodes import LiveNodes
from gostore.explore.sampling.phases import Cast, Mixture, Style
from gostore.explore.sampling.scheduler import Scheduler
from gostore.explore.search_config import setup_for


class Ballot(NamedTuple):
    number: int
    proposer: str


@dataclass(frozen=True)
class Vote:
    ballot: Ballot
    value: object


class Announces:
    """Saves and sends each request, and never answers."""

    count = 0

    def on_request(self, request):
        self.count += 1
        self.me.save(self.count)
        self.me.send("n2", self.count)

    def on_message(self, sender, count):
        self.count = count


def after_two_requests(**fields):
    """Return an execution of three nodes in which n1 has got two requests."""
    config = setup_for(gs.Specification(Announces, 3, ask={"n1": ["go"], "n1/2": ["go"]}, **fields))
    rules = config.rules(Network.of(config.channels), Budget(0, config.spec.crash_budget), SAMPLING)
    system = System(rules, LiveNodes(config, rules.nodes, lambda: None), config.names, config.invariants)
    starts = [Move(StepKind.START, node) for node in range(3)]
    return system.run([*starts, Move(StepKind.REQUEST, 0, 0), Move(StepKind.REQUEST, 0, 1)])


def test_votes_are_ranked_by_the_ballots_inside_them():
    votes = {"n1": Vote(Ballot(2, "n1"), []), "n2": None, "n3": Vote(Ballot(1, "n3"), [])}
    nodes = {name: SimpleNamespace(vote=vote) for name, vote in votes.items()}
    assert Abstraction().state_of(nodes) == {"vote": (2, 0, 1)}


def test_the_last_state_of_a_crashed_node_still_counts():
    execution = after_two_requests(crashes=1, restarts=False, channels="reliable")
    assert execution.waiting_clients() == (2, 0, 0)
    assert execution.take(Move(StepKind.CRASH, 0))
    state = execution.system.nodes.abstract_state()
    assert state[IS_DOWN] == (True, False, False)
    assert state["count"] == (0, None, None)
    assert state[LATEST_WRITE] == (1, 2, 2)


@pytest.mark.parametrize(("delay", "kept"), [(0.0, []), (1.0, [1])])
def test_a_delay_exempts_only_the_latest_message_from_a_loss(delay, kept):
    execution = after_two_requests(channels="lossy")
    mixture = replace(Mixture.drawn(Random(0), Style.QUORUM).without_faults(), loss=1.0, delay=delay)
    Scheduler(execution, mixture, Random(0), {}).inject_faults()
    assert [packet.position for packet in execution.channels.in_flight] == kept


def test_the_size_of_the_cache_does_not_change_which_checkpoints_are_chosen(monkeypatch):
    def chosen():
        rng = Random(1)
        situations = coverage.Coverage()
        for number in range(200):
            state = {name: tuple(rng.choices(range(3), k=3)) for name in "abc"}
            situations.visit(state, coverage.Checkpoint((None,) * (1 + number % 7), (), Cast((), None), (0, -number)))
        return [situations.choose(rng).cost for _ in range(50)]

    expected = chosen()
    assert len(set(expected)) > 10
    monkeypatch.setattr(coverage, "CACHED_MAX", 5)
    assert chosen() == expected
