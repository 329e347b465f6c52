"""The search finds what real faults do to the manual's loop around ``wait_lost()``, and blames no fenced leader."""

import asyncio
import time
from contextlib import suppress

import pytest

import gostore as gs
from tests.support.store_searches import fault, search

ONLY_EXPIRY = {"expiry": True, "faults": "none"}


def leader(work):
    @gs.service("leader")
    class Leader:
        async def on_start(self):
            self.commands = []
            await self.node.start(lambda: self.node.db.create_container("c"), restart=True)
            self.node.start(self.lead, restart=True)

        async def lead(self):
            election = self.node.db.election("leader", ttl_s=2)
            while True:
                with suppress(gs.GoStoreError):
                    await election.campaign(self.node.name)
                    working = asyncio.create_task(work(self, election))
                    try:
                        await election.wait_lost()
                    finally:
                        working.cancel()
                        await election.resign()
                await asyncio.sleep(1)

    return Leader


async def idle(cluster):
    await cluster.sleep(2)


async def drive_without_calls(service, election):
    while True:
        await asyncio.sleep(0.5)
        service.commands.append((time.time(), election.token))


async def drive_just_after_a_check(service, election):
    while True:
        with suppress(gs.GoStoreError):
            await election.check()
            await asyncio.sleep(0.002)
            service.commands.append((time.time(), election.token))
        await asyncio.sleep(1)


async def drive_nothing(service, election):
    await asyncio.sleep(1)


async def tokens_ascend(cluster):
    commands = sorted(one for service in cluster.instances().values() for one in service.commands)
    tokens = [token for _, token in commands]
    assert tokens == sorted(tokens), "a former leader has driven the device"


@pytest.mark.parametrize("work", [drive_without_calls, pytest.param(drive_just_after_a_check, marks=pytest.mark.slow)])
def test_a_paused_leader_acts_before_wait_lost_returns(work):
    options = {"nodes": 3, "services": [leader(work)]}
    found = search(idle, tokens_ascend, **options, **ONLY_EXPIRY)
    assert "a former leader" in found.violation
    assert [step.word for step in found.schedule] == ["pause"]
    assert search(idle, tokens_ascend, **options, replay=found.token).violation == found.violation


@pytest.mark.slow
def test_a_pause_counts_as_an_expiry():
    found = search(idle, tokens_ascend, nodes=3, services=[leader(drive_nothing)], **ONLY_EXPIRY)
    assert found
    assert "tested nothing" not in found.summary


@pytest.mark.parametrize(
    ("options", "has_notice"),
    [({"nodes": 2}, True), ({"nodes": 3, "ring": {"replicas": 2}}, True), ({"nodes": 3, "max_down": 0}, False)],
)
def test_no_node_is_paused_without_a_majority_or_against_max_down(options, has_notice):
    found = search(idle, tokens_ascend, services=[leader(drive_without_calls)], **options, **ONLY_EXPIRY)
    assert found
    assert ("a pause of the node that holds a lease" in found.summary) == has_notice


@pytest.mark.slow
def test_the_timeout_of_a_call_to_the_paused_node_does_not_end_the_search():
    @gs.service("job")
    class Job:
        @gs.remote
        async def run(self):
            with suppress(gs.GoStoreError):
                async with self.node.db.lock("job", ttl_s=3):
                    await asyncio.sleep(0.1)

    async def workload(cluster):
        await cluster.call("n1", "job", "run", timeout_s=2)

    found = search(workload, nodes=3, services=[Job], **ONLY_EXPIRY)
    assert found
    assert found.checked.seen["inconclusive runs"] > 0


async def publish(service, election):
    await asyncio.sleep(1)
    with suppress(gs.GoStoreError):
        await service.node.db.set("c", "leader", service.node.name)


async def publish_with_a_fence(service, election):
    await asyncio.sleep(1)
    with suppress(gs.GoStoreError):
        async with service.node.db.transaction() as t:
            await election.check(t)
            t.set("c", "leader", service.node.name)


@pytest.mark.slow
@pytest.mark.parametrize(("work", "outcome"), [(publish, "violated"), (publish_with_a_fence, "holds")])
def test_the_write_of_a_cancelled_task_needs_a_fence(work, outcome):
    async def check(cluster):
        await cluster.sleep(5)
        assert await cluster.db.get("c", "leader") == (await cluster.db.election("leader").leader()).value

    assert search(idle, check, nodes=3, services=[leader(work)], **ONLY_EXPIRY).outcome == outcome


@pytest.mark.parametrize("call", ["db.set", "fs.write"])
def test_a_slow_write_arrives_at_its_time_although_its_caller_has_given_up(call):
    async def write(cluster):
        await (cluster.db.set("c", "k", 1) if call == "db.set" else cluster.fs.write("/k", b"1"))

    async def exists(cluster):
        return await (cluster.db.exists("c", "k") if call == "db.set" else cluster.fs.exists("/k"))

    async def workload(cluster):
        with suppress(TimeoutError):
            await asyncio.wait_for(write(cluster), 1)
        await cluster.sleep(1.5)
        assert not await exists(cluster)
        await cluster.sleep(1)
        assert await exists(cluster)

    found = search(workload, schedule=[fault("slow", "write", call, lasting_s=3)])
    assert found
    assert "arrives although its caller was cancelled" in str(found)
