"""The amortized cost of overwrites and deletions beside other files, on three simulated nodes.

``python tests/support/overwrite_cost.py OTHERS COUNT`` makes ``COUNT`` changes of each kind, five a second. Its
figures include a final ``wait_settled``, so that no collection is left unpaid.
"""

import os
import random
import sys

import gostore as gs

SIZE_BYTES = 9000
INTERVAL_S = 0.2
NODES = 3


async def measure(cluster, change, count, live_chunks):
    await cluster.wait_settled()
    before = await cluster.totals()
    began_s = os.times().user  # In a simulation, time.process_time is virtual.
    garbage_max = 0
    for number in range(count):
        await change(number)
        await cluster.sleep(INTERVAL_S)
        held, _ = cluster.running()["n1"].fs.holder.figures()
        garbage_max = max(garbage_max, held - live_chunks)
    await cluster.wait_settled()
    cpu_s = os.times().user - began_s
    after = await cluster.totals()
    assert after["blobs"]["blobs"] == NODES * live_chunks
    print(
        f"{change.__name__}: {(after['bytes'] - before['bytes']) / count / 1000:.1f} kB and "
        f"{1000 * cpu_s / count:.1f} CPU ms each, {after['fs']['collections'] - before['fs']['collections']} "
        f"collections, at most {garbage_max} chunks of garbage",
        flush=True,
    )


async def main(cluster, others, count):
    async def overwrite(number):
        await cluster.fs.write("/state", rng.randbytes(SIZE_BYTES))

    async def create_and_delete(number):
        await cluster.fs.write(f"/{number}", rng.randbytes(SIZE_BYTES))
        await cluster.fs.delete(f"/{number}")

    rng = random.Random(1)
    await cluster.fs.write_many((f"/archive/{number}", rng.randbytes(SIZE_BYTES)) for number in range(others))
    await overwrite(0)
    for change in (overwrite, create_and_delete):
        await measure(cluster, change, count, others + 1)


if __name__ == "__main__":
    with gs.simulate(NODES, seed=1, hashed=False, db={"shards": 4}) as simulation:
        simulation.run(main(simulation, int(sys.argv[1]), int(sys.argv[2])))
