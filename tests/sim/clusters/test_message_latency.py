"""A store's latency function that takes ``message``."""

from functools import partial

import pytest

import gostore as gs

RAFT = {"election_timeout_s": 0.3, "quiet_after_s": 1e6, "adaptive": False}


def prepared(latency, **db):
    cluster = gs.simulate(3, seed=1, latency=latency, db={"shards": 1, **db}, raft=RAFT).start_sync()
    cluster.db.create_container_sync("t")
    cluster.db.set_sync("t", "k", 0)
    cluster.wait_settled_sync()
    return cluster


def write_s(cluster):
    began_s = cluster.time_s
    cluster.db.set_sync("t", "k", 1)
    return cluster.time_s - began_s


def slow_step(step, message):
    return 0.05 if message.step == step else 0.001


@pytest.mark.parametrize(("step", "expected_s"), [("Append", 0.055), ("AppendReply", 0.055), ("Vote", 0.006)])
def test_a_write_is_delayed_by_exactly_the_messages_that_it_needs(step, expected_s):
    with prepared(partial(slow_step, step)) as cluster:
        assert write_s(cluster) == pytest.approx(expected_s, abs=0.004)


def test_a_fault_adds_to_the_latency():
    with prepared(partial(slow_step, "Append")) as cluster:
        leader = cluster.locate_sync("k", container="t")["leader"]
        cluster.faults.delay_sync(0.02, source=leader, target=sorted(set(cluster.nodes) - {leader}))
        assert write_s(cluster) == pytest.approx(0.075, abs=0.004)


def test_no_leader_is_elected_while_all_votes_are_dropped():
    dropped = set()
    with prepared(lambda message: message.drop() if message.step in dropped else 0.001) as cluster:
        dropped.add("Vote")
        cluster.faults.kill_sync(cluster.locate_sync("k", container="t")["leader"])
        elected = len(cluster.events.of_kind("raft_leader"))
        cluster.sleep_sync(3)
        assert len(cluster.events.of_kind("raft_leader")) == elected
        dropped.clear()
        cluster.db.set_sync("t", "k", 2)
        assert len(cluster.events.of_kind("raft_leader")) > elected


def test_a_reply_has_the_kind_and_the_step_of_its_request():
    seen = set()

    def latency(message):
        seen.add((message.kind, message.step, message.is_reply))
        return 0.001

    with prepared(latency, replication="quorum"):
        assert {("db.replicate", "push", False), ("db.replicate", "push", True), ("cls.ping", "", False)} <= seen


def test_an_error_in_the_function_ends_the_run():
    with pytest.raises(AttributeError, match="no attribute 'type'"):
        prepared(lambda message: message.type)
