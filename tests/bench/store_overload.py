"""Overloads three real nodes with file writes, and exits with 1 if they serve less than 70 % of their peak rate.

    python -m tests.bench.store_overload

The nodes share one core and the clients get the others, so that offering more takes no time from the nodes. Linux only.
The files are chunked, because with cheaper requests, offering five times the peak would saturate the clients.
"""

import asyncio
import os
import secrets
import sys
from contextlib import AsyncExitStack

import gostore as gs
from tests.support.overload import peak_rate, served_rate


def write(client, number):
    return client.fs.write(f"/{number % 7}/{secrets.token_hex(8)}", secrets.token_bytes(20_000))


async def main():
    nodes_core, *clients_cores = os.sched_getaffinity(0)
    secret = secrets.token_hex(16)
    async with gs.launch(3, secret=secret) as cluster, AsyncExitStack() as stack:
        await cluster.wait_settled()
        address = (await cluster.snapshot())["nodes"][0]["address"]
        clients = [await stack.enter_async_context(gs.connect(address, secret)) for _ in range(16)]
        for pid in [os.getpid(), *cluster.pids()]:
            for thread in os.listdir(f"/proc/{pid}/task"):
                os.sched_setaffinity(int(thread), clients_cores if pid == os.getpid() else [nodes_core])
        await peak_rate(clients, write, 8)  # A new cluster is slower, which would understate the peak.
        rates = {tasks: await peak_rate(clients[:1], write, 2, tasks) for tasks in (16, 64, 128)}
        tasks = max(rates, key=rates.get)
        print(f"best two seconds: {rates[tasks]:.0f}/s, with {tasks} tasks")
        shares = []
        for connections in (1, 16):
            for times in (2, 5):
                # The store fills up and the machine's speed drifts, so each overload has its own reference.
                peak = await peak_rate(clients[:1], write, 6, tasks)
                shares.append(await served_rate(clients[:connections], write, times * peak, 10) / peak)
                print(
                    f"{times} times the peak from {connections} connections: {shares[-1]:.0%} of {peak:.0f}/s",
                    flush=True,
                )
        offline = [event for event in cluster.events if event.kind == "member" and event.data["state"] == "offline"]
        print(f"refusals: {(await cluster.totals())['comm']['overload_refusals']}; declared offline: {len(offline)}")
        return min(shares) >= 0.7 and not offline


if __name__ == "__main__":
    sys.exit(not asyncio.run(main()))
