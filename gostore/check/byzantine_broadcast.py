"""The property ``byzantine-broadcast``: Bracha's reliable broadcast, with one instance for each sender.

A node delivers pairs of a sender and a value. A Byzantine sender needs no request, and may give different values to
different nodes. Both functions receive the deliveries of the correct nodes only.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Any

from gostore.check.deliveries import Delivery, DeliveryViolation
from gostore.check.models import freeze, show_value

if TYPE_CHECKING:
    from gostore.check.broadcasts import BroadcastRun


def safety_violation(run: BroadcastRun) -> DeliveryViolation | None:
    """Return the first violation of the rules "format", "no duplication", "integrity" and "consistency", or None."""
    broadcast = {(sent.node, freeze(sent.args[-1])) for sent in run.submissions}
    own: dict[tuple[tuple[str, int], str], Delivery] = {}
    first: dict[str, Delivery] = {}
    for delivery, incarnation in zip(run.deliveries, run.incarnations(), strict=True):
        node = delivery.node
        match delivery.value:
            case [str(sender), value]:
                shown = show_value(value)
            case other:
                return _violation("format", f"{node} delivered {show_value(other)}, not [sender, value]", delivery)
        if (earlier := own.setdefault((incarnation, sender), delivery)) is not delivery:
            text = f"{node} delivered a second value from {sender}, {shown}"
            return _violation("no duplication", text, delivery, earlier)
        if sender not in run.byzantine and (sender, freeze(value)) not in broadcast:
            text = f"{node} delivered {shown} from {sender}, which has not broadcast that"
            return _violation("integrity", text, delivery, *_requests(run, sender))
        if freeze((earlier := first.setdefault(sender, delivery)).value[1]) != freeze(value):
            text = (
                f"{earlier.node} delivered {show_value(earlier.value[1])} from {sender}, but {node} delivered {shown}"
            )
            return _violation("consistency", text, delivery, earlier)
    return None


def missing_delivery(run: BroadcastRun, correct: Collection[str]) -> DeliveryViolation | None:
    """Return a violation of "totality" or "validity" in a finished run without a safety violation, or None."""
    receivers: dict[str, dict[str, Delivery]] = {}
    for delivery in run.deliveries:
        if delivery.node in correct:
            receivers.setdefault(delivery.value[0], {})[delivery.node] = delivery
    for sender, delivered in receivers.items():
        if lacking := [node for node in correct if node not in delivered]:
            first = next(iter(delivered.values()))
            text = f"{first.node} delivered a value from {sender}, but {', '.join(lacking)} did not"
            return _violation("totality", text, first, *_requests(run, sender))
    for sent in run.submissions:
        if sent.node in correct and sent.has_arrived and sent.node not in receivers:
            text = f"{sent.node} broadcast {show_value(sent.args[-1])}, but no correct node delivered it"
            return _violation("validity", text, None, *_requests(run, sent.node))
    return None


def _requests(run: BroadcastRun, sender: str) -> list[Any]:
    return [sent.operation for sent in run.submissions if sent.node == sender and sent.operation is not None]


def _violation(rule: str, text: str, last: Delivery | None, *earlier: Any) -> DeliveryViolation:
    return DeliveryViolation(
        f"{rule} is violated: {text}",
        None if last is None else last.time_s,
        earlier if last is None else (*earlier, last),
        repairable=rule in ("totality", "validity"),
        rule=rule,
    )
