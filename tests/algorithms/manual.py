"""The manual's table of algorithms, which ``docs/generate.py`` writes from the data of the tests."""

import inspect

from gostore.core.plural import plural
from gostore.protocol.assumptions import assumptions_of
from tests.algorithms.entries import FAMILIES

_TOLERANCES = {"minority": "f < n/2", "third": "f < n/3", "quarter": "f < n/4", "all but one": "f < n"}


def table_rows():
    yield "class", "provides", "assumes", "cost", "model check of `example()`", "mistake that the check refutes"
    for family in FAMILIES:
        yield f"**{family.TITLE}**", "", "", "", "", ""
        for entry in family.ENTRIES:
            mistakes = " ".join(inspect.getdoc(mistake).splitlines()[0] for mistake in entry.mistakes)
            yield f"`{entry.name}`", entry.guarantee, assumed(entry), entry.cost, checked(entry), mistakes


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


def checked(entry):
    spec = entry.cls.example()
    bounds = [plural(len(spec.names), "node")]
    if requests := sum(map(len, (spec.ask or {}).values())):
        bounds.append(plural(requests, "request"))
    if not spec.has_default_timers and spec.timer_budget:
        bounds.append(plural(spec.timer_budget, "timeout"))
    if spec.crashes:
        bounds.append("1 crash" if spec.crashes == 1 else f"{spec.crashes} crashes")
    if spec.byzantine:
        bounds.append(f"{len(spec.byzantine)} Byzantine")
    if spec.channels != (assumptions_of(entry.cls).channels or "lossy"):
        bounds.append(f"{spec.channels} channels")
    steering = {
        "a partition": spec.partition,
        "pruning": spec.prune,
        "timers per node": spec.timers_by_node,
    }
    used = [name for name, value in steering.items() if value]
    steered = f"; steered by {' and '.join(used)}" if used else ""
    return f"{'exhaustive' if entry.sampling is None else 'sampled'}: {', '.join(bounds)}{steered}"
