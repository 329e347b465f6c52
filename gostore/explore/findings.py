"""The plain data that one search returns. :mod:`gostore.explore.report` turns it into a result."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any, NamedTuple

from gostore.explore.diagnosis.untried import Tried
from gostore.explore.model.approximations import Approximation, Cause, Remedy
from gostore.explore.model.global_state import Rules
from gostore.explore.model.network import Network
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.trace import Trace
from gostore.explore.witness import Witness
from gostore.sim.protocol.cluster import SimProtocolCluster

Counterexample = tuple[Rules, Failure]
"""A violation in the model, and the rules that execute its steps."""


class FailureKind(StrEnum):
    """The kinds of violation that a search reports."""

    CHECK = "check"
    INVARIANT = "invariant"
    EXCEPTION = "exception"
    DEADLOCK = "deadlock"
    MISSING_DELIVERY = "missing delivery"
    LIVENESS = "liveness"
    UNREACHABLE = "unreachable"


class Violation(NamedTuple):
    """A confirmed violation of the property ``name``.

    ``trace`` is None if a state for ``sometimes`` is unreachable, or if only the simulator shows the violation.
    """

    kind: FailureKind
    name: str
    text: str
    trace: Trace | None = None
    hint: str = ""
    """A sentence about a likely mistake in the property."""


@dataclass(frozen=True, slots=True)
class Findings:
    """What one search has found, what it has covered, and what it has left out."""

    properties: tuple[str, ...] = ()
    """The names of the properties that were evaluated."""
    states: int = 0
    distinct_states: int = 0
    bounds: Mapping[str, Any] = field(default_factory=dict)
    """The bounds of this search beyond those of the specification."""
    seen: Mapping[str, int] = field(default_factory=dict)
    uses_timers: bool = False
    timers: int | None = None
    """The budget of timer expiries, if the search has raised the default."""
    size: int = 0
    """The number of states, if the search has visited all, without regard to the timers' budget; otherwise 0."""
    covered: Network | None = None
    """The network model whose states have all been visited, if the search is complete."""
    stopped: str = ""
    """Why the search was cut off, or ""."""
    approximations: tuple[Approximation, ...] = ()
    remedies: tuple[Remedy, ...] = ()
    """Changes that would remove some of the approximations. They have not been validated yet."""
    remarks: tuple[str, ...] = ()
    """Sentences that follow the verdict."""
    unanswered: str = ""
    """Names a request that no execution answers, however many timers expire; or is ""."""
    unidentified: str = ""
    """Why a search that was cut off could not recognize some node states when they recurred, or ""."""
    tried: Tried | None = None
    """What the executions of a random search have had, for a verdict that combines several such searches."""
    counterexample: Counterexample | None = None
    """A violation in the model. :func:`~gostore.explore.confirmation.confirm` turns it into ``violation``."""
    violation: Violation | None = None
    witness: Witness | None = None
    simulation: SimProtocolCluster | None = None
    """The cluster of a simulation that has failed although the search found nothing."""

    def with_approximation(self, cause: Cause, text: str) -> Findings:
        """Return a copy with a further approximation, unless ``text`` is empty."""
        return replace(self, approximations=(*self.approximations, Approximation(cause, text))) if text else self

    def with_remark(self, sentence: str) -> Findings:
        """Return a copy with a further remark, unless ``sentence`` is empty."""
        return replace(self, remarks=(*self.remarks, sentence)) if sentence else self

    def cut_off(self, stopped: str, sought: str = "violation") -> Findings:
        """Return a copy for a search that has found no ``sought`` thing until a limit has ``stopped`` it."""
        limited = replace(self, stopped=stopped, covered=None)
        return limited.with_approximation(Cause.LIMIT, f"no {sought} was found before {stopped}")
