"""One run of a :class:`Specification` on a simulated cluster.

The run sends the requests of ``ask``, evaluates the invariants after every callback, and judges the end. A *runner*,
such as the fault search or the second opinion of the model checker, only chooses what happens meanwhile: the faults,
the delays and the pauses of clients. It names the assumptions that its choices respect, and any other field of the
specification is refused.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import fields
from itertools import permutations, product
from typing import Any, Final, Literal, NamedTuple

from gostore.check.planned_requests import PlannedRequest
from gostore.check.predicates import (
    EVENTUALLY_ALWAYS,
    Invariants,
    Predicate,
    argument_of,
    name_of,
    satisfies,
    subject_of,
    violated_invariant,
)
from gostore.check.specification import Specification
from gostore.core.errors import ConfigError, GoStoreError, Timeout
from gostore.protocol.activities import activities_of
from gostore.sim.link_history import LinkHistory
from gostore.sim.property_checks import ExecutionEnd, PropertyChecks
from gostore.sim.protocol_cluster import SimProtocolCluster

_OF_CLUSTER: Final = ("protocol", "nodes", "others", "byzantine", "channels")
_OF_RUN: Final = (
    "ask", "partition", "prune", "check", "consistency", "initial", "kinds", "always", "sometimes", "eventually",
    "eventually_always", "deadlock",
)  # fmt: skip
_OF_EXHAUSTIVE_SEARCH: Final = ("timers", "crashes", "symmetric", "fair_draws")
"""The fields that only bound or reduce a search. A violation in a run is real whatever they are."""

ViolationKind = Literal["exception", "always", "check", "eventually", "deadlock", "missing delivery"]


def unchecked_fields(spec: Specification, respected: Collection[str] = ()) -> dict[str, Any]:
    """Return the fields that ``spec`` sets, and that neither a run nor its runner respects, with their defaults."""
    known = {*_OF_CLUSTER, *_OF_RUN, *_OF_EXHAUSTIVE_SEARCH, *respected}
    plain = Specification()
    defaults = {field.name: getattr(plain, field.name) for field in fields(spec) if field.name not in known}
    return {name: default for name, default in defaults.items() if getattr(spec, name) != default}


def refuse_unchecked_fields(spec: Specification, runner: str, respected: Collection[str] = ()) -> None:
    """Raise :class:`ConfigError` for the first of the :func:`unchecked_fields`."""
    for name, default in unchecked_fields(spec, respected).items():
        raise ConfigError(
            f"{runner} cannot check a specification with {name}=; use gs.explore, or leave the field out with "
            f"spec.replace({name}={default!r})"
        )


class RunViolation(NamedTuple):
    """A violation at ``time_s``. ``name`` is that of the user's function or of the check."""

    kind: ViolationKind
    name: str
    text: str
    time_s: float


class GoalMiss(NamedTuple):
    """A time at which an awaited goal was false."""

    goal: Predicate
    time_s: float


class SpecifiedRun:
    """Watches the properties of ``spec`` on ``cluster``, which has not started yet.

    A runner derives from this class, and overrides the methods under "the runner's choices".
    """

    def __init__(self, spec: Specification, cluster: SimProtocolCluster) -> None:
        self.spec = spec
        self.cluster = cluster
        self.names: Sequence[str] = cluster.topology or tuple(cluster.nodes)
        self.checks = PropertyChecks(spec, cluster.nodes)
        self.violation: RunViolation | None = None
        self.error: Exception | None = None
        """An exception of the user's property, which has ended the run."""
        self.is_over = False
        self.reads_messages = bool(spec.message_functions)
        self._reads_nodes = spec.reads_nodes
        self._has_started = False
        self._awaited_goals: list[Predicate] = []
        self.open_goal: Predicate | None = None
        """An awaited goal that is false. One of ``eventually`` is no longer awaited once it has been true."""
        self.latest_miss: GoalMiss | None = None
        self._checked_effects = 0
        cluster.watch_invariants(Invariants([lambda nodes: self.check_state()], (), lambda skipped: None))

    # the runner's choices

    async def wait_to_send(self, request: PlannedRequest) -> bool:
        """Wait until the client sends ``request``. Return False if the client gives up instead."""
        raise NotImplementedError

    def is_transient(self) -> bool:
        """Return whether the present state lies within a step, where properties of the nodes do not apply."""
        return self.cluster.is_within_round

    def end(self) -> None:
        """End the run. No property is evaluated afterwards."""
        self.is_over = True

    # the scenario

    def cut_partition(self) -> None:
        """Cut the links between the sides of ``partition``. Unlike a fault, this is never healed."""
        mail = self.cluster.mail
        for senders, receivers in permutations(self.spec.sides, 2):
            mail.link_history = mail.link_history or LinkHistory(self.cluster.topology)
            mail.link_history.severed.update(product(senders, receivers))

    async def send_requests(self, requests: Sequence[PlannedRequest], timeout_s: float) -> None:
        """Send the requests of one client in order. The history records their outcomes."""
        for request in requests:
            if not await self.wait_to_send(request):
                return
            node = self.names[request.node]
            try:
                await self.cluster.ask(node, request.kind, *request.args, client=request.client, timeout_s=timeout_s)
            except Timeout:
                return  # As in a search, a client goes on only after a reply, or after the crash of its node.
            except GoStoreError:
                continue

    def is_quiescent(self) -> bool:
        """Return whether nothing is left to happen: no message is in flight, and no node has a timer or is saving."""
        drivers = self.cluster.drivers().items()
        is_active = any(any(activities_of(name, driver, timers=True)) for name, driver in drivers)
        return not is_active and not self.cluster.under_way()

    # the properties

    def check_state(self) -> None:
        """Evaluate the functions of the nodes in the present state."""
        cluster = self.cluster
        if cluster.failures:
            self.fail("exception", "", str(cluster.failures[-1]))
        if not self._reads_nodes:
            return
        nodes = cluster.running_instances()
        self._has_started |= len(nodes) >= len(cluster.nodes)
        if self.is_over or not self._has_started or self.is_transient():
            return
        messages = cluster.messages_in_flight() if self.reads_messages else None
        violation = ""
        is_pruned = False
        with self._evaluating():
            violation = self.checks.invariant(nodes, messages)
            if not violation:
                self.checks.observe(nodes, messages, ("sometimes",))
                self._check_goals()
                is_pruned = self.spec.prune is not None and self._is_true("prune", self.spec.prune)
        if violation:
            self.fail("always", violated_invariant(violation), str(violation))
        elif is_pruned:
            self.check_effects()
            self.end()

    def check_effects(self) -> None:
        """Apply ``check`` to the replies and deliveries, if there are new ones."""
        if self.is_over or self.spec.check is None:
            return
        effects = len(self.cluster.deliveries) + sum(operation.finished for operation in self.cluster.history)
        if effects != self._checked_effects:
            self._checked_effects = effects
            self.apply_check()

    def apply_check(self, ending: ExecutionEnd | None = None) -> None:
        """Apply ``check`` to the run so far. With ``ending``, no further delivery will happen."""
        result = None
        with self._evaluating():
            result = self.checks.find_violation(self.cluster, ending)
        if result is not None:
            self.fail("missing delivery" if ending else "check", self.spec.check_name, result.violation)

    def await_goals(self) -> None:
        """Begin to evaluate ``eventually`` and ``eventually_always``, because the faults and requests are over."""
        self._awaited_goals = list(self.spec.goals)
        self.check_state()

    def _check_goals(self) -> None:
        missed = [goal for goal in self._awaited_goals if not self._is_true(argument_of(goal), goal)]
        lasting = [goal for goal in self._awaited_goals if argument_of(goal) == EVENTUALLY_ALWAYS]
        self._awaited_goals = list(dict.fromkeys([*missed, *lasting]))
        self.open_goal = next(iter(missed), None)
        if self.open_goal is not None:
            self.latest_miss = GoalMiss(self.open_goal, self.cluster.sim.now)

    def fail_open_goal(self) -> None:
        """Report :attr:`open_goal`, if there is one, in a run in which nothing is left to happen."""
        if (goal := self.open_goal) is not None:
            text = f"{subject_of(argument_of(goal), goal)} is false, and nothing is left to happen"
            self.fail("eventually", name_of(goal), text)

    def fail_unanswered(self, kind: str) -> None:
        """Report a request of this ``kind`` that waits for ever, in a run without faults."""
        self.fail("deadlock", self.spec.check_name, f"the request {kind} is never answered")

    def fail(self, kind: ViolationKind, name: str, text: str) -> None:
        if not self.is_over:
            self.violation = RunViolation(kind, name, text, self.cluster.sim.now)
            self.end()

    def _is_true(self, argument: str, predicate: Predicate) -> bool:
        cluster = self.cluster
        messages = cluster.messages_in_flight() if self.reads_messages else None
        return satisfies(argument, predicate, cluster.running_instances(), cluster.nodes, messages)

    @contextmanager
    def _evaluating(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # The runner decides whether the property had to be defined in this state.
            self.error = error
            self.end()
