"""Encodes a global state as two integers, and caches the transitions of a node as changes to these integers.

The *key* packs the state numbers of the nodes and the clients into bit fields, so a step is an addition. The *mask* has
one bit for each timer expiry, crash and duplicate that the budget still allows, and one for each message in flight.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import accumulate
from typing import Final, NamedTuple

from gostore.check.planned_requests import REQUESTS_MAX
from gostore.explore.model.global_state import Budget, GlobalState, Rules
from gostore.explore.model.network import Network
from gostore.explore.model.transitions import Event, Outcome

NODE_BITS: Final = 24
"""The number of bits that one node's state number occupies in the key of a global state."""

NODE_MASK: Final = (1 << NODE_BITS) - 1

Ask = tuple[int, int, int]
"""A request that a client can send: (the node that receives it, its number, the change of the key)."""


class SearchMove(NamedTuple):
    """The precomputed effect of one event in one node state, as changes to the two integers that encode a global state.

    The *key* packs the state numbers of nodes and clients; the *mask* has bits for the messages in flight and for the
    timer expiries, crashes and duplicates that the budget still allows. ``added`` is added to the key. ``sent`` has the
    bits of the new messages, and ``gone`` the bit of the consumed message. ``outcomes`` holds the outcomes that clients
    may observe. ``cost`` has the bits of each budget from which the step uses one unit. ``ends`` is true if the step
    includes a crash of the node: after the first outcome if there are two, otherwise before. ``needs`` has the budget
    bits that must be set although the step does not use them.
    """

    added: int
    sent: int
    outcomes: tuple[Outcome, ...]
    gone: int = 0
    cost: int = 0
    ends: bool = False
    needs: int = 0


FreeMove = tuple[int, int, tuple[Outcome, ...], int]
"""The first four fields of a :class:`SearchMove` that uses no budget. Python unpacks a plain tuple faster."""


@dataclass(slots=True)
class NodeMoves:
    """The cached transitions ("moves") out of one node state. Sets of messages are bit masks.

    ``useless`` is the set of messages that have no effect in this state. ``moves`` maps a set of deliverable messages
    to their effects: a list of free moves, and a list of moves that use the budget of crashes and duplicates.
    ``others`` holds the moves for timers and restarts.
    """

    node: int
    useless: int = 0
    moves: dict[int, tuple[list[FreeMove], list[SearchMove]]] = field(default_factory=dict)
    each: dict[int, list[SearchMove]] = field(default_factory=dict)
    """Maps the bit of a single message to its moves."""
    others: list[SearchMove] = field(default_factory=list)
    asked: dict[int, list[SearchMove]] = field(default_factory=dict)
    number: int = -1
    is_down: bool = False
    has_free_move: bool = False
    """Whether one of ``others`` needs no budget: the restart of a node that is down, or a timer of 0 s."""
    has_deferred_timers: bool = False
    """Whether ``others`` still lacks the timers, because no global state with this one has had budget for them."""
    known: int = 0
    """The messages whose effect in this state has been classified.

    Those in ``echoing`` cause messages to be sent but leave the state unchanged. Those in ``moving`` change the state
    or have other effects.
    """
    echoing: int = 0
    moving: int = 0
    visible: int = 0
    """The messages whose delivery has effects that clients observe."""
    echoes: dict[int, int] = field(default_factory=dict)
    """Maps a set of ``echoing`` messages to the set of messages that the node sends in response."""

    def successor(self, move: SearchMove) -> int:
        """Return the number of the node state to which one of these moves leads."""
        return self.number + (move.added >> self.node * NODE_BITS)


class PackedTransitions:
    """The transitions of ``rules`` on encoded states: the base class of the searches for networks that reorder."""

    def __init__(self, rules: Rules) -> None:
        self.rules = rules
        self._again = rules.network is Network.GROWING
        self._sizes = (*rules.budget, *(rules.steering.timers or ()))
        """The widths of the budget fields of a mask: timers, crashes, duplicates, and each node's own timers."""
        self._head = sum(self._sizes)
        """The number of budget bits at the low end of a mask. The message bits follow them."""
        ends = accumulate(self._sizes)
        parts = [(1 << size) - 1 << end - size for size, end in zip(self._sizes, ends, strict=True)]
        self._timers, self._crashes, self._doubles, *self._node_timers = parts
        self._budget_bits = self._timers | self._crashes | self._doubles
        self._lowest = sum(part & -part for part in parts)
        """The lowest bit of each budget field, which is set while any of that budget remains."""
        self._second_crash = self._crashes & (self._crashes & -self._crashes) << 1
        """The bit that is set while at least two crashes remain."""
        self._spendable = 0
        """The budget bits that the timers and crashes of the node states seen so far can use."""
        self._has_free_moves = False
        """Whether :attr:`NodeMoves.has_free_move` is true in any node state seen so far."""
        self._defers_timers = False
        """Whether the search adds the moves of timers itself when it needs them. Most states have no budget left."""
        self._top = NODE_BITS * rules.count
        self._inbox = [0] * rules.count
        self._numbered = self._copied = 0
        self._states: dict[int, NodeMoves] = {}
        self._asks: dict[int, list[Ask]] = {}

    # a global state as a key and a mask

    def _numbers_of(self, current: GlobalState) -> tuple[int, int]:
        key = current.clients << self._top
        for node, state in enumerate(current.nodes):
            key |= state << node * NODE_BITS
        mask = int(current.messages) << self._head
        offset = 0
        for size, left in zip(self._sizes, (*current.left, *current.node_timers), strict=True):
            mask |= (1 << left) - 1 << offset
            offset += size
        self._number_messages()
        return key, mask

    def _decode(self, key: int, mask: int) -> GlobalState:
        left = Budget(*((mask & part).bit_count() for part in (self._timers, self._crashes, self._doubles)))
        node_timers = tuple((mask & part).bit_count() for part in self._node_timers)
        return GlobalState(self._nodes_in(key), key >> self._top, mask >> self._head, left, node_timers)

    def _nodes_in(self, key: int) -> tuple[int, ...]:
        return nodes_in(key, self.rules.count)

    def _number_messages(self) -> None:
        messages = self.rules.nodes.messages
        for number in range(self._numbered, len(messages)):
            if messages[number].copy:
                self._copied |= 1 << self.rules.nodes.original(number) + self._head
            else:
                self._inbox[messages[number].to] |= 1 << number + self._head
        self._numbered = len(messages)

    # the moves in a node state

    def _outcome(self, number: int, event: Event) -> Outcome:
        outcome = self.rules.nodes.after(number, event)
        if self._numbered < len(self.rules.nodes.messages):
            self._number_messages()
        return outcome

    def _branches(self, number: int, event: Event) -> tuple[Outcome, ...]:
        outcome = self._outcome(number, event)
        return outcome, *outcome.others

    def _event_moves(self, number: int, node: int, event: Event, cost: int = 0) -> list[SearchMove]:
        """Return the moves of a timer, request or restart: for each branch, the plain one and its crash variants."""
        return [
            move
            for outcome in self._branches(number, event)
            for move in (self._move(number, node, outcome, 0, cost), *self._cuts(number, node, outcome, 0, cost))
        ]

    def _prepare_state(self, number: int, node: int) -> NodeMoves:
        state = self._states[number] = NodeMoves(node, number=number)
        node_state = self.rules.nodes.states[number]
        if not node_state.is_up:
            state.useless = state.known = -1
            state.is_down = state.has_free_move = self._has_free_moves = True
            state.others = self._event_moves(number, node, Event("start"))
            return state
        if (
            self._defers_timers
            and node_state.timers
            and not any(node_state.is_instant(n) for n, _ in node_state.timers)
        ):
            state.has_deferred_timers = True
            self._spendable |= self._timers
        else:
            self._add_timer_moves(state)
        for outcome in self._branches(number, Event("start")) if self._crashes else ():
            state.others.append(self._move(number, node, outcome, 0, self._crashes)._replace(ends=True))
        if self._second_crash and self.rules.may_cut_restart(number):
            crash = self._move(number, node, Outcome(self.rules.nodes.crash(number), ()), 0, self._crashes)
            state.others.append(crash._replace(ends=True, needs=self._second_crash))
        for move in state.others:
            self._spendable |= move.cost & self._budget_bits
        return state

    def _add_timer_moves(self, state: NodeMoves) -> None:
        node_state = self.rules.nodes.states[state.number]
        state.has_deferred_timers = False
        own_timers = self._node_timers[state.node] if self._node_timers else self._timers
        for name in [node_state.timers[index][0] for index in node_state.due()]:
            if is_free := node_state.is_instant(name):
                state.has_free_move = self._has_free_moves = True
            if is_free or own_timers:
                cost = 0 if is_free else self._timers | own_timers
                state.others += self._event_moves(state.number, state.node, Event("timer", name), cost)

    def _moves(self, number: int, state: NodeMoves, left: int) -> tuple[list[FreeMove], list[SearchMove]]:
        """Return and cache a node state's transitions for delivering each message in the bit set ``left``.

        The result is two lists: the plain deliveries, and the variants that use up an allowed crash or duplicate.
        """
        moves: list[FreeMove] = []
        costly: list[SearchMove] = []
        rest = left
        while rest:
            bit = rest & -rest
            rest ^= bit
            message_moves = state.each.get(bit)
            if message_moves is None:
                message_moves = state.each[bit] = self._arriving(number, state, bit)
            for move in message_moves:
                if move.cost:
                    costly.append(move)
                else:
                    moves.append(move[:4])
        state.moves[left] = moves, costly
        return moves, costly

    def _arriving(self, number: int, state: NodeMoves, bit: int) -> list[SearchMove]:
        """Return the transitions for delivering one message: the plain delivery, then crash and duplicate variants.

        A message without any effect has no transitions, and is marked as useless in this node state.
        """
        message = self.rules.nodes.original(bit.bit_length() - 1 - self._head)
        branches = self._branches(number, Event("message", message))
        if all(self._is_useless(number, message, outcome) for outcome in branches):
            state.useless |= bit
            return []
        if any(map(is_externally_visible, branches)):
            state.visible |= bit
        moves = []
        for outcome in branches:
            moves.append(self._move(number, state.node, outcome, bit, 0))
            moves += self._cuts(number, state.node, outcome, 0 if self._again else bit)
        if self._doubles:
            moves = [
                variant for base in moves for variant in (base, base._replace(gone=0, cost=base.cost | self._doubles))
            ]
        return moves

    def _is_useless(self, number: int, message: int, outcome: Outcome) -> bool:
        """Return whether the delivery of a message in the node state ``number`` needs no step."""
        return outcome.is_idle_in(number) and not (self._crashes and self.rules.nodes.has_passing_save(outcome))

    def _move(self, number: int, node: int, outcome: Outcome, gone: int, cost: int) -> SearchMove:
        outcomes = (outcome,) if is_externally_visible(outcome) else ()
        return SearchMove(outcome.state - number << node * NODE_BITS, self._sent(outcome), outcomes, gone, cost)

    def _cuts(self, number: int, node: int, outcome: Outcome, gone: int, cost: int = 0) -> list[SearchMove]:
        """Return the transitions in which a node crashes at one of the saves of the callback with this ``outcome``.

        ``cost`` holds the bits of the fault budget (timers, crashes, duplicates) that the interrupted step itself uses.
        """
        moves = []
        for code in self.rules.cuts(outcome, self.rules.budget.crashes) if outcome.cuts else ():
            cut = outcome.cuts[abs(code) - 1]
            then = self._outcome(cut.state, Event("start")) if code > 0 else Outcome(cut.state, ())
            added = then.state - number << node * NODE_BITS
            sent = self._sent(Outcome(then.state, cut.sent + then.sent))
            needs = 0 if code > 0 or self.rules.has_random_restart(cut.state) else self._second_crash
            moves.append(SearchMove(added, sent, (cut, then), gone, self._crashes | cost, True, needs))
        return moves

    def _asks_of(self, client_state: int) -> list[Ask]:
        """Return and cache the requests that the clients can send in the client state ``client_state``."""
        clients = self.rules.clients
        asks = self._asks[client_state] = []
        for client in clients.can_ask(client_state):
            request = clients.request(client_state, client)
            node = clients.asks[client][request % REQUESTS_MAX].node
            asks.append((node, request, clients.asked(client_state, client) - client_state << self._top))
        return asks

    def _request_moves(self, state: NodeMoves, request: int) -> list[SearchMove]:
        """Return and cache a node's moves for a request: the plain one, then its crash variants; none if it is down."""
        moves = [] if state.is_down else self._event_moves(state.number, state.node, Event("request", request))
        state.asked[request] = moves
        return moves

    def _sent(self, outcome: Outcome) -> int:
        sent = 0
        for message in self.rules.travelling(outcome.sent):
            sent = self._put(sent, 1 << message + self._head) if not self._again else sent | 1 << message + self._head
        return sent

    def _put(self, mask: int, sent: int) -> int:
        """Return the bit set of in-flight messages ``mask`` with the messages ``sent`` added.

        One that is already in flight is added as another copy.
        """
        while sent:
            bit = sent & -sent
            sent ^= bit
            while mask & bit:
                bit = 1 << self.rules.nodes.another(bit.bit_length() - 1 - self._head) + self._head
                self._number_messages()
            mask |= bit
        return mask

    def _last_copy(self, mask: int, bit: int) -> int:
        """Return the bit that stands for the last copy of a message in the bit set of in-flight messages.

        Delivering that copy first makes states with the same messages compare equal.
        """
        while mask & (after := 1 << self.rules.nodes.another(bit.bit_length() - 1 - self._head) + self._head):
            bit = after
        return bit


def nodes_in(key: int, count: int) -> tuple[int, ...]:
    """Return the state numbers of the first ``count`` nodes in ``key``."""
    return tuple([key >> shift & NODE_MASK for shift in range(0, count * NODE_BITS, NODE_BITS)])


def is_externally_visible(outcome: Outcome) -> bool:
    """Return whether a callback's outcome is visible outside the nodes: it has a reply, a delivery or an exception."""
    return bool(outcome.visible.replies or outcome.visible.delivered or outcome.failed)
