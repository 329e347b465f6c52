"""The view of a graph that follows a cluster: ``cluster.view("ring")``, or ``cluster.view(function)``."""

from __future__ import annotations

import inspect
import threading
import time
import traceback
from collections.abc import Callable, Hashable
from contextlib import nullcontext
from operator import methodcaller
from typing import Any, Final, cast

import networkx as nx

from gostore.core.errors import BadRequest, TooLarge
from gostore.sim.base import SimulatedCluster
from gostore.sim.outside_reader import OutsideReader
from gostore.system.browser import IN_TAB
from gostore.testbed import Testbed
from gostore.testbed.base import check_number
from gostore.testbed.index import cluster_index
from gostore.viz.cluster.stable_places import Place, can_extend, find_room
from gostore.viz.cluster.store_graphs import KINDS, LIVE_READER, LiveReader
from gostore.viz.cluster.view_model import LAYOUTS, Picture, given_position, graph_picture
from gostore.viz.live.cell_tracker import CellTracker
from gostore.viz.live.controller import SIGHT_S, VIEWS_MAX
from gostore.viz.live.periodic import pump_of_view
from gostore.viz.live.widget import GraphView

POLL_S: Final = 1.0
REST_FACTOR: Final = 4
"""After an update, the view rests for at least this multiple of its CPU time."""
STILL_S: Final = 5.0
"""The least time between two updates of the saved picture, unless a cell ends."""
VERTICES_MAX: Final = 5_000
ABSENT_MAX: Final = 16
"""The vertices whose places stay reserved after they have disappeared, as a killed node may."""

_cpu_time: Final = time.monotonic if IN_TAB else time.thread_time


class LiveGraphView(GraphView):
    """Calls a function of the cluster in a thread of its own while a page shows it, and draws the resulting graph."""

    _cluster: Any = None  # None once the view has ended

    def __init__(self, cluster: Any, graph: Any, *, layout: Any, dock: bool, update_s: float | None) -> None:
        self._function = _function_of(cluster, graph)
        if layout not in (None, *LAYOUTS):
            raise BadRequest(f"layout = {layout!r:.60}: expected one of {', '.join(LAYOUTS)}; or set the vertices' pos")
        self._update_s = POLL_S if update_s is None else update_s
        check_number("update_s", self._update_s)
        self._reader = LiveReader(self._update_s)
        self._places: dict[Hashable, Place] = {}
        # With the simulation's own lock, there are no two locks that threads could take in different orders.
        self._updating = OutsideReader(cluster).lock if isinstance(cluster, SimulatedCluster) else threading.RLock()
        self._read_at: object = None  # the progress of a simulation at the latest update
        self._pages: dict[str, float] = {}  # when each page that shows the view has last said so
        self._has_report = False
        self._cell_s = self._still_due_s = time.monotonic()
        super().__init__(nx.Graph(), layout=layout or "auto", dock=dock)
        self._pump = pump_of_view(self._tick, interval_s=self._update_s, name="gostore-view-graph")
        self._cells = CellTracker(self._on_cell)
        self._cluster = cluster
        self.refresh()
        self._kept = self.picture
        self._pump.start()

    def __repr__(self) -> str:
        return "<GraphView of a cluster>"

    def refresh(self) -> None:
        self._update(0.0)

    def _update(self, age_s_max: float) -> None:
        if (cluster := self._cluster) is None or cluster._stopped:
            return
        reading = OutsideReader(cluster).reading() if isinstance(cluster, SimulatedCluster) else nullcontext()
        # An observer of the store's view runs within a poll, for which another thread's update may be waiting.
        if not self._updating.acquire(blocking=not _is_within_poll(cluster)):
            return
        self._reader.age_s_max = age_s_max
        token = LIVE_READER.set(self._reader)
        try:
            with reading:
                self._read_at = _progress_of(cluster)
                graph = _checked(self._function(cluster))
            self.error = None
            self.graph = graph
        except Exception as error:  # The user's function may raise anything, and the view shows it.
            if not cluster._stopped:
                self.error = error
                self.picture = self.picture | {"error": _describe(error, self._function)}
        finally:
            LIVE_READER.reset(token)
            self._updating.release()

    def _picture_of(self, graph: nx.Graph) -> Picture:
        is_placed = self._layout == "auto" and all(map(given_position, graph.nodes.values()))
        if is_placed or self._layout == "tree" or not can_extend(self._places, graph):
            picture = super()._picture_of(graph)
            self._places = {name: (node["x"], node["y"]) for name, node in zip(graph, picture["nodes"], strict=True)}
            return picture
        for name in [name for name in self._places if name not in graph][:-ABSENT_MAX]:
            del self._places[name]
        for name in graph:
            if name not in self._places:
                neighbours = nx.all_neighbors(graph, name)
                self._places[name] = find_room(self._places, neighbours, on_circle=self._layout == "ring")
        return graph_picture(graph, places=self._places) | {"stretch": self.picture["stretch"]}

    def _on_drawn(self) -> None:
        """Leave the saved picture to :meth:`_tick`, because rewriting a cell's output is expensive."""

    def _is_seen(self) -> bool:
        if self._has_report and not self._pages:
            return False
        # A page cannot repeat its report while a cell runs.
        return self._cells.executing or time.monotonic() - max([self._cell_s, *self._pages.values()]) < SIGHT_S

    def _tick(self) -> None:
        if (cluster := self._cluster) is None:
            return
        if cluster._stopped:
            self._end()
            self._show_status("the cluster has stopped")
        elif not self._is_seen():
            self._show_status("paused while out of sight")
        else:
            begun_s = _cpu_time()
            if self._read_at is None or self._read_at != _progress_of(cluster):
                self._update(self._update_s)
            self._show_status("live")
            self._pump.interval_s = max(self._update_s, REST_FACTOR * (_cpu_time() - begun_s))
        if self._kept != self.picture and (self._cluster is None or time.monotonic() >= self._still_due_s):
            self._kept = self.picture
            self._still_due_s = time.monotonic() + STILL_S
            self._keep()

    def _show_status(self, status: str) -> None:
        with self._updating:
            if self.picture["status"] != status:
                self.picture = self.picture | {"status": status}

    def _on_cell(self) -> None:
        self._cell_s = time.monotonic()
        if not self._cells.running:
            self._still_due_s = self._cell_s
            self._read_at = None  # The cell may have changed a variable that the function reads.
            self._pump.nudge()

    def _receive(self, content: Any) -> None:
        match content:
            case {"type": "sight", "view": str(page), "seen": seen}:
                self._has_report = True
                pages = [entry for entry in self._pages.items() if entry[0] != page][-VIEWS_MAX:]
                self._pages = dict(pages) | ({page: time.monotonic()} if seen is True else {})
                self._pump.nudge()
        super()._receive(content)

    def _end(self) -> None:
        self._cluster = None
        self._cells.close()
        self._pump.stop()

    def close(self) -> None:
        if self._cluster is not None:
            self._end()
        super().close()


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


def _progress_of(cluster: Any) -> object:
    return (cluster.sim.callbacks, cluster.sim.now) if isinstance(cluster, SimulatedCluster) else None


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
