"""Finds the additions that a read of a counter can include: a subset-sum problem with groups of ordered items."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import accumulate

from gostore.check.consistency.sessions import StepCounter


def prefix_choices(groups: Sequence[Sequence[int]], total: int, steps: StepCounter) -> Iterator[tuple[int, ...]]:
    """Yield the ways to take a prefix of each group such that the amounts add up to ``total``, as prefix lengths.

    ``groups[i][n]`` is the sum of the first ``n`` amounts of group ``i``; see :func:`multiples` for equal amounts.
    """
    if not groups:
        yield from [()] if total == 0 else []
        return
    ends = [(group[0], group[-1]) if isinstance(group, range) else group for group in reversed(groups)]
    lowest = [*accumulate(map(min, ends), initial=0)][::-1]
    highest = [*accumulate(map(max, ends), initial=0)][::-1]
    steps.spend(len(groups))

    def lengths(depth: int, rest: int) -> Iterator[int]:
        group = groups[depth]
        if depth == len(groups) - 1 and isinstance(group, range):
            return iter([group.index(rest)] if rest in group else [])
        steps.spend(1 + len(group) // 16)
        return (length for length, part in enumerate(group) if lowest[depth + 1] <= rest - part <= highest[depth + 1])

    dead_ends: set[tuple[int, int]] = set()
    chosen: list[int] = []
    found = 0
    stack = [(lengths(0, total), total, found)]
    while stack:
        steps.spend()
        choices, rest, found_before = stack[-1]
        depth = len(stack) - 1
        if (length := next(choices, None)) is None:
            if found == found_before:
                dead_ends.add((depth, rest))
            stack.pop()
            continue
        chosen[depth:] = [length]
        rest -= groups[depth][length]
        if depth == len(groups) - 1:
            found += 1
            yield tuple(chosen)
        elif (depth + 1, rest) not in dead_ends:
            stack.append((lengths(depth + 1, rest), rest, found))


def multiples(amount: int, count: int) -> range:
    """Return the group of ``count`` additions of the same ``amount``, which is not 0."""
    return range(0, amount * (count + 1), amount)
