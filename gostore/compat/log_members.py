"""What the subclasses and readers of the replicated logs rely on, from before batches and from before ``Admission``."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from operator import attrgetter
from typing import Any, Final

# fmt: off
BATCH_RULES: Final = frozenset({
    # all logs
    "answer", "attempt", "broadcast", "commit", "execute_backlog", "is_duplicate", "is_query", "key_of", "on_command",
    "on_message", "query", "refusal_of", "report", "result_of", "route", "seal", "send_result",
    # logs with a leader
    "append", "commit_up_to", "entries_after", "pass_to_leader", "propose", "take", "truncate",
    "on_append_entries", "replicate", "replicate_to",
    "accept", "fill_window", "is_chosen", "learn", "learn_from_votes", "on_chosen", "on_promise", "recovered_command",
    "request_votes", "send_chosen",
    "handle", "log_in_order", "on_new_state", "on_prepare", "replace_suffix", "forward", "on_forward",
    # chains
    "on_transfer", "resend", "send_in_chain", "server_of", "store",
    # logs with signatures
    "adopt", "announce", "digest_of", "history_after", "is_command", "is_history_entry", "is_well_formed",
    "oldest_waiting", "on_history",
    "advance", "assign", "certificate_of", "choose", "decide", "is_assignment", "is_committed", "is_log_entry",
    "is_prepared", "on_commit", "on_overdue", "on_pre_prepare", "on_results", "slot_of", "start_view",
    # blockchains
    "add", "chain_to", "finalize", "has_valid_commands", "hash_of", "is_better", "newest_block", "next_block",
    "on_block", "publish",
    "finalizes_parent", "has_header", "is_block", "may_vote", "notarize", "on_echo", "tally",
    "create_leaf", "is_safe", "is_three_chain", "on_proposal", "parent_of", "update",
    # EPaxos
    "abort", "add_vertex", "choose_path", "choose_value", "dependencies", "finish_validation", "footprint", "keep",
    "on_accept", "on_ballot_request", "on_commits", "on_pre_accept", "on_reply", "on_validate", "on_validate_ok",
    "proposal_in", "record", "repeat_request", "resume_or_abort", "rivals_of", "rules_out_fast_path", "send",
    "send_request", "start_round", "start_validation",
})
"""The methods through which a batch passes. A user's override of one of them may expect single commands."""

_MADE_PRIVATE: Final = frozenset({
    "admit", "calm_periods", "complete_future", "finish", "free_place", "has_room", "heard_followers", "is_in_burst",
    "late_elections", "next_batch", "note_burst", "pack", "propose_waiting", "refusal_of_batch", "release",
    "send_waiting", "silent_beats", "under_way", "watch_burst", "window_size",
})
# fmt: on

IN_ADMISSION: Final = {
    "attempts": "attempts",
    "batch_ids": "batch_ids",
    "batches": "batches",
    "beat_due_at": "beat_due_at",
    "busy_beats": "busy_beats",
    "is_beat_late": "is_in_burst",
    "is_unpacking": "is_unpacking",
    "replicating": "leader.flights",
    "show_life_at": "sign_at",
    "show_life_period_s": "sign_period_s",
    "unanswered": "unanswered",
    "unproposed": "leader.waiting",
    "unsent": "origin.waiting",
}


class ViewChangeSender:
    """Stands for ``PBFT.reliable``, the layer that carried the ViewChange messages before they were signed."""

    def __init__(self, replica: Any) -> None:
        self._replica = replica

    def broadcast(self, change: Any) -> None:
        """Send a ViewChange to all replicas. An unsigned one gets the certificates of the assignments that it lists."""
        replica = self._replica
        if not change.signature:
            numbers = sorted({each.number for each in change.prepared} & replica.certificates.keys())
            prepared = tuple(replica.certificates[number] for number in numbers)
            signature = replica.sign("change", change.view, replica.stable, prepared)
            change = replace(replica.view_change(change.view), prepared=prepared, signature=signature)
        replica.missing.clear()
        replica.announce(change)


def moved_member(log: object, name: str) -> Any:
    """Return the member of a log that a release had under a public name. Raises ``AttributeError`` for other names."""
    if name in _MADE_PRIVATE:
        return getattr(log, f"_{name}")
    if name in IN_ADMISSION:
        member = attrgetter(f"_admission.{IN_ADMISSION[name]}")(log)
        return set(member) if name == "replicating" else member
    if name == "reliable" and hasattr(log, "signed_changes"):
        return ViewChangeSender(log)
    return object.__getattribute__(log, name)  # This repeats the original error, which may be that of a property.


def moved_attributes(holder: object) -> dict[str, Any]:
    """Return the data that a log once had in public attributes, or nothing if ``holder`` is not a log."""
    values = {}
    if hasattr(type(holder), "_ADAPTIVE_WINDOW"):
        for name in sorted({*_MADE_PRIVATE, *IN_ADMISSION}):
            with suppress(AttributeError):  # Some exist only in the logs with a leader.
                values[name] = getattr(holder, name)
    return {name: value for name, value in values.items() if not callable(value)}


def single_command_rule(log: type) -> str:
    """Return an override through which batches would pass, although its class lacks ``handles_batches``, or ""."""
    declaring = [cls for cls in log.__mro__ if vars(cls).get("handles_batches")]
    rules = BATCH_RULES & {"propose", "on_command"}.union(*map(vars, declaring))
    undeclared = [cls for cls in log.__mro__ if cls not in declaring]
    return next((f"{cls.__name__}.{name}" for cls in undeclared for name in vars(cls) if name in rules), "")


def warn_of_single_commands(log: Any, override: str) -> None:
    """Warn that an override has turned batching off, unless its class asks for that."""
    if log.handles_batches:
        text = (
            f"Commands wait, and batching is off, because {override} may expect single commands. "
            "Set handles_batches = True in its class if it accepts batches, and otherwise handles_batches = False."
        )
        log.me.notify(text, topic="batching is off")


def warn_of_further_answers(log: Any) -> None:
    """Warn that an override of ``answer`` gets a result for which no client waits, unless its class asks for that."""
    owner = next(cls for cls in type(log).__mro__ if "answer" in vars(cls))
    if log.handles_batches and "handles_batches" not in vars(owner):
        log.me.notify(
            f"{owner.__name__}.answer also gets the results for the clients of other nodes. Set handles_batches = True "
            "in its class to get only those of this node, or handles_batches = False to keep all."
        )


def takes_arguments(method: Callable[..., object], count: int) -> bool:
    """Return whether a method, which may be an override from before its last parameter, takes so many arguments."""
    try:
        inspect.signature(method).bind(*range(count))
    except TypeError:
        return False
    return True
