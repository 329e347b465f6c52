"""Gives a class the values of its problem's ``tested_with``, for one random instance."""

from __future__ import annotations

import inspect
from dataclasses import replace
from random import Random
from typing import Any

from gostore.core.errors import ConfigError
from gostore.problems.problem import Problem
from gostore.protocol.actions import Failed
from gostore.protocol.role_programs import prepare_role
from gostore.protocol.roles import Role, takes_keyword
from gostore.protocol.solving_layers import solver_of
from gostore.usercode.runtime.resource_limits import ResourceLimits


def with_tested_parameters(problem: Problem, protocol: Any, rng: Random) -> Any:
    """Return ``protocol`` with a drawn value for each parameter that it leaves open. Raises :class:`ConfigError`."""
    given = protocol if isinstance(protocol, Role) else Role(protocol)
    cls = given.protocol
    if not isinstance(cls, type) or solver_of(protocol).path:
        return protocol
    role = given
    for name, values in problem.tested_with.items():
        if not any(_names_parameter(base, name) for base in cls.__mro__):
            raise ConfigError(f"gs.solves: tested_with names {name!r:.60}, which is no parameter of {cls.__name__}")
        if not takes_keyword(cls, name):
            continue
        drawn = replace(role, parameters={name: rng.choice(values), **role.parameters})
        # An __init__ that passes its keywords on may add a value of its own for this one. Only a call shows that.
        if _names_parameter(cls, name) or _can_be_created(drawn):
            role = drawn
    return protocol if role is given else role


def _names_parameter(cls: Any, name: str) -> bool:
    return name in inspect.signature(cls.__init__).parameters


def _can_be_created(role: Role) -> bool:
    """Return whether ``__init__`` succeeds with the role's parameters, on a node's own copy of the class."""
    program = prepare_role(role)
    with ResourceLimits(1).applied():
        core = program.core("n1", ("n2", "n3"), life=1, rng=Random(0), clock=float, saved=None, note=lambda text: None)
        actions = core.start()
    return not any(isinstance(action, Failed) and action.callback == "__init__" for action in actions)
