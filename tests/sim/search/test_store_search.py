"""``gs.search_faults`` on the store: it finds planted bugs, accepts their repairs, and replays its runs."""

import asyncio
from contextlib import suppress

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, Unavailable
from gostore.faults import Step
from gostore.store.comm.call_constants import TIMEOUT_S

KILL = [Step(0.5, 1.0, "kill", {"node": "n1"})]


def search(*arguments, **options):
    return gs.search_faults(3, *arguments, **{"db": {"shards": 2}, "seeds": 10, **options})


@gs.service("tickets")
class Tickets:
    last = 0

    @gs.remote
    async def take(self):
        self.last += 1
        return self.last


class SavedTickets(Tickets):
    @gs.remote
    async def take(self):
        await self.node.save((self.node.saved or 0) + 1)
        return self.node.saved


async def take_tickets(cluster):
    taken = []
    for node in [*cluster.nodes] * 4:
        with suppress(gs.GoStoreError):
            taken.append((node, await cluster.call(node, "tickets", "take", timeout_s=1)))
        await cluster.sleep(0.3)
    assert len(set(taken)) == len(taken), "a ticket was given twice"


async def idle(cluster):
    await cluster.sleep(1)


async def create_bank(cluster):
    await cluster.db.create_container("bank")


@pytest.fixture(scope="module")
def found():
    return search(take_tickets, services=[Tickets], faults=["kill"])


def test_a_failure_is_shrunk_and_its_token_repeats_the_same_trace(found):
    assert "given twice" in found.violation
    assert [step.word for step in found.schedule] == ["kill"]
    assert found.token in repr(found)
    again = gs.replay(found.token, take_tickets, services=[Tickets], db={"shards": 2})
    assert again.violation == found.violation
    assert again.cluster.sim.trace.sha256 == found.cluster.sim.trace.sha256
    assert search(take_tickets, services=[SavedTickets], replay=found.token)


def test_the_view_plays_the_same_run(found):
    def calls(cluster):
        return [(call.invoked_s, call.returned_s, call.result) for call in cluster.history]

    view = found.view()
    try:
        for _ in range(8):
            view.step(1)
        assert calls(view.cluster) == calls(found.cluster)
    finally:
        view.close()


def test_arguments_that_cannot_be_used_are_refused(found):
    for options in (
        {"replay": found.token[:-9]},
        {"replay": 7},
        {"replay": found.token, "schedule": KILL, "services": [Tickets]},
        {"always": lambda nodes: nodes is not None},
        {"setup": 1},
    ):
        with pytest.raises(BadRequest, match=next(iter(options))):
            search(idle, **options)
    with pytest.raises(BadRequest, match="3 nodes"):
        gs.search_faults(4, idle, replay=found.token, services=[Tickets], db={})
    with pytest.raises(BadRequest, match="token, workload"):
        gs.replay(found.token, Tickets)
    with pytest.raises(BadRequest, match="search's db=, services="):
        gs.replay(found.token, workload=take_tickets)
    with pytest.raises(BadRequest, match="only the arguments"):
        gs.replay(found.token, take_tickets, peek="take")
    with pytest.raises(TypeError, match="services"):
        gs.replay("run.gsrec", Tickets, services=[])
    with pytest.raises(BadRequest, match="async def"):
        search(idle, lambda cluster: asyncio.sleep(1), services=[Tickets])


class SlowTickets(Tickets):
    async def on_start(self):
        await asyncio.sleep(8)
        self.last = 100


def test_the_workload_waits_for_a_slow_start():
    async def take(cluster):
        assert await cluster.call("n1", "tickets", "take", timeout_s=1) == 101

    assert search(take, services=[SlowTickets], seeds=1, faults="none")


def test_a_function_that_never_ends_without_faults_is_inconclusive(monkeypatch):
    async def wait(cluster):
        await asyncio.Event().wait()

    monkeypatch.setattr("gostore.sim.search.store_trials.CALM_S_MAX", 3.0)
    assert "the workload has not ended" in search(wait).reason
    assert "setup has not ended" in search(idle, setup=wait).reason


@pytest.mark.slow
def test_a_minority_crashes_at_once_by_default():
    async def sees_four(cluster):
        for _ in range(100):
            assert len(cluster.running()) >= 4
            await cluster.sleep(0.01)

    first, second = gs.search_faults(5, sees_four, faults=["kill"], seeds=5, db={"shards": 1}).schedule
    assert first.at_s == second.at_s


def test_a_workload_that_suppresses_its_own_mistake_is_inconclusive():
    assert "no service 'tickets'" in search(take_tickets).reason


class ThreeTickets(SavedTickets):
    @gs.remote
    async def take(self):
        return "-abc"[await super().take()]


def test_a_suppressed_exception_of_a_remote_function_is_noted():
    result = search(take_tickets, services=[ThreeTickets], seeds=1, faults="none")
    assert result
    assert "IndexError" in result.summary


class AssertingTickets(Tickets):
    @gs.remote
    async def take(self):
        assert self.last < 3, "sold out"
        return await super().take()


def test_a_suppressed_assertion_of_a_remote_function_is_a_violation():
    assert "sold out" in search(take_tickets, services=[AssertingTickets], seeds=1, faults="none").violation


@gs.service("bank")
class Bank:
    @gs.remote
    async def pay(self):
        await self.node.db.add("bank", "alice", -1)
        await self.node.db.add("bank", "bob", 1)


def test_a_crash_is_aimed_between_two_requests_of_a_service():
    async def pay(cluster):
        await cluster.sleep(1)
        with suppress(gs.GoStoreError):
            await cluster.call("n1", "bank", "pay", timeout_s=1)

    async def is_balanced(cluster):
        return sum(amount for _, amount in await cluster.db.scan("bank")) == 0

    assert search(pay, is_balanced, setup=create_bank, services=[Bank], faults=["kill"]).violation


@gs.service("payer")
class UnfencedPayer:
    @gs.remote
    async def pay_once(self):
        async with self.node.db.lock("pay", ttl_s=5):
            if not await self.node.db.exists("bank", "bob"):
                await self.node.db.add("bank", "bob", 1)


@pytest.mark.slow
def test_a_holder_of_a_lock_is_paused_between_its_read_and_its_write():
    async def pay(cluster):
        for node in ("n1", "n2"):
            with suppress(gs.GoStoreError):
                await cluster.call(node, "payer", "pay_once", timeout_s=1 if node == "n1" else 30)

    async def is_paid_once(cluster):
        return await cluster.db.get("bank", "bob", default=0) <= 1

    result = search(pay, is_paid_once, setup=create_bank, services=[UnfencedPayer], faults=["pause"])
    assert result.violation
    assert [step.word for step in result.schedule] == ["pause"]


@gs.service("poller")
class Poller:
    async def on_start(self):
        self.node.start(self.poll())

    async def poll(self):
        while True:
            await self.node.fs.exists("/a")
            await asyncio.sleep(1)


class RestartedPoller(Poller):
    async def on_start(self):
        self.node.start(self.poll, restart=True)


def test_an_outage_outlasts_the_deadline_of_a_call():
    result = search(idle, services=[Poller], faults=["isolate"])
    (outage,) = result.schedule
    assert outage.until_s - outage.at_s > TIMEOUT_S
    assert "restart=True" in result.violation
    assert search(idle, services=[RestartedPoller], replay=result.token)


@pytest.mark.slow
@pytest.mark.parametrize(("faults", "seeds"), [("swarm", 4), (None, 1)])
def test_correct_services_raise_no_alarm(faults, seeds):
    assert search(take_tickets, services=[SavedTickets, RestartedPoller], faults=faults, seeds=seeds)


@pytest.mark.slow
def test_a_client_that_repeats_an_indefinite_write_is_found():
    async def add_five(cluster):
        added = 0
        while added < 5:
            with suppress(gs.GoStoreError):
                await cluster.db.add("bank", "alice", 1)
                added += 1
            await cluster.sleep(0.1)

    async def has_five(cluster):
        assert await cluster.db.get("bank", "alice") == 5, "added twice"

    assert "added twice" in search(add_five, has_five, setup=create_bank, seeds=20).violation


@gs.service("once")
class FirstLifeOnly:
    async def on_start(self):
        await self.node.save((self.node.saved or 0) + 1)

    @gs.remote
    async def ask(self):
        if self.node.saved > 1:
            raise Unavailable("not ready", definite=True)


def test_a_request_that_fails_after_healing_is_a_violation():
    async def ask(cluster):
        await cluster.call("n1", "once", "ask")

    assert "not ready" in search(idle, ask, services=[FirstLifeOnly], schedule=KILL).violation


@pytest.mark.slow
def test_a_workload_that_never_ends_after_a_fault_is_inconclusive():
    async def insist(cluster):
        for node in cluster.nodes:
            await cluster.sleep(1)
            while True:
                with suppress(gs.GoStoreError):
                    await cluster.call(node, "once", "ask")
                    break
                await cluster.sleep(5)

    assert "has not ended" in search(insist, services=[FirstLifeOnly], faults=["kill"]).reason


class UnsavedLog:
    """n1 orders the texts, and keeps them only in memory."""

    def on_start(self):
        self.log, self.delivered = [], 0
        if self.me.name == "n1":
            self.on_timer("tell")

    def on_timer(self, name):
        for node in self.me.nodes():
            self.me.send(node, self.log)
        self.me.timer("tell", 0.2)

    def on_message(self, sender, log):
        for text in log[self.delivered :]:
            self.delivered += 1
            self.me.deliver([self.delivered, text])

    def on_request(self, request):
        if self.me.name != "n1":
            return request.fail("not the leader")
        if request.args[0] not in self.log:
            self.log.append(request.args[0])
        return self.log.index(request.args[0]) + 1


@pytest.mark.slow
def test_a_policy_that_loses_data_is_found():
    async def write(cluster):
        await cluster.fs.write("/a", b"x")

    async def is_kept(cluster):
        return await cluster.fs.exists("/a")

    result = search(idle, is_kept, setup=write, policies={"replication": UnsavedLog}, faults="crash", max_down=3)
    assert result.violation, result
    assert result.schedule


def test_a_plain_check_without_a_service_is_told_to_be_async():
    async def workload(cluster):
        await cluster.db.create_container("t")

    with pytest.raises(BadRequest, match="async def check"):
        gs.search_faults(3, workload, check=lambda cluster: True, seeds=1, db={"shards": 1})
