"""Watches the properties of a :class:`Specification` during one run on a simulated cluster, and records the violation.

Every *runner* derives from :class:`WatchedRun`: the fault search, the second opinion of the model checker, the replays
and the random runs of the labs. A runner only chooses what happens. It names the assumptions that its choices respect,
and any other field of the specification is refused. :mod:`gostore.sim.protocol.specified_run` adds the clients of
``ask``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import fields
from typing import Any, ClassVar, Final, Literal, NamedTuple

from gostore.check.inconclusive_reasons import node_code_of
from gostore.check.messages_in_flight import MessageInFlight
from gostore.check.predicates import Invariants, violated_invariant
from gostore.check.property_names import (
    DEADLOCK_FREEDOM,
    NO_EXCEPTIONS,
    describe_check,
    describe_properties,
    describe_property,
)
from gostore.check.run_records import recorded
from gostore.check.specification import Specification
from gostore.common.errors import ConfigError
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.property_checks import ExecutionEnd, PropertyChecks

_OF_CLUSTER: Final = ("protocol", "nodes", "others", "byzantine", "channels")
_OF_RUN: Final = (
    "ask", "partition", "prune", "check", "consistency", "initial", "kinds", "always", "sometimes", "eventually",
    "eventually_always", "deadlock",
)  # fmt: skip
_OF_EXHAUSTIVE_SEARCH: Final = ("timers", "crashes", "symmetric", "fair_draws")
"""The fields that only bound or reduce a search. A violation in a run is real whatever they are."""

CLOCK_FIELDS: Final = ("clock_drift", "clock_resolution_s", "clock_ticks")
"""The assumptions about the nodes' clocks."""

REPLAYED_FIELDS: Final = (*CLOCK_FIELDS, "max_delay_s", "restarts", "retries", "peek")
"""The fields that a replay respects. Its clocks, delays, crashes and retries are given, so it chooses none."""

ViolationKind = Literal["exception", "always", "check", "eventually", "deadlock", "missing delivery"]


def unchecked_fields(spec: Specification, respected: Collection[str] = ()) -> dict[str, Any]:
    """Return the fields that ``spec`` sets, and that neither a run nor its runner respects, with their defaults."""
    known = {*_OF_CLUSTER, *_OF_RUN, *_OF_EXHAUSTIVE_SEARCH, *respected}
    plain = Specification()
    unknown = [field for field in fields(spec) if field.name not in known]
    defaults = {field.name: getattr(plain, field.name, field.default) for field in unknown}
    return {name: default for name, default in defaults.items() if getattr(spec, name) != default}


def refuse_unchecked_fields(spec: Specification, runner: str, respected: Collection[str] = ()) -> None:
    """Raise :class:`ConfigError` for the first of the :func:`unchecked_fields`."""
    for name, default in unchecked_fields(spec, respected).items():
        raise ConfigError(
            f"{runner} cannot check a specification with {name}=; use gs.explore, or leave the field out with "
            f"spec.replace({name}={default!r})"
        )


class RunViolation(NamedTuple):
    """A violation at ``time_s``. ``name`` is that of the user's function or of the check.

    ``about`` has the operations, deliveries and events that together show the violation, if they are known.
    """

    kind: ViolationKind
    name: str
    text: str
    time_s: float
    about: tuple[Any, ...] = ()


class WatchedRun:
    """Evaluates the properties of ``spec`` on ``cluster``, until the first of them is violated.

    ``names`` are the nodes that a property may look up, by default the present members of the cluster. Raises
    :class:`ConfigError` if ``spec`` has a field that this runner does not respect.
    """

    runner: ClassVar[str] = "a simulation"
    """The name of the runner in an error."""
    respected_fields: ClassVar[tuple[str, ...]] = ()
    watches_globals: ClassVar[bool] = True
    """False for a run of a search, which itself watches the variables that its properties read."""
    observed_predicates: ClassVar[tuple[str, ...]] = ("sometimes",)
    """The fields whose predicates are evaluated in every state."""

    def __init__(self, spec: Specification, cluster: SimProtocolCluster, names: Collection[str] | None = None) -> None:
        refuse_unchecked_fields(spec, self.runner, self.respected_fields)
        self.spec = spec
        self.cluster = cluster
        self.checks = PropertyChecks(spec, cluster.nodes if names is None else names)
        self.checks.node_code = node_code_of(cluster)
        if self.watches_globals:
            self.checks.variables = cluster.copy_watch.watch(spec.judges)
        self.violation: RunViolation | None = None
        self.error: Exception | None = None
        """An exception of the user's property, which has ended the run."""
        self.is_over = False
        self.reads_messages = bool(spec.message_functions)
        self._reads_nodes = spec.reads_nodes
        self._reads_records = spec.reads_records
        self._has_started = False
        self._checked_effects = 0

    # what a runner may override

    def is_transient(self) -> bool:
        """Return whether the present state lies within a step, where properties of the nodes do not apply."""
        return self.cluster.is_within_round

    def visible_nodes(self) -> Mapping[str, Any] | None:
        """Return the argument of the invariants and predicates in the present state, or None if they do not apply."""
        nodes = self._with_records(self.cluster.running_instances())
        self._has_started |= len(nodes) >= len(self.cluster.nodes)
        if not self._has_started or self.is_transient():
            return None
        return nodes

    def future_nodes(self) -> Collection[str]:
        """Return the nodes that are known to join later. An invariant that looks up one of them does not apply yet."""
        return ()

    def evidence_of(self, nodes: Mapping[str, Any]) -> tuple[Any, ...]:
        """Return the operations and events that show why ``nodes`` violate an invariant."""
        return ()

    def end(self) -> None:
        """End the run. No property is evaluated afterwards."""
        self.is_over = True

    # the properties

    def watch_callbacks(self) -> None:
        """Call :meth:`check_state` after every callback of a node. A replay calls it after each step instead."""
        self.cluster.watch_invariants(Invariants([lambda nodes: self.check_state()], (), lambda skipped: None))

    def check_state(self) -> None:
        """Look for a failed node, and evaluate the functions of the nodes in the present state."""
        self.check_failures()
        self.check_nodes()

    def check_failures(self) -> None:
        """Report the latest exception of a node, if there is one."""
        if failures := self.cluster.failures:
            self.fail("exception", "", str(failures[-1]), (failures[-1].event,))

    def check_nodes(self) -> None:
        """Evaluate the invariants and then the predicates in the present state."""
        if self.checks.variables:
            self.checks.variables.look_at(self.cluster.running_instances().values())
        if self.is_over or not self._reads_nodes:
            return
        nodes = None
        with self._evaluating():
            nodes = self.visible_nodes()
        if nodes is not None:
            self.check_invariants(nodes)
            self.check_predicates(nodes)

    def check_invariants(self, nodes: Mapping[str, Any]) -> None:
        """Evaluate ``always`` on the nodes' objects, or on their replies to ``peek``."""
        if self.is_over or self.spec.always is None:
            return
        violation = ""
        with self._evaluating():
            violation = self.checks.invariant(self._with_records(nodes), self.visible_messages(), self.future_nodes())
        if violation:
            evidence = self.evidence_of(self._with_records(nodes))
            self.fail("always", violated_invariant(violation), str(violation), evidence)

    def check_predicates(self, nodes: Mapping[str, Any]) -> None:
        """Evaluate the :attr:`observed_predicates` on the nodes' objects, or on their replies to ``peek``."""
        if self.is_over or not self.spec.predicates:
            return
        with self._evaluating():
            self.checks.observe(self._with_records(nodes), self.visible_messages(), self.observed_predicates)

    def _with_records(self, nodes: Mapping[str, Any]) -> Mapping[str, Any]:
        return recorded(nodes, self.cluster.nodes) if self._reads_records else nodes

    def visible_messages(self) -> list[MessageInFlight] | None:
        """Return the messages in flight, or None if no function reads them."""
        return self.cluster.messages_in_flight() if self.reads_messages else None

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
            kind: ViolationKind = "missing delivery" if ending else "check"
            self.fail(kind, self.spec.check_name, result.violation, result.about)

    @contextmanager
    def _evaluating(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # The runner decides whether the property had to be defined in this state.
            self.error = error
            self.end()

    # the result

    def fail(self, kind: ViolationKind, name: str, text: str, about: tuple[Any, ...] = ()) -> None:
        """Record a violation and end the run, unless it is over already."""
        if not self.is_over:
            self.violation = RunViolation(kind, name, text, self.cluster.sim.now, about)
            self.end()

    @property
    def violated_at_s(self) -> float:
        """The time of the violation. ``check`` is applied later, so it is the time that the check names, if any."""
        assert self.violation is not None, "the run has a violation"
        result = self.checks.latest
        if self.violation.kind == "check" and result is not None and result.time_s:
            return result.time_s
        return self.violation.time_s

    def raise_error(self) -> None:
        """Raise the exception of the user's property that has ended the run, if there is one."""
        if self.error is not None:
            raise self.error

    def subjects(self) -> list[str]:
        """Return the words for the violated property or, without a violation, for all properties."""
        violation = self.violation
        if violation is None:
            return describe_properties(self.spec)
        if violation.kind in ("always", "eventually"):
            return [describe_property(violation.kind, violation.name)]
        if violation.kind == "deadlock":
            return [DEADLOCK_FREEDOM]
        if violation.kind == "exception":
            return [NO_EXCEPTIONS]
        return [describe_check(self.spec)]
