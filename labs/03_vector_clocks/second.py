"""Another correct solution of lab 03: a sparse vector clock, whose timestamps also name the node of their event.

An event of n2 happened before every other event whose entry for n2 is at least as large, so one comparison is enough.
The numbers are the same as in a vector clock (Mattern, 1989).
"""


class Clock:
    def __init__(self, name, names):
        self.name = name
        self.vector = {}

    def event(self):
        self.vector[self.name] = self.vector.get(self.name, 0) + 1
        return {"node": self.name, "vector": dict(self.vector)}

    def receive(self, stamp):
        for name, count in stamp["vector"].items():
            self.vector[name] = max(count, self.vector.get(name, 0))
        return self.event()

    def before(self, a, b):
        own = a["vector"][a["node"]]
        return b["vector"].get(a["node"], 0) >= own and a != b
