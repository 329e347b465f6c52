"""The search for the ``growing`` network model, in which a sent message may be delivered any number of times.

In this model the set of messages only grows. If a node responds to a message without changing its state, that delivery
can be applied eagerly: the state with the response in flight subsumes the state without it. For a typical protocol,
this removes most of the state space. It is sound because the response need not arrive, and no node or client can tell
that it was sent.
"""

from __future__ import annotations

from collections.abc import MutableSequence
from functools import reduce
from operator import or_
from typing import Any

from gostore.explore.model.global_state import Step, bits
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Event
from gostore.explore.search.packed_transitions import NODE_BITS, NODE_MASK, NodeMoves, is_externally_visible
from gostore.explore.search.subsumption_search import Search, Visits


class DuplicatingSearch(Search):
    """A state-space search for a network that may deliver each message any number of times.

    A delivery that only makes a node respond, without changing its state, is applied at once instead of as a separate
    step.
    """

    def __init__(self, *args: Any, **options: Any) -> None:
        self._original_masks: dict[int, int] = {}
        """Maps the index of a state to its original mask, if eager deliveries have added messages to it."""
        self._touched: dict[tuple[int, int], tuple[Visits, Visits]] = {}
        """Caches the results of :meth:`_touched_by`."""
        super().__init__(*args, **options)
        self._defers_timers = options.get("is_large", False)

    def _expand(self, waiting: MutableSequence[int], end: int) -> None:  # noqa: PLR0912, PLR0915 - calls are slow
        """Expand the states queued in ``waiting``. This innermost loop takes over a million steps per second."""
        keys = self._keys
        masks = self._masks
        parents = self._parents
        seen = self._seen
        states = self._states
        top = self._top
        inbox = self._inbox
        nodes_only = self._nodes_only
        asks = self._asks
        visible = self._client_changes
        enqueue = self._enqueue
        everyone = self._everyone
        position = self._position
        commutes = self._commutes
        prunes = self._prunes
        touched_by = self._touched
        obsolete = self._obsolete is not None
        while position < len(waiting) and len(keys) < end and self.failure is None:
            index = waiting[position]
            position += 1
            key = keys[index]
            mask = masks[index]
            known_masks = seen[key]
            if known_masks != mask if known_masks.__class__ is int else mask not in known_masks:
                continue  # subsumed by a state that was found later
            if prunes and self.rules.is_pruned(self._nodes_in(key)):
                continue
            last = 0
            before = 0
            was_visible = False
            visits = everyone
            responded = 0
            is_closed = False
            if commutes and (parent := parents[index]) >= 0:
                changed = key ^ keys[parent]
                before = masks[parent]
                was_visible = changed > nodes_only
                last = ((changed & nodes_only if was_visible else changed).bit_length() - 1) // NODE_BITS
                # The parent had all eager responses, so only the nodes that its step has touched can have new ones.
                touched, visits = touched_by.get((last, mask ^ before)) or self._touched_by(last, mask ^ before)
                for node, shift in touched:
                    state = states.get(key >> shift & NODE_MASK)
                    if state is None or mask & inbox[node] | state.known != state.known:
                        break
                    if (echoing := mask & state.echoing) and mask | state.echoes.get(echoing, -1) != mask:
                        break
                else:
                    is_closed = True
            if not is_closed:
                mask, responded = self._with_responses(key, mask)
                if responded and not self._grow(key, mask, index):
                    continue
            if obsolete and seen[key].__class__ is not int and self._put_aside(key, mask, index):
                continue
            spends = self._has_free_moves or mask & self._spendable
            quiet = True
            for node, shift in everyone if was_visible or responded or spends else visits:
                state = states[key >> shift & NODE_MASK]
                left = mask & state.moving
                if left:
                    quiet = False
                    if node < last and not responded >> node & 1:
                        # Not if the node has just responded eagerly: after its next step it might not have done so.
                        left &= ~(before & ~state.visible) if was_visible else ~before
                if left:
                    moves, costly = state.moves.get(left) or self._moves(state.number, state, left)
                    for added, sent, outcomes, _ in moves:
                        now = mask | sent if sent else mask  # sharing the integer saves memory
                        after = key + added
                        if outcomes:
                            change = visible.get((key >> top, outcomes))
                            if change is None:
                                change = self._update_clients(key, node, outcomes, False, index)
                                if change is None:
                                    break
                            after += change
                        if enqueue(after, now, index):
                            break
                    if costly:
                        self._apply_budgeted(key, mask, index, node, costly)
                if spends:
                    if state.has_deferred_timers and mask & self._timers:
                        self._add_timer_moves(state)
                    if state.others:
                        self._apply_budgeted(key, mask, index, node, state.others)
            asking = asks.get(key >> top)
            for node, request, asked in self._asks_of(key >> top) if asking is None else asking:
                quiet = False
                self._ask(key + asked, mask, index, node, request)
            if quiet and self._checks_end and self.failure is None and self._is_quiet(key, mask):
                self.failure = self._deadlock(index)
        self._position = position

    def _touched_by(self, last: int, difference: int) -> tuple[Visits, Visits]:
        """Return and cache the nodes to look at after a step of the node ``last`` has changed a mask by ``difference``.

        The first are those with a new state or a new message, and the second those that may have a delivery to try.
        """
        touched = self._receivers(difference) | {last}
        visits = self._touched[last, difference] = (
            tuple(one for one in self._everyone if one[0] in touched),
            tuple(one for one in self._everyone if one[0] in touched or one[0] > last),
        )
        return visits

    def _with_responses(self, key: int, mask: int) -> tuple[int, int]:
        """Return ``mask`` with all eager responses, and the bit set of the nodes that have added one."""
        states = self._states
        inbox = self._inbox
        node_states = [
            states.get(key >> shift & NODE_MASK) or self._prepare_state(key >> shift & NODE_MASK, node)
            for node, shift in self._everyone
        ]
        before = -1
        responded = 0
        while mask != before:
            before = mask
            for state in node_states:
                if mask & inbox[state.node] & ~state.known:
                    self._learn(state, mask)
                if echoing := mask & state.echoing:
                    sent = state.echoes.get(echoing)
                    if sent is None:
                        sent = self._echo(state, echoing)
                    if mask | sent != mask:
                        mask |= sent
                        responded |= 1 << state.node
        return mask, responded

    def _is_real(self, key: int, mask: int) -> bool:
        # A set keeps the masks that eager responses have replaced.
        return not self._with_responses(key, mask)[1]

    def _is_quiet(self, key: int, mask: int) -> bool:
        return not any(mask & self._states[key >> shift & NODE_MASK].moving for _, shift in self._everyone)

    def _learn(self, state: NodeMoves, mask: int) -> None:
        """Classify each message in the bit set ``mask`` that is addressed to this node and is new for ``state``.

        A message is added to ``state.moving`` if its handler changes the node's state, is externally visible (it
        replies to a client, delivers a value or raises), or writes to disk while the search injects crashes. An
        externally visible message is also added to ``state.visible``. A message whose handler only sends messages is
        added to ``state.echoing``.
        """
        new = mask & self._inbox[state.node] & ~state.known
        state.known |= new
        for position in bits(new):
            bit = 1 << position
            branches = self._branches(state.number, Event("message", position - self._head))
            if len(branches) == 1 and branches[0].is_idle_in(state.number) and not branches[0].cuts:
                continue
            if any(map(is_externally_visible, branches)):
                state.moving |= bit
                state.visible |= bit
            elif any(outcome.state != state.number or (outcome.cuts and self._crashes) for outcome in branches):
                state.moving |= bit
            elif any(outcome.sent for outcome in branches):
                state.echoing |= bit
                state.echoes[bit] = reduce(or_, map(self._sent, branches))

    def _echo(self, state: NodeMoves, echoing: int) -> int:
        """Return and cache the bit set of the messages that a node sends in response to those in ``echoing``.

        ``echoing`` is a bit set of messages that leave the node's state unchanged.
        """
        sent = 0
        rest = echoing
        echoes = state.echoes
        while rest:
            bit = rest & -rest
            rest ^= bit
            sent |= echoes[bit]
        echoes[echoing] = sent
        return sent

    def _grow(self, key: int, mask: int, index: int) -> bool:
        """Replace the bit set of in-flight messages of the global state ``index`` by the larger set ``mask``.

        Return False, leaving the state unchanged, if another known state then subsumes it; otherwise return True.
        """
        old_mask = self._masks[index]
        known_masks = self._seen[key]
        if isinstance(known_masks, set):
            if mask in known_masks:
                return False
            known_masks.add(mask)
            self._original_masks[index], self._masks[index] = old_mask, mask
            return True
        others = [other for other in known_masks if other != old_mask] if isinstance(known_masks, list) else []
        if any(mask | other == other for other in others):
            self._seen[key] = others if len(others) > 1 else others[0]
            return False
        others = [*(other for other in others if mask | other != mask), mask]
        self._seen[key] = others if len(others) > 1 else mask
        self._original_masks[index], self._masks[index] = old_mask, mask
        return True

    # paths

    def _found_as(self, index: int) -> tuple[int, int]:
        return self._keys[index], self._original_masks.get(index, self._masks[index])

    def _echoes(self, index: int) -> list[Step]:
        steps: list[Step] = []
        (key, mask), wanted = self._found_as(index), self._masks[index]
        while mask != wanted:
            for node in range(self.rules.count):
                state = self._states[key >> node * NODE_BITS & NODE_MASK]
                for position in bits(mask & state.echoing):
                    message = position - self._head
                    for draws, outcome in self._outcome(state.number, Event("message", message)).branches():
                        if mask | (sent := self._sent(outcome)) != mask:
                            mask |= sent
                            steps.append(Step(StepKind.MESSAGE, node, message, draws=draws))
        return steps
