"""Problems of observing a system: failure detection, snapshots and termination detection."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable
from itertools import pairwise, takewhile
from random import Random
from typing import Any, Final, NamedTuple

from gostore.check.models import show_value
from gostore.check.run_records import Delivery
from gostore.check.run_view import ObservedRequest, RunView
from gostore.check.specification import Specification
from gostore.problems.focused_tests import MARGIN_SHARE, Queried, Settling, broken_promise, seconds_in
from gostore.problems.messaging import Transfer, is_tuple, receipts_in, sends_in, sent_by, shortfall, surplus
from gostore.problems.problem import Picture, goal, safety
from gostore.problems.scenarios import SMALL_WORKLOAD, first_view, time_in
from gostore.problems.witnesses import first, none_among
from gostore.problems.workloads import Service, Workload, by_node, random_sends

RELAY_SHARE: Final = 0.6
RELAY_HOPS: Final = (2, 2, 3)
"""The share of the random tests of termination detection in which one piece of work is passed on, and how often."""


class FailureDetection(Queried, Settling):
    """A node delivers the set of the peers that it suspects, at each change. In the end, these are the crashed ones.

    Result: the suspects of each running node.
    """

    name = "failure detection"
    _judges_silence = True
    sizes = (2, 3, 4, 6)
    is_perfect: bool = False
    """Whether no node may ever suspect one that has not crashed."""
    suspects_after_s: str | None = None
    """The least time for which a node waits for a peer that is down from the start, as a formula. The tests of
    ``settles_within_s`` check it, and allow no suspicion of a running node."""

    def is_about_crashes(self) -> bool:
        return True

    def _suspects(self, view: RunView) -> dict[str, set[str]]:
        return {node: set(map(view.name_of, view.last.get(node, ()))) for node in view.running}

    def _malformed(self, view: RunView) -> str | None:
        for node, suspects in view.last.items():
            is_set = isinstance(suspects, set | frozenset | list | tuple)
            if not is_set or not all(view.is_node(one) and view.name_of(one) != node for one in suspects):
                return f"{node} delivered {show_value(suspects)}, which is not a set of other nodes"
        return None

    @safety
    def suspects_are_peers(self, view: RunView) -> str | None:
        if flaw := self._malformed(view):
            return flaw
        return self._false_suspicion(view, set(view.correct)) if self.is_perfect else None

    @goal
    def completeness(self, view: RunView) -> str | None:
        crashed = [node for node in view.names if node not in view.running and node not in view.byzantine]
        for node, suspects in self._suspects(view).items():
            if missed := first(one for one in crashed if one not in suspects and one in view.neighbours(node)):
                return f"{node} does not suspect {missed}, which has crashed"
        return None

    @goal
    def accuracy(self, view: RunView) -> str | None:
        return self._false_suspicion(view, set(view.running))

    def _timely_flaw(self, view: RunView) -> str | None:
        if flaw := self.accuracy(view):
            return broken_promise(self, "settles_within_s", f"{flaw}, and whose messages arrive in time")
        suspicion = first((node, min(suspects)) for node, suspects in self._suspects(view).items() if suspects)
        if suspicion is None or self.suspects_after_s is None:
            return None
        least_s = seconds_in(view, "suspects_after_s", self.suspects_after_s)
        now_s = time_in(view)
        if now_s >= least_s * (1 - MARGIN_SHARE):
            return None
        flaw = f"{suspicion[0]} suspects {suspicion[1]} after {now_s:.3g} s, and not {least_s:g} s"
        return broken_promise(self, "suspects_after_s", flaw)

    def _false_suspicion(self, view: RunView, running: set[str]) -> str | None:
        wrong = ((node, suspects & running) for node, suspects in self._suspects(view).items())
        return first(f"{node} suspects {min(suspects)}, which is running" for node, suspects in wrong if suspects)

    def result(self, view: RunView) -> dict[Hashable, set[Hashable]]:
        return {view.label(node): set(map(view.label, suspects)) for node, suspects in self._suspects(view).items()}

    def picture(self, view: RunView) -> Picture | None:
        if self._malformed(view):
            return None
        edges = [(node, suspect) for node, suspects in self._suspects(view).items() for suspect in sorted(suspects)]
        caption = "each arrow leads to a suspect" if edges else "no node suspects another"
        return Picture(edges, is_directed=True, caption=caption)


class GlobalSnapshot(NamedTuple):
    """The recorded state of each node, and the values in each channel, by sender and receiver."""

    states: dict[Hashable, Any]
    channels: dict[tuple[Hashable, Hashable], list[Any]]


def _is_part(value: object) -> bool:
    return all(hasattr(value, name) for name in ("number", "state", "channels"))


def _staleness(view: RunView, node: str, position: int) -> str | None:
    """Describe why a node's part is older than its request ``snapshot``, which is at ``position`` in its events."""
    events: list[Any] = view.events[node]
    number = events[position].result
    balance = 0
    balances = set()  # the node's states between the request and the delivery of its part
    receipts = []
    for index, event in enumerate(events):
        if isinstance(event, ObservedRequest):
            balance += sent_by(view, event) is not None
        elif isinstance(event, Delivery) and _is_part(event.value):
            if event.value.number == number:
                break
        elif isinstance(event, Delivery):
            balance -= 1
            if index > position:
                receipts.append((node, event.value))
        if index >= position:
            balances.add(balance)
    else:
        return None
    part = event.value
    if index < position:
        return f"{number}, whose part it had delivered before"
    if view.parameters.get("state") is None and not any(part.state == one for one in balances):
        return f"{number}, in which it has the state {show_value(part.state)} from before the request"
    recorded = ((node, (sender, value)) for sender, values in part.channels.items() for value in values)
    early = first(receipts_in(view, recorded) - receipts_in(view, receipts))
    if early is not None:
        return f"{number}, which has {early} in a channel, although that has not arrived since the request"
    return None


class Snapshot(Service):
    """The request ``snapshot`` returns a number, and makes each node deliver its part of a consistent global state.

    A part has the attributes ``number``, ``state`` and ``channels``, which lists the values in flight from each sender.
    The request ``send(to, value)`` makes ``to`` deliver ``(sender, value)``. Unless the class has a parameter
    ``state``, a node's state is the number of values that it has sent, minus those received. The node that gets the
    request records its part after that, so a snapshot includes all that has happened before its request.
    Result: a list of named tuples ``(states, channels)``.
    """

    name = "snapshot"
    topology = "connected"
    sizes = (3, 4, 6)
    terminates = True

    def _snapshots(self, view: RunView) -> dict[Hashable, dict[str, Any]]:
        """Return the parts of each snapshot, by its number and by node."""
        snapshots: dict[Hashable, dict[str, Any]] = {}
        for node, value in view.deliveries:
            if _is_part(value):
                snapshots.setdefault(value.number, {})[node] = value
        return snapshots

    @safety
    def no_creation_or_duplication(self, view: RunView) -> str | None:
        for node, value in view.deliveries:
            if not _is_part(value) and not is_tuple(value, 2):
                return f"{node} delivered {show_value(value)}, which is neither (sender, value) nor part of a snapshot"
        return surplus(receipts_in(view, view.deliveries), sends_in(view))

    @safety
    def cut_is_consistent(self, view: RunView) -> str | None:
        for number, parts in self._snapshots(view).items():
            channels = ((node, *channel) for node, part in parts.items() for channel in part.channels.items())
            recorded = receipts_in(view, ((node, (sender, one)) for node, sender, values in channels for one in values))
            if invented := first(recorded - sends_in(view)):
                return f"snapshot {number} has {invented} in a channel more often than it was sent"
            if len(parts) < len(view.names) or view.parameters.get("state") is not None:
                continue
            in_flight = sum(part.state for part in parts.values())
            if in_flight != recorded.total():
                return (
                    f"by the states of snapshot {number}, {in_flight} values are in flight, "
                    f"but its channels have {recorded.total()}"
                )
        return None

    @safety
    def snapshot_is_not_stale(self, view: RunView) -> str | None:
        for node, events in view.events.items():
            for position, event in enumerate(events):
                is_start = isinstance(event, ObservedRequest) and event.kind == "snapshot" and event.is_answered
                if is_start and (flaw := _staleness(view, node, position)):
                    return f"snapshot() at {node} returned {flaw}"
        return None

    @goal
    def snapshots_are_completed(self, view: RunView) -> str | None:
        snapshots = self._snapshots(view)
        started = [request.result for request in view.requests if request.kind == "snapshot" and request.is_answered]
        for number in (*started, *snapshots):
            if node := first(node for node in view.running if node not in snapshots.get(number, ())):
                return f"{node} has not delivered its part of snapshot {number}"
        return None

    @goal
    def reliable_delivery(self, view: RunView) -> str | None:
        return shortfall(view, receipts_in(view, view.deliveries), sends_in(view))

    def requests(self, rng: Random, view: RunView, count: int) -> Workload:
        snapshots = [(rng.choice(view.names), "snapshot") for _ in range(1 + count // 6)]
        requests = [*snapshots, *random_sends(rng, view, count - len(snapshots))]
        return by_node(rng.sample(requests, len(requests)))

    def result(self, view: RunView) -> list[GlobalSnapshot]:
        snapshots = []
        for parts in self._snapshots(view).values():
            states = {view.label(node): part.state for node, part in parts.items()}
            channels = (
                (sender, node, part.channels[sender]) for node, part in parts.items() for sender in part.channels
            )
            in_flight = {(view.label(sender), view.label(node)): values for sender, node, values in channels if values}
            snapshots.append(GlobalSnapshot(states, in_flight))
        return snapshots


class _Computation(NamedTuple):
    """The state of the observed computation, and the nodes that have announced its termination."""

    active: list[str]
    sent: Counter[Transfer]
    received: Counter[Transfer]
    announcers: list[str]

    def activity(self) -> str | None:
        """Describe why the computation has not terminated, or return None."""
        if self.active:
            return f"{self.active[0]} is active"
        return first(f"{transfer} is on its way to {transfer.receiver}" for transfer in self.sent - self.received)


def _round_trip(view: RunView, caller: str, callee: str) -> Workload:
    """Return the least computation in which a node may wake up and send after the detection has seen it passive."""
    workload: Workload = {node: ["idle"] for node in view.names}
    workload[caller] = [("send", callee, "v1"), "idle", "idle"]
    workload[callee] = ["idle", ("send", caller, "v2"), "idle"]
    return workload


def _relay(rng: Random, view: RunView, hops: int) -> Workload:
    """Return a computation in which one node has work, which is passed on. In the end, all become passive."""
    # The detection usually ends at the first node, which has rules of its own.
    path = [view.names[0] if rng.random() < 0.5 else rng.choice(view.names)]
    for _ in range(hops):
        senders = [node for node in view.names if path[0] in view.neighbours(node)]
        if senders:
            path.insert(0, rng.choice([node for node in senders if node not in path] or senders))
    passive = [(node, "idle") for node in view.names if node != path[0]]
    requests: list[tuple[str, ...]] = rng.sample(passive, len(passive))
    for hop, (sender, receiver) in enumerate(pairwise(path), 1):
        requests.append((sender, "send", receiver, f"v{hop}"))
    # The last sender stays active longest, when no message in flight shows that the computation goes on.
    others = path[:-2] + path[-1:]
    requests += [(node, "idle") for node in (*rng.sample(others, len(others)), *path[-2:-1])]
    # With a client for each node, a send would mostly come before the work, and be refused.
    return {"alice": requests}


class TerminationDetection(Service):
    """A node announces when all nodes are passive and no message is in flight, and never earlier.

    Nodes begin active. The request ``idle`` makes one passive. At an active node, ``send(to, value)`` makes ``to``
    deliver ``(sender, value)``, which activates it. A passive node sends nothing, and may reply or refuse. The
    values of replies do not matter. Any other delivery is the announcement. Result: whether it was made.
    """

    name = "termination detection"

    def _is_owed(self, view: RunView, request: ObservedRequest) -> bool:
        is_active = True
        for event in takewhile(lambda event: event is not request, view.events[request.node]):
            if isinstance(event, Delivery) and is_tuple(event.value, 2):
                is_active = True
            elif isinstance(event, ObservedRequest) and event.kind == "idle":
                is_active = False
        return is_active and super()._is_owed(view, request)

    def _computation(self, view: RunView) -> _Computation:
        computation = _Computation([], Counter(), receipts_in(view, view.deliveries), [])
        for node, events in view.events.items():
            is_active = True
            for event in events:
                if isinstance(event, Delivery) and is_tuple(event.value, 2):
                    is_active = True
                elif isinstance(event, Delivery):
                    computation.announcers.append(node)
                elif isinstance(event, ObservedRequest) and event.kind == "idle":
                    is_active = False
                elif isinstance(event, ObservedRequest) and is_active and (transfer := sent_by(view, event)):
                    computation.sent[transfer] += 1
            if is_active:
                computation.active.append(node)
        return computation

    @safety
    def termination_is_not_announced_early(self, view: RunView) -> str | None:
        computation = self._computation(view)
        if computation.announcers and (activity := computation.activity()):
            return f"{computation.announcers[0]} has announced termination, but {activity}"
        return surplus(computation.received, computation.sent)

    @goal
    def termination_is_announced(self, view: RunView) -> str | None:
        computation = self._computation(view)
        if not computation.announcers and computation.activity() is None:
            return f"the computation has terminated, but {none_among(view.names)} has announced that"
        return shortfall(view, computation.received, computation.sent)

    def requests(self, rng: Random, view: RunView, count: int) -> Workload:
        first_node = view.names[0]
        peers = [peer for peer in view.neighbours(first_node) if first_node in view.neighbours(peer)]
        if peers and count <= SMALL_WORKLOAD:
            return _round_trip(view, first_node, rng.choice(peers))
        sends = random_sends(rng, view, count // 2 + 1)
        # A node that is idle before a send may be woken up just in time, behind the back of the detection.
        requests = [*sends, *((node, "idle") for node, *_ in sends if rng.random() < 0.5)]
        pauses = [(receiver, "idle") for _, _, receiver, _ in sends]
        return by_node([*rng.sample(requests, len(requests)), *pauses, *((node, "idle") for node in view.names)])

    def adapt(self, rng: Random, spec: Specification) -> Specification:
        requests: list[Any] = [request for planned in (spec.ask or {}).values() for request in planned]
        sends = sum(request[0] == "send" for request in requests)
        if sends <= SMALL_WORKLOAD or rng.random() >= RELAY_SHARE:
            return spec
        # Among many messages, one is nearly always in flight or recent, which hides a wrong detection.
        return spec.replace(ask=_relay(rng, first_view(spec), rng.choice(RELAY_HOPS)))

    def final_requests(self, view: RunView) -> Workload:
        return {node: ["idle"] for node in self._computation(view).active}

    def result(self, view: RunView) -> bool:
        return bool(self._computation(view).announcers)
