"""Gives a class the values of its problem's ``tested_with``, for one random instance."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Any, Final
from weakref import WeakKeyDictionary

from gostore.common.errors import ConfigError
from gostore.common.user_arguments import read_signature
from gostore.common.usercode.runtime.resource_limits import ResourceLimits
from gostore.problems.problem import Problem
from gostore.protocol.actions import Failed
from gostore.protocol.role_programs import prepare_role
from gostore.protocol.roles import Role, takes_keyword
from gostore.protocol.solving_layers import serving_roles, solver_of

_ACCEPTED: Final[WeakKeyDictionary[type, dict[object, bool]]] = WeakKeyDictionary()
"""The results of :func:`_accepts_parameters` for each class. A search asks for each of its many instances."""


def with_tested_parameters(problem: Problem, protocol: Any, rng: Random) -> Any:
    """Return ``protocol`` with a drawn value for each parameter that it leaves open. Raises :class:`ConfigError`."""
    if roles := serving_roles(protocol):
        return {**protocol, **{name: with_tested_parameters(problem, one, rng) for name, one in roles.items()}}
    given = protocol if isinstance(protocol, Role) else Role(protocol)
    cls = given.protocol
    if not problem.tested_with or not isinstance(cls, type) or solver_of(protocol).path:
        return protocol
    role = given
    for name, values in problem.tested_with.items():
        if not any(_names_parameter(base, name) for base in cls.__mro__):
            raise ConfigError(
                f"gs.solves: tested_with names {name!r:.60}, which is not a parameter of {cls.__name__}; "
                "correct the name, or add the parameter to __init__"
            )
        if name in given.parameters or not takes_keyword(cls, name):
            continue
        drawn = replace(role, parameters={**role.parameters, name: rng.choice(values)})
        # An __init__ that passes its keywords on may add a value of its own for this one. Only a call shows that.
        if _names_parameter(cls, name) or _accepts_parameters(cls, drawn):
            role = drawn
    return protocol if role is given else role


def _names_parameter(cls: Any, name: str) -> bool:
    return name in read_signature(cls.__init__).parameters


def _accepts_parameters(cls: type, role: Role) -> bool:
    """Return :func:`_starts_with` for a role of ``cls``. That compiles the class, so it is asked only once."""
    constructors = (getattr(vars(base).get("__init__"), "__code__", None) for base in cls.__mro__)
    key = (repr(role.parameters), *constructors)  # A notebook may replace a constructor.
    known = _ACCEPTED.setdefault(cls, {})
    if key not in known:
        known[key] = _starts_with(role)
    return known[key]


def _starts_with(role: Role) -> bool:
    """Return whether ``__init__`` takes the role's parameters without a ``TypeError``, on a node's copy of the class.

    Other errors do not count, because this node lacks the graph and the inputs that the class may need.
    """
    program = prepare_role(role)
    with ResourceLimits(1).applied():
        core = program.core("n1", ("n2", "n3"), life=1, rng=Random(0), clock=float, saved=None, note=lambda text: None)
        actions = core.start()
    failures = (action for action in actions if isinstance(action, Failed) and action.callback == "__init__")
    return not any(isinstance(failure.error, TypeError) for failure in failures)
