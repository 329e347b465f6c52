"""The worlds that a search has found, as its tests compare them."""

from __future__ import annotations

from gostore.explore.search.exactly_once_search import ExactlyOnceSearch
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.subsumption_search import NODE_BITS


def reached(search):
    """The states that the nodes can have at the same time."""
    if isinstance(search, ReferenceSearch):
        return {world.nodes for world in search._from}
    keys = search._known if isinstance(search, ExactlyOnceSearch) else search._seen
    shifts = [place * NODE_BITS for place in range(search.rules.count)]
    return {tuple(key >> shift & (1 << NODE_BITS) - 1 for shift in shifts) for key in keys}


def covers(search, world):
    """Whether the search has found this world, or one that covers it."""
    key, mask = search._numbers_of(world)
    held = search._seen.get(key, ())
    return any(mask | other == other for other in ([held] if isinstance(held, int) else held))
