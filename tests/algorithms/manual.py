"""The manual's table of algorithms and the gallery's tables of scenarios, from the data of the tests."""

import gostore as gs
from gostore.check.predicates import name_of
from gostore.common.plural import plural
from gostore.common.verdict import property_term
from gostore.explore.declared_crashes import lacks_declared_crashes, with_declared_crashes
from gostore.problems.declaration import problem_of
from gostore.problems.scenarios import problem_is_solved, problem_is_solved_in_time
from gostore.protocol.assumptions import assumptions_of
from tests.algorithms.entries import FAMILIES

_TOLERANCES = {"minority": "f < n/2", "third": "f < n/3", "quarter": "f < n/4", "all but one": "f < n"}


def table_rows():
    yield "class", "provides", "assumes", "cost", "classic mistakes"
    for family in FAMILIES:
        yield f"**{family.TITLE}**", "", "", "", ""
        for entry in family.ENTRIES:
            mistakes = " ".join(mistake.summary for mistake in gs.rules(entry.cls).mistakes.values())
            yield f"`{entry.name}`", entry.guarantee, assumed(entry), entry.cost, mistakes


def scenario_rows(entry):
    """Yield, for each scenario of an entry, its bounds, what a search checks, and what it cannot find."""
    for method in ("example", *entry.scenarios):
        spec = searched(entry, method)
        gaps = "; ".join(blind_spots(entry, spec)) or "only what needs larger bounds"
        yield f"`{method}()`", checked(entry, method), "; ".join(properties(spec)), gaps


def searched(entry, method):
    """Return a scenario with the crashes that a search gives it."""
    spec = getattr(entry.cls, method)()
    return with_declared_crashes(spec) if lacks_declared_crashes(spec) else spec


def goal_field(spec):
    """Return the field of a specification that has the goals of the problem, or None."""
    return next((field for field, one in spec.single_predicates if name_of(one) == problem_is_solved.__name__), None)


def goals_in(predicate):
    """Return the goals that a problem's predicate combines. Any other predicate has none."""
    return predicate.__wrapped__.args[1:] if name_of(predicate) == problem_is_solved.__name__ else ()


def deadline_of(spec):
    """Return the ``deadline_s`` with which a specification was made, or None."""
    timed = (one for one in spec.invariants if name_of(one) == problem_is_solved_in_time.__name__)
    return next((one.__wrapped__.args[0] for one in timed), None)


def properties(spec):
    names = (
        [property_term(spec.checked_consistency if spec.check == "transactions" else spec.check_name)]
        if spec.check is not None
        else []
    )
    names += spec.invariant_names
    for field, predicate in spec.single_predicates:
        goals = ", ".join(map(name_of, goals_in(predicate))) or name_of(predicate)
        names.append(f"{'reachable' if field == 'sometimes' else 'eventually'}: {goals}")
    return [name.replace("_", " ") for name in names]


def blind_spots(entry, spec):
    model = assumptions_of(entry.cls)
    problem = problem_of(entry.cls)
    may_crash = model.faults in ("crash-stop", "crash-recovery")
    spots = {
        "a lack of progress": goal_field(spec) is None,
        "a lack of progress in only some executions": goal_field(spec) == "sometimes",
        "a lack of progress after longer delays": deadline_of(spec) is not None,
        "errors in serving requests": not spec.ask and isinstance(problem, gs.problems.Service),
        "errors after a crash": may_crash and not spec.crashes,
        "errors after a restart": model.faults == "crash-recovery" and spec.crashes and not spec.restarts,
        "errors after an early timeout": not spec.timer_budget,
        "other Byzantine behaviour": model.faults == "byzantine",
        f"errors that need {model.channels or 'lossy'} channels": spec.channels != (model.channels or "lossy"),
        "errors that need the links across the partition": spec.partition,
    }
    return [spot for spot, applies in spots.items() if applies]


def assumed(entry):
    model = assumptions_of(entry.cls)
    words = [model.channels or "lossy"]
    if model.topology not in (None, "complete"):
        words.append(model.topology)
    if model.max_delay_s is not None:
        words.append(f"delays ≤ {model.max_delay_s:g} s")
    if model.faults == "none":
        words.append("no crashes")
    else:
        words.append(f"{model.faults} ({_TOLERANCES.get(model.tolerance, f'f ≤ {model.tolerance}')})")
    return ", ".join(words)


def checked(entry, method):
    spec = searched(entry, method)
    bounds = [plural(len(spec.names), "node")]
    if requests := sum(map(len, (spec.ask or {}).values())):
        bounds.append(plural(requests, "request"))
    if not spec.has_default_timers and spec.timer_budget:
        bounds.append(plural(spec.timer_budget, "timeout"))
    if spec.crashes:
        bounds.append("1 crash" if spec.crashes == 1 else f"{spec.crashes} crashes")
    if spec.byzantine:
        bounds.append(f"{len(spec.byzantine)} Byzantine")
    if (deadline_s := deadline_of(spec)) is not None:
        bounds.append(f"delays ≤ {spec.max_delay_s:g} s, a deadline of {deadline_s:g} s")
    if spec.channels != (assumptions_of(entry.cls).channels or "lossy"):
        bounds.append(f"{spec.channels} channels")
    steering = {
        "a partition": spec.partition,
        "pruning": spec.prune,
        "timers per node": spec.timers_by_node,
    }
    used = [name for name, value in steering.items() if value]
    steered = f"; steered by {' and '.join(used)}" if used else ""
    return f"{'sampled' if entry.is_sampled(method) else 'exhaustive'}: {', '.join(bounds)}{steered}"
