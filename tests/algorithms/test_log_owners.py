"""One contract for command IDs: every owner of a log, over every log, executes each command exactly once."""

import asyncio
import random

import pytest

import gostore as gs
from gostore import algorithms
from gostore.algorithms.shards import Shards, Watch
from gostore.algorithms.state_machines import Command, Result
from gostore.protocol.assumptions import assumptions_of

pytestmark = pytest.mark.filterwarnings("ignore:.*as ill-formed")  # Tampering breaks signatures.

CLIENTS = 32
LOGS = [
    name
    for name in algorithms.MODULES
    if (gs.solved_problem(getattr(algorithms, name)) or [None])[0] == "state machine replication"
]
QUICK = ("SnapshotRaft", "PBFT")


class Counter:
    total = 0

    def add(self):
        self.total += 1
        return self.total


class Forgetful(algorithms.SnapshotRaft):
    RESULTS_MAX = 64  # one batch, so that a short run reaches the sessions


class Sharded:
    def __init__(self, me, log):
        self.shards = me.use(Shards, state_machine=Counter, count=1, replicas=4, log=log)

    async def on_request(self, request):
        return await self.shards.ask(0, "add")


class Numbering:
    """A user's class, which numbers its concurrent commands as those of one client."""

    def __init__(self, me, log):
        self.me = me
        self.log = me.use(log, state_machine=Counter)
        self.count = 0

    async def on_request(self, request):
        self.count += 1
        command_id = ("ann", *request.args) if request.args else (self.me.name, self.me.life, self.count)
        try:
            return await self.log.submit(Command(command_id, self.me.name, "add"))
        except ValueError:
            return "forgotten"


def run_with_faults(protocol, log, nodes, request, **options):
    """Load the last two nodes during the faults that ``log`` tolerates, and return the cluster and the results."""
    assumed = assumptions_of(log)
    byzantine = {"n2": "tampering"} if assumed.faults == "byzantine" else None

    async def disturb():
        if assumed.channels == "lossy":
            await cluster.faults.loss(0.03)
        await cluster.sleep(0.02)
        victim = "n2" if byzantine else "n1"
        await cluster.faults.kill(victim)
        if assumed.faults != "crash-stop":
            await cluster.faults.restart(victim)

    async def run():
        load = cluster.load(list(cluster.nodes)[-2:], request, clients=CLIENTS, timeout_s=600, **options)
        return (await asyncio.gather(load, disturb()))[0]

    with gs.simulate(protocol, nodes, seed=1, latency=0.005, channels=assumed.channels, byzantine=byzantine) as cluster:
        await_leader = {"clients": 1, "count": 1, "timeout_s": 600}
        cluster.load_sync("n3", request, **(options | await_leader))
        table = cluster.run(run())
    assert not cluster.failures
    assert set(table.outcome) == {"ok"}
    return cluster, list(table.result)


def every_log(*quick):
    cases = [pytest.param(name, marks=() if name in quick else pytest.mark.slow) for name in LOGS]
    return pytest.mark.parametrize("name", cases)


def log_called(name):
    return gs.role(Forgetful, snapshot_interval=5) if name == "SnapshotRaft" else getattr(algorithms, name)


@pytest.mark.slow
@every_log(*QUICK)
@pytest.mark.parametrize(("owner", "nodes"), [(Sharded, 5), (Numbering, 4)])
def test_an_owner_gets_each_command_executed_once(owner, nodes, name):
    log = log_called(name)
    count = 250 if name == "SnapshotRaft" else 2 * CLIENTS
    _, totals = run_with_faults(gs.role(owner, log=log), log, nodes, "add", count=count)
    assert sorted(totals) == list(range(2, count + 2))


@pytest.mark.slow
@every_log("SnapshotRaft")
@pytest.mark.filterwarnings("ignore:.*Spanner assumes")  # Only its logs tolerate a Byzantine node.
def test_spanner_is_strictly_serializable_over_every_log(name):
    log = log_called(name)
    spanner = gs.role(algorithms.Spanner, log=log, shards=1, replicas=4)
    cluster, _ = run_with_faults(spanner, log, 5, "txn", count=CLIENTS + 8, transactions="append", keys=200)
    assert gs.check(cluster, "transactions", consistency="strict-serializable")


@pytest.mark.slow
def test_the_master_of_a_chain_decides_each_change_once():
    chain = gs.role(algorithms.ChainWithMaster, state_machine=Counter)
    _, totals = run_with_faults(chain, chain, 4, "add", count=2 * CLIENTS)
    assert sorted(totals) == list(range(2, 2 * CLIENTS + 2))


class LyingShards(Shards):
    async def on_call(self, sender, message):
        for replica in ("n2", "n3", "n4"):
            await self.me.call(replica, Watch(0, "add", (), 1), 5)
        return Result(message.command.id, -1), self.me.name


class NamedShards:
    layer = Shards

    def __init__(self, me):
        self.shards = me.use(self.layer, name="shards", state_machine=Counter, count=1, replicas=4, log=algorithms.PBFT)

    async def on_request(self, request):
        return await self.shards.ask(0, "add")


class Liar(NamedShards):
    layer = LyingShards


@pytest.mark.slow
def test_shards_believes_no_single_byzantine_replica():
    with gs.simulate(NamedShards, 5, channels="reliable", byzantine={"n1": Liar}) as cluster:
        assert [cluster.ask_sync(node, "add") for node in ("n5", "n2", "n5")] == [1, 2, 3]


@gs.assumes(faults="byzantine", tolerates="minority")
class LocalLog:
    """A user's log without the library's signatures. One client that asks all replicas keeps them equal."""

    def __init__(self, me, state_machine):
        self.me = me
        self.machine = state_machine()

    def submit(self, command):
        future = self.me.future()
        self.me.spawn(self.execute(future))
        return future

    async def execute(self, future):
        if self.me.name in ("n1", "n2"):  # the largest minority lies, and is faster
            future.set_result(-1)
        else:
            await self.me.sleep(0.1)
            future.set_result(self.machine.add())


class OverLocalLog(Sharded):
    def __init__(self, me):
        self.shards = me.use(Shards, state_machine=Counter, count=1, replicas=5, log=gs.role(LocalLog))


@pytest.mark.slow
def test_shards_outvotes_as_many_replicas_as_a_log_declares():
    with gs.simulate(OverLocalLog, 6) as cluster:
        assert [cluster.ask_sync("n6", "add") for _ in range(2)] == [1, 2]


@pytest.mark.slow
def test_submitted_ids_are_executed_once_in_any_order_and_leave_few_results():
    numbers = random.Random(1).sample(range(1, 121), 120)
    with gs.simulate(gs.role(Numbering, log=log_called("SnapshotRaft")), 1) as cluster:
        assert [cluster.ask_sync("n1", "add", number) for number in numbers] == list(range(1, 121))
        cluster.faults.restart_sync("n1")
        assert cluster.ask_sync("n1", "add", numbers[-1]) == 120
        for number in numbers:
            assert cluster.ask_sync("n1", "add", number) in (numbers.index(number) + 1, "forgotten")
        log = cluster.instances()["n1"].log
        assert log.machine.total == 120
        assert (len(log.sessions), len(log._slots), list(log._series.values())) == (1, 1, [[1, 121]])


@pytest.mark.slow
def test_a_node_that_was_cut_off_gets_the_results_of_its_overtaken_commands():
    log = gs.role(Forgetful, snapshot_interval=5, leader="n1")

    async def overtake():
        await cluster.faults.loss(1, source="n1", target="n3")
        waiting = asyncio.gather(*[cluster.ask("n3", "add", number) for number in (2, 1)])
        await cluster.load("n1", lambda number: ("add", 10 + number), clients=8, count=100)
        await cluster.faults.heal()
        return await waiting

    with gs.simulate(gs.role(Numbering, log=log), 3, latency=0.002) as cluster:
        cluster.ask_sync("n3", "add", 0)
        assert all(total in range(2, 30) for total in cluster.run(overtake()))


@pytest.mark.slow
def test_a_series_of_submitted_ids_takes_one_session():
    with gs.simulate(gs.role(Numbering, log=Forgetful), 1) as cluster:
        cluster.load_sync("n1", "add", clients=1, count=100)
        assert len(cluster.instances()["n1"].log.sessions) == 1


@pytest.mark.slow
def test_one_time_clients_leave_no_sessions_and_are_served_once(tmp_path):
    protocol = gs.role(Forgetful, state_machine=Counter, leader="n1", snapshot_interval=10)
    with gs.simulate(protocol, 3, seed=1, latency=0.005) as cluster:
        table = cluster.load_sync(None, "add", rate=200, count=200, retry=0.015)
        cluster.faults.restart_sync("n2")
        assert sorted(table.result) == list(range(1, 201))
        assert all(0 < len(node.sessions) < 30 for node in cluster.instances().values())
        assert gs.replay(cluster.recording_sync().save(tmp_path / "run.gsrec"), protocol).reproduced
