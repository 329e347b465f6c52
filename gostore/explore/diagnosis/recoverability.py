"""Decides whether a violation can still be avoided from a given global state.

**What "can still be avoided" means.** A network that stops delivering messages preserves every safety property, and a
well-timed crash rescues most of them. Neither is to the protocol's credit. So only *fault-free* continuations count, in
which:

* every message, whether already in flight or sent later, arrives exactly once, in any order;
* a node that is down restarts;
* nothing else happens: no request, timer expiry, loss, duplicate or further crash;
* by the end, every request that the nodes could answer must have its reply.

A state is *lost* if every fault-free continuation violates the property. Each state is visited once; if there are too
many, random continuations are sampled instead.
"""

from __future__ import annotations

import random
import time
from dataclasses import dataclass, field
from typing import Final

from gostore.check.predicates import Invariants
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step, ViolationFound
from gostore.explore.model.step import StepKind
from gostore.explore.search.state_checker import violation_in

NO_MORE: Final = Budget()
"""The empty budget of a fault-free continuation: no timers, crashes or duplicates."""

GLANCES: Final = 20
"""The number of random continuations tried before the exhaustive search.

Most states are not lost, and one of these continuations usually proves it.
"""

DRAWN: Final = 400
"""The number of random continuations sampled when there are too many to try them all."""

LOOK_EACH: Final = 64
"""The number of states visited between two checks of the time limit."""

STEPS_MAX: Final = 2_000
"""The maximum length of one random continuation. Nodes that keep answering each other would never finish."""


@dataclass(slots=True)
class RecoverabilitySearch:
    """Decides whether a violation is unavoidable from a global state, by searching its fault-free continuations.

    In such a continuation every message arrives exactly once, and no new request, timer expiry or crash occurs. If
    ``answers`` is true, a request that never gets a reply counts as a violation. The limit on visited states
    (``max_states``) and the deadline (``end_s``) apply to all queries together.
    """

    rules: Rules
    invariants: Invariants
    answers: bool
    max_states: int
    end_s: float
    states: int = 0
    """The number of states visited so far."""
    _lost: set[GlobalState] = field(default_factory=set)
    _results: dict[object, bool] = field(default_factory=dict)
    _rng: random.Random = field(default_factory=lambda: random.Random(1))

    def is_lost(self, state: GlobalState) -> bool | None:
        """Return whether a violation is unavoidable from the global ``state``; None if a limit is reached.

        It is unavoidable if every fault-free continuation (no loss, duplicate, crash, timer or new request) violates
        the property.
        """
        state = state._replace(left=NO_MORE)
        if state in self._lost or self.is_broken(state):
            return True
        # A single continuation without a violation is a proof, so sampling is sound for this answer.
        if any(not self.breaks(state) for _ in range(GLANCES)):
            return False
        waiting = [state]
        seen = {state}
        while waiting:
            if self.is_over():
                return None
            now = waiting.pop()
            self.states += 1
            steps = self.steps(now)
            if not steps and not self._is_stuck(now):
                return False
            for step in steps:
                after = self.after(now, step)
                if after is not None and after not in seen and after not in self._lost:
                    seen.add(after)
                    waiting.append(after)
        # All continuations of the visited states were followed, and none ends well. So each of them is lost too.
        self._lost |= seen
        return True

    def seems_lost(self, state: GlobalState) -> bool:
        """Estimate whether a violation is unavoidable from the global ``state``, by sampling.

        Return whether all of :data:`DRAWN` random fault-free continuations violate the property.
        """
        return all(self.breaks(state) for _ in range(DRAWN))

    def is_fatal(self, state: GlobalState, step: Step) -> bool:
        """Return whether ``step`` makes a violation unavoidable, however long it is delayed while other nodes run."""
        state = state._replace(left=NO_MORE)
        waiting = [state]
        seen = {state}
        while waiting:
            if self.is_over():
                return all(self._breaks_late(state, step) for _ in range(DRAWN))
            now = waiting.pop()
            self.states += 1
            after = self.after(now, step)
            if after is not None and not (self.is_lost(after) or (self.is_over() and self.seems_lost(after))):
                return False
            for other in self._others(now, step.node):
                following = self.after(now, other)
                if following is not None and following not in seen:
                    seen.add(following)
                    waiting.append(following)
        return True

    def _breaks_late(self, state: GlobalState, step: Step) -> bool:
        """Return whether one random execution, in which other nodes run before ``step``, violates the property."""
        while (other := self._rng.choice([None, *self._others(state, step.node)])) is not None:
            following = self.after(state, other)
            if following is None:
                return True
            state = following
        after = self.after(state, step)
        return after is None or self.breaks(after)

    def _others(self, state: GlobalState, node: int) -> list[Step]:
        """Return the fault-free steps of all nodes except ``node`` or, if there are none, their clients' requests."""
        others = [step for step in self.steps(state) if step.node != node]
        if others:
            return others
        return [step for step in self.rules.steps(state) if step.kind == StepKind.REQUEST and step.node != node]

    def is_over(self) -> bool:
        """Return whether the limit on states or time has been reached."""
        if self.states % LOOK_EACH == 0 and time.monotonic() > self.end_s:
            self.states = self.max_states  # so that all later calls report the limit too
        return self.states >= self.max_states

    def breaks(self, state: GlobalState) -> bool:
        """Run one random fault-free execution from the global ``state``; return whether it has a violation."""
        state = state._replace(left=NO_MORE)
        for _ in range(STEPS_MAX):
            steps = self.steps(state)
            if not steps:
                return self._is_stuck(state)
            after = self.after(state, self._rng.choice(steps))
            if after is None:
                return True
            state = after
        return False

    def steps(self, state: GlobalState) -> list[Step]:
        """Return the steps that are enabled in the global ``state``, except new requests, losses and waits."""
        rules = self.rules
        optional = ("request", "lose", "wait")
        return [step for step in rules.steps(state) if step.kind not in optional or rules.is_round_step(state, step)]

    def after(self, state: GlobalState, step: Step) -> GlobalState | None:
        """Return the global state that follows ``step``, or None if the step violates the property."""
        try:
            after = self.rules.after(state, step)
        except ViolationFound:
            return None
        return None if self.is_broken(after) else after

    def is_broken(self, state: GlobalState) -> bool:
        """Return whether the global ``state`` violates an invariant."""
        if not self.invariants:
            return False
        key = (state.nodes, state.messages) if self.invariants.reads_messages else state.nodes
        if key not in self._results:
            self._results[key] = bool(violation_in(self.rules, self.invariants, state))
        return self._results[key]

    def _is_stuck(self, state: GlobalState) -> bool:
        """Return whether a final state has a request that should have been answered, and that no timer can answer."""
        return (
            self.answers
            and bool(self.rules.clients.at_end(state.clients))
            and self.rules.rescue.is_hopeless(state.nodes, state.clients, ())
        )
