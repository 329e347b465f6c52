"""Excludes deadlocks with a search that forgets the messages which can no longer matter.

The exact search for deadlocks is large because of stragglers: once a quorum has answered, the other queries and replies
are in flight in every combination. After a complete search for safety violations, the memoized transitions show which
messages are *live* in a state. A message is live if it can change its receiver's state or be visible to a client, now
or in a later state, or if it can cause a live message. All others can be delivered at any time without a consequence,
so they are dropped at once. Every deadlock then corresponds to one with the same node states and an empty network.

The executions of this search are incomplete, so it yields no counterexample. If it meets a deadlock, the exact search
has to find it again.
"""

from __future__ import annotations

from collections import defaultdict
from functools import cache

from gostore.explore.model.global_state import Rules, bits
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.deadlock import messages_ahead
from gostore.explore.search.exactly_once_search import CLIENT_BITS, ExactlyOnceSearch
from gostore.explore.search.packed_transitions import is_externally_visible
from gostore.explore.search.state_checker import StateChecker
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.symmetry.swap import Renaming


class LiveMessageSearch(ExactlyOnceSearch):
    """A search without loss, duplicates and crashes that stops at the first deadlock, whose ``failure`` has no steps.

    The transitions of ``rules`` must include those of a complete search, and no message may circulate for ever.
    """

    def __init__(self, rules: Rules, checker: StateChecker) -> None:
        nodes = rules.nodes
        self._effective = messages_ahead(nodes, lambda state, outcome: not outcome.is_idle_in(state))
        """Maps a node state to the bit set of the messages that have any effect in it or in a later state."""
        self._moving = messages_ahead(nodes, _is_moving)
        """The same for the messages that change the node's state, or that a client can observe."""
        self._responses: dict[int, int] = defaultdict(int)
        """Maps a message to the bit set of the messages that it causes in the states which it leaves unchanged."""
        for state, event, outcome in nodes.callbacks_run():
            if event.kind == "message" and not _is_moving(state, outcome):
                for sent in outcome.sent:
                    self._responses[event.what] |= 1 << sent
        self._kept = cache(self._live_bits)
        """:meth:`_live_bits` with a cache."""
        self._copies: list[tuple[int, int]] = []
        """The number of each further copy of a message, and that of its original."""
        super().__init__(rules, checker=checker)
        self._representative = self._reduce
        """The reduction by symmetry, if there is one. It is applied after the dead messages are dropped."""
        self._reduce = self._without_dead_messages
        if self._representative is None:
            self._kept_bits = self._kept
        self.stop_at_deadlock()

    def _without_dead_messages(self, key: int, mask: int) -> tuple[int, int, Renaming]:
        """Drop the messages that are not live. Return the key and mask of the representative, and its renaming."""
        mask &= self._kept(key & self._nodes_only) >> (self._top + CLIENT_BITS)
        if self._representative is None:
            return key, mask, ()
        return self._representative(key, mask)

    def _live_bits(self, key: int) -> int:
        """Return the bits of a whole state that are not dropped, given its node states ``key``."""
        live = effective = 0
        for state in self._nodes_in(key):
            live |= self._moving.get(state, 0)
            effective |= self._effective.get(state, 0)
        echoing = list(bits(effective & ~live))  # the messages that do nothing but cause others
        before = -1
        while live != before:  # A message that can cause a live one is live too.
            before = live
            live |= sum(1 << message for message in echoing if self._responses[message] & live)
        # A copy is live if its original is.
        live |= sum(1 << copy for copy, original in self._copies if live >> original & 1)
        # The key and the budget lie below the messages, and are always kept.
        offset = self._head + self._top + CLIENT_BITS
        return (live << offset) | ((1 << offset) - 1)

    def _number_messages(self) -> None:
        """Also note the new copies of messages. They are live with their originals, so the cache is outdated then."""
        nodes = self.rules.nodes
        for number in range(self._numbered, len(nodes.messages)):
            if nodes.messages[number].copy:
                self._copies.append((number, nodes.original(number)))
                self._kept.cache_clear()
        super()._number_messages()

    def _is_useless(self, number: int, message: int, outcome: Outcome) -> bool:
        """Return False: every delivery is a step, because a live message that arrives too early is gone."""
        return False

    def _deadlock(self, index: int) -> Failure | None:
        """Return a failure without steps if a request waits for ever in the state ``index``."""
        state = self.state_at(index)
        violation = self.rules.clients.at_end(state.clients)
        if violation and self.rules.is_stuck(state):
            return Failure(violation, "waits", [])
        return None


def _is_moving(state: int, outcome: Outcome) -> bool:
    """Return whether a callback changes the node state ``state``, or has an effect that is visible outside."""
    return outcome.state != state or is_externally_visible(outcome)
