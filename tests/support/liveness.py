"""Measures the longest call of each kind while one tolerated fault lasts, and checks the effects of all calls.

    python -m tests.support.liveness --seeds 10                      every fault, on 3 and 5 simulated nodes
    python -m tests.support.liveness --real                          the table's first three rows on real processes
    python -m tests.support.liveness --real --old DIRECTORY n1,n2    these nodes and a second client run that source

The load is that of checked_load.py. The nodes have default settings, and the client is told of no fault. The exit
status is 1 if a call has failed or exceeded its bound, or if an effect was lost or repeated.
"""

import argparse
import asyncio
import json
import os
import random
import signal
import sys
import tempfile
from collections import defaultdict
from contextlib import AsyncExitStack, asynccontextmanager, nullcontext, suppress
from itertools import product
from math import inf
from pathlib import Path
from subprocess import PIPE

import gostore as gs
from gostore.common.link_fault import LinkFault
from tests.hosts.conftest import SECRET, NodeProcess
from tests.support import checked_load
from tests.support.checked_load import CALLS, CheckedLoad

VICTIM = "n3"
ONSET_S = (0.1, 0.3)
"""The fault begins at a random time in this range, so that each seed interrupts the calls at other steps."""


async def repeat(begin, down_s, end, up_s):
    while True:
        await begin(VICTIM)
        await asyncio.sleep(down_s)
        await end()
        await asyncio.sleep(up_s)


async def cut_client(run):
    for direction in ("in", "out"):
        run.client._connected().endpoint.links.set(VICTIM, LinkFault(drop=1.0), direction)


# The bound in seconds, and the fault. Loss on all links has no bound but the deadline.
FAULTS = {
    "none": (1, lambda run: asyncio.sleep(0)),
    "kill": (2, lambda run: run.processes.kill(VICTIM)),
    "isolate": (2, lambda run: run.faults.isolate(VICTIM)),
    "mute": (2, lambda run: run.faults.isolate(VICTIM, direction="out")),
    "link": (2, lambda run: run.faults.partition(["n1"], [VICTIM])),
    "link1way": (2, lambda run: run.faults.partition(["n1"], [VICTIM], one_way=True)),
    "flap": (3, lambda run: repeat(run.faults.isolate, 3, run.faults.heal, 3)),
    "full": (3, lambda run: run.faults.full_disk(VICTIM)),
    "pause": (5, lambda run: run.processes.pause(VICTIM)),
    "deaf": (5, lambda run: run.faults.isolate(VICTIM, direction="in")),
    "onepeer": (5, lambda run: run.faults.partition([VICTIM], run.peers[1:])),
    "twolinks": (5, lambda run: run.faults.partition([VICTIM], run.peers[:2])),
    "client": (5, cut_client),
    "crashloop": (5, lambda run: repeat(run.processes.kill, 1, lambda: run.processes.restart(VICTIM), 2)),
    "disk0.3": (5, lambda run: run.faults.slow_disk(VICTIM, 0.3)),
    "disk2": (5, lambda run: run.faults.slow_disk(VICTIM, 2)),
    "stall": (5, lambda run: run.faults.slow_disk(VICTIM, 60)),
    "busy": (5, lambda run: run.faults.busy(VICTIM, 0.2)),
    "skew": (5, lambda run: run.faults.skew(VICTIM, 86400)),
    "delay0.3": (5, lambda run: run.faults.delay(0.3, source=VICTIM)),
    "nodeloss30": (5, lambda run: run.faults.loss(0.3, source=VICTIM)),
    "loss10": (inf, lambda run: run.faults.loss(0.1)),
    "loss30": (inf, lambda run: run.faults.loss(0.3)),
}
ONLY_SIMULATED = ("full", "disk0.3", "disk2", "stall", "busy", "skew")
FIRST_ROWS = ("kill", "isolate", "mute", "link")
"""The faults of the first three rows of the manual's table."""


class Run:
    """One load under one fault. ``client`` makes the calls, and ``processes`` kills, restarts and pauses nodes."""

    def __init__(self, cluster, client, processes, seed):
        self.cluster, self.faults, self.client, self.processes = cluster, cluster.faults, client, processes
        self.load = CheckedLoad(client, seed)
        rng = random.Random(seed)
        self.onset_s = rng.uniform(*ONSET_S)
        self.peers = sorted(set(cluster.nodes) - {VICTIM})
        rng.shuffle(self.peers)

    async def inject(self, fault):
        await asyncio.sleep(self.onset_s)
        await fault(self)

    async def measure(self, name, seconds, calls, other=None):
        """Return the load with its results. ``other`` is a further client, which runs beside it."""
        await self.load.prepare()
        await self.cluster.wait_settled(120)
        async with self.load.watching():
            injection = asyncio.ensure_future(self.inject(FAULTS[name][1]))
            async with other.calling() if other else nullcontext():
                await self.load.repeat(seconds, calls)
            injection.cancel()
            with suppress(asyncio.CancelledError):
                await injection
            # Attempts that were held up get their chance to take effect a second time.
            await self.faults.heal()
            if name == "pause":
                await self.processes.resume(VICTIM)
        await asyncio.sleep(1)
        await self.load.check()
        if other:
            self.load.wrong_effects += [f"other client: {text}" for text in (await other.check())["wrong_effects"]]
        return self.load


def simulate(name, nodes, seed, seconds, calls=CALLS, **options):
    with gs.simulate(nodes, seed=seed, hashed=False, routing="connect", **options) as cluster:
        return cluster.run(Run(cluster, cluster, cluster.faults, seed).measure(name, seconds, calls))


class Processes:
    """Real nodes. ``sources`` names the directory of another release for some of them."""

    def __init__(self, directory, sources):
        self.directory, self.sources, self.nodes = Path(directory), sources, {}

    async def restart(self, name):
        settings = {"host": "127.0.0.1"} | ({"join": [self.nodes["n1"].address]} if self.nodes else {})
        if name in self.nodes:
            settings |= {port: self.nodes[name].ready[port] for port in ("tcp_port", "udp_port")}

        def start():
            self.nodes[name] = NodeProcess(self.directory / name, name, source=self.sources.get(name), **settings)

        await asyncio.to_thread(start)

    async def kill(self, name):
        self.nodes[name].stop()

    async def stop(self, name):
        """Stop a node gracefully, as a process manager does."""
        self.nodes[name].process.terminate()
        assert await asyncio.to_thread(self.nodes[name].process.wait) == 0, self.nodes[name].log.read_text()
        self.nodes[name].stop()

    async def pause(self, name):
        self.nodes[name].process.send_signal(signal.SIGSTOP)

    async def resume(self, name):
        self.nodes[name].process.send_signal(signal.SIGCONT)


class OtherClient:
    """The same load in a process of its own, with the client of the release in the directory ``source``."""

    def __init__(self, process):
        self.process = process

    @classmethod
    @asynccontextmanager
    async def start(cls, source, address, name, seed, calls, pause_s=0.0, folder=None):
        """With a ``folder``, the process also runs an app with a load, whose directory is there."""
        program = Path(checked_load.__file__).with_stem("checked_app" if folder else "checked_load")
        command = [sys.executable, "-P", program, address, name, str(seed), str(pause_s), *calls]
        environment = os.environ | {"PYTHONPATH": str(source), "GOSTORE_SECRET": SECRET}
        process = await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE, env=environment, cwd=folder)
        try:
            imported = (await process.stdout.readline()).decode()
            assert Path(imported).is_relative_to(source), f"the other client runs {imported!r}"
            yield cls(process)
        finally:
            with suppress(ProcessLookupError):
                process.kill()
            await process.communicate(b"")

    @asynccontextmanager
    async def calling(self):
        self.process.stdin.write(b"start\n")
        yield
        await self._ask(b"stop\n")

    async def check(self):
        """Return the fields of the load's result."""
        return json.loads(await self._ask(b"check\n"))

    async def _ask(self, command):
        self.process.stdin.write(command)
        answer = await self.process.stdout.readline()
        assert answer, "the other client has failed"
        return answer


def launch(name, nodes, seed, seconds, calls=CALLS, old=None):
    """Measure on real processes. ``old`` is the directory of another release, and the nodes that run it."""
    source, old_nodes = old or (None, ())

    async def main():
        for number in range(nodes):
            await processes.restart(f"n{number + 1}")
        address = processes.nodes["n1"].address
        async with AsyncExitStack() as stack:
            # The faults go through a connection of their own, so that the load's client learns nothing from them.
            cluster = (await stack.enter_async_context(gs.connect(address, SECRET))).cluster
            await cluster.wait_settled(120)
            client = await stack.enter_async_context(gs.connect(address, SECRET))
            other = old and await stack.enter_async_context(OtherClient.start(source, address, "other", seed, calls))
            return await Run(cluster, client, processes, seed).measure(name, seconds, calls, other)

    with tempfile.TemporaryDirectory() as directory:
        processes = Processes(directory, dict.fromkeys(old_nodes, source))
        try:
            return asyncio.run(main())
        finally:
            for node in processes.nodes.values():
                node.stop()


def too_slow(load, bound_s):
    return [f"{kind} took {took_s:.2f} s" for kind, took_s in load.longest_s.items() if took_s > bound_s]


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("faults", nargs="*", help=" ".join(FAULTS))
    parser.add_argument("--nodes", type=int, choices=(3, 5))
    parser.add_argument("--seeds", type=int, default=1)
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--calls", nargs="+", choices=CALLS, default=CALLS)
    parser.add_argument(
        "--latency", type=float, help="of simulated links; longer calls are fewer, and cost less CPU time"
    )
    parser.add_argument("--real", action="store_true")
    parser.add_argument("--old", nargs=2, metavar=("DIRECTORY", "NODES"), help="only the effects are judged then")
    args = parser.parse_args()
    if unknown := set(args.faults) - FAULTS.keys():
        parser.error(f"unknown faults: {sorted(unknown)}")
    if args.real and (args.latency is not None or set(args.faults) & set(ONLY_SIMULATED)):
        parser.error(f"--latency and the faults {ONLY_SIMULATED} are only simulated")
    if args.old and not args.real:
        parser.error("--old needs --real")
    if args.old:
        args.old = os.path.abspath(args.old[0]), args.old[1].split(",")
    return args


def main():
    args = parse_arguments()
    options = {} if args.latency is None else {"latency": args.latency}
    names = args.faults or (FIRST_ROWS if args.real else FAULTS)
    has_failed = False
    for name, nodes in product(names, [args.nodes] if args.nodes else [3, 5]):
        longest_s, problems, calls = defaultdict(float), [], 0
        for seed in range(args.first_seed, args.first_seed + args.seeds):
            case = (name, nodes, seed, args.seconds, args.calls)
            load = launch(*case, args.old) if args.real else simulate(*case, **options)
            for kind, took_s in load.longest_s.items():
                longest_s[kind] = max(longest_s[kind], took_s)
            calls += sum(map(len, load.took_s.values()))
            found = load.wrong_effects + load.errors + too_slow(load, FAULTS[name][0])
            problems += [f"\n    seed {seed}: {text}" for text in found]
            has_failed |= bool(load.wrong_effects if args.old else found)
        cells = "  ".join(f"{kind} {seconds:.1f}" for kind, seconds in sorted(longest_s.items()))
        print(f"{name:10} {nodes} nodes  {cells}  calls {calls}", *problems, flush=True)
    return has_failed


if __name__ == "__main__":
    raise SystemExit(main())
