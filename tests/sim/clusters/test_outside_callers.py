"""Concurrent calls from a cell take linear work, and give the runs that they give if every caller polls."""

import asyncio
import cProfile

import pytest

import gostore as gs
from gostore.sim.clusters import outside_callers
from gostore.sim.machines.errors import LimitError


class Echo:
    def on_call(self, sender, message):
        return message

    async def on_request(self, request):
        return await self.me.call("n1", request.kind)


class Replier:
    def on_request(self, request):
        return True


@pytest.fixture
def few_pollers(monkeypatch):
    monkeypatch.setattr(outside_callers, "POLLERS_MAX", 3)


async def ask_all(cluster, count):
    await asyncio.gather(*(cluster.ask(f"n{number % 4 + 1}", "k") for number in range(count)))


async def set_all(cluster, count):
    await cluster.db.create_container("c")
    await asyncio.gather(*(cluster.db.set("c", f"k{number}", number) for number in range(count)))


@pytest.mark.parametrize(("arguments", "calls"), [((Replier, 4), ask_all), ((1,), set_all)], ids=["protocol", "store"])
def test_the_work_grows_linearly_with_the_gathered_calls(arguments, calls):
    async def work(count):
        async with gs.simulate(*arguments, seed=1, hashed=False) as cluster:
            with cProfile.Profile() as profile:
                await calls(cluster, count)
        return sum(entry.callcount for entry in profile.getstats())

    assert asyncio.run(work(600)) < 4.5 * asyncio.run(work(150))


@pytest.mark.parametrize("rounds", [1, 3])
def test_sleeping_callers_give_the_same_run_as_polling_ones(monkeypatch, rounds):
    async def run():
        async with gs.simulate(Echo, 3, seed=1) as cluster:

            async def client(number):
                return [await cluster.ask(f"n{number % 3 + 1}", f"k{number}") for _ in range(rounds)]

            replies = await asyncio.gather(*map(client, range(20)))
            await cluster.ask("n1", "last")
            return replies, cluster.sim.trace.sha256

    polled = asyncio.run(run())
    monkeypatch.setattr(outside_callers, "POLLERS_MAX", 3)
    assert asyncio.run(run()) == polled


@pytest.mark.parametrize("cancelled", range(6))
def test_each_caller_continues_at_its_own_time_whichever_other_is_cancelled(few_pollers, cancelled):
    async def run():
        async with gs.simulate(Echo, 1) as cluster:
            began_s = cluster.sim.now

            async def wake_after(seconds):
                await cluster.sleep(seconds)
                return round(cluster.sim.now - began_s)

            tasks = [asyncio.create_task(wake_after(seconds)) for seconds in (4, 7, 2, 6, 3, 5)]
            await cluster.sleep(1)
            tasks[cancelled].cancel()
            return await asyncio.gather(*tasks, return_exceptions=True)

    times_s = asyncio.run(run())
    assert isinstance(times_s.pop(cancelled), asyncio.CancelledError)
    assert times_s == [seconds for index, seconds in enumerate((4, 7, 2, 6, 3, 5)) if index != cancelled]


def test_sleeping_callers_learn_of_the_time_limit(few_pollers):
    async def run():
        async with gs.simulate(Echo, 1, virtual_s_max=10) as cluster:
            return await asyncio.gather(*(cluster.sleep(20) for _ in range(6)), return_exceptions=True)

    assert all(isinstance(outcome, LimitError) for outcome in asyncio.run(run()))


def test_a_request_gets_the_first_client_name_that_is_free():
    class Sleeper:
        async def on_request(self, request):
            await self.me.sleep(*request.args)
            return True

    async def run(cluster):
        first = [cluster.ask("n1", "sleep", seconds) for seconds in (3, 1, 1)]
        tasks = [asyncio.create_task(call) for call in (*first, cluster.ask("n1", "sleep", 3, client="n1/4"))]
        await asyncio.sleep(2)
        await asyncio.gather(*tasks, *(cluster.ask("n1", "sleep", 0) for _ in range(3)))

    with gs.simulate(Sleeper, 1) as cluster:
        cluster.run(run(cluster))
        names = [operation.process for operation in cluster.history]
    assert names == ["n1", "n1/2", "n1/3", "n1/4", "n1/2", "n1/3", "n1/5"]
