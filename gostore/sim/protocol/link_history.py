"""Decides which messages are lost because their link in the graph has failed or been removed."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from gostore.protocol.graph_change import Ends, GraphChange
from gostore.protocol.topology import Topology


class SendPosition(NamedTuple):
    """A point in a node's sequence of messages. A link changes in no time, so the time alone cannot order the two."""

    time_s: float
    stamp: int
    """The reading of the node's logical clock, which each message advances."""


class LinkHistory:
    """A message arrives only if its link has worked ever since it was sent. ``topology`` is the graph, if any."""

    def __init__(self, topology: Topology | None) -> None:
        self._topology = topology
        self._works_since: dict[str, dict[str, SendPosition]] = {}
        """By sender and receiver, for the working links that have not always worked."""
        self.severed: set[Ends] = set()
        """The pairs of sender and receiver between which every message is lost, without the nodes' knowledge."""

    def follow(
        self, change: GraphChange, before: Topology, after: Topology, position_of: Callable[[str], SendPosition]
    ) -> None:
        """Record a change of the graph. ``position_of`` returns how far a node has come in sending."""
        self._topology = after
        for ends in (*change.failed, *change.removed):  # forgetting these keeps the history as small as the graph
            for sender, receiver in after.directions(*ends):
                self._works_since.get(sender, {}).pop(receiver, None)
        for ends in change.working:
            for sender, receiver in after.directions(*ends):
                if receiver not in before.successors.get(sender, ()):
                    self._works_since.setdefault(sender, {})[receiver] = position_of(sender)

    def is_lost(self, sender: str, receiver: str, sent_s: float, stamp: int) -> bool:
        """Return whether the message with this send time and timestamp is lost."""
        if (sender, receiver) in self.severed:
            return True
        if self._topology is not None and receiver not in self._topology.successors.get(sender, ()):
            return sender != receiver
        since = self._works_since.get(sender, {}).get(receiver)
        return since is not None and (sent_s, stamp) <= since
