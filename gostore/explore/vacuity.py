"""Decides whether a search without a violation has evaluated its properties on anything that could violate them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from gostore.explore.model.broadcast_monitor import BroadcastMonitor
from gostore.explore.model.clients import REQUESTS_MAX
from gostore.explore.model.global_state import PEEK, Rules
from gostore.explore.model.monitors import AgreementMonitor, DeliveryMonitor, PlannedRequest, RequestMonitor
from gostore.explore.model.transitions import Event
from gostore.explore.search.subsumption_search import is_externally_visible
from gostore.explore.search_config import Setup

NO_EXCEPTION: Final = "no exception"
"""The name of the property that every search checks: no callback of the class raises an exception."""

_PEEK_EVENT: Final = Event("request", PEEK)


def has_no_effect(rules: Rules) -> bool:
    """Return whether messages were delivered, but none changed a node's state or caused any response."""
    arrived = [(state, outcome) for state, event, outcome in rules.nodes.callbacks_run() if event.kind == "message"]
    return bool(arrived) and not any(
        outcome.state != state or outcome.sent or is_externally_visible(outcome) for state, outcome in arrived
    )


class SearchCoverage:
    """Finds the gaps of a model-checking run: properties and requests that its executions never put to the test.

    The methods that look for a gap return a clause that names it, or "".
    """

    def __init__(self, config: Setup, rules: Rules) -> None:
        self._config, self._rules = config, rules
        self._observed, self._monitor = config.observed, rules.clients.judge

    def properties(self) -> tuple[str, ...]:
        """Return the names of the properties that were evaluated."""
        spec = self._config.spec
        check = (spec.check_name,) if spec.check is not None and not self._unused_check() else ()
        invariant = () if self._unanswered_peek() else spec.invariant_names
        return *check, *invariant, NO_EXCEPTION

    def vacuity(self) -> str:
        """Return why a search was vacuous (a property was never evaluated, or the scenario never ran), or ""."""
        spec = self._config.spec
        if (
            gap := self.pruned_start()
            or self._idle()
            or self._unused_check()
            or self._unanswered_peek()
            or self._no_operation()
        ):
            return gap
        if not spec.has_property:
            return "no property was given, so only exceptions were looked for; pass check= or always="
        return ""

    def gap(self, *, crashes: bool) -> str:
        """Return a clause that names the part of a property that a complete search has not evaluated, or "".

        ``crashes`` says whether the search allowed crashes.
        """
        return (
            self._observed.undecided or self._failed_peek() or self._unused_operation() or self._open_agreement(crashes)
        )

    def pruned_start(self) -> str:
        """Return a clause that says so if ``prune`` is true in the initial state, so that no step was taken."""
        rules = self._rules
        is_pruned = rules.has_pruned and rules.is_pruned(rules.first().nodes)
        return "prune is true in the initial state, so no step was taken" if is_pruned else ""

    def unanswered(self) -> str:
        """Return a clause that names a client request that no execution of the search answers, or ""."""
        return self._idle() or next(
            (self._fate(number, ask) for number, ask in self._requests() if number not in self._observed.answered), ""
        )

    def ignored_messages(self) -> str:
        """Return a warning if messages arrived but none changed a node's state or caused a response; otherwise ""."""
        return "no message changes anything" if has_no_effect(self._rules) else ""

    def agreement_scope(self) -> str:
        """Return a clause that says which nodes and executions were checked for a missing delivery.

        For the properties of broadcasts and consensus, it says what was not put to the test. Otherwise it is "".
        """
        if isinstance(self._monitor, BroadcastMonitor):
            return self._monitor.warning()
        if not isinstance(self._monitor, AgreementMonitor):
            return ""
        scope = "only executions without loss and power cuts were checked for a node that misses a value"
        silent = [name for node, name in enumerate(self._config.names) if node not in self._observed.learners]
        return f"nodes that never deliver are exempt ({', '.join(silent)}), and {scope}" if silent else scope

    def _requests(self) -> Iterator[tuple[int, PlannedRequest]]:
        for client, asks in enumerate(self._config.asks):
            yield from enumerate(asks, client * REQUESTS_MAX)

    def _fate(self, number: int, ask: PlannedRequest) -> str:
        """Describe a client request that never completed: either it was refused, or no execution answers it."""
        if number in self._observed.answered:
            return f"every order refuses {ask.client}'s request {ask.kind}"
        return f"no order answers {ask.client}'s request {ask.kind}"

    def _idle(self) -> str:
        steps = (event for state, event, _ in self._rules.nodes.callbacks_run() if state >= 0 and event != _PEEK_EVENT)
        if any(self._config.asks) or self._observed.delivered or any(steps):
            return ""
        return "nothing happens without requests: name some, as in ask={'n1': ['enter', 'leave']}"

    def _no_operation(self) -> str:
        """Return a warning if clients sent requests, but none completed and no node delivered a value; otherwise ""."""
        if self._observed.completed or self._observed.delivered or not any(self._config.asks):
            return ""
        return f"no request completed: {self._fate(*next(self._requests()))}"

    def _unused_check(self) -> str:
        name = self._config.spec.check_name
        if isinstance(self._monitor, DeliveryMonitor) and not self._observed.delivered:
            return f"no node delivers anything, so {name!r} was never evaluated"
        if isinstance(self._monitor, RequestMonitor):
            if self._observed.completed & self._monitor.operations.keys():
                return ""
            cause = self._unused_operation() or "no request is an operation of the model"
            return f"{cause}, so {name!r} was never evaluated"
        return ""

    def _unused_operation(self) -> str:
        """Name a kind of operation that was requested but never completed: writes alone cannot violate a register."""
        if not isinstance(self._monitor, RequestMonitor):
            return ""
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
        cause = self._failed_peek() or f"no node ever answers peek={spec.peek!r} with a value"
        return f"{cause}, so {spec.invariant_name} saw only None"

    def _failed_peek(self) -> str:
        error = self._observed.peek_error
        return f"peek={self._config.peek!r} raises an exception ({error})" if error else ""

    def _open_agreement(self, crashes: bool) -> str:
        """Return why the search could not fully evaluate agreement (all nodes deliver the same values), or "".

        Agreement is judged at the end of a fault-free execution. There is a gap if no such execution ends, or if the
        nodes' deliveries differ in an execution whose end the search has not judged.
        """
        if not isinstance(self._monitor, AgreementMonitor):
            return ""
        if len(self._observed.learners) == 1 < len(names := self._config.names):
            return f"only {names[min(self._observed.learners)]} ever delivers, so no two nodes were compared"
        if silent := self._monitor.unexcused_nodes():
            return (
                f"{silent[0]} delivers in no execution, although other nodes do; if it need not deliver, "
                "use check='consensus' or your own check of deliveries"
            )
        if crashes and (difference := self._monitor.open_difference(())):
            return f"at times {difference}, and whether it catches up is not evaluated after a power cut"
        if difference := self._monitor.open_difference(self._observed.quiescent):
            return f"at times {difference}, and no such execution comes to an end at which agreement can be evaluated"
        if not self._observed.quiescent:
            return (
                "no execution ends without loss and power cuts, so it was not evaluated whether every node delivers; "
                "check='consensus' does not require that"
            )
        return ""
