"""Compares the median round trips of a load's calls in both engines: ``python tests/bench/round_trips.py``.

A round trip is two delays. The latency without a delay is subtracted, because it is CPU time and syncs.
"""

import sys

import gostore as gs

DELAY_S = 0.02
DIFFERENCE_MAX = 0.25


def measure(start):
    async def transaction(key):
        async with cluster.db.transaction() as t:
            t.set("c", str(key), await t.get("c", str(key), default=0) + 1)

    requests = {
        "get": lambda key: ("get", "c", str(key)),
        "set": lambda key: ("set", "c", str(key), 1),
        "transaction": transaction,
        "file write": lambda rng, key: ("fs.write", f"/{key}", rng.randbytes(20_000)),
    }

    def medians_ms():
        tables = {name: cluster.load_sync(None, one, clients=1, count=60) for name, one in requests.items()}
        return {name: table.latency_ms.median() for name, table in tables.items()}

    with start(5, db={"shards": 4}) as cluster:
        cluster.db.create_container_sync("c")
        cluster.wait_settled_sync()
        plain = medians_ms()
        cluster.faults.delay_sync(DELAY_S)
        return {name: ((ms - plain[name]) / (2000 * DELAY_S), ms) for name, ms in medians_ms().items()}


def main():
    simulated, real = measure(gs.simulate), measure(gs.launch)
    for name in real:
        print("{}: simulated {:.2f} ({:.0f} ms), real {:.2f} ({:.0f} ms)".format(name, *simulated[name], *real[name]))
    return any(abs(simulated[name][0] / real[name][0] - 1) > DIFFERENCE_MAX for name in real)


if __name__ == "__main__":
    sys.exit(main())
