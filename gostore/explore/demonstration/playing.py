"""``gs.demo``: plays the demonstration that a class declares, as a film beside the run's message diagram."""

from __future__ import annotations

import contextlib
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Self, Unpack

import traitlets

from gostore.check.planned_requests import PlannedRequest, parse_client_requests
from gostore.check.specification import Specification
from gostore.common.errors import BadRequest, GoStoreError, RequestFailed
from gostore.common.system.files.local_paths import expand_home
from gostore.common.system.gc_tuning import fewer_collections
from gostore.common.usage_hints import (
    FAULT_KEYWORDS,
    NETWORK_KEYWORDS,
    SCENARIO_KEYWORDS,
    SEARCH_KEYWORDS,
    explains_keywords,
    first_argument_hint,
)
from gostore.explore.demonstration.mistake_films import film_mistake
from gostore.explore.demonstration.rules import ClassicMistake, Rules, inherited_rules
from gostore.explore.demonstration.rules import rules as rules_of
from gostore.problems.declaration import declared_problem, problem_of
from gostore.problems.given_nodes import Size, size_from
from gostore.problems.problem_run import link_count
from gostore.problems.refused_writes import ask_until_served, may_refuse
from gostore.problems.scenarios import first_view, sizes_of, specification_for, specify
from gostore.protocol.assumptions import assumptions_of
from gostore.protocol.plain_text import plain_text
from gostore.protocol.presentation import CHANNELS, Presentation, presentation_of
from gostore.protocol.roles import Role, roles_in
from gostore.protocol.solving_layers import first_serving
from gostore.protocol.topology import NetworkxGraph, topology_in
from gostore.protocol.values import short
from gostore.sim import simulate
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.control import ProtocolControl
from gostore.sim.protocol.quiescence import is_quiet
from gostore.sim.protocol.rerun import discard
from gostore.viz.film.captions import CHARACTERS_MAX
from gostore.viz.film.frames import Film
from gostore.viz.film.page import write_page
from gostore.viz.film.playback import player_data, shots_of
from gostore.viz.live.film_player import FilmPlayer
from gostore.viz.live.protocol.counterexample_films import FilmColors
from gostore.viz.live.widget import ClusterView, film_of, for_script
from gostore.viz.messages.diagram import MessageDiagram, message_diagram, rows_for_player
from gostore.viz.static_image import can_be_replaced

if TYPE_CHECKING:
    from gostore.public_types import MessageDiagramOptions

DEMO_NODES_MAX: Final = 100
"""Nobody could follow the steps of more nodes."""
DIAGRAM_NODES_MAX: Final = 7
"""The diagram of more nodes would not fit beside the film."""

LATENCY_S: Final = 0.005
"""The latency of an undeclared simulation. It is constant, so that the messages of a phase arrive together."""
ENDING_STEPS_MAX: Final = 100
ENDING_S_MAX: Final = 60.0
"""An undeclared script ends when the nodes rest, or after so many steps or seconds beyond its last request."""
ENDING_STEPS_PER_LINK: Final = 8
"""A large network gets this many steps for each of its links and nodes instead."""

_colors: Final[dict[type, FilmColors]] = {}
"""The colours of each library entry whose script has been filmed."""


class _Played(NamedTuple):
    """A film, the diagram that fits beside it, and the function that draws any diagram of its run."""

    film: Film
    diagram: MessageDiagram | None
    draw: Callable[..., MessageDiagram]


class Demonstration(FilmPlayer):
    """A widget that plays a demonstration. ``gs.demo`` returns one, and its ``save`` writes a page that plays it.

    That of a library entry has a switch, which plays the entry's classic mistakes. The switch changes only what the
    screen shows: ``headlines``, ``diagram`` and ``caption`` belong to the film that ``gs.demo`` was asked for.
    """

    diagram_rows = traitlets.Unicode().tag(sync=True)
    autoplay = traitlets.Bool(default_value=True).tag(sync=True)
    continuous = traitlets.Bool().tag(sync=True)
    """Whether the film plays on at each caption. Set it before the player is displayed."""
    rules: Any = traitlets.Dict().tag(sync=True)
    films: Any = traitlets.Dict().tag(sync=True)

    def __init__(
        self,
        film: Film,
        diagram: MessageDiagram | None,
        rules: Rules | None = None,
        first: str = "",
        *,
        draw: Callable[..., MessageDiagram] | None = None,
    ) -> None:
        """``rules`` has the mistakes of the switch, and ``first`` names the one that ``film`` shows, if any."""
        super().__init__(_narrated(film, diagram))
        self.diagram_rows = film.figure
        self.figure = "" if diagram is None else diagram.svg()
        """The SVG of the whole diagram."""
        self._correct_film: Film | None = None
        """The film of the script, if the switch has made it."""
        self.diagram: MessageDiagram | None = diagram
        """The message diagram of the run, or None if it would be unreadable."""
        self._draw_diagram = draw
        self._rules = rules
        self._other_films: list[str] = []
        if rules is not None:
            self._other_films = [name for name in ("", *rules.mistakes) if name != first]
            mistakes = [{"name": one.name, "rule": one.rule, "summary": one.summary} for one in rules.mistakes.values()]
            self.rules = {"texts": rules.texts, "mistakes": mistakes, "first": first}
            self.can_take_over = can_be_replaced()

    def _on_message(self, _widget: object, content: Any, _buffers: object) -> None:
        match content:
            case {"type": "film", "name": name} if name in self._other_films:
                self._add_film(name)
            case {"type": "take_over", "frame": int(frame), "film": ""} if self._correct_film is not None:
                self._take_over(self._correct_film, frame)
            case _:
                super()._on_message(_widget, content, _buffers)

    def _add_film(self, name: str) -> None:
        """Give the switch the film of a mistake or, for "", that of the correct algorithm."""
        if name in self.films or self._rules is None:
            return
        played = _play_mistake(self._rules.mistakes[name]) if name else _play_entry(self._rules.entry)
        film = _narrated(played.film, played.diagram)
        if not name:
            self._correct_film = film
        self.films = self.films | {name: {"playback": player_data(shots_of(film)), "figure": film.figure}}

    def film(self) -> Self:
        """Return the film, as the results of ``gs.run`` and ``gs.find_bugs`` do. It is this player."""
        return self

    def message_diagram(self, **options: Unpack[MessageDiagramOptions]) -> MessageDiagram:
        """Return the diagram beside the film, or draw another part of the run.

        Args:
            **options: The part to draw, such as ``nodes`` or ``until_s``, as for ``cluster.message_diagram``.

        Raises:
            BadRequest: An option is invalid, or the diagram would be unreadable.
        """
        if self.diagram is not None and not options:
            return self.diagram
        if self._draw_diagram is None:
            raise BadRequest("this player has only a film, and not its run; create it with gs.demo")
        return self._draw_diagram(**options)

    def save(self, path: str | Path) -> Path:
        """Write the film to a file, and return its path.

        Args:
            path: An ``.html`` page gets the film, the switch and the films of all mistakes. A ``.gif`` file gets the
                film, and a ``.pdf``, ``.svg`` or ``.png`` file its last frame.

        Raises:
            ValueError: The file has another type.
            OSError: The file cannot be written.
        """
        path = Path(expand_home(path))
        if path.suffix.lower() != ".html":
            return super().save(path)
        for name in self._other_films:
            self._add_film(name)
        mistakes = () if self._rules is None else self._rules.mistakes
        write_page(self._shots, path, self.diagram_rows, anchors=mistakes, rules=self.rules, films=self.films)
        return path


def _narrated(film: Film, diagram: MessageDiagram | None) -> Film:
    film.is_narrated = True
    film.figure = "" if diagram is None else rows_for_player(diagram)
    return film


@explains_keywords(
    {
        ("ask", "seed", "within_s", "channels", "byzantine", "others", *NETWORK_KEYWORDS): "to film a run of your own "
        "choice, use gs.run(TheClass, {keyword}=...).film()",
        (*FAULT_KEYWORDS, *SCENARIO_KEYWORDS): "gs.find_bugs(gs.problems.specify(TheClass, {keyword}=...)) searches "
        "such runs, and with gs.simulate you inject faults yourself",
        SEARCH_KEYWORDS: "it is an argument of gs.find_bugs",
        CHANNELS: "declare it with @gs.shows({keyword}=...), or use gs.run(TheClass).film({keyword}=...)",
    },
    otherwise="a parameter of the class goes into gs.run(TheClass, {keyword}=...).film()",
)
def demo(
    cls: type | Mapping[str, type | Role],
    mistake: str | int | NetworkxGraph | None = None,
    *,
    nodes: int | Sequence[str] | NetworkxGraph | None = None,
) -> Demonstration:
    """Play the demonstration of a protocol class: a film whose headlines give the reasons, beside a message diagram.

    The class declares the demonstration with :func:`gostore.shows`, and a subclass inherits it. If a subclass takes
    another course than the script expects, the film ends there, with a ``RuntimeWarning``. Without a script, the nodes
    start, and get the declared requests or a few of the class's problem.

    The demonstration of a library entry has a switch that breaks one of its :func:`~gostore.rules`, and plays the
    counterexample up to the violation.

    Args:
        cls: An entry of ``gs.algorithms``, a variant of one with a classic mistake, or your own protocol class.
            A mapping of roles plays a few requests of the problem that some of them declare.
        mistake: The name of one of the entry's classic mistakes, such as ``"NeverSaves"`` for Paxos. The film is then
            the counterexample of that mistake. A number or a graph in this place stands for ``nodes``.
        nodes: The number of nodes, up to 100, or their names, or a networkx graph. If the script is written for other
            nodes, the class's default workload plays in its place.

    Returns:
        The player, which a notebook displays. Its ``save`` writes an ``.html`` page, and ``diagram.save`` a figure.

    Raises:
        BadRequest: The argument is no class, or its declared ``simulation`` returns no simulation of a protocol. Or
            the class is not an entry with this ``mistake``.
        ConfigError: The declaration is invalid, or the nodes are not as the class assumes.

    Example::

        @gs.shows(requests=["greet"])
        class Greeter:
            def on_request(self, request):
                self.me.explain("greets {} peers", len(self.me.peers))
                for peer in self.me.peers:
                    self.me.send(peer, "hello")
                return "done"

            def on_message(self, sender, message):
                self.me.deliver(message)

        assert gs.demo(Greeter).diagram.phases == ["hello"]
    """
    if nodes is None and not isinstance(mistake, str | bool | type | list | tuple):
        nodes, mistake = mistake, None
    if isinstance(cls, Mapping):
        return _demo_of_roles(cls, mistake, nodes)
    if not isinstance(cls, type):
        raise BadRequest(
            f"gs.demo takes a protocol class, such as gs.algorithms.Raft, got {cls!r:.60}"
            + (
                first_argument_hint(cls)
                or "; to choose its parameters, use gs.run(...).film(), or declare them with gs.shows"
            )
        )
    rules = inherited_rules(cls)
    chosen = _chosen_mistake(cls, rules, mistake)
    if chosen is not None:
        if nodes is not None:
            raise BadRequest(
                f"the counterexample of {chosen.name} is stored with its nodes, so leave nodes= out. To search for one "
                f"on other nodes, use gs.find_bugs(gs.rules(TheEntry).mistakes[{chosen.name!r}].cls, nodes=...).film()"
            )
        played = _play_mistake(chosen)
        return Demonstration(played.film, played.diagram, rules, chosen.name, draw=played.draw)
    size = None if nodes is None else size_from(cls, nodes, call="gs.demo", nodes_max=DEMO_NODES_MAX)
    # The stored counterexamples are those of the entry on its own nodes, and say nothing about a user's subclass.
    has_switch = rules is not None and rules.entry is cls and size is None
    with fewer_collections():
        played = _play_entry(cls) if has_switch else _play_script(cls, size)
    return Demonstration(played.film, played.diagram, rules if has_switch else None, draw=played.draw)


def _demo_of_roles(roles: Any, mistake: object, nodes: Any) -> Demonstration:
    if mistake is not None:
        raise BadRequest(f"mistake={mistake!r:.60}: roles have no classic mistakes; use gs.find_bugs(roles).film()")
    declared_problem(roles)
    size = size_from(roles, sizes_of(roles)[0] if nodes is None else nodes, call="gs.demo", nodes_max=DEMO_NODES_MAX)
    cls = first_serving(roles_in(roles)).protocol
    with fewer_collections():
        played = _play_script(cls, size, _without_script(roles, presentation_of(cls)), roles)
    return Demonstration(played.film, played.diagram, draw=played.draw)


def _chosen_mistake(cls: type, rules: Rules | None, name: object) -> ClassicMistake | None:
    """Return the mistake that ``name`` names or that ``cls`` is, or None. Raises :class:`BadRequest`."""
    mistakes = {} if rules is None else rules.mistakes
    if name is None:
        return next((mistake for mistake in mistakes.values() if mistake.cls is cls), None)
    of_nodes = (
        "" if str(name).isidentifier() else "; to choose the nodes, write nodes=5, or pass names or a graph there"
    )
    if rules is None:
        raise BadRequest(
            f"mistake={name!r:.60}: only the entries of gs.algorithms have classic mistakes; to see a bug of your own "
            f"class, use gs.find_bugs({cls.__name__}).film(){of_nodes}"
        )
    entry = rules.entry.__name__
    if not isinstance(name, str) or name not in mistakes:
        raise BadRequest(
            f"mistake={name!r:.60}: the mistakes of {entry} are {', '.join(map(repr, mistakes))}{of_nodes}"
        )
    if cls is not rules.entry:
        raise BadRequest(
            f"the counterexample of {name} is stored for {entry}, and not for its subclass {cls.__name__}; pass "
            f"gs.algorithms.{entry}. Or derive a class from both {mistakes[name].cls.__module__}.{name} and "
            f"{cls.__name__}, and use gs.find_bugs(ThatClass).film()"
        )
    return mistakes[name]


def _play_entry(entry: type) -> _Played:
    """Film the script of a library entry, and keep its colours for the films of its mistakes."""
    played = _play_script(entry)
    _colors[entry] = FilmColors.of(played.film)
    return played


def _play_mistake(mistake: ClassicMistake) -> _Played:
    """Film the stored counterexample in the colours of the correct algorithm's film, and draw its diagram."""
    entry = rules_of(mistake.cls).entry
    if entry not in _colors:
        _play_entry(entry)
    colors = _colors[entry]
    replay = mistake.counterexample()
    declared = presentation_of(mistake.cls)
    try:
        film = film_mistake(mistake, replay, colors)
        run = replay.space_time(too_late=None, title="")
        run.whole_run().first_labels = colors.types
        draw = partial(run.message_diagram, fields=declared.fields, hide=declared.hide)
        diagram = _diagram_of(replay.cluster, draw)
    finally:
        discard(replay.cluster)
    return _Played(film, diagram, draw)


def _play_script(
    cls: type, size: Size | None = None, declared: Presentation | None = None, roles: Any = None
) -> _Played:
    """Film the script. If it does not fit the ``size`` that the user has chosen, film the default workload."""
    declared = declared or presentation_of(cls)
    protocol = roles or cls
    scenario = None if declared.simulation or declared.script or declared.requests else _scenario_of(protocol, size)
    simulation = declared.simulation(cls) if declared.simulation else _simulate(protocol, scenario, size)
    if not isinstance(simulation, SimProtocolCluster):
        raise BadRequest(f"the simulation of {cls.__name__} must return gs.simulate(cls, ...), got {simulation!r:.60}")
    if declared.script is not None:  # it may break an assumption in order to show what happens then
        simulation.model_watch.may_warn = False
    # An inherited script may name figures that the subclass has replaced.
    is_own_story = all(presentation_of(base).script is not declared.script for base in cls.__bases__)
    with simulation as cluster:
        if declared.simulation and size is not None and not _has_size(cluster, size):
            return _play_script(cls, size, _without_script(cls, declared))
        with contextlib.closing(for_script(cluster.view())) as view:
            try:
                (declared.script or partial(_send_requests, declared, scenario))(cluster, view)
            except (AssertionError, GoStoreError, LookupError) as error:
                if size is not None and declared.script and not declared.simulation:  # it expects the default nodes
                    return _play_script(cls, size, _without_script(cls, declared))
                if not isinstance(error, AssertionError | GoStoreError):
                    raise
                _report_deviation(cls, view, error)
                is_own_story = False
            draw = partial(message_diagram, cluster.events)
            diagram = _diagram_of(cluster, draw)
            film = film_of(view, checks_figures=is_own_story)
            film.is_abridged = declared.cls is not None
            return _Played(film, diagram, draw)


def _has_size(cluster: SimProtocolCluster, size: Size) -> bool:
    if isinstance(size, int):
        return len(cluster.nodes) == size
    return list(cluster.nodes) == list(size) and cluster.topology == topology_in(size)


def _without_script(cls: type, declared: Presentation) -> Presentation:
    """Return the declaration that plays the problem's workload or, without a problem, the declared requests."""
    return replace(declared, simulation=None, script=None, requests=() if problem_of(cls) else declared.requests)


def _scenario_of(cls: type, size: Size | None = None) -> Specification | None:
    """Return a small instance of the problem that a class declares, without faults, or None if it declares none."""
    if (problem := problem_of(cls)) is None:
        return None
    if size is None or isinstance(size, int):
        return specification_for(cls, size or sizes_of(cls)[0], 0, is_small=True).replace(byzantine=None, crashes=0)
    scenario = specify(cls, size)
    problem.refuse_input(first_view(scenario))
    return scenario


def _simulate(cls: type, scenario: Specification | None, size: Size | None) -> Any:
    delay_s_max = assumptions_of(cls).max_delay_s
    latency_s = LATENCY_S if delay_s_max is None else min(LATENCY_S, delay_s_max / 2)
    return simulate(scenario, latency=latency_s) if scenario else simulate(cls, size, latency=latency_s)


def _send_requests(
    declared: Presentation, scenario: Specification | None, cluster: SimProtocolCluster, view: ClusterView
) -> None:
    """The script of a class that declares none."""
    names = list(cluster.nodes)
    requests = [(names[0], kind, args) for kind, *args in declared.requests]
    if scenario is not None:
        clients = parse_client_requests(scenario.ask, cluster.topology or names)
        requests = [(names[request.node], request.kind, list(request.args)) for client in clients for request in client]
    for node, kind, args in requests:
        view.caption(short(f"A client sends {kind}({', '.join(map(plain_text, args))}) to {node}.", CHARACTERS_MAX))
        try:
            cluster.ask_sync(node, kind, *args)
        except RequestFailed as error:
            if scenario is None or not error.definite or not may_refuse(problem := declared_problem(scenario.protocol)):
                raise
            view.caption(f"{node} refuses, so the client tries the nodes in turn.")
            request = PlannedRequest("client", scenario.names.index(node), kind, tuple(args))
            cluster.run(ask_until_served(cluster, scenario, request, cluster.sim.now + problem.patience_s))
    log = cluster.interventions
    steps_max = max(ENDING_STEPS_MAX, ENDING_STEPS_PER_LINK * (len(names) + link_count(cluster)))
    last_step = log.count_steps() + steps_max
    if not is_quiet(cluster):
        ProtocolControl(cluster).advance(ENDING_S_MAX, lambda: log.count_steps() >= last_step or is_quiet(cluster))


def _report_deviation(cls: type, view: ClusterView, error: Exception) -> None:
    what = error.message if isinstance(error, GoStoreError) else str(error)
    text = f"{cls.__name__} departs from the script here" + (f": {what}" if what else ", so the film ends.")
    view.caption(short(text, CHARACTERS_MAX))
    warnings.warn(text, RuntimeWarning, stacklevel=5)


def _diagram_of(cluster: SimProtocolCluster, draw: Callable[..., MessageDiagram]) -> MessageDiagram | None:
    """Return the diagram of the run, or of its first request if it has many nodes. None if that is unreadable."""
    if len(cluster.nodes) > DIAGRAM_NODES_MAX:
        if not cluster.history.operations:
            return None
        draw = partial(draw, request=0, title="Only the first request, and the nodes that it reaches")
    try:
        diagram = draw()
    except BadRequest:  # it is unreadable, or the request has reached no node
        return None
    nodes = {node for message in diagram.messages for node in (message.sender, message.receiver)}
    return diagram if 0 < len(nodes) <= DIAGRAM_NODES_MAX else None
