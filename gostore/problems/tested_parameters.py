"""Gives a class the values of its problem's ``tested_with``, for one random instance."""

from __future__ import annotations

import inspect
from dataclasses import replace
from random import Random
from typing import Any

from gostore.core.errors import ConfigError
from gostore.problems.problem import Problem
from gostore.protocol.roles import Role
from gostore.protocol.solving_layers import solver_of


def with_tested_parameters(problem: Problem, protocol: Any, rng: Random) -> Any:
    """Return ``protocol`` with a drawn value for each parameter that it leaves open. Raises :class:`ConfigError`."""
    role = protocol if isinstance(protocol, Role) else Role(protocol)
    if not problem.tested_with or not isinstance(role.protocol, type) or solver_of(protocol).path:
        return protocol
    drawn = {name: rng.choice(values) for name, values in problem.tested_with.items() if _is_open(role.protocol, name)}
    return replace(role, parameters={**drawn, **role.parameters}) if drawn else protocol


def _is_open(cls: type, name: str) -> bool:
    """Return whether a keyword argument is sure to reach the ``__init__`` that names it."""
    earlier: list[type] = []
    is_passed_on = True
    for base in (base for base in cls.__mro__ if "__init__" in vars(base)):
        parameters = inspect.signature(vars(base)["__init__"]).parameters
        if name in parameters:
            # A subclass may pass its own value. A mixin beside the class does not know the parameter.
            return is_passed_on and not any(issubclass(one, base) for one in earlier)
        earlier.append(base)
        is_passed_on &= any(one.kind is one.VAR_KEYWORD for one in parameters.values())
    raise ConfigError(f"gs.solves: tested_with names {name!r:.60}, which is no parameter of {cls.__name__}")
