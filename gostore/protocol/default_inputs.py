"""The inputs that a node reads from ``me.data`` if its graph has none, so that a class runs in every engine."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from gostore.protocol.graph_attributes import ReceivedAttributes
from gostore.protocol.object_attributes import PROBLEM_ATTRIBUTE

if TYPE_CHECKING:
    from gostore.protocol.me import Me


class _WithDefaults(ReceivedAttributes):
    """A node's attributes. Only indexing finds the ``defaults``, so that ``get`` keeps the class's own default."""

    defaults: dict[str, Any]

    def __missing__(self, key: str) -> Any:
        return self.defaults[key]


def with_default_inputs(data: dict[str, Any], me: Me) -> dict[str, Any]:
    """Return a node's attributes ``data`` with the input that the problem of its class assumes if it is missing."""
    core = me._core
    problem, parameters, _ = getattr(core.cls, PROBLEM_ATTRIBUTE, None) or (None, (), ())
    if problem == "consensus" and "proposal" not in data:
        values = dict(parameters).get("values")
        defaults = {"proposal": values[sum(core.name.encode()) % len(values)] if values else me.label}
    elif problem == "averaging" and "value" not in data:
        defaults = {"value": 0}
    else:
        return data
    completed = _WithDefaults(data)
    given = {name: core.parameters[name] for name in defaults if core.parameters.get(name) is not None}
    completed.defaults = defaults | given
    return completed
