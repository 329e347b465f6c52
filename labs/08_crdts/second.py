"""Another correct solution of lab 08: grow-only counters, which merge by their maximum.

For each item, a replica counts the additions of every replica, and how many of them a remove has observed. The latter
counters are tombstones, so the state grows with the number of distinct items.
"""


class Cart:
    def __init__(self, name):
        self.name = name
        self.added = {}  # (item, replica) -> additions
        self.removed = {}  # the same keys -> additions that a remove has observed

    def add(self, item):
        key = (item, self.name)
        self.added[key] = self.added.get(key, 0) + 1

    def remove(self, item):
        self.removed |= {key: count for key, count in self.added.items() if key[0] == item}

    def items(self):
        return {key[0] for key, count in self.added.items() if count > self.removed.get(key, 0)}

    def state(self):
        return [[*key, count, self.removed.get(key, 0)] for key, count in self.added.items()]

    def merge(self, state):
        for item, replica, added, removed in state:
            key = (item, replica)
            self.added[key] = max(added, self.added.get(key, 0))
            self.removed[key] = max(removed, self.removed.get(key, 0))
