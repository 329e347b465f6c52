"""The notebook widget for the game that ``gs.play(Turn, 3)`` opens, controlled with the mouse or the keyboard."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from os import PathLike
from pathlib import Path
from typing import Any, Final

import traitlets

from gostore.core.errors import BadRequest, ConfigError, GoStoreError
from gostore.core.events import Event
from gostore.explore import explore
from gostore.explore.counterexample_token import Token
from gostore.explore.model.global_state import Budget
from gostore.explore.replay.recording_replay import RecordingReplay, replay_recording
from gostore.explore.replay.to_schedule import schedule_of
from gostore.explore.search.subsumption_search import Invariant
from gostore.explore.search_config import Setup, setup
from gostore.play.from_run import asks_of_recording, asks_of_run, steps_of_run, take_recorded
from gostore.play.game import POSITIONS_MAX, Game, GameTokenStep, Option
from gostore.play.game_events import GameJournal
from gostore.play.request_discovery import ROUNDS, find_request_kinds, infer_check
from gostore.protocol import prepare
from gostore.recordings.recorder import BEGUN
from gostore.recordings.recording import Recording, as_recording
from gostore.viz.assets import HOME, build_widget_module
from gostore.viz.spacetime.model import SpaceTime
from gostore.viz.spacetime.step_player import state_after
from gostore.viz.static_image import live_image
from gostore.viz.widget_base import FallbackWidget

LIMIT_S: Final = 10.0
"""The time limit of the search behind the button "Show me how it breaks"."""
SEARCHED: Final = 3
"""The maximum number of clients, and of requests per client, in the search behind "Show me how it breaks"."""
KEEP_S: Final = 1.5
"""The idle time before the notebook's saved image of the game is updated. Rewriting the output disturbs a player."""
WIDTH_PX: Final = 720
TIMERS: Final = 50
CRASHES: Final = 5
DOUBLES: Final = 50
"""The default number of duplicated messages allowed in a game. The two constants above limit timers and crashes."""
BEFORE: Final = 30
"""The number of steps before the violation at which a game starts, if the whole recording cannot be played."""


class Player(FallbackWidget):
    """The notebook widget for an interactive game; see :func:`play`. ``game`` holds its tree of positions."""

    _esm = build_widget_module(HOME / "cards.js", Path(__file__).with_name("play.js"))
    _css = (HOME / "cards.css").read_text(encoding="utf-8") + Path(__file__).with_name("play.css").read_text("utf-8")
    title = traitlets.Unicode().tag(sync=True)
    names = traitlets.List(traitlets.Unicode()).tag(sync=True)
    view = traitlets.Dict().tag(sync=True)
    """The current position, as the data that the front end draws."""
    picture = traitlets.Unicode().tag(sync=True)
    """The space-time diagram of the current position, as SVG. It is large, so it is sent after ``view``."""

    def __init__(
        self, found: Setup, budget: Budget, always: Invariant | None, title: str, answers: str = "any"
    ) -> None:
        self._config, self.budget, self._always, self._answers = found, budget, always, answers
        self.game = Game(found, budget, always, answers)
        self._options: list[Option] = []
        self._keeper: asyncio.TimerHandle | None = None
        self._wrong = ""
        super().__init__(title=title, names=list(found.names))
        self._draw()
        self.on_msg(self._on_message)

    # the public interface

    @property
    def token(self) -> str:
        """The steps so far as a replay token for ``gs.replay(player.token, Turn)``. It contains no code."""
        return str(self.game.token())

    @property
    def schedule(self) -> list[tuple[Any, ...]] | None:
        """The shortened counterexample as timed requests and faults, for the labs' "break it".

        It is None if there is no violation, or if requests and faults cannot express it.
        """
        if not self.game.now.wrong:
            return None
        return schedule_of(replace(self.game.token(), steps=self.game.fewest()), self._config, self._always)

    @property
    def steps(self) -> list[str]:
        """The steps that led to the current position, with one sentence for each."""
        return [position.words for position in self.game.path()[1:]]

    def space_time(self) -> SpaceTime:
        """Return the steps so far as a space-time diagram."""
        story = GameJournal(self.game)
        return story.diagram(story.sentence() if self.game.now.wrong else self.title, WIDTH_PX)

    def save(self, path: str | Path) -> Path:
        """Write the diagram to a ``.pdf``, ``.svg`` or ``.png`` file."""
        return self.space_time().save(path)

    def __repr__(self) -> str:
        return f"<{self.title}: {self._wrong or f'{len(self.steps)} steps, nothing is wrong'}>"

    # messages from the front end

    def _on_message(self, _: Any, content: Any, __: Any) -> None:
        note = ""
        try:
            match content:
                case {"type": "act", "option": int(number)} if 0 <= number < len(self._options):
                    self.game.act(self._options[number].step)
                case {"type": "go", "to": int(number)}:
                    self.game.go(number)
                case {"type": "again"}:
                    self.game = Game(self._config, self.budget, self._always, self._answers)
                case {"type": "search"}:
                    note = self._search()
                case _:
                    return
        except GoStoreError as error:
            note = error.message
        self._draw(note)
        self._keep_soon()

    def _search(self) -> str:
        """Search for the shortest counterexample, load it into the game, and return a message for the player."""
        result = explore(
            self._config.programs[0], len(self.names), ask=_first_requests(self._config), check=self._config.check,
            always=self._always, timers=min(self.budget.timers, 3), crashes=min(self.budget.crashes, 1),
            others=dict(zip(self.names, self._config.programs, strict=True)), channels=self._config.channels,
            limit_s=LIMIT_S,
        )  # fmt: skip
        if result.token is None:
            return result.sentence
        return self.load(Token.parse(result.token).steps)

    def begin(self, steps: Iterable[GameTokenStep], note: str) -> None:
        """Take ``steps`` from the start, let the player continue from there, and show the message ``note``."""
        self.game.load(steps)
        self._draw(note)

    def load(self, steps: Iterable[GameTokenStep]) -> str:
        """Add ``steps`` as a branch, go back to the start, and return a sentence that says where they lead."""
        self.game.load(steps)
        end = self.game.at
        wrong = GameJournal(self.game).sentence()
        self.game.at = 0
        return f"{wrong}, after {len(self.game.path(end)) - 1} steps. Press the right arrow to see them."

    # drawing

    def _draw(self, note: str = "") -> None:
        game = self.game
        self._options = game.options()
        story = GameJournal(game)
        now = game.now
        self._wrong = story.sentence() if now.wrong else ""
        steps = len(game.path()) - 1
        says = now.words
        if now.wrong:
            fewer = len(game.fewest())
            says += f". You broke it in {steps} steps." + (
                f" {fewer} are enough." if fewer < steps else " Nobody needs fewer."
            )
        before = game.positions[now.parent] if now.parent is not None else now
        self.view = {
            "at": game.at, "steps": steps, "says": says, "note": note, "wrong": self._wrong,
            "nodes": self._nodes(game.attributes(now), story.events), "before": self._nodes(game.attributes(before)),
            "flight": self._flight(),
            "options": [[o.node, o.kind, o.words, o.off] for o in self._options],
            "tree": [[p.parent, p.words, bool(p.wrong)] for p in game.positions],
            "lights": self._lights(),
        }  # fmt: skip
        self.picture = story.diagram(self._wrong or self.title, WIDTH_PX).svg()

    def _nodes(self, held: Mapping[str, Mapping[str, str]], events: Sequence[Event] = ()) -> dict[str, Any]:
        return {
            name: {
                "state": (state_after([e for e in events if e.node == name]) or "") if name in held else "down",
                "attributes": [list(item) for item in held.get(name, {}).items()],
            }
            for name in self.names
        }

    def _flight(self) -> list[str | None]:
        """Return [sender, receiver, text] of the message or request that has just arrived, for the animation."""
        now = self.game.now
        if now.step is None or now.step.kind not in ("message", "double", "request"):
            return [None, None, ""]
        text, _, sender = now.arrives.rpartition(" ← ") if " ← " in now.arrives else (now.arrives, "", "")
        return [sender or None, self.names[now.step.node], text.removeprefix("ask: ")]

    def _lights(self) -> list[list[Any]]:
        """Return [name, passing] for each check at the current position, for the status lights."""
        lights = []
        kind = self.game.now.kind
        if self._config.check is not None:
            name = self._config.check if isinstance(self._config.check, str) else "check"
            lights.append([name, kind != "check"])
        if self._always is not None:
            lights.append([getattr(self._always, "__name__", "always").replace("_", " "), kind != "always"])
        return [*lights, ["no exception", kind != "failed"]]

    # the static image that is saved in the notebook

    def _keep_soon(self) -> None:
        if self._keeper is not None:
            self._keeper.cancel()
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            self._keep()
        else:
            self._keeper = loop.call_later(KEEP_S, self._keep)

    def still(self) -> str:
        diagram = self.space_time()
        return live_image(self.place, diagram.svg(), f"{diagram.title}. {'; '.join(self.steps)}")


def open_failure(found: Setup, token: Token, always: Invariant | None) -> Player:
    """Return a game in which the counterexample of a search is loaded, positioned at its start."""
    player = make_player(found, always, token.answers)
    player._draw(player.load(token.steps))
    return player


def make_player(
    found: Setup, always: Invariant | None, answers: str = "any", *, timers: int = TIMERS, crashes: int = CRASHES
) -> Player:
    """Return the widget for a new game with the nodes, clients and check of the search configuration ``found``.

    The player may use ``timers`` timer expiries and ``crashes`` crashes, and may duplicate messages unless channels are
    FIFO. ``always`` is the invariant, and ``answers`` selects the random numbers that the nodes draw.
    """
    budget = Budget(timers, crashes, 0 if found.channels == "fifo" else DOUBLES)
    return Player(found, budget, always, f"You are the network of {found.programs[0].name}", answers)


def play_recording(
    recording: Recording | RecordingReplay | str | PathLike[str], protocol: Any, check: Any, always: Invariant | None,
    others: Mapping[str, Any] | None, step: int | None,
) -> Player:  # fmt: skip
    """Return a game that replays a recorded run up to its violation.

    ``step`` is the recorded step at which the game starts. By default the game starts with the nodes' first start,
    provided that all steps fit: a game has no real clocks and uses its own random numbers. Otherwise it starts
    :data:`BEFORE` steps before the violation.
    """
    loaded = recording.recording if isinstance(recording, RecordingReplay) else as_recording(recording)
    if loaded.missing:
        node, why = next(iter(loaded.missing.items()))
        raise BadRequest(f"this run can be repeated, but not played, as the inputs of {node} are missing: {why}")
    if check is None and always is None:
        check = infer_check([request.kind for request in loaded.asked])
    run = recording if isinstance(recording, RecordingReplay) else replay_recording(
        loaded, protocol, check=check, always=always, others=others
    )  # fmt: skip
    end = run.broken_at or run.step
    first = {recorded.node: number for number, recorded in reversed([*enumerate(run.steps, 1)])}
    begins = [max(*first.values(), end - BEFORE)] if step is None else [step]
    whole = all(run.steps[number - 1].kind == BEGUN for number in first.values())
    if step is None and whole and end <= POSITIONS_MAX // 2:
        begins.insert(0, 0)
    for begin in begins:
        start = run.at(begin) if begin else None
        config = setup(
            protocol, len(loaded.nodes), ask=asks_of_recording(loaded, run.steps[begin:]), check=check, others=others,
            channels=loaded.channels, start=None if start is None else start.cluster,
        )  # fmt: skip
        player = make_player(config, always)
        try:
            take_recorded(player.game, run.steps[begin:end], loaded.asked)
            note = ""
        except BadRequest as error:
            note = f"From here on, this run depends on more than its messages: {error.message}"
        if player.game.now.wrong or not run.violation:
            break
    player._draw(note)
    return player


def _first_requests(config: Setup) -> dict[str, list[Any]]:
    """Return the first few requests of the first few clients. Violations rarely need more, and more slow the search."""
    clients = [asks for asks in config.asks if asks][: SEARCHED if len(config.names) <= SEARCHED else SEARCHED - 1]
    return {asks[0].client: [(ask.kind, *ask.args) for ask in asks[:SEARCHED]] for asks in clients}


def play(
    protocol: Any,
    nodes: Any = 3,
    *,
    ask: Mapping[str, Sequence[Any]] | None = None,
    check: str | None = None,
    always: Callable[[Any], object] | None = None,
    timers: int = TIMERS,
    crashes: int = CRASHES,
    others: Mapping[str, Any] | None = None,
    channels: str = "lossy",
    token: str | None = None,
    run: Any = None,
    step: int | None = None,
) -> Player:
    """Open a game in which you are the network: deliver, drop or duplicate messages, crash nodes, go back and branch.

        gs.play(Turn, 3)

    ``ask`` gives the requests of each node's client, as for :func:`gostore.explore`; the default is the requests that
    the class handles. ``check`` and ``always`` give the safety properties, also as there; a class that handles "enter"
    and "leave" is checked as a lock. ``timers`` and ``crashes`` limit the number of timer expiries and power failures.

    ``token`` loads a counterexample that :func:`gostore.explore` has found. ``run`` loads the violation of a simulated
    cluster, reduced to the steps that it needs; the game takes its clients and its number of nodes from that run.

    ``gs.play("run.gsrec", Turn)`` opens a recording at its violation; see :func:`gostore.replay`. ``step`` is the
    recorded step at which the game starts.

    Raises :class:`ConfigError`, :class:`BadRequest` and :class:`PolicyError`.
    """
    if isinstance(protocol, Recording | RecordingReplay | str | PathLike):
        return play_recording(protocol, nodes, check, always, others, step)
    for name, value in (("timers", timers), ("crashes", crashes)):
        if type(value) is not int or value < 0:
            raise ConfigError(f"{name} = {value!r}: expected a number, 0 or more")
    program = prepare(protocol)
    kinds = find_request_kinds(program.source.source)
    if run is not None:
        nodes, ask, check = len(run.nodes), asks_of_run(run), check or (infer_check(kinds) if always is None else None)
    if ask is None and type(nodes) is int:
        ask = {f"n{number}": kinds * ROUNDS for number in range(1, nodes + 1)} if kinds else None
        check = check or (infer_check(kinds) if always is None else None)
    config = setup(program, nodes, ask=ask, check=check, others=others, channels=channels)
    player = make_player(config, always, timers=timers, crashes=crashes)
    if run is not None:
        game = Game(config, player.budget, always)
        try:
            game.load(steps_of_run(run))
        except BadRequest as error:
            raise BadRequest(f"only a run that depends on nothing but its messages can be played: {error}") from None
        if not game.now.wrong:
            raise BadRequest("nothing is wrong in this run, as far as this check can tell: name another check")
        player._draw(player.load(game.fewest()))
    if token is not None:
        player._draw(player.load(Token.parse(token).steps))
    return player
