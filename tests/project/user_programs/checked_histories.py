"""Histories that are written by hand: a register under three models, and a model of the user's own."""

import gostore as gs

history = gs.check.History("register")
for client, kind, value in [("A", "write", 1), ("B", "read", 1), ("B", "write", 2), ("C", "read", 1), ("C", "read", 2)]:
    operation = history.invoke(client, kind, "x", value if kind == "write" else None)
    history.ok(operation, value if kind == "read" else None)
for consistency in "sequential", "causal", "monotonic-reads":
    verdict = gs.check(history, consistency=consistency)
    assert verdict.outcome == "holds", verdict

LIMITS = {"capacity": 2}
REFUSALS = []


class BoundedStack:
    initial = ()

    def step(self, state, operation):
        if operation.kind == "push":
            fits = len(state) < LIMITS["capacity"]
            if operation.known and operation.result != fits:
                return gs.check.REFUSED
            return (*state, operation.argument) if fits else state
        return state[:-1] if state and operation.result == state[-1] else gs.check.REFUSED


class Stack:
    def on_start(self):
        self.items = []

    def on_request(self, request):
        if request.kind == "pop":
            return self.items.pop()
        if len(self.items) == LIMITS["capacity"]:
            REFUSALS.append(request.args[0])
            return False
        self.items.append(request.args[0])
        return True


with gs.simulate(Stack, 1) as cluster:
    for request in ("push", 1), ("push", 2), ("push", 3), ("pop",):
        cluster.ask_sync("n1", *request)
verdict = gs.check(cluster.history, BoundedStack)
assert verdict.outcome == "holds", verdict
