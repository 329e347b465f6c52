"""Loads on the store: their tables, their recorded histories, their timelines, and the totals."""

import asyncio
import gc
import sys
import weakref
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

import matplotlib.pyplot as plt
import pytest

import gostore as gs
from gostore.check import History
from gostore.check.store_calls import VERSIONS
from gostore.clusters import load as load_module
from gostore.clusters.store_load import cost_meter
from gostore.common.errors import BadRequest, ConfigError, Conflict, MeasurementWarning, NotSupported
from gostore.sim.machines.net import Network
from gostore.sim.machines.tcp_flow import Flow
from gostore.store.client.remote_keyvalue import RemoteKeyValue
from gostore.viz.live.load_strip import load_strip


@pytest.fixture
def cluster() -> Iterator[Any]:
    with gs.simulate(4, seed=1, db={"shards": 2}) as cluster:
        cluster.db.create_container_sync("t")
        yield cluster


def transfer_in(cluster: Any) -> Any:
    async def transfer(key: int) -> None:
        async with cluster.db.transaction() as t:
            for account, amount in ((str(key), -1), (str(key + 1), 1)):
                t.set("t", account, await t.get("t", account, default=0) + amount)

    return transfer


@pytest.mark.parametrize(("name", "reads"), [("ycsb-a", 0.5), ("ycsb-b", 0.95), ("ycsb-c", 1.0), ("ycsb-f", 0.5)])
def test_ycsb_inserts_its_records_and_its_history_holds(cluster: Any, name: str, reads: float) -> None:
    table = cluster.load_sync(None, name, clients=8, count=200, keys=20, record=True)
    assert tuple(table.columns) == load_module.COLUMNS
    assert len(list(cluster.db.keys_sync("ycsb"))) == 20
    assert (table.kind == "read").mean() == pytest.approx(reads, abs=0.1)
    assert table.key.value_counts().idxmax() == 0
    assert set(table.outcome) == ({"ok", "conflict"} if name == "ycsb-f" else {"ok"})
    assert len(cluster.history) == len(table) == 200
    assert gs.check(cluster.history)
    assert gs.check(cluster.history, "transactions", strict=True)


def test_only_a_recorded_load_runs_without_pandas(cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pandas", None)
    with pytest.raises(gs.NotSupported, match="a table needs pandas"):
        cluster.load_sync(None, "ycsb-a", clients=2, count=10, keys=3)
    assert "ycsb" not in cluster.db.containers_sync()
    table = cluster.load_sync(None, "ycsb-a", clients=2, count=10, keys=3, record=True)
    assert len(cluster.history) == 10
    assert gs.check(cluster.history)
    for use in (len, list, lambda table: table.outcome, lambda table: table["outcome"]):
        with pytest.raises(gs.NotSupported, match="a table needs pandas"):
            use(table)


def test_calls_go_to_the_chosen_node_and_stay_out_of_the_history(cluster: Any) -> None:
    def request(number: int) -> list[Any]:
        return [("fs.write", f"/{number}", b"x"), ("fs.read", f"/{number}"), ("fs.read", "/none"), ("get", "t", "k")]

    table = cluster.load_sync("n3", request, clients=1, count=5)
    assert list(table.outcome) == ["ok", "ok", "refused"] * 5
    assert table.result[1] == b"x"
    assert cluster.statistics_sync()["n3"]["comm"]["requests_fs"] >= 15
    assert len(cluster.history) == 0


def test_only_the_successful_transfers_have_an_effect(cluster: Any) -> None:
    table = cluster.load_sync(None, transfer_in(cluster), clients=6, count=100, keys=5, record=True)
    done = Counter(table.key[table.outcome == "ok"])
    assert set(table.outcome) == {"ok", "conflict"}
    for key in range(6):
        assert cluster.db.get_sync("t", str(key)) == done[key - 1] - done[key]
    assert gs.check(cluster.history, "transactions", strict=True)


def test_the_history_shows_commits_that_skip_their_validation(cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    commit = RemoteKeyValue.commit
    monkeypatch.setattr(RemoteKeyValue, "commit", lambda self, reads, writes, **options: commit(self, (), writes))
    cluster.load_sync(None, transfer_in(cluster), clients=6, count=40, keys=3, record=True)
    assert gs.check(cluster.history).outcome == "violated"


@pytest.mark.parametrize(("consistency", "outcome"), [("linearizable", "holds"), ("stale", "violated")])
def test_the_history_shows_stale_reads_of_older_data(cluster: Any, consistency: str, outcome: str) -> None:
    async def write_and_read(number: int) -> None:
        await cluster.db.get("t", "k")
        await cluster.db.set("t", "k", {"number": (number, 0.5)})
        await asyncio.gather(*(cluster.db.get("t", "k", consistency=consistency, via=name) for name in cluster.nodes))

    cluster.faults.delay_sync(0.02)
    for before in ("older", "changed between the loads"):
        cluster.db.set_sync("t", "k", before)
        cluster.load_sync(None, write_and_read, clients=1, count=3, record=True)
    assert gs.check(cluster.history, "register").outcome == outcome
    assert gs.check(cluster.history, "key_value").outcome == outcome
    assert gs.check(cluster.history, "transactions", strict=True).outcome == outcome
    assert gs.check(History.load(cluster.history.dump())).outcome == outcome


def test_a_read_of_older_data_after_ones_own_write_violates_the_session(cluster: Any) -> None:
    async def write_and_read() -> None:
        await cluster.db.set("t", "k", "new", via=place["leader"])
        for name in place["holders"]:
            await cluster.db.get("t", "k", consistency="stale", via=name)

    cluster.db.set_sync("t", "k", "older")
    cluster.wait_settled_sync()
    place = cluster.locate_sync("k", container="t")
    cluster.faults.delay_sync(0.2, target=next(name for name in place["holders"] if name != place["leader"]))
    cluster.load_sync(None, write_and_read, clients=1, count=1, record=True)
    assert gs.check(cluster.history, consistency="read-your-writes").outcome == "violated"


def test_a_value_that_is_read_back_as_another_type_is_no_violation(cluster: Any) -> None:
    for value in (memoryview(b"a"), bytearray(b"b"), (1, memoryview(b"c"))):
        cluster.load_sync(None, [("db.set", "t", "k", value), ("db.get", "t", "k")], clients=1, count=1, record=True)
    assert gs.check(cluster.history)


@pytest.mark.parametrize("record", [False, True])
def test_a_recorded_workload_does_not_run_beside_an_unrecorded_one(cluster: Any, record: bool) -> None:
    other = cluster.start_load_sync(None, "ycsb-a", clients=1, seconds=60, keys=2, record=not record)
    with pytest.raises(BadRequest, match="stop it"):
        cluster.load_sync(None, "ycsb-a", clients=1, count=20, keys=2, record=record)
    other.stop_sync()
    cluster.load_sync(None, "ycsb-a", clients=1, count=20, keys=2, record=record)
    assert gs.check(cluster.history)


def test_a_conditional_write_is_one_operation_of_the_history_even_if_it_is_refused(cluster: Any) -> None:
    async def create() -> None:
        await cluster.db.set("t", "once", 1, if_version=0)

    table = cluster.load_sync(None, create, clients=1, count=3, record=True)
    assert list(table.outcome) == ["ok", "refused", "refused"]
    assert [len(one.argument[VERSIONS]["writes"]) for one in cluster.history.operations] == [1, 0, 0]
    assert gs.check(cluster.history, "transactions", strict=True)


def test_a_conditional_write_of_an_invalid_value_is_one_operation_too(cluster: Any) -> None:
    async def create() -> None:
        await cluster.db.set("t", "once", {"a set"}, if_version=0)

    with pytest.raises(BadRequest, match="a set cannot be stored"):
        cluster.load_sync(None, create, clients=1, count=1, record=True)
    assert len(cluster.history) == 1


def test_a_conditional_write_with_an_indefinite_conflict_may_have_had_its_effect(
    cluster: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    commits = type(cluster._connected().commits)
    commit = commits.commit

    async def commit_and_lose_the_reply(*arguments: Any, **options: Any) -> None:
        await commit(*arguments, **options)
        raise Conflict("the retry has met the first attempt's write", definite=False)

    async def create() -> None:
        await cluster.db.set("t", "once", 1, if_version=0)

    monkeypatch.setattr(commits, "commit", commit_and_lose_the_reply)
    cluster.load_sync(None, create, clients=1, count=1, record=True)
    write = cluster.history.operations[0]
    assert cluster.db.get_sync("t", "once") == 1
    assert not write.known
    assert write.argument[VERSIONS]["writes"] == [["t/once", None]]


def test_files_are_recorded_as_registers(cluster: Any) -> None:
    def request(rng: Any, key: int, number: int) -> tuple[Any, ...]:
        return rng.choice([("fs.write", f"/{key}", f"{number}"), ("fs.read", f"//{key}"), ("fs.delete", f"/{key}")])

    cluster.load_sync(None, request, clients=3, count=60, keys=2, record=True)
    assert len(cluster.history) == 60
    assert gs.check(cluster.history, "register")
    with pytest.raises(NotSupported, match=r"fs\.append"):
        cluster.load_sync(None, ("fs.append", "/0", b"x"), clients=1, count=1, record=True)


@pytest.mark.parametrize("kind", ["append", "write"])
def test_drawn_transactions_are_serializable_despite_a_crash(cluster: Any, kind: str) -> None:
    load = cluster.start_load_sync(None, "transaction", transactions=kind, rate=50, seconds=2, keys=5, record=True)
    cluster.sleep_sync(0.5)
    cluster.faults.kill_sync(cluster.db.shards_sync()[0]["primary"])
    assert (load.wait_sync().outcome == "ok").sum() > 20
    assert gs.check(cluster.history, "transactions", strict=True)


@pytest.mark.parametrize(
    ("to", "call", "options", "error"),
    [
        (None, "ycsb-e", {}, BadRequest),
        (None, ("db.get", "t", 5), {}, BadRequest),
        (None, ("db.get", "t", "k"), {"insert": False}, ConfigError),
        (None, "ycsb-a", {"keep_results": "no"}, ConfigError),
        (None, lambda: 5, {}, BadRequest),
        ("n9", "ycsb-a", {}, BadRequest),
        ("n1", lambda: asyncio.sleep(0), {}, ConfigError),
        ("n1", "db.containers", {}, ConfigError),
        (None, "ycsb-a", {"keys": 10**6}, ConfigError),
        (None, "ycsb-a", {"transactions": "write"}, ConfigError),
        (None, ("db.scan", "t"), {"record": True}, NotSupported),
    ],
)
def test_an_unusable_argument_is_refused(cluster: Any, to: Any, call: Any, options: Any, error: Any) -> None:
    with pytest.raises(error):
        cluster.load_sync(to, call, clients=1, count=1, **options)


def test_a_load_that_takes_no_time_ends_at_the_limit(cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(load_module, "REQUESTS_MAX", 50)
    with pytest.warns(RuntimeWarning, match="limit"):
        assert len(cluster.load_sync(None, lambda: asyncio.sleep(0), clients=3, seconds=1)) == 50


def test_the_timeline_shows_the_cost_of_a_fault(cluster: Any) -> None:
    load = cluster.start_load_sync(None, "ycsb-a", rate=40, seconds=60, keys=20, timeout_s=0.5)
    cluster.sleep_sync(1)
    for name in ("n1", "n2", "n3"):
        cluster.nodes[name].kill_sync()
    cluster.sleep_sync(2)
    assert "pending" in set(load.table().outcome)
    table = load.stop_sync()
    timeline = load.timeline()
    assert cluster.time_s < 5
    assert timeline.throughput[:2].all()
    assert not timeline.throughput[3:].any()
    assert timeline.throughput.sum() / 2 == (table.outcome == "ok").sum()
    assert timeline.failures.sum() / 2 == (table.outcome != "ok").sum() > 0
    assert load.faults == [(pytest.approx(1, abs=0.01), f"kill {name}") for name in ("n1", "n2", "n3")]
    assert [row["failures"] for row in cluster.snapshot_sync()["load"]["timeline"]] == list(timeline.failures)
    assert [len(axes.lines) for axes in load.plot().figure.axes] == [3, 3, 3]
    plt.close()


@pytest.mark.parametrize("end", [{"seconds": 1}, {"seconds": 60, "count": 40}])
def test_the_wait_for_the_last_reply_is_no_outage(cluster: Any, end: Any) -> None:
    load = cluster.start_load_sync(None, lambda number: asyncio.sleep(4 if number == 5 else 0), rate=40, **end)
    table = load.wait_sync()
    assert table.time_s.max() <= table.attrs["sent_until_s"] < 2
    assert len(load.timeline()) == 8
    assert load.timeline().throughput.min() > 10
    assert "sending has ended" in load.plot().get_legend_handles_labels()[1]
    assert [text for _, text in load_strip(cluster.snapshot_sync())["faults"]] == ["end of sending"]
    plt.close()


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_generator_that_falls_behind_ends_by_the_clock_and_warns(is_stopped: bool, monkeypatch: Any) -> None:
    monkeypatch.setattr(load_module.BaseLoadGenerator, "_sleep", lambda *_: asyncio.sleep(0.002))
    sent_s = []

    async def request() -> None:
        sent_s.append(cluster.time_s)

    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        load = cluster.start_load_sync(None, request, rate=5000, seconds=60 if is_stopped else 1, timeout_s=0.5)
        cluster.sleep_sync(0.9)
        with pytest.warns(MeasurementWarning, match="could not keep rate=5000"):
            table = load.stop_sync() if is_stopped else load.wait_sync()
    assert len(sent_s) < len(table) < 1000
    assert table.latency_ms.max() <= 500


def test_a_count_within_the_warmup_warns(cluster: Any) -> None:
    with pytest.warns(MeasurementWarning, match="within warmup_s=5"):
        assert cluster.load_sync(None, ("get", "t", "k"), clients=1, count=3, warmup_s=5).empty


@pytest.mark.slow
def test_a_timeout_may_be_longer_than_the_clients_default(cluster: Any) -> None:
    calls = [("get", "t", "k"), ("set", "t", "a", 1), ("set", "t", "b", 1), ("fs.write", "/new", bytes(20_000))]
    calls += [("fs.read", "/old"), ("fs.list", "/")]
    cluster.fs.write_sync("/old", bytes(20_000))
    for name in ("n1", "n2", "n3"):
        cluster.faults.kill_sync(name)
    load = cluster.start_load_sync(None, lambda number: calls[number - 1], clients=6, count=6, seconds=1, timeout_s=120)
    cluster.sleep_sync(45)
    cluster.run(restart_together(cluster, "n1", "n2", "n3"))
    assert list(load.wait_sync().outcome) == ["ok"] * 6


async def restart_together(cluster: Any, *names: str) -> None:
    await asyncio.gather(*map(cluster.faults.restart, names))


@pytest.mark.parametrize("warmup_s", [0, 0.5])
def test_a_tables_totals_leave_out_the_inserts_and_the_warmup(cluster: Any, warmup_s: float) -> None:
    table = cluster.start_load_sync(None, "ycsb-a", rate=50, seconds=1, keys=50, warmup_s=warmup_s).wait_sync()
    db = table.attrs["totals"]["db"]
    assert db["transactions"] == pytest.approx((table.kind == "update").sum(), abs=1)
    assert "objects" not in db


def test_a_workload_without_inserts_writes_nothing_and_reports_missing_records(cluster: Any) -> None:
    cluster.load_sync(None, "ycsb-c", clients=1, count=1, keys=2)
    table = cluster.load_sync(None, "ycsb-c", clients=1, count=30, keys=4, insert=False)
    assert list(table.outcome) == ["ok" if key < 2 else "refused" for key in table.key]
    assert len(list(cluster.db.keys_sync("ycsb"))) == 2


def test_large_replies_warn_unless_they_are_discarded(cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gostore.clusters.store_load.generator.RESULTS_BYTES_WARNING", 2500)
    cluster.db.set_sync("t", "k", {"text": "x" * 1000})
    for call in (("get", "t", "k"), ("scan", "t")):
        with pytest.warns(RuntimeWarning, match="keep_results=False"):
            assert cluster.load_sync(None, call, clients=1, count=5).result.notna().all()
    table = cluster.load_sync(None, [call, ("fs.read", "/none")], clients=1, count=5, keep_results=False)
    assert list(table.result.isna()) == [True, False] * 5


def test_a_partial_interval_has_no_throughput_and_a_fault_has_its_size(cluster: Any) -> None:
    load = cluster.start_load_sync(None, ("db.get", "absent", "k"), clients=1, think_s=[0.01], seconds=0.7)
    cluster.faults.delay_sync(0.001)
    load.wait_sync()
    assert list(load.timeline().throughput.isna()) == [False, True]
    assert [text for _, text in load.faults] == ["delay 0.001"]


def test_a_stop_wakes_thinking_clients_and_an_error_is_kept(cluster: Any) -> None:
    load = cluster.start_load_sync(None, ("db.get", "t", "k"), clients=2, think_s=[100], seconds=1000)
    cluster.sleep_sync(1)
    assert len(load.stop_sync()) == 2
    assert cluster.time_s < 2
    with pytest.raises(ZeroDivisionError):
        cluster.start_load_sync(None, lambda: 1 / 0, clients=1, seconds=1).wait_sync()
    assert "the load" in cluster.node_failures()[0]


@pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.slow)])
def test_a_load_ends_with_its_cluster(start: Any) -> None:
    with start(3, db={"shards": 2}) as cluster:
        cluster.load_sync(None, "ycsb-a", clients=8, count=100, keys=20, record=True, timeout_s=60)
        assert gs.check(cluster.history, "register")
        before = cluster.totals_sync()
        cluster.faults.kill_sync("n3")
        after = cluster.totals_sync()
        assert after["sent"] >= before["sent"] > 0
        assert (before["incomplete"], after["incomplete"]) == ([], [] if start is gs.simulate else ["n3"])
        cluster.faults.restart_sync("n3")
        load = cluster.start_load_sync(None, "ycsb-a", clients=2, seconds=1000, keys=5, record=True)
        cluster.db.get_sync("ycsb", "user0")
    assert not load.running
    assert len(load.wait_sync()) >= 2
    reference = weakref.ref(cluster)
    del cluster, load
    gc.collect()
    assert reference() is None


def test_totals_equal_the_networks_traffic_also_of_ended_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    datagrams: list[tuple[str, Any]] = []
    streams: defaultdict[Flow, bytearray] = defaultdict(bytearray)
    send_to = Network.send_to
    send_segment = Flow.send

    def copy_segment(self: Flow, data: bytes, fin: bool = False) -> None:
        streams[self] += data
        send_segment(self, data, fin)

    def count(self: Network, host: Any, source: Any, name: Any, target: Any, data: bytes) -> None:
        datagrams.append((source.name, data))
        send_to(self, host, source, name, target, data)

    monkeypatch.setattr(Network, "send_to", count)
    monkeypatch.setattr(Flow, "send", copy_segment)
    with gs.simulate(5, seed=3, db={"shards": 2}) as cluster:
        cluster.faults.loss_sync(0.02)
        cluster.load_sync(None, "ycsb-a", clients=4, count=50, keys=10)
        cluster.faults.restart_sync("n1")
        cluster.add_node_sync()
        cluster.remove_node_sync("n2")
        cluster.faults.kill_sync("n3")
        cluster.load_sync(None, lambda rng, key: ("fs.write", f"/{key}", rng.randbytes(300_000)), clients=2, count=6)
        cluster.wait_settled_sync()
        assert cluster.totals_sync()["db"]["objects"] == sum(
            figures["db"]["objects"] for figures in cluster.statistics_sync().values()
        )
        cluster.faults.pause_sync("n4")
        totals = cluster.totals_sync()
        client = cluster.sim.client().name
        packets = [data for name, data in datagrams if name != client]
        size = sum(map(len, packets))
        for stream in (stream for flow, stream in streams.items() if flow.source.host.name != client):
            size += len(stream)
            while stream:
                end = 4 + int.from_bytes(stream[:4])
                packets.append(bytes(stream[4:end]))
                del stream[:end]
        codec = cluster.running()["n1"].endpoint._outbox._codec
        messages = sum(len(codec.open(packet).frames) for packet in packets)
    assert (totals["sent"], totals["packets"], totals["bytes"]) == (messages, len(packets), size)
    assert totals["comm"]["sent_bytes_tcp"] > 6 * 300_000
    assert totals["dropped"]["loss"] > 0


@pytest.mark.parametrize("hashed", [True, False])
def test_the_messages_by_type_equal_the_recorded_ones(hashed: bool) -> None:
    with gs.simulate(4, seed=1, hashed=hashed, db={"shards": 2}) as cluster:
        cluster.watch_sync("message", messages_per_s=-1)
        before = cluster.totals_sync()
        cluster.load_sync(None, "ycsb-a", clients=2, count=10, keys=5)
        cluster.load_sync(None, lambda rng: ("fs.write", "/file", rng.randbytes(50_000)), clients=1, count=1)
        cluster.sleep_sync(1)  # No message waits for its TCP connection any more.
        totals = cluster.totals_sync()
        sizes = defaultdict(list)
        for sent in (event.data for event in cluster.events if event.kind == "send"):
            label = f"{sent['service']}.{sent['function']}" if sent["service"] else sent["frame"]
            sizes[label].append(sent["bytes"])
    assert totals["messages"]["db.commit"]["received"] > 0
    assert totals["bytes_max"] == max(map(max, sizes.values())) > 50_000
    assert totals["sent"] - before["sent"] == sum(map(len, sizes.values()))
    for label, row in totals["messages"].items():
        growth = Counter(row) - Counter(before["messages"].get(label))
        assert (growth["sent"], growth["bytes"]) == (len(sizes[label]), sum(sizes[label])), label


LATENCY = {"eu": {"eu": 0.001, "us": 0.04}, "us": {"us": 0.001}}


def test_each_call_from_a_region_takes_its_round_trip() -> None:
    async def write_twice(client: str) -> None:
        await cluster.db.set("t", client, 1)
        await cluster.db.set("t", client, 2)

    with gs.simulate(4, seed=1, latency=LATENCY, regions="eu", db={"shards": 2}) as cluster:
        cluster.db.create_container_sync("t")
        table = cluster.load_sync(None, write_twice, clients=4, seconds=1, region=["eu", "us"])
        medians = table.groupby("region")["latency_ms"].median()
        assert medians["us"] - medians["eu"] == pytest.approx(4 * 39, abs=10)
        assert cluster.load_sync(None, write_twice, clients=1, count=5)["latency_ms"].max() < 40
        with pytest.raises(BadRequest, match="eu, us"):
            cluster.load_sync(None, "ycsb-a", clients=1, count=1, region=["eu", "mars"])
        assert "ycsb" not in cluster.db.containers_sync()


def test_clients_in_random_regions_ask_the_nearest_running_node() -> None:
    options = {"region": ["eu", "us"], "nearest": True, "random_region": True, "keys": 5, "record": True}
    with gs.simulate(4, seed=1, latency=LATENCY, db={"shards": 2}) as cluster:
        load = cluster.start_load_sync(None, "ycsb-a", clients=3, seconds=8, **options)
        cluster.sleep_sync(1)
        cluster.faults.kill_sync("n2")
        table = load.wait_sync()
        assert list(table["node"].map(cluster.regions)) == list(table["region"])
        assert set(table.groupby("client")["region"].nunique()) == {2}
        assert set(table.query("time_s > 2 and outcome == 'ok'")["node"]) == {"n1", "n3", "n4"}
        assert gs.check(cluster.history, "register")


def test_the_counters_of_transactions_agree_with_the_clients() -> None:
    async def rotate(rng: Any) -> None:
        async with cluster.db.transaction() as t:
            for key in rng.sample("abcdefghijkl", rng.randint(1, 4)):
                t.set("t", key, await t.get("t", key, default=0) + 1)

    with gs.simulate(5, seed=1, db={"shards": 4}) as cluster:
        cluster.db.create_container_sync("t")
        cluster.wait_settled_sync()
        before = Counter(cluster.totals_sync()["db"])
        outcomes = Counter(cluster.load_sync(None, rotate, clients=6, count=150).outcome)
        counted = Counter(cluster.totals_sync()["db"]) - before
    assert (counted["transactions"], counted["aborts"]) == (outcomes["ok"], outcomes["conflict"])
    assert counted["commits"] > counted["transactions"]


def test_a_check_of_the_files_sends_each_header_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("gostore.store.fs.maintenance.gc.SCAN_PAGE", 16)
    with gs.simulate(5, seed=1, db={"shards": 8}) as cluster:
        cluster.fs.write_many_sync((f"/{number // 10}/{number}", bytes(2000)) for number in range(300))
        cluster.wait_settled_sync()
        before = cluster.totals_sync()["bytes"]
        assert cluster.fs.check_sync()["files"] == 300
        assert cluster.totals_sync()["bytes"] - before < 1.3 * 300 * 2000


def test_a_load_neither_waits_for_a_silent_node_nor_counts_its_past(monkeypatch: pytest.MonkeyPatch) -> None:
    silent = {"n2"}
    with gs.launch(2, db={"shards": 2}) as cluster:
        cluster.load_sync(None, "ycsb-a", clients=1, count=20, keys=20, timeout_s=60)
        ask_nodes = cluster.reports.ask_nodes

        async def ask(names: list[str], function: str, timeout_s: float) -> Any:
            if function == "statistics" and silent.intersection(names):
                await asyncio.Future()
            return await ask_nodes(names, function, timeout_s)

        monkeypatch.setattr(cluster.reports, "ask_nodes", ask)
        table = cluster.load_sync(None, "ycsb-c", clients=1, count=1, insert=False)
        assert "n2" in table.attrs["totals"]["incomplete"]

        monkeypatch.setattr(cost_meter, "END_WAIT_S", 60)
        silent.add("n1")
        load = cluster.start_load_sync(None, "ycsb-c", rate=1, seconds=1000, insert=False)
        silent.clear()
        totals = load.stop_sync().attrs["totals"]
        assert (totals["incomplete"], totals["sent"], totals["db"]["transactions"]) == (["n1", "n2"], 0, 0)

        monkeypatch.setattr(cost_meter, "BEGIN_WAIT_S", 60)
        totals = cluster.load_sync(None, ("set", "ycsb", "k", 1), clients=1, count=5, timeout_s=60).attrs["totals"]
        assert (totals["incomplete"], totals["db"]["transactions"]) == ([], 5)
