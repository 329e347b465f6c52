"""The search without subsumption, for a network that delivers each message exactly once.

A request may wait for ever precisely because a message is absent, so finding deadlocks needs the states that the other
searches skip as subsumed. A global state is one integer, with the bit set of in-flight messages above the packed node
and client states, so a step is an addition.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from gostore.explore.model.global_state import GlobalState, Step, bits
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.subsumption_search import NODE_BITS, Failure, Search, SearchMove

FRONT_BITS: Final = 40
"""The number of bits that the client state occupies in the key of a global state."""

FastMove = tuple[int, int, Any, SearchMove]
"""A precomputed move: the change of the encoded state, the bits sent, the observable outcomes, and the full move."""


class ExactlyOnceSearch(Search):
    """A :class:`Search` that visits every distinct state, so that it also finds requests that never get a reply.

    A message that a node ignores stays in flight, unless ``consumed`` has that pair of node state and message.
    """

    def __init__(self, *args: Any, consumed: frozenset[tuple[int, int]] = frozenset(), **options: Any) -> None:
        self.consumed = consumed
        self._stops_at_deadlock = False
        self.waits: Failure | None = None
        """The first counterexample with an unanswered request. The search continues, as it may find a worse violation.
        """
        self._worlds: list[int] = []
        self._known: set[int] = set()
        self._quick: dict[tuple[int, int], list[FastMove]] = {}
        """Maps (node state, set of messages) to the moves for delivering each of these messages."""
        self._asks: dict[int, list[tuple[int, int, int, int]]] = {}
        """Maps a client state to its enabled requests: (client, node's bit offset, ~request number, change of key)."""
        super().__init__(*args, **options)

    def stop_at_deadlock(self) -> None:
        """Make this search stop at the first deadlock (a request that is never answered).

        Another search has already excluded worse violations.
        """
        self._stops_at_deadlock = True
        self.failure = self.failure or self.waits

    def visited(self) -> Iterator[GlobalState]:
        """Yield the states that the search has found."""
        return map(self._world_of, range(self.worlds))

    def ignored(self) -> Iterator[tuple[int, int]]:
        """Yield the pairs of node state and message for which the search has taken no step, as there was no effect."""
        for number, state in self._states.items():
            if self.rules.nodes.states[number].app >= 0:
                yield from ((number, position - self._head) for position in bits(state.useless))

    def path_to(self, world: GlobalState) -> list[Step]:
        """Return the steps from the initial state to a state that the search has found."""
        key, mask = self._numbers_of(world)
        return self._path(self._worlds.index(mask << self._top + FRONT_BITS | key))

    def _is_useless(self, number: int, message: int, outcome: Outcome) -> bool:
        return super()._is_useless(number, message, outcome) and (number, message) not in self.consumed

    def _numbers_at(self, index: int) -> tuple[int, int]:
        width = self._top + FRONT_BITS
        world = self._worlds[index]
        return world & (1 << width) - 1, world >> width

    def _enqueue(self, key: int, mask: int, index: int) -> None:
        world = mask << self._top + FRONT_BITS | key
        if world not in self._known:
            self._known.add(world)
            self._levels[self._used[mask & (1 << self._head) - 1][0]].append(self.worlds)
            self._worlds.append(world)
            self._parents.append(index)
            if self._always is not None and key & (1 << self._top) - 1 not in self._judged:
                self._judge(key)

    def _expand(self, waiting: list[int], end: int) -> None:  # noqa: PLR0912, PLR0915 - calls would halve its speed
        """Expand the states queued in ``waiting``. This innermost loop takes over a million steps per second."""
        worlds, parents, known, states, quick = self._worlds, self._parents, self._known, self._states, self._quick
        low, top, inbox, head = (1 << NODE_BITS) - 1, self._top, self._inbox, self._head
        width = top + FRONT_BITS
        shifts = [(node, node * NODE_BITS) for node in range(self.rules.count)]
        nodes_only, fronts = (1 << top) - 1, (1 << FRONT_BITS) - 1
        judged = self._judged if self._always is not None else None
        asks, told = self._asks, self._told
        position = self._position
        while position < len(waiting) and len(parents) < end and self.failure is None:
            index = waiting[position]
            position += 1
            world = worlds[index]
            mask, front = world >> width, world >> top & fronts
            last, before, told_before = 0, 0, False  # see Search._latest
            parent = parents[index]
            if parent >= 0:
                came_from = worlds[parent]
                last = (((world ^ came_from) & nodes_only).bit_length() - 1) // NODE_BITS
                before, told_before = came_from >> width, came_from >> top & fronts != front
            quiet = True
            for node, shift in shifts:
                number = world >> shift & low
                state = states.get(number) or self._prepare_state(number, node)
                left = mask & inbox[node] & ~state.useless
                if left and node < last:
                    left &= ~(before & ~state.telling) if told_before else ~before
                if left:
                    fast_moves = quick.get((number, left))
                    if fast_moves is None:
                        fast_moves = quick[number, left] = self._fast_moves(self._moves(number, state, left)[0])
                    for delta, sent, outcomes, move in fast_moves:
                        if mask & sent or move.gone & self._copied:
                            gone = self._last_copy(mask, move.gone) if move.gone & self._copied else move.gone
                            now = mask ^ gone
                            now = self._put(now, move.sent) if now & move.sent else now | move.sent
                            after = (now << width | world & (1 << width) - 1) + move.added
                        else:
                            after = world + delta
                        if outcomes:
                            change = told.get((front, outcomes))
                            if change is None:
                                change = self._update_clients(world & (1 << width) - 1, node, outcomes, False, index)
                                if change is None:
                                    break
                            after += change
                        if after in known:
                            continue
                        known.add(after)
                        waiting.append(len(parents))
                        worlds.append(after)
                        parents.append(index)
                        if judged is not None and after & nodes_only not in judged and self._judge(after & nodes_only):
                            break
                    if costly := self._moves(number, state, left)[1] if head else None:
                        self._apply_budgeted(world & (1 << width) - 1, mask, index, node, costly)
                if state.others:
                    self._apply_budgeted(world & (1 << width) - 1, mask, index, node, state.others)
                if quiet and mask & inbox[node] & ~state.useless:  # only now are all of these classified
                    quiet = False
            asking = asks.get(front)
            for client, shift, request, asked in self._asks_of(front) if asking is None else asking:
                quiet = False
                fast_moves = quick.get((world >> shift & low, request))
                if fast_moves is None or mask & fast_moves[0][1]:
                    self._ask(world & (1 << width) - 1, mask, index, front, client)
                    self._remember_ask(world >> shift & low, request)
                    continue
                delta, _, outcomes, _ = fast_moves[0]
                after = world + delta + asked
                if outcomes:
                    change = told.get((front + (asked >> top), outcomes))
                    if change is None:
                        self._ask(world & (1 << width) - 1, mask, index, front, client)
                        continue
                    after += change
                if after not in known:
                    known.add(after)
                    waiting.append(len(parents))
                    worlds.append(after)
                    parents.append(index)
                    if judged is not None and after & nodes_only not in judged:
                        self._judge(after & nodes_only)
            if quiet and self.waits is None:
                self.waits = self._deadlock(index)
                if self._stops_at_deadlock:
                    self.failure = self.failure or self.waits
        self._position = position

    def _asks_of(self, front: int) -> list[tuple[int, int, int, int]]:
        clients = self.rules.clients
        requests = self._asks[front] = [
            (client, clients.asks[client][0].node * NODE_BITS, ~clients.request(front, client),
             clients.asked(front, client) - front << self._top)
            for client in clients.can_ask(front)
        ]  # fmt: skip
        return requests

    def _remember_ask(self, number: int, request: int) -> None:
        moves = self._states[number].asked[~request]
        if len(moves) == 1:  # cache only requests without crash variants, which depend on the budget
            self._quick[number, request] = self._fast_moves(moves)

    def _fast_moves(self, moves: list[SearchMove]) -> list[FastMove]:
        width = self._top + FRONT_BITS
        return [(move.added + (move.sent - move.gone << width), move.sent, move.outcomes, move) for move in moves]
