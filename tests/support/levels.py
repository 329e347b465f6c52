"""Measures the nine pairs of consistency levels: ``python -m tests.support.levels`` prints the table of the manual.

Each message between nodes takes an exponentially distributed time. One client writes a counter through a random node,
and reads it through another as soon as the write has returned.
"""

from __future__ import annotations

import itertools
import random
import statistics
from typing import NamedTuple

import gostore as gs

LEVELS = ("one", "quorum", "all")
PAIRS = tuple(itertools.product(LEVELS, LEVELS))
DELAY_S = 0.02

EXPECTED_S = {"one": 0.0, "quorum": 1.25 * DELAY_S, "all": 2.75 * DELAY_S}
"""The mean latency under ``quorum`` with three replicas, by order statistics.

The asked replica waits for none, the faster or the slower of two round trips. Each has the distribution Gamma(2), so
the minimum has a mean of 5/4 delays, and the maximum of 11/4. The client's link and the disk add about a millisecond.
"""


class Measurement(NamedTuple):
    write_s: float
    read_s: float
    stale_share: float


def overlap(policy: str, write: str, read: str) -> bool:
    """Return whether the manual promises that a read sees every completed write."""
    if policy == "raft":
        return write == "all" or read != "one"
    return LEVELS.index(write) + LEVELS.index(read) + 2 > 3


def measure(policy: str, write: str, read: str, rounds: int, seed: int = 1) -> Measurement:
    rng = random.Random(seed)
    writes, reads, stale = [], [], 0

    async def scenario() -> None:
        nonlocal stale
        for number in range(1, rounds + 1):
            writer, reader = rng.sample(list(cluster.nodes), 2)
            began_s = cluster.sim.now
            await cluster.db.set("t", "k", number, consistency=write, via=writer)
            written_s = cluster.sim.now
            stale += await cluster.db.get("t", "k", consistency=read, via=reader) != number
            writes.append(written_s - began_s)
            reads.append(cluster.sim.now - written_s)

    settings = {"replication": policy, "shards": 1}
    with gs.simulate(3, seed=seed, db=settings, latency=lambda rng: rng.expovariate(1 / DELAY_S)) as cluster:
        cluster.db.create_container_sync("t")
        cluster.wait_settled_sync()
        cluster.run(scenario())
    return Measurement(statistics.mean(writes), statistics.mean(reads), stale / rounds)


if __name__ == "__main__":
    for policy, (write, read) in itertools.product(("quorum", "raft"), PAIRS):
        found = measure(policy, write, read, 500)
        print(
            f"{policy:6} write {write:6} {found.write_s * 1000:5.1f} ms  read {read:6} {found.read_s * 1000:5.1f} ms  "
            f"stale {found.stale_share:5.1%}"
        )
