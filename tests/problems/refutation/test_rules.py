"""Every rule of every problem refutes a class. After adding a rule, add its wrong class to ``cases.py``."""

import tempfile
from contextlib import suppress
from functools import cache
from pathlib import Path

import pytest

import gostore as gs
from gostore.problems.declaration import PROBLEMS, declared_problem
from gostore.problems.problem_run import ProblemRun
from gostore.problems.scenarios import specification_for
from tests.problems.refutation.cases import CASES
from tests.problems.refutation.rules import all_rules, has_made, observed_descriptions
from tests.support.modules import load

INSTANCES_MAX = 200
STATES_MAX = 2_000

SOURCE = """
import gostore as gs
from tests.problems.refutation.puppet import Part
from tests.problems.refutation.variants import {case.base}

@gs.assumes(**{assumptions})
@gs.solves({case.problem!r}, **{case.promises})
class Wrong({case.base}):
    script = {script}
"""


def class_of(case, folder):
    script = {name: getattr(case, name) for name in ("steps", "delivers", "state", "reply", "ticks")}
    assumptions = {"channels": "fifo", "faults": "crash-stop" if case.crashes else "none"}
    if case.problem == "self-stabilizing token ring":
        assumptions["topology"] = "directed ring"
    file = Path(folder, f"wrong_class_{CASES.index(case)}.py")
    file.write_text(SOURCE.format(case=case, script=script, assumptions=assumptions), "utf-8")
    return load(file).Wrong


class ScriptedRun(ProblemRun):
    """A run of ``gs.run`` with the requests and the crash of a case."""

    async def disturb(self):
        for step in self.case.steps:
            with suppress(gs.GoStoreError):  # The script may refuse or ignore a request.
                await self.cluster.ask(*step["request"], client=step["client"], timeout_s=1)
            await self.cluster.sleep(1)
        if self.case.crashes:
            await self.cluster.faults.kill(self.case.crashes)


def simulate(case, cls):
    spec = gs.problems.specify(cls, case.nodes, ask=None)
    with gs.simulate(spec, seed=0) as cluster:
        run = ScriptedRun(declared_problem(cls), spec, cluster)
        run.case = case
        with observed_descriptions() as descriptions:
            run.check_state()  # The properties apply once a run has seen all nodes started.
            cluster.run(run.solve(has_own_workload=False))
            run.check_undisturbed()
        return run.verdict(), descriptions


def search(case, cls):
    """Search those of the random tests of ``gs.find_bugs`` that have the case's invariant or check."""
    result = None
    for seed in range(INSTANCES_MAX):
        spec = specification_for(cls, case.nodes, seed).without("eventually", "eventually_always")
        functions = [*spec.invariants, getattr(spec.check, "function", None)]
        if case.focus in [getattr(function, "__name__", "") for function in functions]:
            with observed_descriptions() as descriptions:
                result = gs.explore(spec, mode="random", seed=0, max_states=STATES_MAX, deadlock=False, limit_s=300)
            if result.outcome == "violated":
                return result, descriptions
    pytest.fail(f"no random test with {case.focus} refutes the class; the last result: {result}")


@cache
def refute(case):
    """Check that the class of a case is refuted as expected, and return the rules that have written the verdict."""
    with tempfile.TemporaryDirectory() as folder:
        engine = search if case.focus else simulate
        verdict, descriptions = engine(case, class_of(case, folder))
        assert verdict.outcome == "violated", verdict.summary
        assert case.expected in verdict.summary
        shown = [description for description in descriptions if description.text in verdict.summary]
    return {rule for rule in all_rules() for description in shown if has_made(rule, description)}


@pytest.mark.slow_except(
    "overlay: has kept", "overlay: its latest delivery is2", "distributed hash table: no message is in flight"
)
@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.problem}: {case.expected}")
def test_a_wrong_class_is_refuted(case):
    refute(case)


def test_every_rule_refutes_a_class():
    used = set().union(*map(refute, CASES))
    unused = [str(rule) for rule in all_rules() if rule not in used]
    assert not unused, "\n".join(["Add a wrong class to cases.py for each of these rules:", *unused])


@pytest.mark.parametrize("problem", [name for name, cls in PROBLEMS.items() if getattr(gs.problems, cls).check])
def test_the_check_of_the_history_refutes_a_class_that_no_rule_does(problem):
    assert any(not refute(case) for case in CASES if case.problem == problem)


def test_each_way_of_writing_a_rule_is_found(tmp_path):
    source = """
def silent(view) -> str | None:
    return f"{view.node} is silent"

class New:
    @goal
    def progress(self, view):
        return silent(view) or "no leader"

    @safety
    def without_a_text(self, view):
        return view.is_fine
"""
    (tmp_path / "new.py").write_text(source, "utf-8")
    found = [str(rule).partition(": ")[2] for rule in all_rules(tmp_path)]
    assert found == [".* is silent", "silent", "no leader", "a description"]
