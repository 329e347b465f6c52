"""Another correct solution of lab 10: no tree, but one table. Its digests travel in one piece.

The keys are divided into 512 groups. If the digests of all groups together differ, the table is asked for, then the
digests of the pairs in those groups that differ.
"""

import hashlib

GROUPS = 512
SIZE = 4  # bytes of a group's digest


def digest(*texts):
    """Texts of known length cannot be mistaken for others."""
    found = hashlib.blake2b(digest_size=8)
    for text in texts:
        data = text if isinstance(text, bytes) else text.encode("utf-8", "surrogatepass")
        found.update(len(data).to_bytes(8, "big") + data)
    return found.digest()


class Tree:
    def __init__(self, pairs):
        self.groups = [{} for _ in range(GROUPS)]
        for key in sorted(pairs):
            self.groups[int.from_bytes(digest(key), "big") % GROUPS][key] = digest(key, pairs[key])
        self.table = b"".join(digest(*group.values())[:SIZE] for group in self.groups)

    def answer(self, question):
        if question == "all":
            return digest(self.table)
        return self.table if question == "table" else [self.groups[number] for number in question]

    def differences(self, ask):
        if ask("all") == digest(self.table):
            return set()
        table = ask("table")
        places = range(0, GROUPS * SIZE, SIZE)
        numbers = [at // SIZE for at in places if table[at : at + SIZE] != self.table[at : at + SIZE]]
        found = set()
        for number, theirs in zip(numbers, ask(numbers)):
            mine = self.groups[number]
            found.update(key for key in mine.keys() | theirs.keys() if mine.get(key) != theirs.get(key))
        return found
