"""Another correct solution of lab 10: a hash list, which is a Merkle tree with one level below its root.

The keys are hashed into 512 buckets. If the roots differ, a replica fetches the digests of all buckets, and then the
contents of the buckets that differ.
"""

import hashlib

BUCKETS = 512
SIZE = 4  # bytes of a bucket's digest


def digest(*texts):
    """Hash the texts with length prefixes, so that their boundaries are unambiguous."""
    hasher = hashlib.blake2b(digest_size=8)
    for text in texts:
        data = text if isinstance(text, bytes) else text.encode("utf-8", "surrogatepass")
        hasher.update(len(data).to_bytes(8, "big") + data)
    return hasher.digest()


class Tree:
    def __init__(self, pairs):
        self.buckets = [{} for _ in range(BUCKETS)]
        for key in sorted(pairs):
            self.buckets[int.from_bytes(digest(key), "big") % BUCKETS][key] = digest(key, pairs[key])
        self.table = b"".join(digest(*bucket.values())[:SIZE] for bucket in self.buckets)

    def answer(self, question):
        if question == "root":
            return digest(self.table)
        return self.table if question == "table" else [self.buckets[number] for number in question]

    def differences(self, ask):
        if ask("root") == digest(self.table):
            return set()
        table = ask("table")
        offsets = range(0, BUCKETS * SIZE, SIZE)
        numbers = [at // SIZE for at in offsets if table[at : at + SIZE] != self.table[at : at + SIZE]]
        keys = set()
        for number, theirs in zip(numbers, ask(numbers)):
            mine = self.buckets[number]
            keys.update(key for key in mine.keys() | theirs.keys() if mine.get(key) != theirs.get(key))
        return keys
