"""The decorators that keep old names of methods, attributes and keywords working."""

import asyncio
import copy
import inspect
import json
import pickle
from dataclasses import dataclass, replace

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.bench.result_format import case
from gostore.cli import main
from gostore.compat.renames import renamed_keywords, renamed_members
from gostore.trace.followed_write import Hop


@renamed_members(worlds="states", begin="start")
@dataclass(slots=True)
class Search:
    states: int = 0

    def start(self):
        return ["base"]


def test_an_old_attribute_reads_writes_and_constructs():
    search = Search(worlds=3)
    assert (search.states, search.worlds, search.begin()) == (3, 3, ["base"])
    search.worlds = 4
    assert pickle.loads(pickle.dumps(search)) == Search(4)
    assert replace(search, worlds=5) == Search(5)


def test_old_names_are_not_offered():
    assert [name for name in dir(Search()) if not name.startswith("_")] == ["start", "states"]
    assert list(inspect.signature(Search).parameters) == ["states"]


def test_a_subclass_may_override_either_name():
    class Old(Search):
        def begin(self):
            return [*super().begin(), "old"]

    class New(Search):
        def start(self):
            return [*super().start(), "new"]

    assert Old().start() == Old().begin() == ["base", "old"]
    assert New().start() == New().begin() == ["base", "new"]


def test_an_old_keyword_is_accepted_but_not_together_with_the_present_one():
    @renamed_keywords(worlds_max="max_states")
    def explore(*, max_states=1):
        return max_states

    assert (explore(worlds_max=2), explore(max_states=3), explore()) == (2, 3, 1)
    assert list(inspect.signature(explore).parameters) == ["max_states"]
    with pytest.raises(TypeError, match="pass only max_states="):
        explore(worlds_max=2, max_states=3)


def test_a_coroutine_function_stays_one():
    @renamed_keywords(old="new")
    async def wait(new):
        return new

    assert inspect.iscoroutinefunction(wait)
    assert asyncio.run(wait(old=1)) == 1


class Silent:
    def on_request(self, request):
        return True


def test_a_cluster_keeps_its_released_names():
    cluster = gs.simulate(2, protocol=Silent)
    cluster.forgo_notes()
    with cluster:
        cluster.watch_sync("message", messages_a_s=-1)
        cluster.faults.kill_sync("n1")
        assert (cluster.world, str(cluster.life_of("n1"))) == ("simulation", "killed")
        assert list(cluster.running_apps()) == list(cluster.apps()) == ["n2"]
        assert isinstance(gs.check(cluster, lambda nodes: None), gs.check.Answer)


def test_a_benchmark_prints_the_present_name_of_a_case_and_reports_the_released_one(monkeypatch):
    cases = [case("create a simulation, 5 nodes", "ms", 1), case("graded protocol messages", "1/s", 2)]
    monkeypatch.setattr("gostore.bench.sim.bench_sim", lambda **_: cases)
    first, _, last = CliRunner().invoke(main, ["bench", "sim", "--json"]).output.splitlines()
    assert first.startswith("create a simulation, 5 nodes")
    assert [case["name"] for case in json.loads(last)["cases"]] == ["fresh world, 5 nodes", "graded protocol messages"]


def test_a_pickle_without_a_later_field_gets_its_default():
    saved = (
        b"ccopy_reg\n_reconstructor\n(cgostore.trace.followed_write\nHop\nc__builtin__\nobject\nNtR"
        b"(lVrequest\naVThe client sends.\naF0.5\na(ta(da(tab."
    )
    hop = copy.deepcopy(pickle.loads(saved))
    assert (hop, hop.quorum) == (Hop("request", "The client sends.", 0.5), None)
    assert pickle.loads(pickle.dumps(replace(hop, quorum=(2, 3)))).quorum == (2, 3)
