"""The game that ``gs.play(Turn, 3)`` opens in the debugger, and the ways to begin one."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from os import PathLike
from typing import TYPE_CHECKING, Any, Final, cast

from gostore.check.initial_value import FROM_HISTORY
from gostore.check.predicates import Invariant, Predicate
from gostore.check.specification import Specification, specification_of
from gostore.common.errors import BadRequest, GoStoreError
from gostore.common.plural import plural
from gostore.common.usage_hints import suggests_keywords
from gostore.explore.counterexample_token import Token, budget_of
from gostore.explore.diagnosis.step_text import draws_text
from gostore.explore.diagnosis.turning_point import TurningPoint, turning_point
from gostore.explore.library_releases import naming_corrections
from gostore.explore.liveness.trace_verdict import CYCLE_LANDMARK, REACHED_LANDMARK
from gostore.explore.model.fixed_random import BRANCHING
from gostore.explore.model.global_state import Budget
from gostore.explore.play.from_run import asks_of_recording, asks_of_run, steps_of_run, take_recorded
from gostore.explore.play.game import POSITIONS_MAX, Game, GameTokenStep, Option
from gostore.explore.play.game_document import document_of, prologue_of, visiting
from gostore.explore.play.game_specification import (
    completed_by_replay,
    fault_limit,
    with_defaults,
    with_token,
)
from gostore.explore.play.property_status import describe_checked, lights_of
from gostore.explore.play.steps_to_events import GameJournal
from gostore.explore.play.violation_search import find_violation
from gostore.explore.replay.check_inference import infer_check
from gostore.explore.replay.recording_replay import RecordingReplay, repeat_run, replay_recording
from gostore.explore.replay.to_schedule import schedule_of
from gostore.explore.replay.turning_point import violating_step
from gostore.explore.search_config import Setup, setup_for
from gostore.explore.token_properties import describe_missing
from gostore.protocol.class_loading import Runnable
from gostore.protocol.recordings.recorder import BEGUN, MET, SAVED
from gostore.protocol.recordings.recording import RecordedStep, Recording, as_recording
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.viz.debugger.document import packed
from gostore.viz.debugger.widget import DebuggerWidget
from gostore.viz.spacetime.model import SpaceTime
from gostore.viz.static_image import live_image

if TYPE_CHECKING:
    from gostore.clusters.protocol_cluster import ProtocolCluster
    from gostore.protocol import NodesArgument
    from gostore.public_types import (
        ClassesByNode,
        CrashBudget,
        Property,
        ProtocolOrSpecification,
        RecordedRun,
        RequestsByClient,
    )

LIMIT_S: Final = 10.0
"""The time limit of the search behind the button "Find a counterexample"."""
KEEP_S: Final = 1.5
"""The idle time before the notebook's saved image of the game is updated. Rewriting the output disturbs a player."""
WIDTH_PX: Final = 720
TIMERS: Final = 50
CRASHES: Final = 5
DOUBLES: Final = 50
"""The default number of duplicated messages allowed in a game. The two constants above limit timers and crashes."""
BEFORE: Final = 30
"""The number of steps before the violation at which a game starts, if the whole recording cannot be played."""
FUTURE: Final = 200
"""The number of recorded steps that a game keeps as its first branch when the user takes over a run."""
TAKEN_OVER: Final = "You control the run now. Choose a move, or press the right arrow to follow the original run."
NO_VIOLATION: Final = "this run does not violate the checked properties"
TURNING_S: Final = 2.0
"""The time limit of the search for the turning point, which the debugger starts by itself."""


class Player(DebuggerWidget):
    """The notebook widget for an interactive game; see :func:`play`.

    ``game`` holds the tree of executions tried so far.

    ``not_checked`` names what the protocol class must do beyond the game's properties, such as "whether it answers in
    time".
    """

    def __init__(
        self, found: Setup, budget: Budget, title: str, answers: str = BRANCHING, *,
        not_checked: str = "",
    ) -> None:  # fmt: skip
        self.game = Game(found, budget, answers)
        self._config = self.game.found
        self.budget = budget
        self.not_checked = not_checked
        self._options: list[Option] = []
        self._keeper: asyncio.TimerHandle | None = None
        self._wrong = self._note = ""
        self.names = list(found.names)
        self.scope = [describe_checked(self.spec), *([f"Not checked: {not_checked}."] if not_checked else [])]
        """The lines that say what the game checks, and what it does not."""
        self.view: dict[str, Any] = {}
        """The current position as plain data."""
        self.landmarks: dict[int, str] = {}
        """Maps positions of the game to labels that the debugger shows below their steps."""
        self._replay: RecordingReplay | None = None
        """The recorded run that the game repeats, if any."""
        self._prologue = prologue_of(self.game)
        self._followed: dict[int, int] = {}
        """Maps a position to the child that was visited last, through which the debugger shows the steps ahead."""
        self._turning: dict[int, tuple[int | None, str]] = {}
        """Maps a violating position that was analysed to the number of its turning point, and a sentence about it."""
        super().__init__(title=title)
        self._draw()

    # the public interface

    @property
    def spec(self) -> Specification:
        """The specification of the interactive game: its nodes, client requests and properties."""
        return self._config.spec

    @property
    def token(self) -> str:
        """The steps so far as a replay token for ``gs.replay(player.token, Turn)``. It contains no code."""
        return str(self.game.token())

    @property
    def schedule(self) -> list[tuple[Any, ...]] | None:
        """The shortened counterexample as timed requests and faults, for a lab's "Break it" exercise.

        It is None if there is no violation, or if requests and faults cannot express it.
        """
        if not self.game.now.wrong:
            return None
        return schedule_of(replace(self.game.token(), steps=self.game.fewest()), self._config)

    @property
    def steps(self) -> list[str]:
        """One sentence for each step up to the current state; ``steps[n - 1]`` describes step ``n``.

        In a game that repeats a recorded run, they include the recorded starts and saves.
        """
        numbers = self.game.step_numbers()
        own = {number: position.words for number, position in zip(numbers[1:], self.game.path()[1:], strict=True)}
        recorded = () if self._replay is None else self._replay.steps
        return [own.get(number) or str(recorded[number - 1]) for number in range(1, numbers[-1] + 1)]

    @property
    def picture(self) -> str:
        """The space-time diagram of the steps so far, as SVG."""
        return self.space_time().svg()

    def space_time(self) -> SpaceTime:
        """Return the steps so far as a space-time diagram."""
        story = GameJournal(self.game)
        too_late, _ = self._turning.get(self.game.at, (None, ""))
        return story.diagram(story.sentence() if self.game.now.wrong else self.title, WIDTH_PX, too_late)

    def __repr__(self) -> str:
        if self._wrong:
            return f"<{self.title}: {self._wrong}>"
        if not self.spec.has_property:
            status = "no property is checked"
        elif self.view["pending"]:
            status = f"not evaluated yet: {', '.join(self.view['pending'])}"
        else:
            status = "all checked properties hold" if self.not_checked else "no violation so far"
        return f"<{self.title}: {len(self.steps)} steps, {status}>"

    # messages from the front end

    def handle(self, request: Any) -> None:
        note = ""
        try:
            match request:
                case {"type": "act", "option": int(number)} if 0 <= number < len(self._options):
                    self.game.act(self._options[number].step)
                case {"type": "go", "to": int(number)}:
                    self.game.go(number)
                case {"type": "again"}:
                    self._renew(self.game.answers)
                case {"type": "analyse"}:
                    self._analyse()
                    note = self._note
                case {"type": "search"}:
                    note = self._search()
                case _:
                    return
        except GoStoreError as error:
            note = error.message
        self._draw(note)
        self.send({"type": "done"})
        self._keep_soon()

    def _renew(self, answers: str) -> None:
        """Begin a new game, in which the nodes draw the random numbers ``answers``."""
        begin = self.game.recorded.get(0)
        self.game = Game(self._config, self.budget, answers=answers)
        self.game.recorded |= {} if begin is None else {0: begin}
        self._followed = {}
        self._turning = {}
        self.landmarks = {}

    def _last_position(self) -> int:
        """Return the end of the execution that the debugger shows, which continues beyond the current position."""
        game = self.game
        self._followed |= {position.parent: position.number for position in game.path() if position.parent is not None}
        position = game.now
        while position.children:
            position = game.positions[self._followed.get(position.number, position.children[-1])]
        return position.number

    def _analyse(self) -> None:
        """Find the turning point of the execution that the debugger shows, if that ends in a violation."""
        game = self.game
        last = self._last_position()
        if last in self._turning or not game.positions[last].wrong:
            return
        with visiting(game, last):
            try:
                if self._replay is not None and self._replay.violation and last in game.recorded:
                    point = self._replay.turning_point(limit_s=TURNING_S)
                    self._turning[last] = point.marked_step, point.sentence
                else:
                    self._turning[last] = self._renumbered(turning_point(game.token(), game.found, limit_s=TURNING_S))
            except GoStoreError as error:
                self._turning[last] = None, f"The turning point is unknown: {error.message}"

    def _renumbered(self, point: TurningPoint) -> tuple[int | None, str]:
        """Return the game's number for a turning point, and a sentence. A token lacks the losses of a lossy network."""
        game = self.game
        numbers = [
            number for position, number in zip(game.path(), game.step_numbers(), strict=True)
            if position.step is None or position.step.kind != "lose" or game.keeps_drops
        ]  # fmt: skip
        since = point.unavoidable_after
        point = replace(point, step=point.step and numbers[point.step], unavoidable_after=since and numbers[since])
        return point.marked_step, point.sentence

    def _search(self) -> str:
        """Search for a short counterexample, load it into the game, and return a message for the player."""
        answer = find_violation(self._config, self.budget, LIMIT_S, is_partial=bool(self.not_checked))
        if answer.token is None:
            return answer.sentence
        if answer.token.answers == self.game.answers:
            return self.load(answer.token.steps)
        self._renew(answer.token.answers)
        return f"{self.load(answer.token.steps)} This execution needs other random numbers, so a new game has begun."

    def begin(self, steps: Iterable[GameTokenStep], note: str) -> None:
        """Execute ``steps`` from the initial state, let the user continue from there, and show the message ``note``."""
        self.game.load(steps)
        self._draw(note)

    def load(self, steps: Iterable[GameTokenStep]) -> str:
        """Load ``steps`` as an execution that the user can step through, and rewind the game to its initial state.

        Return a sentence that says which violation the steps lead to, if any.
        """
        self.game.load(steps)
        end = self._last_position()
        steps_taken = self.game.step_numbers()[-1]
        now = self.game.now
        wrong = GameJournal(self.game).sentence() or ("The predicate is true" if now.reached else "No violation")
        if now.cycle:
            self.landmarks[self.game.path()[-1 - now.cycle].number] = CYCLE_LANDMARK
        self.game.at = 0
        if not end:
            return f"{wrong}, before the first step."
        return f"{wrong}, after {plural(steps_taken, 'step')}. Press the right arrow to see them."

    # drawing

    def _draw(self, note: str = "") -> None:
        game = self.game
        self._options = game.options()
        story = GameJournal(game)
        now = game.now
        self._wrong = story.sentence() if now.wrong else ""
        steps = len(game.path()) - 1
        summary = ""
        if now.cycle:
            self.landmarks[game.path()[-1 - now.cycle].number] = CYCLE_LANDMARK
        if not now.wrong and game.is_pruned:
            note = f"{note} No step follows, because prune= is true here.".strip()
        if now.wrong and steps and now.kind != "eventually":
            fewer = len(game.fewest())
            summary = f"You reached a violation in {plural(steps, 'move' if game.recorded else 'step')}." + (
                f" {fewer} are enough." if fewer < steps else " Each of them is needed."
            )
        lights = lights_of(game, story)
        self.view = {
            "at": game.at, "note": note, "wrong": self._wrong, "summary": summary,
            "buttons": [self._button_text(option) for option in self._options],
            "options": [[o.node, o.kind, o.words, o.off] for o in self._options],
            "hints": [option.hint for option in self._options],
            "tree": [[p.parent, p.words, bool(p.wrong)] for p in game.positions],
            "lights": [[light.name, not light.violated] for light in lights],
            "pending": [light.name for light in lights if not light.evaluated],
        }  # fmt: skip
        self._note = note
        self.data = packed(self.document())

    def document(self, *, is_complete: bool = False) -> dict[str, Any]:
        if is_complete:
            self._analyse()
        game = self.game
        last = self._last_position()
        too_late, turning = self._turning.get(last, (None, ""))
        with visiting(game, last):
            reached = [position.number for position in game.path() if position.reached][:1]
            landmarks = self.landmarks | dict.fromkeys(reached, REACHED_LANDMARK)
            document, positions = document_of(game, self.title, self._prologue, too_late, landmarks)
            violation = GameJournal(game).sentence()
        subjects = [repr(option.step.what) for option in self._options]  # two messages may have the same words
        return document.finished(
            key="game", note=self._note, clock="step", violation=violation, turning=turning,
            canAnalyse=bool(violation) and last not in self._turning, isShort=True,
            game=self.view | {"scope": self.scope, "positions": positions, "subjects": subjects},
        )  # fmt: skip

    def _button_text(self, option: Option) -> str:
        """Return an option's label. A message's sender comes first, because the end of a long label is cut off."""
        if option.kind != "message":
            return option.words
        walk = self.game.now.walk
        sender, content = self.game.message_of(walk.rules, option.step)
        draws = "" if option.off else draws_text(walk.rules.outcome(walk.state, option.step))
        return f"from {sender}{draws}: {content}"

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

    def _exported_svg(self) -> str:
        return self.space_time().svg()

    def still(self) -> str:
        diagram = self.space_time()
        return live_image(self.place, diagram.svg(), f"{diagram.title}. {'; '.join(self.steps[-BEFORE:])}")


def open_failure(found: Setup, token: Token, step: int = 0) -> Player:
    """Return an interactive game that holds a search's counterexample, at the position after ``step`` of its steps."""
    player = make_player(found, token.answers)
    note = player.load(token.steps)
    player.game.go(min(step, len(player.game.positions) - 1))
    player._draw(TAKEN_OVER if step else note)
    return player


def _with_crash_budget(spec: Specification, crashes: CrashBudget | None, default: int) -> tuple[Specification, int]:
    """Return ``spec`` with the budgets of groups in ``crashes``, and the total. A number replaces such budgets."""
    if isinstance(crashes, Mapping | str):
        spec = spec.replace(crashes=crashes)
        return spec, spec.crash_budget
    return spec if crashes is None else spec.replace(crashes=0), fault_limit("crashes", crashes, default)


def make_player(
    found: Setup, answers: str = BRANCHING, *, timers: int = TIMERS,
    crashes: int = CRASHES, not_checked: str = "",
) -> Player:  # fmt: skip
    """Return the widget for a new game with the nodes, clients and properties of ``found.spec``.

    The player may use ``timers`` timer expiries and ``crashes`` crashes, and may duplicate messages if channels are
    lossy. ``answers`` selects the random numbers that the nodes draw.
    """
    budget = Budget(timers, crashes, DOUBLES if found.channels == "lossy" else 0)
    title = f"Interactive run: {found.programs[0].name}"
    return Player(found, budget, title, answers, not_checked=not_checked)


def play_recording(
    recording: Recording | RecordingReplay | str | PathLike[str], spec: Specification, step: int | None = None
) -> Player:
    """Return a game that replays a recorded run up to its violation.

    ``step`` is the recorded step at which the game starts. By default the game starts with the nodes' first start,
    provided that all steps fit: a game has no real clocks and uses its own random numbers. Otherwise it starts
    :data:`BEFORE` steps before the violation.
    """
    loaded = recording.recording if isinstance(recording, RecordingReplay) else as_recording(recording)
    if loaded.missing:
        node, why = next(iter(loaded.missing.items()))
        raise BadRequest(
            f"this run can be replayed, but not played interactively, as the inputs of {node} are missing: {why}"
        )
    if isinstance(recording, RecordingReplay):
        spec = completed_by_replay(spec, recording.spec)
    if not spec.has_property:
        spec = spec.replace(check=infer_check([request.kind for request in loaded.asked]))
    run = recording if isinstance(recording, RecordingReplay) else replay_recording(loaded, spec)
    end = run.violated_at or run.step
    # A game cannot repeat which messages a crash has lost, so it begins with the last round.
    last_round = [start for start in run.cluster.round_starts if start < end][-1:]
    beginnings: Iterable[int]
    if step is not None:
        beginnings = [step]
    elif last_round:
        beginnings = last_round
    else:
        beginnings = _beginnings(run.steps, end, run.cluster.altered_steps)
    for begin in beginnings:
        player, note = _recorded_game(run, spec, begin, end, len(run.steps))
        if player.game.now.wrong or not run.violation:
            break
    else:
        note = f'The game does not reach the violation of the recorded run, "{run.violation}". {note}'
    player._draw(note)
    return player


def take_over(
    recording: Recording, programs: Mapping[str, Runnable], check: Any, step: int, *, not_checked: str = ""
) -> Player:
    """Return a game that begins after ``step`` steps of a cluster's run, with the rest of the run as its first branch.

    ``check`` is a specification or a property, or None. Raises :class:`BadRequest` and :class:`ConfigError`.
    """
    if check is None:
        check = infer_check([request.kind for request in recording.asked])
    run = repeat_run(recording, programs, check)
    if run.diverged_at is not None and run.diverged_at.step <= step:
        raise BadRequest(f"this run cannot be taken over, because {run.diverged_at.clause}")
    if run.violation and step >= (violating := violating_step(run)):
        raise BadRequest(f"the violation has happened in step {violating}; take over before that step")
    started = max(run.cluster.membership.first_step[name] for name in run.cluster.membership.founders)
    begin = max(step, started)
    player, _ = _recorded_game(
        run, run.spec, begin, min(run.violated_at or run.step, begin + FUTURE), begin + FUTURE, not_checked
    )
    player.game.go(0)
    player._draw(TAKEN_OVER)
    return player


def _recorded_game(
    run: RecordingReplay, spec: Specification, begin: int, end: int, asked_until: int, not_checked: str = ""
) -> tuple[Player, str]:
    """Return a game that repeats the recorded steps from ``begin`` to ``end``, and a note if one of them does not fit.

    Its clients have the requests that were recorded before the step ``asked_until``.
    """
    recording = run.recording
    start = run.at(begin).cluster if begin else None
    if start is not None and start.is_within_round:
        start = run.at(begin := start.round_starts[-1]).cluster
    names = recording.nodes if start is None else start.topology or tuple(start.nodes)
    asks = asks_of_recording(recording, [later for later in run.steps[begin:asked_until] if later.node in names])
    classes = {name: own for name, own in (spec.others or {}).items() if name in names}
    scenario = spec.replace(nodes=names, others=classes, channels=recording.channels, ask=asks)
    player = make_player(setup_for(scenario, start), not_checked=not_checked)
    player._replay = run
    game = player.game
    if recording.channels == SYNCHRONOUS:  # the game may take the violating turn later in its round
        end = next((later for later in run.cluster.round_starts if later >= end), run.step)
    try:
        take_recorded(game, run.steps[begin:end], recording.asked, begin)
    except BadRequest as error:
        return player, f"The game cannot reproduce the rest of this run: {error.message}"
    if game.now.wrong and game.now.step is not None and run.violation:
        # A game's step includes its save, so it ends where the recorded save releases the violating reply.
        last = run.steps[(violating := violating_step(run)) - 1]
        if (last.kind, last.node) == (SAVED, game.names[game.now.step.node]) and violating > game.recorded[game.at]:
            game.recorded[game.at] = violating
    return player, ""


def _beginnings(steps: Sequence[RecordedStep], end: int, altered: Sequence[int]) -> list[int]:
    """Return the recorded steps at which an interactive game that ends at step ``end`` may begin, best first.

    Step 0 is the start. The nodes of a game are fixed, so it begins after the last node was added or removed. A game
    cannot alter messages, so it begins when the last of the ``altered`` steps has its message in flight.
    """
    if deliveries := [number for number in altered if number <= end]:
        return [deliveries[-1] - 1]
    first = {recorded.node: number for number, recorded in reversed([*enumerate(steps, 1)])}
    if changes := [number for number, recorded in enumerate(steps, 1) if recorded.kind == MET]:
        return [max(end - BEFORE, 0, *(number for number in (*first.values(), *changes) if number <= end))]
    is_whole = all(steps[number - 1].kind == BEGUN for number in first.values()) and end <= POSITIONS_MAX // 2
    return [*([0] if is_whole else []), max(*first.values(), end - BEFORE)]


def _shrunk_run(player: Player, run: Any) -> tuple[GameTokenStep, ...]:
    """Return a simulated run's steps, reduced to those that its violation needs. Raises :class:`BadRequest`."""
    game = Game(player.game.found, player.budget)
    try:
        game.load(steps_of_run(run))
    except BadRequest as error:
        raise BadRequest(f"the game cannot reproduce this run from its messages alone: {error}") from None
    if game.now.wrong:
        return game.fewest()
    if not player.spec.has_property:
        raise BadRequest("no node raised an exception in this run, and no property was checked: pass check= or always=")
    # The game may have missed a violation that needs timers or altered messages, so ask a faithful replay.
    replayed = replay_recording(run.recording_sync(), player.spec.replace(others=run.programs()))
    if replayed.violation:
        raise BadRequest(
            f"only a run that depends on nothing but its messages can be played, and {replayed.violation!r} needs "
            "more: use gs.play(cluster.recording_sync(), ...)"
        )
    raise BadRequest(replayed.reason or f"{NO_VIOLATION}; pass another property")


@suggests_keywords
def play(
    protocol: ProtocolOrSpecification | RecordedRun,
    nodes: NodesArgument | ProtocolOrSpecification | None = None,
    *,
    ask: RequestsByClient | None = None,
    check: Property | None = None,
    consistency: str | None = None,
    initial: object = FROM_HISTORY,
    kinds: Mapping[str, str | None] | None = None,
    always: Invariant | Sequence[Invariant] | None = None,
    sometimes: Predicate | Sequence[Predicate] | None = None,
    eventually: Predicate | Sequence[Predicate] | None = None,
    eventually_always: Predicate | Sequence[Predicate] | None = None,
    peek: str | None = None,
    timers: int | Mapping[str, int] | None = None,
    crashes: CrashBudget | None = None,
    restarts: bool | None = None,
    others: ClassesByNode | None = None,
    byzantine: ClassesByNode | None = None,
    partition: Sequence[Sequence[str]] | None = None,
    prune: Predicate | None = None,
    channels: str | None = None,
    clock_drift: float | None = None,
    clock_resolution_s: float | None = None,
    clock_ticks: int | None = None,
    max_delay_s: float | None = None,
    symmetric: str | Collection[str | Collection[str]] | None = None,
    fair_draws: bool | None = None,
    deadlock: bool | None = None,
    retries: int | None = None,
    token: str | None = None,
    run: ProtocolCluster | None = None,
    step: int | None = None,
    not_checked: str = "",
) -> Player:
    """Open a game in which you are the network: deliver, drop or duplicate messages, crash nodes, go back and branch.

    For a class, the defaults are 50 timer expiries, 5 crashes, and the requests that the class handles. A class that
    handles "enter" and "leave" is then checked as a lock.

    Example::

        class Selfish:  # a lock that every node grants at once
            def on_request(self, request):
                request.reply()

        gs.play(Selfish, 2, ask={"n1": ["enter"], "n2": ["enter"]}, check="lock")

    Args:
        protocol: A class, a mapping of roles, or a ``gs.Specification``, whose fields the further arguments replace. It
            may also be a recording, which opens at its violation; the class or specification is then the second
            argument, as in ``gs.play("run.gsrec", Turn)``.
        nodes: The number of nodes, which are named ``n1``, ``n2``, ..., or a list of names, or a networkx graph, whose
            labels can then stand for names. The default is 3, unless the class declares otherwise with ``gs.assumes``.
        ask: The requests that each node's client sends, one after the other, as in ``{"n1": ["enter", ("add", 5)]}``.
            Further clients of a node are named ``"n1/2"``, ``"n1/3"`` and so on. A request that begins with the name of
            a node goes to that node, so ``{"alice": [("n1", "write", 5), ("n2", "read")]}`` is one client of two nodes.
        check: The property of the replies or deliveries, as for ``gs.check``. It is a model of the requests
            (``"lock"``, ``"register"``, ..., or a class with ``step``), or a check of deliveries (``"causal"``,
            ``"consensus"``, ...). A plain function counts as ``always``.
        always: An invariant, or a list of them. It receives the nodes' objects by name, and returns a description of
            the violation, or None. If it has a second parameter, it also receives the messages in flight, as a list of
            ``(sender, receiver, value)``. With ``gs.check.observed``, it can read the requests and deliveries.
        token: The token of a counterexample from ``gs.explore``. The game loads its nodes, channels, clients and steps.
        run: A simulated cluster with a violation, which is loaded in the same way, reduced to the steps that it needs.
        timers: How many timers may expire, on all nodes together. A mapping such as ``{"n1": 2, "n3": 1}`` gives these
            nodes their own budgets, and the others none.
        crashes: How many crashes (power cuts) may occur, on all nodes together. A mapping such as ``{"a": 1, "b": 1}``
            gives these groups, roles or nodes their own budgets, and the others none. ``"tolerated"`` allows in each
            group as many crashes as its class tolerates. By default, a search has these crashes if a class declares
            crash faults with ``gs.assumes``, and at least one if it declares crash-recovery. Pass 0 to leave them out.
        channels: The guarantee of the network. ``"lossy"`` channels may lose, duplicate and reorder messages; they are
            the default, unless the class assumes others. The alternatives are ``"reliable"`` (exactly once, in any
            order), ``"fifo"`` (also in order), ``"lossy-fifo"`` (in order, but with losses) and ``"synchronous"``
            (rounds).
        consistency: The consistency model of the requests, such as ``"linearizable"`` (the default), ``"sequential"``
            or ``"causal"``. The description of ``gs.check`` lists all of them.
        initial: The initial value of every key, such as 0. By default a register may start with any empty value, such
            as 0 or None, and reading any other value that was never written is a violation.
        kinds: A mapping from your kinds of requests to the model's operations, such as ``{"grab": "acquire"}``.
        sometimes: A predicate that must be true in some reachable state, or a list of them. A predicate receives the
            same arguments as ``always``, but returns True if its condition holds.
        eventually: A predicate that must become true in every fair execution once faults stop, or a list of them. The
            manual states the fairness assumption.
        eventually_always: Like ``eventually``, but the predicate must also stay true from some point on, as convergence
            and self-stabilization require.
        peek: The kind of a request. Invariants and predicates then receive each node's reply to it instead of its
            object.
        restarts: Whether a crashed node restarts. If not (the crash-stop model), invariants and predicates receive only
            the surviving nodes. The default is True, unless the class assumes otherwise. With synchronous channels, no
            node restarts.
        others: Other classes for single nodes, such as ``{"n4": Observer}``.
        byzantine: The behaviour of each Byzantine node, by name. It is a class, ``"silent"`` (the node sends nothing),
            ``"twins"`` (two honest copies, which share out the peers and take requests in turn) or ``"tampering"`` (an
            honest copy, some of whose messages are altered or replayed). Checks cover the other nodes.
        partition: Groups of nodes between which no message passes, such as ``[["n1"], ["n2", "n3"]]``.
        prune: A predicate. A search checks a state in which it is true, but does not continue from there.
        clock_drift: The fraction by which the rate of each clock may be off, such as 0.05. With it, a search models
            real time, so timers expire on time and leases can be verified.
        clock_resolution_s: The length of a tick, if clocks are to advance in ticks, not continuously. It needs
            ``clock_drift``.
        clock_ticks: The number of such ticks that a search covers. It needs ``clock_drift``.
        max_delay_s: The longest delay of a message that is not lost. With it, a search models real time too.
        symmetric: Interchangeable nodes, given as a role, a list of nodes, or a list of such groups. An exhaustive
            search visits only one of the states that differ in these names, and verifies that the code treats the nodes
            alike.
        fair_draws: If true, ``eventually`` need only hold with probability 1 over the nodes' random draws.
        deadlock: If false, a request may wait for ever, so that only the safety of ``check`` is verified.
        retries: How often a client may send an unanswered request again, with the same ``request.id``, to the next node
            of the same role. Random runs, their replays and games have such clients; an exhaustive search refuses them.
        step: The step of a recording at which the game starts.
        not_checked: A text that tells the player what the properties leave out.

    Returns:
        The game, which a notebook displays as a widget.

    Raises:
        ConfigError: An argument is invalid.
        BadRequest: The token is invalid, or the run has no violation.
        PolicyError: The class cannot run on a node.
    """
    is_recording = isinstance(protocol, Recording | RecordingReplay | str | PathLike)
    spec = specification_of(
        nodes if is_recording else protocol, nodes=None if is_recording else nodes, ask=ask, check=check, kinds=kinds,
        always=always, peek=peek, others=others, byzantine=byzantine,
        channels=channels, sometimes=sometimes, eventually=eventually, eventually_always=eventually_always,
        consistency=consistency, initial=initial, partition=partition, prune=prune, restarts=restarts,
        timers=timers if isinstance(timers, Mapping) else None, clock_drift=clock_drift, deadlock=deadlock,
        clock_resolution_s=clock_resolution_s, clock_ticks=clock_ticks, max_delay_s=max_delay_s, symmetric=symmetric,
        fair_draws=fair_draws, retries=retries,
    )  # fmt: skip
    if is_recording:
        return play_recording(cast("Recording | RecordingReplay | str", protocol), spec, step=step)
    is_given = isinstance(protocol, Specification)
    if isinstance(timers, int) and isinstance(spec.timers, Mapping):
        spec = spec.replace(timers=0)  # the number replaces the budgets of the single nodes
    if isinstance(timers, Mapping):
        timers = spec.timer_budget
    timers = fault_limit("timers", timers, spec.timer_budget if is_given else TIMERS)
    spec, crashes = _with_crash_budget(spec, crashes, spec.crash_budget if is_given else CRASHES)
    parsed = None if token is None else Token.parse(token)
    if parsed is not None:
        needed = budget_of(parsed.steps)
        spec = with_token(spec, parsed)
        timers = max(timers, needed.timers)
        crashes = max(crashes, needed.crashes)
        if missing := parsed.properties.missing(spec):
            not_checked = "; ".join(filter(None, (not_checked, describe_missing(missing))))
    if run is not None and (run.events.of_kind("altered") or run.rounds or run.topology is not run.first_topology):
        player = play_recording(run.recording_sync(), spec)
        if not player.game.now.wrong:
            raise BadRequest(player.view["note"] or NO_VIOLATION)
        return player
    if run is not None:
        spec = spec.replace(nodes=run.topology or list(run.nodes), channels=run.channels, ask=asks_of_run(run))
    if not is_given:
        spec = with_defaults(spec, infers_check=ask is None or run is not None)
    config = setup_for(spec.with_timers(timers).with_crashes(crashes))
    crashes = max(crashes, config.spec.crash_budget)
    answers = BRANCHING if parsed is None else parsed.answers
    player = make_player(config, answers=answers, timers=timers, crashes=crashes, not_checked=not_checked)
    if run is not None:
        player._draw(player.load(_shrunk_run(player, run)))
    if parsed is not None:
        with naming_corrections(config.programs, parsed.revision):
            player._draw(player.load(parsed.steps))
    return player
