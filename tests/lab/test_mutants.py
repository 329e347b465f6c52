"""Mutants of the labs' solutions; ``gostore lab prove NAME --mutants`` grades all of them."""

from __future__ import annotations

from pathlib import Path

import pytest

from gostore.lab import Lab, load_lab
from gostore.lab.handout import skeleton
from gostore.lab.mutants import NOT_RUN, CheckRanking, Results, caught_by, mutants_in, mutants_of, try_mutants

LABS = Path(__file__).parents[2] / "labs"

CLASS = """
class Bag:
    def __init__(self, me):
        self.me = me
        self.held = 0

    def on_request(self, request):
        if not request.args or self.held > 2:
            return
        self.held += 1
        self.me.save(self.held)
        request.reply(self.held)
"""


def test_mutants_model_common_bugs() -> None:
    mutants = {mutant.name: mutant.source for mutant in mutants_of("mine", CLASS)}
    assert "self.held >= 2" in mutants["mine: >= instead of >: self.held > 2"]
    assert "if not request.args or self.held > 3:" in mutants["mine: one more: if not request.args or self.held > [2]:"]
    assert "if (request.args) or self" in mutants["mine: `not` left out: if [not request.args] or self.held > 2:"]
    early = mutants["mine: swapped with the next line: self.me.save(self.held)"]
    assert early.index("request.reply") < early.index("self.me.save"), "it answers before it saves"
    assert "pass\n        request.reply" in mutants["mine: left out: self.me.save(self.held)"]
    assert len(set(mutants.values()) | {CLASS}) == len(mutants) + 1


@pytest.fixture
def bag(tmp_path: Path) -> Lab:
    skeleton(tmp_path / "20_bag", protocol=False)
    return load_lab(tmp_path, "20")


@pytest.mark.slow
def test_survivors_need_a_reason_and_are_tried_again_when_checks_change(bag: Lab) -> None:
    said: list[str] = []
    first = try_mutants(bag, said.append)
    assert len(said) == len(first.caught) + len(first.survivors) == len(mutants_in(bag))
    assert first.unexplained, "its only check adds a single number"
    first.survivors = dict.fromkeys(first.survivors, "the lab asks for nothing else")
    first.write()
    assert try_mutants(bag, said.append).unexplained == []
    assert len(said) == len(mutants_in(bag)), "nothing is graded twice"
    file = bag.folder / "checks.py"
    file.write_text(file.read_text().replace("mine.add(number)", "mine.add(number + 1)\n    mine.add(number)"))
    file.write_text(file.read_text().replace("== [number]", "== [number, number + 1]"))
    again = try_mutants(load_lab(bag.folder.parent, "20"), said.append)
    assert len(again.survivors) < len(first.survivors)


def test_an_interrupted_run_lists_the_ungraded_mutants_and_resumes(bag: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(text: str) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("gostore.lab.mutants.caught_by", lambda *arguments: "")
    explained = {mutant.name: "equivalent" for mutant in mutants_in(bag)}
    Results(Results.of(bag).file, survivors=explained, checks="of earlier checks").write()
    for graded in (1, 2):
        with pytest.raises(KeyboardInterrupt):
            try_mutants(bag, interrupt)
        stored = Results.of(bag)
        assert (len(stored.survivors), len(stored.ungraded)) == (graded, len(explained) - graded)
    try_mutants(bag)
    assert (Results.of(bag).survivors, Results.of(bag).ungraded) == (explained, {})


def test_the_check_with_the_least_cost_per_catch_runs_first() -> None:
    slow, useless, best = checks = load_lab(LABS, "03").checks[:3]
    ranking = CheckRanking()
    for _ in range(5):
        ranking.record(slow, 10.0, has_caught=True)
        ranking.record(useless, 0.1, has_caught=False)
        ranking.record(best, 0.2, has_caught=True)
    assert ranking.order(checks) == [best, useless, slow]


GRADED = [folder.parent.name for folder in sorted(LABS.glob("*/lab.toml"))]


@pytest.mark.slow_except("02_exactly_once", "03_vector_clocks", "08_crdts", "14_byzantine_broadcast")
@pytest.mark.parametrize("name", GRADED)
def test_each_mutant_is_listed_and_each_survivor_explained(name: str) -> None:
    lab = load_lab(LABS, name)
    results = Results.of(lab)
    assert results.caught, f"run gostore lab prove {name} --mutants"
    assert results.unexplained == []
    assert {*results.caught, *results.survivors, *results.ungraded} == {mutant.name for mutant in mutants_in(lab)}


QUICK = ("02_exactly_once", "06_chandy_lamport")


@pytest.mark.slow_for("02_exactly_once")
@pytest.mark.parametrize(
    "name", [name if name in QUICK else pytest.param(name, marks=pytest.mark.slow) for name in GRADED]
)
def test_a_sample_is_caught_again(name: str) -> None:
    """``gostore lab prove NAME --mutants`` grades all."""
    lab = load_lab(LABS, name)
    caught = Results.of(lab).caught
    assert len(caught) > (150 if name in QUICK else 140)
    sample = [mutant for mutant in mutants_in(lab) if mutant.name in caught][:: 25 if name in QUICK else 50]
    for mutant in sample:
        by = [check for check in lab.checks if check.name == caught[mutant.name]]
        assert by or caught[mutant.name] == NOT_RUN
        assert caught_by(lab, mutant, by) == caught[mutant.name], mutant.name
