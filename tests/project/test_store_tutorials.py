"""Claims of the tutorials on the store that their stored outputs and solutions do not check."""

import asyncio
import re

import pytest

import gostore as gs
from docs.examples import run_cell
from gostore.store.fs.ops.write_path import Writer
from tests.support.seeds import then_sweep
from tests.support.tutorials import blocks_of, cells, definitions, solutions

PATHS = [f"/folder{number}/file" for number in range(12)]


@pytest.mark.slow
@pytest.mark.parametrize("seed", then_sweep(range(2, 4), 8))
def test_52_the_summary_and_the_overwritten_entry_hold_at_any_seed(seed, tmp_path):
    names = {"__name__": "__main__"}
    answers = {}
    states = []

    async def run_all():
        for number, source in enumerate(cells("52", "code")):
            await run_cell(source.replace("seed=1", f"seed={seed}"), names, tmp_path / f"cell{number}.py")
            if source.endswith("\nview.still()"):
                lines = names["view"].picture["table"]["rows"]["database"]["lines"]
                looks = {line.get("looks", {}).get("n3") for line in lines}
                states.append(looks & {"stale", "stored", "overwritten"})
        names["view"].close()
        for protocol in ("ANY_REPLICA", "MAJORITIES", "PRIMARY_BACKUP", "RAFT"):
            scenarios = (names["partition"], names["slow_clock"])
            answers[protocol] = [await names["answer_of"](scenario, names[protocol]) for scenario in scenarios]

    asyncio.run(run_all())
    assert states == [{"stale", "stored"}, {"overwritten"}]
    assert answers == {
        "ANY_REPLICA": [1, 2],
        "MAJORITIES": ["no answer", 2],
        "PRIMARY_BACKUP": [1, 3],
        "RAFT": ["no answer", 3],
    }


@pytest.mark.slow
def test_04_the_power_cuts_fail_if_the_header_does_not_wait_for_the_chunks(tmp_path, monkeypatch):
    store_chunks = Writer._store
    tasks = []

    async def store_later(writer, pieces):
        await asyncio.sleep(0.05)
        await store_chunks(writer, pieces)

    async def store_in_background(writer, pieces):
        tasks.append(asyncio.ensure_future(store_later(writer, pieces)))

    sources = cells("04", "code")
    (sweep,) = (source for source in sources if "for after_ms in" in source)
    program = "\n".join([sources[0], definitions("04"), sweep])
    printed = asyncio.run(run_cell(program, {}, tmp_path / "correct.py"))
    assert {line.partition(": ")[2] for line in printed.splitlines()} == {
        "old old old old (no reply)",
        "NEW NEW NEW NEW (no reply)",
        "NEW NEW NEW NEW (acknowledged)",
    }
    monkeypatch.setattr(Writer, "_store", store_in_background)
    with pytest.raises(gs.GoStoreError, match="missing on all nodes"):
        asyncio.run(run_cell(program, {}, tmp_path / "planted.py"))


@pytest.fixture
def store():
    with gs.simulate(5, seed=1) as cluster:
        for number, path in enumerate(PATHS):
            cluster.fs.write_sync(path, bytes([number]) * 70_000)
        cluster.wait_settled_sync()
        yield cluster


def succeeds(cluster, node, function, path, **arguments):
    try:
        cluster.call_sync(node, "fs", function, path, timeout_s=1, **arguments)
    except gs.GoStoreError:
        return False
    return True


def test_04_two_dead_nodes_lose_no_file_but_make_some_unavailable(store):
    holders = [set(store.fs.stat_sync(path)["place"]["chunks"][0]["held"]) for path in PATHS]
    assert {len(nodes) for nodes in holders} == {3}
    for node in ("n2", "n3"):
        store.faults.kill_sync(node)
    store.sleep_sync(5)
    assert not all(succeeds(store, "n1", "header", path) for path in PATHS)
    store.faults.restart_sync("n2")
    store.sleep_sync(5)
    assert [store.fs.read_sync(path, via="n1")[0] for path in PATHS] == list(range(len(PATHS)))


def test_04_three_dead_nodes_stop_the_membership(store):
    epoch = store.snapshot_sync()["epoch"]
    for node in ("n1", "n2", "n3"):
        store.faults.kill_sync(node)
    store.sleep_sync(15)
    assert store.snapshot_sync()["epoch"] == epoch


def test_04_each_shard_has_its_own_majority_in_a_partition(store):
    before = store.snapshot_sync()
    held = {node["name"]: set(node["shards_held"]) for node in before["nodes"]}
    assert held["n4"] & held["n5"]
    store.faults.partition_sync(["n1", "n2", "n3"], ["n4", "n5"])
    store.sleep_sync(15)
    assert {succeeds(store, "n1", "write", f"{path}.new", data=b"new") for path in PATHS} == {True, False}
    after = store.snapshot_sync()
    assert after["epoch"] > before["epoch"]
    assert after["master"] in ("n1", "n2", "n3")


def test_04_a_write_waits_only_for_a_majority_of_its_shard():
    with gs.simulate(3, seed=7, db={"shards": 1}) as cluster:
        cluster.fs.write_sync("/notes/hello.txt", b"hello")
        nodes = sorted(cluster.snapshot_sync()["nodes"], key=lambda node: not node["shards"])
        leader, *followers = (node["name"] for node in nodes)
        for follower, is_majority in zip(followers, (True, False), strict=True):
            cluster.faults.pause_sync(follower)
            assert succeeds(cluster, leader, "write", "/notes/again.txt", data=b"again") == is_majority


class LeaseHolder:
    """The holder of a lease of 10 s, which it gives up after 8 s by its own clock."""

    def on_start(self):
        self.until = self.me.now() + 8

    def on_request(self, request):
        return self.me.now() < self.until


@pytest.mark.parametrize(("offset_s", "drift", "overstays"), [(0, 0, False), (-30, 0, True), (0, -0.3, True)])
def test_52_a_lease_breaks_if_its_holders_clock_is_slow_or_set_back(offset_s, drift, overstays):
    with gs.simulate(1, protocol=LeaseHolder) as cluster:
        cluster.faults.skew_sync("n1", offset_s, drift=drift)
        cluster.sleep_sync(10)
        assert cluster.ask_sync("n1", "holds") == overstays


@pytest.fixture
def run(tmp_path):
    """Return a function that runs pieces of code as one cell, and returns the names that they define."""

    def run_sources(*sources):
        names = {"__name__": "__main__"}
        asyncio.run(run_cell("\n".join(sources), names, tmp_path / "cell.py"))
        return names

    return run_sources


def cell_with(number, text):
    (source,) = (source for source in cells(number, "code") if text in source)
    return source


@pytest.mark.parametrize("size", [5, 20])
def test_02_with_one_token_a_failure_gives_one_node_the_range_and_three_nodes_new_copies(size):
    weights = {f"n{number}": 1.0 for number in range(1, size + 1)}
    before = gs.HashRing(weights, replicas=3, tokens_per_node=1)
    after = gs.HashRing({name: 1.0 for name in weights if name != "n2"}, replicas=3, tokens_per_node=1)
    keys = [f"file {number}".encode() for number in range(5000)]
    changes = {(before.owners(key), after.owners(key)) for key in keys}
    assert len({new[0] for old, new in changes if old[0] == "n2"}) == 1
    assert len({node for old, new in changes for node in new if node not in old}) == 3


def test_02_the_double_weight_gives_about_half_of_the_files_in_the_ring_three(run):
    cell = cell_with("02", "three = ").replace('"n1": 1.0', '"n1": 2.0', 1)
    names = run(cell_with("02", "files = "), cell)
    assert 400 < sum(names["three"].owners(name.encode()) == ("n1",) for name in names["files"]) < 600


@pytest.mark.parametrize(("seed", "informed"), [(2, 25), (13, 24)])
def test_03_gossip_can_miss_a_node(run, seed, informed):
    with gs.simulate(run(definitions("03"))["Gossip"], 25, seed=seed) as crowd:
        crowd.ask_sync("n1", "tell")
        crowd.sleep_sync(3)
        assert len(crowd.deliveries) == informed


@pytest.mark.parametrize(("victims", "is_readable"), [(["n1", "n5"], True), (["n1", "n3"], False)])
def test_04_a_read_needs_one_replica_of_the_chunk_and_two_of_the_header(run, victims, is_readable):
    story = run(cell_with("04", "PAGE = "))["story"]
    with gs.simulate(5, seed=5) as cluster:
        cluster.fs.write_sync("/story.txt", story)
        cluster.wait_settled_sync()
        where = cluster.locate_file_sync("/story.txt")
        assert set(where["holders"]) == {"n1", "n2", "n3"}
        assert set(where["chunks"][0]["held"]) == {"n1", "n2", "n5"}
        cluster.faults.kill_sync(victims)
        cluster.sleep_sync(2)
        assert succeeds(cluster, "n2", "header", "/story.txt") == is_readable
        if is_readable:
            assert cluster.fs.read_sync("/story.txt") == story.encode()


def test_05_only_an_attempt_that_does_not_commit_sees_a_transfer_half_done(run):
    transfer = run(definitions("05"))["transfer"]
    attempts = []

    async def audit_during_transfer():
        async def audit(t):
            ann = await t.get("bank", "ann")
            if not attempts:
                await cluster.db.transact(transfer)
            attempts.append((ann, await t.get("bank", "bob")))
            return attempts[-1]

        async with gs.simulate(5, seed=1) as cluster:
            await cluster.db.create_container("bank")
            await cluster.db.set("bank", "ann", 100)
            await cluster.db.set("bank", "bob", 20)
            return await cluster.db.transact(audit)

    assert asyncio.run(audit_during_transfer()) == (70, 50)
    assert attempts == [(100, 50), (70, 50)]


def test_11_the_search_takes_more_seeds_as_its_remedy_suggests(run, monkeypatch):
    names = run(definitions("11"))
    monkeypatch.setattr(gs, "search_faults", lambda *_, seeds, **__: seeds)
    assert names["search"](names["deposit_once"]) == 1
    assert names["search"](names["deposit_once"], seeds=5) == 5


@pytest.mark.parametrize(("changes_a_price", "lost"), [(False, set()), (True, {"eggs", "salt"})])
def test_12_without_on_ring_change_prices_are_lost_only_after_a_change(run, changes_a_price, lost):
    service = run(definitions("12").replace("def on_ring_change", "def unused"))["Prices"]
    items = ("bread", "eggs", "fish", "salt", "tea")
    with gs.simulate(3, services=[service], seed=1, db={"shards": 2}) as cluster:
        cluster.db.create_container_sync("prices")
        for item in items:
            cluster.db.set_sync("prices", item, 100)
        cluster.sleep_sync(1)
        cluster.add_node_sync()
        cluster.wait_settled_sync()
        if changes_a_price:
            cluster.db.set_sync("prices", "tea", 101)
        cluster.sleep_sync(1)
        cluster.faults.kill_sync("n4")
        cluster.wait_settled_sync()
        assert {item for item in items if cluster.call_sync("n1", "prices", "price", item)[1] is None} == lost


@pytest.mark.slow
def test_13_the_search_finds_the_bug_if_only_the_lease_changes_as_the_exercise_says(run):
    (ttl_s,) = re.findall(r"a lease of (\d+) s", "".join(cells("13", "markdown")))
    assert any(f"ttl_s={ttl_s})" in block for _, block in blocks_of(solutions("13")))
    names = run(definitions("13").replace("ttl_s=2)", f"ttl_s={ttl_s})"))
    assert "an entry is lost" in names["search"](names["Clerk"], ["pause"]).violation


@pytest.mark.parametrize(("fault", "answer"), [("isolate", 1), ("kill", 2)])
def test_52_a_partition_of_the_primary_gives_a_stale_read_and_its_crash_does_not(run, fault, answer):
    async def scenario(cluster):
        await getattr(cluster.faults, fault)("n3")
        await cluster.db.set("data", "x", 2, via="n2")
        if fault == "kill":
            await cluster.faults.restart("n3")
        return await cluster.db.get("data", "x", via="n3")

    answer_of = run(definitions("52"))["answer_of"]
    assert asyncio.run(answer_of(scenario, {"replication": "primary_backup"})) == answer
