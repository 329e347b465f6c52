"""The top level of the model checker: alternates between the network models, and finds the shortest counterexample.

The search uses one CPU core. In lock and election protocols, either half of the early states reaches more than 90% of
all other states, so two processes would mostly duplicate each other's work.
"""

from __future__ import annotations

import math
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final, cast

from gostore.check.specification import Specification
from gostore.compat.renames import renamed_keywords
from gostore.core.default_seed import choose_seed
from gostore.core.errors import ConfigError
from gostore.core.user_arguments import from_numpy_scalar
from gostore.explore.counterexample_token import budget_of
from gostore.explore.diagnosis.shortening import shrink_counterexample
from gostore.explore.findings import Counterexample, Findings
from gostore.explore.interrupts import Interrupts
from gostore.explore.limits import INTERRUPTED, LOOK_STATES, SearchLimits
from gostore.explore.memory_limit import MemoryLimit, parse_max_memory
from gostore.explore.merging.schedule import MergingSchedule, TransitionsReplaced
from gostore.explore.model.approximations import Cause, Remedy
from gostore.explore.model.call_numbers import can_renumber
from gostore.explore.model.global_state import Budget, Rules
from gostore.explore.model.network import DOUBLES, Network
from gostore.explore.model.object_states import NAMES
from gostore.explore.model.observations import AssumptionRevised
from gostore.explore.properties import check_properties, simulate_properties, with_all_id_orders, with_covered_time
from gostore.explore.remedies import SearchOptions
from gostore.explore.report import build_result
from gostore.explore.result import Exploration
from gostore.explore.sampling.session import RANDOM_TIMERS, sample
from gostore.explore.search.arrival_order import order_recording_attribute
from gostore.explore.search.crash_stop import find_lost_broadcast
from gostore.explore.search.deadlock import (
    always_retries,
    cyclic_deliveries,
    early_messages,
    find_livelock,
    waiting_requests,
)
from gostore.explore.search.duplicating_search import DuplicatingSearch
from gostore.explore.search.exactly_once_search import ExactlyOnceSearch
from gostore.explore.search.live_messages import LiveMessageSearch
from gostore.explore.search.message_idempotence import is_duplicate_independent
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.selection import AnySearch, can_pack, safety_search, unpacked_search, unpacked_searches
from gostore.explore.search.state_checker import StateChecker
from gostore.explore.search.subsumption_search import Failure, Search
from gostore.explore.search.timed_search import TimedSearch
from gostore.explore.search.turns import FIRST_STATES, GLANCE_STATES, states_saved, turns
from gostore.explore.search.unbounded_state import growing_attribute
from gostore.explore.search_config import Setup, setup_for
from gostore.explore.second_opinion import sampled_counterexample, with_second_opinion
from gostore.explore.symmetry.renaming import Symmetry
from gostore.explore.timer_levels import with_more_timers
from gostore.explore.timing.choice import NO_PAUSES
from gostore.explore.timing.concrete_trace import with_exact_times
from gostore.explore.timing.continuous_time import ContinuousTime
from gostore.explore.twin_conflicts import describe_idle_twins
from gostore.explore.vacuity import SearchCoverage
from gostore.explore.walk import watch_calls_along
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.system.gc_tuning import fewer_collections

SHORTER_MAX: Final = 4
"""The search for a shorter counterexample may visit this many times as many states as the original search."""

STUCK_STATES_MAX: Final = 60_000
"""The number of states that the search for deadlocks may visit even if less than that is left of ``max_states``."""

SAMPLING_STATES: Final = 1_000
"""The size up to which a timed search runs alone, so that a small one still finds the shortest counterexample."""

CALL_LOOKS: Final = (30, 100, 500, 2_000, 8_000, 32_000, 128_000)
"""The numbers of states at which a search that has calls examines its latest path."""


@renamed_keywords(worlds_max="max_states")
def search(
    protocol: Any, nodes: Any = 3, *, start: Any, limit_s: float, max_states: int,
    max_memory: float | str | None = None, mode: str = "exhaustive", seed: int | str | None = None,
    reductions: bool = True, simulations: int = 0, interrupts: Interrupts | None = None,
    **fields: Any,
) -> Exploration:  # fmt: skip
    """Validate the limits and run the model checker. :func:`gostore.explore` documents the arguments.

    ``protocol`` is a complete specification, or a class that forms one with ``nodes`` and ``fields``.
    """
    spec = protocol if isinstance(protocol, Specification) else Specification(protocol, nodes, **fields)
    limit_s, max_states, seed = map(from_numpy_scalar, (limit_s, max_states, seed))
    _validate_limits(limit_s, max_states)
    start = getattr(start, "cluster", start)  # a replay is accepted in place of its cluster
    options = SearchOptions(start, mode, seed, reductions, from_numpy_scalar(simulations))
    if reductions is False:
        spec = spec.replace(symmetric=None)
    options.validate(spec)
    memory = MemoryLimit(parse_max_memory(from_numpy_scalar(max_memory)), len(spec.names))
    interrupts = interrupts or Interrupts()
    started_s = time.monotonic()
    is_random = mode == "random"
    budget = Budget(RANDOM_TIMERS if is_random and spec.has_default_timers else spec.timer_budget, spec.crashes)
    latest: SearchLimits | None = None
    """The limits of the search whose findings are not among the ``parts`` yet."""

    def limits_until(end_s: float) -> SearchLimits:
        nonlocal latest
        latest = SearchLimits(end_s, max_states, limit_s, memory, interrupts)
        return latest

    parts: list[Findings] = []
    config = None
    stopped = ""
    end_s = started_s + limit_s
    check = partial(check_properties, search=_search_safety, end_s=end_s, limits_until=limits_until)
    with memory.applied(), fewer_collections():
        try:
            with interrupts.allowed():
                config = replace(setup_for(spec, start), reductions=reductions, simulations=options.simulations)
                if is_random:
                    parts = sample(config, budget, choose_seed(seed), partial(limits_until, end_s))
                elif mode == "simulation":
                    parts = list(simulate_properties(config, cast(int, seed), partial(limits_until, end_s)))
                else:
                    for part in check(config):
                        parts.append(part)
                        latest = None
                    parts = with_all_id_orders(config, parts, check)
                latest = None
        except KeyboardInterrupt:  # between two searches, or while a counterexample is confirmed
            interrupts.has_occurred = True
        except MemoryError:
            stopped = memory.recover()
    budget = _budget_reached(budget, parts)
    stopped = INTERRUPTED if interrupts.has_occurred else stopped
    if stopped and not (parts and (parts[-1].violation or parts[-1].stopped == stopped)):
        parts.append(Findings(states=latest.states if latest else 0).cut_off(stopped))
    result = build_result(spec, config, budget, parts, time.monotonic() - started_s, options)
    return replace(result, stopped=INTERRUPTED) if stopped == INTERRUPTED else result


def _budget_reached(budget: Budget, parts: list[Findings]) -> Budget:
    """Return the budget with the level of timers that the violation needed, or else that every search has covered."""
    searched = [part for part in parts if part.witness is None]
    if parts and parts[-1].violation:
        searched = parts[-1:]
    levels = [part.timers or budget.timers for part in searched]
    return budget._replace(timers=min(levels, default=budget.timers))


def _search_safety(config: Setup, limits: SearchLimits) -> Findings:
    """Search for a violation of safety. With time, a default budget of timers is raised."""

    def search_level(higher: Setup, allowance: int) -> Findings:
        session = _SearchSession(higher, limits.with_allowance(allowance), is_first_level=False)
        return with_exact_times(higher, session.run())

    findings = with_exact_times(config, _SearchSession(config, limits).run())
    if config.spec.is_timed:
        config, findings = with_more_timers(config, findings, search_level)
    return with_second_opinion(config, findings, limits)


def _validate_limits(limit_s: object, max_states: object) -> None:
    if isinstance(limit_s, bool) or not isinstance(limit_s, int | float) or not limit_s > 0:
        raise ConfigError(f"limit_s = {limit_s!r}: expected seconds, more than 0")
    if type(max_states) is not int or max_states < 1:
        raise ConfigError(f"max_states = {max_states!r}: expected a number of states, 1 or more")


@dataclass(slots=True)
class _SearchSession:
    """The searches for a violation of safety, a deadlock or a missing delivery in one configuration."""

    config: Setup
    limits: SearchLimits
    is_first_level: bool = True
    """False for a further search with more timers, of which only a complete result or a violation is used."""
    searches: list[AnySearch] = field(default_factory=list)
    _finished_states: int = 0
    """The number of states visited by the searches that have been replaced."""
    _ended: AnySearch | None = None
    """The first of the ``searches`` that has visited all its states or found a violation."""
    _repeats: bool = True
    """Whether duplicated messages may change the protocol's behaviour."""
    _open_ending: str = ""
    """The limit that has kept the search from checking the ends of all executions, or ""."""
    _exact: ExactlyOnceSearch | None = None
    """The search that visits every state without duplicates and crashes, once it has begun."""
    _merging: MergingSchedule = field(init=False)

    @property
    def budget(self) -> Budget:
        return Budget(self.config.spec.timer_budget, self.config.spec.crashes)

    def run(self) -> Findings:
        """Run the searches, and return their findings.

        If this raises :class:`~gostore.explore.model.object_states.HiddenStateFound`, the caller tracks more state and
        begins a new session.
        """
        found = None
        with self.limits.applied():
            rules = self.config.search_rules(self._safety_budget)
            may_merge = (
                self.config.reductions
                and rules.timing is None
                and not rules.rounds
                and not rules.steering.renumbers_calls
                and not self.config.spec.symmetric_groups
            )
            self._merging = MergingSchedule(rules.nodes, self.limits.max_states, is_allowed=may_merge)
            self.searches = self._begin(rules)
            with self._bounded_callbacks(), closing(self._merging):
                found = self._search_while_merging(rules)
        if not self.searches:
            return Findings().cut_off(self.limits.stopped)
        if found is None and self._exact is not None and self._exact.waits is not None:
            found = self._exact, self._exact.waits  # a deadlock that was met before a limit stopped the search
        if found is None:
            return self._cut_off() if self.limits.stopped or self._open_ending else self._complete()
        origin, failure = found
        counterexample = (
            (self._unmerged(origin), failure) if isinstance(origin, Rules) else self._shortest(origin, failure)
        )
        return replace(self._findings(), counterexample=counterexample)

    def _search_while_merging(self, rules: Rules) -> tuple[AnySearch | Rules, Failure] | None:
        """Run :meth:`_search`, and begin again whenever other node states are merged. That happens a few times."""
        is_first = True
        while True:
            with suppress(TransitionsReplaced), self._merging.applied():
                if not is_first:
                    self._ended = None
                    self._exact = None
                    self._repeats = True
                    self._open_ending = ""
                    searches = self._begin(rules.over(self._merging.nodes, rules.clients))
                    self._finished_states = self._searched()
                    self.searches = searches
                return self._search()
            is_first = False

    def _unmerged(self, rules: Rules) -> Rules:
        """Return ``rules`` over the exact node states, which a counterexample shows."""
        return rules if self._merging.nodes is self._merging.exact else rules.over(self._merging.exact, rules.clients)

    def _search(self) -> tuple[AnySearch | Rules, Failure] | None:
        """Return a violation with the search that has found it, or with its rules if it needs no shortening."""
        if (sampled := self._sample_timed_runs()) is not None:
            return sampled
        ended = self._ended = self._advance()
        if ended.failure is not None:
            return ended, ended.failure
        rules = ended.rules
        if rules.nodes.has_watches and self._safety_budget != self.budget:
            self.config.observed.watches_crashes = True
            raise AssumptionRevised
        if not rules.clients.monitor.checks_end:
            return None
        if rules.skipped_ending:
            self._record_skipped_ending(ended)
            return None
        return self._deadlock(ended) or self._lost_broadcast(rules)

    def _sample_timed_runs(self) -> Counterexample | None:
        """Try random runs before a search over zones that turns out to be large, since zones are slow."""
        search = self.searches[0]
        if not (isinstance(search.rules.timing, ContinuousTime) and self.is_first_level and self.config.simulations):
            return None
        self.limits.advance(search, min(SAMPLING_STATES, self.limits.max_states))
        if search.complete or search.failure is not None or search.states < SAMPLING_STATES:
            return None
        return sampled_counterexample(self.config, self.limits)

    @contextmanager
    def _bounded_callbacks(self) -> Iterator[None]:
        """Apply the limits inside the transitions, where one state may take any number of callbacks."""
        nodes = self.searches[0].rules.nodes
        symmetry = self.searches[0].checker.symmetry
        nodes.callbacks_max = self.limits.callbacks_max
        if symmetry is not None:
            symmetry.end_s = self.limits.end_s
        try:
            yield
        finally:
            nodes.callbacks_max = math.inf
            if symmetry is not None:
                symmetry.end_s = math.inf

    @property
    def _safety_budget(self) -> Budget:
        """The fault budget of the search for safety, without final crashes that nothing can tell from a delay."""
        config = self.config
        spec = self.config.spec
        # Time and rounds bound every delay, a function of the nodes sees which of them run, a client that gives up on a
        # crashed node may go on at another, and the oracle reports crashes.
        has_bounded_delays = spec.is_timed or spec.channels == SYNCHRONOUS
        sees_nodes = spec.always is not None or spec.prune is not None
        has_moving_client = any(len({ask.node for ask in asks}) > 1 for asks in config.asks)
        if spec.restarts or has_bounded_delays or sees_nodes or has_moving_client or config.observed.watches_crashes:
            return self.budget
        return self.budget._replace(crashes=0)

    @property
    def _reductions(self) -> dict[str, Any]:
        """The options of a search for safety."""
        return {"may_reduce": True, "is_large": self._is_large}

    @property
    def _is_large(self) -> bool:
        """Whether an earlier search has led to merged states."""
        return self._merging.nodes is not self._merging.exact

    def _begin(self, rules: Rules) -> list[AnySearch]:
        """Create one search for each applicable network model, with the one that is likely to finish first in front."""
        config = self.config
        budget = self._safety_budget
        symmetry = None
        if groups := config.spec.symmetric_groups:
            symmetry = Symmetry(rules, groups, config.parts)
            rules = symmetry.rules
        checker = StateChecker(rules, config.invariants, symmetry)
        rules.rescue.end_s = self.limits.end_s
        if checker.of_messages or not can_pack(rules):
            return [*unpacked_searches(rules, checker)]
        # Without crashes, one search without subsumption finds both safety violations and deadlocks.
        if config.check is not None and not budget.crashes and rules.steering.groups is None:
            self._exact = ExactlyOnceSearch(rules, checker=checker)
        once = self._exact or Search(rules, checker=checker, **self._reductions)
        if not rules.network.is_lossy:
            return [once]
        growing = DuplicatingSearch(rules.again(Network.GROWING, budget), checker=checker, **self._reductions)
        # Timers resend the same messages. The ``once`` network tracks each copy, which multiplies its states.
        repeats = budget.timers and rules.nodes.has_timers
        return [growing, once] if repeats else [once, growing]

    def _advance(self) -> AnySearch:
        """Advance the searches in turn, and return the first to finish."""
        max_states = self.limits.max_states
        for index, most in turns(self.searches, max_states, is_large=self._is_large):
            search = self.searches[index]
            self._take_turn(search, search.states + min(most, max_states - self._searched()))
            if search.failure is not None or (search.complete and self._is_enough(search)):
                return search
            if self._searched() >= min(FIRST_STATES, max_states):
                self._glance_for_deadlock()
            self.limits.check_states(self._searched())
            self._merging.advance(self._searched(), search.queued)
        raise AssertionError("the turns never end")

    def _take_turn(self, search: AnySearch, end: int) -> None:
        """Advance ``search`` to ``end`` states. At each of :data:`CALL_LOOKS`, see whether its calls recur."""
        rules = self._unmerged(search.rules)
        for look in CALL_LOOKS if can_renumber(rules) and search.checker.symmetry is None else ():
            if search.states < look <= end:
                self.limits.advance(search, look)
                if search.failure is None and not search.complete:
                    watch_calls_along(rules, search.path_at(search.states - 1))
        self.limits.advance(search, end)

    def _searched(self) -> int:
        """Return the number of states that the searches for safety have visited."""
        return self._finished_states + sum(search.states for search in self.searches)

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
            self._repeats = False
            return True
        self._finished_states += search.states
        again = rules.again(Network.ONCE, self._safety_budget._replace(doubles=DOUBLES))
        self.searches[self.searches.index(search)] = Search(again, checker=search.checker, **self._reductions)
        return False

    # the ends of executions

    def _glance_for_deadlock(self) -> None:
        """Run a short first part of the search for deadlocks.

        A short deadlock is then found even if the search with crashes is too large to finish.
        """
        rules = self.searches[0].rules
        if self._exact is None and can_pack(rules) and rules.checks_end:
            checker = self.searches[0].checker.without_invariant()
            self._exact = ExactlyOnceSearch(self._without_faults(rules), checker=checker)
            self.limits.advance(self._exact, min(GLANCE_STATES, self.limits.max_states))

    def _without_faults(self, rules: Rules) -> Rules:
        return rules.again(rules.network.counted, Budget(self.budget.timers)).with_steering(has_lossy_queues=False)

    def _deadlock(self, ended: AnySearch) -> tuple[AnySearch, Failure] | None:
        """Look for a request that waits for ever, after the search ``ended`` has found no safety violation."""
        search = self._exhaustive(ended)
        if search is not None and (failure := search.failure or find_livelock(search)) is not None:
            return search, failure
        if (undecided := ended.rules.rescue.undecided) and not self._open_ending:
            self.limits.check_resources()
            self._open_ending = (
                f"a suspected deadlock could not be confirmed, because the nodes' states keep changing ({undecided})"
            )
        return None

    def _exhaustive(self, ended: AnySearch) -> ExactlyOnceSearch | ReferenceSearch | None:
        """Return a search that has found a deadlock or has visited every state without loss, duplicates and crashes.

        Return None if the protocol needs no such search, or if it is too large.
        """
        if isinstance(ended, ReferenceSearch) and not ended.has_losses:
            return ended
        rules = self._without_faults(ended.rules)
        checker = ended.checker.without_invariant
        if isinstance(ended, ReferenceSearch):
            lossless = unpacked_search(rules, checker=checker())
            return lossless if self._finish(lossless, self._ending_states_max(0)) else None
        search = self._exact or ExactlyOnceSearch(rules, checker=checker())
        search.stop_at_deadlock()
        is_open = search.failure is None and not search.complete
        if is_open and always_retries(ended):
            return None
        most = self._ending_states_max(search.states)
        if is_open and not cyclic_deliveries(rules.nodes):
            reduced = LiveMessageSearch(rules, checker())
            if not self._finish(reduced, most) or reduced.failure is None:
                return None
        while self._finish(search, most):
            if search.failure is not None or not (early := early_messages(search)):
                return search
            # The ignored messages are finite in number, and each round consumes more of them.
            search = ExactlyOnceSearch(rules, consumed=search.consumed | early, checker=checker())
            search.stop_at_deadlock()
        return None

    def _ending_states_max(self, visited: int) -> int:
        max_states = self.limits.max_states
        return max(visited + max_states - self._searched(), min(STUCK_STATES_MAX, max_states))

    def _finish(self, search: AnySearch, most: int, check: str = "the deadlock check") -> bool:
        """Advance a search for the ends of executions, and return whether it has ended within ``most`` states."""
        self.limits.advance(search, most)
        if search.failure is None and not search.complete:
            self._open_ending = f"{check} reached its limit of {most:,} states; raise max_states"
            return False
        return True

    def _lost_broadcast(self, rules: Rules) -> Counterexample | None:
        """With crashes, look for a value that a node lacks because others have stopped."""
        # With rounds, the search itself has left the crashed nodes down.
        if rules.rounds or not (self.budget.crashes and rules.clients.monitor.checks_crash_stop):
            return None
        calm = self._without_faults(rules)
        if rules.nodes.has_watches:  # The survivors react to a crash, so it cannot be added afterwards.
            calm = calm.again(calm.network, self.budget)
        search = ExactlyOnceSearch(calm) if can_pack(calm) else unpacked_search(calm)
        while self._finish(search, self.limits.max_states, "the check of agreement under crashes"):
            if isinstance(search, ExactlyOnceSearch) and (early := early_messages(search)):
                search = ExactlyOnceSearch(calm, consumed=search.consumed | early)
                continue
            failure, undecided = find_lost_broadcast(search, self.budget.crashes, self.limits.end_s)
            if undecided:
                self._open_ending = f"the nodes' states keep changing after a crash ({undecided})"
            return None if failure is None else (calm.again(calm.network, self.budget), failure)
        return None

    def _record_skipped_ending(self, ended: AnySearch) -> None:
        """Record that the ends of executions are not checked, unless no request can be waiting in one."""
        rules = ended.rules
        record = self.config.observed.approximations
        cause = rules.skipped_ending
        if not rules.clients.monitor.checks_requests:
            record.add(Cause.ENDING, f"it was not checked whether every node delivers every value, because {cause}")
            return
        if isinstance(ended, Search) and always_retries(ended):
            return
        most = self._ending_states_max(0)
        for visited, waiting in enumerate(waiting_requests(self._without_faults(rules)), 1):
            if waiting:
                doubt = f"deadlock freedom was not decided, because {cause}, and in some execution {waiting}"
                record.add(Cause.ENDING, doubt)
                record.suggest(Remedy({"deadlock": False}, "to check safety alone"))
                return
            if visited == most:
                self._open_ending = f"the deadlock check reached its limit of {most:,} states; raise max_states"
                return
            if not visited % LOOK_STATES:
                self.limits.check_resources()

    # findings

    def _findings(self) -> Findings:
        """Return what the searches have covered so far."""
        first = self.searches[0]
        if first.checker.symmetry is not None:
            first.checker.symmetry.is_verifying = False
        is_complete = self._ended is not None and self._ended.complete
        findings = Findings(
            SearchCoverage(self.config, first.rules).properties(),
            self._searched(),
            max(search.distinct_states for search in ([self._ended] if self._ended and is_complete else self.searches)),
            seen={"completed_requests": len(self.config.observed.completed)},
            uses_timers=first.rules.nodes.has_timers,
            approximations=tuple(self.config.observed.approximations),
            remedies=tuple(self.config.observed.approximations.remedies),
        )
        if (timing := first.rules.timing) is not None:
            findings = findings.with_remark(f"{NO_PAUSES} {timing}")
        if isinstance(self._ended, TimedSearch) and is_complete:
            stopped_time = self._ended.describe_stopped_time(compares=self.config.spec.has_default_timers)
            findings = with_covered_time(findings.with_approximation(Cause.CLOCK, stopped_time), self._ended)
        if (symmetry := first.checker.reduction()) is None:
            return findings
        return replace(
            findings,
            bounds={"symmetric": [list(group) for group in symmetry.groups]},
            seen={**findings.seen, "states_with_sampled_symmetry": symmetry.sampled},
        )

    def _reduction_remark(self) -> str:
        return str(self.searches[0].checker.reduction() or self._merging.remark())

    def _complete(self) -> Findings:
        """Return the findings of a search that has visited every state without finding a violation."""
        assert self._ended is not None, "a search has ended"
        rules = self._ended.rules
        coverage = SearchCoverage(self.config, rules)
        findings = self._findings()
        if vacuity := coverage.vacuity():
            findings = findings.with_approximation(Cause.VACUOUS, vacuity)
        else:
            findings = findings.with_approximation(Cause.UNEVALUATED, coverage.unused_operation())
            if not self.config.seeks_witness:
                findings = findings.with_approximation(Cause.VACUOUS, describe_idle_twins(self.config, rules))
            if not rules.skipped_ending:
                gap = rules.clients.monitor.gap(crashes=self.budget.crashes > 0)
                findings = findings.with_approximation(Cause.ENDING, gap)
        warning = coverage.unanswered() if findings.approximations else coverage.warning()
        if not any(warning in text for _, text in findings.approximations) and warning:
            findings = findings.with_remark(f"Note: {warning}.")
        if NAMES in self.config.parts.shared and not findings.approximations:
            findings = findings.with_remark("Large random numbers were treated as unique IDs.")
        if rules.steering.groups is not None and rules.skipped_ending and not findings.approximations:
            findings = findings.with_remark("A request may wait for ever after the partition has lost a message.")
        return replace(
            findings.with_remark(self._reduction_remark()),
            size=self._ended.states,
            covered=rules.network if self._repeats else Network.GROWING,
            unanswered="" if findings.uses_timers else coverage.unanswered(),  # more timers might bring a reply
        )

    def _cut_off(self) -> Findings:
        """Return the findings of a search that a limit has stopped."""
        rules = self.searches[0].rules
        stopped = self.limits.stopped
        level = max(search.level for search in self.searches)
        findings = self._findings()
        if stopped:
            findings = findings.cut_off(stopped)
        else:
            findings = replace(findings, stopped=self._open_ending).with_approximation(Cause.LIMIT, self._open_ending)
        vacuity = SearchCoverage(self.config, rules).vacuity()
        if vacuity and self.config.spec.has_property:
            vacuity = f"in the searched states, {vacuity}"
        findings = replace(
            findings.with_approximation(Cause.VACUOUS, vacuity),
            seen={**findings.seen, "complete_fault_levels": level},
            unidentified=rules.nodes.unidentified,
        )
        if level > 0:
            some = f"with at most {level - 1} timeouts or crashes in total"
            faults = some if level > 1 else "without timeouts and crashes"
            findings = findings.with_remark(f"All executions {faults} were checked.")
        if findings.unidentified:
            findings = findings.with_remark(f"Equal states were searched repeatedly, because {findings.unidentified}.")
        findings = findings.with_remark(self._reduction_remark())
        if stopped == INTERRUPTED or self.config.peek is not None or rules.is_symbolic or not self.is_first_level:
            return findings
        self.searches.clear()  # free memory for the long random execution
        self._ended = self._exact = None
        with suppress(MemoryError):  # the findings are worth more than this diagnosis
            findings = findings.with_remark(order_recording_attribute(rules.nodes))
            growing = growing_attribute(self.config.rules(rules.network, self.budget._replace(crashes=0)))
            findings = findings.with_remark(growing and f"The state space may be infinite: {growing}.")
        return findings

    def _shortest(self, search: AnySearch, failure: Failure) -> Counterexample:
        """Return the shortest counterexample that a bounded breadth-first search finds, with its rules.

        That search allows no more timers and crashes than ``failure`` uses.
        """
        exact = self._unmerged(search.rules)
        if not failure.steps:
            return exact, failure
        failure = shrink_counterexample(exact, failure, self.config.invariants)
        rules = exact.again(exact.network, Budget(*map(min, budget_of(failure.steps), exact.budget)))
        checker = self.searches[0].checker if exact is search.rules else StateChecker(exact, self.config.invariants)
        again = safety_search(rules, below=len(failure.steps), checker=checker)
        saved = states_saved(self.searches, search, self.limits.max_states)
        with self.limits.applied():
            self.limits.advance(again, SHORTER_MAX * (max(search.states, saved) + GLANCE_STATES))
        better = again.failure
        is_shorter = better is not None and len(better.steps) < len(failure.steps)
        return (rules, better) if better and is_shorter else (exact, failure)
