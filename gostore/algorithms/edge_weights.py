"""The parameter ``weight`` of the algorithms on weighted graphs."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from typing import Any, TypeAlias

import gostore as gs

EdgeWeight: TypeAlias = str | Callable[[Hashable, Hashable, dict[str, Any]], float]
"""The name of an attribute or, as in networkx, a function of the labels of an edge's ends and of its attributes."""


def weight_of(me: gs.Me, weight: EdgeWeight, source: str, target: str) -> float:
    """Return the weight of an edge of this node. An edge without the attribute ``weight`` has the weight 1."""
    attributes = me.edge(target if source == me.name else source)
    value: float | None
    if callable(weight):
        value = weight(me.label_of(source), me.label_of(target), attributes)
    else:
        value = attributes.get(weight, 1)
    if value is None:
        raise ValueError(f"the edge from {source} to {target} has the weight None; use a number, or remove the edge")
    return value
