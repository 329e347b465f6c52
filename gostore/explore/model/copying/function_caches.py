"""Finds the caches of ``functools.cache`` and ``lru_cache`` in which a node keeps state.

The cache of a pure function with immutable arguments and results changes nothing, so all states share it. Any other
cache is a part of the state. It cannot be restored, so such a node is loaded again, and its inputs are replayed.
"""

from __future__ import annotations

import functools
import gc
from itertools import takewhile
from typing import Any

from gostore.common.usercode.module_origin import home_of, is_replaced_on_node
from gostore.explore.model.copying.hidden_state import Namespace, ReachableVariables, _Attributes, is_immutable


class FunctionCache:
    """The cache of one of the user's functions. ``variable`` is the (label, name) under which a search tracks it."""

    def __init__(self, wrapper: Any, number: int, changing: set[tuple[str, str]]) -> None:
        self._wrapper = wrapper
        self._changing = changing
        self._misses = 0
        self.variable = f"cache {number} of {wrapper.__qualname__}", "entries"
        self.namespace = Namespace(self.variable[0], self, _Attributes(self, "entries"))

    @property
    def entries(self) -> list[Any]:
        """The arguments and results, oldest first. The garbage collector lists them before the function."""
        *linked, table = takewhile(lambda part: part is not self._wrapper.__wrapped__, gc.get_referents(self._wrapper))
        is_bounded = self._wrapper.cache_parameters()["maxsize"] is not None
        return linked[1:] if is_bounded else [part for entry in table.items() for part in entry]

    @entries.setter
    def entries(self, _: object) -> None:
        """Do nothing, because a replay has filled the cache."""

    def has_gained_state(self) -> bool:
        """Return whether an entry since the previous call may differ from what the function would compute again."""
        known, self._misses = self._misses, self._wrapper.cache_info().misses
        return known != self._misses and not (self._is_pure and all(map(is_immutable, self.entries)))

    @functools.cached_property
    def _is_pure(self) -> bool:
        """Whether the function reaches only constants, and neither a clock nor a random generator."""
        reachable = ReachableVariables(self._wrapper.__wrapped__, (), self._changing)
        values = [namespace.values.get(name) for namespace, name in reachable.variables]
        homes = (*reachable._names, *map(home_of, values))
        return (
            self._changing.isdisjoint((namespace.label, name) for namespace, name in reachable.variables)
            and all(map(is_immutable, values))
            and not any(is_replaced_on_node(one, reachable._names) or ".usercode.runtime." in one for one in homes)
        )


def caches_in(reachable: ReachableVariables, changing: set[tuple[str, str]]) -> list[FunctionCache]:
    """Return the caches of the user's functions among what a node's code reaches."""
    wrappers = [one for one in reachable._visited.values() if type(one) is functools._lru_cache_wrapper]
    own = [one for one in wrappers if one.__wrapped__ in reachable.definitions.values()]
    return [FunctionCache(wrapper, number, changing) for number, wrapper in enumerate(own)]
