"""Decides what has happened to which node, for the main view, the three pictures and the drawing of vertices.

:func:`gostore.viz.status.headline.describe_nodes` turns the resulting words into clauses.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from gostore.viz.status.state import DisplayState

FAULTS: Final = ("down", "stopped", "paused", "cut off", "failed")
"""The states in which a node is out of service."""
NOT_ANSWERING: Final = "not answering"
"""The word for a node that should answer this program, but has not."""
REMOVED: Final = "removed"
JOINED: Final = "joined"
BACK: Final = "back"


class NodeNews(NamedTuple):
    """A node's ``state``, any ``fault`` that keeps this member out of service, and any ``change``."""

    state: str
    fault: str
    change: str

    @property
    def word(self) -> str:
        """The most important of the three."""
        return self.fault or self.change or self.state


def node_news(now: DisplayState, earlier: DisplayState | None = None) -> dict[str, NodeNews]:
    """Return the news of each node in launch order, followed by the nodes that were removed since ``earlier``."""
    earlier = earlier or now
    news = {}
    for name, state in now.states.items():
        node = now.node(name)
        fault = state if state in FAULTS and node["state"] != "left" else ""
        # A running process that was declared offline counts as joining, but a frozen one does not try to.
        is_frozen = state == "joining" and node["state"] == "offline"
        if node.get("stale") and (state in ("online", "suspected") or is_frozen):
            fault = NOT_ANSWERING
        shown = fault if is_frozen and fault else state
        news[name] = NodeNews(shown, fault, _change_of(name, fault or state, earlier))
    removed = (name for name in earlier.states if name not in now.states)
    return news | dict.fromkeys(removed, NodeNews(REMOVED, "", REMOVED))


def outages(moment: DisplayState) -> dict[str, str]:
    """Return the word for each node that the cluster has lost. In a partition without a majority, no side is lost."""
    faults = {name: one.fault for name, one in node_news(moment).items() if one.fault}
    return {name: fault for name, fault in faults.items() if not (moment.is_split and fault == "cut off")}


def _change_of(name: str, word: str, earlier: DisplayState) -> str:
    old = earlier.states.get(name)
    if word in FAULTS:
        return "" if word == old else word
    if word not in ("online", "suspected"):
        return word
    if old in ("starting", "joining"):
        then = earlier.node(name)
        has_run_before = then["state"] == "offline" or (then.get("incarnation") or 0) > 1
        return BACK if has_run_before else JOINED
    if old in FAULTS:
        return BACK
    return JOINED if old is None else ""
