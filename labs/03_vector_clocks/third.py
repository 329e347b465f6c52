"""Another correct solution of lab 03: a stamp is a text, such as "2.0.1.0". Nobody can change it by accident.

The numbers are those of a vector clock (Fidge, 1988).
"""


def numbers(stamp):
    return [int(number) for number in stamp.split(".")]


class Clock:
    def __init__(self, name, names):
        self.place = names.index(name)
        self.stamp = ".".join("0" for _ in names)

    def event(self):
        return self.receive(self.stamp)

    def receive(self, stamp):
        known = [max(pair) for pair in zip(numbers(self.stamp), numbers(stamp))]
        known[self.place] += 1
        self.stamp = ".".join(map(str, known))
        return self.stamp

    def before(self, a, b):
        return a != b and all(one <= other for one, other in zip(numbers(a), numbers(b)))
