"""Another correct solution of lab 03: a sparse vector clock, whose timestamps also name the node of their event.

An event of n2 happened before every other event whose entry for n2 is at least as large, so one comparison is enough.
The numbers are the same as in a vector clock (Mattern, 1989).
"""


class Clock:
    def __init__(self, name, names):
        self.name = name
        self.heard = {}

    def event(self):
        self.heard[self.name] = self.heard.get(self.name, 0) + 1
        return {"of": self.name, "heard": dict(self.heard)}

    def receive(self, stamp):
        for name, count in stamp["heard"].items():
            self.heard[name] = max(count, self.heard.get(name, 0))
        return self.event()

    def before(self, a, b):
        own = a["heard"][a["of"]]
        return b["heard"].get(a["of"], 0) >= own and a != b
