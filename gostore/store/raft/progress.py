"""A Raft leader's replication state and flow control for one follower. Pure.

``PROBE``      the last matching entry is unknown: send one append at a time until one is accepted
``REPLICATE``  the logs match: pipeline appends within a window, advancing ``next`` optimistically
``SNAPSHOT``   the follower needs entries that were compacted: send a snapshot, one chunk at a time

These are the states of etcd's raft, tracker/progress.go.
"""

from __future__ import annotations

import math
from collections import deque
from typing import Any, Final

from gostore.store.raft.ready import Snapshot
from gostore.store.raft.tunables import RaftTunables

LARGE_SIZE_BYTES: Final = 2048
"""The size from which an append to another host certainly travels by TCP, which resends it by itself."""

DOUBLINGS_MAX: Final = 4
"""How often the wait before the resend of such an append doubles."""

PROBE: Final = "probe"
REPLICATE: Final = "replicate"
SNAPSHOT: Final = "snapshot"


class Transfer:
    """A snapshot transfer to one follower.

    ``data`` is the chunk ``number``, kept until it is acknowledged. It is None after the last chunk.
    """

    __slots__ = ("data", "identity", "number", "sent_s", "snapshot")

    def __init__(self, identity: int, snapshot: Snapshot) -> None:
        self.identity = identity
        self.snapshot = snapshot
        self.number = 0
        self.data = next(snapshot.chunks, None)
        self.sent_s = -math.inf

    def advance(self) -> None:
        self.number += 1
        self.data = next(self.snapshot.chunks, None)
        self.sent_s = -math.inf


class Progress:
    """A leader's record of how far one follower has replicated the log.

    * ``match``: the last index that the follower has acknowledged. ``next``: the next index to send.
    * ``told``: the commit index last sent to it. ``round``: the latest heartbeat round that it replied to.
    * ``heard_s``: when its last message arrived. ``sent_s``: when the oldest unacknowledged append was sent.
    * ``snapshot_s``: when a snapshot for it was last requested from storage.
    * ``owed``: the leader's last index when the follower last entered ``REPLICATE``, the state in which appends are
      pipelined.
    * ``leaving``: it was removed from the group, and is sent entries only so that it learns of this, until ``leave_s``
      at the latest.
    """

    __slots__ = (
        "_inflight", "_inflight_size", "_resends", "_sent_round", "_was_overtaken", "heard_s", "leave_s", "leaving",
        "match", "next", "owed", "quiet", "replica", "round", "sent_s", "snapshot_s", "state", "told", "transfer",
    )  # fmt: skip

    def __init__(self, next_index: int, now_s: float, replica: str = "") -> None:
        self.replica = replica
        self.state = PROBE
        self.match = 0
        self.next = next_index
        self.owed = 0
        self.told = 0
        self.round = 0
        self.heard_s = now_s
        self.sent_s = -math.inf
        self.snapshot_s = -math.inf
        self.quiet = False
        self.leaving = False
        self.leave_s = math.inf
        self.transfer: Transfer | None = None
        self._inflight: deque[tuple[int, int]] = deque()  # (last index, bytes) of each unacknowledged append
        self._inflight_size = 0
        self._resends = 0  # the recent resends of large appends to a follower that answers
        self._sent_round = 0
        self._was_overtaken = False  # whether the latest probe began because an up-to-date follower rejected an append

    def statistics(self) -> dict[str, Any]:
        """Return a follower's replication state, match index, next index and any unacknowledged snapshot ``chunk``."""
        values = {"state": self.state, "match": self.match, "next": self.next}
        return values if self.transfer is None else {**values, "chunk": self.transfer.number}

    def lacks(self, last: int) -> bool:
        """Return whether there may be something to send to the follower, given that the log ends at index ``last``."""
        return self.next <= last or self.transfer is not None or self.leaving

    @property
    def up_to_date(self) -> bool:
        """Whether the follower has all entries written while it was down.

        Newer entries may still be in flight, or be sent again because one append has overtaken another.
        """
        return (self._was_overtaken or (self.state == REPLICATE and self.match >= self.owed)) and not self.leaving

    def may_send(self, tunables: RaftTunables) -> bool:
        if self.state == PROBE:
            return not self._inflight
        return (
            self.state == REPLICATE
            and len(self._inflight) < tunables.inflight_messages_max
            and self._inflight_size < tunables.inflight_size_bytes_max
            # A small append would overtake the delayed ones, and its rejection would make the leader resend them all.
            and (self._inflight_size < LARGE_SIZE_BYTES or not self.is_delayed(tunables))
        )

    def sent(self, last: int, size: int, number: int, now_s: float) -> None:
        """Record that ``size`` bytes of entries up to ``last`` went to a follower after heartbeat round ``number``."""
        if not self._inflight:
            self.sent_s = now_s
        self._inflight.append((last, size))
        self._inflight_size += size
        self._sent_round = number
        if self.state == REPLICATE:
            self.next = last + 1

    def accepted(self, match: int, now_s: float) -> bool:
        """Record that the follower has all entries up to ``match``. Return whether its match index advanced."""
        while self._inflight and self._inflight[0][0] <= match:
            self._inflight_size -= self._inflight.popleft()[1]
            self.sent_s = now_s
        if self.state == PROBE or (self.state == SNAPSHOT and self._caught_up_with_snapshot(match)):
            self._enter(REPLICATE, max(match, self.match) + 1)
        self.next = max(self.next, match + 1)
        if match <= self.match:
            return False
        self.match = match
        self._resends = max(self._resends - 1, 0)
        return True

    def _caught_up_with_snapshot(self, match: int) -> bool:
        return self.transfer is not None and match >= self.transfer.snapshot.point.index

    def rejected(self, index: int, next_index: int) -> None:
        """Retry from ``next_index``, as a follower rejected the entries after ``index``. Ignore stale rejections."""
        if self.state == SNAPSHOT or index <= self.match or (self.state == PROBE and index != self.next - 1):
            return
        self._was_overtaken = self.up_to_date
        self._enter(PROBE, max(self.match + 1, min(next_index, index)))

    def probe_lost(self, number: int) -> bool:
        """Return whether the append that probes the follower's log was probably lost.

        That is the case if the follower has replied to the heartbeat round ``number``, which was sent after the append.
        """
        return self.state == PROBE and bool(self._inflight) and number > self._sent_round

    def overdue(self, now_s: float, tunables: RaftTunables) -> bool:
        """Return whether the oldest unacknowledged AppendEntries message to this follower is due for a resend."""
        return bool(self._inflight) and now_s >= self.sent_s + tunables.retry_s

    def is_delayed(self, tunables: RaftTunables) -> bool:
        """Return whether the messages in flight are still crossing a slow link, so that a resend would only follow."""
        is_large = self.transfer is not None or self._inflight_size >= LARGE_SIZE_BYTES
        return is_large and tunables.is_link_slow(self.replica)

    def resend(self, now_s: float, tunables: RaftTunables, *, is_silent: bool = False) -> None:
        """Arrange to resend the appends in flight. Large ones back off, because their copies would fill a slow link."""
        if is_silent or self._inflight_size < LARGE_SIZE_BYTES:
            self._resends = 0
        elif now_s < self.sent_s + tunables.retry_s * (2**self._resends - 1):
            return
        else:
            self._resends = min(self._resends + 1, DOUBLINGS_MAX)
        self.probe_again()

    def probe_again(self) -> None:
        self._was_overtaken = False
        self._enter(PROBE, self.match + 1 if self.state == REPLICATE else self.next)

    def send_snapshot(self, transfer: Transfer) -> None:
        self._was_overtaken = False
        self._enter(SNAPSHOT, self.next)
        self.transfer = transfer

    def _enter(self, state: str, next_index: int) -> None:
        self.state = state
        self.next = next_index
        self.transfer = None
        self._inflight.clear()
        self._inflight_size = 0
