"""Another correct solution of lab 10: no tree, but ranges of the sorted keys, which are cut where the other copy says.

Meyer: "Range-Based Set Reconciliation" (2022).
"""

from bisect import bisect_left
from hashlib import blake2b

PARTS = 16


class Tree:
    def __init__(self, pairs):
        self.keys = sorted(pairs)
        self.marks = [blake2b(f"{len(key)} {key}{pairs[key]}".encode(), digest_size=8).digest() for key in self.keys]

    def span(self, low, high):
        """The numbers of the keys from ``low`` up to ``high``, which is not included; None: up to the last."""
        return bisect_left(self.keys, low), len(self.keys) if high is None else bisect_left(self.keys, high)

    def mark(self, start, end):
        return blake2b(b"".join(self.marks[start:end]), digest_size=8).digest()

    def answer(self, question):
        """For each range its parts: the first key, how many there are, and their common mark."""
        parts, ranges = question
        return [self.cut(*self.span(low, high), parts) for low, high in ranges]

    def cut(self, start, end, parts):
        size = max(1, -(-(end - start) // parts))
        ends = [(first, min(first + size, end)) for first in range(start, end, size)]
        return [[self.keys[first], last - first, self.mark(first, last)] for first, last in ends]

    def differences(self, ask):
        found, ranges, parts = set(), [["", None]], 1
        while ranges:
            todo = []
            for (low, high), theirs in zip(ranges, ask([parts, ranges])):
                if not theirs:
                    start, end = self.span(low, high)
                    found.update(self.keys[start:end])
                bounds = [low, *(first for first, _, _ in theirs[1:]), high]
                for number, (first, count, mark) in enumerate(theirs):
                    start, end = self.span(bounds[number], bounds[number + 1])
                    if self.mark(start, end) == mark:
                        continue
                    if count > 1:
                        todo.append([bounds[number], bounds[number + 1]])
                        continue
                    mine = self.keys[start:end]
                    found.update(key for key in mine if key != first)
                    if first not in mine or self.mark(*self.span(first, first + "\0")) != mark:
                        found.add(first)
            ranges, parts = todo, PARTS
        return found
