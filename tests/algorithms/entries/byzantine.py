"""The entries that need signatures, apart from PBFT and Streamlet."""

import gostore as gs
from gostore.algorithms.dolev_strong import Conspirator
from gostore.algorithms.mistakes import dolev_strong, hotstuff
from tests.algorithms.entries.replication import BYZANTINE_LOG, DELAY_S, cost_of
from tests.algorithms.entry import TWINS, Cost, Entry, sent
from tests.algorithms.fault_schedules import partitions, short_faults
from tests.algorithms.networks import settled

TITLE = "Agreement with signatures"


def dolev_strong_costs():
    for size, faulty in ((4, 1), (7, 5)):
        with settled(gs.role(gs.algorithms.DolevStrong, faulty_max=faulty), size) as cluster:
            yield Cost(cluster.totals_sync()["rounds"], faulty + 1, f"rounds, n = {size}, f = {faulty}")
            yield Cost(sent(cluster), (size - 1) ** 2, f"messages, n = {size}, f = {faulty}")


def hotstuff_costs():
    for size in (4, 7, 13, 25):
        with gs.simulate(gs.algorithms.HotStuff, size, latency=DELAY_S) as cluster:
            for node in ("n1", "n3"):
                yield Cost(cost_of(cluster, node, "write", 1), 9 * (size - 1), f"messages, at {node}, n = {size}")


class HotStuffWithoutPacemaker(gs.algorithms.HotStuff):
    def wish(self, view):
        pass


ENTRIES = [
    Entry(
        name="HotStuff",
        guarantee=BYZANTINE_LOG,
        cost="9(n - 1) messages per request",
        measure=hotstuff_costs,
        real_nodes=4,
        latency_s=0.1,
        parameters={"timeout_s": 0.25},
        planted_bugs=(hotstuff.SmallQuorums, HotStuffWithoutPacemaker),
        requests=30,
        think_s=1.0,
        sizes=(4,),
        byzantine=TWINS,
        faults=(partitions, short_faults),
        client={"timeout_s": 3.0},
    ),
    Entry(
        name="DolevStrong",
        guarantee="Byzantine broadcast",
        cost="(n - 1)² messages in f + 1 rounds",
        measure=dolev_strong_costs,
        planted_bugs=(dolev_strong.NeverRelays,),
        sizes=(4, 5, 7),
        latency_s=2.0,
        byzantine={"n1": Conspirator, "n2": Conspirator},
    ),
]
