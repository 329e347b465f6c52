"""Sets aside the states that differ from another one only in messages that can never have an effect again.

Theory of operation
-------------------
A state is *covered* by another state with the same key if each message that the other lacks is *obsolete*. That is
the case if one of three *claims* holds in the receiver's state and in all its later states:

* The message is ignored.
* The message only causes replies that are ignored in turn, or that the other state has in flight for ever.
* The message only causes replies that a *witness* causes too, which the other state has in flight for ever.

The other state can then imitate every execution of the covered one, which therefore need not be expanded.

The later states are unknown while the search runs, so it assumes every claim that has not been refuted. A *review*
passes each assumed claim along the transitions that the search has taken, and tests it in every node state that it
reaches. The states that have relied on a refuted claim are searched after all. A search is complete only after a review
that releases no state. By induction on the length of an execution, the claims then hold along all executions.

Timers and crashes often give an old message a new effect. So claims are kept apart by the kinds of budget that a state
has left, and follow only the transitions that these allow.

No message is removed from a state, so every state is reachable as it stands, and counterexamples need no repair.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import chain
from typing import Final

from gostore.explore.model.global_state import Rules, bits
from gostore.explore.model.network import Network
from gostore.explore.model.transitions import Event
from gostore.explore.search.packed_transitions import NODE_BITS, NODE_MASK, NodeMoves, is_externally_visible

_IGNORED: Final = -1
_ONLY_REPLIES: Final = -2
"""These two stand in a claim in place of the number of a witness."""


@dataclass(slots=True, eq=False)
class _Knowledge:
    """What is known about the future of one node state. Sets of claims and of messages are bit sets."""

    number: int
    may_crash: bool
    assumed: int = 0
    """The claims on which the search relies in this state."""
    tested: int = 0
    """The assumed claims that a review has tested in this state."""
    refuted: int = 0
    """The claims that fail in this state or in a later one."""
    live: int = 0
    """The messages that change this state or a later one, or that have an effect on the clients there."""
    given_up: int = 0
    """The messages for which no claim was found once. A further attempt would rarely be worth its time."""
    ignored: int = 0
    """Caches messages that are assumed to be ignored."""
    witnesses: dict[int, int] = field(default_factory=dict)
    """Caches the assumed witnesses of each message."""
    withdrawn: int = 0
    """The assumed claims whose refutation a review has reported."""
    replies: dict[int, int | None] = field(default_factory=dict)
    """Maps a message to its replies in this state, or to None if it has another effect."""
    causes: dict[int, int] = field(default_factory=dict)
    """The inverse of ``replies``, in which a message finds its witnesses."""
    classified: int = 0
    """The messages with replies that the search has delivered, as far as they are in ``causes``."""
    successors: set[_Knowledge] = field(default_factory=set)
    predecessors: list[_Knowledge] = field(default_factory=list)
    events: int = -1
    """The number of messages, requests and other moves whose transitions are among the ``successors``."""


_NodeClaim = tuple[_Knowledge, int, int]
"""A claim about one node state: (its knowledge, the message, the witness or a constant in its place)."""


class _Layer(dict[int, _Knowledge]):
    """The knowledge of each node state, for the global states that have certain kinds of budget left."""

    def __init__(self, may_crash: bool) -> None:
        self._may_crash = may_crash

    def __missing__(self, number: int) -> _Knowledge:
        knowledge = self[number] = _Knowledge(number, self._may_crash)
        return knowledge


class ObsoleteMessages:
    """The claims about obsolete messages of one search, whose node states have the transitions ``states``.

    The masks of that search have ``head`` budget bits. ``timer`` and ``crash`` are the bits that are set while a timer
    may expire and while a node may crash.
    """

    def __init__(self, rules: Rules, states: dict[int, NodeMoves], head: int, timer: int, crash: int) -> None:
        self._rules = rules
        self._states = states
        self._head = head
        self._kinds = timer | crash
        """The bits of a mask that select its layer."""
        self._stays_in_flight = rules.network is Network.GROWING
        self._shifts = range(0, rules.count * NODE_BITS, NODE_BITS)
        self._layers = {kinds: _Layer(bool(kinds & crash)) for kinds in (0, timer, crash, timer | crash)}
        self._claims: list[tuple[int, int]] = []
        """Each claim as (message, witness), at the position of its bit."""
        self._claim_bits: dict[tuple[int, int], int] = {}
        """Maps each claim to its bit."""
        self._replies: dict[int, int] = defaultdict(int)
        """Maps a message to its replies in all node states in which it is claimed to cause nothing else."""

    # covering

    def is_covered(
        self, key: int, mask: int, others: Iterable[int], is_eligible: Callable[[int, int], bool] | None = None
    ) -> bool:
        """Return whether one of the masks ``others`` covers ``mask``. The claims that this needs become assumed.

        ``is_eligible`` is a costly test of the key and another mask, which is left for the promising ones.
        """
        head = self._head
        layer = self._layers[mask & self._kinds]
        nodes = []
        live = 0
        given_up = 0
        ignored = 0
        for shift in self._shifts:
            node = layer[key >> shift & NODE_MASK]
            nodes.append(node)
            live |= node.live
            given_up |= node.given_up
            ignored |= node.ignored
        # A cover needs the whole budget of ``mask``, and those of its messages that cannot be assumed obsolete.
        budget_bits = (1 << head) - 1
        needed = mask & (((live | given_up) << head) | budget_bits)
        for other in others:
            # `a | b == b` tests whether `b` has all bits of `a`.
            if needed | other == other and other != mask and (is_eligible is None or is_eligible(key, other)):
                missing = ((mask & ~other) >> head) & ~ignored
                lasting = other >> head if self._stays_in_flight else 0  # the messages that it has for ever
                if not missing or self._assume_obsolete(nodes, missing, lasting, live):
                    return True
        return False

    def _assume_obsolete(self, nodes: list[_Knowledge], missing: int, lasting: int, live: int) -> bool:
        """Assume that the messages ``missing`` are obsolete while ``lasting`` stay in flight.

        Return False, and assume nothing, if one of them has no unrefuted claim. ``nodes`` has the knowledge of each
        node's state, and ``live`` is the union of their live messages.
        """
        transitions = self._rules.nodes
        needed = []  # the claims, which are assumed only once every message has its own
        while missing:
            message = missing.bit_length() - 1  # the highest set bit
            missing ^= 1 << message
            node = nodes[transitions.messages[message].to]
            if node.witnesses.get(message, 0) & lasting:
                continue  # a witness that is assumed already stays in flight
            claims = self._claims_for(nodes, node, transitions.original(message), lasting, live)
            if not claims:
                node.given_up |= 1 << message
                return False
            needed += claims
        for node, message, witness in needed:
            node.assumed |= self._bit_of(message, witness)
            if witness == _IGNORED:
                node.ignored |= 1 << message
            elif witness != _ONLY_REPLIES:
                node.witnesses[message] = node.witnesses.get(message, 0) | 1 << witness
        return True

    def _claims_for(
        self, nodes: list[_Knowledge], node: _Knowledge, message: int, lasting: int, live: int
    ) -> list[_NodeClaim]:
        """Return unrefuted claims by which a message to ``node`` is obsolete, or an empty list.

        The claims are tried in this order: it is ignored, it has a witness, or its replies are ignored.
        """
        sent = self._replies_in(node, message)
        if sent is None or live >> message & 1:
            return []
        if not sent and not self._is_refuted(node, message, _IGNORED):
            return [(node, message, _IGNORED)]
        if sent and lasting:
            for witness in bits(lasting & self._causes_of(node, sent)):
                if not self._is_refuted(node, message, witness):
                    return [(node, message, witness)]
        # Each reply that the other state does not have for ever must be ignored by its receiver.
        replies = (self._replies[message] | sent) & ~lasting
        if replies & live:
            return []
        claims = [(node, message, _ONLY_REPLIES)]
        for reply in bits(replies):
            receiver = nodes[self._rules.nodes.messages[reply].to]
            # Only 0 means that the reply is ignored; None means that it has an effect.
            if self._replies_in(receiver, reply) != 0 or self._is_refuted(receiver, reply, _IGNORED):
                return []
            claims.append((receiver, reply, _IGNORED))
        return claims

    def _causes_of(self, node: _Knowledge, sent: int) -> int:
        """Return the messages that the search has seen to cause exactly the replies ``sent`` in a node state."""
        echoing = self._states[node.number].echoing >> self._head
        for message in bits(echoing ^ node.classified):  # those that are new since the last call
            self._replies_in(node, message)  # enters the message into ``causes``
        node.classified = echoing
        return node.causes[sent]

    def _is_refuted(self, node: _Knowledge, message: int, witness: int) -> bool:
        """Return whether the claim (``message``, ``witness``) is known to fail in a node state or in a later one."""
        return bool(node.refuted & self._claim_bits.get((message, witness), 0))

    def _holds(self, node: _Knowledge, message: int, witness: int) -> bool:
        """Return whether a claim holds in one node state, whatever happens later."""
        sent = self._replies_in(node, message)
        if sent is None:  # the message does more than cause replies
            return False
        if not sent or witness == _ONLY_REPLIES:  # an ignored message satisfies every claim
            return True
        if witness == _IGNORED:
            return False
        sent_by_witness = self._replies_in(node, witness) or 0
        return not sent & ~sent_by_witness  # the witness causes all these replies too

    def _replies_in(self, node: _Knowledge, message: int) -> int | None:
        """Return the messages that ``message`` causes in a node state, or None if it has any other effect there.

        The result is a bit set, so 0 means that the message is ignored. It is cached, and entered into ``causes``.
        """
        if message not in node.replies:
            sent = node.replies[message] = self._only_replies(node, message)
            if sent:
                node.causes[sent] = node.causes.get(sent, 0) | 1 << message
        return node.replies[message]

    def _only_replies(self, node: _Knowledge, message: int) -> int | None:
        """Compute the result of :meth:`_replies_in` from all branches of the callback."""
        transitions = self._rules.nodes
        if not transitions.states[node.number].is_up:
            return 0  # a node that is down ignores every message
        sent = 0
        for _, outcome in transitions.branches(node.number, Event("message", message)):
            if outcome.state != node.number or is_externally_visible(outcome) or (outcome.cuts and node.may_crash):
                return None
            for reply in self._rules.travelling(outcome.sent):
                sent |= 1 << reply
        return sent

    def _bit_of(self, message: int, witness: int) -> int:
        """Return the bit of the claim (``message``, ``witness``) in sets of claims. A new claim gets the next one."""
        bit = self._claim_bits.get((message, witness))
        if bit is None:
            bit = self._claim_bits[message, witness] = 1 << len(self._claims)
            self._claims.append((message, witness))
        return bit

    # reviews

    def review(self) -> set[int]:
        """Test all assumed claims; return the node states whose global states may have lost their cover."""
        doubted: set[int] = set()
        replies_before = dict(self._replies)
        for kinds, layer in self._layers.items():
            changed = self._add_transitions(layer, kinds) if layer else []  # no state has used an empty layer
            _pass_on_assumptions(layer.values())
            for node in layer.values():
                # A node state that the search has not expanded yet is tested in a later review.
                if node.assumed & ~node.tested and node.number in self._states:
                    changed += self._test(node)
            doubted.update(node.number for node in _pass_back_refutations(changed))
        # A claim that a message only causes replies has relied on the replies that were known when it was assumed.
        for message, sent in self._replies.items():
            if sent != replies_before.get(message, 0) and (bit := self._claim_bits.get((message, _ONLY_REPLIES))):
                nodes = chain.from_iterable(layer.values() for layer in self._layers.values())
                doubted.update(node.number for node in nodes if node.assumed & bit)
        return doubted

    def is_doubted(self, key: int, doubted: set[int]) -> bool:
        """Return whether ``key`` has one of the node states that :meth:`review` has returned."""
        return not doubted.isdisjoint([key >> shift & NODE_MASK for shift in self._shifts])

    def _add_transitions(self, layer: _Layer, kinds: int) -> list[_Knowledge]:
        """Add the search's new transitions that the budget ``kinds`` allow; return the states that they concern."""
        changed = []
        for number, state in self._states.items():
            node = layer[number]
            events = len(state.each) + len(state.asked) + len(state.others)
            if node.events == events:  # no new transition
                continue
            node.events = events
            for bit, moves in state.each.items():
                # A message is live if its plain delivery changes the node's state or is visible to clients.
                if any(move.added or move.outcomes for move in moves if not move.cost):
                    node.live |= bit >> self._head
            changed.append(node)
            for move in chain(state.others, *state.each.values(), *state.asked.values()):
                successor = layer[state.successor(move)]
                lacks_budget = move.cost & self._kinds & ~kinds
                if not lacks_budget and successor not in node.successors:
                    node.successors.add(successor)
                    successor.predecessors.append(node)
                    changed.append(successor)
        return changed

    def _test(self, node: _Knowledge) -> list[_Knowledge]:
        """Test the new claims of a node state. Return a list of that state if one of them fails, or an empty list."""
        before = node.refuted
        for position in bits(node.assumed & ~node.tested & ~node.refuted):
            message, witness = self._claims[position]
            sent = self._replies_in(node, message)
            if not self._holds(node, message, witness):
                node.refuted |= 1 << position
            if sent is None:
                node.live |= 1 << message
            elif witness == _ONLY_REPLIES:
                self._replies[message] |= sent
        node.tested = node.assumed
        return [node] if node.refuted != before else []


def _pass_on_assumptions(nodes: Iterable[_Knowledge]) -> None:
    """Add the unrefuted claims that are assumed in a node state to those of all its later states."""
    waiting = [node for node in nodes if node.assumed][::-1]  # a stack, with the first node on top
    while waiting:
        node = waiting.pop()
        claims = node.assumed & ~node.refuted
        for successor in node.successors:
            if claims & ~successor.assumed:
                successor.assumed |= claims
                waiting.append(successor)


def _pass_back_refutations(changed: list[_Knowledge]) -> Iterator[_Knowledge]:
    """Pass what is known of the states ``changed`` to their earlier states; yield those with a claim that now fails."""
    waiting = dict.fromkeys(changed)  # a stack without duplicates
    while waiting:
        node, _ = waiting.popitem()
        failed_claims = node.assumed & node.refuted
        if failed_claims != node.withdrawn:  # some have not been reported yet
            node.withdrawn = failed_claims
            # These two caches may rest on a claim that has failed.
            node.ignored = 0
            node.witnesses = {}
            yield node
        for earlier in node.predecessors:
            if node.live & ~earlier.live or node.refuted & ~earlier.refuted:
                earlier.live |= node.live
                earlier.refuted |= node.refuted
                waiting[earlier] = None
