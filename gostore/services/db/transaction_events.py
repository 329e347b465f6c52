"""Publishes a replica's steps of two-phase commit, from which the live view replays a user's transaction."""

from __future__ import annotations

from typing import Any

from gostore.core.events import EVENT_KEYS_MAX, Events
from gostore.core.inventory_pages import is_users_container
from gostore.services.db.state_machine import Outcome, PreparedTransaction, ShardMachine


def publish_step(
    events: Events,
    machine: ShardMachine,
    command: list[Any],
    outcome: Outcome,
    decided: PreparedTransaction | None,
    *,
    leads: bool,
) -> None:
    """Publish the effect of the command that was just applied. ``decided`` is the transaction that it has unlocked."""
    reason = ""
    match command, outcome:
        case ["decide", transaction, _], ["decided", commit, _] if decided is not None:
            phase = "decide" if decided.coordinator == machine.shard else "finish"
            result = "commit" if commit else "abort"
            places = _locked_by(decided)
        case (["begin", *_], ["begun", transaction]) | (["prepare", transaction, *_], ["ok", machine.applied]):
            phase = "prepare"
            result = "locked"
            places = _locked_by(machine.prepared[transaction])
        case ["prepare", transaction, *_], ["conflict", container, key, why, _] if container:
            phase = "prepare"
            result = "refused"
            places = [(container, key)]
            reason = f"{key} {why}"
        case _:  # A duplicate changes nothing, and a refused ``begin`` is an ordinary conflict.
            return
    named = [(container.partition("@")[0], key) for container, key in places]
    named = [(container, key) for container, key in named if is_users_container(container)]
    if named:
        containers, keys = zip(*named, strict=True)
        events.publish(
            "transaction",
            transaction=transaction,
            shard=machine.shard,
            phase=phase,
            outcome=result,
            container=containers[0],
            keys=list(dict.fromkeys(keys))[:EVENT_KEYS_MAX],
            reason=reason,
            index=machine.applied,
            leads=leads,
        )


def _locked_by(prepared: PreparedTransaction) -> list[tuple[str, str]]:
    """Return the (container, key) of each lock, those of writes first. A range is named by its start."""
    reads = (read.to_wire() for read in prepared.reads)
    return [*prepared.values, *((container, key) for _, container, key, *_ in reads)]
