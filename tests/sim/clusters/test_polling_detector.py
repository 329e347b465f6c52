"""A simulation that is polled while its time stands still gives one notice, and other programs get none."""

import asyncio
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.sim.clusters import polling_detector
from gostore.sim.clusters.polling_detector import NOTICE


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(polling_detector, "time", clock)
    return clock


@pytest.fixture
def cluster(clock):
    with gs.simulate(1, db={"shards": 1}) as running:
        running.db.create_container_sync("c")
        yield running


async def ask_members(cluster):
    return await cluster.cls.members()


POLLS = {
    "awaited": lambda cluster: asyncio.run(ask_members(cluster)),
    "blocking": lambda cluster: cluster.cls.members_sync(),
    "takes some time": lambda cluster: cluster.db.get_sync("c", "k"),
    "state": lambda cluster: cluster.nodes["n1"].state,
    "clock": lambda cluster: cluster.time_s,
}


@pytest.mark.parametrize("poll", POLLS.values(), ids=POLLS)
def test_only_a_loop_that_waits_in_real_time_gets_the_notice(cluster, clock, capsys, poll):
    for _ in range(15):
        poll(cluster)
        cluster.sleep_sync(0.1)
        clock.now += 1
    assert capsys.readouterr().err == ""
    for _ in range(30):
        poll(cluster)
        clock.now += 1
    assert capsys.readouterr().err == NOTICE


def test_a_quick_loop_after_a_long_pause_gets_no_notice(cluster, clock, capsys):
    clock.now += 100
    for _ in range(30):
        cluster.cls.members_sync()
    assert capsys.readouterr().err == ""


def test_polling_the_objects_of_a_protocol_gets_the_notice(clock, capsys):
    with gs.simulate(gs.algorithms.Raft, 3) as cluster:
        for _ in range(30):
            cluster.instances()
            clock.now += 1
    assert capsys.readouterr().err == NOTICE
