"""The overlays work as layers of each other, and as the failure detector of another entry."""

import pytest

import gostore as gs

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("seed", [1, 2])
def test_plumtree_on_hyparview_reaches_all_survivors(seed):
    protocol = gs.role(gs.algorithms.Plumtree, overlay=gs.algorithms.HyParView)
    with gs.simulate(protocol, 30, seed=seed) as cluster:
        cluster.sleep_sync(10)
        cluster.ask_sync("n2", "broadcast", "builds the tree")
        cluster.sleep_sync(2)
        for number in range(21, 31):
            cluster.faults.kill_sync(f"n{number}")
        cluster.sleep_sync(10)
        cluster.ask_sync("n3", "broadcast", "repairs it")
        cluster.sleep_sync(10)
        for name in cluster.instances():
            assert cluster.delivered(name) == [("n2", "builds the tree"), ("n3", "repairs it")]


def test_swim_elects_an_eventual_leader():
    with gs.simulate(gs.role(gs.algorithms.EventualLeader, detector=gs.algorithms.SWIM), 5, seed=1) as cluster:
        cluster.sleep_sync(1)
        first = cluster.instances()["n3"].leader
        cluster.faults.kill_sync(first)
        cluster.sleep_sync(30)
        (second,) = {node.leader for node in cluster.instances().values()}
        assert second != first


def test_the_sides_of_a_long_partition_of_cyclon_merge_again():
    with gs.simulate(gs.algorithms.Cyclon, 8, seed=1) as cluster:
        side = {"n5", "n6", "n7", "n8"}
        cluster.eventually_sync(lambda nodes: all(len(node.view) >= 5 for node in nodes.values()))
        cluster.faults.partition_sync(sorted(side))
        cluster.eventually_sync(
            lambda nodes: all((name in side) == (peer in side) for name, node in nodes.items() for peer in node.view)
        )
        cluster.faults.heal_sync()
        cluster.eventually_sync(lambda nodes: "n8" in nodes["n1"].view)
