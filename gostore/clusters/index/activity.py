"""Derives the steps of recent transactions, rumours and repairs from events, since they are too short for snapshots."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Collection
from itertools import islice, takewhile
from typing import Any, Final

from gostore.clusters.index.history import History
from gostore.clusters.index.records import Repair, RepairCopy, Transaction, TransactionStep
from gostore.clusters.journal.event_clock import EventClock
from gostore.clusters.journal.rumour import Rumour, find_rumour, is_decision
from gostore.common.errors import NotFound
from gostore.common.events import Event
from gostore.store.api.inventory_pages import is_users_container

_FILE_CHANGES: Final = ("fs_write", "fs_delete", "fs_move")
SERVICE_OF: Final = {
    **dict.fromkeys((*_FILE_CHANGES, "repair_started", "chunk_copied"), "fs"),
    **dict.fromkeys(("commit", "conflict", "transaction"), "db"),
    **dict.fromkeys(("member", "view", "suspect", "refute"), "cls"),
}
"""The kinds of events that count as activity, each with its service."""

EVENTS_MAX: Final = 2000
"""The number of events that are kept of each service."""
ARRIVALS_MAX: Final = 20_000
RESULTS_MAX: Final = 16


class Activity:
    """The recent events of the three services. ``counts`` grow with them, and ``latest`` names the last to act."""

    def __init__(self, *, shared_clock: bool = False) -> None:
        self.counts = {"fs": 0, "db": 0, "cls": 0}
        self.latest: str | None = None
        self.file_change: Event | None = None
        """The latest write, deletion or move of a file."""
        self.has_skew = False
        """Whether a fault has ever skewed a node's clock, so that modification times may be wrong."""
        self.started_ms = 0
        self.origin_s = 0.0
        self.history = History()
        self.shares_clock = shared_clock
        self.is_ordered_by_time = shared_clock
        """Whether :meth:`order_of` reads the shared clock. This never changes, because the history keeps the orders."""
        self._lock = threading.Lock()
        self._writes: deque[Event] = deque(maxlen=EVENTS_MAX)
        self._news: deque[Event] = deque(maxlen=EVENTS_MAX)
        self._changes: deque[Event] = deque(maxlen=EVENTS_MAX)  # A flood of suspicions must not push out a rumour.
        self.doubts: dict[str, Event] = {}
        """The first suspicion of each member's latest suspected incarnation."""
        self._copies: list[Event] = []
        self._arrivals: deque[Event] = deque(maxlen=ARRIVALS_MAX)  # the copies of all repairs
        self._copy_count = 0
        self._repair_epoch = 0
        self._follows_failure = False
        self._epochs: dict[str, int] = {}
        self._results: dict[str, dict[object, Any]] = {}

    @property
    def clock(self) -> EventClock:
        return EventClock(self.started_ms, self.origin_s, self.shares_clock)

    def add(self, event: Event) -> None:
        """Take note of an event of any kind."""
        self.history.add_event(event, self.order_of(event))
        self.has_skew |= event.kind == "fault" and event.data["fault"] == "skew"
        if event.kind == "node_started":  # It ends the node's beliefs.
            with self._lock:
                self._news.append(event)
        service = SERVICE_OF.get(event.kind)
        if service is None or (service == "db" and not is_users_container(event.data["container"])):
            return
        with self._lock:
            self._results.pop(service, None)
            if service == "db":
                self._writes.append(event)
            elif service == "cls":
                self._news.append(event)
            if event.kind in ("member", "view"):
                self._changes.append(event)
            if event.kind == "suspect":
                suspicions = event, self.doubts.get(event.data["member"], event)
                self.doubts[event.data["member"]] = min(
                    suspicions, key=lambda e: (-e.data["incarnation"], self.clock.order(e))
                )
            elif event.kind == "view":
                self._epochs[event.node] = event.data["epoch"]
            elif event.kind == "chunk_copied":
                self._add_copy(event)
            elif event.kind in _FILE_CHANGES:
                self.file_change = event
            if event.data.get("leads", True):  # A follower may only be replaying its log.
                self.counts = {**self.counts, service: self.counts[service] + 1}
                self.latest = service

    def _add_copy(self, event: Event) -> None:
        """Add a copy to the latest repair. The first copy after a change of the membership begins a new repair."""
        epoch = max(self._epochs.get(event.node, 0), self._epochs.get(event.data["source"], 0))
        if epoch > self._repair_epoch:
            self._repair_epoch = epoch
            self._copies = []
            self._copy_count = 0
            decision = next(filter(is_decision, reversed(self._news)), None)
            self._follows_failure = decision is not None and decision.data["state"] == "offline"
        self._arrivals.append(event)
        self._copy_count += 1
        if len(self._copies) < EVENTS_MAX:
            self._copies.append(event)

    def copies_since(self, time_s: float) -> dict[tuple[str, str], int]:
        """Number the copies that were made after a time since the start, by their chunk and their receiving node."""
        clock = self.clock
        with self._lock:
            recent = takewhile(lambda event: clock.seconds(event) > time_s, reversed(self._arrivals))
            ordered = sorted(recent, key=clock.order)
        return {(event.data["chunk"], event.node): number for number, event in enumerate(ordered, 1)}

    def _cached[T](self, service: str, derive: Callable[..., T], *arguments: object) -> T:
        """Return ``derive(*arguments)``, which is kept until the service's next event, as every picture asks for it."""
        results = self._results.setdefault(service, {})
        key = (self.clock, *arguments)
        result: T = results[key] if key in results else derive(*arguments)
        if len(results) < RESULTS_MAX:
            results[key] = result
        return result

    def repair(self) -> Repair | None:
        """Return the copies of the latest repair in order of time, or None if there has been none."""
        return self._cached("fs", self._repair)

    def _repair(self) -> Repair | None:
        with self._lock:
            events = sorted(self._copies, key=self.order_of)
        if not events:
            return None
        clock = self.clock
        copies = tuple(
            RepairCopy(
                clock.between(events[0], e), e.data["chunk"], e.data["source"], e.node, self.order_of(e), e.stamp
            )
            for e in events
        )
        return Repair(self._repair_epoch, clock.seconds(events[0]), self._copy_count, copies, self._follows_failure)

    def decisions(self) -> list[Event]:
        """Return the master's recent decisions on the membership."""
        with self._lock:
            return list(filter(is_decision, self._changes))

    def rumour(self, node: str | None = None) -> Rumour | None:
        """Return the spread of the latest membership change, of this node if given, or None if none was observed."""
        return self._cached("cls", self._rumour, node)

    def _rumour(self, node: str | None) -> Rumour | None:
        with self._lock:
            events = list(self._changes)
        try:
            return find_rumour(events, node, shared_clock=self.shares_clock)
        except NotFound:
            return None

    def beliefs_during(self, rumour: Rumour) -> list[dict[str, str]]:
        """Return, for each arrival of a rumour, what each node then believed about its subject."""
        with self._lock:
            events = [e for e in self._news if e.kind == "node_started" or e.data.get("member") == rumour.member]
        pending = deque(sorted(events, key=self.order_of))
        observers = [*(arrival.node for arrival in rumour.arrivals), *rumour.uninformed]
        beliefs = dict.fromkeys(observers, "unknown")
        informed = {}
        steps = []
        for arrival in rumour.arrivals:
            while pending and self.order_of(pending[0]) <= self.order_of(arrival.event):
                event = pending.popleft()
                if event.kind == "node_started":
                    beliefs[event.node] = "unknown"
                elif event.kind != "member":
                    beliefs[event.node] = "suspect" if event.kind == "suspect" else "online"
                elif event.data["epoch"] < rumour.epoch:
                    beliefs[event.node] = event.data["state"]
            informed[arrival.node] = rumour.state
            steps.append({name: beliefs[name] for name in observers} | informed)
        return steps

    def transactions(
        self, keys: Collection[str] = (), limit: int = 1, container: str | None = None
    ) -> list[Transaction]:
        """Return the user's latest transactions on these keys, newest first."""
        return self._cached("db", self._transactions, frozenset(keys), limit, container)

    def _transactions(self, keys: frozenset[str], limit: int, container: str | None) -> list[Transaction]:
        with self._lock:
            events = sorted(self._writes, key=self.order_of)
        groups: dict[object, list[Event]] = {}
        steps = {(event.node, event.seq): event for event in events if event.kind == "transaction"}
        for event in events:
            if event.kind == "transaction":
                groups.setdefault(event.data["transaction"], []).append(event)
            elif not _repeats(event, steps.get((event.node, event.seq - 1))):
                groups[event.node, event.stamp, event.seq] = [event]
        led = (group for group in reversed(groups.values()) if any(e.data.get("leads", True) for e in group))
        # A validation without a decision has fallen back to two-phase commit, under another ID.
        begun = (group for group in led if any(event.data.get("phase") != "validate" for event in group))
        matching = (group for group in begun if _matches(group, keys, container))
        return [self._transaction(group) for group in islice(matching, limit)]

    def _transaction(self, events: list[Event]) -> Transaction:
        first = events[0]
        entries: dict[tuple[int, str], list[Event]] = {}
        for event in events:
            entries.setdefault((event.data["shard"], event.data.get("phase", "write")), []).append(event)
        steps = tuple(self._step(first, replicas) for replicas in entries.values())
        outcome = next((step.outcome for step in steps if step.phase not in ("prepare", "validate")), "pending")
        keys = {step.shard: step.keys for step in steps}
        name = first.data.get("transaction", "")
        return Transaction(name, self.clock.seconds(first), outcome, keys, first.data["container"], steps)

    def _step(self, first: Event, replicas: list[Event]) -> TransactionStep:
        """Merge the events in which the replicas of a shard report one log entry."""
        event = next((event for event in replicas if event.data.get("leads")), replicas[0])
        data = event.data
        is_conflict = event.kind == "conflict"
        return TransactionStep(
            phase=data.get("phase", "write"),
            shard=data["shard"],
            node=event.node,
            offset_s=self.clock.between(first, event),
            outcome=data.get("outcome", "abort" if is_conflict else "commit"),
            keys=_keys_of(event),
            reason=f"{data['key']} has changed or is locked" if is_conflict else data.get("reason", ""),
            # A replica that restarts applies the entry again, so its first report counts.
            applied={replica.node: self.clock.between(first, replica) for replica in reversed(replicas)},
            order=self.order_of(event),
        )

    def order_of(self, event: Event) -> float:
        """Return a number that orders the events of all nodes."""
        return event.time_s if self.is_ordered_by_time else event.stamp


def _repeats(event: Event, step: Event | None) -> bool:
    """Return whether a leader's ``commit`` or ``conflict`` is of the same log entry as its preceding step."""
    if step is None or step.data["shard"] != event.data["shard"]:
        return False
    if event.kind == "conflict":
        return bool(step.data["reason"])  # Only a refusal has one.
    return bool(step.data["index"] == event.data["index"])


def _matches(events: list[Event], keys: frozenset[str], container: str | None) -> bool:
    """Return whether a transaction has all of these keys, or was refused and has one of them.

    A refusal names only the key that has caused it, and an event names only the container of its first key.
    """
    named: set[str] = set()
    for event in events:
        is_elsewhere = container not in (None, event.data["container"])
        named.update(_keys_of(event)[1:] if is_elsewhere else _keys_of(event))
    is_refused = any(event.kind == "conflict" or event.data.get("outcome") == "refused" for event in events)
    return keys <= named or (is_refused and not keys.isdisjoint(named))


def _keys_of(event: Event) -> tuple[str, ...]:
    return (event.data["key"],) if event.kind == "conflict" else tuple(event.data["keys"])
