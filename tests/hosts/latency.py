"""Compares Raft's write latency on dask workers with a simulation: ``python -m tests.hosts.latency``, as root.

Five nodes run on three workers in network namespaces, and the client in a fourth. A router holds every packet between
two workers back for 20 ms. One client sends its writes to the leader, each after the reply to the one before. The
simulation has the same load, with ``latency=0.02``.

A write waits for two syncs, for which the simulation assumes a fast disk. The first line is the plain comparison. Two
more show the disk's share: in the second, the simulation's syncs take as long as those of this machine, and in the
third, the nodes' data are in memory. The exit status is 1 if any two medians differ by more than 15 %.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path

import gostore as gs
from gostore.sim.machines.world import SYNC_S

from .dask_hosts import DaskHosts
from .namespaces import why_not

DELAY_S = 0.02
WRITES = 150
TOLERANCE = 0.15


async def median_ms(cluster, writes):
    """Return the median latency of writes to the leader. Its source also runs in the notebook."""
    await cluster.ask("n1", "write", 0, retry=True, timeout_s=60)
    states = await cluster.attributes()
    leader = next(name for name in states if "leader" in states[name]["role"].lower())
    table = await cluster.load(leader, lambda number: ("write", number), clients=1, count=writes)
    assert set(table["outcome"]) == {"ok"}, table["outcome"].value_counts()
    return float(table["latency_ms"].median())


ON_WORKERS = f"""
{inspect.getsource(median_ms)}
async with gs.launch(gs.algorithms.Raft, 5, on=client) as cluster:
    result = await median_ms(cluster, {WRITES})
result
"""


def measure_workers(parent: str | None) -> float:
    """Return the median in milliseconds on dask workers, with the nodes' data below the directory ``parent``."""
    with tempfile.TemporaryDirectory(dir=parent) as folder:
        hosts = DaskHosts(Path(folder), delay_s=DELAY_S)
        try:
            hosts.start_dask()
            return hosts.notebook().run(ON_WORKERS)
        finally:
            hosts.close()


async def measure_simulation(sync_s: float = SYNC_S) -> float:
    """Return the simulated median in milliseconds. A sync takes ``sync_s``, but no less than the default."""
    async with gs.simulate(gs.algorithms.Raft, 5, latency=DELAY_S, seed=1) as cluster:
        if sync_s > SYNC_S:
            for name in cluster.nodes:
                await cluster.faults.slow_disk(name, sync_s - SYNC_S)
        return await median_ms(cluster, WRITES)


def measure_sync_s() -> float:
    """Return the median time to append a record to a temporary file and sync it, without GoStore."""
    durations = []
    with tempfile.TemporaryFile(buffering=0) as file:
        for _ in range(WRITES):
            time.sleep(DELAY_S)  # the pace of the nodes' syncs
            begun_s = time.perf_counter()
            file.write(bytes(100))
            os.fdatasync(file.fileno())
            durations.append(time.perf_counter() - begun_s)
    return statistics.median(durations)


def main() -> None:
    if reason := why_not():
        sys.exit(reason)
    on_disk_ms = measure_workers(None)
    sync_s = measure_sync_s()
    simulated_ms = asyncio.run(measure_simulation())
    calibrated_ms = asyncio.run(measure_simulation(sync_s))
    comparisons = {
        "data on disk": (on_disk_ms, simulated_ms),
        f"data on disk, syncs of {sync_s * 1000:.1f} ms as measured": (on_disk_ms, calibrated_ms),
        "data in memory": (measure_workers("/dev/shm"), simulated_ms),
    }
    for title, (real, simulated) in comparisons.items():
        print(f"{title}: {real:.1f} ms on workers, {simulated:.1f} ms simulated ({real / simulated - 1:+.1%})")
    sys.exit(any(abs(real / simulated - 1) > TOLERANCE for real, simulated in comparisons.values()))


if __name__ == "__main__":
    main()
