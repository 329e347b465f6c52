"""The store on a replicated log of the user: its guarantees, its limits, and what it does with a wrong class."""

import asyncio
import random
from contextlib import suppress

import pytest

import gostore as gs
from gostore.algorithms.replica import Replica
from gostore.common.errors import BadRequest, ConfigError, PolicyError, TooLarge, Unavailable
from gostore.store.client.status.health import problems
from gostore.store.db.policies.log_entries import DeliveredLog, LogEntry
from gostore.store.db.raft import RaftReplication
from tests.support.store_logs import (
    REFERENCE,
    SEEDS,
    SOLUTIONS,
    class_in,
    content,
    log_named,
    run_with_faults,
    write_files,
)

CLASSICS = ("Raft", "MultiPaxos", "ViewstampedReplication")
VARIANTS = ("PreVoteRaft", "ReadIndexRaft", "LeaseRaft", "ReconfigurableRaft")
ENTRIES = {name: getattr(gs.algorithms, name) for name in gs.algorithms.__all__}
LOGS = [name for name, entry in ENTRIES.items() if isinstance(entry, type) and issubclass(entry, Replica)]


@pytest.fixture
def edited(tmp_path):
    def reference_with(*edits):
        source = REFERENCE
        for old, new in edits:
            assert old in source
            source = source.replace(old, new)
        return class_in(source, tmp_path)

    return reference_with


def simulate(log, nodes=3, **settings):
    return gs.simulate(nodes, seed=1, policies={"replication": log}, **settings)


def restart_all(store):
    for node in store.nodes:
        store.faults.kill_sync(node)
    for node in store.nodes:
        store.faults.restart_sync(node)


@pytest.mark.slow_except("reference-1-2")
@pytest.mark.parametrize(
    "seeds",
    [SEEDS[:2], *(pytest.param(seeds, marks=pytest.mark.sweep) for seeds in (SEEDS[2:10], SEEDS[10:]))],
    ids=["1-2", "3-10", "11-20"],
)
@pytest.mark.parametrize("name", SOLUTIONS + CLASSICS)
def test_the_guarantees_hold_under_faults(name, seeds, tmp_path):
    log = log_named(name, tmp_path)
    runs = [run_with_faults(log, seed) for seed in seeds]
    assert {run.seed: run.violations + run.unknown for run in runs if not run.fine} == {}
    for counter in ("transactions", "watched_expiries", "fault_kill", "fault_power_cut", "fault_partition"):
        assert sum(run.coverage.get(counter, 0) for run in runs), counter


@pytest.mark.slow_except("reference")
@pytest.mark.parametrize("name", ["reference", *VARIANTS])
def test_the_guarantees_hold_on_one_seed(name, tmp_path):
    run = run_with_faults(log_named(name, tmp_path), 3)
    assert run.fine, run.violations
    assert run.coverage["operations"]


@pytest.mark.slow_except("reference", "MultiPaxos")
@pytest.mark.parametrize("name", SOLUTIONS + CLASSICS + VARIANTS)
def test_files_survive_the_crash_of_all_nodes(name, tmp_path):
    with simulate(log_named(name, tmp_path), 5) as store:
        write_files(store, 3)
        restart_all(store)
        store.wait_settled_sync()
        assert store.fs.read_sync("/file2") == content(2)
        assert len(store.db.shards_sync()) == 1


@pytest.mark.slow_except("SnapshotRaft", "ChainReplication")
@pytest.mark.parametrize("name", [name for name in LOGS if name not in CLASSICS + VARIANTS] + ["TotalOrderBroadcast"])
def test_every_other_log_is_refused(name):
    with pytest.raises(PolicyError, match=f"{name} cannot run the store's shards"):
        simulate(ENTRIES[name])


def test_a_second_choice_of_replication_is_refused(edited):
    with pytest.raises(ConfigError, match="leave the setting out"):
        simulate(edited(), db={"replication": "quorum"})


def test_a_deposed_primary_serves_no_read(edited):
    with simulate(edited()) as store:
        write_files(store, 1)
        replicas = {name: node.db.replicas[0].replication for name, node in store.running().items()}
        old = store.db.shards_sync()[0]["primary"]
        store.faults.isolate_sync(old)
        store.eventually_sync(lambda _: sum(replica.role == "primary" for replica in replicas.values()) == 2)
        with pytest.raises(Unavailable):
            store.run(store._connected().call_node(old, "db", "shard", 0, "get", ["c", "k", [], None]))


@pytest.mark.parametrize(
    ("old", "new", "finding"),
    [
        ("if command is not None:", "if True:", "nobody has appended"),
        ("self.last_applied, command]", "self.last_applied, command.upper()]", "nobody has appended"),
        ("if command is not None:", "for _ in range(2 if command else 0):", "twice"),
        ("self.log[index:] = entries", "self.log[index:] = 1 / 0", r"(?s)line \d+: ZeroDivisionError.*= 1 / 0"),
    ],
    ids=["no-op", "changed", "twice", "exception at the followers"],
)
def test_a_call_names_the_fault_of_a_wrong_class(edited, old, new, finding):
    with simulate(edited((old, new))) as store, pytest.raises(PolicyError, match=finding):
        write_files(store, 1)


@pytest.mark.parametrize("skips", [True, False], ids=["gap", "other entry"])
def test_a_replica_notices_that_the_author_has_another_log(skips):
    author = DeliveredLog([])
    replica = DeliveredLog([])
    author.add(LogEntry("n1/1", 0, author.prefix).to_text())
    if not skips:
        replica.add(LogEntry("n2/1", 0, replica.prefix).to_text())
    with pytest.raises(PolicyError, match="differ from those at n1"):
        replica.add(LogEntry("n1/1", 1, author.prefix, b"x").to_text())


def test_nothing_is_served_or_collected_if_the_class_does_not_deliver_again(edited):
    with simulate(edited(("self.last_applied = 0", "self.last_applied = len(self.log)"))) as store:
        write_files(store, 1)
        store.wait_settled_sync()
        restart_all(store)
        with pytest.raises(PolicyError, match="deliver all committed commands again"):
            store.fs.exists_sync("/file0")
        store.sleep_sync(90)
        assert [len(list(node.fs.holder.keys())) for node in store.running().values()] == [1, 1, 1]


def test_the_journal_has_the_messages_and_the_output_of_the_class(edited):
    with simulate(edited(("def become_leader(self):", "def become_leader(self):\n        print('I lead')"))) as store:
        store.run(store.watch("message"))
        write_files(store, 1)
        for kind in ("send", "recv"):
            assert "AppendEntries" in {event.data["function"] for event in store.events.of_kind(kind)}
        assert store.events.of_kind("note")[0].data["text"].startswith("I lead")
        assert "sends the change to the other replicas" in str(store.follow_write_sync("/followed"))


def test_replicas_stay_where_they_are():
    with simulate(gs.role(gs.algorithms.Raft, timeout_s=0.3)) as store:
        write_files(store, 3)
        for _ in range(3):
            store.add_node_sync()
        store.wait_settled_sync()
        assert sorted(store.db.shards_sync()[0]["replicas"]) == ["n1", "n2", "n3"]
        with pytest.raises(BadRequest, match="cannot move"):
            store.remove_node_sync("n2")
        store.remove_node_sync("n4")
        assert store.fs.read_sync("/file2") == content(2)


def test_a_directory_is_deleted_while_nodes_without_a_replica_are_down(edited):
    with simulate(edited()) as store:
        store.fs.write_sync("/folder/file", b"small")
        for _ in range(2):
            store.add_node_sync()
        for node in ("n4", "n5"):
            store.faults.kill_sync(node)
            store.wait_state_sync(node, "offline")
        store.fs.delete_sync("/folder", recursive=True)
        assert not store.fs.exists_sync("/folder")


def test_a_backup_may_be_larger_than_a_transaction(edited, tmp_path):
    values = {str(number): bytes([number]) * 30_000 for number in range(5)}
    with simulate(edited()) as store:
        store.db.create_container_sync("c")
        for key, value in values.items():
            store.db.set_sync("c", key, value)
        store.db.backup_sync(tmp_path / "backup")
        store.db.drop_container_sync("c")
        store.db.restore_sync(tmp_path / "backup")
        assert {key: store.db.get_sync("c", key) for key in values} == values


def test_a_node_without_its_disk_is_no_replica(edited):
    with simulate(edited()) as store:
        write_files(store, 1)
        store.faults.lose_disk_sync("n2")
        store.faults.restart_sync("n2")
        store.wait_ready_sync()
        assert store.fs.read_sync("/file0") == content(0)
        assert sorted(store.db.shards_sync()[0]["replicas"]) == ["n1", "n3"]


@pytest.mark.slow_except("reference", "saves twice")
@pytest.mark.parametrize("name", [*SOLUTIONS, *CLASSICS, "saves twice"])
def test_a_full_log_refuses_writes_and_stays_readable(name, edited, tmp_path):
    twice = [
        ("self.voted_for, self.log])", "self.voted_for, self.log, self.log])"),
        ("me.saved or", "me.saved and me.saved[:3] or"),
    ]
    with simulate(edited(*twice) if name == "saves twice" else log_named(name, tmp_path)) as store:
        store.db.create_container_sync("c")
        with pytest.raises(TooLarge, match="at most 65,536 bytes"):
            store.db.set_sync("c", "large", bytes(70_000))

        noise = random.Random(1).randbytes(30_000)

        async def fill():
            writes = [store.db.set("c", str(number), noise) for number in range(40)]
            return await asyncio.gather(*writes, return_exceptions=True)

        outcomes = store.run(fill())
        errors = [outcome for outcome in outcomes if isinstance(outcome, Exception)]
        assert 0 < len(errors) < 35
        assert all(error.definite and "is full" in error.message for error in errors)
        with suppress(TooLarge):
            for _ in range(300):
                store.db.set_sync("c", "rest", noise[:3000])
        assert write_files(store, 100) < 100
        restart_all(store)
        store.wait_settled_sync()
        for number, outcome in enumerate(outcomes):
            assert store.db.get_sync("c", str(number), default=None) == (None if outcome in errors else noise)


@pytest.mark.slow
def test_the_reference_stores_200_files(edited):
    with simulate(edited()) as store:
        assert write_files(store, 200) == 200
        restart_all(store)
        assert all(store.fs.read_sync(f"/file{number}") == content(number) for number in range(200))


@pytest.mark.slow
@pytest.mark.processes
def test_real_processes_keep_a_file_and_refuse_other_policies(edited, tmp_path):

    class Builtin(RaftReplication):
        is_linearizable = True

    policies = {"replication": edited()}
    with gs.launch(3, path=tmp_path / "log", policies=policies) as store:
        store.fs.write_sync("/a", content(1))
        restart_all(store)
        store.wait_settled_sync()
        assert store.fs.read_sync("/a") == content(1)
    with gs.launch(3, path=tmp_path / "raft") as store:
        store.fs.write_sync("/a", content(1))
    for folder, other in [("log", gs.algorithms.Raft), ("log", Builtin), ("raft", edited())]:
        with pytest.raises(ConfigError, match="written by"):
            gs.launch(3, path=tmp_path / folder, policies={"replication": other}).start_sync()
    for folder, given in [("log", {}), ("log", policies), ("raft", {})]:
        with gs.launch(3, path=tmp_path / folder, policies=given) as store:
            store.wait_settled_sync()
            assert store.fs.read_sync("/a") == content(1)


def test_the_status_gives_no_advice_that_needs_a_replica_to_move(edited):
    with simulate(edited(), 4) as store:
        store.wait_settled_sync()
        victim = store.db.shards_sync()[0]["replicas"][0]
        store.faults.kill_sync(victim)
        store.wait_settled_sync()
        answers = {name: store.call_sync(name, "admin", "status") for name in store.running()}
        advice = " ".join(problem.action for problem in problems(answers, [victim]))
        assert "restore a backup" in advice
        assert "gostore remove" not in advice
