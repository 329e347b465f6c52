"""On generated programs with draws, clock readings and aliases, no search holds where a simulation fails."""

from collections import Counter

import pytest

from gostore.explore.model.transitions import Outcome
from tests.explore.differential import run_programs
from tests.explore.differential.programs import FAMILIES, generate_program
from tests.support.seeds import first_then_sweep, of_this_commit


def outcomes_of(seeds):
    outcomes = Counter()
    for seed in seeds:
        program = generate_program(seed)
        comparison = run_programs.compare_with_simulations(program, seed)
        assert not comparison.disagreement, f"seed {seed}: {comparison.disagreement}\n{program}"
        outcomes[comparison.outcome] += 1
    return outcomes


@pytest.mark.slow
def test_simulations_reach_only_searched_states():
    assert outcomes_of(range(len(FAMILIES)))["holds"] > len(FAMILIES) / 2


@pytest.mark.slow
@pytest.mark.parametrize("first", first_then_sweep(4))
def test_simulations_reach_only_searched_states_on_the_seeds_of_this_commit(first):
    assert outcomes_of(range(first, first + len(FAMILIES)))["holds"]


@pytest.mark.slow
@pytest.mark.parametrize("seed", of_this_commit(4))
def test_real_processes_reach_the_states_of_the_simulator(seed):
    run_programs.compare_with_processes(seed)


def test_the_command_reports_a_search_that_leaves_out_draws(monkeypatch, capsys):
    monkeypatch.setattr(Outcome, "others", property(lambda self: (), lambda self, others: None))
    assert run_programs.main(["--programs", "1"]) == 1
    assert "reaches" in capsys.readouterr().out
