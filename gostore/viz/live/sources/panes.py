"""The source of graphs that follow a cluster: ``cluster.view("ring")``, ``view(function)``, or a list of these.

Theory of operation. At each moment, the source calls the function of each *pane*, and marks what has changed
(:mod:`gostore.viz.cluster.graph_changes`). So the panes share a poll, a clock, a film and a selection. The store's own
graphs have pictures of their own (:mod:`gostore.viz.graphs`); any graph has the drawing of its vertices and edges. The
time bar shows stored pictures, so a function is never called for the past. It is called outside the poll of real
processes, so that a slow one delays no other view.
"""

from __future__ import annotations

import inspect
import math
import threading
import time
from abc import abstractmethod
from collections.abc import Callable, Hashable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from functools import partial
from operator import methodcaller
from typing import TYPE_CHECKING, Any, Final, cast

import networkx as nx

from gostore.clusters.view_access import has_index, has_stopped
from gostore.common.errors import BadRequest, GoStoreError, NotSupported, TooLarge
from gostore.common.events import CALLBACK_TRIGGERS, Event
from gostore.common.plural import plural
from gostore.common.system.browser import IN_TAB
from gostore.common.view_arguments import UPDATE_S
from gostore.sim.clusters.base import SimulatedCluster
from gostore.sim.protocol.outside_reader import OutsideReader
from gostore.viz.cluster.graph_changes import GraphChanges, Moment
from gostore.viz.cluster.graph_emphasis import add_keys, fold_shards, thin_out_beliefs
from gostore.viz.cluster.stable_layout import StableLayout
from gostore.viz.cluster.store_graphs import KINDS, LIVE_READER, LiveReader
from gostore.viz.cluster.view_model import DEFAULT_NAME, Picture, graph_ring
from gostore.viz.graphs.scene import Scene
from gostore.viz.graphs.wording import describe_failure
from gostore.viz.live.cluster_interface import with_process_states
from gostore.viz.live.control.refresher import SIGHT_S, checked_interval_s
from gostore.viz.live.control.simulated_moments import SimulatedMoments
from gostore.viz.live.control.source import Source
from gostore.viz.live.key_markers import Mark, file_mark, key_mark, shown_mark
from gostore.viz.status import recent_events
from gostore.viz.status.headline import story_of
from gostore.viz.status.node_news import latest_losses
from gostore.viz.status.state import LOOKS, DisplayState, moment_of, zones_of
from gostore.viz.store_table.table import Selection

if TYPE_CHECKING:
    from gostore.clusters.index.reader import ClusterIndex
    from gostore.clusters.journal.rumour import Rumour
    from gostore.viz.live.control.controller import LiveViewController
    from gostore.viz.live.control.subject import Subject

POLL_S: Final = 1.0
REST_FACTOR: Final = 4
"""After an update, the view rests for this multiple of its CPU time, or of the time for which a simulation waited."""
REST_OWED_S_MAX: Final = 10.0
"""The moments of a simulation come in bursts, so they may put off this much rest. Further moments are left out."""
STILL_S: Final = 5.0
"""The least time between two updates of the saved picture, unless a cell ends or the headline changes."""
ROUNDING_S: Final = 0.0015
"""The times of events and of snapshots are both rounded to milliseconds."""
NEWS_S: Final = 60.0
"""The age at which a rumour gives way to what the nodes believe now."""
VERTICES_MAX: Final = 5_000
"""Limits the drawing of vertices and edges."""

_cpu_time: Final = time.monotonic if IN_TAB else time.thread_time


@dataclass
class GraphPane:
    """One graph of a view. ``kind`` is the name of one of the store's graphs, or "" for a function."""

    kind: str
    function: Callable[[Any], object]
    changes: GraphChanges
    can_sketch: bool
    """Whether it has a picture of its own, besides the drawing of vertices and edges."""
    layout: StableLayout = field(default_factory=StableLayout)
    graph: nx.Graph = field(default_factory=nx.Graph)
    episode: tuple[Moment, Moment] | None = None
    """The last moment before the present episode, and the latest."""
    error: Exception | None = None

    @classmethod
    def of(cls, cluster: Any, graph: Any, layout: Any = None) -> GraphPane:
        kind = graph if isinstance(graph, str) else ""
        stable = StableLayout("auto" if layout is None else layout)
        return cls(kind, _function_of(cluster, graph), GraphChanges(kind), bool(kind) and layout is None, stable)

    def read(self, cluster: Any, reader: LiveReader) -> None:
        token = LIVE_READER.set(reader)
        try:
            self.graph = _checked(self.function(cluster), is_drawn=not self.can_sketch)
        finally:
            LIVE_READER.reset(token)

    def advance(self, moment: DisplayState) -> None:
        self.episode = self.changes.advance(self.graph, moment, partial(self.layout.draw, self.graph))


class PanesSource(Source):
    """Reads the ``panes``, by their titles, while a page shows them. A subclass lays them out."""

    rests_out_of_sight = True

    def __init__(
        self, view: LiveViewController, cluster: Any, panes: dict[str, GraphPane], update_s: float | None
    ) -> None:
        poll_s = checked_interval_s(POLL_S if update_s is None else update_s)
        super().__init__(view, cluster, tick_s=UPDATE_S, poll_s=poll_s)
        self.index = self.store
        self.panes = panes
        self.problem: Picture = {}
        """The parts of the picture that tell why none of it is current."""
        self.moment: DisplayState | None = None
        self._error: Exception | None = None
        self._reader = LiveReader(cluster)
        self._laid_out = self._empty_picture(), graph_ring(nx.Graph())
        self._marks: list[Mark] = []
        self._wants_vertices = False
        self._scrolled: tuple[int, Moment] | None = None
        """The row of the replicas to which the user has scrolled, and the beginning of the episode that keeps it."""
        self._news: Rumour | None = None
        self._played: Rumour | None = None
        """The latest rumour that the view has shown by itself."""
        self._first_seen = -1, 0.0
        """The epoch of the latest rumour, and when the view first saw it. Without a shared clock, it ages from then."""
        self._is_simulated = isinstance(cluster, SimulatedCluster)
        # With the simulation's own lock, there are no two locks that threads could take in different orders.
        self._updating = OutsideReader(cluster).lock if self._is_simulated else threading.RLock()
        self._read_at: object = None
        """The progress of a simulation at the latest update."""
        self._rested_s = self._next_keep_s = -math.inf
        self._kept_head = ""
        self._is_shown_as_seen = True
        self._has_undrawn_fault = False

    @abstractmethod
    def _empty_picture(self) -> Picture: ...

    @abstractmethod
    def _read_panes(self) -> None:
        """Call the panes' functions. An exception makes the whole picture outdated."""

    @abstractmethod
    def _show_panes(self, moment: DisplayState) -> None:
        """Mark the changes of the graphs that were just read, and publish them and their picture."""

    @abstractmethod
    def _lay_out(self) -> None:
        """Publish the picture of the latest graphs again, without reading the cluster."""

    @abstractmethod
    def _check_subject(self, row: str | None) -> None:
        """Raise unless the picture can show a subject of this row of the store's table. None is a bare position."""

    @abstractmethod
    def assign(self, graph: nx.Graph) -> None:
        """Show a graph that the user has assigned to the widget, until the next update."""

    @abstractmethod
    def prepare_pulse(self, start: Hashable, end: Hashable) -> None:
        """Show the edge along which a message is about to be animated."""

    def _pane_of(self, kind: str) -> GraphPane | None:
        return next((pane for pane in self.panes.values() if pane.kind == kind), None)

    def _episode_of(self, kind: str) -> tuple[Moment, Moment] | None:
        return pane.episode if (pane := self._pane_of(kind)) else None

    # when to read

    def open(self) -> None:
        """Begin without a past, because a function cannot be called for it."""
        self.snapshot = self._take_snapshot()
        self.view.events.set_origin(self.cluster.journal, self.snapshot)
        self._create_clock()
        self.subscribe()
        self.redraw()

    def _listen(self) -> Callable[[], None]:
        cancel: Callable[[], None] = self.cluster.events.subscribe(
            self._on_event, {*recent_events.KINDS, "chunk_copied"}
        )
        return cancel

    def _on_event(self, event: Event) -> None:
        self._has_undrawn_fault |= event.kind in ("fault", "node_started")
        if event.kind != "chunk_copied":
            self.view.events.add(event)
            return
        for pane in self.panes.values():
            pane.changes.copied.add(event.data["chunk"])

    def _wants_moments(self) -> bool:
        return self._is_simulated and self.view.refresher.is_in_sight

    def _create_moments(self) -> SimulatedMoments:
        changes = CALLBACK_TRIGGERS if self.store is None else ("fs_write", "fs_delete", "fs_move")
        return SimulatedMoments(self.cluster, self._draw_moment, tuple, changes)

    def _draw_moment(self) -> None:
        passed_s = self.cluster.sim.now - self.snapshot["time_s"]
        is_due = self.poll_s <= POLL_S or passed_s >= self.poll_s  # A longer update_s asks for fewer calls.
        if (is_due or self._has_undrawn_fault) and time.monotonic() >= self._rested_s - REST_OWED_S_MAX:
            self._has_undrawn_fault = False
            self.read(math.inf)

    def tick(self) -> None:
        refresher = self.view.refresher
        self.watch_moments()
        is_seen = refresher.is_seen
        refresher.ticks.interval_s = self.tick_s if is_seen or refresher.cells.executing else SIGHT_S
        if has_stopped(self.cluster):
            refresher.snapshots.nudge()
            return
        if (clock := self.clock) is not None:
            # Only the view of a protocol can advance it at the speed "auto".
            others = (view.source.clock for view in refresher.siblings() if view.refresher.is_seen)
            yields = clock.state.is_auto and any(other and other.has_slow_motion for other in others)
            clock.advance(visible=is_seen and not yields)
        if (is_seen and self._is_clock_outdated()) or is_seen != self._is_shown_as_seen:
            self.redraw()
        self.view.send_tick()

    def refresh(self) -> None:
        view = self.view
        is_due = self._read_at != self._progress()
        rest_s = self._rested_s - time.monotonic()
        view.refresher.snapshots.interval_s = min(rest_s, self.poll_s) if is_due and rest_s > 0 else self.poll_s
        if has_stopped(self.cluster):
            self.snapshot = self.snapshot | {"running": False}
            view.publish_picture()
            view.end()
        elif view.refresher.is_seen and is_due and rest_s <= 0:
            self.read(0.0 if self._read_at is None else min(self.poll_s, POLL_S))
        head = view.picture["story"]["head"]
        if (time.monotonic() >= self._next_keep_s or head != self._kept_head) and not view.has_ended:
            self._next_keep_s = time.monotonic() + STILL_S
            self._kept_head = head
            view.front.keep()

    def _progress(self) -> object:
        """Return a value that changes whenever the picture may. That of real processes may change at any time."""
        clusters = dict.fromkeys([self.cluster, *(reference() for reference in self._reader.places.keyrefs())])
        subjects = [view.source.subject for view in self.view.refresher.siblings()]
        return [(one.selection.text, one.selection.container, one.mark) for one in subjects], [
            (one.sim.callbacks, one.sim.now) if isinstance(one, SimulatedCluster) else object() for one in clusters
        ]

    def note_cell_end(self) -> None:
        self._read_at = None  # The cell may have changed a variable that a function reads.
        super().note_cell_end()

    def look_last(self) -> None:
        if self._read_at != self._progress():
            self.view.catch_up()

    def show_now(self) -> None:
        self.view.refresher.resume()
        self.read()
        self.view.refresher.nudge_siblings()

    def redraw(self) -> None:
        if self.moment is None:
            self.read(POLL_S)
        self.view.publish_picture()

    # reading

    def one_moment(self) -> AbstractContextManager[Any]:
        return self._updating

    def _reading(self) -> AbstractContextManager[Any]:
        """Keep a snapshot or a function from becoming a step of a simulated run."""
        return OutsideReader(self.cluster).reading() if self._is_simulated else nullcontext()

    def _take_snapshot(self, age_s_max: float = 0.0) -> dict[str, Any]:
        with self._reading():
            if self.store is None:
                return super()._take_snapshot(age_s_max)
            with self.store.polling:
                return self._with_index(super()._take_snapshot(age_s_max), self.store)

    def _with_index(self, snapshot: dict[str, Any], store: ClusterIndex) -> dict[str, Any]:
        """Add what only the index knows, so that the headline agrees with the rows."""
        return store.with_chunk_health(snapshot) | {
            "levels": store.levels() if snapshot["running"] and self._names_levels() else {}
        }

    def _names_levels(self) -> bool:
        return True

    def read(self, age_s_max: float = 0.0) -> None:
        if self.view.has_ended or has_stopped(self.cluster):
            return
        # An observer of the store's view runs within a poll, for which another thread's update may be waiting.
        if not self._updating.acquire(blocking=self.store is None or not _is_held_here(self.store.polling)):
            return
        try:
            begun_s = _cpu_time()
            waited_s = self._read_and_show(age_s_max)
            spent_s = max(_cpu_time() - begun_s, waited_s if self._is_simulated else 0.0)
            now_s = time.monotonic()
            self._rested_s = min(max(self._rested_s, now_s), now_s + REST_OWED_S_MAX) + REST_FACTOR * spent_s
        finally:
            self._updating.release()

    def _read_and_show(self, age_s_max: float) -> float:
        """Call the functions and draw their graphs. Return the time that the functions have taken."""
        self.asked_s = begun_s = ended_s = time.monotonic()
        try:
            self._read_at = self._progress()
            self.snapshot = self._take_snapshot(age_s_max)
            self.moment = moment_of(self.snapshot, self.recent_past())
            self._marks = self._followed_marks()
            self._reader.lost = [] if self._has_picture() else latest_losses(self.moment)
            begun_s = time.monotonic()
            try:
                with self._reading():
                    self._read_panes()
            finally:
                ended_s = time.monotonic()
            self.problem = {}
            self._report_error(None)
            snapshot = self._reader.snapshot
            if self.store is not None and self._has_own_graphs() and snapshot and snapshot is not self._polled:
                with self._reading():  # Another view has polled meanwhile.
                    self.snapshot = self._with_index(with_process_states(dict(snapshot), self.cluster), self.store)
                self.moment = moment_of(self.snapshot, self.recent_past())
            self._show_panes(self.moment)
        except Exception as error:  # The user's function may raise anything, and the view shows it.
            if not has_stopped(self.cluster):
                self._show_problem(error)
        finally:
            self.asked_s = None
        return ended_s - begun_s

    def _has_own_graphs(self) -> bool:
        return any(pane.kind for pane in self.panes.values())

    def _has_picture(self) -> bool:
        return any(pane.episode for pane in self.panes.values())

    def _report_error(self, error: Exception | None) -> None:
        self._error = error
        self.view.front.publish("error", error)

    def _show_problem(self, error: Exception) -> None:
        """Keep the headline of the last picture of the store's graphs from passing for the present."""
        pane, *others = self.panes.values()
        self._report_error(error)
        self.problem = {"error": describe_failure(error, pane.function)}
        try:
            if (others or pane.can_sketch) and self.moment is not None:
                head = f"{story_of(self.moment)['head']} The {'cluster' if others else pane.kind} cannot be read now."
                shown = "The picture shows its last known state." if self._has_picture() else "Nothing can be drawn."
                self.problem["story"] = {"head": head, "more": shown}
        finally:
            self.view.publish_picture()

    # drawing

    def draw(self) -> tuple[Picture, dict[str, Any]]:
        view, snapshot = self.view, self.snapshot
        picture, ring = self._laid_out
        is_running = snapshot.get("running", True)
        story = self.problem.get("story") or picture.get("story") or story_of(moment_of(snapshot))
        view.events.ticker.zones = zones_of(snapshot)
        with view.events.lock:
            lines = [line for line in view.events.ticker.lines() if line["mark"]]
        if view.events.past.clock.has_durations:  # An event waits for the first picture that can show its effect.
            lines = [line for line in lines if line["t"] <= snapshot.get("time_s", 0.0) + ROUNDING_S]
        picture = picture | self.problem | {
            "story": story,
            "given_name": "" if (name := snapshot.get("name", "")) == DEFAULT_NAME else name,
            "news": story["head"],
            "status": "live" if is_running else "stopped",
            "time_s": snapshot.get("time_s", 0.0),
            "ticker": lines[::-1],
        }  # fmt: skip
        self._add_clock(picture)
        if is_running and self._error is not None:
            picture |= {"status": self._describe_outdated(), "is_outdated": True}
        self._is_shown_as_seen = view.refresher.is_seen
        if is_running and not self._is_shown_as_seen:
            picture["status"] = "paused while out of sight"
            self._note_hidden()
        self.recorder.write_caption(picture)
        # The time of real processes is not shown, and alone it is no reason to send a large picture again.
        is_same = self.clock is None and picture | {"time_s": 0} == view.picture | {"time_s": 0}
        return view.picture if is_same else picture, ring

    def _describe_outdated(self) -> str:
        return "not updated"

    def _note_hidden(self) -> None:
        for pane in self.panes.values():
            pane.changes.was_hidden = True

    def scene_of(self, pane: GraphPane) -> Scene:
        """Return the facts for the picture of one of the store's own graphs."""
        assert self.store is not None
        assert pane.episode is not None
        kind, (before, now), reader, activity = pane.kind, pane.episode, self._reader, self.store.activity
        first_row = self._scrolled[0] if self._scrolled and self._scrolled[1] is before else None
        # After an outage, there is no earlier ring to compare with.
        before = before if before.graph and before.graph.graph.get("store_graph") == kind else now
        former_ring = reader.former_ring if kind == "ring" and before.is_opening else None
        # A rumour that the user has chosen takes the place of the news.
        chosen = self.replays.rumour
        is_chosen = chosen is not None and kind == "gossip" and chosen != self._played
        rumour = chosen if is_chosen and self._news in (None, self._played) else self._news
        return Scene(
            cast("nx.DiGraph", now.graph),
            former_ring or cast("nx.DiGraph", before.graph),
            now.cluster,
            before.cluster,
            selected=self.subject.selection.text_in("members"),
            marks=self._marks,
            rumour=rumour,
            is_old_news=rumour is not None and (self._news is None or rumour.epoch != self._news.epoch),
            decisions=activity.decisions() if rumour else (),
            doubts=dict(activity.doubts),
            has_regions=self._is_simulated and bool(self.cluster.regions),
            sequences=reader.sequences,
            access=reader.access,
            chunk_access=reader.chunk_access,
            first_row=first_row,
            read_quorum=reader.read_quorum,
            file_change=reader.file_change,
            last_holders=reader.last_holders,
            was_complete=self.store.was_complete,
            has_own_numbers=kind == "ring" and self.store.has_own_numbers(),
            last_tokens=reader.last_tokens,
            copied=activity.copies_since(before.graph.graph["time_s"]) if kind == "replicas" else {},
        )

    def _draw_vertices(self, pane: GraphPane) -> Picture:
        assert pane.episode is not None
        before, now = pane.episode
        picture = pane.changes.mark(before, now)
        drawn_kind = now.graph.graph.get("store_graph")
        if drawn_kind == pane.kind == "replicas":
            return fold_shards(picture, now.graph)
        if drawn_kind == pane.kind == "gossip":
            picture = thin_out_beliefs(picture, has_news=self._news is not None)
            return picture if self._news else picture | {"facts": [plural(len(picture["nodes"]), "node")]}
        members = {"nodes": [{"id": name, "look": LOOKS[state]} for name, state in now.states.items()]}
        marks = [shown for mark in self._marks if "ticks" in mark and (shown := shown_mark(mark, members))]
        return add_keys(picture, now.graph, marks) if marks and drawn_kind == "ring" else picture

    def count_moved_copies(self) -> dict[str, int]:
        """Return the copies that nodes have received and given up, as the drawing of vertices and edges marks them."""
        with self.view.drawing:
            pane = self._pane_of("replicas")
            if pane is None or pane.episode is None or len(graph := pane.episode[1].graph) > VERTICES_MAX:
                return {}
            machines = {name for name, kind in graph.nodes(data="kind") if kind == "node"}
            moved = [link.get("change") for link in self._draw_vertices(pane)["links"] if link["b"] in machines]
            return {"received": moved.count("new"), "given up": moved.count("gone")}

    def _news_in(self, graph: nx.Graph) -> Rumour | None:
        """Return the graph's rumour, unless its age or a later fault, start or rumour has made it old news."""
        rumour = None if self.store is None else self.store.activity.rumour()
        if rumour is None or rumour.news != graph.graph.get("news"):
            return None
        now_s = self.snapshot["time_s"]
        if self._first_seen[0] != rumour.epoch:
            self._first_seen = rumour.epoch, now_s
        past, decision = self.view.events.past, rumour.arrivals[0].event
        decided_s = past.clock.seconds(decision) if past.clock.has_durations else self._first_seen[1]
        if now_s - decided_s >= NEWS_S:
            return None
        # Whoever has replaced the detector wants to see its suspicions at once, also the false ones.
        doubts = ["suspect"] if "detector" in self.snapshot.get("mechanisms", ()) else []
        causes = filter(None, [*past.injected[-1:], *map(past.last, ["fault", "node_started", *doubts])])
        return None if any(past.precedes(decision, cause) for cause in causes) else rumour

    # what the user asks for

    def handle(self, content: Any) -> None:
        match content:
            case {"type": "drawing", "vertices": bool(wants_vertices)}:
                self._switch_drawing(wants_vertices=wants_vertices)
            case {"type": "pick", "kind": "node" | "file" | "" as kind, "name": str(name)}:
                row = "members" if kind == "node" else "files"
                with self._updating:  # A click on what is followed already follows nothing.
                    is_new = kind and self.subject.selection.text_in(row) != name
                    self._follow_picked(Selection(name, row) if is_new else Selection())
            case {"type": "pick", "kind": "rows", "name": str(row)}:
                with self._updating:  # The next episode brings the most urgent rows back.
                    episode = self._episode_of("replicas")
                    self._scrolled = (int(row), episode[0]) if row.isdecimal() and episode else None
                    self._lay_out()

    def _switch_drawing(self, *, wants_vertices: bool) -> None:
        with self._updating:
            self._wants_vertices = wants_vertices
            self._lay_out()

    def close_walkthrough(self) -> None:
        was_chosen = self.replays.rumour not in (None, self._played)
        super().close_walkthrough()
        if was_chosen:
            self._lay_out()

    def _follow_picked(self, selection: Selection) -> None:
        with self._updating:
            self.subject.locator = None
            self._set_selection(selection)
            self._marks = self._followed_marks()
            self._lay_out()
        self.view.refresher.nudge_siblings()

    def _set_selection(self, selection: Selection) -> None:
        self.subject.selection = selection
        self._scrolled = None

    def selectable_names(self) -> list[str]:
        processes = [*self.snapshot["nodes"], *(self.snapshot.get("apps", ()) if self._episode_of("apps") else ())]
        return [*(process["name"] for process in processes), *super().selectable_names()]

    def select(self, selection: Selection) -> None:
        if selection.text:
            self._check_subject(selection.row)
        self._set_selection(selection)
        self.read(POLL_S)

    def show_mark(self, mark: Mark | None) -> None:
        if mark is not None:
            self._check_subject("files" if "chunks" in mark else "database" if "shard" in mark else None)
            if self.subject.selection.row == "members":
                self.subject.selection = Selection()
            self.read(POLL_S)

    def _refuse_subject(self, message: str) -> NotSupported:
        self.subject.locator = None
        return NotSupported(message)

    def _followed_marks(self) -> list[Mark]:
        """Return the markers of what this view follows, or else the newest other view of the cluster."""
        if self.store is None or self.subject.selection.row == "members":
            return []
        for view in [self.view, *reversed(self.view.refresher.siblings())]:
            marks = self._usable_marks(_marks_of(view.source.subject, self.store))
            for mark in marks:  # A path has many spellings, and the graph only one.
                file = self.store.file(mark["name"]) if "chunks" in mark else None
                mark["name"] = mark["name"] if file is None else file.path
            if marks:
                return marks
        return []

    def _usable_marks(self, marks: list[Mark]) -> list[Mark]:
        return marks


def marks_for(kind: str, marks: list[Mark]) -> list[Mark]:
    """Return the markers that a picture can show. A bare position on the ring has no replicas."""
    if kind == "replicas":
        return [mark for mark in marks if mark.keys() & {"shard", "chunks", "error"}]
    return [] if kind in ("gossip", "apps") else marks


def _marks_of(subject: Subject, store: ClusterIndex) -> list[Mark]:
    selection = subject.selection
    try:
        if (locate := subject.locator) is not None:
            return [locate()]
        if path := selection.text_in("files"):
            return [file_mark(path, store.locate_file(path))]
        places = [(key, place) for key, found in selection.places.items() for place in found[:1]]
        marks = [key_mark(key, {"container": at.container, **store.locate_shard(at.shard)}) for key, at in places]
    except GoStoreError as error:  # The file does not exist yet, or no node answers.
        return [{"name": selection.text, "error": str(error)}]
    return marks or [{"name": key, "error": "the database has no container"} for key in selection.places]


def _function_of(cluster: Any, graph: Any) -> Callable[[Any], object]:
    if inspect.iscoroutinefunction(graph):
        raise BadRequest("graph is an async function; pass a plain one, which may use the cluster's _sync methods")
    if callable(graph):
        return cast("Callable[[Any], object]", graph)
    if has_index(cluster) and isinstance(graph, str) and graph in KINDS:
        return methodcaller("graph", graph)
    error = BadRequest(
        f"graph = {graph!r:.60}: expected a function such as lambda cluster: cluster.graph(), or for the store one of "
        f"{', '.join(KINDS)}; gs.GraphView draws a fixed graph"
    )
    error.add_note("A view takes one such graph, or a list of these.")
    raise error


def _is_held_here(lock: threading.RLock) -> bool:
    try:
        threading.Condition(lock).notify()  # Only the lock's holder may do this.
    except RuntimeError:
        return False
    return True


def _checked(graph: object, *, is_drawn: bool) -> nx.Graph:
    if not isinstance(graph, nx.Graph):
        raise BadRequest(f"the function has returned {graph!r:.60}; return a networkx graph")
    if is_drawn and len(graph) > VERTICES_MAX:
        raise TooLarge(f"{len(graph):,} vertices exceed {VERTICES_MAX:,}; view a function that returns a subgraph")
    return graph
