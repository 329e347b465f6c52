"""How a protocol cluster was created, so that the live view can create it again with redefined classes."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from gostore.protocol.roles import Role


class ClusterOrigin(NamedTuple):
    """The user's arguments ``protocol`` and ``others``, and a function that takes them and builds a new cluster."""

    protocol: Any
    others: Any
    create: Callable[..., Any]

    def classes(self) -> list[type]:
        """Return the classes that the nodes run."""
        return list(dict.fromkeys([*classes_in(self.protocol), *classes_in(self.others)]))

    def recreate(self, replacements: Mapping[type, type]) -> Any:
        """Return a cluster, not yet started, in which some classes are replaced."""
        return self.create(protocol=_replaced(self.protocol, replacements), others=_replaced(self.others, replacements))


def classes_in(given: Any) -> list[type]:
    """Return the classes in an argument ``protocol`` or ``others``: a class, a role, or a mapping of those."""
    if isinstance(given, Mapping):
        return [cls for value in given.values() for cls in classes_in(value)]
    if isinstance(given, Role):
        return classes_in(given.protocol)
    return [given] if isinstance(given, type) else []


def _replaced(given: Any, replacements: Mapping[type, type]) -> Any:
    """Return a copy of an argument ``protocol`` or ``others`` in which some classes are replaced."""
    if isinstance(given, Mapping):
        return {key: _replaced(value, replacements) for key, value in given.items()}
    if isinstance(given, Role):
        return replace(given, protocol=_replaced(given.protocol, replacements))
    return replacements.get(given, given) if isinstance(given, type) else given
