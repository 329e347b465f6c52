"""A user's class in the slot ``reads``."""

import asyncio
from collections import Counter

import pytest

import gostore as gs
from gostore.common.errors import PolicyError
from tests.support.mechanisms import Fixed, Hedged


def prepared(reads, replication="raft", **options):
    cluster = gs.simulate(3, seed=1, policies={"reads": reads}, db={"shards": 1, "replication": replication}, **options)
    cluster.start_sync()
    cluster.db.create_container_sync("t")
    cluster.db.set_sync("t", "k", 1, consistency="all")
    cluster.db.get_sync("t", "k", consistency="one")
    cluster.sleep_sync(0.1)  # The client learns the replicas.
    cluster.run(cluster.watch("message"))
    return cluster


def readers(cluster):
    received = [event for event in cluster.events.of_kind("recv") if event.data["function"] in ("get", "get_at")]
    return Counter(event.node for event in received if event.node in cluster.nodes)


@pytest.mark.parametrize(
    ("replication", "options"),
    [("raft", {"consistency": "one"}), ("raft", {"consistency": "stale"}), ("quorum", {})],
)
def test_reads_go_to_the_chosen_replica_and_survive_its_crash(replication, options):
    with prepared(gs.role(Fixed, node="n2"), replication, routing="connect") as cluster:
        assert [cluster.db.get_sync("t", "k", **options) for _ in range(6)] == [1] * 6
        assert readers(cluster) == {"n2": 6}
        cluster.faults.kill_sync("n2")
        assert cluster.db.get_sync("t", "k", **options) == 1


class LeastBusy:
    def choose(self, replicas):
        return sorted(replicas, key=lambda name: (replicas[name], name))


def test_the_class_sees_the_reads_in_flight():
    async def read_at_once():
        await asyncio.gather(*(cluster.db.get("t", "k", consistency="one") for _ in range(9)))

    with prepared(LeastBusy) as cluster:
        cluster.run(read_at_once())
        assert readers(cluster) == {"n1": 3, "n2": 3, "n3": 3}
        cluster.db.get_sync("t", "k", consistency="one")
        assert readers(cluster)["n1"] == 4


@pytest.mark.parametrize(("after_s", "is_hidden"), [(0.003, True), (None, False)])
def test_a_hedged_read_hides_a_slow_replica(after_s, is_hidden):
    with prepared(gs.role(Hedged, after_s=after_s)) as cluster:
        cluster.faults.busy_sync("n2", 0.03)
        times = []
        for _ in range(20):
            began_s = cluster.time_s
            assert cluster.db.get_sync("t", "k", consistency="one") == 1
            times.append(cluster.time_s - began_s)
        assert (max(times) < 0.008) is is_hidden


class ChoosesNobody:
    def choose(self, replicas):
        return []


class FailsOnSlowReply(Fixed):
    def hedge_s(self, node):
        return 0.003

    def on_reply(self, node, took_s):
        assert took_s < 0.02, "too slow"


def test_an_error_reaches_the_caller_but_no_read_that_needs_the_leader():
    with gs.simulate(3, policies={"reads": ChoosesNobody}, db={"shards": 1}) as cluster:
        cluster.db.create_container_sync("t")
        cluster.db.set_sync("t", "k", 1)
        cluster.wait_settled_sync()
        assert cluster.db.get_sync("t", "k") == cluster.db.get_sync("t", "k", consistency="one", via="n1") == 1
        with pytest.raises(PolicyError, match=r"ChoosesNobody.choose returned \[\]; expected at least one name"):
            cluster.db.get_sync("t", "k", consistency="one")


def test_an_error_about_the_slower_request_of_a_hedged_read_reaches_the_next_caller():
    with prepared(gs.role(FailsOnSlowReply, node="n2")) as cluster:
        cluster.faults.busy_sync("n2", 0.05)
        assert cluster.db.get_sync("t", "k", consistency="one") == 1
        cluster.sleep_sync(1)
        with pytest.raises(PolicyError, match=r"FailsOnSlowReply, line \d+: AssertionError: too slow"):
            cluster.db.get_sync("t", "k", consistency="one")


@gs.service("reader")
class Reader:
    @gs.remote
    async def read(self):
        return await self.node.db.get("t", "k", consistency="one")


def test_an_app_has_its_own_instance():
    with prepared(gs.role(Fixed, node="n3"), apps={"app": Reader}) as cluster:
        for _ in range(2):  # The app learns the shard and its replicas.
            cluster.call_sync("app", "reader", "read")
            cluster.sleep_sync(0.1)
        before = readers(cluster)
        assert [cluster.call_sync("app", "reader", "read") for _ in range(5)] == [1] * 5
        assert readers(cluster) - before == {"n3": 5}
