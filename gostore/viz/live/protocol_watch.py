"""Follows the state of a user's protocol for the live view.

Theory of operation. :meth:`ProtocolWatch.read` takes each node's outline and passes it to a
:class:`~gostore.viz.protocol_state.state_picture.StatePicture`. Real processes are polled, so a state that lasts less
than the polling interval may be missed. A simulation is also observed after each callback, in whichever thread advances
it; those outlines are queued for the next read, so that every change is listed with its time.

Besides the picture, the front end gets *motion*: the pending timers, and the messages in flight. It is small, and is
sent with every update.

Lock order: the simulation's lock, then that of the watch. The client thread takes neither.
"""

from __future__ import annotations

import contextlib
import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from gostore.core.errors import BadRequest
from gostore.core.events import Event
from gostore.protocol.request_discovery import find_request_kinds
from gostore.protocol.state_outline import Field, Outline, fields_in
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.protocol_control import InFlight, ProtocolControl
from gostore.testbed.node_outlines import copied_objects, reported_outlines
from gostore.testbed.protocol_cluster import ProtocolCluster
from gostore.viz.cluster.view_model import Picture
from gostore.viz.protocol_state.attribute_choice import AttributeChooser, matches
from gostore.viz.protocol_state.state_picture import Change, StatePicture
from gostore.viz.spacetime.labels import state_after

Show = Sequence[str] | Callable[[Any], Any] | None
"""The attributes to draw, or a function from a protocol object to a dictionary of values or to a role."""

OBSERVED_NODES_MAX: Final = 40
"""A larger simulation is polled like real processes, because observing a callback takes time for each node."""
OBSERVED_MAX: Final = 1_000
"""The number of callbacks that are observed between two reads. Later changes are merged into the next read."""
FLIGHTS_MAX: Final = 60
TYPES_MAX: Final = 24
SHOWN_FLIGHTS_MAX: Final = 2_000


class ProtocolWatch:
    """The state of one protocol cluster, as the live view draws it. Raises :class:`BadRequest` for a bad ``show``."""

    def __init__(self, cluster: ProtocolCluster, show: Show = None) -> None:
        self.cluster = cluster
        self.control = ProtocolControl(cluster) if isinstance(cluster, SimProtocolCluster) else None
        self._function = show if callable(show) else None
        self._names = _attribute_names(show)
        self._state = StatePicture(AttributeChooser(self._names, show_all=self._function is not None))
        self._lock = threading.Lock()
        self._observed: deque[tuple[str, tuple[Field, ...], float]] = deque()
        self._client_events: deque[Event] = deque(maxlen=OBSERVED_MAX)
        self._changes: deque[Change] = deque(maxlen=OBSERVED_MAX)
        self._types: dict[str, int] = {}
        self._shown_flights: dict[tuple[str, int], None] = {}
        self._flights: list[tuple[InFlight, str]] = []
        self._invariants: list[tuple[str, str, bool]] = []
        self._running: list[str] = []
        self._progress: object = None
        self._time_s = 0.0
        self._show_error = ""
        self._observing = contextlib.ExitStack()
        sources = {program.source.source for program in cluster.original_programs().values()}
        self._kinds = list(dict.fromkeys(kind for source in sorted(sources) for kind in _request_kinds(source)))

    def start(self) -> None:
        """Catch up with the events so far, and begin to observe a simulation's callbacks."""
        with self.control.lock if self.control is not None else contextlib.nullcontext():
            for event in list(self.cluster.events):
                self.add(event)
        if self.control is not None and len(self.cluster.nodes) <= OBSERVED_NODES_MAX:
            self._observing.enter_context(self.control.observed(self._after_callback))

    def close(self) -> None:
        self._observing.close()

    def check_show(self) -> None:
        """Raise :class:`BadRequest` if ``show`` has failed on a node, or names an attribute that no node has."""
        if self._show_error:
            raise BadRequest(self._show_error)
        paths = self._state.paths()
        for name in self._names or ():
            if paths and not any(matches(name, path) for path in paths):
                raise BadRequest(
                    f"show: attribute {name!r} does not exist; existing attributes: {', '.join(paths)}. For a property "
                    f"or an attribute that is created later, pass a function: show=lambda node: {{{name!r}: ...}}"
                )

    # in the thread that delivers events or advances the simulation

    def add(self, event: Event) -> None:
        """Note the type of a message, or an event that takes or releases a lock."""
        if event.kind in ("send", "recv"):
            if len(self._types) < TYPES_MAX:
                self._types.setdefault(event.data["function"], len(self._types))
        elif event.kind in ("request", "reply", "node_started", "node_failed"):
            self._client_events.append(event)

    def was_shown_in_flight(self, event: Event) -> bool:
        """Return whether the view has drawn a received message on its way, so that it needs no animation now."""
        return event.kind == "recv" and (event.data["from"], event.data["message"]) in self._shown_flights

    def _after_callback(self, node: str, app: Any) -> None:
        if self.control is not None and len(self._observed) < OBSERVED_MAX:
            self._observed.append((node, self._fields_of(app), self.control.now_s))

    def _fields_of(self, app: Any) -> tuple[Field, ...]:
        try:
            if self._function is None:
                return fields_in(app, self.cluster.nodes)
            shown = self._function(app)
            return fields_in(dict(shown) if isinstance(shown, Mapping) else {"role": shown}, self.cluster.nodes)
        except Exception as error:  # the user's function or objects may raise anything, which must not end the run
            self._show_error = f"show: {type(error).__name__}: {error}"
            return ()

    # in the view's threads

    @property
    def is_behind(self) -> bool:
        """Whether a simulation has changed since the last :meth:`read`."""
        return self.control is not None and self.control.progress != self._progress

    def snapshot(self) -> dict[str, Any]:
        """Return the cluster's snapshot, and read the nodes' states at the same moment."""
        if self.control is not None:
            with self.control.lock:
                self.read()
                return self.control.snapshot()
        snapshot: dict[str, Any] = self.cluster.snapshot_sync()
        outlines = reported_outlines(self.cluster)
        if self._function is not None:
            self._show_error = ""
            copies = copied_objects(self.cluster) if snapshot["running"] else {}
            outlines = {
                name: outlines[name]._replace(fields=self._fields_of(app))
                for name, app in copies.items()
                if name in outlines
            }
        fresh = [node["name"] for node in snapshot["nodes"] if node["alive"] and not (node["stale"] or node["paused"])]
        with self._lock:
            self._take_in({name: outlines[name] for name in fresh if name in outlines}, snapshot["time_s"])
        return snapshot

    def read(self) -> bool:
        """Read a simulation's current state. Return whether more than its motion has changed."""
        control = self.control
        assert control is not None
        with control.lock, self._lock:
            before = self._state.appearance(), self._invariants, len(self._types)
            self._progress, self._show_error = control.progress, ""
            while self._observed:
                node, fields, time_s = self._observed.popleft()
                self._changes += self._state.observe(node, Outline(fields), time_s)
            self._take_in(control.outlines(self._fields_of), control.now_s)
            self._flights = [(message, control.content_of(message)) for message in control.in_flight()[:FLIGHTS_MAX]]
            self._invariants = control.invariants()
            return before != (self._state.appearance(), self._invariants, len(self._types))

    def _take_in(self, outlines: Mapping[str, Outline], time_s: float) -> None:
        while self._client_events:
            event = self._client_events.popleft()
            if (status := state_after([event])) is not None:
                holders = self._state.lock_holders
                (holders.add if status == "inside" else holders.discard)(event.node)
        for node, outline in outlines.items():
            self._changes += self._state.observe(node, outline, time_s)
        self._running, self._time_s = list(outlines), time_s

    def take_changes(self) -> list[Change]:
        """Return the changes of drawn attributes since the last call, oldest first."""
        with self._lock:
            changes = list(self._changes)
            self._changes.clear()
            return changes

    def motion(self, visible_s: float = 0.0) -> dict[str, Any]:
        """Return the pending timers, and the messages in flight whose latency is at least ``visible_s``."""
        with self._lock:
            flights = [flight for flight in self._flights if flight[0].arrives_s - flight[0].sent_s >= visible_s]
            if len(self._shown_flights) > SHOWN_FLIGHTS_MAX:
                self._shown_flights = {}
            self._shown_flights.update(dict.fromkeys((message.sender, message.number) for message, _ in flights))
            return {
                "time_s": self._time_s,
                "timers": self._state.timers(self._running),
                "flights": [self._flight(message, content) for message, content in flights],
            }

    def _flight(self, message: InFlight, content: str) -> dict[str, Any]:
        latency_s = message.arrives_s - message.sent_s
        return {
            "id": message.id, "from": message.sender, "to": message.receiver, "type": message.label,
            "content": content, "left_s": max(message.arrives_s - self._time_s, 0.0),
            "progress": round(min((self._time_s - message.sent_s) / latency_s, 1.0), 3) if latency_s > 0 else 1.0,
            "losable": self.control is not None and self.control.can_lose(message),
        }  # fmt: skip

    def decorate(self, picture: Picture, snapshot: Mapping[str, Any]) -> None:
        """Add the nodes' states, the message types and the invariants to a cluster's picture."""
        sent = {row["type"]: row["sent"] for row in snapshot.get("messages", ())}
        with self._lock:
            if not snapshot["running"]:
                self._running, self._flights = [], []
            self._state.decorate(picture, snapshot["nodes"])
            picture["types"] = [[label, sent.get(label, 0)] for label in list(self._types)]
            picture["invariants"] = [
                [name, "inconclusive" if not is_evaluated else "violated" if violation else "holds", violation]
                for name, violation, is_evaluated in self._invariants
            ]
        picture["title"] = picture["title"].replace("GoStore", self.cluster.protocol, 1)
        picture["request_kinds"] = self._kinds
        picture["note"] = picture["note"] or self._show_error


def _attribute_names(show: Show) -> list[str] | None:
    if show is None or callable(show):
        return None
    names = [show] if isinstance(show, str) else show
    if not isinstance(names, list | tuple) or not all(isinstance(name, str) for name in names):
        raise BadRequest(f'show must be a list of attribute names, such as ["term"], or a function, got {show!r:.60}')
    return list(names)


def _request_kinds(source: str) -> list[str]:
    try:
        return find_request_kinds(source)
    except (SyntaxError, ValueError):  # an external program has no Python source
        return []
