"""The view of a graph that follows a cluster: ``cluster.view("ring")``, or ``cluster.view(function)``.

Theory of operation. The live view's controller (:mod:`gostore.viz.live.controller`) chooses the moments, and supplies
the clock, the status and the film. At each moment, this view calls its function, and marks what has changed
(:mod:`gostore.viz.cluster.graph_changes`). The time bar shows stored pictures, so the function is never called for the
past. It is called outside the poll of real processes, so that a slow one delays no other view.
"""

from __future__ import annotations

import inspect
import math
import threading
import time
import traceback
from collections.abc import Callable, Hashable, Mapping
from contextlib import AbstractContextManager, nullcontext, suppress
from operator import methodcaller
from typing import Any, Final, NoReturn, cast

import networkx as nx
import traitlets

from gostore.core.errors import BadRequest, GoStoreError, NotSupported, TooLarge
from gostore.core.events import CALLBACK_TRIGGERS, Event
from gostore.core.plural import plural
from gostore.core.view_arguments import UPDATE_S
from gostore.sim.clusters.base import SimulatedCluster
from gostore.sim.protocol.outside_reader import OutsideReader
from gostore.system.browser import IN_TAB
from gostore.testbed import Testbed
from gostore.testbed.index import cluster_index
from gostore.testbed.view_access import has_stopped
from gostore.trace.rumour import Rumour
from gostore.viz.cluster import recent_events
from gostore.viz.cluster.graph_annotations import annotate_store_graph
from gostore.viz.cluster.graph_changes import GraphChanges
from gostore.viz.cluster.graph_emphasis import add_keys, fold_shards, thin_out_beliefs
from gostore.viz.cluster.headline import story_of
from gostore.viz.cluster.stable_places import Place, can_extend, find_room
from gostore.viz.cluster.state import LOOKS, DisplayState, moment_of
from gostore.viz.cluster.store_graphs import KINDS, LIVE_READER, LiveReader
from gostore.viz.cluster.view_model import Picture, check_layout, fits_circle, given_position, graph_picture
from gostore.viz.film.playback import Shot
from gostore.viz.live.controller import SIGHT_S, SNAPSHOT_REST_S, LiveViewController, checked_interval_s
from gostore.viz.live.key_markers import Mark, file_mark, key_mark, shown_mark
from gostore.viz.live.periodic import pump_of_view
from gostore.viz.live.simulated_moments import SimulatedMoments
from gostore.viz.live.walkthrough import Walkthrough
from gostore.viz.live.widget import NOT_LIVE, GraphView, _graph_ring, _with_python_nulls
from gostore.viz.store_table.table import Selection

POLL_S: Final = 1.0
REST_FACTOR: Final = 4
"""After an update, the view rests for this multiple of its CPU time, or of the time for which a simulation waited."""
REST_OWED_S_MAX: Final = 10.0
"""The moments of a simulation come in bursts, so they may put off this much rest. Further moments are left out."""
STILL_S: Final = 5.0
"""The least time between two updates of the saved picture, unless a cell ends."""
LONG_CELL_S: Final = 3.0
VERTICES_MAX: Final = 5_000
ABSENT_MAX: Final = 16
"""The vertices whose places stay reserved after they have disappeared, as a killed node may."""

_cpu_time: Final = time.monotonic if IN_TAB else time.thread_time


class LiveGraphView(GraphView, LiveViewController):
    """Calls a function of the cluster at each moment of the controller while a page shows it, and draws its graph."""

    walkthrough = traitlets.Dict().tag(sync=True)
    _shows_values = False
    _is_shown_as_seen = True
    _is_stretched = False
    _has_undrawn_fault = False
    _moment: DisplayState | None = None
    _read_at: object = None
    """The progress of a simulation at the latest update."""
    _rested_s = -math.inf
    _footnote = NOT_LIVE
    _news: Rumour | None = None
    _played: Rumour | None = None
    """The latest rumour that the view has begun to play by itself."""

    def __init__(self, cluster: Any, graph: Any, *, layout: Any, dock: bool, update_s: float | None) -> None:
        self._function = _function_of(cluster, graph)
        self._kind = graph if isinstance(graph, str) else ""
        layout = "auto" if layout is None else layout
        try:
            check_layout(layout)
        except ValueError as error:
            raise BadRequest(f"{error}; or set the vertices' pos") from None
        self._poll_s = checked_interval_s(POLL_S if update_s is None else update_s)
        self._reader = LiveReader(cluster)
        self._changes = GraphChanges(self._kind)
        self._places: dict[Hashable, Place] = {}
        self._problem: Picture = {}
        self._marks: list[Mark] = []
        self._is_simulated = isinstance(cluster, SimulatedCluster)
        # With the simulation's own lock, there are no two locks that threads could take in different orders.
        self._updating = OutsideReader(cluster).lock if self._is_simulated else threading.RLock()
        self._source = cluster
        super().__init__(nx.Graph(), layout=layout, dock=dock)

    def _begin(self) -> None:
        self._prepare(self._source, UPDATE_S)
        self._snapshots = pump_of_view(
            self._refresh, interval_s=self._poll_s, rest_s=min(self._poll_s, SNAPSHOT_REST_S), name="gostore-view-graph"
        )
        self._start()

    def __repr__(self) -> str:
        return "<GraphView of a cluster>"

    def _shot(self) -> Shot:
        self._resume()
        return super()._shot()

    def _look_last(self) -> None:
        if self._read_at != self._progress():
            super()._look_last()

    def refresh(self) -> None:
        self._resume()
        self._draw_snapshot()

    def dock(self) -> None:
        self._visibility.clear()  # The page cannot report that it shows the view before the cell has ended.
        self._on_visibility_change()
        super().dock()

    def close(self) -> None:
        LiveViewController.close(self)
        super().close()

    @property
    def seen(self) -> bool:
        """Whether a page may show the view. One that was out of sight may have been scrolled to during a long cell."""
        return self._is_in_sight() or (self._cells.executing and time.monotonic() > self._cell_s + LONG_CELL_S)

    def _is_in_sight(self) -> bool:
        reports = [seen for seen, _ in list(self._visibility.values())]
        return (any(reports) or not reports) and super().seen

    # -- the moments

    def _open_source(self, source: Any, arguments: Mapping[str, Any]) -> None:
        self._index = self._store = cluster_index(source) if isinstance(source, Testbed) else None
        self._snapshot = self._take_snapshot()
        self._create_parts()

    def _begin_film(self, snapshot: dict[str, Any]) -> None:
        """Begin without a past, because the function cannot be called for it."""

    def _listen(self) -> Callable[[], None]:
        cluster: Any = self._source
        return cast(
            "Callable[[], None]", cluster.events.subscribe(self._on_event, {*recent_events.KINDS, "chunk_copied"})
        )

    def _on_event(self, event: Event) -> None:
        self._has_undrawn_fault |= event.kind in ("fault", "node_started")
        if event.kind == "chunk_copied":
            self._changes.copied.add(event.data["chunk"])
        else:
            super()._on_event(event)

    def _watch_moments(self) -> None:
        """Let a simulation pause for this view only while it is in sight. Any callback of a protocol is a change."""
        if not self._is_simulated or self._is_in_sight() == (self._moments is not None):
            return
        with self._updating:
            if self._moments is not None:
                self._moments.close()
            changes = CALLBACK_TRIGGERS if self._store is None else ("fs_write", "fs_delete", "fs_move")
            cluster: Any = self._source
            is_wanted = self._is_in_sight() and not self._ended
            self._moments = SimulatedMoments(cluster, self._draw_moment, tuple, changes) if is_wanted else None

    def _one_moment(self) -> AbstractContextManager[Any]:
        return self._updating

    def _reading(self) -> AbstractContextManager[Any]:
        """Keep a snapshot or the function from becoming a step of a simulated run."""
        return OutsideReader(cast("Any", self._source)).reading() if self._is_simulated else nullcontext()

    def _take_snapshot(self, age_s_max: float = 0.0) -> dict[str, Any]:
        with self._reading():
            return super()._take_snapshot(age_s_max)

    def _tick(self) -> None:
        self._watch_moments()
        self._ticks.interval_s = UPDATE_S if self.seen or self._cells.executing else SIGHT_S
        if has_stopped(self._source):
            self._snapshots.nudge()
            return
        if (clock := self._clock) is not None:
            # Only the view of a protocol can advance it at the speed "auto".
            yields = clock.state.is_auto and any(view._protocol and view.seen for view in self._siblings())
            clock.advance(visible=self.seen and not yields)
        is_outdated = clock is not None and self.seen and self.picture["clock"] not in (None, clock.shown())
        if is_outdated or self.seen != self._is_shown_as_seen:
            self._draw()
        self._send_tick()

    def _poll_soon(self) -> None:
        """Keep the interval ``update_s``, because no event tells when the result of a function changes."""

    def _extend_rumour(self) -> None:
        if self.seen:
            super()._extend_rumour()

    def _draw_states(self, events: list[Event]) -> None:
        """Wait for the function, which alone knows what the events mean for its graph."""

    def _draw_moment(self) -> None:
        passed_s = cast("Any", self._source).sim.now - self._snapshot["time_s"]
        is_due = self._poll_s <= POLL_S or passed_s >= self._poll_s  # A longer update_s asks for fewer calls.
        if (is_due or self._has_undrawn_fault) and time.monotonic() >= self._rested_s - REST_OWED_S_MAX:
            self._has_undrawn_fault = False
            self._draw_snapshot(math.inf)

    def _show_now(self) -> None:
        self.refresh()
        self._nudge_siblings()

    def _refresh(self) -> None:
        cluster: Any = self._source
        is_due = self._read_at != self._progress()
        rest_s = self._rested_s - time.monotonic()
        self._snapshots.interval_s = min(rest_s, self._poll_s) if is_due and rest_s > 0 else self._poll_s
        if has_stopped(cluster):
            self._snapshot = self._snapshot | {"running": False}
            self._publish_picture()
            self._end()
            self._ticks.stop()
            self._snapshots.stop()
        elif self.seen and is_due and rest_s <= 0:
            self._draw_snapshot(0.0 if self._read_at is None else min(self._poll_s, POLL_S))
        if time.monotonic() >= self._next_keep_s and not self._ended:
            self._next_keep_s = time.monotonic() + STILL_S
            self._keep()

    def _progress(self) -> object:
        """Return a value that changes whenever the picture may. That of real processes may change at any time."""
        clusters = dict.fromkeys([self._source, *(reference() for reference in self._reader.places.keyrefs())])
        followed = [(view._selection.text, view._selection.container, view._mark) for view in self._siblings()]
        return followed, [
            (one.sim.callbacks, one.sim.now) if isinstance(one, SimulatedCluster) else object() for one in clusters
        ]

    def _on_cell(self) -> None:
        if not self._cells.running:
            self._read_at = None  # The cell may have changed a variable that the function reads.
            self._snapshots.nudge()
        super()._on_cell()

    def _on_visibility_change(self) -> None:
        self._watch_moments()
        super()._on_visibility_change()
        self._ticks.nudge()

    def _receive(self, content: Any) -> None:
        match _with_python_nulls(content):
            case {"type": "sight" | "follow"} | {"type": "clock", "do": "play" | "pause" | "step" | "speed"} as message:
                if not self._is_closed:
                    self.receive(message)
        super()._receive(content)

    # -- the picture

    def _draw_snapshot(self, age_s_max: float = 0.0) -> None:
        cluster: Any = self._source
        # An observer of the store's view runs within a poll, for which another thread's update may be waiting.
        if self._ended or has_stopped(cluster) or not self._updating.acquire(blocking=not _is_within_poll(cluster)):
            return
        try:
            begun_s = _cpu_time()
            waited_s = self._read_graph(cluster, age_s_max)
            spent_s = max(_cpu_time() - begun_s, waited_s if self._is_simulated else 0.0)
            now_s = time.monotonic()
            self._rested_s = min(max(self._rested_s, now_s), now_s + REST_OWED_S_MAX) + REST_FACTOR * spent_s
        finally:
            self._updating.release()

    def _read_graph(self, cluster: Any, age_s_max: float) -> float:
        """Call the function and draw its graph. Return the time that the function has taken."""
        token = LIVE_READER.set(self._reader)
        begun_s = ended_s = time.monotonic()
        try:
            self._asked_s = begun_s
            self._read_at = self._progress()
            self._snapshot = self._take_snapshot(age_s_max)
            self._moment = moment_of(self._snapshot, self._recent_past())
            self._marks = self._followed_marks()
            begun_s = time.monotonic()
            try:
                with self._reading():
                    graph = _checked(self._function(cluster))
            finally:
                ended_s = time.monotonic()
            self.error, self._problem = None, {}
            self.graph = graph
            self._play_rumour()
        except Exception as error:  # The user's function may raise anything, and the view shows it.
            if not has_stopped(cluster):
                self.error, self._problem = error, {"error": _describe(error, self._function)}
                self._publish_picture()
        finally:
            self._asked_s = None
            LIVE_READER.reset(token)
        return ended_s - begun_s

    def _draw(self) -> None:
        if self._moment is None:
            self._draw_snapshot(POLL_S)
        self._publish_picture()

    def _show_graph(self, graph: nx.Graph) -> None:
        picture = self._picture_of(graph)
        annotate_store_graph(picture, graph)
        if self._moment is not None:
            picture = self._changes.mark(picture, self._moment, is_directed=graph.is_directed())
        if self._kind == "replicas" and graph.graph.get("store_graph") == "replicas":
            picture = fold_shards(picture, graph)
            machines = {name for name, kind in graph.nodes(data="kind") if kind == "node"}
            moved = [link.get("change") for link in picture["links"] if link["b"] in machines]
            picture |= {"copies_received": moved.count("new"), "copies_given_up": moved.count("gone")}
        elif self._kind == "gossip" and graph.graph.get("store_graph") == "gossip":
            self._news = self._news_in(graph)
            picture = self._with_news(thin_out_beliefs(picture, has_news=self._news is not None))
        elif self._marks and graph.graph.get("store_graph") == "ring":
            picture = add_keys(picture, graph, self._marks)
        self._marked = picture, _graph_ring(graph)
        if self._moment is not None:
            self._publish_picture()

    def _drawn(self) -> tuple[Picture, dict[str, Any]]:
        picture, ring = self._marked
        is_running = self._snapshot.get("running", True)
        story = picture.get("story") or story_of(moment_of(self._snapshot))
        with self._counting:
            lines = [line for line in self._sampler.ticker.lines() if line["mark"]]
        picture = picture | self._problem | {
            "story": story,
            "news": story["head"],
            "status": "live" if is_running else "stopped",
            "time_s": self._snapshot.get("time_s", 0.0),
            "ticker": lines[::-1],
        }  # fmt: skip
        self._add_clock(picture)
        self._is_shown_as_seen = self.seen
        if is_running and not self._is_shown_as_seen:
            picture["status"] = "paused while out of sight"
            self._changes.was_hidden = True
        self._write_caption(picture)
        # The time of real processes is not shown, and alone it is no reason to send a large picture again.
        is_same = self._clock is None and picture | {"time_s": 0} == self.picture | {"time_s": 0}
        return self.picture if is_same else picture, ring

    def _picture_of(self, graph: nx.Graph) -> Picture:
        is_placed = self._layout == "auto" and all(map(given_position, graph.nodes.values()))
        # A layout function may be random, so it is called only for new vertices. A small circle has no room for them.
        is_circle = self._layout == "auto" and not self._is_stretched and fits_circle(graph)
        is_due = (is_circle or not isinstance(self._layout, str)) and not self._places.keys() >= set(graph)
        if is_placed or is_due or self._layout == "tree" or not can_extend(self._places, graph):
            picture = super()._picture_of(graph)
            self._places = {name: (node["x"], node["y"]) for name, node in zip(graph, picture["nodes"], strict=True)}
            self._is_stretched = picture["stretch"]
            return picture
        for name in [name for name in self._places if name not in graph][:-ABSENT_MAX]:
            del self._places[name]
        for name in graph:
            if name not in self._places:
                neighbours = nx.all_neighbors(graph, name)
                self._places[name] = find_room(self._places, neighbours, on_circle=self._layout == "ring")
        return graph_picture(graph, places=self._places, colors=self._colors) | {"stretch": self._is_stretched}

    # -- the rumour of the gossip, and the key or file on the ring

    def _news_in(self, graph: nx.Graph) -> Rumour | None:
        """Return the graph's rumour, unless a later fault, start or rumour has made it old news."""
        rumour = None if self._store is None else self._store.activity.rumour()
        if rumour is None or rumour.news != graph.graph.get("news"):
            return None
        causes = filter(None, map(self._past.last, ("fault", "node_started")))
        return None if any(cause.stamp > rumour.arrivals[0].event.stamp for cause in causes) else rumour

    def _with_news(self, picture: Picture) -> Picture:
        if (rumour := self._news) is None:
            return picture | {"facts": [plural(len(picture["nodes"]), "node")]}
        more = f"{rumour.caption(rumour.arrivals[0])} {rumour.summary}"
        return picture | {"story": picture["story"] | {"more": more}}

    def _play_rumour(self) -> None:
        rumour = self._news
        if rumour is None and self._played is not None:
            self._close_walkthrough()
        elif rumour is not None and (self._played is None or self._played.epoch != rumour.epoch):
            self._show_rumour(rumour)
        elif rumour is not None and rumour != self._played and self._rumour and self._rumour.epoch == rumour.epoch:
            self._show_rumour(rumour, self.walkthrough["id"])
        self._played = rumour

    def _show_walkthrough(self, walkthrough: Walkthrough) -> None:
        """Play a rumour between the vertices where they stand, instead of moving them into a tree."""
        if not any(node["name"] in self.graph for node in self._snapshot["nodes"]):
            self._rumour = None
            raise NotSupported('this graph has no vertices for the nodes; use cluster.view("gossip")')
        super()._show_walkthrough({key: part for key, part in walkthrough.items() if key not in ("places", "rows")})

    def _refuse_replay(self, *arguments: object, **options: object) -> NoReturn:
        raise NotSupported("a graph replays only rumours; use cluster.view() for writes, transactions and repairs")

    follow_write = follow_transaction = follow_repair = _refuse_replay

    def _select(self, selection: Selection) -> None:
        if selection.text:
            self._check_ring(is_node=selection.container is None and selection.text in cast("Any", self._source).nodes)
        self._selection = selection
        self._draw_snapshot(POLL_S)

    def _check_ring(self, *, is_node: bool = False) -> None:
        if is_node or self.graph.graph.get("store_graph") != "ring":
            self._locator = None
            raise NotSupported('a graph follows only keys and files, on the ring; use cluster.view() or view("ring")')

    def _set_mark(self, mark: Mark | None) -> None:
        if mark is not None:
            self._check_ring()
            self._draw_snapshot(POLL_S)

    def _followed_marks(self) -> list[Mark]:
        """Return the markers of what this view follows, or else the newest other view of the cluster."""
        if self._store is None or self._kind not in ("ring", ""):
            return []
        marks: list[Mark | None] = []
        for view in [self, *reversed(self._siblings())]:
            selection, locate = view._selection, view._locator
            with suppress(GoStoreError):  # The file does not exist yet, or no node answers.
                if locate is not None:
                    marks = [locate()]
                elif selection.row == "files" and selection.text:
                    marks = [file_mark(selection.text, self._store.locate_file(selection.text))]
                else:
                    places = [(key, place) for key, found in selection.places.items() for place in found[:1]]
                    locate_shard = self._store.locate_shard
                    marks = [key_mark(key, {"container": at.container, **locate_shard(at.shard)}) for key, at in places]
            if marks:
                break
        states = self._moment.states if self._moment else {}
        members = {"nodes": [{"id": name, "look": LOOKS[state]} for name, state in states.items()]}
        return [shown for mark in marks if (shown := shown_mark(mark, members))]


def _function_of(cluster: Any, graph: Any) -> Callable[[Any], object]:
    if inspect.iscoroutinefunction(graph):
        raise BadRequest("graph is an async function; pass a plain one, which may use the cluster's _sync methods")
    if callable(graph):
        return cast("Callable[[Any], object]", graph)
    if isinstance(cluster, Testbed) and isinstance(graph, str) and graph in KINDS:
        return methodcaller("graph", graph)
    raise BadRequest(
        f"graph = {graph!r:.60}: expected a function such as lambda cluster: cluster.graph(), or for the store one of "
        f"{', '.join(KINDS)}; gs.GraphView draws a fixed graph"
    )


def _is_within_poll(cluster: object) -> bool:
    if not isinstance(cluster, Testbed):
        return False
    try:
        threading.Condition(cluster_index(cluster).polling).notify()  # Only the lock's holder may do this.
    except RuntimeError:
        return False
    return True


def _checked(graph: object) -> nx.Graph:
    if not isinstance(graph, nx.Graph):
        raise BadRequest(f"the function has returned {graph!r:.60}; return a networkx graph")
    if len(graph) > VERTICES_MAX:
        raise TooLarge(f"{len(graph):,} vertices exceed {VERTICES_MAX:,}; view a function that returns a subgraph")
    return graph


def _describe(error: Exception, function: object) -> str:
    """Return an exception's text, with the line of the user's function that has led to it."""
    code = getattr(function, "__code__", None)
    lines = [line for frame, line in traceback.walk_tb(error.__traceback__) if frame.f_code is code]
    return f"Not updated. {type(error).__name__}{f' in line {lines[-1]}' if lines else ''}: {error!s:.300}"
