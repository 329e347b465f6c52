"""A server of transactions under a load, in the model checker and in a fault search."""

import itertools

import gostore as gs

NUMBERS = itertools.count(1)
KEYS = ["x", "y"]


@gs.assumes(faults="crash-recovery")
class Database:
    def on_request(self, request):
        print("transaction", next(NUMBERS))
        steps = []
        for kind, key, value in request.args[0]:
            if kind == "append":
                self.me.storage[key] = [*self.me.storage.get(key, []), value]
            steps.append([kind, key, self.me.storage.get(key, []) if kind == "r" else value])
        return steps


with gs.simulate(Database, 1, seed=4) as cluster:
    cluster.load_sync("n1", "txn", transactions="append", clients=3, count=30, keys=3)
verdict = gs.check(cluster.history, "transactions")
assert verdict.outcome == "holds", verdict

ask = {
    "n1": [("txn", [["append", key, 1] for key in KEYS]), ("txn", [["r", "y", None]])],
    "n1/2": [("txn", [["r", key, None] for key in KEYS])],
}
spec = gs.Specification(Database, 1, ask=ask, check="transactions")
for result in gs.explore(spec), gs.search_faults(spec, seeds=5):
    assert result.outcome == "holds", result
