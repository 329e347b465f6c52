"""Notices (``me.notify``): what a node has to tell the user once, however many nodes and runs find it.

A cluster turns the first notice on each topic into a warning. A *caveat* is a notice that weakens a check, such as that
the messages of a Byzantine node have had no effect. A verdict without a violation repeats it, also that of a search.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

CAVEATS: Final = "caveats"
"""The key of ``checked.bounds`` that has the caveats of a run."""

TOPICS_MAX: Final = 20

_collected: Final[list[dict[str, str]]] = [{}]
"""The caveats of this process by their topics, and then those of each search that is running in it."""


def add_caveats(caveats: Mapping[str, str]) -> None:
    """Keep those caveats for the running search whose topics are new."""
    for topic, text in caveats.items():
        if len(_collected[-1]) < TOPICS_MAX:
            _collected[-1].setdefault(topic, text)


def caveats_so_far() -> dict[str, str]:
    """Return the caveats of the running search, by their topics."""
    return dict(_collected[-1])


@contextmanager
def collecting_caveats() -> Iterator[dict[str, str]]:
    """Yield a dictionary that gets the caveats of all nodes that run in this process meanwhile."""
    _collected.append({})
    try:
        yield _collected[-1]
    finally:
        _collected.pop()


def caveat_bounds(run: object) -> dict[str, Any]:
    """Return the entry of ``checked.bounds`` with the caveats of a cluster's run, if there are any."""
    watch = getattr(run, "model_watch", None)
    caveats = [] if watch is None else [notice.text for notice in watch.notices.values() if notice.is_caveat]
    return {CAVEATS: caveats} if caveats else {}
