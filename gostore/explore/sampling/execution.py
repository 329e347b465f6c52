"""One random execution: the network, the timers, the clients and the fault budget around a set of nodes.

:class:`~gostore.explore.model.global_state.Rules` lists all enabled steps and builds a new state for each, whereas an
execution takes one *move* at a time and changes its state in place. It decides no verdict: the steps of an execution
that looks wrong are taken again by the rules, and then by the simulator.

The same moves give the same execution, which is how a search returns to an earlier state. A move that is impossible
is skipped, and a similar message or timer stands in for one that does not exist, so any list of moves is an execution.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final, NamedTuple

from gostore.check.messages_in_flight import MessageInFlight, describe_in_flight
from gostore.check.predicates import Invariants, Predicate, satisfies
from gostore.common.errors import BadRequest
from gostore.explore.model.global_state import Rules
from gostore.explore.model.monitors import Rejection
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import VisibleEffects
from gostore.explore.sampling.channels import Channels, Packet
from gostore.explore.sampling.node_timers import NodeTimers, Timer
from gostore.explore.sampling.nodes import Effects, Nodes
from gostore.explore.walk import TokenStep
from gostore.protocol.actions import CancelTimer, Deliver, Failed, Reply, Send, SetTimer, WatchCrash, Write

RESULT: Final = ("result",)
SAVE: Final = ("save",)
"""The outputs of a move besides the labels of its messages: a reply or a delivery, and a write to disk."""

PRUNED: Final = "pruned"
"""The ending of an execution that has reached a state in which ``prune`` is true."""

MALFORMED: Final = "malformed"
"""The ending of an execution with a reply whose form the check refuses, such as None for a truth value."""


class Move(NamedTuple):
    """One choice of a scheduler: a step of the model, or a whole synchronous round.

    ``what`` is a packet, the name of a timer, the index of a client, or the seconds of a wait. ``seed`` decides the
    random draws of the callbacks. A ``cut`` other than 0 asks for a crash during the callback's saves.
    """

    kind: StepKind
    node: int
    what: Any = None
    seed: int = 0
    cut: int = 0


class RoleNodes(NamedTuple):
    """The ``nodes`` of a role, and whether these get the problem's requests."""

    nodes: tuple[int, ...]
    is_serving: bool


@dataclass(slots=True)
class System:
    """What all executions of a search share. Of ``rules``, they use the clients, the budget and the steering.

    ``sought`` lists the predicates of ``sometimes`` that end an execution. ``reads_messages`` says that a property
    receives the messages in flight. ``byzantine`` has the indexes of the Byzantine nodes.
    """

    rules: Rules
    nodes: Nodes
    names: tuple[str, ...]
    invariants: Invariants
    sought: Sequence[Predicate] = ()
    reads_messages: bool = False
    byzantine: Sequence[int] = ()
    final_readers: Collection[int] = ()
    """The clients whose requests a scheduler keeps for the end of a run."""
    roles: Sequence[RoleNodes] = ()
    """The roles, if quorums are drawn for each of them."""
    on_malformed: Callable[[BadRequest], None] | None = None
    """Receives the check's error for a malformed reply. Without it, the error ends the search."""
    may_remember: bool = False
    """Whether an invariant may keep state, so that it must see every state of an execution."""
    aligns_clocks: bool = False
    """Whether the clocks that have fallen behind catch up once faults stop, if the nodes read them."""
    steps: int = 0
    """The number of steps that all executions have taken."""
    has_timers: bool = False
    has_stepped: bool = False
    """Whether any execution has taken a move after the starts of its nodes."""
    clock_reads: int = 0
    """How often a node has read its clock."""
    durations_s: set[float] = field(default_factory=set)
    """The rough durations of the timers so far, if time is measured."""

    @property
    def counts_copies(self) -> bool:
        """Whether a lost message differs from one in flight, and one copy from two."""
        return self.reads_messages or self.rules.timing is not None

    def begin(self, starts: Sequence[Move]) -> Execution:
        """Return a new execution in which the nodes have taken the moves ``starts``. It ends the previous one."""
        return Execution(self, starts)

    def run(self, moves: Sequence[Move], *, known: int = 0) -> Execution:
        """Return the execution that takes those of ``moves`` that are possible, until it ends.

        The first ``known`` moves have been taken before without an ending, so the properties are not evaluated again.
        """
        first = self.rules.count
        execution = self.begin(moves[:first])
        for number, move in enumerate(moves[first:], first):
            if execution.ending is not None:
                break
            execution.is_known = number < known and not self.may_remember
            execution.take(move)
        execution.is_known = False
        return execution


class Execution:
    """The state of ``system`` after ``moves``, of which the first ones are the ``starts`` of all nodes.

    ``steps`` has the same execution as a token stores it, except that a crash and its restart are always two steps.
    ``outputs`` and ``sent`` belong to the latest move. ``ending`` is None while the execution can continue. It is then
    the kind of a violation, :data:`PRUNED`, :data:`MALFORMED`, or the predicate of ``sometimes`` that has become true.
    """

    def __init__(self, system: System, starts: Sequence[Move]) -> None:
        rules = system.rules
        self.system = system
        self.moves = list(starts)
        self.steps: list[TokenStep] = []
        self.outputs: set[Hashable] = set()
        self.sent: list[Packet] = []
        self.results: set[Hashable] = set()
        """The distinct replies and delivered values so far."""
        self.ending: str | Predicate | None = None
        self.violation = ""
        """The description of a violated invariant."""
        self.error = ""
        """The class and the callback of the exception with which a node has failed."""
        self.channels = Channels(rules, counts_copies=system.counts_copies)
        self.timers = [self._new_timers(move.node) for move in starts]
        self.down: list[int] = []
        self.clients = rules.clients.first
        self.crashes_left = rules.budget.crashes
        self.requests = 0
        self.has_restarted = False
        self.ticks = 0
        """The number of the latest expiries that had no output, and set their timers again."""
        self.steps_in_bounds: int | None = None
        """The number of steps before :meth:`lift_bounds`, if that was called."""
        self.is_known = False
        """Whether the next state is known to satisfy the properties of the nodes."""
        self._group_crashes = rules.steering.crash_limits.first
        self._rules = rules
        self._nodes = system.nodes
        self._indexes = {name: index for index, name in enumerate(system.names)}
        self._timeouts_left = rules.budget.timers
        self._timeouts_left_at = list(rules.steering.timers or [rules.budget.timers] * rules.count)
        self._now_s = 0.0
        """The time at which the latest timer was due, if all timers were punctual."""
        self._begin(starts)

    def _new_timers(self, node: int) -> NodeTimers:
        return NodeTimers()

    def _begin(self, starts: Sequence[Move]) -> None:
        self.system.steps += 1
        crashed = []
        for move in starts:
            effects = self._nodes.begin(move.node, move.seed, move.cut if self.may_crash(move.node) else 0)
            if effects.draws or effects.cut:
                self.steps.append((StepKind.START, move.node, None, -effects.cut, *effects.draws))
            self._perform(move.node, effects)
            if effects.cut:
                crashed.append(move)
            if self.ending is not None:
                return
        for move in crashed:
            self._restart_at_once(move)
        self._check_nodes()

    # what can happen

    def may_crash(self, node: int) -> bool:
        """Return whether the budget allows a further crash of ``node``."""
        return self._rules.steering.crash_limits.left_for(self._group_crashes, node, self.crashes_left) > 0

    def messages(self) -> list[MessageInFlight] | None:
        """Return the messages in flight as the properties receive them, or None if no property reads them."""
        if not self.system.reads_messages:
            return None
        names = self.system.names
        packed = [(names[packet.sender], names[packet.to], packet.data) for packet in self.channels.in_flight]
        rules = self._rules
        return describe_in_flight(packed, rules.clients.monitor.classes, is_fifo=rules.network is Network.FIFO)

    def ready_clients(self, *, may_retry: bool = True) -> list[tuple[int, int]]:
        """Return the node and the index of each client that can send its next request, or that ``may_retry`` one."""
        clients = self._rules.clients
        able = [one for one in clients.can_ask(self.clients) if may_retry or not clients.is_waiting(self.clients, one)]
        ready = [(clients.next_request(self.clients, one).node, one) for one in able]
        return [(node, client) for node, client in ready if node not in self.down] if self.down else ready

    def waiting_clients(self) -> tuple[int, ...]:
        """Return for each node the number of clients that have sent it a request, and have no reply yet."""
        clients = self._rules.clients
        counts = [0] * self._rules.count
        for requests, progress in zip(clients.asks, clients.states[self.clients].at, strict=True):
            index, is_waiting = divmod(progress, 2)
            if is_waiting:
                counts[requests[index].node] += 1
        return tuple(counts)

    def expiries(self, nodes: Iterable[int]) -> list[tuple[float, int, Hashable]]:
        """Return (due time, node, name) for each timer of ``nodes`` that can expire next within the budget."""
        timers = self._next_timers(nodes)
        return [(timer.due_s, node, name) for node, name, timer in timers if self._is_allowed(node, timer)]

    def instant_expiries(self, nodes: Iterable[int]) -> list[tuple[float, int, Hashable]]:
        """Return those of the :meth:`expiries` whose timers have no duration, and only put off some work."""
        return [(timer.due_s, node, name) for node, name, timer in self._next_timers(nodes) if timer.is_instant]

    def lacks_timer_budget(self) -> bool:
        """Return whether the budget holds back a timer that could expire next."""
        return not all(self._is_allowed(node, timer) for node, _, timer in self._next_timers(range(self._rules.count)))

    @property
    def has_spent_timers(self) -> bool:
        """Whether the execution has reached the end of its budget of timers, with one still set."""
        return self._timeouts_left <= 0 and any(timers.pending for timers in self.timers)

    def _next_timers(self, nodes: Iterable[int]) -> list[tuple[int, Hashable, Timer]]:
        return [(node, name, timer) for node in nodes for name, timer in self.timers[node].next_ones()]

    def _is_allowed(self, node: int, timer: Timer) -> bool:
        has_budget = self._timeouts_left > 0 and self._timeouts_left_at[node] > 0
        return has_budget or timer.is_instant or self.steps_in_bounds is not None

    def forced_before(self, move: Move) -> Move | None:
        """Return a move that must precede ``move``, because time is measured and something is due; or None."""
        return None

    def needs_round(self) -> bool:
        """Return whether another synchronous round takes place."""
        if self._rules.rounds is None:
            return False
        return bool(self.channels.in_flight) or any(timers.needs_round for timers in self.timers)

    def lift_bounds(self) -> None:
        """Let any number of timers expire from now on, also in pruned states. Invariants are no longer evaluated."""
        self.steps_in_bounds = len(self.steps)
        if self.ending == PRUNED:
            self.ending = None

    # moves

    def take(self, move: Move) -> bool:
        """Take ``move``, or the possible move that is most like it. Return whether there was one."""
        self.outputs.clear()
        self.sent.clear()
        if move.cut and not self.may_crash(move.node):
            move = move._replace(cut=0)
        before = len(self.steps)
        taken = self._apply(move)
        if taken is None:
            return False
        self.moves.append(taken)
        if self.down:
            self._restart_at_once(taken)
        self.system.steps += len(self.steps) - before
        self.system.has_stepped = True
        self._check_nodes()
        return True

    def _apply(self, move: Move) -> Move | None:
        """Change the state by ``move``. Return the move as it has happened, or None if it is impossible."""
        return _HANDLERS[move.kind](self, move)

    def _deliver(self, move: Move) -> Move | None:
        if move.node in self.down or (packet := self.channels.receive(move.what)) is None:
            return None
        if packet is not move.what:
            move = move._replace(what=packet)
        return self._handle(move, "message", packet, (packet.sender, packet.position))

    def _duplicate(self, move: Move) -> Move | None:
        if move.node in self.down or (packet := self.channels.duplicate(move.what)) is None:
            return None
        return self._handle(move._replace(what=packet), "message", packet, (packet.sender, packet.position))

    def _lose(self, move: Move) -> Move | None:
        if (packet := self.channels.lose(move.what, self.down)) is None:
            return None
        self.steps.append((StepKind.LOSE, packet.to, (packet.sender, packet.position), 0))
        return move._replace(what=packet)

    def _expire(self, move: Move) -> Move | None:
        node = move.node
        candidates = self.expiries((node,))
        if not candidates:
            return None
        if not any(name == move.what for _, _, name in candidates):
            move = move._replace(what=candidates[-1][2])  # The last one has the earliest deadline.
        index, timer = self.timers[node].expire(move.what)
        self._now_s = max(self._now_s, timer.due_s)
        if not timer.is_instant:
            self._timeouts_left -= 1
            self._timeouts_left_at[node] -= 1
        move = self._handle(move, "timer", move.what, index)
        is_tick = not (self.outputs or timer.is_instant) and move.what in self.timers[node].pending
        self.ticks = self.ticks + 1 if is_tick else 0
        return move

    def _ask(self, move: Move) -> Move | None:
        clients = self._rules.clients
        client = move.what
        if client not in clients.can_ask(self.clients):
            return None
        node = clients.next_request(self.clients, client).node
        if node in self.down:
            return None
        if node != move.node:  # The crash budget of that node may be another.
            move = move._replace(node=node, cut=0)
        number = clients.request(self.clients, client)
        self.clients = clients.asked(self.clients, client)
        self.requests += 1
        return self._handle(move, "request", number, client)

    def _crash(self, move: Move) -> Move | None:
        if move.node in self.down or not self.may_crash(move.node):
            return None
        self.steps.append((StepKind.CRASH, move.node, None, 0))
        self._stop(move.node)
        return move

    def _restart(self, move: Move) -> Move | None:
        if move.node not in self.down or self._rules.has_final_crashes:
            return None
        self.down.remove(move.node)
        self.has_restarted = True
        return self._handle(move, "start", None, None)

    def _restart_at_once(self, move: Move) -> None:
        """Restart the node that has crashed in ``move``, if downtime is the same as message loss."""
        cut = move.cut if move.kind is StepKind.CRASH else 0
        # Only the first restart can be interrupted, so there are at most two.
        while self._rules.restarts_at_once and move.node in self.down and self.ending is None:
            cut = cut if self.may_crash(move.node) else 0
            self._restart(Move(StepKind.RESTART, move.node, None, move.seed + 1, cut))
            cut = 0

    def _run_round(self, move: Move) -> Move | None:
        """Let each node receive its messages in the order of their senders, and end its round."""
        if not self.needs_round():
            return None
        arriving = self.channels.take_all()
        for node, timers in enumerate(self.timers):
            for packet in (packet for packet in arriving if packet.to == node):
                sent = (packet.sender, packet.position)
                if node in self.down:
                    self.steps.append((StepKind.LOSE, node, sent, 0))
                else:
                    seed = _mixed(move.seed, node, *sent)
                    self._handle(Move(StepKind.MESSAGE, node, seed=seed), "message", packet, sent)
                if self.ending is not None:
                    return move
            if timers.round_s is not None:
                timers.round_s = None
                self._handle(Move(StepKind.ROUND, node, seed=_mixed(move.seed, node)), "round", None, None)
            if self.ending is not None:
                break
        return move

    # effects

    def _run_callback(self, move: Move, kind: str, what: Any) -> Effects:
        return self._nodes.handle(move.node, kind, what, self.timers[move.node].clock_s, move.seed, move.cut)

    def _handle(self, move: Move, kind: str, what: Any, in_token: Any) -> Move:
        """Run the callback of ``move`` for the event ``kind``, and return the move as it has happened."""
        node = move.node
        effects = self._run_callback(move, kind, what)
        self.steps.append((move.kind, node, in_token, -effects.cut, *effects.draws))
        self._perform(node, effects)
        return move._replace(cut=0) if move.cut and not effects.cut else move

    def _perform(self, node: int, effects: Effects) -> None:
        replies = []
        delivered = []
        timers = self.timers[node]
        action: Any
        for action in effects.actions:
            kind = type(action)
            if kind is Send:
                self.sent.append(self.channels.send(node, self._indexes[action.to], action.label, action.data))
                self.outputs.add(action.label)
            elif isinstance(action, SetTimer):
                self._start_timer(timers, action)
            elif kind is CancelTimer:
                timers.cancel(action.name)
            elif kind is Write:
                self.outputs.add(SAVE)
            elif kind is Reply:
                replies.append((int(action.request), action.ok, action.data))
            elif kind is Deliver:
                delivered.append(action.data)
            elif kind is Failed:
                self.ending = "failed"
                self.error = f"{type(action.error).__name__} in {action.callback}"
                return
        self.system.has_timers |= bool(timers.pending)
        if replies or delivered:
            self._observe(node, VisibleEffects(tuple(replies), tuple(delivered)))
        if effects.cut:
            self._stop(node)
        elif effects.is_down:
            self.down.append(node)
        if self.down:
            self._notice_crashes()

    def _start_timer(self, timers: NodeTimers, action: SetTimer) -> None:
        if type(action) is WatchCrash:
            self._rules.nodes.check_oracle()
        timers.start(action, self._now_s)

    def _observe(self, node: int, visible: VisibleEffects) -> None:
        self.outputs.add(RESULT)
        self.results.update(visible.replies, visible.delivered)
        try:
            successor = self._rules.clients.after_effects(self.clients, node, visible)
        except BadRequest as error:
            if self.system.on_malformed is None:
                raise
            self.system.on_malformed(error)
            self.ending = MALFORMED
            return
        if isinstance(successor, Rejection):
            self.ending = "check"
        else:
            self.clients = successor

    def _stop(self, node: int) -> None:
        self.crashes_left -= 1
        self._group_crashes = self._rules.steering.crash_limits.after(self._group_crashes, node)
        self.down.append(node)
        self._nodes.crash(node)
        self.timers[node].clear()
        self.clients = self._rules.clients.ended(self.clients, node)
        self._notice_crashes()

    def _notice_crashes(self) -> None:
        down = [self.system.names[node] for node in self.down]
        for timers in self.timers:
            timers.start_watches(down, self._now_s)

    def _check_nodes(self) -> None:
        """End the execution if the nodes violate an invariant, satisfy a sought predicate, or are pruned."""
        system = self.system
        steering = self._rules.steering
        if self.is_known or self.ending is not None or self.steps_in_bounds is not None:
            return
        if not (system.invariants or system.sought or steering.prune or steering.prune_with_messages):
            return
        objects = self._nodes.objects()
        messages = self.messages()
        if system.invariants and (violation := system.invariants.violation(objects, messages)):
            self.violation = violation
            self.ending = "always"
            return
        for predicate in system.sought:
            if satisfies("sometimes", predicate, objects, system.names, messages):
                self.ending = predicate
                return
        with_messages = steering.prune_with_messages
        prune = steering.prune if with_messages is None else partial(with_messages, messages=messages)
        if prune and prune(objects):
            self.ending = PRUNED


_HANDLERS: Final = {
    StepKind.MESSAGE: Execution._deliver,
    StepKind.DOUBLE: Execution._duplicate,
    StepKind.LOSE: Execution._lose,
    StepKind.TIMER: Execution._expire,
    StepKind.REQUEST: Execution._ask,
    StepKind.CRASH: Execution._crash,
    StepKind.RESTART: Execution._restart,
    StepKind.ROUND: Execution._run_round,
}


def _mixed(*numbers: int) -> int:
    """Return the seed of one of several callbacks of a move."""
    seed = 0
    for number in numbers:
        seed = seed * 1_000_003 + number + 1
    return seed


def move_of(kind: StepKind, packet: Packet, seed: int = 0) -> Move:
    """Return the move that delivers or loses ``packet``."""
    return Move(kind, packet.to, packet, seed)
