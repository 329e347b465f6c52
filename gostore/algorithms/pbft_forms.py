"""The forms of PBFT's messages. The paper takes them for granted, but a Byzantine node can send any value."""

from __future__ import annotations

from abc import abstractmethod
from typing import Final

import gostore as gs
from gostore.algorithms.batches import BATCH_ENTRIES_MAX, Results
from gostore.algorithms.certificates import are_signatures, has_only_fields, is_number, is_text
from gostore.algorithms.pbft_messages import (
    Busy,
    Checkpoint,
    Commit,
    Fetch,
    NewView,
    Overdue,
    Prepare,
    Prepared,
    PrePrepare,
    StableCheckpoint,
    ViewChange,
)
from gostore.algorithms.signed_replica import SignedReplica
from gostore.algorithms.state_machines import Result
from gostore.algorithms.value_checks import flaw_of, is_hashable, is_tuple_of

RESULT_CHARACTERS_MAX: Final = 250_000
"""The size of the largest result that a replica compares with others. It takes a larger one from its own log."""


def is_result(result: object) -> bool:
    """Return whether a part of a message has the form of the result of a single command."""
    if type(result) is not Result or not isinstance(result.error, str):
        return False
    return is_hashable(result.id) and not gs.call_with_own_limit(flaw_of, result, RESULT_CHARACTERS_MAX)


class FormCheckingReplica(SignedReplica):
    """Checks the types, sizes and signatures of each message, before any rule of PBFT sees it."""

    handles_batches = True

    primaries: tuple[str, ...]

    @abstractmethod
    def primary_of(self, view: int) -> str:
        """Return the node that assigns the sequence numbers in a view."""

    @property
    @abstractmethod
    def window(self) -> range:
        """The sequence numbers between the water marks."""

    def is_well_formed(self, message: object) -> bool:
        match message:
            case PrePrepare():
                return self.is_assignment(message)
            case Prepare(view, number, digest, signature):
                return is_number(view) and is_number(number) and is_text(digest) and is_text(signature)
            case Commit(view, number, digest):
                return is_number(view) and is_number(number) and is_text(digest)
            case Checkpoint(number, digest, signature):
                return is_number(number) and is_text(digest) and is_text(signature)
            case StableCheckpoint():
                return self.is_stable_checkpoint(message)
            case ViewChange():
                return self.is_view_change(message)
            case NewView():
                return self.is_new_view(message)
            case Fetch(digest):
                return is_text(digest)
            case Overdue(command):
                return self.is_command(command)
            case Results(_, results):
                return is_tuple_of(results, is_result, BATCH_ENTRIES_MAX)
        return isinstance(message, Busy) or is_result(message) or super().is_well_formed(message)

    def is_log_entry(self, entry: object) -> bool:
        return entry is None or self.is_command(entry)

    def is_assignment(self, assignment: PrePrepare) -> bool:
        return is_number(assignment.view) and is_number(assignment.number) and self.is_log_entry(assignment.command)

    def is_stable_checkpoint(self, stable: object) -> bool:
        match stable:
            case StableCheckpoint(number, digest, signatures) if is_number(number) and is_text(digest):
                if has_only_fields(stable) and are_signatures(signatures, len(self.primaries)):
                    return number == 0 or self.is_signed_by_quorum(signatures, "checkpoint", number, digest)
        return False

    def is_view_change(self, change: ViewChange) -> bool:
        """The signatures of a prepared certificate are checked later, and only if the new view depends on it."""
        return (
            is_number(change.view)
            and is_text(change.replica)
            and self.is_stable_checkpoint(change.stable)
            and is_tuple_of(change.prepared, self.is_certificate, len(self.window))
            and self.has_signed(change.replica, change.signature, "change", change.view, change.stable, change.prepared)
        )

    def is_certificate(self, certificate: object) -> bool:
        match certificate:
            case Prepared(view, number, digest, signatures) if are_signatures(signatures, len(self.primaries)):
                return is_number(view) and is_number(number) and is_text(digest)
        return False

    def is_new_view(self, message: NewView) -> bool:
        return (
            is_number(message.view)
            and are_signatures(message.changes, len(self.primaries))
            and self.has_signed(self.primary_of(message.view), message.signature, "view", message.view, message.changes)
        )
