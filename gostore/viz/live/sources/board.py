"""The *board*, which shows several graphs of one cluster: ``cluster.view(["ring", "replicas", "gossip"])``.

Each pane marks its own changes, and fails by itself. :mod:`gostore.viz.graphs.board` joins their pictures into one
sketch. The headline tells the cause, and each pane only its effect. All panes show the same moment, so none replays by
itself.
"""

from __future__ import annotations

from collections.abc import Hashable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final, NoReturn

import networkx as nx

from gostore.clusters import Testbed
from gostore.clusters.view_access import has_stopped
from gostore.common.errors import BadRequest, NotSupported
from gostore.common.plural import plural
from gostore.faults.injector import can_inject
from gostore.faults.link_rules import LinkRule
from gostore.viz.cluster.graph_changes import GraphChanges, Moment
from gostore.viz.cluster.store_graphs import LiveReader
from gostore.viz.cluster.view_model import Picture, graph_picture, graph_ring, node_ids
from gostore.viz.graphs.board import Board, Pane
from gostore.viz.graphs.layouts import drawing_of, follow_errors
from gostore.viz.graphs.scene import Scene
from gostore.viz.graphs.vertex_pane import VertexPane
from gostore.viz.graphs.wording import describe_failure
from gostore.viz.live.control.controls import failed_links
from gostore.viz.live.sources.panes import VERTICES_MAX, GraphPane, PanesSource, marks_for
from gostore.viz.protocol_state.network_sides import partition_of
from gostore.viz.status.app_words import DEAD
from gostore.viz.status.headline import names_of, story_of
from gostore.viz.status.node_names import shown_names, with_labels
from gostore.viz.status.partitions import running_nodes
from gostore.viz.store_table.table import Selection

if TYPE_CHECKING:
    from gostore.clusters.journal.rumour import Rumour
    from gostore.common.view_arguments import GraphSource
    from gostore.protocol.topology import Topology
    from gostore.viz.live.control.controller import LiveViewController
    from gostore.viz.status.state import DisplayState

PANES_MAX: Final = 24
_DEAD: Final = {"down", "failed", *DEAD}


class BoardSource(PanesSource):
    """Lays several panes out as one picture, with the buttons for faults."""

    def __init__(
        self, view: LiveViewController, cluster: Any, graphs: Sequence[GraphSource], layout: Any, update_s: float | None
    ) -> None:
        if layout is not None:
            raise BadRequest("a list of graphs takes no layout=; let a function set its vertices' pos")
        adds_apps = isinstance(cluster, Testbed) and bool(cluster.apps) and "apps" not in graphs
        super().__init__(view, cluster, _panes_of(cluster, graphs, further=["apps"] * adds_apps), update_s)
        self._wanted = list(self.panes)
        """The titles, in the order in which their panes get the room."""
        if adds_apps:
            self._wanted.insert(1, self._wanted.pop())
        self._board = Board()
        self._changes = GraphChanges("")
        self._episode: tuple[Moment, Moment] | None = None
        # A user's function may read another cluster or a later poll, which must not reach the store's pictures.
        self._users_reader = LiveReader(cluster)
        self._users_reader.places = self._reader.places
        self._group: tuple[str, ...] = ()
        """The nodes that were added to the selected one, to be isolated together with it."""
        self._failures: tuple[Exception, ...] = ()
        """The error of each pane that is not current."""
        self._selected_after: Moment | None = None
        """The beginning of the episode in which the selection was made."""

    def assign(self, graph: nx.Graph) -> NoReturn:
        raise BadRequest("a board draws the graphs of its list; add a function that returns this one")

    def prepare_pulse(self, start: Hashable, end: Hashable) -> NoReturn:
        raise NotSupported("a board animates no messages; call pulse on the view of a single graph")

    # -- reading

    @property
    def _topology(self) -> Topology | None:
        """The network of a protocol that runs on a graph."""
        return getattr(self.cluster, "topology", None)

    def _take_snapshot(self, age_s_max: float = 0.0) -> dict[str, Any]:
        snapshot = super()._take_snapshot(age_s_max)
        if self._topology is None:
            return snapshot
        # The snapshot's cut links reveal the sides only if each node has a link to every other.
        rules = [fault.links for fault in self.cluster.faults.active if isinstance(fault.links, LinkRule)]
        return snapshot | {"partition": partition_of(running_nodes(snapshot), rules, self._topology)}

    def _read_panes(self) -> None:
        if self.store is not None:
            # No other view can poll meanwhile. The replicas come first, because they may need further polls.
            with self.store.polling:
                for pane in sorted(self.panes.values(), key=lambda pane: pane.kind != "replicas"):
                    if pane.kind:
                        self._read_pane(pane, self._reader)
        for pane in self.panes.values():
            if not pane.kind:
                self._read_pane(pane, self._users_reader)

    def _read_pane(self, pane: GraphPane, reader: LiveReader) -> None:
        try:
            pane.read(self.cluster, reader)
            pane.error = None
        except Exception as error:  # The user's function may raise anything, and its pane shows it.
            if has_stopped(self.cluster):
                raise  # The board keeps its last picture.
            pane.error = error

    def _show_panes(self, moment: DisplayState) -> None:
        with self.view.drawing:
            for pane in self.panes.values():
                if pane.error is None:
                    self._advance_pane(pane, moment)
            self._episode = self._changes.advance(nx.Graph(), moment, self._empty_picture)
        self._lay_out()
        graphs = {title: pane.graph for title, pane in self.panes.items()}
        self.view.front.publish("graphs", graphs)
        self.view.front.publish("graph", next(iter(graphs.values())))

    def _advance_pane(self, pane: GraphPane, moment: DisplayState) -> None:
        try:
            pane.advance(moment)
            if pane.kind == "gossip":
                self._news = self._news_in(pane.graph)
                if self._news is not None and (self._played is None or self._played.epoch != self._news.epoch):
                    self.replays.rumour = None  # The news takes the place of a rumour that the user has chosen.
                self._played = self._news
        except Exception as error:  # A user's attributes may be anything.
            pane.error = error

    def _note_hidden(self) -> None:
        super()._note_hidden()
        self._changes.was_hidden = True

    def show_rumour(self, rumour: Rumour) -> None:
        """Show how a rumour has spread, until there is further news."""
        if self._pane_of("gossip") is None:
            raise NotSupported('this board has no pane for a rumour; add "gossip" to its list')
        with self._updating:
            self.read()
            self.replays.rumour = None if self._news is not None and self._news.epoch == rumour.epoch else rumour
            self._lay_out()

    # -- the picture

    def _empty_picture(self) -> Picture:
        return graph_picture(nx.Graph(), title=" · ".join(self.panes)) | {"facts": []}

    def _lay_out(self) -> None:
        with self.view.drawing:
            if self._episode is None:
                return
            before, now = self._episode
            scene = Scene(nx.DiGraph(), nx.DiGraph(), now.cluster, before.cluster, marks=self._marks)
            # Selecting a node never hides the effect of a fault, or of what has happened since.
            is_selected = before is self._selected_after and not scene.faults
            selected = self.subject.selection.text_in("members") if is_selected else ""
            errors = {title: pane.error for title, pane in self.panes.items() if pane.error}
            panes = []
            for title, pane in self.panes.items():
                try:
                    panes.append(self._draw_pane(title, pane, selected))
                except Exception as error:  # The other panes go on, and the next update tries again.
                    errors[title] = error
                    panes.append(Pane(title, VertexPane(self._empty_picture(), {}), describe_failure(error)))
            picture = self._empty_picture() | {
                **self._board.lay_out(panes, self._wanted),
                "story": {part: self._labelled(words) for part, words in _headline(scene).items()},
                "pane_answers": [f"{pane.title}: {pane.problem or pane.drawing.answer[0]}" for pane in panes],
                "chosen": self._describe_chosen(_states_in(now.cluster), self._chosen(now.cluster)),
                "can": self._actions(_states_in(now.cluster), self._chosen(now.cluster)),
                "choices": self._choices(now.cluster),
            }
            self._failures = tuple((self._board.errors | errors).values())
            if not self.problem:
                self._report_error(next(iter(self._failures), None))
            if self._has_own_graphs():
                picture["shows_vertices"] = self._wants_vertices
            self._laid_out = picture, graph_ring(nx.Graph())
            self.view.publish_picture()

    def _draw_pane(self, title: str, pane: GraphPane, selected: str) -> Pane:
        problem = describe_failure(pane.error, pane.function) if pane.error else ""
        if pane.episode is None:
            return Pane(title, VertexPane(self._empty_picture(), {}), problem)
        _, now = pane.episode
        if pane.kind and not (self._wants_vertices and len(now.graph) <= VERTICES_MAX):
            selected = selected if selected in (now.graph if pane.kind == "apps" else now.states) else ""
            scene = replace(self.scene_of(pane), selected=selected, marks=marks_for(pane.kind, self._marks))
            if self._wants_vertices and not problem:
                problem = f"{len(now.graph):,} vertices exceed {VERTICES_MAX:,}, and are not drawn."
            steps = len(scene.rumour.arrivals) if scene.rumour else 0
            return Pane(title, drawing_of(scene), problem, steps, scene.own_classes())
        return Pane(title, VertexPane(self._draw_vertices(pane), self._members(now)), problem)

    def _members(self, now: Moment) -> dict[str, str]:
        """Return the node that each vertex stands for. A vertex has the node's name, or its label in the network."""
        members: dict[Hashable, str] = {name: name for name in _states_in(now.cluster)}
        if self._topology is not None:
            members |= {label: name for name, label in self._topology.labels.items()}
        return {text: members[vertex] for vertex, text in node_ids(list(now.graph)).items() if vertex in members}

    def _labelled(self, words: str) -> str:
        return with_labels(words, shown_names(self._topology))

    def draw(self) -> tuple[Picture, dict[str, Any]]:
        picture, ring = super().draw()
        return picture | {"can": [], "choices": {}} if picture["status"] == "stopped" else picture, ring

    def _describe_outdated(self) -> str:
        return super()._describe_outdated() if self.problem else f"{plural(len(self._failures), 'pane')} not updated"

    # -- the selection and the buttons

    def _check_subject(self, row: str | None) -> None:
        if not (row == "members" or self._pane_of("ring") or (self._pane_of("replicas") and row is not None)):
            raise self._refuse_subject('no pane can follow that; add "ring" or "replicas" to the list')

    def _set_selection(self, selection: Selection) -> None:
        super()._set_selection(selection)
        self._group = ()
        self._selected_after = None if self._episode is None else self._episode[0]

    def _chosen(self, moment: DisplayState) -> list[str]:
        chosen = self.subject.selection.text_in("members"), *self._group
        return [name for name in _states_in(moment) if name in chosen]

    def _choices(self, moment: DisplayState) -> dict[str, dict[str, Any]]:
        """Return what selecting each node, or "" for none, would offer. A page cannot ask while a cell runs."""
        states = _states_in(moment)
        selections = {"": [], **{name: [name] for name in states}}
        return {
            name: {"chosen": self._describe_chosen(states, names), "can": self._actions(states, names)}
            for name, names in selections.items()
        }

    def _describe_chosen(self, states: Mapping[str, str], names: list[str]) -> dict[str, Any] | None:
        if not names:
            return None
        state = states[names[0]] if len(names) == 1 else "selected"
        return {"names": names, "label": self._labelled(names_of(names, 3)), "state": state}

    def _actions(self, all_states: Mapping[str, str], names: list[str]) -> list[str]:
        """Return the buttons that apply to this cluster and these selected nodes."""
        cluster = self.cluster
        states = {all_states[name] for name in names}
        actions = []
        if len(names) == 1:
            is_dead = states <= _DEAD
            words = ["restart"] if is_dead else ["kill", "stop", "pause", "resume"]
            actions = [word for word in words if can_inject(cluster.faults, word, names[0])]
        if 0 < len(names) < len(all_states) and states - {*_DEAD, "cut off"}:
            actions.append("cut")
        if cluster.faults.active or failed_links(cluster):
            actions.append("heal")
        if self.store is not None and cluster.backend != "hosts":
            actions.append("add")
        return actions

    def handle(self, content: Any) -> None:
        controls = self.view.controls
        match content:
            case {"type": "pick", "kind": "pane", "name": str(title)} if title in self.panes:
                self._wanted = [title, *(other for other in self._wanted if other != title)]
                self._lay_out()
            case {"type": "choose", "nodes": list(names), "id": number}:
                self._choose_nodes([str(name) for name in names])
                self.view.front.send({"type": "chosen", "id": number})
            case {"type": "act", "what": str(what), "nodes": list(names)}:
                controls.perform(what, lambda: controls.inject(what, names))
            case _:
                super().handle(content)

    def _choose_nodes(self, names: list[str]) -> None:
        with self._updating:
            self._follow_picked(Selection(names[0], "members") if names else Selection())
            if names[1:]:
                self._group = tuple(names[1:])
                self._lay_out()


def _panes_of(cluster: Any, graphs: Sequence[GraphSource], further: Sequence[str]) -> dict[str, GraphPane]:
    """Return the panes by title: the name of a graph or a function, or "graph 2" for a nameless second one."""
    if not 0 < len(graphs) <= PANES_MAX:
        raise BadRequest(f'graph has {len(graphs):,} items: expected 1 to {PANES_MAX}, such as ["ring", "gossip"]')
    panes = [GraphPane.of(cluster, graph) for graph in (*graphs, *further)]
    kinds = [pane.kind for pane in panes]
    by_title: dict[str, GraphPane] = {}
    for number, pane in enumerate(panes, 1):
        if pane.kind in by_title:
            raise BadRequest(f"graph has {pane.kind!r} twice; list each of the store's graphs once")
        name = str(getattr(pane.function, "__name__", ""))
        is_usable = name.isidentifier() and name not in (*by_title, *kinds)
        by_title[pane.kind or (name if is_usable else f"graph {number}")] = pane
    return by_title


def _states_in(moment: DisplayState) -> dict[str, str]:
    """Return the state of all that the user can select: the nodes, and the apps beside a store."""
    return {**moment.states, **{app["name"]: app["state"] for app in moment.snapshot.get("apps", ())}}


def _headline(scene: Scene) -> dict[str, str]:
    """Return the main view's headline, with the joins, returns and removals of the episode."""
    story = story_of(scene.cluster, scene.earlier)
    more = "" if scene.cluster.snapshot.get("kind") == "protocol" else story["more"]  # It counts messages.
    return {"head": story["head"], "more": " ".join([more, *follow_errors(scene)]).strip()}
