"""The base class of the two sources of random executions, and what they report to their session."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator
from typing import Final, NamedTuple

from gostore.check.predicates import Predicate, argument_of, functions_in, subject_of
from gostore.explore.limits import SearchLimits
from gostore.explore.liveness.cycle_search import CycleSearch
from gostore.explore.liveness.fair_model import FairModel
from gostore.explore.model.approximations import Approximation, Cause
from gostore.explore.model.fixed_random import EXACT, SAMPLING
from gostore.explore.model.global_state import Budget, Rules
from gostore.explore.model.network import Network
from gostore.explore.model.single_order_monitor import LimitedOrdersMonitor, SingleOrderMonitor
from gostore.explore.properties import describe_undecided
from gostore.explore.search.subsumption_search import Failure
from gostore.explore.search_config import Setup

DOUBLES_MAX: Final = 1_000
"""The number of duplicates in one execution on lossy channels."""


class Found(NamedTuple):
    """A counterexample or a witness in the model. ``predicate`` is its goal, or its predicate of ``sometimes``."""

    rules: Rules
    failure: Failure
    predicate: Predicate | None = None


class Sampler(ABC):
    """Runs one random execution of ``config`` after another. ``sought`` has the predicates without a witness."""

    def __init__(self, config: Setup, budget: Budget, limits: SearchLimits) -> None:
        self.config = config
        self.limits = limits
        self.sought: list[Predicate] = list(functions_in(config.spec.sometimes))
        self._budget = budget
        self._goals = config.spec.goals  # Each access makes new objects.
        self.cycles: dict[Predicate, CycleSearch] = {}
        self._undecided: dict[Predicate, str] = {}
        """Why the searches of earlier models could not decide each goal, such as a cycle that was not confirmed."""
        self.build_model()

    def build_model(self) -> None:
        """Create the ``rules`` of the model, and a search for the ``cycles`` that violate each goal."""
        spec = self.config.spec
        self._undecided = self._undecided_goals()
        self.rules = self.new_rules()
        self.rules.rescue.end_s = self.limits.end_s
        self.cycles = {
            goal: CycleSearch(FairModel(self.rules, goal), self.count_state, shallow=True, fair_draws=spec.fair_draws)
            for goal in self._goals
        }

    def count_state(self) -> None:
        """Count a state that a search for cycles visits."""
        self.limits.count()

    def new_rules(self, *, keeps_one_order: bool = False) -> Rules:
        """Return rules that track each copy of a message, and that have memoized nothing yet."""
        network = Network.of(self.config.channels)
        budget = self._budget._replace(doubles=DOUBLES_MAX * network.is_lossy)
        answers = EXACT if self.config.spec.is_timed else SAMPLING
        monitor = SingleOrderMonitor if keeps_one_order else LimitedOrdersMonitor
        return self.config.rules(network, budget, answers, linearizability=monitor)

    @abstractmethod
    def sample(self) -> Iterator[Found]:
        """Run one execution, and count its steps in ``limits``. Yield its witnesses, and last its counterexample."""

    @property
    def uses_timers(self) -> bool:
        """Whether a node has set a timer."""
        return self.rules.nodes.has_timers

    @property
    def has_stepped(self) -> bool:
        """Whether a callback has run after the first start that the model's transitions do not show."""
        return False

    def doubts(self) -> list[Approximation]:
        """Return the suspicions that were neither confirmed nor excluded."""
        return [Approximation(Cause.UNDECIDED, describe_undecided(*item)) for item in self._undecided_goals().items()]

    def _undecided_goals(self) -> dict[Predicate, str]:
        return {goal: cycles.undecided for goal, cycles in self.cycles.items() if cycles.undecided} | self._undecided


def subject_of_goal(goal: Predicate) -> str:
    """Return the words by which a counterexample refers to ``goal``."""
    return subject_of(argument_of(goal), goal)
