"""Every property of the library's problems and scenarios names the nodes, messages or values that violate it."""

import ast
import inspect
import textwrap

import pytest

import gostore as gs
from gostore.check.predicates import name_of
from gostore.problems import scenarios
from gostore.problems.declaration import PROBLEMS, problem_class
from gostore.problems.problem import GOAL, SAFETY, UNDISTURBED
from tests.algorithms.entries import ENTRIES

WITH_WITNESS = ("str | None", "bool | Unmet", "bool | gs.check.Unmet")
"""The types of result that can have a witness."""


def results_in(expression):
    """Yield the expressions of which one becomes the value of ``expression``, or the text that it carries."""
    match expression:
        case ast.IfExp(body=one, orelse=other):
            parts = [one, other]
        case ast.BoolOp(op=ast.Or(), values=[*_, last]):  # The others are the result only if they are true.
            parts = [last]
        case ast.Call(args=[text]) if ast.unparse(expression.func).endswith(("Unmet", "none_of", "first")):
            parts = [text]
        case ast.GeneratorExp(elt=text):
            parts = [text]
        case _:
            yield expression
            return
    for part in parts:
        yield from results_in(part)


def is_bare(result):
    """Return whether a result is a truth value that may be false, or a text that is the same for all violations."""
    match result:
        case ast.Constant(value):
            return value not in (None, True)
        case ast.Call(func=ast.Name("all" | "any" | "bool")):
            return True
    return isinstance(result, ast.Compare | ast.UnaryOp)


def bare_results(function):
    """Return the source of each result of a property that names no witness."""
    [definition] = ast.parse(textwrap.dedent(inspect.getsource(function))).body
    if ast.unparse(definition.returns) not in WITH_WITNESS:
        return [f"-> {ast.unparse(definition.returns)}"]
    statements = (statement for statement in definition.body if not isinstance(statement, ast.FunctionDef))
    returned = [node.value for one in statements for node in ast.walk(one) if isinstance(node, ast.Return)]
    return [ast.unparse(result) for value in returned for result in results_in(value) if is_bare(result)]


def own_function(predicate):
    """Return the function inside the wrappers of ``gs.check.observed`` and of a problem."""
    inner = inspect.unwrap(predicate)
    return getattr(inner, "func", inner)


@pytest.mark.parametrize("name", PROBLEMS)
def test_every_property_of_a_problem_names_a_witness(name):
    problem = problem_class(name)()
    properties = [method for kind in (SAFETY, GOAL, UNDISTURBED) for method in problem.properties(kind)]
    assert properties
    assert {name_of(method): bare for method in properties if (bare := bare_results(method))} == {}


@pytest.mark.parametrize("entry", ENTRIES, ids=lambda entry: entry.name)
def test_every_property_of_a_scenario_names_a_witness(entry):
    specs = [getattr(entry.cls, name)() for name in ("example", *entry.scenarios)]
    specs += [variant.example() for variant in entry.mistakes if "example" in vars(variant)]
    given = [one for spec in specs for one in (*spec.invariants, *spec.goals)]
    given += [spec.check.function for spec in specs if hasattr(spec.check, "function")]
    assert {name_of(one): bare for one in set(map(own_function, given)) if (bare := bare_results(one))} == {}


def returns_a_bool(nodes) -> bool:
    return nodes["n1"].is_done


def returns_a_fixed_text(view) -> str | None:
    return None if view.last else "nothing is delivered"


def returns_false_in_one_case(nodes) -> bool | gs.check.Unmet:
    if len(nodes) < 3:
        return all(nodes.values())
    return gs.check.none_of(f"{name} is not done" for name in nodes)


@pytest.mark.parametrize("function", [returns_a_bool, returns_a_fixed_text, returns_false_in_one_case])
def test_a_property_without_a_witness_is_noticed(function):
    assert len(bare_results(function)) == 1


def test_the_parts_of_a_combined_goal_name_a_witness():
    assert bare_results(scenarios.problem_is_solved_undisturbed) == bare_results(scenarios.messages_cease) == []
