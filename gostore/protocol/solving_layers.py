"""Finds the layer that solves a stack's problem, such as ``Luby`` in ``over(Luby, AlphaSynchronizer)``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

from gostore.protocol.object_attributes import PROBLEM_ATTRIBUTE
from gostore.protocol.roles import Role, is_in_group, role

SOLVING_LAYER: Final = "__solving_layer__"
"""The attribute in which a stack's class names the parameter with that layer's class. Its object has the same name."""

WARM_UP: Final = "__warm_up_s__"
"""The attribute in which a stack's class says for how long ``gs.run`` lets its network form before any request."""


class Solver(NamedTuple):
    """The class or role that solves a problem, and the attributes that lead from a node's object to its object."""

    protocol: Any
    path: tuple[str, ...] = ()
    warm_up_s: float = 0.0


def solver_of(protocol: Any) -> Solver:
    """Return the innermost solving layer of a stack. Any other protocol, and a stack with a problem, is its own.

    For a mapping of roles, return that of the first role that declares a problem.
    """
    protocol = first_serving(protocol)
    if not isinstance(protocol, Role) or hasattr(protocol.protocol, PROBLEM_ATTRIBUTE):
        return Solver(protocol)
    name = getattr(protocol.protocol, SOLVING_LAYER, "")
    if name not in protocol.parameters:
        return Solver(protocol)
    inner = solver_of(protocol.parameters[name])
    return Solver(inner.protocol, (name, *inner.path), inner.warm_up_s + getattr(protocol.protocol, WARM_UP, 0.0))


def serving_roles(protocol: Any) -> dict[str, Any]:
    """Return those of a mapping of roles that declare a problem. Any other protocol has none."""
    if not isinstance(protocol, Mapping):
        return {}
    return {name: given for name, given in protocol.items() if _declares_problem(solver_of(given).protocol)}


def first_serving(protocol: Any) -> Any:
    """Return the first of the :func:`serving_roles`, or else ``protocol`` itself."""
    return next(iter(serving_roles(protocol).values()), protocol)


def _declares_problem(solver: Any) -> bool:
    return bool(getattr(solver.protocol if isinstance(solver, Role) else solver, PROBLEM_ATTRIBUTE, None))


def serving_nodes(protocol: Any, names: Iterable[str]) -> tuple[str, ...]:
    """Return the nodes of the :func:`serving_roles`, or all ``names`` if there are no such roles."""
    roles = tuple(serving_roles(protocol))
    return tuple(name for name in names if is_in_group(name, roles)) if roles else tuple(names)


def with_solver_parameters(protocol: Any, parameters: Mapping[str, Any]) -> Role:
    """Return a role of ``protocol`` in which its solver has these parameters."""
    path = solver_of(protocol).path
    if not path:
        return role(protocol, **parameters)
    layer: dict[str, Any] = {path[0]: with_solver_parameters(protocol.parameters[path[0]], parameters)}
    return role(protocol, **layer)
