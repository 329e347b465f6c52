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
import re
import threading
from collections import deque
from collections.abc import Mapping
from typing import Any, Final

from gostore.clusters.protocol_cluster import ProtocolCluster
from gostore.clusters.user_code_cluster import UserCodeCluster
from gostore.common.errors import BadRequest
from gostore.common.events import Event
from gostore.common.plural import plural
from gostore.common.view_arguments import Show
from gostore.faults.link_rules import LinkRule
from gostore.protocol.byzantine import byzantine_nodes
from gostore.protocol.presentation import presentation_of_run
from gostore.protocol.reasons import ReasonLog
from gostore.protocol.request_discovery import find_request_kinds
from gostore.protocol.rounds import ROUND_TIMER
from gostore.protocol.state_outline import Field, Outline, compact_text, outline_of, without_layers
from gostore.protocol.topology import Topology
from gostore.protocol.values import short, unpack
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.control import InFlight, ProtocolControl
from gostore.sim.protocol.invariant_log import InvariantOutcome
from gostore.sim.protocol.quiescence import is_quiet
from gostore.sim.protocol.rerun import Rerun
from gostore.store.client.nodes import ProcessState
from gostore.viz.cluster.view_model import Picture, title_of
from gostore.viz.film.frames import FINISHED, Setting
from gostore.viz.message_fields import join_fields
from gostore.viz.protocol_state.attribute_choice import matches
from gostore.viz.protocol_state.encodings import LAYOUTS, SELECTORS_MAX, Encodings, property_names
from gostore.viz.protocol_state.network_sides import partition_of
from gostore.viz.protocol_state.state_picture import Change, StatePicture
from gostore.viz.protocol_state.step_narrator import Expiry, StepNarrator, is_routine, tell_step
from gostore.viz.protocol_state.time_series import Numbers, numbers_in
from gostore.viz.spacetime.event_selection import PAUSE_S
from gostore.viz.spacetime.labels import state_after
from gostore.viz.status.fault_labels import weight_text
from gostore.viz.status.node_names import labelled_story, labels_in, with_labels
from gostore.viz.status.partitions import running_nodes

OBSERVED_NODES_MAX: Final = 40
"""A larger simulation is polled like real processes, because observing a callback takes time for each node."""
EXPLAINED_NODES_MAX: Final = 200
"""A larger simulation formats its reasons only in films and when the view goes back, because they would slow it."""
OBSERVED_MAX: Final = 1_000
"""The number of callbacks that are observed between two reads. Later changes are merged into the next read."""
SAMPLED_NODES_MAX: Final = 2_000
"""Up to this many nodes, the chart also gets samples between two reads, for example while a cell sleeps."""
SAMPLE_GROWTH: Final = 1.15
"""The callbacks since the last read grow by this factor from one sample to the next, so a long run takes few."""
FLIGHTS_MAX: Final = 120
"""The number of messages in flight that can be opened, the next to arrive first."""
DOTS_MAX: Final = 3_000
"""The number of further messages in flight that are drawn."""
NODES_MAX: Final = 10_000
LINKS_MAX: Final = 100_000
WEIGHTS_MAX: Final = 40
"""Up to this many links are labelled with their ``weight`` or ``cost``."""
TYPES_MAX: Final = 24
FIELDS_CHARACTERS_MAX: Final = 24
SHOWN_FLIGHTS_MAX: Final = 20_000
REAL_STEP_GAP_S: Final = 0.005
"""The events of one callback of a real process are at most this far apart."""
_ROUND_TIMER_TEXT: Final = compact_text(ROUND_TIMER)


class ProtocolWatch:
    """The state of one protocol cluster, as the live view draws it. Raises :class:`BadRequest` if it is too large."""

    def __init__(
        self, cluster: UserCodeCluster, show: Encodings | Show = None, control: ProtocolControl | None = None
    ) -> None:
        if len(cluster.nodes) > NODES_MAX:
            raise BadRequest(f"a picture has at most {NODES_MAX:,} nodes; draw a part of cluster.graph() instead")
        self.cluster = cluster
        self.control = control or (ProtocolControl(cluster) if isinstance(cluster, SimProtocolCluster) else None)
        self._state = StatePicture(show if isinstance(show, Encodings) else Encodings.of(show))
        self._names = set(cluster.nodes)
        self._errors: dict[str, dict[str, str]] = {}
        """For each node, the exceptions of the user's selectors by their names."""
        self._exceptions: dict[str, str] = {}
        """For each node, the latest exception of its callbacks."""
        self._links: tuple[Topology | None, dict[str, Any]] = None, {}
        self._lock = threading.Lock()
        self._observed: deque[tuple[str, tuple[Field, ...], float]] = deque()
        self._samples: deque[tuple[float, Numbers]] = deque()
        self._callbacks_at_read = self._callbacks_at_sample = 0
        self._client_events: deque[Event] = deque(maxlen=OBSERVED_MAX)
        self._changes: deque[Change] = deque(maxlen=OBSERVED_MAX)
        self._types: dict[str, int] = {}
        self._shown_flights: dict[tuple[str, int], None] = {}
        self.flights: list[InFlight] = []
        self._contents: dict[InFlight, str] = {}
        self._field_texts: dict[InFlight, str] = {}
        self._invariants: list[InvariantOutcome] = []
        self._running: list[str] = []
        self._taken: Mapping[str, Outline] = {}
        """The outlines of the last read."""
        self._progress: object = None
        self._time_s = 0.0
        if self.control is None:
            self._narrator = StepNarrator(REAL_STEP_GAP_S, ReasonLog())
        else:
            self._narrator = StepNarrator(PAUSE_S, self.control.reasons)
        self._callbacks: dict[str, int] = {}
        """The number of each simulated node's callbacks at the last read."""
        self._due: dict[str, list[Expiry]] = {}
        """The timers that were pending at the last read."""
        self._is_finished = False
        self.setting = Setting("", "", "")
        """The words around the step in the headline of the latest picture."""
        self._observing = contextlib.ExitStack()
        self._is_protocol = is_protocol = isinstance(cluster, UserCodeCluster)  # see ServiceWatch
        self._programs = programs = cluster.original_programs() if is_protocol else {}
        self._sources = sources = {program.source.source for program in programs.values()}
        classes = cluster.origin.classes() if is_protocol and cluster.origin else []
        self._properties = [name for cls in classes for name in property_names(cls)]
        self._takes_requests = any(hasattr(cls, "on_request") for cls in classes)
        self._kinds = list(dict.fromkeys(kind for source in sorted(sources) for kind in _request_kinds(source)))

    @property
    def _topology(self) -> Topology | None:
        return getattr(self.cluster, "topology", None)

    @property
    def encodings(self) -> Encodings:
        return self._state.encodings

    def encode(self, encodings: Encodings) -> None:
        """Use other encodings from the next snapshot on."""
        with self._lock:
            self._state.encode(encodings)
            self._progress = None
            self._errors.clear()
            self._field_texts = {}
            self._observed.clear()
            self._samples.clear()

    def adopt_style(self, other: ProtocolWatch) -> None:
        """Draw like ``other``, which watches another moment of the same simulation."""
        self._types = dict(other._types)
        self._state.adopt_style(other._state)
        if other.cluster is self.cluster:  # an earlier step has become the present
            self._state.series.forget_after(other._time_s)

    def adopt_choices(self, other: ProtocolWatch) -> None:
        """Draw like ``other``, which keeps its own colours and chart."""
        with other._lock:
            self._types = dict(other._types)
            self._state.copy_style(other._state)

    def adopt_colors(self, types: list[str], attribute: str, colors: Mapping[str, str]) -> None:
        """Give the types of message, and the values of an attribute, the colours that they have in another run."""
        self._types = {label: index for index, label in enumerate(types)}
        self._state.adopt_colors(attribute, colors)

    def adopt_states(self, earlier: ProtocolWatch) -> None:
        """Continue from the nodes' states in ``earlier``, so that their changes are listed."""
        self._state = earlier._state

    def adopt_past(self, other: ProtocolWatch) -> None:
        """Take the chart and the reasons from ``other``, which has followed a repetition of the run."""
        with self._lock:
            self._state.series = other._state.series
            self._narrator.reasons.adopt(other._narrator.reasons)

    def catch_up(self) -> None:
        """Take note of the events so far."""
        with self.control.lock if self.control is not None else contextlib.nullcontext():
            for event in list(self.cluster.events):
                self.add(event)

    def start(self) -> None:
        """Catch up with the events so far, and begin to observe a simulation's callbacks."""
        self.catch_up()
        self._listen_to_reasons()
        if self.control is not None and len(self.cluster.nodes) <= OBSERVED_NODES_MAX:
            self._observing.enter_context(self.control.observed(self._after_callback))
        if self.control is not None and len(self.cluster.nodes) <= SAMPLED_NODES_MAX:
            self._observing.enter_context(self.control.sampled(self._sample, stride=len(self.cluster.nodes)))

    def _listen_to_reasons(self) -> None:
        if self.control is not None and len(self.cluster.nodes) <= EXPLAINED_NODES_MAX:
            self.control.listen_to_reasons()
            self._observing.callback(self.control.ignore_reasons)
        elif self.cluster.backend != "simulation" and isinstance(self.cluster, UserCodeCluster):
            self.cluster.run(self.cluster.feed.add(["reason"]))

    def close(self) -> None:
        self._observing.close()

    def check_encodings(self) -> None:
        """Raise :class:`BadRequest` if a function has failed on all nodes, or a name is no attribute of the class."""
        paths = self._state.paths()
        show = self.encodings.show
        # A declaration may not fit a subclass, whose view opens nevertheless and shows the error.
        given = {key: names for key, names in self.encodings.channels.items() if key not in self.encodings.declared}
        declared = {name for key in self.encodings.declared for name in self.encodings.names(key) or ()}
        for name, error in next(iter(self._errors.values()), {}).items():
            if name not in declared and all(name in errors for errors in self._errors.values()):
                raise BadRequest(error)
        unknown = [(key, name) for key, names in given.items() for name in names if not self._state.knows(name)]
        if show is not None and not callable(show):
            unknown += [("show", name) for name in show if not any(matches(name, path) for path in paths)]
        if not self._running:
            return
        for channel, name in unknown:
            assignment = re.compile(rf"self\.{re.escape(name.partition('.')[0])}\s*[:,=]")
            is_assigned_later = any(map(assignment.search, self._sources))
            if not is_assigned_later or any(path.startswith(f"{name.partition('.')[0]}.") for path in paths):
                layouts = f"; layouts: {', '.join(LAYOUTS)}" if channel == "layout" else ""
                raise BadRequest(
                    f"{channel}: attribute {name!r} does not exist; existing attributes: "
                    f"{', '.join(paths if channel == 'show' else self._attribute_names()) or 'none'}{layouts}. "
                    f"To compute a value, pass a function: {channel}=lambda node: ..."
                )

    def errors(self) -> list[str]:
        """Describe the first exception of each of the user's selectors, and the arrows that cannot be drawn."""
        found: dict[str, str] = {}
        for node, errors in list(self._errors.items()):
            for name, error in errors.items():
                found.setdefault(name, f"{error} (on {node})")
        with self._lock:
            return [*found.values(), *self._state.missing_arrows()]

    def error_notices(self, snapshot: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Return the lines above the stage that report a node's exception and the :meth:`errors`."""
        exceptions = [f"{node['name']}: {node['exception']}" for node in snapshot["nodes"] if "exception" in node]
        return [{"kind": "error", "text": text, "actions": []} for text in (*exceptions[:1], *self.errors())]

    def _attribute_names(self) -> list[str]:
        topology = self._topology
        of_graph = [key for data in topology.data.values() for key in data if isinstance(key, str)] if topology else []
        return list(dict.fromkeys([*self._state.paths(), *self._properties, *of_graph]))

    # in the thread that delivers events or advances the simulation

    def add(self, event: Event) -> None:
        """Note an event for the headline, the types of the messages, and the holders of a lock."""
        if not self._is_protocol or self.encodings.hidden.has_event(event):  # A store's messages are not the user's.
            return
        self._narrator.add(event)
        if event.kind in ("send", "recv"):
            if len(self._types) < TYPES_MAX:
                self._types.setdefault(event.data["function"], len(self._types))
        elif event.kind in ("request", "reply", "node_started", "node_failed"):
            self._client_events.append(event)
        if event.kind == "node_failed":
            line = f", line {event.data['line']}" if event.data["line"] else ""
            self._exceptions[event.node] = f"{event.data['error']} ({event.data['callback']}{line})."

    def was_shown_in_flight(self, event: Event) -> bool:
        """Return whether the view has drawn a received message on its way, so that it needs no animation now."""
        return event.kind == "recv" and (event.data["from"], event.data["message"]) in self._shown_flights

    def _after_callback(self, node: str, app: Any) -> None:
        if self.control is not None and len(self._observed) < OBSERVED_MAX:
            self._observed.append((node, self._fields_of(node, app), self.control.now_s))

    def _sample(self, apps: Mapping[str, Any]) -> None:
        """Queue the numbers of all nodes. The chart would otherwise show them as constant until the next read."""
        if self.control is None or 0 < len(self._observed) < OBSERVED_MAX:
            return
        time_s, callbacks, _ = self.control.progress
        callbacks -= self._callbacks_at_read
        if callbacks >= SAMPLE_GROWTH * self._callbacks_at_sample + len(apps):
            self._callbacks_at_sample = callbacks
            self._samples.append((time_s, numbers_in({node: self._fields_of(node, apps[node]) for node in apps})))

    def _fields_of(self, node: str, app: Any) -> tuple[Field, ...]:
        topology = self._topology
        graph_data = topology.data.get(node, {}) if topology else {}
        class_name = self._class_name_of(node) if self.encodings.declared else ""
        fields, self._errors[node] = self.encodings.read(app, self._names, graph_data, class_name)
        return fields

    def _class_name_of(self, node: str) -> str:
        if node not in self._programs:  # it has joined since
            self._programs = self.cluster.original_programs()
        return self._programs[node].name

    # in the view's threads

    @property
    def is_behind(self) -> bool:
        """Whether a simulation has changed since the last :meth:`read`."""
        return self.control is not None and self.control.progress != self._progress

    def snapshot(self) -> dict[str, Any]:
        """Return the cluster's snapshot, and read the nodes' states at the same moment."""
        snapshot = self._read_snapshot()
        crashed = ProcessState.CRASHED
        nodes = [
            {**node, "exception": self._exceptions[node["name"]]}
            if node["name"] in self._exceptions and self.cluster.process_state(node["name"]) is crashed
            else node
            for node in snapshot["nodes"]
        ]
        rules = [fault.links for fault in self.cluster.faults.active if isinstance(fault.links, LinkRule)]
        return {**snapshot, "nodes": nodes, "partition": partition_of(running_nodes(snapshot), rules, self._topology)}

    def _read_snapshot(self) -> dict[str, Any]:
        if self.control is not None:
            with self.control.lock:
                if self.is_behind or len(self._names) <= OBSERVED_NODES_MAX:
                    self.read()
                return self.control.snapshot()
        snapshot = dict(self.cluster.snapshot_sync())
        reports = dict(self.cluster.reports.statuses)  # a copy, because the client thread may update them meanwhile
        outlines = {name: Outline.from_wire(one["outline"]) for name, one in reports.items() if "outline" in one}
        if self.encodings.needs_objects:
            self._names = set(self.cluster.nodes)
            copies = self.cluster.copied_objects() if snapshot["running"] else {}
            outlines = {
                name: outlines[name]._replace(fields=self._fields_of(name, app))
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
            before = self._appearance()
            self._progress = control.progress
            self._names = set(self.cluster.nodes)
            while self._observed:
                node, fields, time_s = self._observed.popleft()
                self._changes += self._state.observe(node, Outline(fields), time_s)
                self._state.sample(self._running, time_s)
            while self._samples:
                self._state.series.add(*self._samples.popleft())
            self._callbacks_at_read = control.progress[1]
            self._callbacks_at_sample = 0
            self._take_in(self._read_outlines(control), control.now_s)
            self._end_step(control)
            self._read_network(control)
            self._describe_flights(control)
            return before != self._appearance()

    def _read_outlines(self, control: ProtocolControl) -> dict[str, Outline]:
        return control.outlines(self._fields_of)

    def _end_step(self, control: ProtocolControl) -> None:
        earlier = dict(self._callbacks)
        expiries = self._expiries(control)
        callbacks = {node: range(earlier.get(node, 0) + 1, self._callbacks[node] + 1) for node in expiries}
        # A step without events may be one of a hidden layer.
        self._narrator.end_step(expiries, callbacks, tells_silent=not self.encodings.hidden.classes)

    def _read_network(self, control: ProtocolControl) -> None:
        """Read the messages in flight, the verdicts of the invariants, and whether the run has finished."""
        hidden = self.encodings.hidden
        self.flights = [one for one in control.in_flight() if not hidden.has_label(one.label)]
        self._invariants = control.invariants()
        is_continued = isinstance(control, Rerun) and control.has_interventions
        self._is_finished = not (self.flights or is_continued) and self._has_finished(control)

    def _describe_flights(self, control: ProtocolControl) -> None:
        """Format the messages that were not yet in flight at the last read."""
        contents = self._contents
        texts = self._field_texts
        self._contents = {one: contents.get(one) or control.content_of(one) for one in self.flights[:FLIGHTS_MAX]}
        messages = (one for one in self._contents if one.sender)
        self._field_texts = {one: texts[one] if one in texts else self._fields_in(one) for one in messages}

    def _fields_in(self, message: InFlight) -> str:
        """Return the first declared field of a message, which is drawn after its type."""
        fields = self.encodings.fields
        if fields.of_all is None or self.control is None:
            return ""
        texts = fields.texts(message.label, unpack(message.data, self.control.cluster.classes))
        return short(next(iter(join_fields(texts or {})), ""), FIELDS_CHARACTERS_MAX)

    def _appearance(self) -> list[Any]:
        # The headline of a large cluster follows with the next snapshot, because drawing it takes long.
        latest = self._narrator.latest if len(self._names) <= OBSERVED_NODES_MAX else None
        return [self._state.appearance(), self._invariants, len(self._types), latest, self._is_finished]

    def _has_finished(self, control: ProtocolControl) -> bool:
        return self._narrator.has_acted and bool(control.cluster.running_instances()) and is_quiet(control.cluster)

    def _expiries(self, control: ProtocolControl) -> dict[str, Expiry | None]:
        """Return the nodes that have run a callback since the last read, each with its latest timer that was due."""
        expiries = {}
        drivers = control.cluster.drivers()
        for node, counters in control.cluster.interventions.counters.items():
            if counters.callbacks == self._callbacks.get(node, 0):
                continue
            self._callbacks[node] = counters.callbacks
            pending = outline_of(drivers[node], ()).timers if node in drivers else ()
            timers = [timer for timer in pending if timer[0] != _ROUND_TIMER_TEXT]
            overdue = {name for name, left_s in timers if not left_s}
            due = [one for one in self._due.get(node, ()) if one.time_s <= control.now_s + PAUSE_S]
            expiries[node] = max((one for one in due if one.timer not in overdue), default=None)
            self._due[node] = [Expiry(control.now_s + left_s, name) for name, left_s in timers]
        return expiries

    def _take_in(self, outlines: Mapping[str, Outline], time_s: float) -> None:
        while self._client_events:
            event = self._client_events.popleft()
            if (status := state_after([event])) is not None:
                holders = self._state.lock_holders
                (holders.add if status == "inside" else holders.discard)(event.node)
        for node, whole in outlines.items():
            if whole is self._taken.get(node):
                continue
            outline = without_layers(whole, self.encodings.hidden)
            timers = tuple(timer for timer in outline.timers if timer[0] != _ROUND_TIMER_TEXT)
            self._changes += self._state.observe(node, outline._replace(timers=timers), time_s)
        self._state.sample(outlines, time_s)
        self._taken = outlines
        self._running = list(outlines)
        self._time_s = time_s

    def take_changes(self) -> list[Change]:
        """Return the changes of drawn attributes since the last call, oldest first."""
        with self._lock:
            changes = list(self._changes)
            self._changes.clear()
            return changes

    def motion(self, visible_s: float = 0.0) -> dict[str, Any]:
        """Return the pending timers, and the messages in flight whose latency is at least ``visible_s``."""
        with self._lock:
            flights = [flight for flight in self.flights if flight.arrives_s - flight.sent_s >= visible_s]
            if len(self._shown_flights) > SHOWN_FLIGHTS_MAX:
                self._shown_flights = {}
            self._shown_flights.update(dict.fromkeys((message.sender, message.number) for message in flights))
            others = [message for message in flights if message not in self._contents]
            return {
                "time_s": self._time_s,
                "timers": self._state.timers(self._running),
                "flights": [self._flight(one, self._contents[one]) for one in flights if one in self._contents],
                "dots": [[one.sender, one.receiver, one.label, self._progress_of(one)] for one in others[:DOTS_MAX]],
                "undrawn": max(len(others) - DOTS_MAX, 0),
            }

    def _flight(self, message: InFlight, content: str) -> dict[str, Any]:
        return {
            "id": message.id, "from": message.sender, "to": message.receiver, "type": message.label,
            "content": content, "left_s": max(message.arrives_s - self._time_s, 0.0),
            "progress": self._progress_of(message), "fields": self._field_texts.get(message, ""),
            "losable": self.control is not None and self.control.can_lose(message),
        }  # fmt: skip

    def _mark_byzantine_nodes(self, picture: Picture) -> None:
        """Write "Byzantine" into each such node, or beside it if the declaration has given it a role."""
        byzantine = byzantine_nodes(self._programs)
        for node in picture["nodes"]:
            if node["id"] not in byzantine:
                continue
            if node["role"] in ("", self._programs[node["id"]].name):
                node["role"] = "Byzantine"
            else:
                node["labels"] = [["is", "Byzantine"], *node["labels"]]

    def _progress_of(self, message: InFlight) -> float:
        if message.is_held:
            return 0.0
        latency_s = message.arrives_s - message.sent_s
        return round(min((self._time_s - message.sent_s) / latency_s, 1.0), 3) if latency_s > 0 else 1.0

    def links(self) -> dict[str, Any]:
        """Return the graph for the trait ``ring``, which holds what is large and changes rarely."""
        topology = self._topology
        if topology is not None and topology is not self._links[0]:
            edges = [(a, b, False, data) for a, b, data in topology.edges()]
            failed = [
                (a, b) for a, b in topology.failed if topology.is_directed or a < b or (b, a) not in topology.failed
            ]
            edges += [(a, b, True, {}) for a, b in failed]
            if len(edges) > LINKS_MAX:
                raise BadRequest(f"a picture has at most {LINKS_MAX:,} links; draw a part of cluster.graph() instead")
            links = []
            for a, b, has_failed, data in edges:
                weight = weight_text(data) if len(edges) <= WEIGHTS_MAX else ""
                links.append([*((a, b) if topology.is_directed else sorted((a, b))), has_failed, weight])
            self._links = topology, {"topology": {"directed": topology.is_directed, "links": sorted(links)}}
        return self._links[1]

    def _menu(self) -> list[dict[str, Any]]:
        """Return, for each channel, what it shows and what it could show."""
        names = self._attribute_names()
        layout = self.encodings.layout
        menu = {key: {"channel": key, "chosen": self.encodings.names(key), "options": names} for key in SELECTORS_MAX}
        del menu["figure"]  # it takes functions, which a menu cannot offer
        menu["chart"]["options"] = list(dict.fromkeys([*self._state.series.names(), *self._properties]))
        menu["layout"]["options"] = [*LAYOUTS, *names]
        if layout is not None:
            menu["layout"]["chosen"] = [layout if isinstance(layout, str) else "given positions"]
        return list(menu.values())

    def _groups(self) -> list[frozenset[str]]:
        return self.cluster.node_groups() if isinstance(self.cluster, ProtocolCluster) else []

    def decorate(self, picture: Picture, snapshot: Mapping[str, Any]) -> None:
        """Add the nodes' states, the message types and the invariants to a cluster's picture."""
        sent = {row["type"]: row["sent"] for row in snapshot.get("messages", ())}
        with self._lock:
            if not snapshot["running"]:
                self._running = []
                self.flights = []
            self._state.decorate(picture, snapshot["nodes"], self._topology, self._groups())
            if "color" in self.encodings.declared:
                self._mark_byzantine_nodes(picture)
            picture["menu"] = self._menu()
            picture["types"] = [[label, sent.get(label, 0)] for label in list(self._types)]
            picture["invariants"] = self.verdicts()
        self._describe_cluster(picture)
        if snapshot["running"]:
            self._tell_step(picture)
        if labels := labels_in(picture):
            picture["story"] = labelled_story(picture)
            for part in ("subject", "faults"):
                picture[part] = with_labels(picture.get(part, ""), labels)
            for node in picture["nodes"]:
                node["labels"] = [[name, with_labels(text, labels)] for name, text in node["labels"]]

    def verdicts(self) -> list[list[str]]:
        """Return the name, the outcome and the violation of each invariant."""
        return [[one.name, _verdict_of(one), one.text] for one in self._invariants]

    def _tell_step(self, picture: Picture) -> None:
        """Make the latest step the headline. The cluster's condition, such as a node that is down, moves below it."""
        step = self._narrator.latest
        story = picture["story"]
        picture["is_finished"] = self._is_finished
        if step is None or not self._narrator.has_acted:
            return
        with self._lock:
            reason = self._narrator.reason(self.encodings.hidden)
        head, details = tell_step(step, reason)
        outcome = ""
        violated = [name for name, outcome, _ in picture["invariants"] if outcome == "violated"]
        waiting = sum(len(node["requests"]) for node in picture["nodes"])
        if violated:
            outcome = f"{violated[0]} is violated. Last step: "
        elif self._is_finished and waiting:
            outcome = f"Finished with {plural(waiting, 'unanswered request')}. Last step: "
        elif self._is_finished and self._awaits_first_request:
            head = f"The nodes wait for a request{self._request_advice()}"
        elif self._is_finished:
            outcome = FINISHED
        is_healthy = all(node["state"] == "online" for node in picture["nodes"])
        setting = Setting(outcome, "" if is_healthy else f"{story['head']} ", story["more"])
        picture["story"] = setting.story(head, details)
        self.setting = setting
        picture["actor"] = step.node
        picture["reasons"] = [reason] if reason else []
        picture["is_routine"] = not (violated or self._is_finished) and is_routine(step, reason)

    @property
    def _awaits_first_request(self) -> bool:
        """Whether the protocol takes requests, and has neither had one nor sent a message."""
        return self._takes_requests and not self._types and not self.cluster.history

    def _request_advice(self) -> str:
        node = next(iter(self.cluster.nodes))
        requests = presentation_of_run(self.cluster).requests or [(kind,) for kind in self._kinds]
        if not requests:
            return f", as from cluster.ask({node!r}, ...)."
        return f", as from cluster.ask({', '.join(map(repr, (node, *requests[0])))})."

    def _describe_cluster(self, picture: Picture) -> None:
        picture["title"] = title_of(self.cluster.protocol, picture["nodes"])
        picture["request_kinds"] = self._kinds
        if self.cluster.channels == "synchronous":
            picture["facts"].append(f"round {self.cluster.rounds}")


def _verdict_of(outcome: InvariantOutcome) -> str:
    if not outcome.is_evaluated:
        return "inconclusive"
    return "violated" if outcome.text else "holds"


def _request_kinds(source: str) -> list[str]:
    try:
        return find_request_kinds(source)
    except SyntaxError, ValueError:  # an external program has no Python source
        return []
