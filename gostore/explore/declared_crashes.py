"""Gives a search the crashes that its classes declare, if the user has left out ``crashes``."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from functools import partial, update_wrapper
from typing import Any

from gostore.check.observed_properties import reads_records
from gostore.check.predicates import SkippedState, functions_in, missing_node, name_of
from gostore.check.specification import Specification
from gostore.explore.search_config import Setup, setup_for
from gostore.protocol.assumptions import CRASH_MODELS
from gostore.protocol.group_budgets import TOLERATED
from gostore.protocol.model_comparison import declared_models, tolerated_crashes


def lacks_declared_crashes(spec: Specification) -> bool:
    """Return whether ``crashes`` was left out, although a class declares that its nodes may crash."""
    models = declared_models(spec.protocol, spec.names) if spec.has_default_crashes else ()
    return any(nodes and model.assumed.faults in CRASH_MODELS for model, nodes in models)


class DeclaredCrashes:
    """The specification ``spec`` with as many crashes in each group as its class and its layers tolerate.

    A node that recovers is not faulty, so a crash-recovery group gets one crash even if it can spare no node.
    ``started`` is a configuration of ``spec`` whose nodes have started, and so have created their layers.
    """

    def __init__(self, spec: Specification, started: Setup | None = None) -> None:
        started = started or setup_for(spec.replace(crashes=TOLERATED))
        if started.parts.log.has_used_oracle:  # It reports only crashes that are final.
            spec = spec.replace(restarts=False)
        self.skipped: dict[SkippedState, None] = {}
        """The functions that were not evaluated in some state, because they name a node that had crashed for good."""
        self.spec = spec.replace(crashes=_budgets(spec, started))
        if self.spec.has_final_crashes and self.spec.crash_budget:
            fields = ("always", "eventually", "eventually_always")
            self.spec = self.spec.replace(**{name: self._excused(getattr(spec, name)) for name in fields})

    def _excused(self, given: Any) -> list[Callable[..., object]]:
        """Let the functions of a field hold where they look up a crashed node. Their author has asked for no crash."""
        functions = []
        for function in functions_in(given):
            excused = partial(_unless_down, function, self.spec.names, self.skipped)
            update_wrapper(excused, function, updated=()).__name__ = name_of(function)
            functions.append(function if reads_records(function) else excused)
        return functions


def _unless_down(
    function: Callable[..., object],
    names: Collection[str],
    skipped: dict[SkippedState, None],
    nodes: Mapping[str, Any],
    *in_flight: object,
) -> object:
    try:
        return function(nodes, *in_flight)
    except KeyError as error:
        if (node := missing_node(error, nodes, names)) is None:
            raise
        skipped[SkippedState(name_of(function), node)] = None
        return True


def _budgets(spec: Specification, started: Setup) -> int | dict[Any, int]:
    """Return the value of ``crashes``, which is a number if one budget covers all nodes."""
    models = declared_models(spec.protocol, spec.names)
    recovering = {node for model, nodes in models if model.assumed.faults == "crash-recovery" for node in nodes}
    down = set() if started.start is None else set(spec.names) - started.start.running_instances().keys()
    tolerated = spec.replace(crashes=tolerated_crashes(spec, started.programs))
    budgets = {}
    for key, (_, nodes, most) in zip(tolerated.crashes, tolerated.crash_limits, strict=True):  # type: ignore[arg-type]
        least = int(not spec.has_final_crashes and recovering.issuperset(nodes))
        budgets[key] = max(most - len(down.intersection(nodes)), least)
    return budgets[tuple(spec.names)] if list(budgets) == [tuple(spec.names)] else budgets
