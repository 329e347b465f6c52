"""The checks of the labs on consensus do not depend on the design of a solution."""

import ast
from contextlib import closing

import pytest

from gostore.lab import load_lab
from gostore.lab.attacks.script_sizes import ScriptSizes
from gostore.lab.class_under_test import ProtocolSubject
from gostore.lab.grading.grader import run_check
from gostore.lab.mutants import caught_by
from gostore.lab.submissions import extract_class_source
from tests.lab.designs.broken_rules import RULES
from tests.lab.designs.planted_rules import LABS, all_planted, planted


@pytest.mark.parametrize("number", RULES)
def test_each_broken_rule_changes_its_solution_in_another_way(number):
    lab = load_lab(LABS, number)
    sources = [mutant.source for mutant in all_planted(lab)]
    sources += [file.read_text("utf-8") for file in (lab.reference, lab.folder / "second.py", lab.folder / "third.py")]
    assert len({ast.dump(ast.parse(source)) for source in sources}) == len(sources)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "rule", "solution", "name"),
    [
        ("13", "a voter counts once", "second", "committed_commands_are_never_lost"),
        ("13", "an acknowledgement belongs to its term", "third", "uncommitted_entries_are_replaced"),
        ("13", "a new leader forgets old acknowledgements", "second", "uncommitted_entries_are_replaced"),
        ("15", "a request is applied once", "second", "a_repeated_request_counts_once"),
        ("15", "a stale snapshot is ignored", "second", "lagging_node_catches_up"),
        ("15", "a stale snapshot is ignored", "with_calls", "lagging_node_catches_up"),
        ("15", "an empty log has the term of the snapshot", "with_calls", "new_leader_continues"),
        ("15", "the log is compacted on disk", "with_calls", "state_stays_small"),
        ("15", "old snapshots are deleted", "with_calls", "state_stays_small"),
    ],
)
def test_a_rule_that_needs_its_own_schedule_is_checked_in_another_design(number, rule, solution, name):
    lab = load_lab(LABS, number)
    check = lab.check(name)
    assert caught_by(lab, planted(lab, rule, solution), [check]) == check.name


@pytest.mark.slow
@pytest.mark.parametrize("number", ["13", "15"])
def test_a_solution_passes_the_smallest_variant_of_each_schedule(number, monkeypatch):
    """Otherwise, a shrunk failure might show something that is no fault."""
    monkeypatch.setattr(ScriptSizes, "choose", lambda self, allowed: allowed[0])
    lab = load_lab(LABS, number)
    with closing(ProtocolSubject(extract_class_source(lab.reference, lab.class_name), trusted=True)) as subject:
        assert [wrong.text for check in lab.checks if check.once and (wrong := run_check(check, subject, 1)[0])] == []
