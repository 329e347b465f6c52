"""What the core has for its driver, collected until it asks; and what of it is on the medium. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from gostore.consensus.log import RaftLog
from gostore.consensus.messages import Chunk, LogEntry, Message
from gostore.consensus.reads import ReadIndexQueue
from gostore.consensus.ready import HardState, Ready, Status

COMMIT_HINT_ENTRIES: Final = 1024
"""The commit index is written with a term or a vote, and whenever it is so much ahead of the written one."""


NOTHING: Final[Sequence[LogEntry]] = ()


class Outbox:
    """``messages`` may go at once, ``messages_synced`` when all that was handed out with and before them is written."""

    def __init__(self, hard: HardState, status: Status) -> None:
        self.messages: list[tuple[str, Message]] = []
        self.messages_synced: list[tuple[str, Message]] = []
        self.chunks: list[Chunk] = []
        self._number = 0
        self._written = 0  # the last Ready with something to write
        self._synced = 0
        self._hard = hard
        self._hard_number = 0  # the Ready with it
        self._known = (status.role, status.term, status.leader, hard.vote)

    def send(self, to: str, message: Message) -> None:
        self.messages.append((to, message))

    def send_synced(self, to: str, message: Message) -> None:
        self.messages_synced.append((to, message))

    def ready(
        self, log: RaftLog, role: str, term: int, leader: str | None, vote: str | None, reads: ReadIndexQueue
    ) -> Ready | None:
        """Everything that there is, and the next committed entries; None: nothing."""
        known, hard = (role, term, leader, vote), self._hard
        changed = known != self._known
        hardens = changed and (term, vote) != (hard.term, hard.vote)
        hardens = hardens or log.committed >= hard.commit + COMMIT_HINT_ENTRIES
        writes = hardens or self.chunks or log.unwritten
        # Asked after everything that happens. Most often there are only messages, or there is nothing.
        if not (writes or changed or log.applied < log.committed or reads.answerable(log.applied)):
            return self._only_messages() if self.messages or self.messages_synced else None
        committed = log.next_committed()
        states = reads.take(log.applied)
        status = Status(role, term, leader) if changed and known[:3] != self._known[:3] else None
        self._known = known
        self._number += 1
        to_write, truncate_from, entries = None, None, NOTHING
        if hardens:
            # It is written before what this Ready truncates, appends and installs, and may be all that a crash leaves:
            # so it speaks of what is there already.
            installs = any(chunk.done for chunk in self.chunks)
            to_write = HardState(term, vote, hard.commit if installs else min(log.committed, log.handed))
            self._hard, self._hard_number = to_write, self._number
        if writes:
            truncate_from, entries = log.hand_out(self._number)
            self._written = self._number
        must_sync, idle = self._written > self._synced, not (writes or committed or states or status)
        ready = Ready(
            self._number, self.messages, to_write, self.chunks, truncate_from, entries, committed, states,
            self.messages_synced, status, must_sync, idle,
        )  # fmt: skip
        self.messages, self.messages_synced, self.chunks = [], [], []
        if committed:
            log.trim()
        return ready

    def _only_messages(self) -> Ready:
        self._number = number = self._number + 1
        now, later, self.messages, self.messages_synced = self.messages, self.messages_synced, [], []
        return Ready(number, now, None, [], None, NOTHING, [], (), later, None, self._written > self._synced, True)

    def persisted(self, number: int) -> bool:
        """Whether that is news."""
        assert number <= self._number, f"{number} of {self._number}"
        if number <= self._synced:
            return False
        self._synced = number
        return True

    def holds(self, term: int, vote: str) -> bool:
        """Whether this vote is on the medium."""
        return (self._hard.term, self._hard.vote) == (term, vote) and self._synced >= self._hard_number
