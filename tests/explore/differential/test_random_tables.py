"""The model checker agrees with the reference explorer, with simulations and with its replays on random tables."""

from __future__ import annotations

import ast
from collections import Counter
from pathlib import Path

import pytest

import gostore as gs
from tests.explore.differential import run
from tests.explore.differential.comparison import compare
from tests.explore.differential.generator import FAMILIES, family_of, generate
from tests.support.seeds import of_this_commit

QUICK_SEEDS = range(14 * len(FAMILIES))
SEEDS_PER_SLOW_CASE = 10 * len(FAMILIES)


def outcomes_of(seeds) -> Counter[str]:
    outcomes: Counter[str] = Counter()
    for seed in seeds:
        report = compare(generate(seed), seed)
        assert not report.kind, run.describe(seed, report)
        outcomes[report.outcome] += 1
    assert outcomes["skipped"] <= outcomes.total() / 3, outcomes
    return outcomes


@pytest.mark.slow
@pytest.mark.parametrize("family", FAMILIES)
def test_the_search_agrees_with_the_reference(family):
    seeds = [seed for seed in QUICK_SEEDS if family_of(seed) == family]
    outcomes = outcomes_of(seeds)
    if generate(seeds[0]).check:
        assert outcomes["holds"], "no table of this family could reveal a missed violation or a false alarm"
        assert outcomes["violated"]


@pytest.mark.sweep
@pytest.mark.parametrize("first", of_this_commit())
def test_the_search_agrees_with_the_reference_on_the_seeds_of_this_commit(first):
    outcomes_of(range(first, first + SEEDS_PER_SLOW_CASE))


@pytest.mark.slow
def test_the_command_reports_a_search_that_leaves_out_crashes(monkeypatch, capsys):
    explore = gs.explore
    monkeypatch.setattr(gs, "explore", lambda *args, **options: explore(*args, **options | {"crashes": 0}))
    assert run.main(["--seed", str(FAMILIES.index("crashes")), "--protocols", "1"]) == 1
    assert "missed state" in capsys.readouterr().out


@pytest.mark.parametrize(
    "module", ["tables", "reference", "timer_rules", "properties", "linearizability", "liveness_reference"]
)
def test_the_reference_imports_nothing_of_gostore(module):
    tree = ast.parse(Path(__file__).with_name(f"{module}.py").read_text())
    imports = [ast.unparse(node) for node in ast.walk(tree) if isinstance(node, ast.Import | ast.ImportFrom)]
    assert not [line for line in imports if "gostore" in line or "table_node" in line]
