"""The parts of *focused tests*: random tests with a workload or a network of their own, and invariants for just that.

A search proves a lack of progress by a cycle, and finds none if a counter or a clock grows in every turn. The
invariants here turn such a fault into a finite counterexample, with the help of a promise that the class declares.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from random import Random
from string import ascii_lowercase
from typing import Any, Final

from gostore.check.observed_properties import observed
from gostore.check.predicates import describe_result
from gostore.check.run_records import Crash, Delivery
from gostore.check.run_view import ObservedRequest, RunView
from gostore.check.specification import Specification
from gostore.check.witnesses import Unmet
from gostore.common.errors import ConfigError
from gostore.common.user_arguments import read_signature
from gostore.problems.cost import evaluate_expression
from gostore.problems.problem import GOAL, SAFETY, Problem
from gostore.problems.scenarios import first_view, problem_is_solved, problem_is_solved_in_time
from gostore.problems.witnesses import first
from gostore.problems.workloads import Workload

QUERIES_PER_NODE: Final = 3

UNKNOWN_ENDING: Final = "_unknown"
"""The end of the kind of a request that no class serves."""

DELAY_SHARE: Final = 0.001
MARGIN_SHARE: Final = 0.05
"""The longest delay in a test of a deadline, and the tolerance for all delays together, as shares of the deadline."""

DEADLINE_NODES_MAX: Final = 6
"""The most nodes in a test of a deadline. A run with more of them would end before it."""


def with_invariants(spec: Specification, *invariants: Callable[..., object]) -> Specification:
    """Return ``spec`` with further invariants, which are functions of a view, in place of its goals."""
    return spec.without("eventually", "eventually_always").replace(
        always=[*spec.invariants, *map(observed, invariants)]
    )


def broken_promise(problem: Problem, parameter: str, flaw: str | None) -> str | None:
    """Return ``flaw`` with the declaration that makes it one, which a correct subclass may have to change."""
    return flaw and (
        f"{flaw}. The class or a base of it promises otherwise with {parameter}={getattr(problem, parameter)!r}; "
        f"if the behaviour is intended, give the class a gs.solves with another {parameter}, or none"
    )


def seconds_in(view: RunView, parameter: str, formula: object, *, may_be_zero: bool = False) -> float:
    """Return the value of a formula of ``n`` and the class's parameters. Raises :class:`ConfigError`."""
    numbers = {name: value for name, value in view.parameters.items() if isinstance(value, int | float)}
    try:
        seconds = evaluate_expression(str(formula).strip(), {**numbers, "n": len(view.names)}, Counter())
        if seconds < 0 or (seconds == 0 and not may_be_zero):
            raise ValueError("expected a positive number of seconds")
    except ValueError as error:
        raise ConfigError(f"gs.solves: {parameter} = {formula!r:.100}: {error}") from None
    return seconds


def knows_parameters(spec: Specification) -> bool:
    """Return whether the class names all parameters of its bases. If not, it may fix them at unknown values."""
    cls: Any = getattr(spec.protocol, "protocol", spec.protocol)
    own = read_signature(cls.__init__).parameters
    return own.keys() >= first_view(spec).parameters.keys()


def without_losses(spec: Specification) -> Specification:
    """Return ``spec`` without lost messages and without crashes."""
    channels = {"lossy": "reliable", "lossy-fifo": "fifo"}.get(spec.channels, spec.channels)
    return spec.replace(channels=channels, crashes=0)


def on_fast_network(spec: Specification, max_delay_s: float, silent: str | None = None) -> Specification:
    """Return ``spec`` with punctual timers, and without faults except that the node ``silent`` is cut off."""
    return without_losses(spec).replace(
        max_delay_s=min(max_delay_s, spec.max_delay_s or max_delay_s),
        clock_drift=0,
        byzantine=None,
        partition=None if silent is None else [[silent]],
    )


def cut_off_remark(silent: str) -> str:
    """Return the beginning of a violation in a test in which the node ``silent`` is cut off."""
    return f"{silent} is cut off from the start, and so counts as crashed; "


class Strict(Problem):
    """A problem whose tests can send requests that a class does not know."""

    refuses_unknown: bool = False
    """Whether a node refuses a request of an unknown kind at once, with ``request.fail``."""

    def focused_tests(self, rng: Random, spec: Specification) -> list[Specification]:
        ask = self._questions(rng, spec)
        tests = super().focused_tests(rng, spec)
        return [*tests, with_invariants(spec.replace(ask=ask), *self._reply_invariants())] if ask else tests

    def _questions(self, rng: Random, spec: Specification) -> Workload:
        """Return the workload for :meth:`_reply_invariants`."""
        if not self.refuses_unknown:
            return {}
        return {f"{node}/2": [rng.choice(ascii_lowercase) + UNKNOWN_ENDING for _ in range(2)] for node in spec.names}

    def _reply_invariants(self) -> list[Callable[..., object]]:
        return [self.unknown_requests_are_refused] if self.refuses_unknown else []

    def unknown_requests_are_refused(self, view: RunView) -> str | None:
        """The invariant for ``refuses_unknown``."""
        unknown = (request for request in view.requests if request.kind.endswith(UNKNOWN_ENDING))
        flaw = first(f"{one} was not refused" for one in unknown if not one.is_refused and not one.is_lost)
        return broken_promise(self, "refuses_unknown", flaw)


class Queried(Strict):
    """A problem whose nodes have an output that changes, for which a client may ask."""

    query: str | None = None
    """The kind of a request without arguments, to which a node replies at once with its present output."""

    def _questions(self, rng: Random, spec: Specification) -> Workload:
        queries: Workload = {node: [self.query] * QUERIES_PER_NODE for node in spec.names if self.query}
        return queries | super()._questions(rng, spec)

    def _reply_invariants(self) -> list[Callable[..., object]]:
        own = [self.queries_return_the_output] if self.query else []
        return [*super()._reply_invariants(), *own]

    def queries_return_the_output(self, view: RunView) -> str | None:
        """The invariant for ``query``."""
        for request, delivered in self._queries(view):
            if request.is_waiting:
                return broken_promise(self, "query", f"the request {request} has not got its reply at once")
            if not request.is_lost and (flaw := self._flaw_of_reply(view, request, delivered)):
                outcome = "was refused" if request.is_refused else f"returned {request.result!r:.100}"
                return broken_promise(self, "query", f"{request} {outcome}, but {flaw}")
        return None

    def _queries(self, view: RunView) -> Iterator[tuple[ObservedRequest, Any]]:
        """Yield each query with the latest delivery of its node's incarnation before it, or with None."""
        for events in view.events.values():
            delivered = None
            for event in events:
                if isinstance(event, Delivery):
                    delivered = event.value
                elif isinstance(event, Crash):
                    delivered = None
                elif event.kind == self.query:
                    yield event, delivered

    def _flaw_of_reply(self, view: RunView, request: ObservedRequest, delivered: Any) -> str | None:
        """Describe why a reply or a refusal is wrong. By default, a reply lists the nodes of the latest delivery."""
        expected = sorted(map(view.name_of, delivered or ()), key=str)
        is_collection = isinstance(request.result, set | frozenset | list | tuple)
        if is_collection and sorted(map(view.name_of, request.result), key=str) == expected:
            return None
        return f"by its deliveries, the node has {expected}"


class Settling(Problem):
    """A problem whose goals a class may promise to reach by a deadline."""

    settles_within_s: str | None = None
    """The time after the start from which the goals hold, if messages take almost no time, and at most one node is
    down from the start. It is a formula of ``n`` and the parameters of the class. The nodes must keep the attribute
    ``me``, whose clock the tests read."""
    delays_below_s: str | None = None
    """The bound on delays that ``settles_within_s`` needs, as such a formula. If it is 0, no deadline is promised."""

    def focused_tests(self, rng: Random, spec: Specification) -> list[Specification]:
        tests = super().focused_tests(rng, spec)
        if self.settles_within_s is None or len(spec.names) > DEADLINE_NODES_MAX or not knows_parameters(spec):
            return tests
        return [*tests, *self._deadline_tests(rng, spec)] if self._delay_bound_s(spec) > 0 else tests

    def _delay_bound_s(self, spec: Specification) -> float:
        if self.delays_below_s is None:
            return math.inf
        return seconds_in(first_view(spec), "delays_below_s", self.delays_below_s, may_be_zero=True)

    def _deadline_tests(self, rng: Random, spec: Specification) -> list[Specification]:
        silent = [rng.choice(spec.names)] if spec.crash_budget else []
        return [self._with_deadline(spec, node) for node in (None, *silent)]

    def _timely_flaw(self, view: RunView) -> str | None:
        """Describe a violation of what else the problem requires on a fast network, or return None."""
        return None

    def _with_deadline(self, spec: Specification, silent: str | None, *, only_at_rest: bool = False) -> Specification:
        """Return a test in which the node ``silent`` is cut off. The others cannot tell that from its crash.

        With ``only_at_rest``, the goals may be false while a message is in flight.
        """
        deadline_s = seconds_in(first_view(spec), "settles_within_s", self.settles_within_s)
        invariants = [*self.properties(SAFETY), self._timely_flaw]
        goals = self.properties(GOAL)
        remark = "" if silent is None else cut_off_remark(silent)

        def violation_in(view: RunView, *, is_excused: bool) -> str | None:
            view = view.without(silent)
            if flaw := first(filter(None, (describe_result(one, one(view)) for one in invariants))):
                return f"{remark}{flaw}"
            if is_excused or (result := problem_is_solved_in_time(deadline_s * (1 + MARGIN_SHARE), *goals, view)):
                return None
            return broken_promise(self, "settles_within_s", f"{remark}{result}")

        def settles_in_time(view: RunView) -> str | None:
            return violation_in(view, is_excused=False)

        def settles_at_rest(view: RunView, in_flight: Sequence[object]) -> str | None:
            return violation_in(view, is_excused=bool(in_flight))

        def has_settled(view: RunView) -> bool | Unmet:
            """The goal that keeps a run going until the deadline, if it has not settled before."""
            return problem_is_solved(False, *goals, view.without(silent))

        max_delay_s = min(DELAY_SHARE * deadline_s, self._delay_bound_s(spec) / 2)
        test = on_fast_network(spec.without("eventually_always"), max_delay_s, silent)
        invariant = observed(settles_at_rest if only_at_rest else settles_in_time)
        return test.replace(ask=None, always=invariant, eventually=observed(has_settled))
