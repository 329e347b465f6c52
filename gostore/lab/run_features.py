"""Finds the faults and situations of a failed run, which a :class:`~gostore.lab.hints.Hint` may presuppose.

They are read from the run's events, which its diagram shows too, and never from the faults that a check has asked for:
a network that may duplicate messages has not always done so before the failure.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from gostore.check.history import Operation
    from gostore.clusters.journal.causality import Causality
    from gostore.common.events import Event
    from gostore.sim.search.store_result import StoreSearchResult


class Feature(StrEnum):
    """Something that has happened in a run. :class:`~gostore.lab.hints.Hint` describes the values."""

    NO_FAULT = "no fault"
    CRASH = "crash"
    RESTART = "restart"
    NODE_DOWN = "node down"
    PAUSE = "pause"
    PARTITION = "partition"
    LOSS = "loss"
    DUPLICATE = "duplicate"
    REPEATED_MESSAGE = "repeated message"
    LATE_MESSAGE = "late message"
    OVERLAPPING_REQUESTS = "overlapping requests"
    CONCURRENT_REQUESTS = "concurrent requests"
    EQUAL_REQUESTS = "equal requests"
    UNCERTAIN_CALL = "uncertain call"
    FAILED_CALL = "failed call"
    SLOW_CALL = "slow call"
    LATE_WRITE = "late write"
    LOST_DISK = "lost disk"


FAULTS: Final = frozenset({Feature.CRASH, Feature.PAUSE, Feature.PARTITION, Feature.LOSS, Feature.DUPLICATE})
"""The features that a run with "no fault" lacks. Messages may overtake each other on a healthy network too."""

LATE_S: Final = 0.01
LATE_FACTOR: Final = 4
"""A message is late if it takes :data:`LATE_S` or more, and this many times as long as the run's fastest message."""

_INJECTED: Final = {
    **dict.fromkeys(("kill", "stop", "power_cut", "lose_disk"), Feature.CRASH),
    **dict.fromkeys(("partition", "isolate", "fail_link"), Feature.PARTITION),
    "pause": Feature.PAUSE,
}
"""The feature that each kind of injected fault gives a run."""

_ON_STORE: Final = {"lose_disk": Feature.LOST_DISK, "loss": Feature.LOSS, "duplicate": Feature.DUPLICATE}
"""The further features that injected faults give a run on the store, whose messages are not recorded."""

_RECEIVER_IS_DOWN: Final = ("down", "no such port")
"""The reasons for dropping a message that are a part of a crash, and no loss in the network."""


def find_features(cluster: Any, until_s: float = math.inf) -> frozenset[Feature]:
    """Return the features of a simulated protocol's run up to the time ``until_s``."""
    causality = cluster.events.causality()
    events = sorted((event for event in causality.events if event.time_s <= until_s), key=lambda event: event.time_s)
    requests = [request for request in cluster.history if request.invoked_s <= until_s]
    found = {*_node_features(events), *_message_features(events, causality), *_request_features(requests)}
    return frozenset(found if found & FAULTS else found | {Feature.NO_FAULT})


def find_store_features(found: StoreSearchResult) -> frozenset[Feature]:
    """Return the features of a run on the store, which its story shows."""
    from gostore.sim.search import call_faults  # Other labs need none of the store's code.
    from gostore.sim.search.call_log import Call

    at_calls = {
        call_faults.REFUSAL: [Feature.FAILED_CALL],
        call_faults.SLOW: [Feature.SLOW_CALL],
        call_faults.TIMEOUT: [Feature.FAILED_CALL, Feature.UNCERTAIN_CALL],
        call_faults.LATE: [Feature.FAILED_CALL, Feature.UNCERTAIN_CALL, Feature.LATE_WRITE],
        call_faults.CRASH: [Feature.CRASH, Feature.UNCERTAIN_CALL],
    }
    events = sorted(found.cluster.events, key=lambda event: event.time_s)
    features = {*_node_features(events)}
    faults = [event.data["fault"] for event in events if event.kind == "fault" and event.data["arguments"]]
    features |= {_ON_STORE[fault] for fault in faults if fault in _ON_STORE}
    calls = [row for row in found.story if isinstance(row, Call)]
    faults += [call.fault_word for call in calls if call.fault_word]
    features |= {feature for fault in faults for feature in at_calls.get(fault, ())}
    if any(call.is_unanswered for call in calls):
        features.add(Feature.FAILED_CALL)
    if any(call.is_uncertain for call in calls):
        features.add(Feature.UNCERTAIN_CALL)
    return frozenset(features if found.schedule or faults else features | {Feature.NO_FAULT})


def _node_features(events: Sequence[Event]) -> Iterator[Feature]:
    down = set()
    for event in events:
        if event.kind == "fault" and (feature := _INJECTED.get(event.data["fault"])):
            yield feature
            if feature is Feature.CRASH:
                down.add(event.data["arguments"].get("node"))
        elif event.kind == "node_started" and event.data["incarnation"] > 1:
            yield from (Feature.CRASH, Feature.RESTART)
            down.discard(event.node)
    if down:
        yield Feature.NODE_DOWN


def _message_features(events: Sequence[Event], causality: Causality) -> Iterator[Feature]:
    in_flight = {id(event): event for event in events if event.kind == "send" and event.data["to"] != event.node}
    sends = dict(in_flight)
    order = {key: position for position, key in enumerate(sends)}
    arrived: set[int] = set()
    contents: set[tuple[str, str, bytes]] = set()
    newest: dict[tuple[str, str], int] = {}  # the position of the newest message that has arrived on each link
    transits_s = []
    for event in events:
        if event.kind not in ("recv", "drop") or (send := sends.get(id(causality.cause(event)))) is None:
            continue
        in_flight.pop(id(send), None)
        if event.kind == "drop":
            if event.data["reason"] not in _RECEIVER_IS_DOWN:
                yield Feature.LOSS
            continue
        link = send.node, event.node
        content = (*link, send.data.get("content", b""))
        if id(send) in arrived:
            yield from (Feature.DUPLICATE, Feature.REPEATED_MESSAGE)
        elif content in contents and send.data.get("content"):
            yield Feature.REPEATED_MESSAGE
        if order[id(send)] < newest.get(link, -1):
            yield Feature.LATE_MESSAGE
        arrived.add(id(send))
        contents.add(content)
        newest[link] = max(order[id(send)], newest.get(link, -1))
        transits_s.append(event.time_s - send.time_s)
    waits_s = [events[-1].time_s - send.time_s for send in in_flight.values()]
    if max([*transits_s, *waits_s], default=0.0) >= max(LATE_S, LATE_FACTOR * min(transits_s, default=0.0)):
        yield Feature.LATE_MESSAGE


def _request_features(requests: Sequence[Operation]) -> Iterator[Feature]:
    if _overlap(requests):
        yield Feature.CONCURRENT_REQUESTS
    nodes = dict.fromkeys(request.argument["node"] for request in requests)
    if any(_overlap([request for request in requests if request.argument["node"] == node]) for node in nodes):
        yield Feature.OVERLAPPING_REQUESTS
    values = [(request.kind, repr(request.argument["args"])) for request in requests if request.argument["args"]]
    if len(set(values)) < len(values):
        yield Feature.EQUAL_REQUESTS


def _overlap(requests: Sequence[Operation]) -> bool:
    """Return whether one of these requests, which are in the order of their start, began before another had ended."""
    pairs = pairwise(requests)
    return any(one.returned_s is None or (other.invoked_s or 0.0) <= one.returned_s for one, other in pairs)
