"""Prints the CPU time that a seed of ``gs.search_faults`` takes on the store: ``python -m tests.support.search_time``.

The program is correct, so no search ends early. Its service makes five payments, each in one transaction.
"""

import time
from contextlib import suppress

import gostore as gs


@gs.service("bank")
class Bank:
    @gs.remote
    async def pay(self, payment):
        async def transfer(t):
            if not await t.exists("bank", payment):
                t.set("bank", payment, True)
                t.add("bank", "alice", 10)

        await self.node.db.transact(transfer)


async def workload(cluster):
    for payment in "abcde":
        for node in cluster.nodes:
            with suppress(gs.GoStoreError):
                await cluster.call(node, "bank", "pay", payment, timeout_s=2)
                break
        await cluster.sleep(0.5)


def measure(faults):
    """Return the CPU seconds of the first seed and of the second."""
    began_s = {}

    async def setup(cluster):
        await cluster.db.create_container("bank")
        began_s.setdefault(cluster.seed, cpu_s())

    cpu_s = time.process_time  # A simulation replaces the function of that name by a virtual clock.
    options = {"setup": setup, "services": [Bank], "db": {"shards": 2}}
    assert gs.search_faults(3, workload, faults=faults, seeds=2, **options)
    return began_s[1] - began_s[0], cpu_s() - began_s[1]


if __name__ == "__main__":
    for faults in (None, "swarm"):
        print("faults={}: first seed {:.1f} CPU s, second seed {:.1f} CPU s".format(faults, *measure(faults)))
