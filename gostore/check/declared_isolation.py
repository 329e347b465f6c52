"""The isolation level that a class declares with ``gs.solves``, which is then the default of its checks."""

from __future__ import annotations

from typing import Any

from gostore.check.consistency.hierarchy import ISOLATION_LEVELS
from gostore.protocol.object_attributes import PROBLEM_ATTRIBUTE
from gostore.protocol.roles import Role
from gostore.protocol.solving_layers import solver_of


def declared_isolation(protocol: Any) -> str | None:
    """Return the isolation level in the problem of a class, a role or a mapping of roles, or None."""
    solver = solver_of(protocol).protocol
    declaration = getattr(solver.protocol if isinstance(solver, Role) else solver, PROBLEM_ATTRIBUTE, None)
    if declaration is None:
        return None
    problem, parameters, _ = declaration
    level = dict(parameters).get("consistency", getattr(problem, "consistency", None))
    return level if level in ISOLATION_LEVELS else None
