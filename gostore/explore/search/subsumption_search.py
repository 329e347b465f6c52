"""Explore all global states that are reachable from an initial state, skipping those that another state subsumes.

A global state ("world") is encoded as two integers. Its *key* packs the state numbers of the nodes and the clients into
bit fields, so a step is an addition. Its *mask* has one bit for each message in flight, and one for each timer expiry,
crash and duplicate that the budget still allows.

**A state subsumes another state** with the same key if its mask includes all bits of the other's. Every execution from
the other state is then possible from this one too, because messages need not arrive. The search skips subsumed states,
including those that become subsumed while they are queued.

States are searched in the order of the budget spent: first those without timers and crashes, then those with one, and
so on. For equal totals, a timer and a crash come before two timers, because that combination finds more violations.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise, product
from typing import Any, Final, NamedTuple

from gostore.check.api import invariant_violation
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.monitors import Rejection
from gostore.explore.model.transitions import Event, Outcome

NODE_BITS: Final = 24
"""The number of bits that one node's state number occupies in the key of a global state."""

COVERS_MAX: Final = 32
"""The maximum number of masks per key that are tested for subsumption.

Beyond this, only equal masks are detected, because the tests would cost more time than they save.
"""

Invariant = Callable[[Mapping[str, Any]], object]


@dataclass(slots=True)
class Failure:
    """A counterexample: the description of a violation (``what``), and the steps that lead to it.

    ``kind`` is ``check``, ``always`` (the invariant), ``failed`` (an exception in the class) or ``waits`` (a request
    that never gets a reply).
    """

    what: str
    kind: str
    steps: list[Step]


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


@dataclass(slots=True)
class _NodeMoves:
    """The cached transitions ("moves") out of one node state. Sets of messages are bit masks.

    ``useless`` is the set of messages that have no effect in this state. ``moves`` maps a set of deliverable messages
    to their effects: a list of free moves, and a list of moves that use the budget of crashes and duplicates.
    ``others`` holds the moves for timers and restarts.
    """

    node: int
    useless: int = 0
    moves: dict[int, tuple[list[SearchMove], list[SearchMove]]] = field(default_factory=dict)
    each: dict[int, list[SearchMove]] = field(default_factory=dict)
    """Maps the bit of a single message to its moves: the free one first, then those that use the budget."""
    others: list[SearchMove] = field(default_factory=list)
    asked: dict[int, list[SearchMove]] = field(default_factory=dict)
    number: int = -1
    known: int = 0
    """The messages whose effect in this state has been classified.

    Those in ``echoing`` cause messages to be sent but leave the state unchanged. Those in ``moving`` change the state
    or have other effects.
    """
    echoing: int = 0
    moving: int = 0
    telling: int = 0
    """The messages whose delivery has effects that clients observe."""
    echoes: dict[int, int] = field(default_factory=dict)
    """Maps a set of ``echoing`` messages to the set of messages that the node sends in response."""


class Search:
    """A breadth-first search of all reachable global states, for a network that can reorder messages.

    If ``below`` is given, the search looks only for counterexamples that use the whole budget and have fewer steps than
    ``below``, shortest first.
    """

    def __init__(self, rules: Rules, always: Invariant | None = None, *, below: int | None = None) -> None:
        self.rules = rules
        self._below = below
        self._depth = self._edge = 1
        self._ends = False
        """Whether only one step remains before the depth limit. Its successors are checked but not expanded."""
        self.failure: Failure | None = None
        self.complete = False
        self._again = rules.network == "growing"
        self._always = always
        self._told: dict[tuple[int, tuple[Outcome, ...]], int] = {}
        """Maps (client state, observable outcomes) to the resulting change of the key."""
        self._judged: dict[int, str] = {}
        """Caches the invariant's verdict for each combination of node states."""
        budget = rules.budget
        self._head = sum(budget)
        """The number of budget bits at the low end of a mask. The message bits follow them."""
        self._timers = (1 << budget.timers) - 1
        self._crashes = ((1 << budget.crashes) - 1) << budget.timers
        self._doubles = ((1 << budget.doubles) - 1) << budget.timers + budget.crashes
        self._lowest = sum(part & -part for part in (self._timers, self._crashes, self._doubles))
        """The lowest bit of each budget field, which is set while any of that budget remains."""
        self._second_crash = self._crashes & (self._crashes & -self._crashes) << 1
        """The bit that is set while at least two crashes remain."""
        self._top = NODE_BITS * rules.count
        self._inbox = [0] * rules.count
        self._numbered = self._copied = 0
        self._states: dict[int, _NodeMoves] = {}
        self._keys: list[int] = []
        self._masks: list[int] = []
        self._parents: list[int] = []
        self._seen: dict[Any, Any] = {}
        """Maps each key to its masks that are not subsumed: a single mask, a list, or a set if there are many."""
        self._used = _in_order(budget)
        """Maps the remaining budget, as mask bits, to (rank in the search order, total amount used)."""
        self._levels: list[list[int]] = [[] for _ in self._used]
        self._level = self._position = 0
        self._openings = rules.openings()
        self._opening: tuple[Step, ...] = ()
        """The next sequence of cut starts, whose state is still to be queued."""
        self._opened: dict[int, tuple[Step, ...]] = {}
        """Maps the index of a state without a parent to the cut starts that lead to it."""
        try:
            first = rules.first()
        except ViolationFound as error:
            self.failure = Failure(str(error), error.kind, [])
            return
        self._enqueue(*self._numbers_of(first), -1)
        self._opening = next(self._openings, ())

    @property
    def worlds(self) -> int:
        return len(self._parents)

    @property
    def level(self) -> int:
        """The total number of timers, crashes and duplicates used in the states that are now being expanded."""
        return next(used for level, used in self._used.values() if level == self._level)

    def crash_free_keys(self) -> Iterator[tuple[tuple[int, ...], int]]:
        """Yield each combination of node states and client state that the search has reached without a crash."""
        crashes, shifts = self._crashes, range(0, self._top, NODE_BITS)
        numbers = map(self._numbers_at, range(self.worlds))
        for key in dict.fromkeys(key for key, mask in numbers if mask & crashes == crashes):
            yield tuple(key >> shift & (1 << NODE_BITS) - 1 for shift in shifts), key >> self._top

    def _is_too_far(self, position: int, index: int) -> bool:
        """Return whether every counterexample through the state ``index`` would exceed the depth limit.

        ``position`` is the queue position of the next state, from which the current depth is tracked.
        """
        assert self._below is not None
        if position > self._edge:
            self._depth, self._edge = self._depth + 1, len(self._levels[0])
        left = (self._masks[index] & (1 << self._head) - 1).bit_count()
        self._ends = self._depth + 1 == self._below
        return self._depth + max(left, 1) > self._below

    # a global state as a key and a mask

    def _numbers_of(self, world: GlobalState) -> tuple[int, int]:
        key = world.clients << self._top
        for node, state in enumerate(world.nodes):
            key |= state << node * NODE_BITS
        mask = int(world.under_way) << self._head
        offset = 0
        for size, left in zip(self.rules.budget, world.left, strict=True):
            mask |= (1 << left) - 1 << offset
            offset += size
        self._number_messages()
        return key, mask

    def _world_of(self, index: int) -> GlobalState:
        key, mask = self._numbers_at(index)
        nodes = tuple(key >> node * NODE_BITS & (1 << NODE_BITS) - 1 for node in range(self.rules.count))
        left = Budget(*((mask & part).bit_count() for part in (self._timers, self._crashes, self._doubles)))
        return GlobalState(nodes, key >> self._top, mask >> self._head, left)

    def _numbers_at(self, index: int) -> tuple[int, int]:
        return self._keys[index], self._masks[index]

    def _number_messages(self) -> None:
        messages = self.rules.nodes.messages
        for number in range(self._numbered, len(messages)):
            if messages[number].copy:
                self._copied |= 1 << self.rules.nodes.original(number) + self._head
            else:
                self._inbox[messages[number].to] |= 1 << number + self._head
        self._numbered = len(messages)

    # the search

    def advance(self, worlds: int) -> None:
        """Continue until ``worlds`` more global states are found, a violation is found, or the search is complete."""
        end = self.worlds + worlds
        while self.failure is None and not self.complete and self.worlds < end:
            waiting = self._levels[self._level]
            if self._opening and (self._below is not None or len(self._opening) <= self.level):
                self._open()
            elif self._position < len(waiting):
                self._expand(waiting, end)
            elif self._level < len(self._levels) - 1:
                self._levels[self._level] = []
                self._level, self._position = self._level + 1, 0
            else:
                self.complete = True

    def _open(self) -> None:
        """Queue the next alternative initial state, in which some nodes have crashed during their first start."""
        steps, self._opening = self._opening, next(self._openings, ())
        self._opened[self.worlds] = steps
        try:
            world = self.rules.after(self._world_of(0), steps[-1])
        except ViolationFound as error:
            self.failure = Failure(str(error), error.kind, list(steps))
        else:
            self._enqueue(*self._numbers_of(world), -1)

    def _expand(self, waiting: list[int], end: int) -> None:  # noqa: PLR0912, PLR0915 - calls would halve its speed
        """Expand the states queued in ``waiting`` until ``end`` states are known or a violation is found.

        This is the innermost loop, which takes more than a million steps per second.
        """
        keys, masks, parents, seen, states = self._keys, self._masks, self._parents, self._seen, self._states
        low, top, inbox, again = (1 << NODE_BITS) - 1, self._top, self._inbox, self._again
        shifts = [node * NODE_BITS for node in range(self.rules.count)]
        nodes_only = (1 << top) - 1
        judged = self._judged if self._always is not None else None
        can_ask, told = self.rules.clients.can_ask, self._told
        position, shortest = self._position, self._below is not None
        while position < len(waiting) and len(keys) < end and self.failure is None:
            index = waiting[position]
            position += 1
            key, mask = keys[index], masks[index]
            if not shortest:
                known_masks = seen[key]
                if known_masks != mask if known_masks.__class__ is int else mask not in known_masks:
                    continue  # subsumed by a state that was found later
            if shortest and self._is_too_far(position, index):
                continue
            last, before, told_before = self._latest(index, key)
            quiet = True
            for node, shift in enumerate(shifts):
                number = key >> shift & low
                state = states.get(number) or self._prepare_state(number, node)
                left = mask & inbox[node] & ~state.useless
                if left and node < last:
                    left &= ~(before & ~state.telling) if told_before else ~before
                if left:
                    moves, costly = state.moves.get(left) or self._moves(number, state, left)
                    for added, sent, outcomes, gone, _, _, _ in moves:
                        if again:
                            now = mask | sent
                        else:
                            now = mask ^ (self._last_copy(mask, gone) if gone & self._copied else gone)
                            now = self._put(now, sent) if now & sent else now | sent
                        after = key + added
                        if outcomes:
                            change = told.get((key >> top, outcomes))
                            if change is None:
                                change = self._update_clients(key, node, outcomes, False, index)
                                if change is None:
                                    break
                            after += change
                        if self._ends and (judged is None or after & nodes_only in judged):
                            continue
                        known_masks = seen.get(after)
                        if known_masks is None:
                            seen[after] = now
                        elif known_masks.__class__ is int:
                            if now | known_masks == known_masks:
                                continue
                            seen[after] = now if now | known_masks == now else [known_masks, now]
                        elif known_masks.__class__ is set:
                            if now in known_masks:
                                continue
                            known_masks.add(now)
                        else:
                            for other in known_masks:
                                if now | other == other:
                                    break
                            else:
                                known_masks[:] = [other for other in known_masks if now | other != now]
                                known_masks.append(now)
                                other = -1
                                if len(known_masks) > COVERS_MAX:
                                    seen[after] = set(known_masks)
                            if other != -1:
                                continue
                        waiting.append(len(keys))
                        keys.append(after)
                        masks.append(now)
                        parents.append(index)
                        if judged is not None and after & nodes_only not in judged and self._judge(after):
                            break
                    if costly:
                        self._apply_budgeted(key, mask, index, node, costly)
                if state.others:
                    self._apply_budgeted(key, mask, index, node, state.others)
                if quiet and mask & inbox[node] & ~state.useless:  # only now are all of these classified
                    quiet = False
            front = key >> top
            for client in can_ask(front):
                quiet = False
                self._ask(key, mask, index, front, client)
            if quiet and self.failure is None:
                self.failure = self._deadlock(index)
        self._position = position

    def _deadlock(self, index: int) -> Failure | None:
        """Return a counterexample if a request waits for ever in the state ``index``, where messages have no effect."""
        rules = self.rules
        key, mask = self._numbers_at(index)
        if mask & self._crashes != self._crashes or not (violation := rules.clients.at_end(key >> self._top)):
            return None
        world = self._world_of(index)
        # The ignored messages arrive now, because a timer could give them an effect.
        has_timers = any(rules.nodes.states[number].timers for number in world.nodes)
        ignored = rules.in_flight(world) if has_timers and not self._again else []
        if not rules.is_stuck(world._replace(under_way=0) if ignored else world):
            return None
        arrivals = [Step("message", rules.nodes.messages[number].to, number) for number in ignored]
        return Failure(violation, "waits", self._path(index) + arrivals)

    def _latest(self, index: int, key: int) -> tuple[int, int, bool]:
        """Return (node, mask before it, whether the clients changed) for the step that led to the state ``index``.

        The mask is the bit set of messages in flight and remaining fault budget. This supports partial-order reduction.
        Steps of two different nodes commute, so after a step of one node the search skips steps of lower-numbered nodes
        that were already enabled. It tries them in the other order anyway. No state is lost, by induction: the other
        order needs the skipped step in a state that was found earlier, and then a step of a higher-numbered node.
        """
        parent = self._parents[index]
        if parent < 0:
            return 0, 0, False
        changed = key ^ self._keys[parent]
        nodes = changed & (1 << self._top) - 1
        return (nodes.bit_length() - 1) // NODE_BITS, self._masks[parent], changed != nodes

    def _enqueue(self, key: int, mask: int, index: int) -> None:
        """Queue a global state unless it is known or subsumed. :meth:`_expand` inlines the same logic for speed."""
        if self._ends and (self._always is None or key & (1 << self._top) - 1 in self._judged):
            return
        known_masks = self._seen.get(key)
        if known_masks is None:
            self._seen[key] = mask
        elif isinstance(known_masks, set):
            if mask in known_masks:
                return
            known_masks.add(mask)
        else:
            masks = known_masks if isinstance(known_masks, list) else [known_masks]
            for other in masks:
                if mask | other == other:
                    return
            masks = [*[other for other in masks if mask | other != mask], mask]
            self._seen[key] = mask if len(masks) == 1 else masks if len(masks) <= COVERS_MAX else set(masks)
        level = 0 if self._below is not None else self._used[mask & (1 << self._head) - 1][0]
        self._levels[level].append(len(self._keys))
        self._keys.append(key)
        self._masks.append(mask)
        self._parents.append(index)
        if self._always is not None and key & (1 << self._top) - 1 not in self._judged:
            self._judge(key)

    def _apply_budgeted(self, key: int, mask: int, index: int, node: int, moves: list[SearchMove]) -> None:
        """Queue the successor states for those transitions in ``moves`` that the remaining budget allows.

        The budget limits timer expiries, crashes and duplicates. Each of the transitions uses some of it, except for
        starting a node that is down.
        """
        for added, sent, outcomes, gone, cost, ends, needs in moves:
            left, last = mask & cost, self._lowest & cost
            if left & last != last or needs & ~mask or self.failure is not None:
                continue
            if gone & self._copied:
                gone = self._last_copy(mask, gone)
            now = mask ^ gone ^ left | (left ^ last) >> 1
            now = now | sent if self._again or not now & sent else self._put(now, sent)
            change = self._update_clients(key, node, outcomes, ends, index) if outcomes or ends else 0
            if change is not None:
                self._enqueue(key + added + change, now, index)

    def _ask(self, key: int, mask: int, index: int, front: int, client: int) -> None:
        """Queue the successors of the global state ``index`` in which ``client`` sends its next request."""
        clients = self.rules.clients
        node = clients.asks[client][0].node
        number = key >> node * NODE_BITS & (1 << NODE_BITS) - 1
        request = clients.request(front, client)
        state = self._states[number]
        if self.rules.nodes.states[number].app < 0:
            state.asked[request] = []
            return
        moves = state.asked.get(request)
        if moves is None:
            outcome = self._outcome(number, Event("request", request))
            moves = state.asked[request] = [
                self._move(number, node, outcome, 0, 0),
                *self._cuts(number, node, outcome, 0),
            ]
        key += clients.asked(front, client) - front << self._top
        added, sent, outcomes, *_ = moves[0]
        change = self._update_clients(key, node, outcomes, False, index) if outcomes else 0
        if change is not None:
            now = mask | sent if self._again or not mask & sent else self._put(mask, sent)
            self._enqueue(key + added + change, now, index)
        self._apply_budgeted(key, mask, index, node, moves[1:])

    # the moves in a node state

    def _outcome(self, number: int, event: Event) -> Outcome:
        outcome = self.rules.nodes.after(number, event)
        self._number_messages()
        return outcome

    def _prepare_state(self, number: int, node: int) -> _NodeMoves:
        state = self._states[number] = _NodeMoves(node, number=number)
        node_state = self.rules.nodes.states[number]
        if node_state.app < 0:
            state.useless = state.known = -1
            outcome = self._outcome(number, Event("start"))
            state.others = [self._move(number, node, outcome, 0, 0), *self._cuts(number, node, outcome, 0)]
            return state
        if self._timers:
            for index in node_state.due():
                outcome = self._outcome(number, Event("timer", node_state.timers[index][0]))
                state.others.append(self._move(number, node, outcome, 0, self._timers))
                state.others += self._cuts(number, node, outcome, 0, self._timers)
        if self._crashes:
            outcome = self._outcome(number, Event("start"))
            state.others.append(self._move(number, node, outcome, 0, self._crashes)._replace(ends=True))
        if self._second_crash and self.rules.may_cut_restart(number):
            crash = self._move(number, node, Outcome(self.rules.nodes.crash(number), ()), 0, self._crashes)
            state.others.append(crash._replace(ends=True, needs=self._second_crash))
        return state

    def _moves(self, number: int, state: _NodeMoves, left: int) -> tuple[list[SearchMove], list[SearchMove]]:
        """Return and cache a node state's transitions for delivering each message in the bit set ``left``.

        The result is two lists: the plain deliveries, and the variants that use up an allowed crash or duplicate.
        """
        moves: list[SearchMove] = []
        costly: list[SearchMove] = []
        rest = left
        while rest:
            bit = rest & -rest
            rest ^= bit
            message_moves = state.each.get(bit)
            if message_moves is None:
                message_moves = state.each[bit] = self._arriving(number, state, bit)
            if message_moves:
                moves.append(message_moves[0])
                if len(message_moves) > 1:
                    costly += message_moves[1:]
        state.moves[left] = moves, costly
        return moves, costly

    def _arriving(self, number: int, state: _NodeMoves, bit: int) -> list[SearchMove]:
        """Return the transitions for delivering one message: the plain delivery, then crash and duplicate variants.

        A message without any effect has no transitions, and is marked as useless in this node state.
        """
        message = self.rules.nodes.original(bit.bit_length() - 1 - self._head)
        outcome = self._outcome(number, Event("message", message))
        if self._is_useless(number, message, outcome):
            state.useless |= bit
            return []
        if is_externally_visible(outcome):
            state.telling |= bit
        move = self._move(number, state.node, outcome, bit, 0)
        moves = [move, *self._cuts(number, state.node, outcome, 0 if self._again else bit)]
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
            needs = 0 if code > 0 else self._second_crash
            moves.append(SearchMove(added, sent, (cut, then), gone, self._crashes | cost, True, needs))
        return moves

    def _sent(self, outcome: Outcome) -> int:
        sent = 0
        for message in outcome.sent:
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

    # violations

    def _update_clients(self, key: int, node: int, outcomes: tuple[Outcome, ...], ends: bool, index: int) -> int | None:
        """Apply a step's replies, deliveries and crash to the clients; return the change to the encoded state.

        If the step causes a violation, record the counterexample and return None.
        """
        clients = self.rules.clients
        first = key >> self._top
        front = clients.ended(first, node) if ends and len(outcomes) < 2 else first
        for position, outcome in enumerate(outcomes):
            successor = clients.told(front, node, outcome.told)
            if outcome.failed is not None or isinstance(successor, Rejection):
                self._fail("", "broken", index)
                return None
            front = clients.ended(successor, node) if ends and position == 0 and len(outcomes) > 1 else successor
        change = front - first << self._top
        if not ends:
            self._told[first, outcomes] = change
        return change

    def _judge(self, key: int) -> bool:
        """Check the invariant in the state that was added last. If it is violated, record that and return True."""
        assert self._always is not None
        nodes = [key >> shift & (1 << NODE_BITS) - 1 for shift in range(0, self._top, NODE_BITS)]
        violation = violation_in(self.rules, self._always, nodes)
        self._judged[key & (1 << self._top) - 1] = violation
        if violation:
            self._fail(violation, "always", self.worlds - 1)
        return bool(violation)

    def _fail(self, what: str, kind: str, index: int) -> None:
        steps = self._path(index)
        if kind == "broken":
            step, error = self._last(self._world_of(index))
            steps.append(step)
            what, kind = str(error), error.kind
        self.failure = Failure(what, kind, steps)

    def _path(self, index: int) -> list[Step]:
        """Return the steps from the initial state to the state ``index``."""
        parents: list[int] = []
        while index >= 0:
            parents.append(index)
            index = self._parents[index]
        steps = list(self._opened.get(parents[-1], ()))
        for parent, child in pairwise(parents[::-1]):
            steps += [*self._echoes(parent), self._step_between(parent, child)]
        return steps + self._echoes(parents[0])

    def _echoes(self, index: int) -> list[Step]:
        """Return the deliveries that were merged into the global state ``index`` because they only cause more messages.

        This base class merges none; the search for a duplicating network overrides the method.
        """
        return []

    def _found_as(self, index: int) -> tuple[int, int]:
        """Return the integers (node and client states, message bit set) that first encoded the state ``index``.

        A subclass may since have added the responses to deliveries that change no node's state.
        """
        return self._numbers_at(index)

    def _step_between(self, parent: int, index: int) -> Step:
        before, wanted = self._world_of(parent), self._found_as(index)
        for step in self.rules.steps(before):
            try:
                if self._numbers_of(self.rules.after(before, step)) == wanted:
                    return step
            except ViolationFound:
                continue
        raise AssertionError("the search and its rules differ")

    def _last(self, world: GlobalState) -> tuple[Step, ViolationFound]:
        """Return the first step from the global state ``world`` that causes a violation, together with its error."""
        for step in self.rules.steps(world):
            try:
                self.rules.after(world, step)
            except ViolationFound as error:
                return step, error
        raise AssertionError("the search and its rules differ")


def _in_order(budget: Budget) -> dict[int, tuple[int, int]]:
    usages = list(product(*(range(most + 1) for most in budget)))
    usages.sort(key=lambda used: (sum(used), max(used)))
    ranks = {}
    for rank, used in enumerate(usages):
        left = offset = 0
        for most, spent in zip(budget, used, strict=True):
            left |= (1 << most - spent) - 1 << offset
            offset += most
        ranks[left] = rank, sum(used)
    return ranks


def is_externally_visible(outcome: Outcome) -> bool:
    """Return whether a callback's outcome is visible outside the nodes: it has a reply, a delivery or an exception."""
    return bool(outcome.told.replies or outcome.told.delivered or outcome.failed)


def violation_in(rules: Rules, always: Invariant, nodes: Sequence[int]) -> str:
    """Evaluate the invariant ``always`` on the node states of a global state; return the violation, or ""."""
    return "" if rules.is_restarting(nodes) else evaluate_invariant(always, rules.apps(nodes))


def evaluate_invariant(always: Invariant, apps: Mapping[str, Any]) -> str:
    """Evaluate the invariant ``always`` on the nodes' objects; return the violation, or "" if it holds."""
    try:
        return invariant_violation(always, apps)
    except AssertionError as error:
        return str(error) or "an assertion failed"
