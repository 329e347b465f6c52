"""The steps of transactions and rumours are those that the nodes have taken."""

import pytest

import gostore as gs
from gostore.clusters.index import cluster_index
from gostore.common.errors import Conflict


@pytest.fixture
def cluster():
    with gs.simulate(5, seed=1, hashed=False) as cluster:
        cluster.db.create_container_sync("bank")
        for key in ("alice", "bob"):
            cluster.db.set_sync("bank", key, 100)
        cluster.watch_sync("db", "fs")
        cluster_index(cluster).follow()
        yield cluster


async def transfer(cluster, disturbed=None):
    async with cluster.db.transaction() as transaction:
        for key in ("alice", "bob"):
            transaction.set("bank", key, await transaction.get("bank", key) + 1)
        if disturbed:
            await cluster.db.set("bank", disturbed, 0)


def test_a_commit_has_a_step_for_each_entry_at_each_replica(cluster):
    cluster.run(transfer(cluster))
    cluster.sleep_sync(1)
    [transaction] = cluster_index(cluster).activity.transactions(limit=9)
    assert transaction.outcome == "commit"
    steps = [(step.phase, step.outcome, *step.keys) for step in transaction.steps]
    assert [*sorted(steps[:2]), *steps[2:]] == [  # The shards vote concurrently.
        ("prepare", "locked", "alice"),
        ("prepare", "locked", "bob"),
        ("decide", "commit", "alice"),
        ("finish", "commit", "bob"),
    ]
    for step in transaction.steps:
        place = cluster.locate_sync(step.keys[0], container="bank")
        assert (step.shard, step.node, set(step.applied)) == (place["shard"], place["leader"], set(place["holders"]))


def test_an_abort_names_the_key_that_has_changed(cluster):
    with pytest.raises(Conflict):
        cluster.run(transfer(cluster, disturbed="bob"))
    cluster.sleep_sync(1)
    aborted, write = cluster_index(cluster).activity.transactions(["bob"], limit=9)
    *votes, decision = aborted.steps  # The shards vote concurrently.
    locked, refused = sorted(votes, key=lambda step: step.outcome)
    assert [step.outcome for step in (locked, refused, decision)] == ["locked", "refused", "abort"]
    assert refused.reason.startswith("bob was ")
    assert (write.id, write.outcome, len(write.steps)) == ("", "commit", 1)


def test_files_and_replayed_logs_are_no_new_transactions(cluster):
    activity = cluster_index(cluster).activity
    cluster.run(transfer(cluster))
    cluster.sleep_sync(1)
    count = activity.counts["db"]
    cluster.fs.write_sync("/a/b/c", b"x" * 9000)
    cluster.faults.restart_sync("n2")
    cluster.wait_settled_sync()
    assert activity.counts["db"] == count
    assert len(activity.transactions(limit=9)) == 1


def test_each_step_of_a_rumour_informs_one_more_node(cluster):
    cluster.faults.kill_sync("n3")
    cluster.wait_settled_sync()
    activity = cluster_index(cluster).activity
    rumour = activity.rumour("n3")
    steps = activity.beliefs_during(rumour)
    assert rumour == cluster.follow_rumour("n3")
    assert [list(step.values()).count("offline") for step in steps] == [1, 2, 3, 4]
    assert "suspect" in steps[0].values()


def test_the_list_of_events_has_the_writes_of_the_user_only(cluster):
    view = cluster.view()
    cluster.run(transfer(cluster))
    cluster.fs.write_sync("/a", "text")
    view.step(1)
    lines = [line["text"] for line in view.picture["ticker"] if line["topic"] == "database"]
    view.close()
    assert len(lines) == 2
    assert any("decides to commit" in line for line in lines)
    assert any("wrote bob in bank" in line for line in lines)
