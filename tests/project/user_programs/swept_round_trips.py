"""A sweep of a simulation, stored in a file and compared with theory."""

import gostore as gs

SETTINGS = {"pings": 20, "mean_latency_s": 0.01}
runs = 0


class Ping:
    async def on_request(self, request):
        began_s = self.me.now()
        for peer in self.me.peers:
            await self.me.call(peer, "ping")
        return self.me.now() - began_s

    def on_call(self, sender, message):
        return "pong"


def round_trips(seed, nodes):
    global runs
    runs += 1
    with gs.simulate(Ping, nodes, seed=seed, latency=lambda rng: rng.expovariate(1 / SETTINGS["mean_latency_s"])) as c:
        times_s = [c.ask_sync("n1", "go") for _ in range(SETTINGS["pings"])]
        return {"time_ms": 1000 * sum(times_s) / len(times_s), "messages": c.totals_sync()["sent"]}


if __name__ == "__main__":
    for _ in range(2):
        table = gs.sweep(round_trips, nodes=[2, 4], seeds=5, file="rows.jsonl")
        assert "run_warnings" not in table and not table.error.fillna("").any(), table
    for column, theory in ("time_ms", lambda nodes: 20 * (nodes - 1)), ("messages", {2: 40, 4: 120}):
        comparison = gs.compare(table, "nodes", column, theory, statistic="mean")
        assert comparison.agrees.all(), comparison
    assert len(gs.read_sweep("rows.jsonl")) == 10
