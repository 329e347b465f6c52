"""The reference solution of lab 03: vector clocks.

Fidge: "Timestamps in Message-Passing Systems That Preserve the Partial Ordering" (1988); Mattern: "Virtual Time and
Global States of Distributed Systems" (1989).
"""


class Clock:
    def __init__(self, name, names):
        self.index = names.index(name)
        self.vector = [0] * len(names)

    def event(self):
        self.vector[self.index] += 1
        return list(self.vector)

    def receive(self, stamp):
        self.vector = [max(own, received) for own, received in zip(self.vector, stamp)]
        return self.event()

    def before(self, a, b):
        return a != b and all(one <= other for one, other in zip(a, b))
