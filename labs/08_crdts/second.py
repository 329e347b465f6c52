"""Another correct solution of lab 08: counters that only grow, so that the greater one of two is the later.

Of each item, a cart counts the additions of every cart, and how many of them had been seen when it was removed. What
was removed is never forgotten: the state grows with the number of different things.
"""


class Cart:
    def __init__(self, name):
        self.name = name
        self.added = {}  # (item, cart) -> additions
        self.removed = {}  # the same -> additions that a remove has seen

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
        for item, cart, added, removed in state:
            key = (item, cart)
            self.added[key] = max(added, self.added.get(key, 0))
            self.removed[key] = max(removed, self.removed.get(key, 0))
