"""``gs.demo``: plays the demonstration that a class declares, as a film beside the run's message diagram."""

from __future__ import annotations

import contextlib
import warnings
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Final

import traitlets

from gostore.check.planned_requests import parse_client_requests
from gostore.check.specification import Specification
from gostore.core.errors import BadRequest, GoStoreError
from gostore.demonstration.rules import ClassicMistake, Rules, inherited_rules
from gostore.problems.declaration import problem_of
from gostore.problems.scenarios import sizes_of, specification_for
from gostore.protocol.assumptions import assumptions_of
from gostore.protocol.plain_text import plain_text
from gostore.protocol.presentation import Presentation, presentation_of
from gostore.protocol.values import short
from gostore.sim import simulate
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.protocol_control import ProtocolControl
from gostore.sim.quiescence import is_quiet
from gostore.sim.rerun import discard
from gostore.viz.film.captions import CHARACTERS_MAX, PAUSE_S, Caption
from gostore.viz.film.frames import Film
from gostore.viz.film.page import write_page
from gostore.viz.film.playback import player_data, shots_of
from gostore.viz.live.counterexample_films import film_counterexample
from gostore.viz.live.film_player import FilmPlayer
from gostore.viz.live.widget import ClusterView, film_of
from gostore.viz.messages.diagram import MessageDiagram, message_diagram
from gostore.viz.protocol_state.encodings import Encodings

DIAGRAM_NODES_MAX: Final = 7
"""The diagram of more nodes would not fit beside the film."""
DIAGRAM_WIDTH_PX_MAX: Final = 12_000
"""The diagram scrolls with the film, so it may be much wider than a figure."""
NO_DIAGRAM: Final = (
    "A message diagram of these {} nodes would not fit here. In your own run, select some of them with the "
    "argument nodes of cluster.message_diagram()."
)

LATENCY_S: Final = 0.005
"""The latency of an undeclared simulation. It is constant, so that the messages of a phase arrive together."""
ENDING_STEPS_MAX: Final = 100
ENDING_S_MAX: Final = 60.0
"""An undeclared script ends when the nodes rest, or after so many steps or seconds beyond its last request."""


class Demonstration(FilmPlayer):
    """A widget that plays a demonstration. ``gs.demo`` returns one, and its ``save`` writes a page that plays it.

    That of a library entry has a switch, which plays the entry's classic mistakes. The switch changes only what the
    screen shows: ``headlines``, ``diagram`` and ``caption`` belong to the film that ``gs.demo`` was asked for.
    """

    figure = traitlets.Unicode().tag(sync=True)
    autoplay = traitlets.Bool(default_value=True).tag(sync=True)
    rules: Any = traitlets.Dict().tag(sync=True)
    films: Any = traitlets.Dict().tag(sync=True)

    def __init__(self, film: Film, diagram: MessageDiagram | None, rules: Rules | None = None, first: str = "") -> None:
        """``rules`` has the mistakes of the switch, and ``first`` names the one that ``film`` shows, if any."""
        super().__init__(_narrated(film, diagram))
        self.figure = film.figure
        self.diagram: MessageDiagram | None = diagram
        """The message diagram of the run, or None if it would be unreadable."""
        self._rules = rules
        self._other_films: list[str] = []
        if rules is not None:
            self._other_films = [name for name in ("", *rules.mistakes) if name != first]
            mistakes = [{"name": one.name, "rule": one.rule, "summary": one.summary} for one in rules.mistakes.values()]
            self.rules = {"texts": rules.texts, "mistakes": mistakes, "first": first}
            self.on_msg(self._on_message)

    def _on_message(self, _widget: object, content: Any, _buffers: object) -> None:
        match content:
            case {"type": "film", "name": name} if name in self._other_films:
                self._add_film(name)

    def _add_film(self, name: str) -> None:
        """Give the switch the film of a mistake or, for "", that of the correct algorithm."""
        if name in self.films or self._rules is None:
            return
        played = _play_mistake(self._rules.mistakes[name]) if name else _play_script(self._rules.entry)
        film = _narrated(*played)
        self.films = self.films | {name: {"playback": player_data(shots_of(film)), "figure": film.figure}}

    def save(self, path: str | Path) -> Path:
        """Write the film to a file, and return its path.

        Args:
            path: An ``.html`` page gets the film, the switch and the films of all mistakes. A ``.gif`` file gets the
                film, and a ``.pdf``, ``.svg`` or ``.png`` file its last frame.

        Raises:
            ValueError: The file has another type.
            OSError: The file cannot be written.
        """
        path = Path(path)
        if path.suffix.lower() != ".html":
            return super().save(path)
        for name in self._other_films:
            self._add_film(name)
        mistakes = () if self._rules is None else self._rules.mistakes
        write_page(self._shots, path, self.figure, anchors=mistakes, rules=self.rules, films=self.films)
        return path


def _narrated(film: Film, diagram: MessageDiagram | None) -> Film:
    film.is_narrated = True
    film.figure = "" if diagram is None else diagram.svg()
    return film


def demo(cls: type, mistake: str | None = None) -> Demonstration:
    """Play the demonstration of a protocol class: a film whose headlines give the reasons, beside a message diagram.

    The class declares the demonstration with :func:`gostore.shows`, and a subclass inherits it. If a subclass takes
    another course than the script expects, the film ends there, with a ``RuntimeWarning``. Without a script, the nodes
    start, and get the declared requests or a few of the class's problem.

    The demonstration of a library entry has a switch that breaks one of its :func:`~gostore.rules`, and plays the
    counterexample up to the violation.

    Args:
        cls: An entry of ``gs.algorithms``, a variant of one with a classic mistake, or your own protocol class.
        mistake: The name of one of the entry's classic mistakes, such as ``"NeverSaves"`` for Paxos. The film is then
            the counterexample of that mistake.

    Returns:
        The player, which a notebook displays. Its ``save`` writes an ``.html`` page, and ``diagram.save`` a figure.

    Raises:
        BadRequest: The argument is no class, or its declared ``simulation`` returns no simulation of a protocol. Or
            the class is not an entry with this ``mistake``.
        ConfigError: The declaration is invalid.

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
    if not isinstance(cls, type):
        raise BadRequest(
            f"gs.demo takes a protocol class, such as gs.algorithms.Raft, got {cls!r:.60}; "
            "to choose its parameters, declare a simulation with gs.shows"
        )
    rules = inherited_rules(cls)
    chosen = _chosen_mistake(cls, rules, mistake)
    if chosen is not None:
        return Demonstration(*_play_mistake(chosen), rules, chosen.name)
    # The stored counterexamples are those of the entry, and say nothing about a user's subclass.
    return Demonstration(*_play_script(cls), rules if rules and rules.entry is cls else None)


def _chosen_mistake(cls: type, rules: Rules | None, name: object) -> ClassicMistake | None:
    """Return the mistake that ``name`` names or that ``cls`` is, or None. Raises :class:`BadRequest`."""
    mistakes = {} if rules is None else rules.mistakes
    if name is None:
        return next((mistake for mistake in mistakes.values() if mistake.cls is cls), None)
    if rules is None:
        raise BadRequest(
            f"mistake={name!r:.60}: only the entries of gs.algorithms have classic mistakes; to see a bug of your own "
            f"class, use gs.find_bugs({cls.__name__}).film()"
        )
    entry = rules.entry.__name__
    if not isinstance(name, str) or name not in mistakes:
        raise BadRequest(f"mistake={name!r:.60}: the mistakes of {entry} are {', '.join(map(repr, mistakes))}")
    if cls is not rules.entry:
        raise BadRequest(
            f"the counterexample of {name} is stored for {entry}, and not for its subclass {cls.__name__}; pass "
            f"gs.algorithms.{entry}. Or derive a class from both {mistakes[name].cls.__module__}.{name} and "
            f"{cls.__name__}, and use gs.find_bugs(ThatClass).film()"
        )
    return mistakes[name]


def _play_mistake(mistake: ClassicMistake) -> tuple[Film, MessageDiagram | None]:
    """Film the stored counterexample. Its caption is the mistake, and the consequence stands below the violation."""
    replay = mistake.counterexample()
    declared = presentation_of(mistake.cls)
    try:
        film = film_counterexample(replay, Encodings.for_replay(replay), too_late=None)
        run = replay.space_time(too_late=None, title="")
        diagram = _diagram_of(replay.cluster, partial(run.message_diagram, fields=declared.fields, hide=declared.hide))
    finally:
        discard(replay.cluster)
    last = film.frames[-1]
    story = last.picture["story"] | {"more": mistake.consequence}
    film.frames[-1] = replace(last, picture=last.picture | {"story": story})
    opening = f"Rule {mistake.rule} is broken. {mistake.summary}"
    film.captions.add(Caption(opening, film.frames[0].position, PAUSE_S, waits=False))
    film.captions.add(Caption("", film.frames[-2].position, PAUSE_S, waits=False))
    return film, diagram


def _play_script(cls: type) -> tuple[Film, MessageDiagram | None]:
    declared = presentation_of(cls)
    scenario = None if declared.simulation or declared.script or declared.requests else _scenario_of(cls)
    simulation = declared.simulation(cls) if declared.simulation else _simulate(cls, scenario)
    if not isinstance(simulation, SimProtocolCluster):
        raise BadRequest(f"the simulation of {cls.__name__} must return gs.simulate(cls, ...), got {simulation!r:.60}")
    if declared.script is not None:  # it may break an assumption in order to show what happens then
        simulation.model_watch.may_warn = False
    with simulation as cluster, contextlib.closing(cluster.view()) as view:
        try:
            (declared.script or partial(_send_requests, declared, scenario))(cluster, view)
        except (AssertionError, GoStoreError) as error:
            _report_deviation(cls, view, error)
        diagram = _diagram_of(cluster, partial(message_diagram, cluster.events))
        if diagram is None and len(cluster.nodes) > DIAGRAM_NODES_MAX:
            view.caption(NO_DIAGRAM.format(len(cluster.nodes)))
        return film_of(view), diagram


def _scenario_of(cls: type) -> Specification | None:
    """Return a small instance of the problem that a class declares, without faults, or None if it declares none."""
    if problem_of(cls) is None:
        return None
    return specification_for(cls, sizes_of(cls)[0], 0, is_small=True).replace(byzantine=None, crashes=0)


def _simulate(cls: type, scenario: Specification | None) -> Any:
    delay_s_max = assumptions_of(cls).max_delay_s
    return simulate(scenario or cls, latency=LATENCY_S if delay_s_max is None else min(LATENCY_S, delay_s_max / 2))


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
        cluster.ask_sync(node, kind, *args)
    log = cluster.interventions
    last_step = log.count_steps() + ENDING_STEPS_MAX
    if not is_quiet(cluster):
        ProtocolControl(cluster).advance(ENDING_S_MAX, lambda: log.count_steps() >= last_step or is_quiet(cluster))


def _report_deviation(cls: type, view: ClusterView, error: Exception) -> None:
    what = error.message if isinstance(error, GoStoreError) else str(error)
    text = f"{cls.__name__} departs from the script here" + (f": {what}" if what else ", so the film ends.")
    view.caption(short(text, CHARACTERS_MAX))
    warnings.warn(text, RuntimeWarning, stacklevel=4)


def _diagram_of(cluster: SimProtocolCluster, draw: Callable[..., MessageDiagram]) -> MessageDiagram | None:
    """Return the diagram of the run, or of its first request if it has many nodes. None if that is unreadable."""
    if len(cluster.nodes) > DIAGRAM_NODES_MAX:
        if not cluster.history.operations:
            return None
        draw = partial(draw, request=0, title="Only the first request, and the nodes that it reaches")
    try:
        diagram = draw(width_px_max=DIAGRAM_WIDTH_PX_MAX)
    except BadRequest:  # it is unreadable, or the request has reached no node
        return None
    nodes = {node for message in diagram.messages for node in (message.sender, message.receiver)}
    return diagram if 0 < len(nodes) <= DIAGRAM_NODES_MAX else None
