"""The state of an interactive game: an execution that a person chooses step by step, with all branches tried so far.

The game uses the model of :mod:`gostore.explore`, so a player and the model checker have the same choices. Positions
form a tree. Each holds the global state after its step; going back to a position and choosing another step starts a new
branch.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Final

from gostore.check.predicates import Invariants, Predicate, SkippedState, argument_of, functions_in, name_of, subject_of
from gostore.check.witnesses import describe_witness
from gostore.common.errors import BadRequest, PolicyError
from gostore.explore.counterexample_token import Token
from gostore.explore.diagnosis.shortening import shrink_counterexample
from gostore.explore.diagnosis.step_text import draws_text, text_of
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.liveness.trace_verdict import stall_at_end
from gostore.explore.model.fixed_random import BRANCHING
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.model.object_states import HiddenStateFound
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.state_checker import guilty_nodes, is_reached_in, violation_in
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.search_config import Setup
from gostore.explore.walk import TokenStep, Walk, encode_steps
from gostore.protocol.message_labels import text_of as content_text
from gostore.protocol.values import unpack

POSITIONS_MAX: Final = 2_000
ORDER: Final = ("request", "message", "timer", "double", "lose", "crash", "restart", "cut", "cut_copy", "start")
"""The order in which a node's options are listed. Duplication, loss and crash variants appear next to their step."""


GameTokenStep = TokenStep
"""A step in the form that a replay token stores, which is valid in any search or game of the same class."""


@dataclass(slots=True, eq=False)
class Position:
    """A position in an interactive game's tree of executions: one step and the global state that it leads to.

    ``wrong`` describes the violation that the step caused, if any; the execution ends there. ``outcomes`` holds the
    step's effect on its node and, after a crash during a save, also the effect of the restart.
    """

    number: int
    parent: int | None
    told: GameTokenStep | None
    words: str
    before: GlobalState
    step: Step | None
    outcomes: tuple[Outcome, ...]
    walk: Walk
    wrong: str = ""
    kind: str = ""
    children: list[int] = field(default_factory=list)
    skipped: tuple[str, ...] = ()
    """The invariants that were not evaluated here, because they look up a node that is down."""
    after_loss: bool = False
    """Whether a message was dropped on the way here, so that a request may remain unanswered."""
    reached: tuple[str, ...] = ()
    """The names of the predicates of ``sometimes`` that were true here or on the way here."""
    settled: tuple[str, ...] = ()
    """The names of the predicates of ``eventually`` that are true here."""
    stalled: str = ""
    """The name of the predicate of ``eventually`` that is violated here, or ""."""
    cycle: int = 0
    """The number of steps up to here that can repeat for ever, if that violates ``eventually``."""


@dataclass(frozen=True, slots=True)
class Option:
    """A step that an interactive game offers to the user, such as delivering a message or crashing a node.

    If it is disabled, for example because no more crashes are allowed, ``off`` is the reason.
    """

    node: int
    kind: str
    words: str
    step: Step
    off: str = ""
    hint: str = ""
    """For a crash during a save, the sentence that says when the node crashes."""


def _path_to(position: Position, positions: list[Position]) -> list[Position]:
    path = [position]
    while path[-1].parent is not None:
        path.append(positions[path[-1].parent])
    return path[::-1]


class Game:
    """An interactive game: the tree of protocol executions that a user has tried by hand, and the current position.

    The game checks the properties of ``found.spec``. ``budget`` limits the timer
    expiries, crashes and duplicated messages. ``answers`` selects the random sequence, which must match that of the
    search when a counterexample is played. Raises :class:`PolicyError` if a node fails while it starts.
    """

    def __init__(self, found: Setup, budget: Budget, answers: str = BRANCHING) -> None:
        self.found = found
        self.positions: list[Position] = []
        self.at = 0
        self.recorded: dict[int, int] = {}
        """Maps each position that repeats a recorded run to the number of its step in the recording."""
        self._budget = budget
        self._skipped: list[SkippedState] = []
        self._invariants = Invariants(found.spec.invariants, found.names, self._skipped.append)
        self.answers = answers
        self._goals: list[tuple[Predicate, FairModel]] = []
        self._stale = True
        self._safely(lambda: None)

    @property
    def now(self) -> Position:
        return self.positions[self.at]

    @property
    def names(self) -> tuple[str, ...]:
        return self.found.names

    # moves

    def act(self, step: Step) -> Position:
        """Execute ``step``, and return the resulting position in the game's tree of executions.

        Raises :class:`BadRequest`.

        If the step was already tried here, the game moves to the existing position.
        """
        return self.take(self.now.walk.token_step(step))

    def take(self, told: GameTokenStep) -> Position:
        """Take a step that is encoded as in a replay token, and return the new position in the game tree.

        If the step was already tried here, the game moves to the existing position. Raises :class:`BadRequest`.
        """
        if self.now.wrong:
            raise BadRequest("this execution has ended with a violation: go back, and choose another step")
        for child in self.now.children:
            if self.positions[child].told == told:
                self.at = child
                return self.now
        if len(self.positions) >= POSITIONS_MAX:
            raise BadRequest(f"{POSITIONS_MAX:,} steps were tried, the limit for one game; begin a new game")
        parent = self.at
        position = self._safely(lambda: self._after(self.positions, parent, told))
        self.positions[parent].children.append(position.number)
        self.positions.append(position)
        self.at = position.number
        return position

    def go(self, number: int) -> None:
        """Move to the position ``number`` in the game's tree of tried executions.

        Raises :class:`BadRequest` if there is none.
        """
        if not 0 <= number < len(self.positions):
            raise BadRequest(f"there is no position {number}")
        self.at = number

    def load(self, steps: Iterable[GameTokenStep]) -> None:
        """Go back to the initial state and execute the steps of a replay token, stopping at the first violation."""
        steps = list(steps)
        self.at = 0
        for index, (kind, node, what, cut, *draws) in enumerate(steps):
            if self.now.wrong:
                return
            # A token from the ``growing`` network does not mark duplicates, so look for a later delivery of the same
            # message.
            again = kind == "message" and any(
                later[0] in ("message", "double") and later[2] == what for later in steps[index + 1 :]
            )
            self.take(("double" if again else kind, node, what, cut, *draws))

    def _after(self, positions: list[Position], after: int, told: GameTokenStep) -> Position:
        """Return the position that the step ``told`` reaches from the position ``after``; it extends ``positions``."""
        parent = positions[after]
        number = len(positions)
        walk = parent.walk.copy()
        step = walk.step_of(told)
        rules = walk.rules
        before = walk.state
        if step.kind == StepKind.REQUEST and step.what not in rules.clients.can_ask(before.clients):
            raise BadRequest(f"a client of {self.names[step.node]} sends a request before it has its previous reply")
        position = Position(
            number, parent.number, told, text_of(rules, before, step, shows_copy=True), before, step,
            rules.effects(before, step), walk, after_loss=parent.after_loss or step.kind == StepKind.LOSE,
        )  # fmt: skip
        try:
            walk.take(step)
        except ViolationFound as error:
            position.wrong = str(error)
            position.kind = error.kind
        else:
            self._judge(position)
            self._judge_predicates(position, positions)
        return position

    def _judge(self, position: Position) -> None:
        """Record in the game-tree node ``position`` whether its state violates the invariant or is a deadlock."""
        rules = position.walk.rules
        world = position.walk.state
        self._skipped.clear()
        wrong = violation_in(rules, self._invariants, world)
        position.skipped = tuple(skipped.invariant for skipped in self._skipped)
        if wrong:
            position.wrong = wrong
            position.kind = "always"
        elif not position.after_loss and rules.is_stuck(world):
            position.wrong = rules.clients.at_end(world.clients)
            position.kind = "waits"

    def _judge_predicates(self, position: Position, positions: list[Position]) -> None:
        """Evaluate ``sometimes`` and ``eventually`` for the execution through ``positions`` to the new ``position``."""
        spec = self.found.spec
        rules = position.walk.rules
        nodes = position.walk.state.nodes
        position.reached = () if position.parent is None else positions[position.parent].reached
        for predicate in functions_in(spec.sometimes):
            name = name_of(predicate)
            if name not in position.reached and is_reached_in(rules, predicate, position.walk.state):
                position.reached += (name,)
        if not self._goals or position.wrong:
            return
        in_flight = rules.in_flight(position.walk.state)
        position.settled = tuple(name_of(goal) for goal, model in self._goals if model.is_goal(nodes, in_flight))
        path = _path_to(position, positions)
        worlds = [one.walk.state for one in path]
        steps = [one.step for one in path if one.step]
        for goal, model in self._goals:
            if (stall := stall_at_end(model, worlds, steps)) is not None:
                # The model caches its results, so only a new evaluation gives the witness of this execution.
                is_missed = any(not is_reached_in(rules, goal, world) for world in worlds[: -stall.cycle - 2 : -1])
                witness = describe_witness(goal).removesuffix(".") if is_missed else ""
                position.wrong = ". ".join(filter(None, [stall.describe(subject_of(argument_of(goal), goal)), witness]))
                position.kind = "eventually"
                position.stalled = name_of(goal)
                position.cycle = stall.cycle
                return

    # A step may reveal more node state to track (Depends); all positions are then rebuilt.

    def _safely[T](self, work: Callable[[], T]) -> T:
        def again() -> T:
            if self._stale:
                self._rebuild()
            try:
                return work()
            except HiddenStateFound:
                self._stale = True
                raise

        return self.found.settled(again)

    def _rebuild(self) -> None:
        rules = self.found.rules(Network.of(self.found.channels), self._budget, self.answers)
        try:
            rules.first()
        except ViolationFound as error:
            if error.kind == "failed":
                raise PolicyError(str(error)) from None
            raise BadRequest(f"there is nothing to play, as the check fails when the nodes start: {error}") from None
        walk = Walk(rules)
        words = (
            "All nodes have started." if self.found.start is None else "The steps up to here come from the recording."
        )
        first = Position(0, None, None, words, walk.state, None, (), walk)
        self._goals = [(goal, FairModel(rules, goal)) for goal in self.found.spec.goals]
        self._judge(first)
        self._judge_predicates(first, [])
        rebuilt = [first]
        for old in self.positions[1:]:
            assert old.parent is not None
            assert old.told is not None
            rebuilt.append(self._after(rebuilt, old.parent, old.told))
            rebuilt[old.parent].children.append(old.number)
        self.positions = rebuilt
        self._stale = False

    # available moves

    @property
    def is_pruned(self) -> bool:
        """Whether the specification's ``prune`` is true in the current position, so that no step follows."""
        return self._safely(lambda: self.now.walk.rules.prunes(self.now.walk.state))

    def possible(self) -> list[Step]:
        """Return the enabled steps, without the drops of a lossy network. There are none after a violation."""
        if self.now.wrong:
            return []
        return self._safely(lambda: list(self.now.walk.rules.steps(self.now.walk.state)))

    def options(self) -> list[Option]:
        """Return the steps to offer the user next, sorted by kind, including disabled ones with the reason."""
        if self.now.wrong:
            return []
        options = self._safely(lambda: list(self._options()))
        return sorted(options, key=lambda option: ORDER.index(option.kind))

    def _options(self) -> Iterator[Option]:
        walk = self.now.walk
        rules = walk.rules
        world = walk.state
        steps = list(rules.steps(world))
        if not self.now.after_loss:
            for step in rules.start_cuts(self.steps()):
                start = "crash during the first start" if step.cut else "first start"
                words = start + draws_text(rules.outcome(world, step))
                yield Option(step.node, "start", words, step, hint=text_of(rules, world, step, shows_copy=True))
        for step in steps:
            words = self._words(rules, world, step) + draws_text(rules.outcome(world, step))
            if step.cut:
                kind = "cut_copy" if step.kind == StepKind.DOUBLE else "cut"
                yield Option(step.node, kind, words, step, hint=text_of(rules, world, step, shows_copy=True))
            elif step.kind == StepKind.LOSE:
                if (delivery := step._replace(kind=StepKind.MESSAGE)) not in steps:
                    is_up = rules.nodes.states[world.nodes[step.node]].is_up
                    off = "an earlier message arrives first" if is_up else "this node is down"
                    yield Option(step.node, "message", words, delivery, off)
                yield Option(step.node, "lose", words, step)
            elif step.kind == StepKind.MESSAGE:
                yield Option(step.node, "message", words, step)
                double = step._replace(kind=StepKind.DOUBLE)
                if double in steps:
                    off = ""
                elif rules.network.is_lossy:
                    off = "no more duplicates in this game"
                else:
                    off = "these channels do not duplicate messages"
                yield Option(step.node, "double", words, double, off)
                if rules.network.is_lossy and not step.draws:
                    yield Option(step.node, "lose", words, step._replace(kind=StepKind.LOSE))
            elif step.kind != StepKind.DOUBLE:
                yield Option(
                    step.node, "timer" if step.kind in (StepKind.WAIT, StepKind.ROUND) else step.kind, words, step
                )
        yield from self._spent_options(rules, world, steps)

    def _spent_options(self, rules: Rules, world: GlobalState, steps: list[Step]) -> Iterator[Option]:
        """Yield the timer expiries and crashes that are not among ``steps`` because a budget or the time forbids it."""
        for node, number in enumerate(world.nodes):
            state = rules.nodes.states[number]
            off = (
                "this timer is not due yet" if rules.has_timer_budget(world, node) else "no more timeouts in this game"
            )
            if rules.rounds is not None and rules.rounds.is_within(world.nodes):
                off = "the round ends first"
            expiring = [step.what for step in steps if step.kind == StepKind.TIMER and step.node == node]
            if not rules.prunes(world):
                for index in state.due():
                    name, _ = state.timers[index]
                    if name not in expiring:
                        yield Option(node, "timer", f"timer {name}", Step(StepKind.TIMER, node, name), off)
            if state.is_up and not rules.crashes_left(world, node) and not rules.has_final_crashes:
                yield Option(
                    node, "restart", "crash and restart", Step(StepKind.RESTART, node), "no more crashes in this game"
                )

    def message_of(self, rules: Rules, step: Step) -> tuple[str, str]:
        """Return the sender and the text of the message that a step delivers or drops."""
        message = rules.nodes.messages[step.what]
        return self.names[message.sender], content_text(unpack(message.data))

    def _words(self, rules: Rules, world: GlobalState, step: Step) -> str:
        match step.kind:
            case StepKind.MESSAGE | StepKind.DOUBLE | StepKind.LOSE:
                sender, content = self.message_of(rules, step)
                return f"{content} ← {sender}"
            case StepKind.TIMER:
                return f"timer {step.what}"
            case StepKind.REQUEST:
                ask = rules.clients.next_request(world.clients, step.what)
                return " ".join(["request:", ask.kind, *map(str, ask.args)])
            case StepKind.ROUND:
                return "end the round"
            case StepKind.CRASH:
                return "crash"
            case StepKind.WAIT:
                return text_of(rules, world, step)
        running = rules.nodes.states[world.nodes[step.node]].is_up
        return "crash and restart" if running else "restart"

    # the path to the current position

    def path(self, number: int | None = None) -> list[Position]:
        """Return the nodes of the game tree from its root to the position ``number``, by default the current one."""
        return _path_to(self.positions[self.at if number is None else number], self.positions)

    def step_numbers(self) -> list[int]:
        """Return the step number of each position of :meth:`path`.

        A recording also numbers starts and finished saves, so the numbers of a game that repeats one have gaps.
        """
        numbers = [-1]
        for position in self.path():
            numbers.append(self.recorded.get(position.number, numbers[-1] + 1))
        return numbers[1:]

    def steps(self) -> list[Step]:
        """Return the steps of the execution that the user has chosen so far.

        Message drops are omitted unless channels are reliable: in a lossy network, such a message just never arrives. A
        violation of ``eventually`` keeps them, because it would otherwise deliver these messages, and so does an
        invariant that reads the messages in flight.
        """
        steps = [position.step for position in self.path() if position.step is not None]
        return steps if self.keeps_drops else [step for step in steps if step.kind != StepKind.LOSE]

    @property
    def keeps_drops(self) -> bool:
        """Whether :meth:`steps` includes the steps that drop a message."""
        return self.found.channels != "lossy" or self.now.kind == "eventually" or self.found.sees_losses

    def fewest(self) -> tuple[GameTokenStep, ...]:
        """Shrink the current execution by removing unneeded steps one at a time, and return those that remain."""

        def shrink() -> tuple[GameTokenStep, ...]:
            rules = self.now.walk.rules
            failure = Failure(self.now.wrong, self.now.kind, self.steps())
            return encode_steps(rules, shrink_counterexample(rules, failure, self.found.invariants).steps)

        return self._safely(shrink)

    def token(self) -> Token:
        """Return the current execution as a replay token, which also stores the specification."""
        config = self.found
        rules = self.now.walk.rules
        if config.start is not None:
            raise BadRequest("this game begins in the middle of a recording, so its steps cannot be saved as a token")
        return Token.of(config, rules, self.steps(), self.now.wrong, self.now.kind)

    def invariant_argument(self) -> dict[str, Any]:
        """Return the current argument for the user's invariant: each running node's object or probe reply, by name."""
        return self._safely(lambda: self.now.walk.rules.objects(self._world(self.now).nodes))

    def guilty(self) -> list[str]:
        """Return a minimal list of nodes whose states violate the invariant. Call this only if it is violated."""
        return self._safely(lambda: guilty_nodes(self.now.walk.rules, self.found.invariants, self.now.walk.state))

    def _world(self, position: Position) -> GlobalState:
        """Return the global state at a node of the game tree.

        After a violating step, it includes the effect on the protocol node that took it.
        """
        world = position.walk.state
        if position.wrong and position.step is not None:
            node = position.step.node
            state = position.outcomes[-1].state
            world = world._replace(nodes=(*world.nodes[:node], state, *world.nodes[node + 1 :]))
        return world
