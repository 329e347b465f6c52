"""A reply means that the request has taken effect, once."""

import asyncio

import pytest

import gostore as gs


@pytest.mark.parametrize("name", ["RicartAgrawala", "Raymond"])
def test_a_retried_request_to_a_lock_takes_effect_once(name):
    async def visit(node, client):
        await cluster.ask(node, "enter", client=client, retry=0.05, timeout_s=60)
        await cluster.sleep(0.5)
        await cluster.ask(node, "leave", client=client, retry=0.05)

    async def compete():
        await asyncio.gather(visit("n1", "ann"), visit("n2", "bob"), visit("n2", "eve"), visit("n3", "joe"))

    with gs.simulate(getattr(gs.algorithms, name), 3, seed=1, latency=0.02) as cluster:
        cluster.run(compete())
        cluster.wait_settled_sync()
        assert gs.check(cluster.history, "lock")
        assert not any(node.is_inside or node.waiting for node in cluster.instances().values())


def test_a_late_copy_of_leave_does_not_release_the_lock_of_the_next_client():
    class GetsLateCopy(gs.algorithms.RicartAgrawala):
        def on_request(self, request):
            if request.kind == "copy":
                request.kind = "leave"
                request.id = ("ann", 2)
            super().on_request(request)

    with gs.simulate(GetsLateCopy, 2) as cluster:
        for client, kind in (("ann", "enter"), ("ann", "leave"), ("bob", "enter"), ("network", "copy")):
            cluster.ask_sync("n1", kind, client=client)
        assert cluster.instances()["n1"].is_inside


def holders_of(cluster, key):
    return {name for name, node in cluster.instances().items() if repr(key) in node.values}


def test_kademlia_replies_to_put_when_the_value_is_stored():
    with gs.simulate(gs.role(gs.algorithms.Kademlia, k=3, is_joined=True), 8, latency=0.1) as cluster:
        holders = cluster.ask_sync("n1", "put", 1, "number")
        assert len(holders) == 3
        assert holders_of(cluster, 1) == set(holders)
        assert cluster.ask_sync("n2", "get", "1") is None
        cluster.ask_sync("n2", "put", "1", "text")
        assert [cluster.ask_sync("n3", "get", key) for key in (1, "1")] == ["number", "text"]


def test_kademlia_replaces_a_node_that_does_not_confirm_a_store():
    class Full(gs.algorithms.Kademlia):
        def on_message(self, sender, message):
            if self.me.name != "n2" or type(message).__name__ != "Store":
                super().on_message(sender, message)

    with gs.simulate(gs.role(Full, k=3, is_joined=True), 8) as cluster:
        assert cluster.ask_sync("n1", "lookup", "n2")[0] == "n2"
        holders = cluster.ask_sync("n1", "put", "n2", "value")
        assert len(holders) == 3
        assert holders_of(cluster, "n2") == set(holders)
