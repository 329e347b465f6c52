"""Client sessions, which let a replica recognize every repeated command without keeping every result.

A client numbers its requests, and sends one after the other. A session therefore needs only the result of the client's
latest request: the client has stopped waiting for all that have a lower number. The most recent results of all clients
are kept besides, so that a client may also have several requests under way.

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
        self.askers: dict[Hashable, int] = {}  # the client of each command of `ask` that has no result yet
        self.idle_askers: list[int] = []

    def deliver(self, command: Command) -> None:
        if len(self.results) > self.RESULTS_MAX:
            oldest = self.results.pop(next(iter(self.results)))
            if not self.is_covered(oldest.id):
                self.keep_in_session(oldest)
        super().deliver(command)

    def keep_in_session(self, result: Result) -> None:
        """Make ``result`` the latest of its client."""
        client, _ = client_and_number(result.id)
        self.sessions[client] = result

    def is_covered(self, command_id: Hashable) -> bool:
        """Return whether the session of a command's client has reached or passed the command."""
        client, number = client_and_number(command_id)
        return client in self.sessions and number <= client_and_number(self.sessions[client].id)[1]

    def is_duplicate(self, command: Command) -> bool:
        if is_batch(command):
            return all(map(self.is_duplicate, command.args))
        return super().is_duplicate(command) or self.is_covered(command.id)

    def result_of(self, command: Command) -> Result:
        if is_batch(command) or command.id in self.results:
            return super().result_of(command)
        client, _ = client_and_number(command.id)
        latest = self.sessions[client]
        return latest if latest.id == command.id else Expired(command.id)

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
