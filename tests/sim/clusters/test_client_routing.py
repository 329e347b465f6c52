"""Which node a simulated client asks."""

import pytest

import gostore as gs

DELAY_S = 0.08


def start(**options):
    return gs.simulate(5, seed=1, db={"shards": 1}, **options)


def slow_down_a_node_without_data(cluster):
    cluster.db.create_container_sync("c")
    bystander = next(name for name in cluster.nodes if name not in cluster.db.shards_sync()[0]["replicas"])
    cluster.faults.delay_sync(DELAY_S, source=bystander)
    return bystander


def longest_s(cluster, call):
    durations = []
    for _ in range(10):
        began_s = cluster.time_s
        call()
        durations.append(cluster.time_s - began_s)
    return max(durations)


@pytest.mark.parametrize("routing", [None, "launch", "connect", "any"])
def test_loads_and_other_calls_ask_the_leader_unless_forwarding_is_tested(routing):
    async def read_and_write():
        await cluster.db.set("c", "k", await cluster.db.get("c", "k"))

    with start(routing=routing) as cluster:
        slow_down_a_node_without_data(cluster)
        table = cluster.load_sync(None, read_and_write, clients=1, think_s=0.02, seconds=1, warmup_s=0.5)
        assert (table.latency_ms.max() < 1000 * DELAY_S) == (routing != "any")
        assert (longest_s(cluster, lambda: cluster.db.get_sync("c", "k")) < DELAY_S) == (routing != "any")


@pytest.mark.parametrize("routing", [None, "launch", "connect", "any"])
def test_only_the_client_of_connect_has_to_detect_a_paused_node(routing):
    with start(routing=routing) as cluster:
        cluster.faults.pause_sync(slow_down_a_node_without_data(cluster))
        assert (longest_s(cluster, cluster.db.containers_sync) > DELAY_S) == (routing == "connect")


def test_routing_is_refused_if_it_is_unknown_or_for_a_protocol():
    with pytest.raises(gs.GoStoreError, match="routing = 'real': expected 'launch'"):
        start(routing="real")
    with pytest.raises(gs.GoStoreError, match="routing: a cluster with protocol"):
        gs.simulate(gs.algorithms.ABD, 3, routing="launch")
