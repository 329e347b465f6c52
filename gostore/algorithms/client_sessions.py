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
``submit``, one number after another  one for this *series* of IDs, such as ``("ann", 7)``, ``("ann", 8)``, ...
any other ``submit``                  one for that command alone, which is kept for ever
====================================  ===========================================================================

Source: Ongaro, "Consensus: Bridging Theory and Practice", 2014, section 6.3.
"""

from __future__ import annotations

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


@dataclass(frozen=True)
class SessionCommand(Command):
    """A command whose ID does not tell its ``place``: a session, and its number there. None means a series."""

    place: tuple[Hashable, int] | None = None


def in_session(command: Command, place: tuple[Hashable, int] | None) -> SessionCommand:
    """Return a command with its place in a session."""
    return SessionCommand(command.id, command.origin, command.kind, command.args, place)


def _own_place(command_id: Hashable) -> tuple[Hashable, int]:
    return ("command", command_id), 0


def client_and_number(command_id: Hashable) -> tuple[Hashable, int]:
    """Split an ID such as ``("ann", 3)``. Any other than a tuple that ends in an integer has a session to itself."""
    if isinstance(command_id, tuple) and command_id and type(command_id[-1]) is int:
        return ("client", *command_id[:-1]), command_id[-1]
    return _own_place(command_id)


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
        self.askers: dict[Hashable, int] = {}  # the client of each command of `ask` that has no result yet
        self.idle_askers: list[int] = []
        self._places: dict[Hashable, tuple[Hashable, int]] = {}  # of the kept results whose IDs do not tell them
        self._series: dict[Hashable, tuple[int, int]] = {}  # the first and last number, between which all are executed

    def command_of(self, request: gs.Request) -> Command:
        command = super().command_of(request)
        session = getattr(request, "session", None)
        if session is None or type(command) is not Command or command.id != request.id:
            return command
        return in_session(command, session)

    def submit(self, command: Command) -> gs.Future:
        if type(command) is Command and not self.refusal_of(command):
            match command.id:
                case tuple((*client, int(number))):
                    is_concurrent = (*client, number - 1) in self.pending
                    command = in_session(command, _own_place(command.id) if is_concurrent else None)
        return super().submit(command)

    def execute(self, command: Command) -> None:
        if isinstance(command, SessionCommand) and not self.is_duplicate(command):
            if command.place or not self._extend_series(command.id):
                self._places[command.id] = command.place or _own_place(command.id)
            command = Command(command.id, command.origin, command.kind, command.args)
        super().execute(command)

    def _extend_series(self, command_id: Hashable) -> bool:
        """Add an ID to the series of its client if it is the next one, and return whether it is."""
        client, number = client_and_number(command_id)
        first, last = self._series.get(client, (number, number - 1))
        if number == last + 1:
            self._series[client] = first, number
        return number == last + 1

    def _place_of(self, command_id: Hashable) -> tuple[Hashable, int]:
        """Return the session of an executed command, and its number there."""
        if command_id in self._places:
            return self._places[command_id]
        client, number = client_and_number(command_id)
        first, last = self._series.get(client, (1, 0))
        return ("series", client) if first <= number <= last else client, number

    def _has_reached(self, session: Hashable, number: int) -> bool:
        return session in self.sessions and number <= self._place_of(self.sessions[session].id)[1]

    def _session_tables(self) -> dict[str, Any]:
        """Return what a snapshot needs besides the results."""
        return {"places": self._places, "series": self._series}

    def _restore_session_tables(self, state: dict[str, Any]) -> None:
        self._places = state.get("places", {})
        self._series = state.get("series", {})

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
        if isinstance(command, SessionCommand) and command.place and self._has_reached(*command.place):
            return True
        return super().is_duplicate(command) or self.is_covered(command.id)

    def result_of(self, command: Command) -> Result:
        if is_batch(command) or command.id in self.results:
            return super().result_of(command)
        session, _ = self._place_of(command.id)
        latest = self.sessions.get(session)
        return latest if latest is not None and latest.id == command.id else Expired(command.id)

    def ask(self, kind: str, *args: object) -> gs.Future:
        # Concurrent calls count as different clients, so that none of them can expire.
        asker = self.idle_askers[-1] if self.idle_askers else len(self.askers)
        self.asked += 1
        command = Command((self.me.name, self.me.life, asker, self.asked), self.me.name, kind, args)
        if self.refusal_of_new(command) is None:
            self.askers[command.id] = asker
            del self.idle_askers[-1:]
        return self.start_command(command, is_detached=False)

    def answer(self, result: Result) -> None:
        if result.id in self.askers:
            self.idle_askers.append(self.askers.pop(result.id))
        if isinstance(result, Expired):
            self.requests.pop(result.id, None)  # a refusal would tell the client that nothing has happened
        super().answer(result)
