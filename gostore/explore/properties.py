"""Checks each kind of property of a specification with a search of its own, and merges the results.

Safety comes first, because its violations are the most specific. ``sometimes`` is the search for a violation of the
invariant "the predicate is false". ``eventually`` is checked by :mod:`gostore.explore.liveness`.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from gostore.check.initial_value import FROM_HISTORY
from gostore.check.predicates import Predicate, name_of, satisfies, subject_of
from gostore.check.specification import Specification
from gostore.core.plural import plural
from gostore.core.verdict import CheckCoverage
from gostore.explore.limits import SearchLimits
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.liveness.stop_states import LivenessSearch
from gostore.explore.model.global_state import Budget
from gostore.explore.model.network import Network
from gostore.explore.model.observations import Observations
from gostore.explore.report import INTERRUPTED, SearchReport
from gostore.explore.result import Exploration
from gostore.explore.search_config import Setup
from gostore.explore.token_properties import TokenProperties
from gostore.explore.vacuity import NO_EXCEPTION
from gostore.explore.witness import Witness

TIME_SHARE: Final = 2 / 3
"""The share of the remaining time that a search may use while other properties wait for theirs."""

SafetySearch = Callable[[Setup, float], Exploration]
"""Searches exhaustively for a violation of the check and the invariant of a configuration, until a deadline."""


def check_properties(config: Setup, search: SafetySearch, end_s: float, worlds_max: int) -> Exploration:
    """Check all properties of ``config`` exhaustively. The searches share the time until ``end_s``."""
    spec = config.spec
    parts: list[Callable[[float], Exploration]] = []
    of_nodes = [function for function in spec.invariants if function not in spec.message_invariants]
    if spec.check is not None or of_nodes or not spec.has_property:
        safety = replace(config, spec=spec.replace(always=of_nodes)) if spec.message_invariants else config
        parts.append(lambda end_s: _as_violation_of(config, search(safety, end_s)))
    if spec.message_invariants:  # their search has steps that lose messages, after which a request may wait for ever
        in_flight = _without_check(config, always=spec.message_invariants)
        parts.append(lambda end_s: _as_violation_of(config, search(in_flight, end_s)))
    if spec.sometimes is not None:
        parts.append(lambda end_s: _check_reachability(config, search, end_s))
    if spec.eventually is not None:
        parts.append(lambda end_s: _check_liveness(config, end_s, worlds_max))
    results: list[Exploration] = []
    for part in parts:
        now_s = time.monotonic()
        results.append(part(end_s if part is parts[-1] else now_s + (end_s - now_s) * TIME_SHARE))
        if results[-1].found is not None or results[-1].stopped == INTERRUPTED:
            break
    return _merged(results, spec)


def _merged(results: Sequence[Exploration], spec: Specification) -> Exploration:
    """Merge the results for several properties. Only the last can be a violation, which then is the result."""
    if len(results) == 1:
        results[0].spec = spec
        return results[0]
    is_violated = results[-1].found is not None
    merged = results[-1 if is_violated else 0]
    merged.spec, merged.worlds = spec, sum(result.worlds for result in results)
    merged.distinct_states = max(result.distinct_states for result in results)
    merged.witness = next((result.witness for result in results if result.witness is not None), None)
    records = [merged.checked, *(result.checked for result in results)]
    bounds = {name: value for record in reversed(records) for name, value in record.bounds.items()}
    if any(record.bounds.get("duplicates") == 1 for record in records):  # the verdict has the narrower bound
        bounds["duplicates"] = 1
    seen = {name: value for record in reversed(records) for name, value in record.seen.items()}
    properties = tuple(dict.fromkeys(name for record in records for name in record.properties))
    merged.checked = CheckCoverage(properties, bounds, seen | {"states": merged.worlds})
    if not is_violated:
        searches = [result for result in results if result.witness is None]
        merged.complete = all(result.complete for result in searches)
        merged.sentence = " ".join(result.sentence for result in results)
        merged.reason = "; ".join(dict.fromkeys(result.reason for result in results if result.reason))
        merged.vacuous = "; ".join(result.vacuous for result in results if result.vacuous)
        gaps = [result.stopped for result in results if result.reason]
        merged.stopped = gaps[-1] if gaps and (all(gaps) or gaps[-1] == INTERRUPTED) else ""
    return merged


class WatchedPredicate:
    """A user's predicate that notes whether it has ever returned anything but None, as an invariant rarely does."""

    def __init__(self, argument: str, predicate: Predicate) -> None:
        self.__name__, self.subject = name_of(predicate), subject_of(argument, predicate)
        self._predicate, self._is_always_none = predicate, True

    def __call__(self, nodes: Mapping[str, Any]) -> object:
        result = self._predicate(nodes)
        self._is_always_none &= result is None
        return result

    def hint(self, config: Setup) -> str:
        """Return a sentence, after a space, about a likely mistake that keeps the predicate false; or ""."""
        if config.peek is not None and not config.observed.peek_answered:
            return f" No node ever answered peek={config.peek!r} with a value."
        if self._is_always_none:
            return " It only ever returned None: unlike an invariant, it must return True if its condition holds."
        return ""


def negation_of(config: Setup, predicate: Predicate) -> Setup:
    """Return the configuration whose only property is the invariant that ``predicate`` is false."""

    def is_false(nodes: Mapping[str, Any]) -> str | None:
        return "it is true" if satisfies("sometimes", predicate, nodes, config.names) else None

    is_false.__name__ = name_of(predicate)
    return _without_check(config, always=is_false)


def _without_check(config: Setup, **fields: Any) -> Setup:
    """Return ``config`` without the monitor of its check, whose states would multiply those of another search."""
    spec = config.spec.replace(check=None, consistency=None, initial=FROM_HISTORY, kinds=None, **fields)
    return replace(config, check=None, spec=spec, observed=Observations())


def witness_of(config: Setup, refutation: Exploration) -> Witness:
    """Convert a violation of the invariant of :func:`negation_of` into the witness for ``config``."""
    token, spec = refutation.counterexample, config.spec
    assert token is not None
    assert spec.sometimes is not None
    check = config.check if isinstance(config.check, str) else None
    token = replace(token, what="", kind="sometimes", check=check, properties=TokenProperties.of(spec))
    when = f"after {plural(len(token.steps), 'step')}" if token.steps else "in the initial state"
    sentence = f"Reached: {subject_of('sometimes', spec.sometimes)} is true {when}."
    return Witness(sentence, refutation.steps, token, config, refutation.continued)


def _check_reachability(config: Setup, search: SafetySearch, end_s: float) -> Exploration:
    assert config.spec.sometimes is not None
    predicate = WatchedPredicate("sometimes", config.spec.sometimes)
    negation = negation_of(config, predicate)
    result = search(negation, end_s)
    result._setup = config
    if (token := result.counterexample) is not None and token.kind != "always":
        return _as_violation_of(config, result)
    checked = replace(result.checked, properties=(predicate.__name__,))
    if token is not None:
        witness = witness_of(config, result)
        return Exploration(
            None, (), result.worlds, False, witness.sentence, checked=checked, witness=witness, _setup=config,
            distinct_states=result.distinct_states,
            _budget=Budget(config.spec.timer_budget, config.spec.crashes),
        )  # fmt: skip
    unreached = f"{predicate.subject} is true in no state"
    result.checked, result.never = checked, ""
    if not result.complete:
        result.vacuous = f"{unreached} that was searched"
        result.reason, result.sentence = (
            f"{result.stopped}; {result.vacuous}",
            f"So far, {unreached}. {result.sentence}",
        )
    elif doubt := _failed_peek(negation) or result._doubt:
        result.vacuous = result.reason = f"{unreached}, but {doubt}"
        result.sentence = f"Inconclusive: {result.reason}. Searched: {result._scope}."
    else:
        result.found, result.reason, result.vacuous = f"{unreached} within the bounds", "", ""
        result.sentence = f"{result.found}: {result._scope}.{predicate.hint(negation)}"
    return result


def _failed_peek(config: Setup) -> str:
    error = config.observed.peek_error
    return f"peek={config.peek!r} raises an exception ({error})" if error else ""


def _as_violation_of(config: Setup, result: Exploration) -> Exploration:
    """Make a counterexample of a derived configuration one of ``config``, so that its token has all properties."""
    stored: dict[str, Any] = {"properties": TokenProperties.of(config.spec)}
    stored["check"] = config.check if isinstance(config.check, str) else None
    result._token = result._token and replace(result._token, **stored)
    result._later = result._later and replace(result._later, **stored)
    result._setup = config
    return result


def _check_liveness(config: Setup, end_s: float, worlds_max: int) -> Exploration:
    assert config.spec.eventually is not None
    predicate = WatchedPredicate("eventually", config.spec.eventually)
    derived = _without_check(config, always=None)
    result = derived.settled(lambda: _search_liveness(derived, predicate, SearchLimits(end_s, worlds_max)))
    return _as_violation_of(config, result)


def _search_liveness(config: Setup, predicate: WatchedPredicate, limits: SearchLimits) -> Exploration:
    budget, searches = Budget(config.spec.timer_budget, config.spec.crashes), list[LivenessSearch]()
    found = None
    with limits.applied():
        rules = config.rules(Network.of(config.channels), budget)
        searches.append(LivenessSearch(FairModel(rules, predicate), predicate.subject, limits))
        found = searches[-1].run()
    report = SearchReport(config, budget, [one for search in searches for one in search.searches], limits.worlds)
    peek_error = _failed_peek(config)
    if found is not None and not (peek_error and found[1].kind == "eventually"):
        result = report.violation(*found)
        result.sentence += f".{hint}" if found[1].kind == "eventually" and (hint := predicate.hint(config)) else ""
        return result
    undecided = peek_error or next((search.undecided for search in searches if search.undecided), "")
    undecided = undecided or ("" if limits.stopped else config.observed.approximations.text())
    if not undecided and not limits.stopped and not any(search.is_tested for search in searches):
        undecided = (
            "it is true in every state within the bounds, so nothing was tested; allow more timers, or use always="
        )
    if not undecided and limits.stopped and not (searches and searches[0].has_passed_start):
        undecided = f"not even the executions without faults were finished when {limits.stopped}"
    networks = {search.covered for search in searches}
    network = "once" if "once" in networks else next(iter(networks), "")
    return report.liveness(predicate.subject, (predicate.__name__, NO_EXCEPTION), network, undecided, limits.stopped)
