"""Finds out whether a class shares variables with the rest of its module.

The source of a captured class defines its own copies of the variables that it uses, but imports its helpers and bases.
If these use the same variables, a node would have two of each. Such a class is therefore imported with its module.
"""

from __future__ import annotations

import sys
import types
from typing import Any

from gostore.common.usercode.assigned_names import assigned_in_module
from gostore.common.usercode.capture.dependencies import is_local
from gostore.common.usercode.capture.source_match import functions_of, layers_of
from gostore.common.usercode.free_names import names_in
from gostore.common.usercode.program_snapshot import IS_MINIMAL_CAPTURE
from gostore.common.usercode.protocol_code import is_protocol_code
from gostore.common.usercode.shared_classes import is_constant_table
from gostore.common.usercode.value_kinds import CONTAINERS, is_mutable_data


def shares_module_state(cls: type) -> bool:
    """Return whether ``cls`` and the helpers or bases in its module use one variable that may change."""
    if is_local(cls) or not is_protocol_code(cls.__module__):
        return False
    scope = vars(sys.modules[cls.__module__])
    own_names = _names_used_by(cls)
    helper_names = _names_used_by_helpers(cls, scope)
    assigned = assigned_in_module(cls.__module__)
    if cls.__name__ in helper_names:
        has_mutable_attribute = any(_is_state(value) for name, value in vars(cls).items() if name[:2] != "__")
        if has_mutable_attribute or cls.__name__ in assigned.owners:
            return True
    for name in own_names & helper_names & scope.keys():
        is_rebound = name in assigned.variables and not callable(scope[name])
        if is_rebound or (_is_state(scope[name]) and not is_constant_table(scope, name)):
            return True
    return False


def _is_state(value: object) -> bool:
    if IS_MINIMAL_CAPTURE.get() and not (isinstance(value, CONTAINERS) or is_protocol_code(type(value).__module__)):
        return False
    return is_mutable_data(value)


def _names_used_by(definition: Any) -> set[str]:
    names = {name for function in functions_of(definition) for name in names_in(function.__code__)}
    return names | {base.__name__ for base in getattr(definition, "__bases__", ())}


def _names_used_by_helpers(cls: type, scope: dict[str, Any]) -> set[str]:
    """Return the names in the functions and classes of the module ``scope`` that ``cls`` leads to."""
    used: set[str] = set()
    visited = {cls.__name__}
    waiting = _names_used_by(cls)
    while waiting:
        name = waiting.pop()
        value = scope.get(name)
        if name in visited or not callable(value):
            continue
        visited.add(name)
        decorated = () if IS_MINIMAL_CAPTURE.get() else (layers[-1] for layers in layers_of(value, name))
        for helper in (value, *decorated):
            if isinstance(helper, type | types.FunctionType) and helper.__module__ == cls.__module__:
                names = _names_used_by(helper)
                used |= names
                waiting |= names
    return used
