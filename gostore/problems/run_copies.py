"""Gives each run its own copy of a user's problem, so that a property may remember the earlier states of that run.

A state of the model checker belongs to many runs. It gets a fresh copy too, and the verdict says so if a property
changes that copy.
"""

from __future__ import annotations

import contextlib
import copy
import inspect
import pickle
from collections import deque
from collections.abc import Callable
from functools import partial, update_wrapper
from typing import Any

from gostore.check.run_view import RunView, source_of
from gostore.problems.problem import Problem, is_users


def in_own_copy(method: Callable[..., object]) -> Callable[..., object]:
    """Return a property that runs on the problem's copy for its run. Those of the library remember nothing."""
    if not (inspect.ismethod(method) and isinstance(method.__self__, Problem) and is_users(method)):
        return method
    return update_wrapper(partial(_evaluate, method), method, updated=())


def may_remember(function: Any) -> bool:
    """Return whether an invariant is a result of :func:`in_own_copy`, which must therefore see every state of a run."""
    while function is not None and getattr(function, "func", None) is not _evaluate:
        function = getattr(function, "__wrapped__", None)
    return function is not None


def _evaluate(method: Any, view: RunView, *in_flight: object) -> object:
    function = method.__func__
    problem = method.__self__
    source = source_of(view)
    if id(problem) not in source.memory:
        source.memory[id(problem)] = problem, _copy_of(problem)  # The original must outlive its ID.
    _, own = source.memory[id(problem)]
    before = _state_of(own)
    result = function(own, view, *in_flight)
    if _state_of(own) != before:
        source.note_memory(problem.name)
    return result


def _copy_of(problem: Problem) -> Problem:
    bases = filter(is_users, reversed(type(problem).__mro__[:-1]))
    shared = {name: value for base in bases for name, value in vars(base).items() if not name.startswith("__")}
    mutable = {name: value for name, value in shared.items() if isinstance(value, list | dict | set | deque)}
    own = copy.copy(problem)
    for name, value in (mutable | vars(problem)).items():
        with contextlib.suppress(TypeError):  # A resource, such as a lock or a file, has no copy.
            vars(own)[name] = copy.deepcopy(value)
    return own


def _state_of(problem: Problem) -> bytes | str:
    try:
        return pickle.dumps(vars(problem))
    except (pickle.PicklingError, TypeError, AttributeError):  # It holds a lambda, or an instance of a local class.
        return repr(vars(problem))
