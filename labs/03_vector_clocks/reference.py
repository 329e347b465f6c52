"""The reference solution of lab 03: vector clocks.

Fidge: "Timestamps in Message-Passing Systems That Preserve the Partial Ordering" (1988); Mattern: "Virtual Time and
Global States of Distributed Systems" (1989).
"""


class Clock:
    def __init__(self, name, names):
        self.mine = names.index(name)
        self.known = [0] * len(names)

    def event(self):
        self.known[self.mine] += 1
        return list(self.known)

    def receive(self, stamp):
        self.known = [max(own, told) for own, told in zip(self.known, stamp)]
        return self.event()

    def before(self, a, b):
        return a != b and all(one <= other for one, other in zip(a, b))
