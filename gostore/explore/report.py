"""Builds the result of a search: its outcome, what it has covered, and the sentence that reports both."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from gostore.check.api import check as judged_history
from gostore.check.predicates import name_of, subject_of, violated_invariant
from gostore.core.errors import PolicyError
from gostore.core.plural import plural
from gostore.core.verdict import VIOLATED, CheckCoverage
from gostore.explore.counterexample_token import Token
from gostore.explore.diagnosis.step_text import describe_first_draws, describe_steps
from gostore.explore.diagnosis.trace_events import JournalContinuation
from gostore.explore.inherited_history import history_after
from gostore.explore.model.global_state import Budget, Rules
from gostore.explore.model.monitors import DeliveryMonitor, RequestMonitor
from gostore.explore.result import Exploration
from gostore.explore.search.reference import ReferenceSearch
from gostore.explore.search.state_checker import SymmetryReduction
from gostore.explore.search.subsumption_search import Failure, Search
from gostore.explore.search.unbounded_state import growing_attribute
from gostore.explore.search_config import Setup
from gostore.explore.vacuity import NO_EXCEPTION, SearchCoverage
from gostore.explore.witness import Witness
from gostore.usercode.runtime.resource_limits import lift

DOUBLES: Final = 1
"""The number of duplicates allowed in the ``once`` network. The ``growing`` network allows any number."""

INTERRUPTED: Final = "it was interrupted"

RANDOM_ADVICE: Final = 'To look for deeper bugs, try mode="random"; to finish, lower the bounds or steer the search.'

_NETWORKS: Final = {
    "growing": "messages may get lost and arrive any number of times",
    "once": f"messages may get lost, and {DOUBLES} may arrive twice",
    "reliable": "messages arrive exactly once, in any order",
    "fifo": "messages arrive in order",
}

_DUPLICATES: Final = {"growing": "unlimited", "once": DOUBLES, "reliable": 0, "fifo": 0}

AnySearch = Search | ReferenceSearch


@dataclass(frozen=True, slots=True)
class SearchReport:
    """Builds the result of one call of :func:`gostore.explore` from the searches that it has run.

    ``worlds`` is the total number of global states that they visited. ``distinct_states`` is as in
    :class:`Exploration`, and ``symmetry`` describes the symmetry reduction, if they used one. In the random mode,
    ``random_rules`` and ``seed`` take the place of ``searches``.
    """

    config: Setup
    budget: Budget
    searches: list[AnySearch]
    worlds: int
    distinct_states: int = 0
    symmetry: SymmetryReduction | None = None
    random_rules: Sequence[Rules] = ()
    seed: int | str | None = None

    def complete(self, rules: Rules, *, repeats: bool) -> Exploration:
        """Build the result of a search that has visited every state without finding a violation.

        ``repeats`` is true if duplicated messages may affect the protocol.
        """
        coverage = SearchCoverage(self.config, rules)
        vacuous, never = coverage.vacuity(), coverage.unanswered()
        reason = vacuous or coverage.gap(crashes=self.budget.crashes > 0) or rules.nodes.approximations.text()
        covered = rules.network if repeats else "growing"
        verdict = f"Inconclusive: {reason}. Searched" if reason else "No order of messages breaks it"
        sentence = f"{verdict}: {self._limits()}; {_NETWORKS[covered]}. {self._size()}, complete."
        warning = never or ("" if reason else coverage.agreement_scope()) or coverage.ignored_messages()
        if warning not in reason:
            sentence += f" But {warning}."
        checked = self._checked(coverage.properties(), {"duplicates": _DUPLICATES[covered]})
        # A larger timer budget might allow a reply.
        never = "" if self._timed() else never
        result = Exploration(None, (), self.worlds, True, sentence, never=never, checked=checked)
        result.reason, result.vacuous = reason, vacuous
        result._scope = f"{self._limits()}; {_NETWORKS[covered]}. {self._size()}, complete"
        result._doubt = coverage.pruned_start() or rules.nodes.approximations.text()
        return self._without_violation(result)

    def liveness(
        self, subject: str, properties: tuple[str, ...], network: str, undecided: str, stopped: str
    ) -> Exploration:
        """Build the result of a search that has found no violation of ``eventually``, which is called ``subject``.

        It holds in the states of the ``network`` model, unless the search is ``undecided`` or was ``stopped``.
        """
        if undecided:
            reason = f"it is open whether {subject} becomes true: {undecided}"
            sentence = f"Inconclusive: {reason}. Searched: {self._limits()}; {self.worlds:,} worlds."
        elif reason := stopped:
            sentence = f"No execution found in which {subject} stays false in {self.worlds:,} worlds, but {stopped}"
            sentence += f": {self._limits()}." + ("" if stopped == INTERRUPTED else f" {RANDOM_ADVICE}")
        else:
            sentence = (
                f"Once faults stop, {subject} becomes true in every fair execution: {self._limits()}; until then, "
                f"{_NETWORKS[network]}. {self.worlds:,} worlds, complete."
            )
        level = max((search.level for search in self.searches), default=0)
        checked = (
            self._checked(properties, {}, complete_fault_levels=level)
            if reason
            else self._checked(properties, {"duplicates": _DUPLICATES[network]})
        )
        result = Exploration(None, (), self.worlds, not reason, sentence, checked=checked, reason=reason)
        result.stopped = stopped if stopped == INTERRUPTED or not undecided else ""
        return self._without_violation(result)

    def sampled(self, executions: int, stopped: str, witness: Witness | None, undecided: str) -> Exploration:
        """Build the result of the random mode, whose ``executions`` had no violation until it was ``stopped``.

        ``undecided`` says why ``eventually`` was left open in some state, or is "".
        """
        spec, reason = self.config.spec, "random executions cannot show that a property holds"
        coverage = SearchCoverage(self.config, self.random_rules[0]) if self.random_rules else None
        vacuous = coverage.vacuity() if coverage and stopped else ""
        if spec.sometimes is not None and witness is None:
            vacuous = vacuous or f"{subject_of('sometimes', spec.sometimes)} is true in no state"
        sentence = f"Nothing found in {plural(executions, 'random execution')} with the seed {self.seed!r}"
        sentence += f", {self.worlds:,} steps in all: {self._limits()}. That is inconclusive: {reason}."
        sentence += f" In these executions, {vacuous}." if vacuous else ""
        if spec.eventually is not None and undecided:
            sentence += f" It is open whether {subject_of('eventually', spec.eventually)} becomes true: {undecided}."
        sentence += f" {witness.sentence}" if witness is not None else ""
        predicates = tuple(name_of(one) for one in (spec.sometimes, spec.eventually) if one is not None)
        properties = (*predicates, *(coverage.properties() if coverage else ()))
        checked = self._checked(properties, {}, executions=executions, complete_fault_levels=0)
        result = Exploration(None, (), self.worlds, False, sentence, checked=checked, stopped=stopped, vacuous=vacuous)
        result.reason = f"{reason}; {vacuous}" if vacuous else reason
        return self._without_violation(result)

    def unfinished(self, stopped: str) -> Exploration:
        """Build the result of a search that was cut off for the reason ``stopped``."""
        lift()  # it may have stopped for lack of memory
        result = self._cut_off(stopped)
        if stopped != INTERRUPTED and self.config.peek is None:
            network, answers = self.searches[0].rules.network, self.searches[0].rules.nodes.answers.kind
            self.searches.clear()  # free memory for the long random execution
            growing = growing_attribute(self.config.rules(network, self.budget._replace(crashes=0), answers))
            result.sentence += f" It may never end: {growing}." if growing else ""
        result.sentence += "" if stopped == INTERRUPTED else f" {RANDOM_ADVICE}"
        return self._without_violation(result)

    def _cut_off(self, stopped: str) -> Exploration:
        coverage = SearchCoverage(self.config, self.searches[0].rules)
        vacuous, level = coverage.vacuity(), max(search.level for search in self.searches)
        sentence = f"Nothing found in {self.worlds:,} worlds, but {stopped}: {self._limits()}."
        if level > 0:
            sentence += f" All orders with up to {level - 1} timers and crashes were tried."
        if vacuous:
            sentence += f" In these worlds, {vacuous}."
        checked = self._checked(coverage.properties(), {}, complete_fault_levels=level)
        result = Exploration(None, (), self.worlds, False, sentence, checked=checked, stopped=stopped, vacuous=vacuous)
        result.reason = f"{stopped}; {vacuous}" if vacuous else stopped
        result.unidentified = self.searches[0].rules.nodes.unidentified
        if result.unidentified:
            result.sentence += f" Equal states were searched repeatedly, because {result.unidentified}."
        return result

    def _without_violation(self, result: Exploration) -> Exploration:
        """Attach the search's configuration to a result without a violation, and return that result."""
        result.spec, result.distinct_states = self.config.spec, self.distinct_states
        result.sentence += f" {self.symmetry}" if self.symmetry else ""
        if self.config.start is None:
            doubles = DOUBLES if self.config.channels == "lossy" else 0
            result._setup = self.config
            result._budget = self.budget._replace(doubles=doubles)
        return result

    def _size(self) -> str:
        states = self.distinct_states
        return f"{states:,} distinct state{'s' * (states != 1)} in {self.worlds:,} worlds"

    def _limits(self) -> str:
        config, (timers, crashes, _) = self.config, self.budget
        timed = self._timed()
        counts = [(len(config.names), "node"), (sum(map(len, config.asks)), "request"), (timers * timed, "timer"),
                  (crashes, "power cut")]  # fmt: skip
        limits = {word: plural(count, word) for count, word in counts if count}
        spec = config.spec
        if "timer" in limits and (by_node := spec.timers_by_node) is not None:
            limits["timer"] += f" ({', '.join(f'{most} at {name}' for name, most in by_node.items() if most)})"
        if spec.sides:
            limits["partition"] = f"the partition {' | '.join(map(' '.join, spec.sides))}"
        if spec.prune is not None:
            limits["prune"] = f"no step after {subject_of('prune', spec.prune)} is true"
        return ", ".join(limits.values())

    def _timed(self) -> bool:
        """Return whether the protocol has set a timer in any state seen so far."""
        every = [*(search.rules for search in self.searches), *self.random_rules]
        return any(state.timers for rules in every for state in rules.nodes.states)

    def _checked(self, properties: tuple[str, ...], bounds: Mapping[str, Any], **seen: int) -> CheckCoverage:
        """Return the record of a search's coverage: the evaluated ``properties``, its bounds and its counts.

        ``bounds`` and ``seen`` add entries to the standard bounds (nodes, requests, faults) and counts (states,
        requests).
        """
        config = self.config
        scenario = {"nodes": len(config.names), "requests": sum(map(len, config.asks)), "channels": config.channels}
        spec = config.spec
        faults: dict[str, Any] = {"timers": spec.timers_by_node or self.budget.timers, "crashes": self.budget.crashes}
        if spec.sides:
            faults["partition"] = [list(side) for side in spec.sides]
        if spec.prune is not None:
            faults["prune"] = name_of(spec.prune)
        if self.seed is not None:
            faults |= {"mode": "random", "seed": self.seed}
        counts = {"states": self.worlds, "completed_requests": len(config.observed.completed)}
        if self.symmetry is not None:
            scenario["symmetric"] = [list(group) for group in self.symmetry.groups]
            counts["states_with_sampled_symmetry"] = self.symmetry.sampled
        return CheckCoverage(properties, {**scenario, **faults, **bounds}, counts | seen)

    def violation(self, rules: Rules, failure: Failure) -> Exploration:
        """Build the result that reports a counterexample.

        Raises :class:`PolicyError`, as a simulation does, if the protocol class fails while it starts.
        """
        if failure.kind == "failed" and not failure.steps:
            raise PolicyError(failure.what)
        config, spec, violation = self.config, self.config.spec, failure.what
        result = Exploration(violation, tuple(describe_steps(rules, failure.steps)), self.worlds, False, violation)
        violated = {"always": violated_invariant(failure.what), "failed": NO_EXCEPTION}.get(
            failure.kind, spec.check_name
        )
        if failure.kind == "eventually" and spec.eventually is not None:
            violated = name_of(spec.eventually)
        properties = dict.fromkeys((violated, *SearchCoverage(config, rules).properties()))
        result.spec, result.checked = spec, self._checked(tuple(properties), {})
        result._setup, result.distinct_states = config, self.distinct_states
        token = Token.of(config, rules, failure.steps, failure.what, failure.kind)
        if config.start is None:
            result._token = token
            # The check of a complete history gives the best description.
            if failure.kind == "check" or (
                failure.kind == "waits" and isinstance(rules.clients.judge, DeliveryMonitor)
            ):
                result.found = result.sentence = result.replay().violation or violation
        else:
            result._later = token
            result.continued = JournalContinuation(config.start, rules, failure, config.invariants, config.peek)
            if failure.kind == "check" and isinstance(rules.clients.judge, RequestMonitor):
                history = history_after(config.start, rules, failure.steps)
                judged = judged_history(history, config.check, **spec.check_options)
                result.found = result.sentence = judged.violation if judged.outcome == VIOLATED else violation
        if first_draws := describe_first_draws(rules, failure.steps):
            result.sentence += f". {first_draws}"
        return result
