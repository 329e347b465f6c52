"""The workloads, faults and independent checks of the replication protocols."""

import asyncio
import itertools
from contextlib import suppress

import gostore as gs

CLIENTS = ("alice", "bob", "carol")
PHASES = 10


class Clients:
    """Clients that send requests with unique values to random nodes, until they are stopped."""

    def __init__(self, trial, kinds, *, think_s, **options):
        self.trial = trial
        self.kinds = kinds
        self.think_s = think_s
        self.options = options
        self.values = itertools.count(1)
        self.last_written = None
        self.is_stopped = False

    def next_request(self):
        kind = self.trial.rng.choice(self.kinds)
        if kind == "read":
            return ("read",)
        expected = self.last_written
        self.last_written = next(self.values)
        return ("write", self.last_written) if kind == "write" else ("cas", expected, self.last_written)

    async def run_one(self, name):
        while not self.is_stopped:
            with suppress(gs.GoStoreError):  # the history records the error
                node = self.trial.rng.choice(self.trial.running)
                await self.trial.cluster.ask(node, *self.next_request(), client=name, **self.options)
            await self.trial.think(self.think_s)

    async def run_during(self, *faults):
        """Keep the clients busy during each of the ``faults`` in turn. Real processes only get the final requests."""
        if not self.trial.is_simulated:
            return

        async def inject():
            for fault in faults:
                await fault(self.trial)
            self.is_stopped = True

        await asyncio.gather(inject(), *map(self.run_one, CLIENTS))


async def random_faults(trial):
    await trial.under_faults(seconds=6)


async def failovers(trial, *, restarts=True):
    """Cut off a minority that often holds the leader, for about as long as an election takes, again and again.

    Random faults rarely make two leaders meet. Here, one partition follows another without a pause in which the logs
    could be repaired, and nodes lose power in between, so that they must remember the leaders that they have served.
    """
    cluster, rng, faults = trial.cluster, trial.rng, trial.cluster.faults
    for _ in range(PHASES):
        names = rng.sample(trial.names, len(trial.names))
        if rng.random() < 0.6:
            nodes = cluster.instances()
            names.sort(key=lambda name: getattr(nodes[name], "leader", None) != name)
        minority = (len(names) - 1) // 2
        if rng.random() < 0.25:  # one node is a bridge that still reaches both sides
            await faults.partition(names[:minority], names[minority + 1 :])
        else:
            await faults.partition(names[:minority], one_way=rng.random() < 0.2)
        if rng.random() < 0.3:
            await faults.delay(0.0, 0.2)
        await cluster.sleep(rng.uniform(0.3, 2.5))
        for name in rng.sample(names, rng.choice([0, 1, 2]) if restarts else 0):
            await faults.power_cut(name)
            await faults.restart(name)
        await faults.heal()


async def partitions(trial):
    await failovers(trial, restarts=False)


async def assert_progress(trial, byzantine=()):
    """Assert that every correct node serves a write, and that the next one reads it."""
    nodes = [name for name in trial.running if name not in byzantine]
    for writer, reader in zip(nodes, nodes[1:] + nodes[:1], strict=True):
        await trial.cluster.ask(writer, "write", "last", writer, timeout_s=90)
        assert await trial.cluster.ask(reader, "read", "last", timeout_s=90) == writer


def assert_one_log(cluster):
    """Assert that each life of each node has executed a prefix of one sequence, in which no request occurs twice."""
    executed = {}
    _, restarts = cluster.submissions()
    for position, delivery in enumerate(cluster.deliveries):
        life = 1 + sum(node == delivery.node and before <= position for node, before in restarts)
        executed.setdefault((delivery.node, life), []).append(delivery.value.id)
    longest = max(executed.values(), key=len)
    assert len(set(longest)) == len(longest), "a request was executed twice"
    for life, ids in executed.items():
        assert ids == longest[: len(ids)], f"the log of {life} differs"


def log_trial(*faults, byzantine=(), think_s=0.3, timeout_s=3.0):
    """Return the trial of a replicated log. Its clients retry early, so that many requests enter the log twice."""

    async def trial_of_log(trial):
        clients = Clients(
            trial, ["read", "write", "cas"], think_s=think_s, retry=not byzantine and 0.4, timeout_s=timeout_s
        )
        await clients.run_during(*faults)
        await assert_progress(trial, byzantine)
        assert_one_log(trial.cluster)
        assert gs.check(trial.cluster.history, "register")

    return trial_of_log


async def abd_trial(trial):
    await Clients(trial, ["read", "read", "write"], think_s=0.1, timeout_s=1.0).run_during(failovers, random_faults)
    await assert_progress(trial)
    assert gs.check(trial.cluster.history, "register")


def no_overwritten_read(history):
    """Dynamo's guarantee: no write lies completely between the write of a value and a read that returns it."""
    writes = {each.argument["args"][-1]: each for each in history if each.kind == "write"}
    completed = [write for write in writes.values() if write.known]
    for read in (each for each in history if each.kind == "read" and each.known):
        source = writes.get(read.result)
        assert read.result is None or source.invoked < read.returned
        for write in (write for write in completed if write.returned < read.invoked):
            assert source is not None, f"{read} misses {write}"
            assert not (source.known and source.returned < write.invoked), f"{read} misses {write}"


async def dynamo_trial(trial):
    await Clients(trial, ["read", "write"], think_s=0.2, timeout_s=1.0).run_during(failovers, random_faults)
    no_overwritten_read(list(trial.cluster.history))
    await assert_progress(trial)


async def paxos_trial(trial):
    cluster = trial.cluster

    async def propose(node):
        await trial.think(3.0)
        await trial.try_ask(node, "propose", node)

    if trial.is_simulated:
        await asyncio.gather(failovers(trial), *map(propose, trial.names))
        await random_faults(trial)
    replies = {await cluster.ask(node, "propose", node, timeout_s=90) for node in trial.names}
    await cluster.flush_events()
    decisions = replies | {delivery.value for delivery in cluster.deliveries}
    assert len(decisions) == 1
    assert decisions <= set(trial.names)
