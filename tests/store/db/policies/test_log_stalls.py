"""If a user's log stalls although a majority runs, the errors and the view name its class, and only then."""

import pytest

import gostore as gs
from gostore.common.errors import GoStoreError, Timeout
from gostore.store.client.status.health import problems
from gostore.viz.status.headline import story_of
from gostore.viz.status.state import moment_of
from tests.support.store_logs import REFERENCE, class_in, log_named

STALLS = {
    "elects nobody": ("if len(self.votes) >= self.majority:", "if False:"),
    "replaces no leader": ('self.me.timer("leader silent", ELECTION_TIMEOUT_S)', "pass"),
    "needs all nodes": ("[-self.majority]", "[0]"),
    "tells no follower of a commit": ("entries, self.commit_index))", "entries, 0))"),
    "stops committing": ("if index > self.commit_index and", "if 8 > index > self.commit_index and"),
    "ignores long commands": ("if not any(entry[1]", "if len(command) < 100 and not any(entry[1]"),
}
IGNORES_REJECTIONS = ("if self.is_leader() and next_index < self.next_index[sender]:", "if False:")


def planted(edit, folder):
    """Return the reference solution of lab 13 with one edit, as the class ``Stuck``."""
    assert edit[0] in REFERENCE
    return class_in(REFERENCE.replace(*edit).replace("class Log:", "class Stuck:") + "\nLog = Stuck\n", folder)


def simulate(log, nodes=3):
    return gs.simulate(nodes, seed=1, policies={"replication": log})


def headline(store):
    return story_of(moment_of(store.snapshot_sync()))["head"]


def primary(store):
    return store.locate_file_sync("/before")["leader"]


async def write_kill_and_write(store):
    await store.fs.write("/before", b"1")
    await store.faults.kill((await store.locate_file("/before"))["leader"])
    for number in range(10):
        await store.fs.write(f"/after{number}", b"2")


@pytest.mark.slow_except("replaces no leader")
@pytest.mark.parametrize("stall", STALLS)
def test_the_first_error_and_the_view_name_the_class(stall, tmp_path):
    with simulate(planted(STALLS[stall], tmp_path)) as store:
        with pytest.raises(GoStoreError, match="majority of the replicas runs .*, but Stuck makes no progress"):
            store.run(write_kill_and_write(store))
        if stall != "ignores long commands":  # This log stalls only while such a command waits.
            assert any(store.sleep_sync(0.5) or "Stuck makes no progress" in headline(store) for _ in range(20))


def test_a_node_without_a_replica_passes_the_report_on(tmp_path):
    with simulate(planted(STALLS["replaces no leader"], tmp_path), 5) as store:
        store.fs.write_sync("/before", b"1")
        outsider = min(set(store.nodes) - set(store.db.shards_sync()[0]["replicas"]))
        store.faults.kill_sync(primary(store))
        with pytest.raises(GoStoreError, match="Stuck"):
            store.fs.read_sync("/before", via=outsider)


def test_a_follower_that_never_catches_up_is_blamed_on_the_class(tmp_path):
    with simulate(planted(IGNORES_REJECTIONS, tmp_path)) as store:
        store.fs.write_sync("/before", b"1")
        leader = primary(store)
        follower = min(set(store.nodes) - {leader})
        store.faults.kill_sync(follower)
        store.fs.write_sync("/missed", b"2")
        store.faults.kill_sync(leader)
        store.faults.restart_sync(leader)
        store.fs.write_sync("/later", b"3")
        store.faults.restart_sync(follower)
        with pytest.raises(Timeout, match=f"Stuck does not deliver the committed commands at {follower}") as raised:
            store.wait_settled_sync(10)
        assert "copies shard" not in str(raised.value)
        assert "Stuck" in headline(store)
        statuses = {name: node.status_sync() for name, node in store.nodes.items()}
        assert {"leaders", "copies"} <= {problem.kind for problem in problems(statuses, [])}


@pytest.mark.slow_except("lost majority")
@pytest.mark.parametrize("fault", ["lost majority", "isolated primary", "cut link", "paused follower", "idle"])
def test_a_correct_log_is_not_blamed(fault, tmp_path):
    with simulate(log_named("reference", tmp_path)) as store:
        store.fs.write_sync("/before", b"1")
        leader = primary(store)
        follower = min(set(store.nodes) - {leader})
        match fault:
            case "lost majority":
                store.faults.kill_sync(leader)
                store.faults.kill_sync(follower)
            case "isolated primary":
                store.faults.isolate_sync(leader)
            case "cut link":
                store.faults.partition_sync([leader], [follower])
            case "paused follower":
                store.faults.pause_sync(follower)
                store.fs.write_sync("/missed", b"2")
        for step in range(30):
            if step == 20:
                store.faults.heal_sync()
                for node in store.nodes.values():
                    if node.life != "running":
                        (node.resume_sync if node.life == "paused" else node.restart_sync)()
            store.sleep_sync(0.4)
            shards = [node.db.replicas[0].status() for node in store.running().values()]
            assert not any("stall" in shard.details for shard in shards)
