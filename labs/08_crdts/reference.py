"""The reference solution of lab 08: an observed-remove set without tombstones.

Shapiro and others: "Conflict-free Replicated Data Types" (SSS 2011); Bieniusa and others: "An Optimized Conflict-free
Replicated Set" (2012).
"""


class Cart:
    def __init__(self, name):
        self.name = name
        self.seen = {}  # cart -> how many of its additions I know of
        self.things = {}  # item -> {cart: number of the addition that put it here}

    def add(self, item):
        self.seen[self.name] = self.seen.get(self.name, 0) + 1
        self.things[item] = {self.name: self.seen[self.name]}

    def remove(self, item):
        self.things.pop(item, None)

    def items(self):
        return set(self.things)

    def state(self):
        return {"seen": dict(self.seen), "things": {item: dict(added) for item, added in self.things.items()}}

    def merge(self, state):
        merged = {}
        for item in [*self.things, *state["things"]]:
            mine, theirs = self.things.get(item, {}), state["things"].get(item, {})
            # An addition that one side lacks is new to it, or was removed there.
            kept = {cart: number for cart, number in mine.items() if number > state["seen"].get(cart, 0)}
            kept |= {cart: number for cart, number in theirs.items() if number > self.seen.get(cart, 0)}
            kept |= dict(mine.items() & theirs.items())
            if kept:
                merged[item] = kept
        self.things = merged
        for cart, count in state["seen"].items():
            self.seen[cart] = max(count, self.seen.get(cart, 0))
