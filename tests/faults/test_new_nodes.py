"""A network fault on "all nodes" also affects the nodes that join while it is active."""

import pytest

import gostore as gs


class Hello:
    """Greets every peer when it starts and on request, and delivers the sender of each greeting."""

    def on_start(self):
        for peer in self.me.peers:
            self.me.send(peer, "hello")

    def on_request(self, request):
        self.on_start()
        return True

    def on_message(self, sender, message):
        self.me.deliver(sender)


OLD = {"n1", "n2", "n3"}
FAULTS = {  # How to inject the fault, whom n4 hears, and who hears n4.
    "isolate": (lambda faults: faults.isolate_sync("n1"), {"n2", "n3"}, {"n2", "n3"}),
    "isolate out": (lambda faults: faults.isolate_sync("n1", direction="out"), {"n2", "n3"}, OLD),
    "one group": (lambda faults: faults.partition_sync(["n1", "n2"]), {"n3"}, {"n3"}),
    "one way": (lambda faults: faults.partition_sync(["n1"], one_way=True), {"n2", "n3"}, OLD),
    "two groups": (lambda faults: faults.partition_sync(["n1"], ["n2", "n3"]), OLD, OLD),
    "loss": (lambda faults: faults.loss_sync(1.0), set(), set()),
    "loss to a node": (lambda faults: faults.loss_sync(1.0, target="n2"), OLD, {"n1", "n3"}),
    "delay": (lambda faults: faults.delay_sync(50.0, source="n3"), {"n1", "n2"}, OLD),
}


def greetings(cluster):
    for name in cluster.nodes:
        cluster.ask_sync(name, "greet")
    cluster.sleep_sync(1)
    return set(cluster.delivered("n4")), {name for name in OLD if "n4" in cluster.delivered(name)}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_simulated_node_joins_under_the_fault_and_is_healed_with_the_others(fault):
    inject, heard, hearing = FAULTS[fault]
    with gs.simulate(3, protocol=Hello) as cluster:
        active = inject(cluster.faults)
        cluster.add_node_sync()
        assert greetings(cluster) == (heard, hearing)
        cluster.faults.heal_sync(active)
        assert cluster.faults.links() == {}
        assert greetings(cluster) == (OLD, OLD)


@pytest.mark.processes
def test_a_real_node_joins_under_the_fault():
    with gs.launch(2, protocol=Hello) as cluster:
        cluster.faults.isolate_sync("n1")
        cluster.add_node_sync()
        for name in ("n1", "n3", "n2"):
            cluster.ask_sync(name, "greet")
        # n2 greets last, so a greeting of n1 would have arrived by the time that this one does.
        cluster.events.wait_for_sync("deliver", node="n3", since=0)
        assert set(cluster.delivered("n3")) == {"n2"}
        assert "n3" not in cluster.delivered("n1")


def test_a_node_of_the_store_joins_while_another_one_is_isolated():
    with gs.simulate(3, seed=1) as cluster:
        cluster.faults.isolate_sync("n3")
        cluster.faults.delay_sync(0.01)
        cluster.add_node_sync()
        links = cluster.faults.links()
        assert (links["n4", "n3"].drop, links["n1", "n4"].delay_s) == (1.0, 0.01)
        cluster.fs.write_sync("/a", b"a")
