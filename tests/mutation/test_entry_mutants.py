"""The sample of an entry's mutants is fixed, and the measurement tells a broken entry from a correct one."""

from __future__ import annotations

import ast
from importlib import import_module
from pathlib import Path

import pytest

import gostore as gs
from gostore.explore.bugs.search import BugSearch
from gostore.protocol.notices import add_caveats
from tests.support.extras import import_or_skip

import_or_skip("cosmic_ray", extra="mutation")
pytest.importorskip("resource")


@pytest.fixture(autouse=True)
def _import_as_the_command_does(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(Path(__file__).parent)


def test_the_sample_is_fixed_and_changes_only_the_code_that_nodes_run() -> None:
    module = import_module("entry_mutants")
    source = module.source_of(gs.algorithms.Echo)
    sample = module.sample_of(gs.algorithms.Echo)
    assert sample == module.sample_of(gs.algorithms.Echo)
    assert len({ast.dump(ast.parse(mutant.source)) for mutant in sample} - {ast.dump(ast.parse(source))}) == 30
    assert not set(sample) & set(module.sample_of(gs.algorithms.Echo, 1))
    example = source[source.index("    @classmethod") :]
    assert all(mutant.source.endswith(example) for mutant in sample)
    assert all(mutant.source.count("me.explain") == source.count("me.explain") for mutant in sample)


@pytest.mark.parametrize(("exhaustive", "expected"), [("violation", "violation"), ("missed", "timeout")])
def test_the_exhaustive_stage_gets_a_mutant_whose_random_runs_were_out_of_time(
    exhaustive: str, expected: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    module = import_module("entries")
    by_stage = {module.RANDOM: "timeout", module.EXHAUSTIVE: exhaustive}
    monkeypatch.setattr(module, "STATE", tmp_path / "entries.jsonl")
    monkeypatch.setattr(module, "search", lambda *_: "missed")
    monkeypatch.setattr(module, "search_in_fork", lambda entry, source, runs, stage, cpu_s_max: by_stage[stage])
    measurement = module.Measurement(1, list(by_stage), 0, keeps_catches=False)
    assert set(measurement.outcomes(gs.algorithms.BestEffortBroadcast).values()) == {expected}


def test_a_larger_estimate_searches_only_the_further_mutants(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    module = import_module("entries")
    monkeypatch.setattr(module, "STATE", tmp_path / "entries.jsonl")
    monkeypatch.setattr(module, "search", lambda *_: "missed")
    monkeypatch.setattr(module, "search_in_fork", lambda *_: "violation")
    measurement = module.Measurement(1, [module.RANDOM], 0, keeps_catches=False)
    for count in (4, 9):
        assert len(measurement.outcomes(gs.algorithms.Echo, count)) == count
        assert len(module.STATE.read_text().splitlines()) == count


def test_a_search_that_ends_with_a_caveat_is_a_miss(monkeypatch: pytest.MonkeyPatch) -> None:
    module = import_module("entries")
    monkeypatch.setattr(BugSearch, "_sample", lambda *_: add_caveats({"topic": "A caveat."}))
    assert module.search(gs.algorithms.Echo, module.source_of(gs.algorithms.Echo), runs=1) == "missed"


@pytest.mark.slow
def test_a_search_catches_a_broken_entry_and_passes_the_unchanged_one() -> None:
    module = import_module("entries")
    source = module.source_of(gs.algorithms.Echo)
    silent = source.replace("self.me.deliver(", "print(")
    outcomes = [module.search(gs.algorithms.Echo, text, runs=10) for text in (source, silent)]
    assert outcomes == ["missed", "violation"]
