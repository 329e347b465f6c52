"""Guesses, from the transitions seen so far, in which states an attribute is *dead*: assigned before it is read again.

A typical case is a leader's table of its followers' progress after it has stepped down. A guess has the form "this
attribute is dead while that one has one of these values", so that it extends to states that are not known yet. A wrong
guess costs time, but never soundness; see :mod:`gostore.explore.merging.merged_transitions`.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterable, Mapping
from typing import Final, NamedTuple

from gostore.explore.model.attribute_watcher import SURROUNDINGS, Accesses

MERGED_SHARE_MIN: Final = 0.1
"""A value of a guard counts for it only if it merges this share of the states that have it."""

EXAMPLES_MIN: Final = 4
"""A chosen guard also gets each value that merges nothing yet, if the attribute is dead in this many states."""

SCORE_MIN: Final = 8
"""A guess must merge about half this many states. Fewer are usually states whose future is still unknown."""

GUARDS_MAX: Final = 3
"""The number of guesses for one attribute. Few examples often do not tell which guard is the best."""

Valuation = Mapping[str, Hashable]
"""The key of each attribute's value in a node state. ``SURROUNDINGS`` stands for its timers, disk and clock."""


class DeadAttribute(NamedTuple):
    """The guess that the attribute ``name`` is dead while the attribute ``guard`` has one of the keys ``values``."""

    name: str
    guard: str
    values: frozenset[Hashable]


def live_attributes(transitions: Iterable[tuple[int, Accesses, int]]) -> dict[int, frozenset[str]]:
    """Map each state that one of ``transitions`` leaves to the attributes that some path reads before assigning."""
    live: dict[int, frozenset[str]] = {}
    predecessors: dict[int, set[tuple[int, frozenset[str]]]] = defaultdict(set)
    for state, accesses, successor in transitions:
        live[state] = live.get(state, frozenset()) | accesses.read
        predecessors[successor].add((state, accesses.assigned))
    changed = dict.fromkeys(sorted(live))
    while changed:
        state, _ = changed.popitem()  # latest state first: most of its successors are done by then
        for earlier, assigned in predecessors[state]:
            if new := live[state] - assigned - live[earlier]:
                live[earlier] |= new
                changed[earlier] = None
    return live


def guess_dead_attributes(
    nodes: Mapping[int, Mapping[int, Valuation]], live: Mapping[int, frozenset[str]], excluded: Collection[str]
) -> dict[int, list[DeadAttribute]]:
    """Return each node's guesses: for each attribute that is not ``excluded``, those that merge the most states.

    ``nodes`` has the states of each node. All nodes get the same guards for an attribute, which takes fewer examples.
    """
    merged: dict[str, dict[str, dict[int, dict[Hashable, int]]]] = defaultdict(lambda: defaultdict(dict))
    """Maps an attribute, a guard, a node and a value of the guard to the number of states that are merged."""
    for node, states in nodes.items():
        groups: dict[str, dict[Hashable, list[int]]] = defaultdict(lambda: defaultdict(list))
        for number, valuation in states.items():
            for name in valuation.keys() - {SURROUNDINGS}:
                groups[name][valuation[name]].append(number)
        for name in groups.keys() - excluded:
            rests = {
                number: frozenset(item for item in valuation.items() if item[0] != name)
                for number, valuation in states.items()
                if name not in live[number]
            }
            for guard in groups.keys() - {name}:
                merged[name][guard][node] = _merged_by_value(groups[guard], rests)
    guesses = defaultdict(list)
    for name, guards in sorted(merged.items()):
        best = Counter({guard: _score(guards[guard].values()) for guard in sorted(guards)}).most_common(GUARDS_MAX)
        for guard, score in best:
            _, top_score = best[0]
            if score < max(SCORE_MIN, top_score / 2):
                continue
            for node, counts in guards[guard].items():
                guesses[node].append(DeadAttribute(name, guard, frozenset(counts)))
    return guesses


def _score(nodes: Iterable[Mapping[Hashable, int]]) -> int:
    """Return twice the states that a guard merges, less the number of its values, since fewer generalize better."""
    return sum(2 * count - 1 for counts in nodes for count in counts.values() if count)


def _merged_by_value(groups: Mapping[Hashable, list[int]], rests: Mapping[int, Hashable]) -> dict[Hashable, int]:
    """Return the number of states that each useful value of a guard merges.

    ``rests`` maps the states in which the attribute is dead to the values of their other attributes.
    """
    merged = {}
    for value, numbers in groups.items():
        if all(number in rests for number in numbers):
            count = len(numbers) - len({rests[number] for number in numbers})
            if count >= MERGED_SHARE_MIN * len(numbers):
                merged[value] = count
            elif len(numbers) >= EXAMPLES_MIN:
                merged[value] = 0
    return merged
