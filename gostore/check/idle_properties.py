"""Finds the properties that had nothing to judge: they read only requests or deliveries, and there were none."""

from __future__ import annotations

from collections.abc import Callable

from gostore.check.predicates import describe_result, reads_messages
from gostore.check.run_records import with_records
from gostore.check.run_view import RunView, Scenario
from gostore.check.specification import Specification


def is_idle(function: Callable[..., object], spec: Specification, *, has_requests: bool, has_deliveries: bool) -> bool:
    """Return whether a ``function`` of the view holds on an empty run, and all that it reads there has stayed empty."""
    if (has_requests and has_deliveries) or reads_messages(function):
        return False
    nodes = with_records(dict.fromkeys(spec.names), spec.names, {})
    view = RunView(nodes, Scenario(spec.protocol, tuple(spec.byzantine_nodes), hides_objects=True))
    try:
        if describe_result(function, function(view)) or view.has_read_objects:
            return False
    except Exception:  # The user's function needs the nodes' objects, or something else that only a real run has.
        return False
    read = vars(view)  # A view keeps each part that was read.
    has_events = has_requests or (has_deliveries and "requests" not in read)
    parts = {"lives": has_deliveries, "last": has_deliveries, "events": has_events}
    were_filled = [is_filled for part, is_filled in parts.items() if part in read]
    return bool(were_filled) and not any(were_filled)
