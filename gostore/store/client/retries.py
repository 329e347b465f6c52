"""A client's request across its attempts: when it may leave a node, and which error it ends with.

The rule is explained in :mod:`gostore.store.comm.failover`.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from gostore.common import retry_hints
from gostore.common.errors import (
    GoStoreError,
    Timeout,
    Unavailable,
    UnknownFunction,
    Unreachable,
    error_from_wire,
    expired_call,
)
from gostore.store.api.keyvalue import RequestId, RequestIds
from gostore.store.comm.call_constants import SILENT_S
from gostore.store.comm.call_table import FUNCTIONS, HEAVY, UNDECLARED, Declaration, Kind
from gostore.store.comm.calls import Leave
from gostore.store.comm.flow_control import UNANSWERED

IF_GONE: Final = Leave.PINGED | Leave.GONE
IF_FAILED: Final = IF_GONE | Leave.CUT_OFF


def after_uncertain_attempt(message: str) -> Timeout:
    """Return the error of a call whose last attempt had no effect, although an earlier one may have had."""
    return Timeout(f"{message} (an earlier attempt may have succeeded)")


class Numbering(NamedTuple):
    """The source of a mutation's request ids.

    ``suffix`` extends the client's name in the id. ``tree_s`` is the time for one attempt at a long part of a tree.
    """

    ids: RequestIds
    suffix: str = ""
    tree_s: float = 0.0


@dataclass(slots=True)
class Request:
    """A request to a cluster, and how its attempts have ended. :meth:`.Connection.call` describes the first fields.

    With a ``numbering``, the request draws its own id. ``lane`` is its part of the data, by default its first argument.
    """

    service: str
    function: str
    args: tuple[Any, ...]
    data: bytes | memoryview = b""
    via: str | None = None
    first: str | None = None
    near: object = None
    numbering: Numbering | None = None
    lane: Hashable = None
    declaration: Declaration = field(init=False)
    request_id: RequestId | None = None
    node: str = ""  # the node of the latest attempt
    late: int = 0  # the number of attempts that have used up their allowance
    may_have_run: bool = False
    has_second_opinion: bool = False  # whether another node was sought after the refusal of a consistency level
    is_outdated: bool = False  # whether a caller of this batch has left, so that it must not be sent anew
    last_error: GoStoreError | None = None
    refusal: str = ""  # the latest reason that a node has given, which a later timeout must not hide
    lacks_chunk: bool = False  # whether that reason concerns only the holders of one chunk
    stall: str = ""  # the report that a user's log has stalled, which no later error must hide

    def __post_init__(self) -> None:
        self.declaration = FUNCTIONS.get(f"{self.service}.{self.function}", UNDECLARED)

    def arguments(self) -> Sequence[Any]:
        """Return the arguments of the next attempt."""
        if self.declaration.kind is not Kind.NUMBERED:
            return self.args
        if self.numbering is None:
            return (*self.args, self.may_have_run)
        client, *numbers = self.request_id = self.request_id or self.numbering.ids.new()
        return (*self.args, [client + self.numbering.suffix, *numbers], self.may_have_run)

    def settle(self) -> None:
        """Give up the request's own id, because no attempt under it is awaited any longer."""
        if self.numbering is not None and self.request_id is not None:
            self.numbering.ids.settle(self.request_id)
            self.request_id = None

    @property
    def is_still_definite(self) -> bool:
        """Whether this is a mutation whose attempts have all failed, certainly without effect."""
        return self.last_error is not None and not self.may_have_run and self.declaration.kind is not Kind.READ

    @property
    def unanswered(self) -> tuple[type[GoStoreError], ...]:
        """The errors that say that a node has not served this request.

        During a rolling upgrade, a node that lacks the function cannot tell what has become of an earlier attempt.
        """
        is_in_doubt = self.may_have_run and self.declaration.kind is Kind.NUMBERED
        return (*UNANSWERED, UnknownFunction) if is_in_doubt else UNANSWERED

    @property
    def tree_s(self) -> float:
        """The time for one attempt at a long part of a directory tree, or 0 for any other request."""
        return self.numbering.tree_s if self.declaration.is_long and self.numbering else 0.0

    def reserve_s(self, timeout_s: float) -> float:
        """Return the least time for a further attempt. With less, even a definite refusal could come too late."""
        return min(SILENT_S, timeout_s / 10) if self.is_still_definite else 0.0

    def note_late(self) -> None:
        """Give the next attempt more time. A mutation of several steps gets much more, as each attempt starts over."""
        self.late += 2 if self.declaration[:2] == (Kind.NUMBERED, HEAVY) else 1

    def leave(self, is_last_resort: bool) -> Leave:
        """Return the findings on which an attempt leaves its node."""
        kind, _, is_long = self.declaration
        if kind is Kind.UNSAFE and not is_long:  # It cannot go on elsewhere, and the node may come back.
            return Leave.PINGED
        changes_data = kind is Kind.NUMBERED or kind is Kind.UNSAFE or self.numbering is not None
        if self.may_have_run or not changes_data:
            # A cut-off node that is the last resort may still reach the shard. Only a tree would wait there too long.
            return IF_GONE if is_last_resort and not self.tree_s else IF_FAILED
        return IF_FAILED if is_long else IF_GONE

    def may_repeat(self, error: GoStoreError) -> bool:
        """Return whether another attempt is safe, and could succeed."""
        is_safe = error.definite or self.declaration.kind is not Kind.UNSAFE
        is_wanted = self.may_have_run or not self.is_outdated  # An attempt in doubt must be resolved.
        return is_safe and is_wanted and retry_hints.IS_FINAL not in error.details

    def record(self, error: GoStoreError) -> None:
        """Record the error of an attempt."""
        self.stall = error.details.get(retry_hints.LOG_STALL, self.stall)
        # The deadline usually ends the last attempt at a long read. That attempt has changed nothing either.
        has_no_effect = error.definite or (self.declaration.kind is Kind.READ and self.declaration.is_long)
        # A node that was not reached says less than one that has refused.
        if not (self.refusal and has_no_effect and isinstance(error, Timeout | Unreachable)):
            self.last_error = error
        if retry_hints.ENDED in error.details:  # No attempt has taken effect, or ever will. The next one gets a new id.
            self.settle()
            self.may_have_run = False
            return
        self.may_have_run = self.may_have_run or not has_no_effect
        if self.node and (isinstance(error, Unavailable) or error.details.get(retry_hints.NO_LEADER)):
            self.refusal = error.message
            self.lacks_chunk = retry_hints.CHUNK_AWAY in error.details

    def final_error(self, silent: Sequence[str], members: int) -> GoStoreError:
        """Return the error to raise once all attempts have failed. Its text begins with the cause.

        It has the class of the last error. It is a ``Timeout`` if only an earlier attempt may have taken effect, and
        usually if the call has waited for its shard at node after node. ``silent``: the ``members`` without answer.
        """
        error = self._summarize_attempts(silent, members)
        return error.with_hint(retry_hints.CHUNK_AWAY) if self.lacks_chunk else error

    def _summarize_attempts(self, silent: Sequence[str], members: int) -> GoStoreError:
        last = self.last_error
        if last is None:
            return Unreachable("no time was left to ask a node" if members else "no member of the cluster is known")
        reasons = [self.refusal or last.message]
        if self.stall not in reasons[0]:
            reasons.insert(0, self.stall)
        if len(silent) == members > 0:
            reasons.insert(0, f"no node is reachable: no answer from {', '.join(silent)}")
        elif 2 * len(silent) >= members > 0:
            reasons.insert(0, f"no majority of the nodes is reachable: no answer from {', '.join(silent)}")
        if not last.definite and last.message not in reasons:
            reasons.append(last.message)
        message = "; ".join(reasons)
        if last.definite and self.may_have_run:
            return after_uncertain_attempt(message)
        if isinstance(last, Unavailable) and not last.definite:
            message += " (the operation may have succeeded)"
        # Whether the node or the client ends the last attempt is chance, which must not decide the class.
        fails_over = self.declaration.kind is not Kind.UNSAFE and self.via is None and members > 1
        has_waited = retry_hints.NO_LEADER in last.details or retry_hints.STALLED in last.details
        code = Timeout.code if fails_over and has_waited and not self.declaration.is_long else last.code
        if code == Timeout.code and last.definite:
            was_refused = len(silent) < members and (self.refusal or isinstance(last, Unavailable))
            return expired_call(message, Unavailable if was_refused else Unreachable, **last.details)
        return error_from_wire([code, message, last.definite, last.details])
