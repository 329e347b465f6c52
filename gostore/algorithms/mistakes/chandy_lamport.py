"""The rules of :class:`ChandyLamport`, and its classic mistakes."""

from __future__ import annotations

from typing import Any, Final

from gostore.algorithms.chandy_lamport import ChandyLamport

RULES: Final = (
    "Any node starts a snapshot by recording its own state.",
    "Right after recording its state, a node sends a marker on every outgoing channel, before any further message.",
    "A node that receives its first marker records its state at once. That channel is recorded as empty.",
    "On each other channel, a node records the messages that arrive after it has recorded its state and before that "
    "channel's marker.",
    "A node's part of the snapshot is complete when a marker has arrived on every incoming channel.",
)


class IgnoresChannels(ChandyLamport):
    """Only the states of the nodes are recorded.

    A message that is in flight during the snapshot counts as sent, but appears nowhere.
    """

    broken_rule = 4

    def record_in_flight(self, sender: str, value: Any) -> None:
        if any(self.markers[sender] < number for number in self.recording):
            self.me.explain("does not record {}, which was in flight", value)


class RecordsPastMarker(ChandyLamport):
    """A node keeps recording a channel after its marker has arrived.

    The snapshot contains a message that, according to its sender's recorded state, was never sent.
    """

    broken_rule = 4

    def record_in_flight(self, sender: str, value: Any) -> None:
        for snapshot in self.recording.values():
            snapshot.channels[sender].append(value)
            self.me.explain("records {} as in flight", value)


MISTAKES: Final = (IgnoresChannels, RecordsPastMarker)
