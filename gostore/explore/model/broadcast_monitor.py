"""Monitors the delivery properties that also depend on requests; :mod:`gostore.check.broadcasts` defines them."""

from __future__ import annotations

import copy
from collections.abc import Collection, Mapping
from typing import Any, Final

from gostore.check.broadcasts import BroadcastRun, Restart, Submission, unchecked_part
from gostore.check.deliveries import CAUSAL_ORDER, FIFO, RELIABLE_CHECKS
from gostore.check.delivery_answers import NO_ORDERED_PAIR
from gostore.check.planned_requests import PlannedRequest
from gostore.explore.model.approximations import Cause
from gostore.explore.model.monitors import DeliveredValue, DeliveryMonitor, Rejection
from gostore.explore.model.observations import Observations
from gostore.protocol.values import unpack

Entry = tuple[str, Any]
"""What a node has done: ("deliver", packed value), ("request", its number), ("replied", its number) or ("crash", 0)."""

Logs = tuple[tuple[Entry, ...], ...]
"""The state of the monitor: the entries of each node. Those whose order does not matter are sorted."""

_CRASH: Final[Entry] = ("crash", 0)


class BroadcastMonitor(DeliveryMonitor):
    """Monitors FIFO order, causal order, reliable broadcast or consensus.

    ``asks`` maps request numbers to requests, and ``kinds`` names those that are no broadcasts.
    """

    reads_submissions = True

    def __init__(
        self,
        check: str,
        asks: Mapping[int, PlannedRequest],
        names: list[str],
        *,
        kinds: Collection[str] | None = None,
        observed: Observations | None = None,
    ) -> None:
        super().__init__(check, names, observed)
        self.name = check
        self.asks = {number: ask for number, ask in asks.items() if ask.args and ask.kind not in (kinds or ())}
        """The requests that are broadcasts or proposals."""
        self.first = ((),) * len(names)  # an empty log for each node
        self.checks_end = self.checks_only_at_end = self.checks_crash_stop = check in RELIABLE_CHECKS
        self.has_invariants = False
        """Whether the search also has invariants, which may check what this monitor cannot."""
        self._stopped: tuple[int, ...] = ()
        """The nodes that have crashed for ever."""
        self._is_ordered = check in (FIFO, CAUSAL_ORDER)
        """Whether the property depends on the order of the entries in a node's log."""
        self._violations: dict[Logs, str] = {}
        """The cached violation of safety in each state, or "" if it has none."""
        self._missing: dict[Logs, str] = {}
        """The cached results of :meth:`at_end`."""

    def asked(self, known: Any, request: int) -> Any:
        """Add a broadcast request to the log of its node."""
        if request not in self.asks:
            return known
        known = self._added(known, self.asks[request].node, ("request", request))
        # The first request can show that an earlier delivery was invented. The next reply or delivery reports that.
        if isinstance(violation := self._checked_logs(known), Rejection):
            self.observed.approximations.add(Cause.UNEVALUATED, f"{violation}, before any request had arrived")
        return known

    def replied(self, known: Any, request: int, ok: bool, data: bytes, waiting: tuple[int, ...]) -> Any:
        """Update the entry of a broadcast request in its node's log, and check the logs."""
        self._record_reply(request, completed=ok)
        if request not in self.asks:
            return known
        node = self.asks[request].node
        pending_entry = ("request", request)

        # A refused request is no broadcast. The reply to an accepted one matters only for the order.
        replacement: list[Entry] = []
        if ok:
            replacement.append(("replied", request) if self._is_ordered else pending_entry)

        log: list[Entry] = []
        for entry in known[node]:
            log += replacement if entry == pending_entry else [entry]
        return self._checked_logs((*known[:node], tuple(log), *known[node + 1 :]))

    def delivered(self, known: Any, node: int, data: bytes) -> Any:
        """Add a delivery to the log of ``node``, and check the logs."""
        self.observed.delivered = True
        return self._checked_logs(self._added(known, node, ("deliver", data)))

    def crashed(self, known: Any, node: int) -> Any:
        """Add a crash to the log of ``node``, if the property depends on crashes."""
        # The checks of order ignore crashes, and a second crash in a row adds nothing.
        if self._is_ordered or known[node][-1:] == (_CRASH,):
            return known
        return self._added(known, node, _CRASH)

    def _added(self, known: Logs, node: int, entry: Entry) -> Logs:
        """Append an entry to a node's log. Unless the order matters, the entries since its last crash are sorted."""
        log = (*known[node], entry)
        if not self._is_ordered:
            # Sorting merges the states that differ only in this order. No entry may move across a crash.
            after_crash = max((index + 1 for index, logged in enumerate(log) if logged == _CRASH), default=0)
            log = (*log[:after_crash], *sorted(log[after_crash:]))
        return (*known[:node], log, *known[node + 1 :])

    def _run(self, known: Logs) -> BroadcastRun:
        """Convert the monitor's state to the form that the checks of broadcasts take."""
        deliveries: list[DeliveredValue] = []
        submissions = []
        restarts = []
        # A request or a restart gets its position among the deliveries: the number of those listed so far.
        for name, log in zip(self._names, known, strict=True):
            for kind, what in log:
                if kind == "deliver":
                    deliveries.append(DeliveredValue(name, unpack(what, self.classes)))
                elif kind == "crash":
                    restarts.append(Restart(name, len(deliveries)))
                else:  # `what` is the number of a request.
                    is_acknowledged = kind == "replied"
                    submissions.append(Submission(name, self.asks[what].args, len(deliveries), is_acknowledged))
        return BroadcastRun(deliveries, submissions, restarts, self.byzantine)

    def _checked_logs(self, known: Logs) -> Logs | Rejection:
        """Return the logs ``known``, or a :class:`Rejection` if they violate the safety part of the property."""
        if known not in self._violations:
            run = self._run(known)
            observed = self.observed
            violation = run.violation(self.name)
            self._violations[known] = violation.text if violation else ""
            if run.deliveries and not violation:
                # Record what the check could not evaluate, and whether it had anything to compare; see `scope`.
                observed.approximations.add(Cause.UNEVALUATED, run.doubt(self.name))
                observed.related |= bool(run.ordered_pairs(self.name) if self._is_ordered else run.submissions)
        text = self._violations[known]
        return Rejection(text) if text else known

    def at_end(self, known: Any, waiting: tuple[int, ...]) -> str:
        """Describe a broadcast value that a correct node has not delivered at the end of an execution, or return ""."""
        if self.checks_end and known not in self._missing:
            # A correct node is one that has never crashed.
            correct = [
                name for node, name in enumerate(self._names) if node not in self._stopped and _CRASH not in known[node]
            ]
            violation = self._run(known).missing(correct, self.name)
            self._missing[known] = violation.text if violation else ""
        return self._missing.get(known, "")

    def after_crash_stop(self, crashed: tuple[int, ...]) -> BroadcastMonitor:
        """Return a copy of this monitor for which the nodes ``crashed`` need not deliver anything."""
        monitor = copy.copy(self)
        monitor._stopped = crashed
        monitor._missing = {}  # These results depend on the stopped nodes, so the copy cannot share them.
        return monitor

    def scope(self) -> str:
        """Return a clause that says which parts of the property the check and the search leave out, or ""."""
        clauses = [unchecked_part(self.name, self.byzantine), self._scope_of_search()]
        return ", and ".join(clause for clause in clauses if clause)

    def _scope_of_search(self) -> str:
        """Return a clause about the part of the property that the explored executions have not tested, or ""."""
        if self.checks_end:
            return "missing deliveries were checked only in executions that lose no message between running nodes"
        if self.observed.related:
            return ""
        if self._is_ordered:
            return NO_ORDERED_PAIR
        fate = "is left to the invariants" if self.has_invariants else "was not checked"
        return f"validity {fate}, as no request proposes a value"
