"""Model checking with the crash that the class declares. The class and the invariant count in the same `Counter`."""

from collections import Counter

import gostore as gs

STATS = Counter()


def count(event):
    STATS[event] += 1


@gs.assumes(faults="crash-recovery", tolerates="minority")
class Total:
    def on_start(self):
        self.total = self.me.saved or 0

    def on_request(self, request):
        count(request.kind)
        if request.kind == "add":
            self.total += request.args[0]
            self.me.save(self.total)
            return True
        return self.total


def is_bounded(nodes):
    count("invariant")
    return all(0 <= node.total <= 3 for node in nodes.values())


ask = {"n1": [("add", 1), "read"], "n1/2": [("add", 2), "read"]}
result = gs.explore(Total, 2, ask=ask, check="counter", always=is_bounded)
print(STATS)
assert result.outcome == "holds", result
