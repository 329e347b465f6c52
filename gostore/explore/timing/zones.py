"""Sets of points in continuous time, as difference bound matrices (Bengtsson and Yi: "Timed automata: semantics,
algorithms and tools", 2004).

Theory of operation
-------------------
A *zone* bounds the difference of each pair of :class:`TimeVariable`. The entry in row ``i`` and column ``j`` is the
most by which ``i`` may be later than ``j``. The bounds are tight, so zones are compared entry by entry.

Drifting clocks need two matrices: one in real time, and one in the values that the clocks show. A bound between two
variables of the same clock carries over from either to the other, widened by the drift.

Every operation returns at least the times that are possible. It may return more: it keeps only the differences that
constraints imply, and it forgets bounds that are longer than any duration of the protocol. A proof over zones is thus
sound, and :mod:`~gostore.explore.timing.concrete_trace` solves the exact constraints of a counterexample.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from fractions import Fraction
from itertools import chain, permutations, product
from operator import le
from typing import Final, NamedTuple

from gostore.explore.model.observations import TimeScales
from gostore.explore.model.work_meter import WorkMeter
from gostore.explore.timing.constraints import (
    CONSTANT,
    NANOSECONDS,
    ORIGIN,
    Constraint,
    Rational,
    TimeVariable,
    VariableKind,
    add_scaled,
    at_most,
    present_of,
    solve,
)

UNIT: Final = 1 << 16
"""The entry for one nanosecond. A strict bound is 1 less, so that the sum of a few bounds is strict if any is."""

CACHED_MAX: Final = 100_000

OPERATION_WORK: Final = 50
"""The work of an operation on a zone, besides one unit for each of its bounds."""

_PAST_KINDS: Final = (VariableKind.ORIGIN, VariableKind.READING, VariableKind.JITTERED)
"""The kinds of variable that can fall behind the present without limit."""

Matrix = list[list[float]]


@dataclass(frozen=True, slots=True, eq=False)
class Zone:
    """The rows of the matrix in real time, followed by those on the clocks if they drift. Equal zones are identical."""

    variables: tuple[TimeVariable, ...]
    bounds: tuple[float, ...]

    def includes(self, other: Zone) -> bool:
        return self is other or (self.variables == other.variables and all(map(le, other.bounds, self.bounds)))

    def precedes(self, one: TimeVariable, other: TimeVariable) -> bool:
        """Return whether ``one`` is never later than ``other`` in real time."""
        return self.bounds[self.variables.index(one) * len(self.variables) + self.variables.index(other)] <= 0

    def earliest_s(self, variable: TimeVariable) -> float:
        """Return the least real time of ``variable`` since the origin."""
        return round(-self.bounds[self.variables.index(variable)] / UNIT / NANOSECONDS, 9)


class ZoneUpdate(NamedTuple):
    """What one step means for time. ``sources`` pairs each variable after it with the one whose value it takes."""

    constraints: tuple[Constraint, ...]
    sources: tuple[tuple[TimeVariable, TimeVariable], ...]


class Zones:
    """The memoized operations on the zones of ``nodes`` nodes. ``scales`` is None if no clock is read."""

    def __init__(
        self, nodes: int, drift: float, max_delay_s: float | None, scales: TimeScales | None,
        work: WorkMeter | None = None,
    ) -> None:  # fmt: skip
        self.work = work or WorkMeter()
        self.drift = drift
        self.max_delay_s = max_delay_s
        self.scales = scales
        self.presents = tuple(map(present_of, range(nodes if drift else 1)))
        self.zone = functools.cache(Zone)
        variables = ORIGIN, *self.presents
        self.first = self.zone(variables, (0,) * len(variables) ** 2 * (2 if drift else 1))
        self.allows = functools.lru_cache(CACHED_MAX)(self._allows)
        self.updated = functools.lru_cache(CACHED_MAX)(self._updated)
        self.elapsed = functools.lru_cache(CACHED_MAX)(self._elapsed)
        self.same_clock = functools.lru_cache(CACHED_MAX)(self._same_clock)

    def _allows(self, zone: Zone, constraints: tuple[Constraint, ...]) -> bool:
        """Return whether some times in ``zone`` may satisfy all ``constraints``."""
        matrices = _Matrices(self, zone)
        others = [constraint for constraint in constraints if constraint.difference() is None]
        return matrices.constrain(constraints) and not (others and matrices.excludes(others))

    def _updated(self, zone: Zone, update: ZoneUpdate) -> Zone:
        """Return the zone at the instant after a step. A constraint that cannot hold is skipped, for a replay."""
        matrices = _Matrices(self, zone)
        matrices.constrain(update.constraints)
        for constraint in update.constraints:
            if constraint.difference() is None:
                matrices.constrain(matrices.implied_differences(constraint))
        matrices.assign(update.sources)
        return matrices.frozen()

    def _elapsed(self, zone: Zone, forgets_past: bool) -> Zone:
        """Return all that the passing of time makes of ``zone``. With ``forgets_past``, there are finitely many."""
        matrices = _Matrices(self, zone)
        matrices.release_present()
        matrices.constrain(self.time_limits(zone.variables))
        matrices.widen(forgets_past)
        matrices.forget_times_of_replies()
        return matrices.frozen()

    def time_limits(self, variables: Iterable[TimeVariable]) -> Iterator[Constraint]:
        """Yield the constraints that no timer and no message among ``variables`` is overdue."""
        for variable in variables:
            if variable.kind is VariableKind.DEADLINE:
                yield at_most(present_of(variable.node), variable, 0)
            elif variable.kind is VariableKind.SENT and self.max_delay_s is not None:
                yield at_most(present_of(0), variable, self.max_delay_s, is_real=True)

    def memory_s(self, variable: TimeVariable) -> float:
        """Return the age of a past ``variable`` beyond which the protocol cannot tell one age from another."""
        if self.scales is None:
            return 0.0
        compared_s = self.scales.absolute_s if variable == ORIGIN else self.scales.relative_s
        if not compared_s:
            return 0.0
        return (compared_s + max(self.scales.timer_s, self.max_delay_s or 0)) / (1 - self.drift)

    def _same_clock(self, variables: tuple[TimeVariable, ...]) -> tuple[tuple[int, int], ...]:
        """Return the pairs of indexes of the variables that are on one clock. The origin is on all that are read."""
        on_clocks = [index for index, variable in enumerate(variables) if variable.node >= 0]
        pairs = [(i, j) for i, j in permutations(on_clocks, 2) if variables[i].node == variables[j].node]
        if self.scales is not None:
            pairs += [pair for index in on_clocks for pair in ((0, index), (index, 0))]
        return tuple(pairs)


class _Matrices:
    """A zone while it is changed. The first matrix is in real time, and the last on the clocks."""

    def __init__(self, zones: Zones, zone: Zone) -> None:
        zones.work.add(OPERATION_WORK + len(zone.bounds))
        self._zones = zones
        self._variables = list(zone.variables)
        size = len(zone.variables)
        rows = [list(zone.bounds[start : start + size]) for start in range(0, len(zone.bounds), size)]
        self._matrices = [rows[start : start + size] for start in range(0, len(rows), size)]

    def frozen(self) -> Zone:
        bounds = chain.from_iterable(chain.from_iterable(self._matrices))
        # A sum of strict bounds is more than 1 below its nanosecond.
        normal = [bound | UNIT - 1 if type(bound) is int and bound % UNIT else bound for bound in bounds]
        return self._zones.zone(tuple(self._variables), tuple(normal))

    def _index(self, variable: TimeVariable) -> int:
        """Return the row of ``variable``, which is added without any bounds if it is new."""
        if variable.kind is VariableKind.PRESENT and not self._zones.drift:
            return 1
        if variable not in self._variables:
            self._variables.append(variable)
            for matrix in self._matrices:
                for row in matrix:
                    row.append(math.inf)
                matrix.append([math.inf] * len(matrix) + [0])
        return self._variables.index(variable)

    def constrain(self, constraints: Iterable[Constraint]) -> bool:
        """Apply the ``constraints``, and return whether all of them can hold."""
        is_possible = True
        for constraint in constraints:
            if (pair := constraint.difference()) is not None:
                later, earlier = map(self._index, pair)
                matrix = self._matrices[0 if constraint.is_real else -1]
                is_possible &= _tighten(matrix, later, earlier, constraint.bound_ns * UNIT - constraint.is_strict)
        if drift := self._zones.drift:
            real, clocks = self._matrices
            is_possible &= self._carry(clocks, real, 1 / (1 + drift), 1 / (1 - drift))
            is_possible &= self._carry(real, clocks, 1 - drift, 1 + drift)
            is_possible &= self._carry(clocks, real, 1 / (1 + drift), 1 / (1 - drift))
        return is_possible

    def excludes(self, constraints: Sequence[Constraint]) -> bool:
        """Return whether linear programming shows that ``constraints`` that are no differences cannot hold together."""
        sums = [
            ([(self._index(variable), factor) for variable, factor in one.terms], one.bound_ns * UNIT - one.is_strict)
            for one in constraints
        ]
        used = sorted({0, *(index for terms, _ in sums for index, _ in terms)})
        clocks = self._matrices[-1]
        for later, earlier in permutations(used, 2):
            if (bound := clocks[later][earlier]) != math.inf:
                sums.append(([(later, 1), (earlier, -1)], -(-int(bound) // UNIT) * UNIT))
        rows = []
        for terms, most in sums:  # Each value is an unknown less that of the origin, so it may be negative.
            row: dict[int, Rational] = {CONSTANT: most}
            add_scaled(row, [*terms, (0, -sum(factor for _, factor in terms))], -1)
            rows.append(row)
        return solve(rows, len(clocks)) is None

    def implied_differences(self, constraint: Constraint) -> list[Constraint]:
        """Return bounds on the differences within a longer sum, which follow from the least value of its rest."""
        terms: dict[TimeVariable, Rational] = dict(constraint.terms)
        add_scaled(terms, [(ORIGIN, 1)], -sum(terms.values()))  # The origin is 0, and makes it a sum of differences.
        implied = []
        for later, earlier in _opposite_pairs(terms):
            rest = dict(terms)
            factor = _take_difference(rest, later, earlier)
            if (least_ns := self._least_ns(rest)) is not None:
                bound_ns = math.ceil(Fraction(constraint.bound_ns - least_ns) / factor)
                implied.append(Constraint(((later, 1), (earlier, -1)), bound_ns, constraint.is_strict))
        return implied

    def _least_ns(self, terms: dict[TimeVariable, Rational]) -> Rational | None:
        """Use up a sum of differences, and return a lower bound on it, or None. Any pairing of its terms gives one."""
        least_ns: Rational = 0
        while terms:  # Each turn removes a term.
            bound, later, earlier = min((self._bound(*pair[::-1]), *pair) for pair in _opposite_pairs(terms))
            if bound == math.inf:
                return None
            least_ns += _take_difference(terms, later, earlier) * (-int(bound) // UNIT)
        return least_ns

    def _bound(self, later: TimeVariable, earlier: TimeVariable) -> float:
        row = self._index(later)
        column = self._index(earlier)
        return self._matrices[-1][row][column]

    def _carry(self, source: Matrix, target: Matrix, least: float, most: float) -> bool:
        """Apply the bounds of ``source`` to ``target``, where a duration is ``least`` to ``most`` times as long."""
        is_possible = True
        for later, earlier in self._zones.same_clock(tuple(self._variables)):
            if (bound := source[later][earlier]) != math.inf:
                nanoseconds = -(-bound // UNIT)
                scaled = round(nanoseconds * (most if nanoseconds > 0 else least)) * UNIT - bool(bound % UNIT)
                if scaled < target[later][earlier]:
                    is_possible &= _tighten(target, later, earlier, scaled)
        return is_possible

    def assign(self, sources: Sequence[tuple[TimeVariable, TimeVariable]]) -> None:
        kept = 1 + len(self._zones.presents)
        indexes = [*range(kept), *(self._index(source) for _, source in sources)]
        self._variables[kept:] = [variable for variable, _ in sources]
        self._matrices = [[[matrix[i][j] for j in indexes] for i in indexes] for matrix in self._matrices]

    def release_present(self) -> None:
        """Remove the upper bounds of the present. In real time, all nodes still have the same present."""
        presents = range(1, 1 + len(self._zones.presents))
        for matrix in self._matrices:
            for index in presents:
                matrix[index] = [math.inf] * len(matrix)
                matrix[index][index] = 0
                if matrix is self._matrices[0]:  # the one in real time
                    for equal in presents:
                        matrix[index][equal] = 0

    def widen(self, forgets_past: bool) -> None:
        """Forget the bounds that no comparison can depend on, so that states repeat (extrapolation)."""
        zones = self._zones
        if zones.drift:
            self._separate_clocks()
        if zones.scales is None:
            self._forget_origin(forgets_past)
            return
        memories = {
            index: round(zones.memory_s(variable) * NANOSECONDS) * UNIT
            for index, variable in enumerate(self._variables)
            if variable.kind in _PAST_KINDS
        }
        for matrix in self._matrices:
            has_changed = False
            for past, memory in memories.items():
                for index, row in enumerate(matrix):
                    if memory < row[past] < math.inf:
                        row[past] = math.inf
                        has_changed = True
                    if forgets_past and matrix[past][index] < -memory - 1:
                        matrix[past][index] = -memory - 1
                        has_changed = True
            # Bounds were only loosened, so no time is lost. But zones are compared entry by entry, and must be tight.
            if has_changed:
                _close(matrix)

    def _forget_origin(self, forgets_past: bool) -> None:
        """Widen a zone in which no clock is read. Removing a whole row or column keeps the other bounds tight."""
        for matrix in self._matrices:
            for row in matrix[1:]:
                row[0] = math.inf
            if forgets_past:
                matrix[0][1:] = [math.inf] * (len(matrix) - 1)

    def forget_times_of_replies(self) -> None:
        """Keep only which readings precede each reply, so that its time distinguishes no further zones."""
        kinds = [variable.kind for variable in self._variables]
        real = self._matrices[0]
        for reply in (index for index, kind in enumerate(kinds) if kind is VariableKind.REPLIED):
            earlier = [one for one, kind in enumerate(kinds) if kind is VariableKind.READING and real[one][reply] <= 0]
            for matrix in self._matrices:
                for row in matrix:
                    row[reply] = min((row[one] for one in earlier if matrix is real), default=math.inf)
                matrix[reply] = [math.inf] * len(matrix)
                matrix[reply][reply] = 0

    def _separate_clocks(self) -> None:
        """Forget how the values of different clocks relate, unless the protocol compares them."""
        scales = self._zones.scales
        clocks = self._matrices[-1]
        related = set(self._zones.same_clock(tuple(self._variables)))
        if scales is None or not scales.mixes_clocks:
            for later, earlier in permutations(range(len(clocks)), 2):
                if (later, earlier) not in related:
                    clocks[later][earlier] = math.inf


def _opposite_pairs(terms: dict[TimeVariable, Rational]) -> Iterator[tuple[TimeVariable, TimeVariable]]:
    return product([one for one in terms if terms[one] > 0], [one for one in terms if terms[one] < 0])


def _take_difference(terms: dict[TimeVariable, Rational], later: TimeVariable, earlier: TimeVariable) -> Rational:
    """Remove the greatest multiple of ``later - earlier`` from a sum, and return its factor."""
    factor = min(terms[later], -terms[earlier])
    add_scaled(terms, [(later, 1), (earlier, -1)], -factor)
    return factor


def _tighten(matrix: Matrix, later: int, earlier: int, bound: float) -> bool:
    """Lower one bound and all that follow from it. If that would leave no time, change nothing and return False."""
    if bound + matrix[earlier][later] < 0:
        return False
    onward = matrix[earlier]
    for row in matrix:
        if (detour := row[later] + bound) < row[earlier]:
            for column, rest in enumerate(onward):
                if detour + rest < row[column]:  # noqa: PLR1730 - calling min() takes twice as long
                    row[column] = detour + rest
    return True


def _close(matrix: Matrix) -> None:
    """Make every bound tight (Floyd-Warshall)."""
    for middle, onward in enumerate(matrix):
        for row in matrix:
            if (detour := row[middle]) != math.inf:
                row[:] = map(min, row, [detour + rest for rest in onward])
