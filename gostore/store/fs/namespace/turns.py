"""Lets the changes of a contended file take turns, so that a slow change does not lose to a quick one forever.

A change reads a file's header, and commits if the header is unchanged. That sends no message for coordination, but a
steady appender starves every change that has more round trips. A change that keeps conflicting therefore opens a queue
at its own node, the file's *arbiter*. The arbiter tells all nodes that the file is *contended*, and for a while they
queue every change of it there, also those that would win. Of several arbiters, the one with the smallest name remains.
Clients send the small writes of a directory to one node, so most turns cost no round trip.

Turns only choose the order of attempts, and db alone decides what commits. So nothing is stored, a turn can be taken
from its holder at any time, and a change that cannot reach an arbiter goes ahead without a turn.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from itertools import count
from typing import Final, NamedTuple

from gostore.common.errors import BadRequest, GoStoreError, Unavailable
from gostore.common.system.env import Env
from gostore.store.comm import current_call
from gostore.store.comm.calls import Leave
from gostore.store.fs.cluster_interfaces import Peers, ViewSource, reachable_members

CONFLICTS_BEFORE_TURN: Final = 2
"""The conflicts after which a change asks for a turn. A single one may come from an outdated cache, or from chance."""
CONTENDED_S: Final = 5.0
"""Seconds for which a node queues the changes of a file after a notice. The arbiter renews it while changes wait."""
TURN_S_MAX: Final = 5.0
"""Seconds after which a turn passes on. With less, slow attempts lose; with more, a stuck one blocks the others."""
POLL_S: Final = 0.5
"""Seconds for which the arbiter holds a request for a turn. The change then asks again, and keeps its place."""
ANSWER_S: Final = 2.0
"""Seconds to wait for an arbiter's reply, in addition to :data:`POLL_S`."""
WAIT_S_MAX: Final = 60.0
WAIT_SHARE: Final = 0.8
"""The longest wait for a turn, and its largest share of a request's remaining time. The rest is for the attempt."""
FILES_MAX: Final = 1024
"""Maximum number of contended files that a node remembers, and of queues at an arbiter."""


class Ticket(NamedTuple):
    """Identifies one attempt at a change: its node, that node's incarnation, and a number."""

    node: str
    incarnation: int
    number: int

    @classmethod
    def from_wire(cls, wire: object) -> Ticket:
        """Parse ``[node, incarnation, number]``. Raises ``BadRequest``."""
        match wire:
            case [str(node), int(incarnation), int(number)]:
                return cls(node, incarnation, number)
        raise BadRequest(f"ticket = {wire!r:.100}: expected [node, incarnation, number]")


@dataclass(slots=True)
class _Queue:
    """The tickets for one file in order of arrival. The first has had the turn ``since_s``, and its event is set."""

    since_s: float
    tickets: dict[Ticket, asyncio.Event] = field(default_factory=dict)


class TurnArbiter:
    """The queues of the contended files, of which this node is the arbiter."""

    def __init__(self, peers: Peers, cls: ViewSource) -> None:
        self._peers = peers
        self._cls = cls
        self._queues: dict[str, _Queue] = {}
        self._announced = _Notices(CONTENDED_S / 2)

    async def wait(self, path: str, ticket: Ticket, has_lost: bool) -> bool:
        """Queue a ticket, and return whether it has the turn within :data:`POLL_S`.

        ``has_lost`` says that the change has conflicted with others, which may not be queueing yet.
        """
        now_s = asyncio.get_running_loop().time()
        self._end_stale_turns(path, now_s)
        queue = self._queues.setdefault(path, _Queue(now_s))
        turn = queue.tickets.setdefault(ticket, asyncio.Event())
        if len(queue.tickets) == 1:
            turn.set()
        if len(self._queues) > FILES_MAX:
            del self._queues[next(iter(self._queues))]
        if (has_lost or not turn.is_set()) and self._announced.sender(path) is None:
            self._announced.add(path, self._peers.name)
            for name in self._cls.view.online:
                self._peers.cast(name, "fs", "contended", path)
        with suppress(TimeoutError):
            async with asyncio.timeout(POLL_S):
                await turn.wait()
        return turn.is_set()

    def _end_stale_turns(self, path: str, now_s: float) -> None:
        """Pass on a file's turn while its holder has failed, or has had it for too long."""
        members = reachable_members(self._cls)
        while (queue := self._queues.get(path)) is not None:
            holder = next(iter(queue.tickets))
            if members.get(holder.node) == holder.incarnation and now_s - queue.since_s < TURN_S_MAX:
                return
            self.leave(path, holder)

    def leave(self, path: str, ticket: Ticket) -> None:
        """Remove a ticket from a file's queue, and pass on the turn if the ticket had it."""
        queue = self._queues.get(path)
        if queue is None or (turn := queue.tickets.pop(ticket, None)) is None:
            return
        if not queue.tickets:
            del self._queues[path]
        elif turn.is_set():
            queue.since_s = asyncio.get_running_loop().time()
            next(iter(queue.tickets.values())).set()


class FileTurns:
    """Knows the arbiters of the contended files, and asks them for the turns of this node's changes."""

    def __init__(self, env: Env, peers: Peers, cls: ViewSource) -> None:
        self._env = env
        self._peers = peers
        self._cls = cls
        self._numbers = count()
        self._arbiters = _Notices(CONTENDED_S)

    def arbiter_of(self, path: str) -> str | None:
        """Return the node at which the changes of a file queue, or None if the file is not contended."""
        arbiter = self._arbiters.sender(path)
        return arbiter if arbiter is not None and arbiter in reachable_members(self._cls) else None

    def note_contention(self, path: str, arbiter: str) -> None:
        """Handle an arbiter's notice that a file is contended."""
        if arbiter <= (self.arbiter_of(path) or arbiter):
            self._arbiters.add(path, arbiter)

    @asynccontextmanager
    async def turn(self, path: str, *, has_lost: bool) -> AsyncIterator[None]:
        """Run a block in its turn among the changes of a file. Raises ``Unavailable`` if the wait takes too long."""
        me = self._cls.view.members.get(self._peers.name)
        ticket = Ticket(self._peers.name, me.incarnation if me else 0, next(self._numbers))
        arbiter = self.arbiter_of(path) or self._peers.name
        try:
            await self._wait(arbiter, path, ticket, has_lost)
            yield
        finally:
            with suppress(RuntimeError):  # The node is stopping, which ends its turns.
                self._env.tasks.start(self._leave(arbiter, path, ticket), name="end a turn")

    async def _wait(self, arbiter: str, path: str, ticket: Ticket, has_lost: bool) -> None:
        """Return when the ticket has the turn, or the arbiter fails."""
        now = asyncio.get_running_loop().time
        call = current_call.get()
        until_s = now() + (WAIT_S_MAX if call is None else min(WAIT_SHARE * (call.deadline_s - now()), WAIT_S_MAX))
        while True:
            try:
                if await self._ask(arbiter, "take_turn", path, list(ticket), has_lost):
                    return
            except GoStoreError as error:
                self._env.log.info("%s is changed without a turn: %s", path, error)
                return
            if now() >= until_s:
                raise Unavailable(f"{path} was not changed, because too many other changes of it wait; try again")

    async def _leave(self, arbiter: str, path: str, ticket: Ticket) -> None:
        with suppress(GoStoreError):  # The turn then passes on after TURN_S_MAX.
            await self._ask(arbiter, "end_turn", path, list(ticket))

    async def _ask(self, arbiter: str, function: str, *args: object) -> object:
        leave = Leave.GONE | Leave.CUT_LINK
        return (await self._peers.call(arbiter, "fs", function, *args, timeout_s=POLL_S + ANSWER_S, leave=leave)).value


class _Notices:
    """The latest notice about each of at most :data:`FILES_MAX` files. A notice lasts for ``lasting_s`` seconds."""

    def __init__(self, lasting_s: float) -> None:
        self._lasting_s = lasting_s
        self._notices: dict[str, tuple[str, float]] = {}

    def add(self, path: str, sender: str) -> None:
        self._notices.pop(path, None)
        self._notices[path] = sender, asyncio.get_running_loop().time() + self._lasting_s
        if len(self._notices) > FILES_MAX:
            del self._notices[next(iter(self._notices))]

    def sender(self, path: str) -> str | None:
        sender, until_s = self._notices.get(path, (None, 0.0))
        return sender if asyncio.get_running_loop().time() < until_s else None
