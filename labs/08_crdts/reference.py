"""The reference solution of lab 08: an observed-remove set without tombstones.

Shapiro and others: "Conflict-free Replicated Data Types" (SSS 2011); Bieniusa and others: "An Optimized Conflict-free
Replicated Set" (2012).
"""


class Cart:
    def __init__(self, name):
        self.name = name
        self.versions = {}  # a version vector: replica -> the number of its additions that were observed
        self.dots = {}  # item -> {replica: number}, the unique tags ("dots") of its live additions

    def add(self, item):
        self.versions[self.name] = self.versions.get(self.name, 0) + 1
        self.dots[item] = {self.name: self.versions[self.name]}

    def remove(self, item):
        self.dots.pop(item, None)

    def items(self):
        return set(self.dots)

    def state(self):
        return {"versions": dict(self.versions), "dots": {item: dict(dots) for item, dots in self.dots.items()}}

    def merge(self, state):
        merged = {}
        for item in [*self.dots, *state["dots"]]:
            mine, theirs = self.dots.get(item, {}), state["dots"].get(item, {})
            # An addition that one side lacks is new to it, or was removed there.
            kept = {replica: number for replica, number in mine.items() if number > state["versions"].get(replica, 0)}
            kept |= {replica: number for replica, number in theirs.items() if number > self.versions.get(replica, 0)}
            kept |= dict(mine.items() & theirs.items())
            if kept:
                merged[item] = kept
        self.dots = merged
        for replica, count in state["versions"].items():
            self.versions[replica] = max(count, self.versions.get(replica, 0))
