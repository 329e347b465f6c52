"""The checks of the labs on consensus do not depend on the design of a solution."""

import ast
from contextlib import closing

import pytest

from gostore.lab import load_lab
from gostore.lab.attacks.script_sizes import ScriptSizes
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.grading.grader import run_check
from gostore.lab.submissions import extract_class_source
from tests.lab.designs.broken_rules import RULES
from tests.lab.designs.planted_rules import LABS, all_planted, failing_check, planted


@pytest.mark.parametrize("number", RULES)
def test_each_broken_rule_changes_its_solution_in_another_way(number):
    lab = load_lab(LABS, number)
    sources = [mutant.source for mutant in all_planted(lab)]
    sources += [file.read_text("utf-8") for file in (lab.reference, lab.folder / "second.py", lab.folder / "third.py")]
    assert len({ast.dump(ast.parse(source)) for source in sources}) == len(sources)


@pytest.mark.slow_except(
    "12-the vote is persistent-reference", "15-a snapshot does not change with the state-with_calls"
)
@pytest.mark.parametrize(
    ("number", "rule", "solution"),
    [(number, rule, solution) for number, rules in RULES.items() for rule in rules for solution in rules[rule]],
)
def test_a_broken_rule_fails_a_check_in_every_design(number, rule, solution):
    lab = load_lab(LABS, number)
    assert failing_check(lab, planted(lab, rule, solution))


@pytest.mark.slow
@pytest.mark.parametrize("number", ["13", "15"])
def test_a_solution_passes_the_smallest_variant_of_each_schedule(number, monkeypatch):
    """Otherwise, a shrunk failure might show something that is no fault."""
    monkeypatch.setattr(ScriptSizes, "choose", lambda self, allowed: allowed[0])
    lab = load_lab(LABS, number)
    with closing(ProtocolSubject(extract_class_source(lab.reference, lab.class_name), trusted=True)) as subject:
        assert [wrong.text for check in lab.checks if check.once and (wrong := run_check(check, subject, 1)[0])] == []
