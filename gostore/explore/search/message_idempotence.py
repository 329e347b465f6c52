"""Decides, after a search without duplicates, whether duplicated messages could change a protocol's behaviour.

In most protocols they cannot: a reply is counted once, and a repeated query gets the same reply again. A second search
with duplicates is then unnecessary, because it would give the same result.

For each node state, the memoized transitions determine which messages may have arrived earlier, and which messages the
node has certainly sent by then. Suppose that each of the former leaves the state unchanged and causes only messages
among the latter. Then the first duplicate delivery in an execution can be removed without affecting the rest and, by
induction, so can all of them.
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from typing import Final

from gostore.check.consistency.causal import mask_of
from gostore.explore.model.global_state import Rules
from gostore.explore.model.transitions import Event
from gostore.explore.search.subsumption_search import is_externally_visible

_ALL: Final = -1
"""The bit set of all messages."""

_NO_MESSAGE: Final = 0
"""Stands in place of the bit of a message, for a step in which none arrives."""


def is_duplicate_independent(rules: Rules) -> bool:
    """Return whether delivering any message a second time would have no new effect.

    ``rules`` must belong to a completed search of the network in which each message arrives at most once.
    """
    nodes = rules.nodes
    for state, by_message in _certainly_sent(rules).items():
        if not nodes.states[state].is_up:
            continue  # a node that is down handles no message
        for bit, already_sent in by_message.items():
            if bit == _NO_MESSAGE:
                continue
            message = bit.bit_length() - 1
            for _, outcome in nodes.branches(state, Event("message", message)):
                if outcome.state != state or is_externally_visible(outcome):
                    return False
                if mask_of(outcome.sent) & ~already_sent:  # the duplicate may cause a new message
                    return False
                # A crash between two saves of the callback would leave another value on the disk.
                if rules.budget.crashes and nodes.has_passing_save(outcome):
                    return False
    return True


def may_act_twice(rules: Rules) -> bool:
    """Return whether the transitions seen so far let one message change a node's object twice without a timer or crash.

    If not, duplicates have not produced states without bound, such as ever higher counts. Unlike
    :func:`is_duplicate_independent`, this is only a hint for dividing the work, and applies to an unfinished search.
    """
    changes = _state_changes(rules)
    acted: dict[int, int] = defaultdict(int)
    """Maps a node state to the bit set of the messages that have changed a state on some way to it."""
    # A state waits, in a heap, until its set has been passed on to its successors.
    waiting = sorted(changes)
    is_waiting = set(changes)
    while waiting:
        state = heapq.heappop(waiting)  # earliest state first: most of its predecessors are done by then
        is_waiting.remove(state)
        for following, message_bit in changes.get(state, ()):
            if acted[state] & message_bit:
                return True
            acted_by_then = acted[state] | message_bit
            if acted_by_then & ~acted[following]:
                acted[following] |= acted_by_then
                if following not in is_waiting:
                    heapq.heappush(waiting, following)
                    is_waiting.add(following)
    return False


def _state_changes(rules: Rules) -> dict[int, list[tuple[int, int]]]:
    """Map each node state to its changes by a message or a request, as (next state, bit of the message).

    The bit is :data:`_NO_MESSAGE` unless a message has changed the node's object.
    """
    changes: dict[int, list[tuple[int, int]]] = defaultdict(list)
    states = rules.nodes.states
    for state, event, outcome in rules.nodes.callbacks_run():
        if event.kind in ("message", "request") and outcome.state != state:
            acts = event.kind == "message" and states[outcome.state].object_id != states[state].object_id
            bit = 1 << event.what if acts else _NO_MESSAGE
            changes[state].append((outcome.state, bit))
    return changes


def _transitions_by_state(rules: Rules) -> dict[int, list[tuple[int, int, int]]]:
    """Map each node state to its transitions, as (next state, bit of the arriving message, bits of the sent ones).

    A callback that a crash interrupts is a transition too.
    """
    transitions: dict[int, list[tuple[int, int, int]]] = defaultdict(list)
    for state, event, outcome in rules.nodes.callbacks_run():
        arrived = 1 << event.what if event.kind == "message" else _NO_MESSAGE
        interrupted = [outcome.cuts[number - 1] for number in rules.crash_points(outcome)]
        for variant in (outcome, *interrupted):
            transitions[state].append((variant.state, arrived, mask_of(variant.sent)))
    return transitions


def _certainly_sent(rules: Rules) -> dict[int, dict[int, int]]:
    """Map each node state, and each message that may have arrived before it, to the messages certainly sent by then.

    Messages are bits. The entry for :data:`_NO_MESSAGE` holds for all paths to the state. This is a data-flow analysis:
    it intersects the sets of all paths until nothing changes.
    """
    transitions = _transitions_by_state(rules)
    first = rules.first()
    # The node states after a first start that crashes or takes another branch are initial states too.
    cut_starts = [rules.after(first, step).nodes[step.node] for step in rules.start_cuts(())]
    sent: dict[int, dict[int, int]] = {state: {_NO_MESSAGE: 0} for state in (*first.nodes, *cut_starts)}
    waiting = sorted(sent)
    is_waiting = set(sent)
    while waiting:
        state = heapq.heappop(waiting)  # earliest state first: most of its predecessors are done by then
        is_waiting.remove(state)
        before = sent[state]
        for following, arrived, sends in transitions[state]:
            by_message = sent.setdefault(following, {})
            has_changed = False
            # The messages that may have arrived earlier carry over, and the one that arrives now joins them.
            for message, known in [*before.items(), (arrived, before[_NO_MESSAGE])]:
                certain = by_message.get(message, _ALL) & (known | sends)
                if by_message.get(message) != certain:
                    by_message[message] = certain
                    has_changed = True
            if has_changed and following not in is_waiting:
                heapq.heappush(waiting, following)
                is_waiting.add(following)
    return sent
