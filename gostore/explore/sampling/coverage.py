"""Records the situations that random executions have reached, and a way back to each.

A *situation* is a part of an abstract state: one feature of all nodes, two features, or several, without regard to
which node is which. Whole states are so many that none would be continued twice. Single features are few, so a rare
one, such as a log that has diverged, gets many continuations at once. A state has dozens of features, and the
situations that consist of its first ones get the most.
"""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass
from itertools import combinations
from operator import attrgetter
from random import Random
from typing import Final, NamedTuple, Self

from gostore.explore.sampling.abstract_state import AbstractState, Column
from gostore.explore.sampling.channels import Packet
from gostore.explore.sampling.execution import Execution, Move
from gostore.explore.sampling.phases import Cast

SITUATIONS_MAX: Final = 30_000
"""The number of situations of each size. The checkpoints of one take a few kilobytes."""

CACHED_MAX: Final = 50_000
"""The number of columns and pairs of columns whose situations are cached."""

PAIRED_MAX: Final = 8
JOINED_MAX: Final = 5
"""The numbers of features of which pairs are formed, and that are joined. These are the first in which nodes differ."""

VIEWS_COMPARED: Final = 3
CANDIDATES: Final = 6
"""An execution continues the situation with the least effort among so many random ones, of each of so many views."""

RAREST_AMONG: Final = 40
"""The number of random situations among which the least visited counts as one of the rarest."""


class Checkpoint(NamedTuple):
    """The ``moves`` of an execution, its packets ``in_flight``, and the ``cast`` of its phases.

    ``cost`` orders executions by the requests and crashes that they have used up, and then by their length.
    """

    moves: tuple[Move, ...]
    in_flight: tuple[Packet, ...]
    cast: Cast
    cost: tuple[int, int]
    instance: int = 0
    """The number of its instance, if a search has several."""

    @classmethod
    def of(cls, execution: Execution, cast: Cast) -> Self:
        """Return the checkpoint for the present state of ``execution``."""
        cost = (execution.requests - execution.crashes_left, len(execution.moves))
        return cls(tuple(execution.moves), tuple(execution.channels.in_flight), cast, cost)


@dataclass(slots=True)
class _Situation:
    """The cheapest and the latest execution that have reached a situation, and the number of its visits."""

    cheapest: Checkpoint
    latest: Checkpoint
    visits: int = 0

    @property
    def effort(self) -> int:
        """About how many steps were spent on this situation, so that a short checkpoint is continued more often."""
        return self.visits * len(self.cheapest.moves)


@dataclass(slots=True, eq=False)
class _Feature:
    """One ``column`` of an abstract state, and its ``situation``. ``differs`` says that the nodes differ in it."""

    name: Hashable
    column: Column
    weight: float
    differs: bool
    situation: _Situation


class _Views:
    """The situations of one size, by *view*: the names of the features of which they consist."""

    def __init__(self) -> None:
        self.count = 0
        self._by_key: dict[Hashable, _Situation] = {}
        self._by_view: dict[Hashable, list[_Situation]] = {}
        self._weights: list[float] = []

    def situation(self, view: Hashable, weight: float, values: Hashable, checkpoint: Checkpoint) -> _Situation:
        """Return the situation with these ``values``. If it is new, ``checkpoint`` leads to it."""
        if (known := self._by_key.get((view, values))) is not None:
            return known
        situation = _Situation(checkpoint, checkpoint)
        if self.count < SITUATIONS_MAX:
            self.count += 1
            if view not in self._by_view:
                self._weights.append(weight)
            self._by_key[view, values] = situation
            self._by_view.setdefault(view, []).append(situation)
        return situation

    def choose(self, rng: Random) -> _Situation:
        views = rng.choices(list(self._by_view.values()), self._weights, k=VIEWS_COMPARED)
        candidates = (situation for view in views for situation in rng.choices(view, k=CANDIDATES))
        return min(candidates, key=attrgetter("effort"))

    def rarest(self, rng: Random) -> _Situation:
        situations = rng.choices(list(self._by_key.values()), k=RAREST_AMONG)
        return min(situations, key=attrgetter("visits"))


class Coverage:
    """The situations that a search has reached."""

    def __init__(self) -> None:
        self._singles = _Views()
        self._pairs = _Views()
        self._joined = _Views()
        self._features: dict[tuple[Hashable, Column], _Feature] = {}
        self._paired: dict[tuple[_Feature, _Feature], _Situation] = {}
        """The situations of the columns and pairs of columns so far, which would take long to compute again."""

    def visit(self, state: AbstractState, checkpoint: Checkpoint) -> None:
        """Count the situations of the abstract ``state``, to which ``checkpoint`` leads."""
        if len(self._features) + len(self._paired) > CACHED_MAX:
            self._features.clear()
            self._paired.clear()
        features = [
            self._features.get(item) or self._new_feature(*item, 1 / place, checkpoint)
            for place, item in enumerate(state.items(), 1)
        ]
        situations = [feature.situation for feature in features]
        differing = [feature for feature in features if feature.differs]
        pairs = combinations(differing[:PAIRED_MAX], 2)
        situations += [self._paired.get(pair) or self._new_pair(*pair, checkpoint) for pair in pairs]
        if differing:
            situations.append(self._joined_situation(differing[:JOINED_MAX], checkpoint))
        cost = checkpoint.cost
        for situation in situations:
            situation.visits += 1
            situation.latest = checkpoint
            if cost <= situation.cheapest.cost:
                situation.cheapest = checkpoint

    def _new_feature(self, name: Hashable, column: Column, weight: float, checkpoint: Checkpoint) -> _Feature:
        values = frozenset(column)
        situation = self._singles.situation(name, weight, values, checkpoint)
        feature = self._features[name, column] = _Feature(name, column, weight, len(values) > 1, situation)
        return feature

    def _new_pair(self, one: _Feature, other: _Feature, checkpoint: Checkpoint) -> _Situation:
        values = frozenset(zip(one.column, other.column, strict=True))
        situation = self._pairs.situation((one.name, other.name), one.weight * other.weight, values, checkpoint)
        self._paired[one, other] = situation
        return situation

    def _joined_situation(self, features: list[_Feature], checkpoint: Checkpoint) -> _Situation:
        names = tuple(feature.name for feature in features)
        weight = sum(feature.weight for feature in features)
        columns = [feature.column for feature in features]
        return self._joined.situation(names, weight, frozenset(zip(*columns, strict=True)), checkpoint)

    def choose_rarest(self, rng: Random) -> Checkpoint | None:
        """Return a checkpoint of one of the rarest values of a single feature, or None if there is none."""
        if not self._singles.count:
            return None
        situation = self._singles.rarest(rng)
        situation.visits += 1
        return rng.choice((situation.cheapest, situation.latest))

    def choose(self, rng: Random) -> Checkpoint | None:
        """Return a checkpoint of a rare situation, or None if there is none."""
        views = rng.choice((self._singles, self._pairs, self._pairs, self._joined))
        if not views.count:
            return None
        situation = views.choose(rng)
        situation.visits += 1
        return situation.cheapest if rng.random() < 0.8 else situation.latest
