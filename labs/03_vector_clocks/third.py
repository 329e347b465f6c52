"""Another correct solution of lab 03: a timestamp is a string such as "2.0.1.0", and therefore immutable.

The numbers are those of a vector clock (Fidge, 1988).
"""


def parse(stamp):
    return [int(number) for number in stamp.split(".")]


class Clock:
    def __init__(self, name, names):
        self.index = names.index(name)
        self.stamp = ".".join("0" for _ in names)

    def event(self):
        return self.receive(self.stamp)

    def receive(self, stamp):
        vector = [max(pair) for pair in zip(parse(self.stamp), parse(stamp))]
        vector[self.index] += 1
        self.stamp = ".".join(map(str, vector))
        return self.stamp

    def before(self, a, b):
        return a != b and all(one <= other for one, other in zip(parse(a), parse(b)))
