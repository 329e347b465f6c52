"""A seed repeats a run in another process, although the user's code iterates over sets."""

import json
import os
import subprocess
import sys

import pytest

import gostore as gs
from tests.common.usercode.runtime import set_programs


def test_each_use_of_a_set_has_the_same_order_in_processes_with_other_hashes():
    command = [sys.executable, set_programs.__file__]
    one, other = (
        json.loads(subprocess.check_output(command, env=os.environ | {"PYTHONHASHSEED": key})) for key in "12"
    )
    assert one == other
    assert sorted(one["loop"]) == sorted(set_programs.NAMES)
    assert len(set(one["pop"][1])) == len(one["pop"][1]) > 200


def test_sets_otherwise_behave_as_in_plain_python():
    with gs.simulate(set_programs.Orders, 1, seed=1) as cluster:
        assert cluster.ask_sync("n1", "python") == set_programs.as_in_python()


class FromLibrary:
    async def on_request(self, request):
        import networkx as nx

        for part in nx.connected_components(nx.path_graph("abc")):
            match request.kind:
                case "first":
                    self.result = next(iter(part))
                case "tie":
                    self.result = max(part, key=len)
                case "pop":
                    self.result = part.pop()
                case "sorted":
                    self.result = sorted(name * 2 for name in part), "".join(await self.letters())
        return True

    async def letters(self):
        await self.me.sleep(1)
        return ["a", "b"]


@pytest.mark.parametrize("use", ["first", "tie", "pop", "sorted"])
def test_the_model_checker_varies_the_order_of_a_librarys_set(use):
    result = gs.explore(FromLibrary, 1, ask={"n1": [use]}, timers=1, always=lambda nodes: nodes is not None)
    assert ("the order of a set" in result.reason) == (use != "sorted")
    assert result.outcome == ("holds" if use == "sorted" else "inconclusive")


class Popping:
    def on_request(self, request):
        return [*{f"text {number}" for number in range(20)}]


def test_a_recording_without_the_fixed_order_replays_with_pythons(monkeypatch):
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr("gostore.common.usercode.runtime.set_iteration.SetOrder.is_fixed", False)
        with gs.simulate(Popping, 1, seed=1) as cluster:
            answer = cluster.ask_sync("n1", "go")
            recording = cluster.recording_sync()
    assert answer == Popping().on_request(None)
    assert gs.replay(recording, Popping).reproduced
