"""The client path of all replicated logs: how a request gets into the log, and its result back to the client.

In the papers, a client finds the leader, sends its command, and repeats it after a timeout. Here, the node that
receives a request does this for the client, so any node accepts a request and carries it through a change of leader.

Overload must not look like a failure, so three rules bound the work that a node causes:

- *Window.* At most ``window`` commands of a node are under way. Further ones wait at that node, where they cost
  nothing. The queues inside the protocol therefore stay short, however many clients there are.
- *Batching.* When the window has room again, the waiting commands leave as one batch. A command that finds room leaves
  at once and alone, so batching adds no delay at a low load.
- *Exponential back-off.* The time between two attempts doubles.

The requests themselves still queue at a node, ahead of its timers. During such a burst, the node reads its clock and
calls :meth:`ClientPath.show_life`, so that no other node takes its silence for a crash.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Hashable
from copy import deepcopy
from itertools import islice
from typing import Final

import gostore as gs
from gostore import printed_length
from gostore.algorithms.batches import BATCH_CHARACTERS_MAX, BATCH_ENTRIES_MAX, Results, is_batch, take_commands
from gostore.algorithms.parameters import check_count, check_seconds
from gostore.algorithms.state_machines import BATCH, Command, Result
from gostore.algorithms.value_checks import DEPTH_MAX, flaw_of, is_hashable

REQUEST_DEPTH_MAX: Final = DEPTH_MAX - 10
"""The most levels of nesting in a command. A message that contains it, such as a ViewChange, is checked too."""

WINDOW_MAX: Final = 256
"""The largest window. A node sends a whole window in one callback, whose messages are limited."""

PENDING_MAX: Final = 100_000
"""The most unanswered commands at one node. Further requests are refused."""

DOUBLINGS_MAX: Final = 2
"""How often the time between two attempts doubles. More would lengthen the wait after an outage."""

BURST_MIN: Final = 16
"""The number of waiting commands from which a node expects its timers to be late."""

BUSY_MIN: Final = 6
"""The number of commands in replication from which their messages can delay the timers of a slow node.

Below it, a node reads no clock, so a search with a few clients need not model time.
"""

SINGLE_COMMAND_RULES: Final = ("route", "propose", "commit", "report", "on_command")
"""The methods through which a batch passes. A user's override of one of them may expect single commands."""


def unsendable(result: Result, error: Exception) -> Result:
    """Return the substitute for a result that fits into no message. Its error would crash one leader after another."""
    return Result(result.id, error=f"the request was executed, but its result is lost: {error}")


def expects_single_commands(protocol: type) -> bool:
    """Return whether a class or a base defines a method through which batches pass, but not ``handles_batches``."""
    undeclared = [cls for cls in protocol.__mro__ if not vars(cls).get("handles_batches")]
    return any(name in vars(cls) for cls in undeclared for name in SINGLE_COMMAND_RULES)


class ClientPath(ABC):
    """The part of a replica that acts for its clients, and for the owner of a layer.

    Args:
        timeout_s: How long a node waits for an answer before it tries again. It should exceed a round trip.
        window: The most commands or batches that a node has under way, by default ``WINDOW``.
        batch_size: The most commands in a batch, from 1 (no batching) to 64. The default is 64, but 1 for a subclass
            that overrides one of :data:`SINGLE_COMMAND_RULES` and does not set ``handles_batches``.
    """

    handles_batches = True
    """Whether the rules that this very class defines accept batches. A subclass does not inherit the statement."""

    WINDOW = 8
    """The default window. A larger one delays fewer commands, but lengthens the queues that heartbeats wait in."""

    request_characters_max = BATCH_CHARACTERS_MAX
    """The size of the largest request, as the length of the ``repr`` of its command's fields."""

    asked = 0
    """The number of commands that :meth:`ask` has made since this node started."""

    batches = 0
    """The number of batches that this node has made since it started."""

    show_life_at = 0.0
    """The time from which a burst causes the next call of :meth:`show_life`."""

    def __init__(
        self, me: gs.Me, timeout_s: float = 0.5, window: int | None = None, batch_size: int | None = None
    ) -> None:
        self.me = me
        self.timeout_s = check_seconds("timeout_s", timeout_s)
        self.show_life_period_s = self.timeout_s / 2
        self.window_size = self.WINDOW if window is None else check_count("window", window, WINDOW_MAX)
        if batch_size is None:
            batch_size = 1 if expects_single_commands(type(self)) else BATCH_ENTRIES_MAX
        self.batch_size = check_count("batch_size", batch_size, BATCH_ENTRIES_MAX)
        self.pending: dict[Hashable, Command] = {}  # the commands and batches of this node that have no result yet
        self.unsent: dict[Hashable, Command] = {}  # the pending commands that wait for room in the window
        self.attempts: dict[Hashable, int] = {}  # the window: how often each command or batch in it has been routed
        self.batch_ids: dict[Hashable, Hashable] = {}  # the batch of each pending command that is in one
        self.unanswered: dict[Hashable, int] = {}  # the number of pending commands in each batch
        self.requests: dict[Hashable, gs.Request] = {}
        self.futures: dict[Hashable, gs.Future] = {}

    @abstractmethod
    def route(self, command: Command) -> None:
        """Make one attempt to get ``command``, which may be a batch, into the log."""

    @abstractmethod
    def is_duplicate(self, command: Command) -> bool:
        """Return whether an earlier copy of the command has been executed."""

    @abstractmethod
    def result_of(self, command: Command) -> Result:
        """Return the result of a command that has been executed."""

    def command_of(self, request: gs.Request) -> Command:
        """Return the command for a client's request."""
        return Command(request.id, self.me.name, request.kind, request.args)

    def seal(self, command: Command) -> Command:
        """Return the form in which a command or batch leaves this node. A Byzantine protocol signs it here."""
        return command

    def lane_of(self, command: Command) -> Hashable:
        """Return a value that is equal for the commands that may share a batch, because they take the same route."""
        return None

    def is_caught_up(self) -> bool:
        """Return whether this node may serve. Until then requests wait, and the protocol calls :meth:`release`."""
        return True

    def show_life(self) -> None:  # noqa: B027
        """Tell the nodes that watch this one that it is running, although a burst of requests delays its timers."""

    # Accepting a command

    def on_request(self, request: gs.Request) -> None:
        command = self.command_of(request)
        if refusal := self.refusal_of_new(command):
            request.fail(refusal)
            return
        self.requests[command.id] = request
        self.admit(command)

    def ask(self, kind: str, *args: object) -> gs.Future:
        """Submit a new command, and return the future of its result, as in ``await log.ask("write", 1)``.

        Raises:
            ValueError: As for :meth:`submit`.
        """
        self.asked += 1
        command_id = (self.me.name, self.me.life, self.asked)
        return self.start_command(Command(command_id, self.me.name, kind, args), is_detached=False)

    def submit(self, command: Command) -> gs.Future:
        """Get ``command`` into the log, and retry until it has a result. The owner of a layer calls this.

        The future has the result as soon as a client would, which may be before this node delivers the command. It
        raises ``ValueError`` if the state machine refuses the command. A callback that returns it does not wait for it.

        Raises:
            ValueError: The command is malformed or too long, replicas could not compare their copies of it, or
                100,000 commands wait at this node already.
        """
        return self.start_command(command, is_detached=True)

    def start_command(self, command: Command, is_detached: bool) -> gs.Future:
        """Check and route a command of the owner, and return the future of its result."""
        if refusal := self.refusal_of_new(command):
            raise ValueError(refusal)
        future = self.futures.setdefault(command.id, self.me.future(is_detached=is_detached))
        self.admit(deepcopy(command))  # the owner may change the arguments afterwards
        return future

    def refusal_of_new(self, command: Command) -> str | None:
        """Return why this node does not accept ``command`` from a client or its owner, or None if it does."""
        if isinstance(command, Command) and command.kind == BATCH:
            return f"there is no request {BATCH!r}: the log reserves this name for its batches"
        refusal = self.refusal_of(command)
        if not refusal and len(self.pending) >= PENDING_MAX and command.id not in self.pending:
            return f"{PENDING_MAX:,} requests wait at {self.me.name} already; try again later, or at another node"
        return refusal

    def refusal_of(self, command: object) -> str | None:
        """Return why ``command`` may not enter the log, where it would block all later ones, or None if it may."""
        match command:
            case Command(command_id, str(origin), str(kind), tuple(args)) if is_hashable(command_id):
                if kind == BATCH:
                    return self.refusal_of_batch(command)
                flaw = flaw_of((command_id, origin, kind, args), self.request_characters_max, REQUEST_DEPTH_MAX)
                return flaw and f"a request {flaw}"
        return "expected Command(id, origin, kind, args) with a hashable id, two strings and a tuple"

    def refusal_of_batch(self, batch: Command) -> str | None:
        """Return why no correct node can have made ``batch``, or None if one can."""
        if flaw := flaw_of((batch.id, batch.origin), self.request_characters_max, REQUEST_DEPTH_MAX):
            return f"the id of a batch {flaw}"
        if not 1 < len(batch.args) <= BATCH_ENTRIES_MAX:
            return f"a batch has from 2 to {BATCH_ENTRIES_MAX} commands"
        if sum(map(printed_length, batch.args)) > self.request_characters_max:
            return f"a batch may have at most {self.request_characters_max:,} characters when printed"
        for part in batch.args:
            is_single = isinstance(part, Command) and not is_batch(part)
            if not is_single or self.refusal_of(part) or part.origin != batch.origin:
                return "a batch consists of single, valid commands of its origin"
        return None

    # The window

    def admit(self, command: Command) -> None:
        """Send a command if the window has room, and otherwise let it wait behind the earlier ones."""
        if command.id in self.attempts:  # its client has tried again
            self.attempts[command.id] = 0
            self.attempt(self.pending[command.id])
        elif command.id in self.pending:
            return
        elif not self.unsent and self.has_room():
            self.attempt(self.seal(command))
        else:
            self.pending[command.id] = self.unsent[command.id] = command
            self.me.explain("lets {} wait for room in its window", command)
            self.watch_burst()

    def has_room(self) -> bool:
        """Return whether another command or batch may leave this node."""
        return len(self.attempts) < self.window_size and self.is_caught_up()

    def under_way(self) -> list[Command]:
        """Return the commands and batches that have left this node, and have no result yet."""
        return [self.pending[command_id] for command_id in self.attempts]

    def is_in_burst(self) -> bool:
        """Return whether so many commands wait that this node's timers may be late."""
        return len(self.unsent) >= BURST_MIN

    def watch_burst(self) -> None:
        """Show life periodically during a burst, because a timer would fire only behind all of its requests."""
        if self.is_in_burst() and (now := self.me.now()) >= self.show_life_at:
            self.show_life_at = now + self.show_life_period_s
            self.show_life()

    def release(self) -> None:
        """Let waiting commands leave. A timer does that, so that a protocol is not re-entered while it commits."""
        if self.unsent:
            self.me.timer("release", 0)

    def send_waiting(self) -> None:
        """Fill the window with batches of the waiting commands."""
        for _ in range(self.window_size):
            if not self.unsent or not self.has_room():
                return
            self.attempt(self.seal(self.next_batch()))

    def next_batch(self) -> Command:
        """Take the oldest waiting command, together with the next ones that may share its batch."""
        oldest = list(islice(self.unsent.values(), 2 * self.batch_size))
        first = oldest[0]
        if first.origin != self.me.name:  # an owner may submit any command, but a batch has one origin
            return self.unsent.pop(first.id)
        lane = self.lane_of(first)
        alike = [command for command in oldest if command.origin == first.origin and self.lane_of(command) == lane]
        batch = self.pack(take_commands(self.unsent, alike[: self.batch_size], self.request_characters_max))
        if batch is not first:
            self.unanswered[batch.id] = len(batch.args)
            self.batch_ids.update({command.id: batch.id for command in batch.args})
        return batch

    def pack(self, commands: list[Command]) -> Command:
        """Return a batch of ``commands``, or the only one of them."""
        if len(commands) == 1:
            return commands[0]
        self.batches += 1
        return Command((BATCH, self.me.name, self.batches), self.me.name, BATCH, tuple(commands))

    # Attempts

    def backoff_s(self, retries: int) -> float:
        """Return how long to wait for an answer after so many retries."""
        return self.timeout_s * (1 << min(retries, DOUBLINGS_MAX))

    def attempt(self, command: Command) -> None:
        """Route a command that has no result yet, and set the timer for the next attempt."""
        retries = self.attempts.get(command.id, 0)
        self.attempts[command.id] = min(retries + 1, DOUBLINGS_MAX + 1)  # a bounded count keeps a search finite
        self.pending[command.id] = command
        if self.is_duplicate(command):
            self.answer(self.result_of(command))
            return
        self.me.timer(("retry", command.id), self.backoff_s(retries))
        self.route(command)

    def resubmit(self) -> None:
        """Retry the commands that are under way at once, because their route has changed."""
        for command in self.under_way():
            if command.id in self.attempts:  # an earlier one may have completed it
                self.attempts[command.id] = 0
                self.attempt(command)

    def on_timer(self, name: Hashable) -> None:
        self.watch_burst()
        match name:
            case ("retry", command_id):
                self.me.explain("has no result for {} yet, and tries again", self.pending[command_id])
                self.attempt(self.pending[command_id])
            case "release":
                self.send_waiting()

    # Results

    def answer(self, result: Result) -> None:
        """Stop retrying a command, and reply to its client if that waits at this node."""
        if isinstance(result, Results):
            for part in result.value:
                self.answer(part)
            return
        if result.id in self.pending:
            self.finish(result.id)
        if self.futures:
            self.complete_future(result)
        request = self.requests.pop(result.id, None)
        if request is None:
            return
        if result.error:
            request.fail(result.error)
            return
        try:
            request.reply(result.value)
        except (TypeError, ValueError) as error:
            request.fail(unsendable(result, error).error)

    def finish(self, command_id: Hashable) -> None:
        """Forget a pending command, and free its place in the window. A batch ends with the last of its commands."""
        del self.pending[command_id]
        if command_id in self.attempts:
            del self.attempts[command_id]
            self.me.cancel(("retry", command_id))
            self.release()
        elif command_id in self.batch_ids:
            batch_id = self.batch_ids.pop(command_id)
            self.unanswered[batch_id] -= 1
            if not self.unanswered[batch_id]:
                del self.unanswered[batch_id]
                self.answer(Result(batch_id))
        else:
            self.unsent.pop(command_id, None)

    def complete_future(self, result: Result) -> None:
        """Pass a result to the owner, if it has submitted that command."""
        future = self.futures.pop(result.id, None)
        if future is not None and result.error:
            future.set_exception(ValueError(result.error))
        elif future is not None:
            future.set_result(deepcopy(result.value))  # the owner must not change the stored result

    def send_result(self, origin: str, result: Result) -> None:
        """Send a result to the node at which the client waits. Results that are too large together travel singly."""
        if origin == self.me.name:
            self.answer(result)
        elif origin in self.me.peers:
            try:
                self.me.send(origin, result)
            except (TypeError, ValueError) as error:
                parts = result.value if isinstance(result, Results) else [unsendable(result, error)]
                for part in parts:
                    self.send_result(origin, part)
