"""Client sessions, which let a replica recognize every repeated command without keeping every result.

A client numbers its requests, and sends one after the other. A session therefore needs only the result of the client's
latest request: the client has stopped waiting for all that have a lower number. The most recent results of all clients
are kept besides, so that a client may also have several requests under way.

Every other sender gets a session in which that rule is true, so that its commands behave as in a log without sessions:

====================================  ===========================================================================
sender                                session
====================================  ===========================================================================
a one-time client                     that of its connection, which the next one takes over
``ask``, and the layer ``Shards``     one for each command that is under way, which later commands reuse
``submit`` with a numbered ID         one for the *series* ``("ann", 7)``, ``("ann", 8)``, ...
any other ``submit``                  one for that command alone, which is kept for ever
====================================  ===========================================================================

The numbers of a series may come in any order, so it records exactly which have been executed, as ranges. The result of
each also stays in a *slot* of the submitting node, which reuses that slot only when it has received the result.

Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 6.3.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Hashable
from dataclasses import dataclass
from typing import Any

import gostore as gs
from gostore.algorithms.batches import is_batch
from gostore.algorithms.replica import Replica
from gostore.algorithms.state_machines import Command, Result


@dataclass(frozen=True)
class Expired(Result):
    """The answer to a command that is too old to tell whether it was executed. It is not executed from now on."""

    error: str = "later commands of this client have overtaken the command, and its outcome is unknown"


class _AnnotatedCommand(Command):
    """A command with a note for the sessions. It equals the plain command, so that its sender finds it in the log."""

    __hash__ = Command.__hash__

    def __eq__(self, other: object) -> bool:
        if isinstance(other, _AnnotatedCommand):
            return vars(self) == vars(other)
        return Command(self.id, self.origin, self.kind, self.args) == other


@dataclass(frozen=True, eq=False)
class SessionCommand(_AnnotatedCommand):
    """A command whose ID does not tell its ``place``: a session, and its number there."""

    place: tuple[Hashable, int] = (None, 0)


@dataclass(frozen=True, eq=False)
class SeriesCommand(_AnnotatedCommand):
    """A submitted command with a numbered ID. Its result is kept until the next command with the same ``slot``."""

    slot: Hashable = None


def in_session(command: Command, place: tuple[Hashable, int]) -> SessionCommand:
    """Return a command with its place in a session."""
    return SessionCommand(command.id, command.origin, command.kind, command.args, place)


def _is_in_ranges(bounds: list[int], number: int) -> bool:
    """Return whether a number is in one of the half-open ranges ``[start, stop, start, stop, ...]``."""
    return bisect_right(bounds, number) % 2 == 1


def _add_to_ranges(bounds: list[int], number: int) -> None:
    """Add a number that is in none of the ranges. Two ranges that then touch lose their common bound."""
    for bound in (number, number + 1):
        index = bisect_right(bounds, bound)
        if index and bounds[index - 1] == bound:
            del bounds[index - 1]
        else:
            bounds.insert(index, bound)


def client_and_number(command_id: Hashable) -> tuple[Hashable, int]:
    """Split an ID such as ``("ann", 3)``. Any other than a tuple that ends in an integer has a session to itself."""
    if isinstance(command_id, tuple) and command_id and type(command_id[-1]) is int:
        return ("client", *command_id[:-1]), command_id[-1]
    return ("command", command_id), 0


class SessionReplica(Replica):
    """A replica whose memory for results depends on the number of clients, and not on the number of their requests.

    All replicas forget the same results at the same place in the log, so they agree on which commands are expired.
    """

    handles_batches = True

    RESULTS_MAX = 256
    """The number of recent results that are kept besides the sessions."""

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.sessions: dict[Hashable, Result] = {}  # for each client, the latest result that has left `results`
        self.askers: dict[Hashable, int] = {}  # the client or slot of each of the owner's commands without a result
        self.idle_askers: list[int] = []
        self._places: dict[Hashable, tuple[Hashable, int]] = {}  # of the kept results whose IDs do not tell them
        self._series: dict[Hashable, list[int]] = {}  # the ranges of the executed numbers
        self._slots: dict[Hashable, Result] = {}

    def command_of(self, request: gs.Request) -> Command:
        command = super().command_of(request)
        session = getattr(request, "session", None)
        if session is None or type(command) is not Command or command.id != request.id:
            return command
        return in_session(command, session)

    def submit(self, command: Command) -> gs.Future:
        if type(command) is Command and not self.refusal_of_new(command):
            match client_and_number(command.id):
                case ("client", *_), _:
                    slot = (self.me.name, self.me.life, self._reserve_asker(command.id))
                    command = SeriesCommand(command.id, command.origin, command.kind, command.args, slot)
        return super().submit(command)

    def execute(self, command: Command) -> None:
        if not isinstance(command, SessionCommand | SeriesCommand) or self.is_duplicate(command):
            super().execute(command)
            return
        if isinstance(command, SessionCommand):
            self._places[command.id] = command.place
        super().execute(Command(command.id, command.origin, command.kind, command.args))
        # Only now: a number of a series counts as a duplicate. A subclass may have dropped the command.
        if isinstance(command, SeriesCommand) and command.id in self.results:
            client, number = client_and_number(command.id)
            self._slots[command.slot] = self.results[command.id]
            if not self._is_in_series(client, number):
                _add_to_ranges(self._series.setdefault(client, []), number)

    def _is_in_series(self, client: Hashable, number: int) -> bool:
        return client in self._series and _is_in_ranges(self._series[client], number)

    def _place_of(self, command_id: Hashable) -> tuple[Hashable, int]:
        """Return the session of an executed command, and its number there."""
        if command_id in self._places:
            return self._places[command_id]
        client, number = client_and_number(command_id)
        return ("series", client) if self._is_in_series(client, number) else client, number

    def _has_reached(self, session: Hashable, number: int) -> bool:
        return session in self.sessions and number <= self._place_of(self.sessions[session].id)[1]

    def deliver(self, command: Command) -> None:
        if len(self.results) > self.RESULTS_MAX:
            oldest = self.results.pop(next(iter(self.results)))
            if self.is_covered(oldest.id):
                self._places.pop(oldest.id, None)
            else:
                self.keep_in_session(oldest)
        super().deliver(command)

    def keep_in_session(self, result: Result) -> None:
        """Make ``result`` the latest of its client."""
        session, _ = self._place_of(result.id)
        if session in self.sessions:
            self._places.pop(self.sessions[session].id, None)
        self.sessions[session] = result

    def is_covered(self, command_id: Hashable) -> bool:
        """Return whether the session of a command's client has reached or passed the command."""
        return self._has_reached(*self._place_of(command_id))

    def is_duplicate(self, command: Command) -> bool:
        if is_batch(command):
            return all(map(self.is_duplicate, command.args))
        if isinstance(command, SessionCommand) and self._has_reached(*command.place):
            return True
        return super().is_duplicate(command) or self.is_covered(command.id)

    def result_of(self, command: Command) -> Result:
        if is_batch(command) or command.id in self.results:
            return super().result_of(command)
        awaited = self._slots.get(command.slot) if isinstance(command, SeriesCommand) else None
        if awaited is not None and awaited.id == command.id:
            return awaited
        session, _ = self._place_of(command.id)
        latest = self.sessions.get(session)
        return latest if latest is not None and latest.id == command.id else Expired(command.id)

    def ask(self, kind: str, *args: object) -> gs.Future:
        # Concurrent calls count as different clients, so that none of them can expire.
        self.asked += 1
        command = Command((self.me.name, self.me.life, self._next_asker(), self.asked), self.me.name, kind, args)
        if self.refusal_of_new(command) is None:
            self._reserve_asker(command.id)
        return self.start_command(command, is_detached=False)

    def _next_asker(self) -> int:
        return self.idle_askers[-1] if self.idle_askers else len(self.askers)

    def _reserve_asker(self, command_id: Hashable) -> int:
        """Return a number that no other command of the owner gets until this one has its result."""
        if command_id not in self.askers:
            self.askers[command_id] = self._next_asker()
            del self.idle_askers[-1:]
        return self.askers[command_id]

    def answer(self, result: Result) -> None:
        if result.id in self.askers:
            self.idle_askers.append(self.askers.pop(result.id))
        if isinstance(result, Expired):
            self.requests.pop(result.id, None)  # a refusal would tell the client that nothing has happened
        super().answer(result)
