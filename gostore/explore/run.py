"""The top level of the model checker: alternates between the network models, and finds the shortest counterexample.

The search uses one CPU core. In lock and election protocols, either half of the early states reaches more than 90% of
all other states, so two processes would mostly duplicate each other's work.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

from gostore.check.deliveries import RELIABLE_BROADCAST
from gostore.check.specification import Specification
from gostore.core.errors import ConfigError
from gostore.core.user_arguments import from_numpy_scalar
from gostore.explore.counterexample_token import budget_of
from gostore.explore.diagnosis.shortening import shrink_counterexample
from gostore.explore.limits import TIME_IS_OVER, taken_bytes, too_large
from gostore.explore.model.broadcast_monitor import BroadcastMonitor
from gostore.explore.model.global_state import Budget, Rules
from gostore.explore.model.network import Network
from gostore.explore.model.transitions import CallbackLimitReached
from gostore.explore.progress import WATCHED_WORLDS, SearchProgress
from gostore.explore.properties import check_properties
from gostore.explore.report import DOUBLES, INTERRUPTED, AnySearch, SearchReport
from gostore.explore.result import Exploration
from gostore.explore.sampling.session import sample
from gostore.explore.search.crash_stop import find_lost_broadcast
from gostore.explore.search.deadlock import always_retries, cyclic_deliveries, early_messages, find_livelock
from gostore.explore.search.duplicating_search import DuplicatingSearch
from gostore.explore.search.exactly_once_search import ExactlyOnceSearch
from gostore.explore.search.live_messages import LiveMessageSearch
from gostore.explore.search.message_idempotence import is_duplicate_independent
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.selection import can_pack, safety_search, unpacked_search
from gostore.explore.search.state_checker import StateChecker
from gostore.explore.search.subsumption_search import Failure, Search
from gostore.explore.search.turns import FIRST_WORLDS, GLANCE_WORLDS, SLICE_WORLDS, turns, worlds_saved
from gostore.explore.search_config import Setup, setup_for
from gostore.explore.symmetry.renaming import OutOfTime, Symmetry
from gostore.system.gc_tuning import fewer_collections
from gostore.usercode.runtime.resource_limits import MEMORY_BYTES_MAX, ResourceLimits, data_bytes, lift

__all__ = ["FIRST_WORLDS", "GLANCE_WORLDS", "SLICE_WORLDS", "WATCHED_WORLDS", "search"]

SHORTER_MAX: Final = 4
"""The search for a shorter counterexample may visit this many times as many states as the original search."""

STUCK_WORLDS_MAX: Final = 60_000
"""The number of states that the search for deadlocks may visit even if less than that is left of ``worlds_max``."""

CALLBACKS_EACH: Final = 10
"""The number of callback executions allowed per state of ``worlds_max``. Typical searches need one or two.

A protocol that keeps creating new messages has thousands in flight, and would be run on each in every state.
"""
CALLBACKS_MIN: Final = 10_000

LOOK_WORLDS: Final = 1_000
"""The maximum number of states searched between two checks of the time and memory limits."""

LOOK_S: Final = 0.1
"""The target interval between checks of the limits when states are slow to compute: a callback may take seconds."""

MODES: Final = ("exhaustive", "random")

SMALL_BYTES: Final = 1 << 26
"""If the search has allocated less memory than this, a ``MemoryError`` in a callback is blamed on the protocol."""


def search(
    protocol: Any, nodes: int | Sequence[str] = 3, *, start: Any, limit_s: float, worlds_max: int,
    mode: str = "exhaustive", seed: int | str | None = None, restarts: bool = True, **fields: Any,
) -> Exploration:  # fmt: skip
    """Validate the limits and run the model checker. :func:`gostore.explore` documents the arguments.

    ``protocol`` is a complete specification, or a class that forms one with ``nodes`` and ``fields``. If ``restarts``
    is false, a node that crashes stays down. Such a crash cannot violate safety, because the other nodes cannot tell it
    from a delay, so it matters only for the deliveries that reliable broadcast requires.
    """
    spec = protocol if isinstance(protocol, Specification) else Specification(protocol, nodes, **fields)
    limit_s, worlds_max = from_numpy_scalar(limit_s), from_numpy_scalar(worlds_max)
    if isinstance(limit_s, bool) or not isinstance(limit_s, int | float) or not limit_s > 0:
        raise ConfigError(f"limit_s = {limit_s!r}: expected seconds, more than 0")
    if type(worlds_max) is not int or worlds_max < 1:
        raise ConfigError(f"worlds_max = {worlds_max!r}: expected a number of worlds, 1 or more")
    seed = from_numpy_scalar(seed)
    if mode not in MODES:
        raise ConfigError(f"mode = {mode!r}: expected {' or '.join(map(repr, MODES))}")
    if seed is not None and type(seed) not in (int, str):
        raise ConfigError(f"seed = {seed!r}: expected an integer or a string")
    if seed is not None and mode != "random":
        raise ConfigError(f"seed = {seed!r}: an exhaustive search has no seed; add mode='random', or leave it out")
    if not restarts and (spec.check != RELIABLE_BROADCAST or mode == "random" or spec.predicates):
        raise ConfigError(
            f"restarts = False: only an exhaustive search with check={RELIABLE_BROADCAST!r} and without sometimes or "
            "eventually models nodes that stay down; otherwise use crashes=0 for safety, or partition= for liveness"
        )
    if mode == "random" and spec.message_invariants:
        raise ConfigError(
            "mode = 'random' does not track when a message is lost, so it cannot check an invariant that reads the "
            "messages in flight; search exhaustively, or use cluster.always(...) in simulations"
        )
    started_s = time.monotonic()
    start = getattr(start, "cluster", start)  # a replay is accepted in place of its cluster
    config = setup_for(spec, start)

    def search_safety(config: Setup, end_s: float) -> Exploration:
        budget = Budget(spec.timer_budget, spec.crashes)
        return config.settled(_SearchSession(config, budget, end_s, worlds_max, restarts).run)

    with ResourceLimits(len(spec.names)).applied(), fewer_collections():
        if mode == "random":
            result = sample(config, 0 if seed is None else seed, started_s + limit_s, worlds_max)
        else:
            result = check_properties(config, search_safety, started_s + limit_s, worlds_max)
    if spec.symmetric_groups and result.found is None and (mode == "random" or spec.eventually is not None):
        result.sentence += f" Symmetry was not used for {'random executions' if mode == 'random' else 'eventually'}."
    result.wall_s = time.monotonic() - started_s
    return result


def _lacks_memory(search: AnySearch, memory: int) -> bool:
    """Return whether a callback raised ``MemoryError`` because the search itself had used up the memory."""
    failure = search.failure
    if failure is None or failure.kind != "failed" or "MemoryError" not in failure.what:
        return False
    return taken_bytes(memory) > SMALL_BYTES


@dataclass(slots=True)
class _SearchSession:
    """The state of one call of :func:`explore`: its configuration, limits and running searches."""

    config: Setup
    budget: Budget
    end_s: float
    worlds_max: int
    restarts: bool = True
    """Whether a node that has crashed restarts."""
    worlds: int = 0
    """The number of states visited by the searches that have already finished."""
    searches: list[AnySearch] = field(default_factory=list)
    stopped: str = ""
    """The reason why the search stopped before it was complete, or ""."""
    repeats: bool = True
    """Whether duplicated messages may change the protocol's behaviour."""
    deadlocks_open: str = ""
    """The reason why a deadlock could not be excluded, or ""."""
    _exact: ExactlyOnceSearch | None = None
    """The search that visits every state without duplicates and crashes, once it has begun."""
    _memory: int = 0
    """The bytes that the process used before the search."""
    _line: SearchProgress = field(default_factory=SearchProgress)
    _looked_s: float = 0.0
    _look_worlds: int = 1

    def run(self) -> Exploration:
        """Run the searches, and return the result.

        If this raises :class:`~gostore.explore.model.object_states.HiddenStateFound`, the caller tracks more state and
        calls it again.
        """
        self.worlds, self.stopped, self.repeats, self.deadlocks_open = 0, "", True, ""
        self._memory = data_bytes() or 0
        self.searches = self._begin()
        try:
            ended = self._advance()
            if ended is None:
                return self._unfinished()
            if ended.failure is not None:
                return self._failure(ended, ended.failure)
            if ended.rules.judges_end and (deadlock := self._deadlock(ended)) is not None:
                return self._failure(*deadlock)
            if not self.stopped and (lost := self._lost_broadcast(ended)) is not None:
                return self._report().violation(*lost)
            if self.stopped:
                return self._unfinished()
        finally:
            self._line.clear()
        if self.deadlocks_open:
            return self._report().unfinished(self.deadlocks_open)
        return self._report(ended).complete(ended.rules, repeats=self.repeats)

    @property
    def _safety_budget(self) -> Budget:
        """The fault budget of the search for safety violations, in which every crash is followed by a restart."""
        return self.budget if self.restarts else self.budget._replace(crashes=0)

    def _unfinished(self) -> Exploration:
        """Build the result of a search that was stopped. A deadlock that it has met on its way is a violation."""
        if self._exact is not None and self._exact.waits is not None:
            return self._failure(self._exact, self._exact.waits)
        return self._report().unfinished(self.stopped)

    def _begin(self) -> list[AnySearch]:
        """Create one search for each applicable network model, with the one that is likely to finish first in front."""
        config, budget = self.config, self._safety_budget
        rules = config.rules(Network.of(config.channels), budget)
        symmetry = None
        if groups := config.spec.symmetric_groups:
            symmetry = Symmetry(rules, groups, config.parts)
            rules = symmetry.rules
        checker = StateChecker(rules, config.invariants, symmetry)
        rules.rescue.end_s, self._exact = self.end_s, None
        if checker.of_messages and rules.network.is_lossy:
            rules = rules.again(Network.ONCE, budget._replace(doubles=DOUBLES))
        if checker.of_messages or not can_pack(rules):
            return [unpacked_search(rules, checker=checker)]
        # Without crashes, one search without subsumption finds both safety violations and deadlocks.
        if config.check is not None and not budget.crashes and rules.steering.groups is None:
            self._exact = ExactlyOnceSearch(rules, checker=checker)
        once = self._exact or Search(rules, checker=checker)
        if not rules.network.is_lossy:
            return [once]
        growing = DuplicatingSearch(rules.again(Network.GROWING, budget), checker=checker)
        # Timers resend the same messages. The ``once`` network tracks each copy, which multiplies its states.
        repeats = budget.timers and any(state.timers for state in growing.rules.nodes.states)
        return [growing, once] if repeats else [once, growing]

    def _deadlock(self, ended: AnySearch) -> tuple[AnySearch, Failure] | None:
        """Look for a request that waits for ever, after the search ``ended`` has found no safety violation.

        Return the counterexample with its search. Otherwise, return None, and set :attr:`stopped` or
        :attr:`deadlocks_open` unless all deadlocks are excluded.
        """
        with self._within_limits():
            search = self._exhaustive(ended)
            if search is not None and (failure := search.failure or find_livelock(search)) is not None:
                return search, failure
            if (undecided := ended.rules.rescue.undecided) and not self.stopped and not self.deadlocks_open:
                self.stopped = self._why_stop()
                self.deadlocks_open = f"the nodes keep reaching new states in a possible deadlock ({undecided})"
        return None

    def _lost_broadcast(self, ended: AnySearch) -> tuple[Rules, Failure] | None:
        """For reliable broadcast with crashes, look for a value that a node lacks because others have stopped.

        Return the counterexample with its rules, or None as :meth:`_deadlock` does.
        """
        rules, crashes = ended.rules, self.budget.crashes
        if not (crashes and rules.judges_end and isinstance(rules.clients.judge, BroadcastMonitor)):
            return None
        calm = rules.again(rules.network.counted, Budget(self.budget.timers))
        search = ExactlyOnceSearch(calm) if can_pack(calm) else unpacked_search(calm)
        with self._within_limits():
            while self._visit(search, self.worlds_max) and search.complete:
                if isinstance(search, ExactlyOnceSearch) and (early := early_messages(search)):
                    search = ExactlyOnceSearch(calm, consumed=search.consumed | early)
                    continue
                failure, undecided = find_lost_broadcast(search, crashes, self.end_s)
                if undecided:
                    self.deadlocks_open = f"the nodes keep reaching new states after a crash ({undecided})"
                return None if failure is None else (calm.again(calm.network, self.budget), failure)
        self.deadlocks_open = f"the search for values that a crash loses needs more than {self.worlds_max:,} worlds"
        return None

    def _exhaustive(self, ended: AnySearch) -> ExactlyOnceSearch | ReferenceSearch | None:
        """Return a search that has found a deadlock or has visited every state without loss, duplicates and crashes.

        Return None if the protocol needs no such search, or if a limit stops it.
        """
        if isinstance(ended, ReferenceSearch):
            return ended
        rules = ended.rules.again(ended.rules.network.counted, Budget(self.budget.timers))
        search = self._exact or ExactlyOnceSearch(rules, checker=ended.checker.without_invariant())
        search.stop_at_deadlock()
        if search.failure is None and not search.complete and always_retries(ended):
            return None
        most = max(search.worlds + self.worlds_max - self._searched(), min(STUCK_WORLDS_MAX, self.worlds_max))
        too_many = f"the search for requests that wait for ever needs more than {most:,} worlds"
        if search.failure is None and not search.complete and not cyclic_deliveries(rules.nodes):
            reduced = LiveMessageSearch(rules, ended.checker.without_invariant())
            if not self._visit(reduced, most):
                return None
            if reduced.failure is None:
                self.deadlocks_open = self.deadlocks_open if reduced.complete else too_many
                return None
        while self._visit(search, most):
            if search.failure is None and not search.complete:
                self.deadlocks_open = too_many
                break
            if search.failure is not None or not (early := early_messages(search)):
                return search
            # The ignored messages are finite in number, and each round consumes more of them.
            search = ExactlyOnceSearch(
                rules, consumed=search.consumed | early, checker=ended.checker.without_invariant()
            )
            search.stop_at_deadlock()
        return None

    def _advance(self) -> AnySearch | None:
        """Advance the searches in turn, and return the first to finish, or None if a limit stops them all."""
        with self._within_limits():
            for index, most in turns(self.searches, self.worlds_max):
                search = self.searches[index]
                if not self._visit(search, search.worlds + min(most, self.worlds_max - self._searched())):
                    break
                if search.failure is not None or (search.complete and self._is_enough(search)):
                    return search
                if self._searched() >= min(FIRST_WORLDS, self.worlds_max) and not self._glance_for_deadlock():
                    break
                if self._searched() >= self.worlds_max:
                    self.stopped = f"there are more than {self.worlds_max:,} worlds"
                    break
        return None

    def _glance_for_deadlock(self) -> bool:
        """Run a short first part of the search for deadlocks; return False if time or memory runs out.

        A short deadlock is then found even if the search with crashes is too large to finish.
        """
        rules = self.searches[0].rules
        if self._exact is not None or not can_pack(rules) or not rules.judges_end:
            return True
        checker = self.searches[0].checker.without_invariant()
        self._exact = ExactlyOnceSearch(rules.again(rules.network.counted, Budget(self.budget.timers)), checker=checker)
        return self._visit(self._exact, min(GLANCE_WORLDS, self.worlds_max))

    def _visit(self, search: AnySearch, end: int) -> bool:
        """Advance ``search`` until it has ``end`` states or ends. Return False if time or memory runs out first."""
        while search.worlds < end and not search.complete and search.failure is None:
            search.advance(min(self._look_worlds, end - search.worlds))
            if _lacks_memory(search, self._memory):
                raise MemoryError
            if (stopped := self._why_stop()) and search.failure is None and not search.complete:
                self.stopped = stopped
                return False
            self._line.update(search, self._searched() + (0 if search in self.searches else search.worlds), self.end_s)
        return True

    @contextmanager
    def _within_limits(self) -> Iterator[None]:
        """Limit the number of protocol callbacks that the searches may run in this block.

        Reaching that limit, an interrupt or a lack of memory ends the block, and :attr:`stopped` then holds the reason.
        """
        nodes = self.searches[0].rules.nodes
        nodes.callbacks_max = max(CALLBACKS_EACH * self.worlds_max, CALLBACKS_MIN)
        symmetry = self.searches[0].checker.symmetry
        if symmetry is not None:
            symmetry.end_s = self.end_s
        try:
            yield
        except OutOfTime:
            self.stopped = TIME_IS_OVER
        except CallbackLimitReached:
            self.stopped = f"it has called the class more than {nodes.callbacks:,} times"
        except KeyboardInterrupt:
            self.stopped = INTERRUPTED
        except MemoryError:  # memory ran out between two checks of the limits
            lift()
            self.stopped = too_large(taken_bytes(self._memory))
        finally:
            nodes.callbacks_max = math.inf
            if symmetry is not None:
                symmetry.end_s = math.inf

    def _searched(self) -> int:
        """Return the total number of states visited so far."""
        return self.worlds + sum(search.worlds for search in self.searches)

    def _why_stop(self) -> str:
        """Return the reason to stop if the time or memory limit is exceeded, or "" if the search may continue."""
        if self._is_late():
            return TIME_IS_OVER
        if (taken := taken_bytes(self._memory)) > MEMORY_BYTES_MAX:
            return too_large(taken)
        return ""

    def _is_late(self) -> bool:
        """Return whether the time limit has passed, and adapt the number of states searched until the next check."""
        now_s = time.monotonic()
        took_s, self._looked_s = now_s - self._looked_s, now_s
        self._look_worlds = min(LOOK_WORLDS, max(1, int(self._look_worlds * min(2.0, LOOK_S / max(took_s, 1e-9)))))
        return now_s > self.end_s

    def _is_enough(self, search: AnySearch) -> bool:
        """Return whether a completed search is conclusive; if not, replace it with one that allows a duplicate.

        It is conclusive if it already covers duplicates, if duplicates have no effect, or if it found a deadlock.
        """
        rules = search.rules
        if rules.network is not Network.ONCE or rules.budget.doubles:
            return True
        if isinstance(search, ExactlyOnceSearch) and search.waits is not None:
            search.failure = search.waits
            return True
        if is_duplicate_independent(rules):
            self.repeats = False
            return True
        self.worlds += search.worlds
        again = rules.again(Network.ONCE, self._safety_budget._replace(doubles=DOUBLES))
        self.searches[self.searches.index(search)] = Search(again, checker=search.checker)
        return False

    def _report(self, ended: AnySearch | None = None) -> SearchReport:
        """Return the builder of the result. ``ended`` is the search that has visited all its states, if any."""
        checker = self.searches[0].checker
        if checker.symmetry is not None:
            checker.symmetry.is_verifying = False
        states = max(search.states for search in ([ended] if ended else self.searches))
        return SearchReport(self.config, self.budget, self.searches, self._searched(), states, checker.reduction())

    def _failure(self, search: AnySearch, failure: Failure) -> Exploration:
        """Shorten a counterexample and build the result that reports it."""
        if failure.kind == "failed" and not failure.steps:
            return self._report().violation(search.rules, failure)
        shortest = self._shortest(search, failure)
        return self._report().violation(*shortest)

    def _shortest(self, search: AnySearch, failure: Failure) -> tuple[Rules, Failure]:
        """Return the shortest counterexample that a bounded breadth-first search finds, with its rules.

        That search allows no more timers and crashes than ``failure`` uses.
        """
        failure = shrink_counterexample(search.rules, failure, self.config.invariants)
        budget = Budget(*map(min, budget_of(failure.steps), search.rules.budget))
        rules = search.rules.again(search.rules.network, budget)
        below = len(failure.steps)
        checker = self.searches[0].checker
        again = safety_search(rules, below=below, checker=checker)
        most = SHORTER_MAX * (max(search.worlds, worlds_saved(self.searches, search, self.worlds_max)) + GLANCE_WORLDS)
        try:
            while again.failure is None and not again.complete and again.worlds < most:
                again.advance(SLICE_WORLDS)
        except KeyboardInterrupt:
            pass
        better = again.failure
        return (rules, better) if better is not None and len(better.steps) < below else (search.rules, failure)
