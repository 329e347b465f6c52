"""How a node validates and instantiates a user's class, be it a protocol or a service.

The class gets a *handle* for its node, named ``me`` or ``node``. The checks raise :class:`PolicyError`, in which
``owner`` names the class.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Mapping
from typing import Any

from gostore.common.errors import PolicyError
from gostore.common.user_arguments import read_signature


def has_constructor(cls: Any) -> bool:
    """Return whether the class or one of its bases defines ``__init__``."""
    return cls.__init__ is not object.__init__


def instantiate(cls: Any, handle_name: str, handle: object, parameters: Mapping[str, Any]) -> Any:
    """Create the user's object. A class without ``__init__`` gets its handle as an attribute."""
    if has_constructor(cls):
        return cls(handle, **parameters)
    instance = cls()
    setattr(instance, handle_name, handle)
    return instance


def check_constructor(owner: str, cls: Any, handle_name: str, keywords: Iterable[str] = (), hint: str = "") -> None:
    """Check that :func:`instantiate` can call the class. ``hint`` ends the message about a wrong signature."""
    if has_constructor(cls) and (signature := _mismatch(cls, 1, keywords)):
        raise PolicyError(f"{owner}.__init__{signature}: it is called as __init__(self, {handle_name}){hint}")
    if inspect.iscoroutinefunction(cls.__init__):
        raise PolicyError(f"{owner}.__init__ cannot be `async def`: move the awaits into `async def on_start`")


def check_callback(owner: str, name: str, function: Any, parameters: str, instead_of_yield: str) -> None:
    """Check that a method runs when it is called with ``parameters``, such as ``"self, sender, message"``."""
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise PolicyError(f"{owner}.{name} contains `yield`, so calling it would do nothing; {instead_of_yield}")
    if signature := _mismatch(function, parameters.count(",") + 1):
        raise PolicyError(f"{owner}.{name}{signature}: it is called as {name}({parameters})")


def _mismatch(function: Any, count: int, keywords: Iterable[str] = ()) -> inspect.Signature | None:
    """Return a function's signature if it does not accept ``count`` positional arguments and these keywords."""
    try:
        signature = read_signature(function)
    except TypeError, ValueError:
        return None
    try:
        signature.bind(*range(count), **dict.fromkeys(keywords))
    except TypeError:
        return signature
    return None
