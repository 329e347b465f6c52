"""``gs.check_store``: it finds planted shortcuts, holds for sound classes, and replays what it has found."""

import math
from unittest.mock import patch

import msgpack
import pytest

import gostore as gs
from gostore.common import replay_token
from gostore.common.errors import BadRequest, ConfigError, PolicyError
from gostore.experiments.replay import PREFIX, Token
from gostore.experiments.simulation import SimulatedRun, run_seed
from tests.support.mechanisms import Circle, FixedTimeout, Hedged, Throttled
from tests.support.unsafe_replication import SHORTCUTS, NoReadBarrier

TINY = {"seconds": 2, "faults": "none", "db": {"shards": 1}}
SOUND = {
    "detector": gs.role(FixedTimeout, timeout_s=0.8),
    "gossip": Circle,
    "repair": gs.role(Throttled, bytes_per_s=500_000),
    "reads": gs.role(Hedged, after_s=0.003),
}


@pytest.mark.parametrize(
    "cls", [cls if cls is NoReadBarrier else pytest.param(cls, marks=pytest.mark.slow) for cls in SHORTCUTS]
)
def test_the_default_check_finds_an_unsafe_shortcut(cls):
    verdict = gs.check_store(policies={"replication": cls}, jobs=1)
    assert verdict.outcome == "violated"
    assert not any(word in verdict.violation for word in ("AttributeError", "TypeError", "NameError", "liveness"))
    assert ("stale read" in verdict.violation) >= (cls in SHORTCUTS[:2])


@pytest.mark.slow
@pytest.mark.parametrize("policies", [{}, SOUND], ids=["default", "examples"])
def test_the_default_check_holds_for_a_sound_store(policies):
    verdict = gs.check_store(policies=policies, seeds=2, jobs=1)
    assert verdict
    assert "fresh reads through every node" in verdict.checked.properties


class FailsLater:
    def suspects(self, peer, silent_s):
        assert self.me.now < 1.5, "too late"
        return False


class ChoosesOneName:
    def choose(self, replicas):
        return min(replicas)


def test_a_token_cannot_make_its_reader_import_a_module():
    with_services = [1, 2, 2.0, "none", None, b"", Token(1, 2, 2.0, "none").versions, {"services": ["absent:Service"]}]
    with pytest.raises(BadRequest, match=r"gs.replay\(token, services=...\)"):
        gs.replay(replay_token.text_of(msgpack.packb(with_services), PREFIX))


def test_a_violation_names_the_users_line_and_can_be_replayed():
    policies = {"detector": FailsLater}
    verdict = gs.check_store(2, seeds=[7, 8], policies=policies, jobs=1, **TINY)
    assert f"FailsLater, line {FailsLater.__firstlineno__ + 2}: AssertionError: too late" in verdict.violation
    assert (verdict.violation[:7], verdict.checked.bounds["seeds"]) == ("seed 7:", 1)
    assert "too late" in verdict.story
    assert verdict.replay().reproduced
    assert "FailsLater" not in repr(Token.parse(verdict.token))
    with pytest.raises(BadRequest, match=r"gs.replay\(token, policies=...\)"):
        gs.replay(verdict.token)
    assert gs.replay(verdict.token, policies=policies).reproduced
    corrected = gs.replay(verdict.token, policies={})
    assert (corrected.run.violations, corrected.reproduced) == ([], False)
    with pytest.raises(TypeError, match="'latency'"):
        gs.replay(verdict.token, policies=policies, latency=0.1)


def test_a_run_that_fails_is_not_repeated_for_its_token():
    with patch.object(SimulatedRun, "perform", autospec=True, side_effect=SimulatedRun.perform) as perform:
        assert gs.check_store(2, seeds=[7], policies={"detector": FailsLater}, **TINY).token
    assert perform.call_count == 1


@pytest.mark.parametrize("seed", [1, 2])
def test_every_seed_runs_a_class_for_reads(seed):
    verdict = gs.check_store(2, seeds=[seed], policies={"reads": ChoosesOneName}, **TINY)
    assert "ChoosesOneName.choose returned 'n1'" in verdict.violation


@pytest.mark.slow
@pytest.mark.processes
def test_several_processes_give_the_same_verdict_for_a_local_class():
    class Unlucky:
        def __init__(self, me, chance):
            assert me.random.random() > chance

        def priority(self, copy):
            return 0

    one, two = (
        gs.check_store(2, seeds=20, policies={"repair": gs.role(Unlucky, chance=0.1)}, jobs=jobs, **TINY)
        for jobs in (1, 2)
    )
    assert one.outcome == "violated"
    assert (one.token, one.checked) == (two.token, two.checked)


def test_the_data_is_read_although_the_cluster_never_settles(monkeypatch):
    async def never_settle(self, timeout_s):
        await self.db.drop_container("fresh")
        await self.db.create_container("fresh")
        raise gs.Timeout("not settled")

    monkeypatch.setattr(gs.sim.SimCluster, "wait_settled", never_settle)
    first, last = run_seed(1, nodes=1, stale_reads=True, **TINY).violations
    assert (first[:10], last[:21]) == ("lost write", "liveness: not settled")


@pytest.mark.parametrize(
    ("arguments", "error", "text"),
    [
        ({"seeds": 0}, BadRequest, "seeds = 0"),
        ({"seeds": "7"}, BadRequest, "list of integers"),
        ({"seed": 7}, BadRequest, r"seeds=\[...\]"),
        ({"seconds": math.inf}, BadRequest, "seconds = inf"),
        ({"faults": "storm"}, BadRequest, "existing profiles"),
        ({"faults": ["harsh", "kill"]}, BadRequest, "cannot be in a list"),
        ({"jobs": 0}, ConfigError, "jobs = 0"),
        ({"nodes": "5"}, ConfigError, "nodes"),
        ({"nodes": 0}, ConfigError, "nodes"),
        ({"raft": {"adaptiv": False}}, ConfigError, "adaptive"),
        ({"policies": Circle}, ConfigError, "expected slot -> class"),
        ({"policies": {"detector": Circle}}, PolicyError, "define suspects"),
    ],
)
def test_an_invalid_argument_is_refused_before_any_run(arguments, error, text):
    with pytest.raises(error, match=text):
        gs.check_store(**arguments)
