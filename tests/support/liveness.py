"""Measures the longest call of each kind while one tolerated fault lasts, and checks counters afterwards.

    python -m tests.support.liveness --seeds 10                      every fault, on 3 and 5 simulated nodes
    python -m tests.support.liveness --real --nodes 5 kill link      real processes
    python -m tests.support.liveness --real --old DIRECTORY n1,n2    these nodes run the source in that directory

Each kind of call has a closed loop. The nodes have default settings, and the client is told of no fault.
"""

import argparse
import asyncio
import random
import signal
import tempfile
from collections import Counter, defaultdict
from contextlib import suppress
from itertools import product
from math import inf
from pathlib import Path

import gostore as gs
from gostore.core.link_fault import LinkFault
from tests.hosts.conftest import SECRET, NodeProcess

VICTIM = "n3"
DIRECTORIES = 8
KEYS = 16
FILE_BYTES = 9000


async def repeat(run, begin, down_s, end, up_s):
    while True:
        run.onsets_s.append(run.now())
        await begin(VICTIM)
        await asyncio.sleep(down_s)
        await end()
        await asyncio.sleep(up_s)


async def cut_client(run):
    for direction in ("in", "out"):
        run.cluster._connected().endpoint.links.set(VICTIM, LinkFault(drop=1.0), direction)


# The bound in seconds, and the fault. Loss on all links has no bound but the deadline.
FAULTS = {
    "none": (1, lambda run: asyncio.sleep(0)),
    "kill": (2, lambda run: run.processes.kill(VICTIM)),
    "isolate": (2, lambda run: run.faults.isolate(VICTIM)),
    "mute": (2, lambda run: run.faults.isolate(VICTIM, direction="out")),
    "link": (2, lambda run: run.faults.partition(["n1"], [VICTIM])),
    "link1way": (2, lambda run: run.faults.partition(["n1"], [VICTIM], one_way=True)),
    "flap": (3, lambda run: repeat(run, run.faults.isolate, 3, run.faults.heal, 3)),
    "full": (3, lambda run: run.faults.full_disk(VICTIM)),
    "pause": (5, lambda run: run.processes.pause(VICTIM)),
    "deaf": (5, lambda run: run.faults.isolate(VICTIM, direction="in")),
    "onepeer": (5, lambda run: run.faults.partition([VICTIM], run.peers[1:])),
    "twolinks": (5, lambda run: run.faults.partition([VICTIM], run.peers[:2])),
    "client": (5, cut_client),
    "crashloop": (5, lambda run: repeat(run, run.processes.kill, 1, lambda: run.processes.restart(VICTIM), 2)),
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


class Run:
    """One load under one fault. ``exempt`` counts the slow or failed copies that were in flight at its onset."""

    def __init__(self, cluster, processes, seed):
        self.cluster, self.faults, self.processes = cluster, cluster.faults, processes
        self.rng = random.Random(seed)
        self.peers = sorted(set(cluster.nodes) - {VICTIM})
        self.rng.shuffle(self.peers)
        self.onsets_s = []
        self.took_s = defaultdict(list)
        self.errors = []
        self.exempt = 0
        self.least, self.most = Counter(), Counter()
        self.wrong_counters = []

    def now(self):
        return asyncio.get_running_loop().time()

    def path(self, name=None):
        return f"/d{self.rng.randrange(DIRECTORIES)}/{name or self.rng.random()}"

    def key(self, prefix):
        return f"{prefix}{self.rng.randrange(KEYS)}"

    async def count(self, call, *counters):
        self.most.update(counters)
        try:
            await call
        except gs.GoStoreError as error:
            if error.definite:
                self.most.subtract(counters)
            raise
        self.least.update(counters)

    async def get(self):
        await self.cluster.db.get("t", self.key("k"), default=0)

    async def add(self):
        key = self.key("k")
        await self.count(self.cluster.db.add("t", key, 1), key)

    async def transaction(self):
        keys = self.key("a"), self.key("b")
        transaction = self.cluster.db.transaction()
        for key in keys:
            transaction.add("t", key, 1)
        await self.count(transaction.commit(), *keys)

    async def read(self):
        assert len(await self.cluster.fs.read(self.path("r"))) == FILE_BYTES

    async def write(self):
        await self.cluster.fs.write(self.path(), self.rng.randbytes(FILE_BYTES))

    async def copy(self):
        await self.cluster.fs.copy(self.path("r"), self.path())  # A repeated copy would raise AlreadyExists.

    async def append(self):
        path = self.path("tally")
        await self.count(self.cluster.fs.append(path, b"x"), path)

    async def loop(self, call, until_s, bound_s):
        while self.now() < until_s:
            await asyncio.sleep(self.rng.uniform(0.2, 0.6))
            began_s, errors = self.now(), []
            try:
                await call()
            except gs.GoStoreError as error:
                errors.append(error)
            took_s = self.now() - began_s
            was_in_flight = call == self.copy and any(0 <= onset_s - began_s < 0.1 for onset_s in self.onsets_s)
            if was_in_flight and (took_s > bound_s or any(not error.definite for error in errors)):
                self.exempt += 1
            else:
                self.took_s[call.__name__].append(took_s)
                self.errors += [f"{call.__name__}: {error!r}" for error in errors]

    async def inject(self, fault):
        await asyncio.sleep(0.5)
        self.onsets_s.append(self.now())
        await fault(self)

    async def prepare(self):
        cluster = self.cluster
        await cluster.db.create_container("t")
        for number in range(DIRECTORIES):
            await cluster.fs.write(f"/d{number}/r", self.rng.randbytes(FILE_BYTES))
            await cluster.fs.write(f"/d{number}/tally", b"")
        await cluster.wait_settled()
        await self.get()

    async def measure(self, name, seconds):
        await self.prepare()
        bound_s, fault = FAULTS[name]
        injection = asyncio.ensure_future(self.inject(fault))
        calls = (self.get, self.add, self.transaction, self.read, self.write, self.copy, self.append)
        await asyncio.gather(*(self.loop(call, self.now() + seconds, bound_s) for call in calls))
        injection.cancel()
        with suppress(asyncio.CancelledError):
            await injection
        # Attempts that were held up get their chance to take effect a second time.
        await self.faults.heal()
        if name == "pause":
            await self.processes.resume(VICTIM)
        await asyncio.sleep(1)
        await asyncio.gather(*map(self.check, self.most))
        return self

    async def check(self, counter):
        if counter.startswith("/"):
            value = len(await self.cluster.fs.read(counter))
        else:
            value = await self.cluster.db.get("t", counter, default=0)
        if not self.least[counter] <= value <= self.most[counter]:
            self.wrong_counters.append(f"{counter} is {value}, not {self.least[counter]} to {self.most[counter]}")

    @property
    def longest_s(self):
        return max(map(max, self.took_s.values()))


def simulate(name, nodes, seed, seconds):
    with gs.simulate(nodes, seed=seed, hashed=False, routing="connect") as cluster:
        return cluster.run(Run(cluster, cluster.faults, seed).measure(name, seconds))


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

    async def pause(self, name):
        self.nodes[name].process.send_signal(signal.SIGSTOP)

    async def resume(self, name):
        self.nodes[name].process.send_signal(signal.SIGCONT)


def launch(name, nodes, seed, seconds, sources):
    async def main():
        for number in range(nodes):
            await processes.restart(f"n{number + 1}")
        async with gs.connect(processes.nodes["n1"].address, SECRET) as client:
            await client.cluster.wait_settled(120)
            return await Run(client.cluster, processes, seed).measure(name, seconds)

    with tempfile.TemporaryDirectory() as directory:
        processes = Processes(directory, sources)
        try:
            return asyncio.run(main())
        finally:
            for node in processes.nodes.values():
                node.stop()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("faults", nargs="*", help=" ".join(FAULTS))
    parser.add_argument("--nodes", type=int, choices=(3, 5))
    parser.add_argument("--seeds", type=int, default=1)
    parser.add_argument("--first-seed", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=10)
    parser.add_argument("--real", action="store_true")
    parser.add_argument("--old", nargs=2, metavar=("DIRECTORY", "NODES"), help="only the counters are judged then")
    args = parser.parse_args()
    if args.old and not args.real:
        parser.error("--old needs --real")
    sources = dict.fromkeys(args.old[1].split(","), args.old[0]) if args.old else {}
    names = args.faults or [name for name in FAULTS if not (args.real and name in ONLY_SIMULATED)]
    has_failed = False
    for name, nodes in product(names, [args.nodes] if args.nodes else [3, 5]):
        longest_s, problems, exempt, increments = defaultdict(float), [], 0, 0
        for seed in range(args.first_seed, args.first_seed + args.seeds):
            case = (name, nodes, seed, args.seconds)
            run = launch(*case, sources) if args.real else simulate(*case)
            for kind, times_s in run.took_s.items():
                longest_s[kind] = max(longest_s[kind], *times_s)
            exempt += run.exempt
            increments += run.least.total()
            slow = [f"{run.longest_s:.2f} s exceed the bound"] if run.longest_s > FAULTS[name][0] else []
            problems += [f"\n    seed {seed}: {text}" for text in run.wrong_counters + run.errors + slow]
            has_failed |= bool(run.wrong_counters if args.old else problems)
        cells = "  ".join(f"{kind} {seconds:.1f}" for kind, seconds in sorted(longest_s.items()))
        print(f"{name:10} {nodes} nodes  {cells}  exempt {exempt}  increments {increments}", *problems, flush=True)
    return has_failed


if __name__ == "__main__":
    raise SystemExit(main())
