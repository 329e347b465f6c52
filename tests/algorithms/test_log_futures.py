"""The owner of a replicated log awaits the results of its commands."""

import pytest

import gostore as gs
from gostore import algorithms
from gostore.algorithms.state_machines import Command

OTHERS = ["MultiPaxos", "ViewstampedReplication", "ChainReplication", "Streamlet", "HotStuff", "Nakamoto"]


@gs.assumes(channels="fifo")
class Owner:
    def __init__(self, me, log=algorithms.Raft):
        self.me = me
        self.log = me.use(log)

    async def on_request(self, request):
        if request.kind == "direct":
            request.kind = "write"
            return self.log.on_request(request)
        if request.kind == "twice":
            command = Command("once", self.me.name, "cas", request.args)
            return await self.me.gather(self.log.submit(command), self.log.submit(command))
        try:
            request.reply(await self.log.ask(request.kind, *request.args))
        except ValueError as error:
            request.fail(str(error))


@pytest.mark.parametrize("name", ["Raft", "PBFT", *(pytest.param(name, marks=pytest.mark.slow) for name in OTHERS)])
def test_an_owner_gets_the_result_or_the_refusal_of_its_command(name):
    def ask(*request):
        return cluster.ask_sync("n2", *request, timeout_s=600)

    with gs.simulate(gs.role(Owner, log=getattr(algorithms, name)), 4, seed=1) as cluster:
        assert ask("twice", None, 1) == ask("twice", None, 1) == [True, True]
        assert ask("read") == 1
        with pytest.raises(gs.GoStoreError, match="there is no request 'fly'"):
            ask("fly")
        assert cluster.instances()["n2"].log.futures == {}


def test_a_follower_gets_its_result_as_soon_as_a_client_and_also_after_a_restart():
    with gs.simulate(Owner, 3, seed=1) as cluster:
        cluster.ask_sync("n1", "write", 0)
        follower = next(name for name, node in cluster.instances().items() if not node.log.is_leader)
        direct, asked = (
            cluster.load_sync(follower, (kind, 1), clients=1, count=15, think_s=0.037).latency_ms.median()
            for kind in ("direct", "write")
        )
        assert asked < 1.5 * direct
        cluster.faults.restart_sync(follower)
        assert cluster.ask_sync(follower, "read") == 1  # an id from before the restart would get an old result


class Stamper:
    def __init__(self, me):
        self.me = me
        self.log = me.use(algorithms.Raft)

    def on_request(self, request):
        request.reply()
        return self.log.submit(Command(request.id, self.me.name, "write", (self.me.now(),)))


@pytest.mark.slow
def test_a_clock_reading_in_a_log_keeps_a_search_conclusive():
    options = {"ask": {"n1": ["stamp"]}, "always": lambda nodes: len(nodes["n1"].log.log) <= 2, "clock_drift": 0.01}
    assert gs.explore(Stamper, 1, timers=1, **options).outcome == "holds"
    # Only a leader with a follower measures batches.
    replicated = gs.explore(
        Stamper, 2, sometimes=lambda nodes: bool(nodes["n2"].log.log), timers={"n1": 1}, channels="fifo", **options
    )
    assert "clock reading" not in replicated.summary
    assert replicated.outcome != "violated"


@pytest.mark.slow
def test_a_search_covers_an_awaited_command():
    ask = {"n1": [("write", 1)], "n2": ["read"]}
    assert gs.explore(Owner, 2, ask=ask, check="register", timers={"n1": 1}).outcome == "holds"
