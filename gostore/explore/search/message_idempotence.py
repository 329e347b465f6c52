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

from gostore.explore.model.global_state import Rules
from gostore.explore.model.transitions import Event
from gostore.explore.search.subsumption_search import is_externally_visible

_ALL: Final = -1


def is_duplicate_independent(rules: Rules) -> bool:
    """Return whether delivering any message a second time would have no new effect.

    ``rules`` must belong to a completed search of the network in which each message arrives at most once.
    """
    nodes = rules.nodes
    for state, by_message in _certainly_sent(rules).items():
        if not nodes.states[state].is_up:
            continue
        for bit, known in by_message.items():
            for _, outcome in nodes.branches(state, Event("message", bit.bit_length() - 1)) if bit else ():
                if outcome.state != state or is_externally_visible(outcome) or _bits_of(outcome.sent) & ~known:
                    return False
                if rules.budget.crashes and nodes.has_passing_save(outcome):
                    return False
    return True


def may_act_twice(rules: Rules) -> bool:
    """Return whether the transitions seen so far let one message change a node's object twice without a timer or crash.

    If not, duplicates have not produced states without bound, such as ever higher counts. Unlike
    :func:`is_duplicate_independent`, this is only a hint for dividing the work, and applies to an unfinished search.
    """
    changes: dict[int, list[tuple[int, int]]] = defaultdict(list)
    states = rules.nodes.states
    for state, event, outcome in rules.nodes.callbacks_run():
        if event.kind in ("message", "request") and outcome.state != state:
            acts = event.kind == "message" and states[outcome.state].object_id != states[state].object_id
            changes[state].append((outcome.state, 1 << event.what if acts else 0))
    acted: dict[int, int] = defaultdict(int)
    """Maps a node state to the bit set of the messages that have changed a state on some way to it."""
    waiting = sorted(changes)
    is_waiting = set(changes)
    while waiting:
        state = heapq.heappop(waiting)  # earliest state first: most of its predecessors are done by then
        is_waiting.remove(state)
        for following, message in changes.get(state, ()):
            if acted[state] & message:
                return True
            if (acted[state] | message) & ~acted[following]:
                acted[following] |= acted[state] | message
                if following not in is_waiting:
                    heapq.heappush(waiting, following)
                    is_waiting.add(following)
    return False


def _certainly_sent(rules: Rules) -> dict[int, dict[int, int]]:
    """Map each node state, and each message that may have arrived before it, to the messages certainly sent by then.

    Messages are bits, and the key 0 stands for no message.
    """
    nodes = rules.nodes
    after: dict[int, list[tuple[int, int, int]]] = defaultdict(list)
    for state, event, outcome in nodes.callbacks_run():
        arrived = 1 << event.what if event.kind == "message" else 0
        for variant in (outcome, *(outcome.cuts[number - 1] for number in rules.crash_points(outcome))):
            after[state].append((variant.state, arrived, _bits_of(variant.sent)))
    first = rules.first()
    cut_starts = [rules.after(first, step).nodes[step.node] for step in rules.start_cuts(())]
    sent: dict[int, dict[int, int]] = {state: {0: 0} for state in (*first.nodes, *cut_starts)}
    waiting = sorted(sent)
    is_waiting = set(sent)
    while waiting:
        state = heapq.heappop(waiting)  # earliest state first: most of its predecessors are done by then
        is_waiting.remove(state)
        before = sent[state]
        for following, arrived, sends in after[state]:
            by_message = sent.setdefault(following, {})
            grown = False
            for message, known in [*before.items(), (arrived, before[0])]:
                certain = by_message.get(message, _ALL) & (known | sends)
                if by_message.get(message) != certain:
                    by_message[message] = certain
                    grown = True
            if grown and following not in is_waiting:
                heapq.heappush(waiting, following)
                is_waiting.add(following)
    return sent


def _bits_of(messages: tuple[int, ...]) -> int:
    mask = 0
    for message in messages:
        mask |= 1 << message
    return mask
