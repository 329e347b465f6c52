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
        """Expand the states queued in ``waiting``. This innermost loop takes over a million steps per second.

        It follows :meth:`Search._expand`, but first adds the eager responses to each state, and consumes no message.
        """
        keys = self._keys
        masks = self._masks
        parents = self._parents
        seen = self._seen
        states = self._states
        top = self._top
        inbox = self._inbox
        nodes_only = self._nodes_only
        asks = self._asks
        client_changes = self._client_changes
        enqueue = self._enqueue
        everyone = self._everyone
        position = self._position
        commutes = self._commutes
        prunes = self._prunes
        touched_by = self._touched
        sets_aside = self._obsolete is not None
        while position < len(waiting) and len(keys) < end and self.failure is None:
            index = waiting[position]
            position += 1
            key = keys[index]
            mask = masks[index]
            known_masks = seen[key]
            # Hot path, so one expression: the entry is a single mask, or a collection of masks.
            if known_masks != mask if known_masks.__class__ is int else mask not in known_masks:
                continue  # subsumed by a state that was found later
            if prunes and self.rules.is_pruned(self._nodes_in(key)):
                continue
            # Partial-order reduction: find the node that took the last step, and whether the clients saw that step.
            last_node = 0
            parent_mask = 0
            was_visible = False
            visits = everyone
            responded = 0  # the bit set of the nodes that have added an eager response
            has_all_responses = False
            if commutes and (parent := parents[index]) >= 0:
                changed = key ^ keys[parent]
                parent_mask = masks[parent]
                was_visible = changed > nodes_only
                if was_visible:
                    changed &= nodes_only
                last_node = (changed.bit_length() - 1) // NODE_BITS
                # The parent had all eager responses, so only the nodes that its step has touched can have new ones.
                difference = mask ^ parent_mask
                touched, visits = touched_by.get((last_node, difference)) or self._touched_by(last_node, difference)
                for node, shift in touched:
                    state = states.get(key >> shift & NODE_MASK)
                    # `a | b != b` tests whether `a` has a bit that `b` lacks.
                    if state is None or mask & inbox[node] | state.known != state.known:
                        break  # The effect of a message is not classified yet.
                    if (echoing := mask & state.echoing) and mask | state.echoes.get(echoing, -1) != mask:
                        break  # A response is not in flight, or not cached.
                else:
                    has_all_responses = True
            if not has_all_responses:
                mask, responded = self._with_responses(key, mask)
                if responded and not self._grow(key, mask, index):
                    continue  # with its responses, it is subsumed by a known state
            if sets_aside and seen[key].__class__ is not int and self._put_aside(key, mask, index):
                continue
            may_spend = self._has_free_moves or mask & self._spendable
            is_quiet = True
            if was_visible or responded or may_spend:
                visits = everyone
            for node, shift in visits:
                state = states[key >> shift & NODE_MASK]
                deliverable = mask & state.moving
                if deliverable:
                    is_quiet = False
                    if node < last_node and not responded >> node & 1:
                        # Not if the node has just responded eagerly: after its next step it might not have done so.
                        deliverable &= ~(parent_mask & ~state.visible) if was_visible else ~parent_mask
                if deliverable:
                    moves, costly = state.moves.get(deliverable) or self._moves(state.number, state, deliverable)
                    for added, sent, outcomes, _ in moves:
                        next_mask = mask | sent if sent else mask  # sharing the integer saves memory
                        next_key = key + added
                        if outcomes:
                            change = client_changes.get((key >> top, outcomes))
                            if change is None:
                                change = self._update_clients(key, node, outcomes, False, index)
                                if change is None:
                                    break  # a violation has been recorded
                            next_key += change
                        if enqueue(next_key, next_mask, index):  # true if the invariant is violated
                            break
                    if costly:
                        self._apply_budgeted(key, mask, index, node, costly)
                if may_spend:
                    if state.has_deferred_timers and mask & self._timers:
                        self._add_timer_moves(state)
                    if state.others:
                        self._apply_budgeted(key, mask, index, node, state.others)
            asking = asks.get(key >> top)
            if asking is None:
                asking = self._asks_of(key >> top)
            for node, request, key_change in asking:
                is_quiet = False
                self._ask(key + key_change, mask, index, node, request)
            if is_quiet and self._checks_end and self.failure is None and self._is_quiet(key, mask):
                self.failure = self._deadlock(index)
        self._position = position

    def _touched_by(self, last: int, difference: int) -> tuple[Visits, Visits]:
        """Return and cache the nodes to look at after a step of the node ``last`` has changed a mask by ``difference``.

        The first are those with a new state or a new message, and the second those that may have a delivery to try.
        """
        touched = self._receivers(difference) | {last}
        may_respond = tuple((node, shift) for node, shift in self._everyone if node in touched)
        may_move = tuple((node, shift) for node, shift in self._everyone if node in touched or node > last)
        visits = self._touched[last, difference] = may_respond, may_move
        return visits

    def _with_responses(self, key: int, mask: int) -> tuple[int, int]:
        """Return ``mask`` with all eager responses, and the bit set of the nodes that have added one.

        This also prepares the node states in ``key`` and classifies their messages, on which the caller relies.
        """
        states = self._states
        inbox = self._inbox
        node_states = [
            states.get(key >> shift & NODE_MASK) or self._prepare_state(key >> shift & NODE_MASK, node)
            for node, shift in self._everyone
        ]
        before = -1
        responded = 0
        while mask != before:  # A response may cause further responses.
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
        """Return whether ``mask`` lacks no eager response. A set in ``_seen`` also keeps the replaced masks."""
        return not self._with_responses(key, mask)[1]

    def _is_quiet(self, key: int, mask: int) -> bool:
        """Return whether no message in flight can move a node. Eager responses are in ``mask`` already."""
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
                continue  # the node ignores the message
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
        remaining = echoing
        echoes = state.echoes
        while remaining:
            bit = remaining & -remaining  # the lowest set bit
            remaining ^= bit
            sent |= echoes[bit]
        echoes[echoing] = sent
        return sent

    def _grow(self, key: int, mask: int, index: int) -> bool:
        """Replace the bit set of in-flight messages of the global state ``index`` by the larger set ``mask``.

        Return False, leaving the state unchanged, if another known state then subsumes it; otherwise return True.
        """
        old_mask = self._masks[index]
        known_masks = self._seen[key]
        if isinstance(known_masks, set):  # too many for tests of subsumption
            if mask in known_masks:
                return False
            known_masks.add(mask)
        else:
            # `_seen` holds one mask as an int and several as a list. A single one is the state's own.
            others = [other for other in known_masks if other != old_mask] if isinstance(known_masks, list) else []
            if any(mask | other == other for other in others):
                self._seen[key] = others if len(others) > 1 else others[0]
                return False
            not_subsumed = [other for other in others if mask | other != mask]
            self._seen[key] = [*not_subsumed, mask] if not_subsumed else mask
        self._original_masks[index] = old_mask
        self._masks[index] = mask
        return True

    # paths

    def _found_as(self, index: int) -> tuple[int, int]:
        """Return the key of the state ``index``, and its mask before the eager responses."""
        return self._keys[index], self._original_masks.get(index, self._masks[index])

    def _echoes(self, index: int) -> list[Step]:
        """Return the deliveries that have added the eager responses to the state ``index``, in a possible order."""
        steps: list[Step] = []
        key, mask = self._found_as(index)
        wanted = self._masks[index]
        # Repeat the responses until they have rebuilt the stored mask. One may need a message of an earlier pass.
        while mask != wanted:
            for node in range(self.rules.count):
                state = self._states[key >> node * NODE_BITS & NODE_MASK]
                for position in bits(mask & state.echoing):
                    message = position - self._head
                    for draws, outcome in self._outcome(state.number, Event("message", message)).branches():
                        sent = self._sent(outcome)
                        if sent & ~mask:
                            mask |= sent
                            steps.append(Step(StepKind.MESSAGE, node, message, draws=draws))
        return steps
