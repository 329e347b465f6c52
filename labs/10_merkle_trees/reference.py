"""The reference solution of lab 10: a Merkle tree over the digests of the keys.

Merkle: "A Digital Signature Based on a Conventional Encryption Function" (CRYPTO 1987).
"""

import hashlib

DIGITS = "0123456789abcdef"
DEPTH = 3  # 16 ** 3 leaves, with two or three of 10,000 keys each


def digest(value):
    return hashlib.sha256(repr(value).encode()).digest()[:8]


class Tree:
    def __init__(self, pairs):
        self.leaves = {}  # place -> digests of the pairs there, by key
        for key in sorted(pairs):
            place = hashlib.sha256(key.encode()).hexdigest()[:DEPTH]
            self.leaves.setdefault(place, {})[key] = digest((key, pairs[key]))
        level = {place: digest(leaf) for place, leaf in self.leaves.items()}
        self.digests = dict(level)
        for _ in range(DEPTH):
            above = {}
            for place in sorted(level):
                above.setdefault(place[:-1], []).append((place, level[place]))
            level = {place: digest(children) for place, children in above.items()}
            self.digests.update(level)

    def answer(self, question):
        """The digests of these places, or the pairs of these leaves."""
        kind, places = question
        if kind == "digests":
            return [self.digests.get(place) for place in places]
        return [self.leaves.get(place, {}) for place in places]

    def differences(self, ask):
        places = [""]
        for depth in range(DEPTH + 1):
            theirs = ask(["digests", places])
            places = [place for place, other in zip(places, theirs) if other != self.digests.get(place)]
            if not places:
                return set()
            if depth < DEPTH:
                places = [place + digit for place in places for digit in DIGITS]
        found = set()
        for place, theirs in zip(places, ask(["pairs", places])):
            mine = self.leaves.get(place, {})
            found.update(key for key in mine.keys() | theirs.keys() if mine.get(key) != theirs.get(key))
        return found
