"""The exhaustive search for requests that wait for ever, in executions without loss, duplicates and crashes.

Every search reports a deadlock in which the network is idle, if it visits that state. Three things can keep it from
visiting one, and this module makes up for each, after the search for safety violations is complete:

* Subsumption and duplicates hide states that lack a message. :class:`ExactlyOnceSearch` has neither.
* A message that a node ignores stays in flight, which is exact only if the node would ignore it later too. The others,
  :func:`early_messages`, need a step that consumes them.
* Messages may circulate for ever, so that the network is never idle; see :func:`cyclic_deliveries`.

The last two are decided from the memoized transitions. Most protocols have neither kind, and need no further search.

Retransmissions multiply the states of an exact search, but usually make it unnecessary; see :func:`always_retries`.
Late messages multiply them too; see :mod:`gostore.explore.search.live_messages`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import Final

from gostore.explore.model.approximations import Cause
from gostore.explore.model.global_state import PEEK, Rules
from gostore.explore.model.transitions import NodeTransitions, Outcome
from gostore.explore.search.exactly_once_search import ExactlyOnceSearch
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.subsumption_search import Failure, Search

CIRCULATES_UNTIL_LATER: Final = (
    "possible livelock, which cannot be confirmed because the class reads its clock; "
    "pass deadlock=False to check safety alone"
)

Delivery = tuple[int, int]
"""The number of a node state, and the number of a message that arrives in it."""


def always_retries(search: Search) -> bool:
    """Return whether timers alone lead to a reply wherever a request waits, so that no state can be a deadlock.

    ``search`` must be complete. Subsumption hides no combination of node states and client state, and the messages in
    flight do not matter, because they can be delayed until after the reply.
    """
    rules = search.rules
    clients = rules.clients
    states = rules.nodes.states
    for nodes, client_state in search.crash_free_keys():
        if clients.can_ask(client_state) or not all(states[number].is_up for number in nodes):
            continue  # a request or a restart is still possible
        if clients.unmet(client_state) and not rules.rescue.retries(nodes, client_state):
            return False
    return True


def early_messages(search: ExactlyOnceSearch) -> frozenset[Delivery]:
    """Return the (node state, message) pairs in which a node ignores a message that would affect it later.

    ``search`` has skipped these deliveries, but consuming such a message too early can cause a deadlock.
    """
    ignored = list(search.ignored())
    if not ignored:
        return frozenset()
    effective = messages_ahead(search.rules.nodes, lambda state, outcome: not outcome.is_idle_in(state))
    return frozenset((state, message) for state, message in ignored if (effective.get(state, 0) >> message) & 1)


def messages_ahead(nodes: NodeTransitions, matters: Callable[[int, Outcome], bool]) -> dict[int, int]:
    """Map each node state to the bit set of the messages whose outcome ``matters`` in it or in a later state.

    The later states are those that the memoized transitions reach without a crash.
    """
    effective: dict[int, int] = defaultdict(int)
    predecessors: dict[int, set[int]] = defaultdict(set)
    for state, event, outcome in nodes.callbacks_run():
        # A start follows a crash, and a peek is no step of an execution.
        if event.kind == "start" or (event.kind == "request" and event.what == PEEK):
            continue
        predecessors[outcome.state].add(state)
        if event.kind == "message" and matters(state, outcome):
            effective[state] |= 1 << event.what
    # Pass the messages of each state back to its predecessors, until nothing changes.
    changed = dict.fromkeys(sorted(effective))  # a stack without duplicates
    while changed:
        state, _ = changed.popitem()  # latest state first: most of its successors are done by then
        for earlier in predecessors[state]:
            if effective[state] & ~effective[earlier]:
                effective[earlier] |= effective[state]
                changed[earlier] = None
    return effective


def cyclic_deliveries(nodes: NodeTransitions) -> set[Delivery]:
    """Return the deliveries that may be part of a cycle of global states in which only messages arrive.

    In such a cycle, a delivery of the same cycle produces each node state and each message.
    """
    # A reply advances a client for good, so a delivery that causes one is in no cycle.
    cyclic = {
        (state, event.what, event.draws): outcome
        for state, event, outcome in nodes.callbacks_run()
        if event.kind == "message" and not outcome.visible.replies
    }
    # Remove the deliveries whose node state or message no remaining delivery produces, until none is removed.
    size = -1
    while size != len(cyclic):
        size = len(cyclic)
        states = {outcome.state for outcome in cyclic.values()}
        sent = {message for outcome in cyclic.values() for message in outcome.sent}
        cyclic = {
            (state, message, draws): outcome
            for (state, message, draws), outcome in cyclic.items()
            if state in states and message in sent
        }
    # A delivery that sends nothing cannot keep messages in circulation.
    return {(state, message) for (state, message, _), outcome in cyclic.items() if outcome.sent}


def waiting_requests(rules: Rules) -> Iterator[str]:
    """Visit the states in which the partition has lost no message; for each, yield a request that may wait for ever.

    Yield "" for a state without one. This is for searches that report no deadlocks, and it proves none.
    """
    may_circulate = rules.steering.renumbers_calls or bool(cyclic_deliveries(rules.nodes))

    def loses_message(outcome: Outcome) -> bool:
        return rules.travelling(outcome.sent) != outcome.sent

    if any(map(loses_message, rules.first_starts())):
        return  # every execution has lost a message from the start
    queue = [rules.first()]
    seen = set(queue)
    for state in queue:  # breadth-first: the loop appends to the list that it reads
        is_quiet = rules.is_at_rest(state) and (may_circulate or not rules.in_flight(state))
        waiting = rules.clients.unmet(state.clients) if is_quiet and not rules.prunes(state) else ""
        if waiting and rules.rescue.retries(state.nodes, state.clients):
            waiting = ""  # timers alone lead to a reply
        yield waiting
        for step in rules.steps(state):
            if loses_message(rules.outcome(state, step)):
                continue
            after = rules.after(state, step)
            if after not in seen:
                seen.add(after)
                queue.append(after)


def find_livelock(search: ExactlyOnceSearch | ReferenceSearch) -> Failure | None:
    """Look among the states of a completed search for one in which a request waits while messages circulate.

    Return its counterexample, or None. A suspicion that cannot be decided also ends the scan with None: it is recorded
    as an approximation, or in ``rules.rescue.undecided``.
    """
    rules = search.rules
    cyclic = cyclic_deliveries(rules.nodes)
    # Rounds may go on for ever without any message, and a cycle of renumbered calls is none of the transitions.
    may_hide_cycles = rules.rounds is not None or rules.steering.renumbers_calls
    if not cyclic and not may_hide_cycles:
        return None
    messages = rules.nodes.messages
    for state in search.visited():
        if not rules.is_at_rest(state):
            continue
        violation = rules.clients.at_end(state.clients)
        if not violation:
            continue
        in_flight = rules.in_flight(state)
        if may_hide_cycles:
            circulates = not rules.is_transient(state.nodes)  # assume so in every state that a property can see
        else:
            deliveries = ((state.nodes[messages[number].to], number) for number in in_flight)
            circulates = not cyclic.isdisjoint(deliveries)
        if circulates and rules.rescue.is_hopeless(state.nodes, state.clients, in_flight):
            if rules.nodes.reads_clock:
                rules.nodes.approximations.add(Cause.UNDECIDED, CIRCULATES_UNTIL_LATER)
                break
            return Failure(violation, "waits", search.path_to(state))
        if rules.rescue.undecided:
            break
    return None
