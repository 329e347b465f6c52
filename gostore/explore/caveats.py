"""Adds the caveats of a search's nodes (:mod:`gostore.protocol.notices`) to its verdict."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from gostore.explore.result import Exploration
from gostore.protocol.notices import add_caveats, collecting_caveats, sharing_in


def with_caveats(search: Callable[[], Exploration]) -> Exploration:
    """Run a search, and return its result. The caveats also count for a search of which this one is a stage."""
    with collecting_caveats() as caveats:
        result = search()
    add_caveats(caveats)
    text = " ".join(sharing_in(caveats) if result.violation else caveats.values())
    if not text:
        return result
    return replace(result, summary=f"{result.summary} {text}", _display=f"{result._display}\n{text}")
