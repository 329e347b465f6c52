"""Another correct solution of lab 10: the replicas compare fingerprints of key ranges, and split those that differ.

Meyer: "Range-Based Set Reconciliation" (2022).
"""

from bisect import bisect_left
from hashlib import blake2b

PARTS = 16


class Tree:
    def __init__(self, pairs):
        self.keys = sorted(pairs)
        self.digests = [blake2b(f"{len(key)} {key}{pairs[key]}".encode(), digest_size=8).digest() for key in self.keys]

    def span(self, low, high):
        """Return the slice of the keys from ``low`` to before ``high``, or to the end if ``high`` is None."""
        return bisect_left(self.keys, low), len(self.keys) if high is None else bisect_left(self.keys, high)

    def fingerprint(self, start, end):
        return blake2b(b"".join(self.digests[start:end]), digest_size=8).digest()

    def answer(self, question):
        """Split each range, and return the first key, the size and the fingerprint of each part."""
        parts, ranges = question
        return [self.split(*self.span(low, high), parts) for low, high in ranges]

    def split(self, start, end, parts):
        size = max(1, -(-(end - start) // parts))
        ends = [(first, min(first + size, end)) for first in range(start, end, size)]
        return [[self.keys[first], last - first, self.fingerprint(first, last)] for first, last in ends]

    def differences(self, ask):
        keys, ranges, parts = set(), [["", None]], 1
        while ranges:
            differing = []
            for (low, high), theirs in zip(ranges, ask([parts, ranges])):
                if not theirs:
                    start, end = self.span(low, high)
                    keys.update(self.keys[start:end])
                bounds = [low, *(first for first, _, _ in theirs[1:]), high]
                for number, (first, count, fingerprint) in enumerate(theirs):
                    start, end = self.span(bounds[number], bounds[number + 1])
                    if self.fingerprint(start, end) == fingerprint:
                        continue
                    if count > 1:
                        differing.append([bounds[number], bounds[number + 1]])
                        continue
                    mine = self.keys[start:end]
                    keys.update(key for key in mine if key != first)
                    if first not in mine or self.fingerprint(*self.span(first, first + "\0")) != fingerprint:
                        keys.add(first)
            ranges, parts = differing, PARTS
        return keys
