"""At 4 Mbit/s, transfers finish without being repeated, and the failure detector is not disturbed."""

import random

import pytest

import gostore as gs
from gostore.core.errors import Timeout
from gostore.sim.net import CLIENT, Network

MIB = 1 << 20


@pytest.fixture
def sent(monkeypatch):
    """The sizes of all packets that nodes put on the simulated network."""
    sizes = []
    transit = Network.transit

    def count(self, link, source, target, data):
        if source.name != CLIENT:
            sizes.append(len(data))
        return transit(self, link, source, target, data)

    monkeypatch.setattr(Network, "transit", count)
    return sizes


def simulate(seed=1):
    return gs.simulate(5, seed=seed, bandwidth=500_000, db={"shards": 2})


def offline(cluster):
    return {event.data["member"] for event in cluster.events.of_kind("member") if event.data["state"] == "offline"}


@pytest.mark.parametrize(("seed", "size"), [(1, 3 * MIB), (2, 8 * MIB - 1)])
def test_a_write_and_a_repair_send_each_copy_once(sent, seed, size):
    content = random.Random(seed).randbytes(size)
    with simulate(seed) as cluster:
        cluster.watch_sync("fs")
        cluster.wait_settled_sync()
        sent.clear()
        cluster.fs.write_sync("/file", content, via="n1")
        cluster.wait_settled_sync()
        copies = cluster.events.of_kind("chunk_stored")
        assert sum(event.data["bytes"] for event in copies) == 3 * size
        assert sum(sent) <= 1.3 * sum(event.data["bytes"] for event in copies if event.node != "n1")

        sent.clear()
        victim = copies[-1].node
        cluster.faults.kill_sync(victim)
        cluster.wait_settled_sync()
        assert sum(sent) <= 1.3 * sum(event.data["bytes"] for event in copies if event.node == victim)
        assert cluster.fs.check_sync()["under_replicated"] == 0
        assert cluster.fs.read_sync("/file") == content
        assert offline(cluster) == {victim}


def test_progress_does_not_extend_the_deadline_of_a_call():
    with simulate() as cluster:
        cluster.wait_settled_sync()
        with pytest.raises(Timeout):
            cluster.call_sync("n1", "fs", "write", "/file", data=bytes(MIB), timeout_s=3)
        cluster.sleep_sync(20)
        assert not cluster.fs.exists_sync("/file")
        assert cluster.fs.check_sync()["orphans"] == 0


@pytest.mark.parametrize("count", [2, 50])
def test_each_replica_of_a_shard_receives_its_log_once(sent, count):
    with simulate() as cluster:
        cluster.db.create_container_sync("values", separator="/")
        for number in range(count):
            cluster.db.set_sync("values", f"a/{number}", bytes(2_000_000 // count))
        cluster.wait_settled_sync()
        assert sum(sent) <= 1.3 * 3 * 2_000_000  # to the leader, and to two followers
        victim = max(cluster.db.shards_sync(), key=lambda shard: shard["size_bytes"])["replicas"][-1]
        sent.clear()
        cluster.faults.kill_sync(victim)
        cluster.wait_settled_sync()
        assert 2_000_000 < sum(sent) <= 1.3 * 2_000_000
        assert offline(cluster) == {victim}
