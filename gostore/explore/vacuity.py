"""Decides whether a search without a violation has evaluated its properties on anything that could violate them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from gostore.check.planned_requests import REQUESTS_MAX, PlannedRequest
from gostore.explore.model.global_state import PEEK, Rules
from gostore.explore.model.transitions import Event
from gostore.explore.search.subsumption_search import is_externally_visible
from gostore.explore.search_config import Setup

NO_EXCEPTION: Final = "no exception"
"""The name of the property that every search checks: no callback of the class raises an exception."""

PRUNED_START: Final = "prune= is true in the initial state, so the search took no step"

IDLE: Final = "nothing happens without requests: name some, as in ask={'n1': ['enter', 'leave']}"

_PEEK_EVENT: Final = Event("request", PEEK)


def has_no_effect(rules: Rules) -> bool:
    """Return whether messages were delivered, but none changed a node's state or caused any response."""
    arrived = [(state, outcome) for state, event, outcome in rules.nodes.callbacks_run() if event.kind == "message"]
    return bool(arrived) and not any(
        outcome.state != state or outcome.sent or is_externally_visible(outcome) for state, outcome in arrived
    )


class SearchCoverage:
    """Finds the properties and requests that the executions of a search never put to the test.

    The methods that look for such a gap return a clause that names it, or "". ``has_stepped`` says that executions
    outside the model have taken steps.
    """

    def __init__(self, config: Setup, rules: Rules, *, has_stepped: bool = False) -> None:
        self._has_stepped = has_stepped
        self._config = config
        self._rules = rules
        self._observed = config.observed
        self._monitor = rules.clients.monitor

    def properties(self) -> tuple[str, ...]:
        """Return the names of the properties that were evaluated."""
        spec = self._config.spec
        check = (spec.check_name,) if spec.check is not None and not self._unused_check() else ()
        invariants = () if self._unanswered_peek() else spec.invariant_names
        return *check, *invariants, NO_EXCEPTION

    def vacuity(self) -> str:
        """Return why a search was vacuous: a property was never evaluated, or the scenario never ran."""
        gaps = (self._pruned_start, self._idle, self._unused_check, self._unanswered_peek, self._no_operation)
        if gap := next(filter(None, (find() for find in gaps)), ""):
            return gap
        if not self._config.spec.has_property:
            return "no property was given, so the search checked only for exceptions; pass check= or always="
        return ""

    def unanswered(self) -> str:
        """Name a client request that no execution of the search answers."""
        return self._idle() or next(
            (self._fate(number, ask) for number, ask in self._requests() if number not in self._observed.answered), ""
        )

    def warning(self) -> str:
        """Return what a reader of the verdict should know about a complete search without a gap."""
        ignored = "no message has any effect" if has_no_effect(self._rules) else ""
        return self.unanswered() or self._monitor.scope() or ignored

    def _pruned_start(self) -> str:
        rules = self._rules
        return PRUNED_START if rules.has_pruned and rules.prunes(rules.first()) else ""

    def _requests(self) -> Iterator[tuple[int, PlannedRequest]]:
        for client, asks in enumerate(self._config.asks):
            yield from enumerate(asks, client * REQUESTS_MAX)

    def _fate(self, number: int, ask: PlannedRequest) -> str:
        """Describe a client request that never completed: either it was rejected, or no execution answers it."""
        fate = "rejected in every execution" if number in self._observed.answered else "never answered"
        return f"the request `{ask.kind}` of client {ask.client} is {fate}"

    def _idle(self) -> str:
        steps = (
            event
            for state, event, _ in self._rules.nodes.callbacks_run()
            if state >= 0 and event[:2] != _PEEK_EVENT[:2]
        )
        if any(self._config.asks) or self._observed.delivered or self._has_stepped or any(steps):
            return ""
        if self._rules.nodes.topology is not None and self._rules.count == 1:
            return ""  # on the smallest graph, an algorithm is complete after its start
        return IDLE

    def _no_operation(self) -> str:
        """Return a warning if clients sent requests, but none completed and no node delivered a value."""
        if self._observed.completed or self._observed.delivered or not any(self._config.asks):
            return ""
        return f"no request completed: {self._fate(*next(self._requests()))}"

    def _unused_check(self) -> str:
        cause = self._monitor.vacuity()
        return cause and f"{self.unused_operation() or cause}, so {self._config.spec.check_name!r} was never evaluated"

    def unused_operation(self) -> str:
        """Name a kind of operation that was requested but never completed: writes alone cannot violate a register."""
        operations = self._monitor.operations
        used = {operations[number].kind for number in self._observed.completed & operations.keys()}
        for number, ask in self._requests():
            if number in operations and operations[number].kind not in used:
                return self._fate(number, ask)
        return ""

    def _unanswered_peek(self) -> str:
        spec = self._config.spec
        if spec.peek is None or spec.always is None or self._observed.peek_answered:
            return ""
        cause = self._observed.peek_error or f"no node ever answers peek={spec.peek!r} with a value"
        return f"{cause}, so {spec.invariant_name} saw only None as the nodes' values"
