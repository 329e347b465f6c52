"""Renumbers the calls of a global state, so that states which differ only in these numbers are equal.

Every ``me.call`` gets a new number, so a node that polls with calls never returns to a state. Only the relation between
a message and an open call matters, though. After each step, the open calls to each receiver therefore get the numbers
1, 2, ... in their order, and the messages in flight and the calls that suspended callees hold follow. Whatever belongs
to a call that has ended gets :data:`STALE`, which no call has.

The packed searches cannot rewrite messages. A search therefore begins without this, and starts again with it once it
has seen the calls recur; see :func:`watch_calls`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from typing import TYPE_CHECKING, Final

from gostore.explore.model.object_states import RENUMBER
from gostore.explore.model.observations import AssumptionRevised
from gostore.explore.model.transitions import Event, NodeTransitions
from gostore.protocol.call_messages import call_id, with_call_number

if TYPE_CHECKING:
    from gostore.explore.model.global_state import Rules

STALE: Final = 0
"""The number for whatever belongs to a call that has ended. The numbers of open calls begin at 1."""

RECURRENCES: Final = 3
"""The number of states on one path that must differ only in their call numbers, before a search starts again."""


def can_renumber(rules: Rules) -> bool:
    """Return whether the protocol makes calls, and the model has nothing else that refers to their messages."""
    nodes = rules.nodes
    return nodes.has_calls and nodes.local_callbacks is not None and rules.timing is None and rules.rounds is None


def renumbered(
    transitions: NodeTransitions, nodes: tuple[int, ...], in_flight: Sequence[int]
) -> tuple[tuple[int, ...], list[int]]:
    """Return the node states and the messages, in the same order, with the lowest call numbers.

    ``nodes`` and ``in_flight`` hold the numbers of node states and of messages. They are returned unchanged if no call
    has ended, or if a node holds calls whose numbers cannot be changed.
    """
    runner = transitions.local_callbacks
    assert runner is not None, "the caller has asked can_renumber"
    states = [transitions.states[number] for number in nodes]
    calls = {state.node: runner.open_calls(state.object_id) for state in states if state.is_up}
    is_compact = all(open_calls.is_compact for open_calls in calls.values())
    if is_compact or any(open_calls.keeps_messages for open_calls in calls.values()):
        return nodes, list(in_flight)

    def new_number(caller: int, callee: int, life: int, number: int) -> int:
        """Return the new number of a call that the incarnation ``life`` of ``caller`` has made to ``callee``."""
        if caller not in calls or life != states[caller].life:
            return number  # That incarnation makes no further calls.
        # Only the open calls have a rank.
        return calls[caller].ranks.get((transitions.names[callee], number), STALE)

    # Renumber the calls that each node has made, and those that it has yet to answer.
    new_nodes = list(nodes)
    for node, open_calls in calls.items():
        # Without an argument, the event renumbers the node's own calls.
        if not open_calls.is_compact:
            new_nodes[node] = transitions.after(new_nodes[node], Event(RENUMBER)).state
        # With pairs of (call, new number), it renumbers the calls that the node has received.
        changed = []
        for held in open_calls.callers:
            renamed = new_number(transitions.names.index(held.node), node, held.life, held.number)
            if renamed != held.number:
                changed.append((held, renamed))
        if changed:
            new_nodes[node] = transitions.after(new_nodes[node], Event(RENUMBER, tuple(changed))).state

    # Renumber the calls and the replies in flight.
    new_messages = list(in_flight)
    for index, message in enumerate(map(transitions.messages.__getitem__, in_flight)):
        if (call := call_id(message.data)) is not None:  # The message is a call or a reply.
            caller, callee = (message.to, message.sender) if call.is_reply else (message.sender, message.to)
            data = with_call_number(message.data, new_number(caller, callee, call.life, call.number))
            new_messages[index] = transitions.number(message._replace(data=data))
    return tuple(new_nodes), new_messages


def watch_calls(rules: Rules, path: Iterable[tuple[tuple[int, ...], Sequence[int], Hashable]]) -> None:
    """Restart the search with renumbered calls if the states of ``path`` keep differing in nothing else.

    Each state is given as its nodes, its messages in flight, and the rest. Raises :class:`AssumptionRevised`.
    """
    if rules.steering.renumbers_calls or not can_renumber(rules):
        return
    states = list(path)
    calls = (call_id(rules.nodes.messages[number].data) for _, in_flight, _ in states for number in in_flight)
    if all(call is None or call.number < 2 * RECURRENCES for call in calls):
        return  # Renumbering rebuilds suspended callbacks, which is too slow to do for a few calls.
    # Pair each renumbered state with its original node states, and count the originals of each.
    variants = set()
    for nodes, in_flight, rest in states:
        new_nodes, new_messages = renumbered(rules.nodes, nodes, in_flight)
        # Late replies may pile up without an effect, so their copies are not counted.
        variants.add(((new_nodes, frozenset(new_messages), rest), nodes))
    variants_per_state = Counter(renumbered_state for renumbered_state, _ in variants)
    if max(variants_per_state.values(), default=0) >= RECURRENCES:
        rules.clients.monitor.observed.calls_recur = True
        raise AssumptionRevised
