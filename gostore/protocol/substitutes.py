"""Completes a test's own substitute for ``me`` with the members that the library's entries have come to use.

A unit test may create an entry itself, as in ``Raft(FakeMe())``, with only those members of ``me`` that the entry used
when the test was written. The others are added to the substitute when the entry stores it. This happens only in the
classes of the user's program. Nodes run their own copies of these, which stay as they are.
"""

from __future__ import annotations

import hashlib
import random
import sys
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from types import FunctionType
from typing import Any, Final

from gostore.protocol.groups import is_from_library
from gostore.protocol.hashed_nodes import in_hash_order

_METHODS: Final[dict[str, Callable[..., object]]] = {
    "explain": lambda me, *args: None,
    "report_breach": lambda me, *args, **options: None,
    "notify": lambda me, *args, **options: None,
    "byzantine_max": lambda me, layer, nodes: 0,
    "future": lambda me, **options: Future(),
    "call_deterministic": lambda me, condition, function, *args: function(*args),
    "send_at_once": lambda me, to, message: me.send(to, message),
    "now": lambda me: 0.0,
    "name_of": lambda me, node: node,
    "nodes": lambda me: tuple(sorted([me.name, *me.peers])),
    "nodes_by_hash": lambda me: in_hash_order(tuple(me.nodes())),
    "digest": lambda me, value: hashlib.sha256(repr(value).encode()).hexdigest(),
    "sign": lambda me, value: me.digest((me.name, value)),
    "verify": lambda me, node, value, signature: signature == me.digest((node, value)),
    "verify_request": lambda me, *args: True,  # the test itself is the only client
}


def accept_substitutes(cls: type) -> None:
    """Let a class of the library complete its ``me``. Any other class, and a node's copy, is left alone."""
    if is_from_library(cls):
        root: Any = [base for base in cls.__mro__ if is_from_library(base)][-1]
        scopes = (member.__globals__ for member in vars(root).values() if isinstance(member, FunctionType))
        if next(scopes, None) is vars(sys.modules[root.__module__]):
            root.__setattr__ = _Assignment()


class _Assignment:
    """Serves as ``__setattr__``. A function would count as a change to the class, and be sent to the nodes."""

    def __get__(self, instance: object, owner: type) -> Callable[..., None]:
        return _assign if instance is None else partial(_assign, instance)


def _assign(instance: object, name: str, value: object) -> None:
    if name == "me" and hasattr(value, "__dict__"):
        methods = {method: partial(function, value) for method, function in _METHODS.items()}
        for member, default in {"life": 1, "layer_path": (), "random": random.Random(0), **methods}.items():
            if not hasattr(value, member):
                vars(value)[member] = default
    object.__setattr__(instance, name, value)
