"""No administrative operation turns a tolerated fault into a loss. `administration_matrix.py` explains the cases."""

import random
from unittest.mock import AsyncMock, patch

import pytest

import gostore as gs
from gostore.common.errors import BadRequest
from gostore.experiments.administration import FAULTS, Episode, draw_episodes
from gostore.experiments.replay import Token
from gostore.experiments.simulation import run_seed
from gostore.faults import Step
from gostore.store.client.decommission import _GuardedRemoval
from gostore.store.cls.service import MembershipService
from gostore.store.raft.group import Group

from .administration_matrix import AGED, all_cases, judge, parse, sample


def voter_dropped_without_a_roll_call():
    return patch.object(Group, "call_roll", AsyncMock())


def final_answer_from_an_outdated_view():
    return patch.object(MembershipService, "_refresh", AsyncMock())


def disk_erased_before_its_replacement():
    return patch.multiple(
        _GuardedRemoval,
        _can_chunks_spare=AsyncMock(return_value=True),
        _is_replacing=lambda self, shard: False,
        _can_shards_spare=AsyncMock(return_value=True),
    )


CAUGHT_BY = {
    voter_dropped_without_a_roll_call: "remove/3/3/other/lose_disk/bystander/0/1",
    final_answer_from_an_outdated_view: "readd_remove/4/1/other/isolate/bystander/0/1",
    disk_erased_before_its_replacement: "kill_remove/4/3/other/lose_disk/bystander/after/106",
}

FIXED_SAMPLE = [
    *CAUGHT_BY.values(),
    "remove/3/3/other/full_disk/bystander/0/2",
    "remove_dead/3/3/master/mute/subject/1/3",
    *(str(case) for case in sample(12) if case.seed < AGED),
]

SLOW_CASES = [
    "remove_quorum/4/3/other/lose_disk/bystander/1/106",  # Two replicas catch up over slow links at once.
    "kill_remove/4/3/other/lose_disk/bystander/after/102",
]

SLICES = 401  # odd, so that each slice has fresh and aged stores


@pytest.mark.parametrize("case", [*FIXED_SAMPLE, *(pytest.param(case, marks=pytest.mark.slow) for case in SLOW_CASES)])
def test_an_operation_loses_nothing_that_its_fault_alone_would_keep(case):
    assert judge(parse(case))["findings"] == {}


@pytest.mark.slow
@pytest.mark.parametrize("bug", CAUGHT_BY)
def test_the_fixed_sample_catches_a_planted_bug(bug):
    with bug():
        assert "lost" in judge(parse(CAUGHT_BY[bug]))["findings"]


@pytest.mark.sweep
@pytest.mark.parametrize("number", range(SLICES))
def test_the_whole_matrix_has_no_finding(number):
    rows = map(judge, sample(len(all_cases()))[number::SLICES])
    assert [row for row in rows if row["findings"]] == []


def run_campaign(seed):
    return run_seed(seed, nodes=3, seconds=4, faults="admin", hashed=False, db={"shards": 2})


def test_the_campaign_administers_the_cluster_and_its_token_replays():
    run = run_seed(1, seconds=2, faults="admin", db={"shards": 1})
    assert run.fine
    assert run.coverage["fault_remove_node"] >= 2
    with gs.replay(str(Token.of(run, drawn=False))) as again:
        assert again.run.trace_sha256 == run.trace_sha256


def test_a_schedule_has_every_operation_and_fault_and_never_fewer_than_two_nodes():
    operations, faults = set(), set()
    for seed in range(100):
        members = ["n1", "n2", "n3", "n4", "n5"]
        for episode in map(Episode.from_step, draw_episodes(random.Random(seed), list(members), 30)):
            assert not episode.fault or (len(members) >= 3 and episode.victim in members)
            members += [episode.add] if episode.add else []
            members = [name for name in members if name != episode.remove]
            assert 2 <= len(set(members)) == len(members) <= 5
            operations.add((bool(episode.add), bool(episode.remove), episode.add == episode.remove, episode.crashed))
            faults.add(episode.fault)
    assert len(operations) == 5
    assert faults == {"", *FAULTS}


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"nodes": 2, "faults": "admin"}, "needs at least 3"),
        ({"faults": "admin,kill"}, "only by itself"),
        ({"faults": "admin", "schedule": [Step(0, 1, "kill", {"node": "n1"})]}, "only the steps that it generates"),
    ],
)
def test_the_profile_refuses_what_it_cannot_run(arguments, message):
    with pytest.raises(BadRequest, match=message):
        run_seed(1, **arguments)


@pytest.mark.slow
def test_the_campaign_finds_a_planted_bug_by_itself():
    with voter_dropped_without_a_roll_call():
        seed = next(seed for seed in range(1, 41) if run_campaign(seed).violations)
    assert run_campaign(seed).fine
