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
        self.leaves = {}  # hash prefix -> {key: digest of the pair}
        for key in sorted(pairs):
            prefix = hashlib.sha256(key.encode()).hexdigest()[:DEPTH]
            self.leaves.setdefault(prefix, {})[key] = digest((key, pairs[key]))
        level = {prefix: digest(leaf) for prefix, leaf in self.leaves.items()}
        self.digests = dict(level)
        for _ in range(DEPTH):
            parents = {}
            for prefix in sorted(level):
                parents.setdefault(prefix[:-1], []).append((prefix, level[prefix]))
            level = {prefix: digest(children) for prefix, children in parents.items()}
            self.digests.update(level)

    def answer(self, question):
        """Return the digests of some tree nodes, or the contents of some leaves. A hash prefix names a tree node."""
        kind, prefixes = question
        if kind == "digests":
            return [self.digests.get(prefix) for prefix in prefixes]
        return [self.leaves.get(prefix, {}) for prefix in prefixes]

    def differences(self, ask):
        prefixes = [""]
        for depth in range(DEPTH + 1):
            theirs = ask(["digests", prefixes])
            prefixes = [prefix for prefix, other in zip(prefixes, theirs) if other != self.digests.get(prefix)]
            if not prefixes:
                return set()
            if depth < DEPTH:
                prefixes = [prefix + digit for prefix in prefixes for digit in DIGITS]
        keys = set()
        for prefix, theirs in zip(prefixes, ask(["pairs", prefixes])):
            mine = self.leaves.get(prefix, {})
            keys.update(key for key in mine.keys() | theirs.keys() if mine.get(key) != theirs.get(key))
        return keys
