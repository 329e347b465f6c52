"""The clients in the model: their progress through their requests, and the monitor's state for the replies.

Each client sends its requests one after the other, at arbitrary times, to any nodes. If the node that should
reply crashes, the request ends without a reply. It may or may not have taken effect, and the client continues with its
next request.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple

from gostore.check.planned_requests import REQUESTS_MAX, PlannedRequest
from gostore.explore.model.monitors import PropertyMonitor, Rejection
from gostore.explore.model.transitions import VisibleEffects
from gostore.protocol.actions import is_indefinite


def request_entry(client: str, node: str, kind: str, args: Sequence[Any], names: Collection[str]) -> tuple[Any, ...]:
    """Return the entry of the argument ``ask`` with which ``client`` sends a request to ``node``."""
    # The clients of the node "n1" have the names "n1", "n1/2" and so on.
    # The node can be left out if it is the client's own, and `kind` cannot be mistaken for a node's name.
    is_implied = client.partition("/")[0] == node and kind not in names
    return (kind, *args) if is_implied else (node, kind, *args)


class ClientState(NamedTuple):
    """The clients' part of a global state.

    ``at[i]`` encodes the progress of client ``i``: ``2 * k`` if request ``k`` is next, ``2 * k + 1`` while it waits for
    the reply. ``lost`` lists requests that may still take effect but need not be answered: those whose node crashed,
    and those from before the search. ``known`` is the state of the monitor that checks the property.
    """

    at: tuple[int, ...]
    lost: tuple[int, ...]
    known: Any


class InitialHistory(NamedTuple):
    """A summary of the client history before the search began, when it starts from a running simulation.

    ``known`` is the property monitor's state after that history, and ``lost`` lists the earlier requests that may still
    take effect; both initialize the first :class:`ClientState`. ``open`` maps the numbers that nodes use for unanswered
    requests to their numbers in ``lost``. ``calm`` is true if no message was lost and no node crashed, so that every
    request must get a reply. ``waits`` maps a client to its request in ``lost`` that must be answered before the client
    continues.
    """

    known: Any
    lost: tuple[int, ...] = ()
    open: Mapping[int, int] = {}
    calm: bool = True
    waits: Mapping[str, int] = {}


class Clients:
    """The transition function of the clients. Each distinct :class:`ClientState` gets a number, as node states do.

    ``asks`` lists the requests of each client, in order.
    """

    def __init__(self, asks: list[list[PlannedRequest]], monitor: PropertyMonitor, before: InitialHistory) -> None:
        self.asks = asks
        self.monitor = monitor
        self._before = before
        self.states: list[ClientState] = []
        self._numbers: dict[ClientState, int] = {}
        """The index of each client state in ``states``."""
        # The cached results of `can_ask`, `after_effects` and `unmet`.
        self._can_ask: dict[int, tuple[int, ...]] = {}
        self._after_effects: dict[tuple[int, int, VisibleEffects], int | Rejection] = {}
        self._at_end: dict[int, str] = {}
        self.first = self._number(ClientState((0,) * len(asks), before.lost, before.known))

    def with_monitor(self, monitor: PropertyMonitor) -> Clients:
        """Return a view of these clients, with the same state numbers, whose property monitor is ``monitor``."""
        # The view has its own caches, because their results depend on the monitor.
        view = Clients(self.asks, monitor, self._before)
        view.states = self.states
        view._numbers = self._numbers
        view.first = self.first
        return view

    def _number(self, client_state: ClientState) -> int:
        """Return the number of ``client_state``, assigning one if it is new."""
        number = self._numbers.get(client_state)
        if number is None:
            number = self._numbers[client_state] = len(self.states)
            self.states.append(client_state)
        return number

    def can_ask(self, number: int) -> tuple[int, ...]:
        """Return the clients that have a request left and await no reply, in the client state ``number``."""
        ready = self._can_ask.get(number)
        if ready is None:
            at, lost, _ = self.states[number]
            waits = self._before.waits
            clients = []
            for client, asks in enumerate(self.asks):
                next_index, is_waiting = divmod(at[client], 2)
                if is_waiting or next_index >= len(asks):
                    continue
                # A request from before the search blocks its client too, until the reply removes it from `lost`.
                earlier_request = waits.get(asks[0].client)
                if earlier_request not in lost:
                    clients.append(client)
            ready = self._can_ask[number] = tuple(clients)
        return ready

    def request(self, number: int, client: int) -> int:
        """Return the number of the request that ``client`` would send next in the client state ``number``."""
        return client * REQUESTS_MAX + self.states[number].at[client] // 2

    def is_waiting(self, number: int, client: int) -> bool:
        """Return whether ``client`` awaits a reply in the client state ``number``."""
        return bool(self.states[number].at[client] & 1)

    def next_request(self, number: int, client: int) -> PlannedRequest:
        """Return the request that ``client`` would send next in the client state ``number``."""
        return self.asks[client][self.states[number].at[client] // 2]

    def asked(self, number: int, client: int) -> int:
        """Return the client state that follows when ``client`` sends its next request."""
        at, lost, known = self.states[number]
        known = self.monitor.asked(known, self.request(number, client))
        # The client's progress becomes odd: it now waits for the reply.
        at = (*at[:client], at[client] + 1, *at[client + 1 :])
        return self._number(ClientState(at, lost, known))

    def waiting(self, number: int) -> tuple[int, ...]:
        """Return the numbers of the requests that may still take effect in the client state ``number``.

        These await a reply, or have ended without a known outcome, for example because their node crashed.
        """
        at, lost, _ = self.states[number]
        # An odd progress means that the client waits for the reply to its request `progress // 2`.
        unanswered = (client * REQUESTS_MAX + progress // 2 for client, progress in enumerate(at) if progress & 1)
        return (*lost, *unanswered)

    def after_effects(self, number: int, node: int, visible: VisibleEffects) -> int | Rejection:
        """Return the client state after a node's replies and deliveries, or a :class:`Rejection` for a violation."""
        key = number, node, visible
        successor = self._after_effects.get(key)
        if successor is None:
            successor = self._after_effects[key] = self._after(number, node, visible)
        return successor

    def _after(self, number: int, node: int, visible: VisibleEffects) -> int | Rejection:
        """Compute :meth:`after_effects`: pass each reply to its client and the monitor, and then each delivery."""
        # `number` is the client state so far. Each reply and each delivery advances it.
        for request, ok, data in visible.replies:
            at, lost, known = self.states[number]
            client, position = divmod(request, REQUESTS_MAX)
            if request in self._before.open:  # a request from before the search
                request = self._before.open[request]
                lost = tuple(other for other in lost if other != request)
            elif at[client] == 2 * position + 1:  # The client waits for this reply.
                at = (*at[:client], at[client] + 1, *at[client + 1 :])
            else:
                continue  # a reply to a request that the client has given up on
            if is_indefinite(ok, data):  # As after a crash, the request may still take effect.
                self.monitor.observed.answered.add(request)
                lost = tuple(sorted((*lost, request)))
            else:
                known = self.monitor.replied(known, request, ok, data, self.waiting(number))
            if isinstance(known, Rejection):
                return known
            number = self._number(ClientState(at, lost, known))
        for data in visible.delivered:
            at, lost, known = self.states[number]
            known = self.monitor.delivered(known, node, data)
            if isinstance(known, Rejection):
                return known
            number = self._number(ClientState(at, lost, known))
        return number

    def ended(self, number: int, node: int) -> int:
        """Return the client state after ``node`` crashes: its clients give up on their pending requests."""
        at, _, known_before = self.states[number]
        known = self.monitor.crashed(known_before, node)
        # These clients are waiting (their progress is odd) for a reply from the crashed node.
        affected = [
            client for client, asks in enumerate(self.asks) if at[client] & 1 and asks[at[client] // 2].node == node
        ]
        if not affected and known is known_before:
            return number
        return self.given_up(number, affected, known)

    def given_up(self, number: int, affected: Collection[int], known: Any) -> int:
        """Return the client state after the ``affected`` clients stop waiting, with the monitor's state ``known``."""
        at, lost, _ = self.states[number]
        abandoned = [client * REQUESTS_MAX + at[client] // 2 for client in affected]
        lost = tuple(sorted((*lost, *abandoned)))
        # Each of them moves on to its next request.
        at = tuple(progress + 1 if client in affected else progress for client, progress in enumerate(at))
        return self._number(ClientState(at, lost, known))

    def at_end(self, number: int) -> str:
        """Ask the property monitor whether an execution may end in the client state ``number``.

        Return a description of the violation, such as a request that waits for ever, or "". The check is skipped if a
        message was lost or a node crashed before the search began.
        """
        return self.unmet(number) if self._before.calm and self.monitor.checks_end else ""

    @property
    def is_calm(self) -> bool:
        """Whether no message was lost and no node crashed before the search began."""
        return self._before.calm

    def unmet(self, number: int) -> str:
        """Describe the reply or delivery that is missing if an execution ends in the client state ``number``, or ""."""
        if number not in self._at_end:
            client_state = self.states[number]
            # A lost request needs no reply.
            waiting = tuple(request for request in self.waiting(number) if request not in client_state.lost)
            self._at_end[number] = self.monitor.at_end(client_state.known, waiting)
        return self._at_end[number]
