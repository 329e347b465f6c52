"""The picture of the replicas at work: who can read, the latest change, lags, repairs, labels and zones."""

import re
from contextlib import ExitStack, closing
from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

import gostore as gs
from gostore.store.admin.inventory import Inventory
from gostore.viz.graphs.wording import distinct_labels, fit
from gostore.viz.palette import DROP, MUTED, ON_MARKER, PAPER
from gostore.viz.status.headline import story_of
from gostore.viz.status.state import moment_of
from gostore.viz.svg_text import text_px
from tests.support.sketch_reader import Reading

SIX = ("/essay", "/map", "/photo", "/song", "/memo", "/quiz")


@pytest.fixture
def start():
    """Start a simulated cluster with files, and return it with its view of the replicas."""

    def start_cluster(nodes, paths=SIX, kind="replicas", **settings):
        cluster = stack.enter_context(gs.simulate(nodes, seed=1, **({"db": {"shards": 4}} | settings)))
        for path in paths:
            cluster.fs.write_sync(path, path * (8000 if path in SIX else 40_000 // len(path)))
        cluster.wait_settled_sync()
        return cluster, stack.enter_context(closing(cluster.view(kind, update_s=3600)))

    with ExitStack() as stack:
        yield start_cluster


def read(view):
    """Refresh a view, check that all its layouts are legible, and return the wide one."""
    view.refresh()
    assert view.error is None
    assert [found for layout in view.picture["sketches"] for found in Reading(view, layout).illegible()] == []
    return Reading(view)


def row_of(reading, label):
    (y,) = (text.y for text in reading.texts if text.words == label)
    return [text.words for text in sorted(reading.texts, key=lambda text: text.x) if abs(text.y - y) < 1][1:]


def readers_of(cluster, path):
    def can_read(node):
        try:
            return bool(cluster.call_sync(node, "fs", "read", path, timeout_s=3))
        except gs.GoStoreError:
            return False

    return " ".join(filter(can_read, cluster.running()))


def test_a_partition_is_a_wall_and_the_directory_explains_who_can_read(start):
    cluster, view = start(5)
    cluster.faults.partition_sync(["n1", "n2"], ["n3", "n4", "n5"])
    cluster.sleep_sync(5)
    reading = read(view)
    assert reading.story.startswith("The network is split, so /photo cannot be read. No side has both its data")
    assert (row_of(reading, "/photo")[-1], readers_of(cluster, "/photo")) == ("no node", "")
    assert row_of(reading, "/essay")[-1] == readers_of(cluster, "/essay") == "n1 n2"
    explanation = {"directory / (a read needs a majority)", "2 of its 3 copies: enough", "1 of its 3 copies: too few"}
    assert explanation <= set(reading.words)
    assert [path for path in reading.paths(stroke=DROP) if len(path) == 8] == []  # No copy is crossed out.
    for subject in ("/photo", "/essay", "n3"):
        view.follow(subject)
        assert "/photo cannot be read" in view.picture["story"]["head"]
    view.receive({"type": "drawing", "vertices": True})
    assert "/photo cannot be read" in view.picture["story"]["head"]


@pytest.mark.parametrize("read_quorum", [1, 3])
def test_the_read_quorum_decides_who_can_read(start, read_quorum):
    cluster, view = start(3, ["/a"], db={"shards": 1, "replication": "quorum", "read_quorum": read_quorum})
    cluster.faults.isolate_sync("n3")
    words = row_of(read(view), "/a")[-1]
    assert (words, readers_of(cluster, "/a")) == {1: ("any node", "n1 n2 n3"), 3: ("no node", "")}[read_quorum]


@pytest.mark.parametrize(("refusing", "words"), [("n1 n2", "no node"), ("n1 n2 n3", "perhaps n1 n2 n3")])
def test_no_read_is_promised_if_no_node_tells_the_read_quorum(start, monkeypatch, refusing, words):
    answer = Inventory.answer
    settings = {"shards": 1, "replication": "quorum", "read_quorum": 3}

    def answer_or_refuse(self, question, argument):
        is_unknown = question == "read_quorum" and self._process.startswith(tuple(refusing.split()))
        return answer(self, "unknown" if is_unknown else question, argument)

    monkeypatch.setattr(Inventory, "answer", answer_or_refuse)
    cluster, view = start(3, ["/a"], db=settings)
    cluster.faults.isolate_sync("n3")
    reading = read(view)
    assert (row_of(reading, "/a")[-1], readers_of(cluster, "/a")) == (words, "")
    assert "needs 2 copies" not in reading.rest()
    assert ("read quorum is unknown" in reading.story) == words.startswith("perhaps")
    cluster.faults.kill_sync("n3")
    cluster.faults.heal_sync()
    cluster.sleep_sync(5)
    assert (row_of(read(view), "/a")[-1], readers_of(cluster, "/a")) == (words.removesuffix(" n3"), "")


@pytest.mark.parametrize(("policy", "calls"), [("raft", "reads and writes"), ("primary_backup", "writes")])
def test_the_main_headline_denies_only_the_reads_that_fail(start, policy, calls):
    cluster, _ = start(3, ["/a"], db={"shards": 1, "replication": policy})
    for name in set(cluster.nodes) - {cluster.locate_file_sync("/a")["leader"]}:
        cluster.faults.kill_sync(name)
    assert f"By default, {calls} of " in story_of(moment_of(cluster.snapshot_sync()))["more"]
    assert bool(readers_of(cluster, "/a")) == (calls == "writes")


def test_a_node_that_loses_every_message_is_no_reader(start):
    cluster, view = start(3, ["/a"], db={"shards": 1})
    cluster.faults.loss_sync(1, target="n3")
    cluster.sleep_sync(5)
    assert row_of(read(view), "/a")[-1] == readers_of(cluster, "/a") == "n1 n2"


def test_a_read_that_needs_a_relay_is_not_denied(start):
    cluster, view = start(5, ["/a"], db={"shards": 1})
    holders = cluster.snapshot_sync()["health"]["shards"][0]["holders"]
    outsider = min(set(cluster.nodes) - set(holders))
    cluster.faults.partition_sync([outsider], holders)
    cluster.sleep_sync(2)
    assert re.search(rf"perhaps {outsider}|\+\?", row_of(read(view), "/a")[-1])


def test_a_directory_that_only_a_cache_can_supply_gives_perhaps(start):
    paths = [f"/x/d{number}/file" for number in range(4)]
    cluster, view = start(7, paths)
    holders = [set(shard["holders"]) for shard in cluster.snapshot_sync()["health"]["shards"]]
    parent = holders.pop(cluster.locate_file_sync("/x/d0")["shard"])
    for name in min(combinations(sorted(parent), 2), key=lambda pair: sum(other >= set(pair) for other in holders)):
        cluster.faults.kill_sync(name)
    cluster.sleep_sync(5)
    reading = read(view)
    unsure = [path for path in paths if row_of(reading, path)[-1].startswith("perhaps")]
    assert unsure
    assert "only if it has cached the path" in reading.story
    assert any(readers_of(cluster, path) for path in unsure)


def test_a_cached_directory_is_a_condition_only_for_the_files_below_it(start):
    cluster, view = start(5, ["/docs/cv.pdf", "/pics/cat.jpg", "/top", "/a/b/c/x", "/notes/2027/jan.txt"], db={})
    cluster.faults.partition_sync(["n1", "n2"], ["n3", "n4", "n5"])
    cluster.sleep_sync(5)
    assert "For /a/b/c/x, a node can read only if it has cached the path /a/b " in read(view).story


@pytest.mark.parametrize("skew_s", [0, 3600, -3600])
def test_the_latest_change_is_one_row_for_thirty_seconds_whatever_the_clocks_say(start, skew_s):
    cluster, view = start(4, [f"/note{number}" for number in range(20)])
    if skew_s:
        cluster.faults.skew_sync("n2", skew_s)
    cluster.fs.write_sync("/z", bytes(20_000), via="n1")
    cluster.fs.write_sync("/y", bytes(20_000), via="n2")
    cluster.fs.write_sync("/z", bytes(30_000), via="n1")
    assert read(view).story.startswith("/z was just written, and 1 other file has changed.")
    cluster.fs.write_sync("/y", bytes(30_000), via="n2")
    assert row_of(read(view), "/y")[-1] == "overwritten"
    cluster.sleep_sync(29)
    assert row_of(read(view), "/y")[-1] == "overwritten"
    cluster.sleep_sync(2)
    assert read(view).story.startswith("All 22 files have 3 copies.")


def test_renames_and_deletions_of_files_and_directories_are_told(start):
    cluster, view = start(4, ["/a/one", "/a/two", "/b/three", "/c/four"])
    for target in ("/b/one", "/c/one", "/one"):
        source = next(path for path in cluster.graph("replicas") if path.endswith("/one"))
        cluster.fs.move_sync(source, target)
        cluster.sleep_sync(0.5)
        assert read(view).story.startswith(f"{target} was just renamed from {source}.")
    cluster.fs.move_sync("/a", "/d")
    cluster.sleep_sync(0.5)
    assert read(view).story.startswith("/d was just renamed from /a.")
    cluster.fs.delete_sync("/one")
    assert row_of(read(view), "/one") == ["deleted"]
    cluster.fs.delete_sync("/b", recursive=True)
    assert re.match(r"/b(/three)? was just deleted", read(view).story)
    cluster.faults.kill_sync("n4")
    assert "deleted" not in read(view).rest()


def test_a_write_long_before_the_first_look_is_no_news(start):
    cluster, view = start(3, ["/a"])
    cluster.fs.write_sync("/b", "x")
    cluster.sleep_sync(40)
    assert read(view).story.startswith("All 2 files have 3 copies.")


@pytest.mark.parametrize("policy", ["raft", "quorum"])
def test_a_replica_that_lacks_writes_is_drawn_as_behind(start, policy):
    cluster, view = start(3, [], db={"shards": 1, "replication": policy})
    cluster.db.create_container_sync("bank")
    cluster.db.set_sync("bank", "bob", 0)
    cluster.sleep_sync(1)
    writer = cluster.locate_sync("bob", container="bank")["leader"] or "n1"
    slow = max(set(cluster.nodes) - {writer})
    cluster.faults.delay_sync(0.3, source=writer, target=slow)
    for value in range(21):
        cluster.db.set_sync("bank", "bob", value, via=writer)
    reading = read(view)
    applied = {name: node.db.replicas[0].machine.applied for name, node in cluster.running().items()}
    words = f"−{applied[writer] - applied[slow]}" if policy == "raft" else "old"
    assert {words, "2 current"} <= set(row_of(reading, "shard 0"))
    assert [text.words for text in reading.texts if text.color == PAPER] == [writer] * (policy == "raft")
    cluster.sleep_sync(3)
    assert row_of(read(view), "shard 0") == ["n1", "n2", "n3", "3 of 3"]


def test_the_copies_that_refill_a_disk_are_new_although_no_picture_has_missed_them(start):
    cluster, view = start(3)
    view.receive({"type": "sight", "view": "page", "seen": False})
    cluster.faults.lose_disk_sync("n3")
    cluster.faults.restart_sync("n3")
    cluster.wait_settled_sync()
    assert [text.words for text in read(view).texts if text.color == ON_MARKER] == ["n3"] * len(SIX)


def test_the_arrows_point_towards_a_node_that_is_back(start):
    cluster, view = start(5)
    cluster.faults.kill_sync("n1")
    cluster.wait_settled_sync()
    read(view)
    cluster.faults.restart_sync("n1")
    cluster.wait_settled_sync()
    *arrows, _ = read(view).paths(stroke=MUTED, **{"stroke-width": "1.1"})  # The last one is in the key.
    assert arrows
    assert all(arrow[-2] < arrow[0] for arrow in arrows)


def test_files_in_different_folders_are_labelled_by_their_folders(start):
    _, view = start(5, [f"/run-{run}/results/latency_measurements.csv" for run in (1, 2, 3)])
    for layout in ("wide", "narrow"):
        assert [words[:6] for words in Reading(view, layout).words if "csv" in words] == ["/run-1", "/run-2", "/run-3"]


@pytest.mark.parametrize("width", range(30, 120, 3))
def test_no_label_begins_within_the_name_of_a_directory(width):
    paths = ["/docs/cv.pdf", "/pics/cat.jpg", "/docs/report_1_final.txt", "/docs/report_2_final.txt"]
    labels = [*distinct_labels(paths, width).values(), *(fit(path, width) for path in paths)]
    assert not [label for label in labels if re.match(r"…\w+/", label)]


def test_a_label_differs_from_that_of_a_folded_file():
    shown, folded = (f"/run-{run}/results/latency_measurements.csv" for run in (1, 2))
    assert distinct_labels([shown], 120, others=[shown, folded])[shown].startswith("/run-1")


@given(
    st.lists(
        st.lists(st.sampled_from(["a", "results", "run-1", "run-2", "W" * 20]), min_size=1, max_size=5), max_size=12
    ),
    st.integers(44, 200),
)
def test_different_paths_get_different_labels_that_fit(names, width):
    paths = list({"/" + "/".join(parts): None for parts in names})
    labels = distinct_labels(paths, width)
    assert len({labels[path] for path in paths}) == len(paths)
    assert all(text_px(label) <= width for label in labels.values())


def test_columns_are_grouped_and_titled_by_zone_and_vertices_have_their_zone(start):
    cluster, view = start(6, zones=["east", "<west>"])
    reading = read(view)
    titles = {text.words: text.x for text in reading.texts if text.words.startswith("zone ")}
    for name, x in ((name, x) for kind, name, x, *_ in reading.layout["targets"] if kind == "node"):
        assert min(titles, key=lambda title, x=x: abs(titles[title] - x)) == f"zone {cluster.zones[name]}"
    assert "<west>" not in view.svg()
    for kind in ("replicas", "gossip"):
        assert {name: zone for name, zone in cluster.graph(kind).nodes(data="zone") if zone} == cluster.zones
    assert all(data["zone"] == cluster.zones[data["node"]] for data in cluster.graph("ring").nodes.values())


def test_no_vertex_has_a_zone_without_zones(start):
    cluster, _ = start(2, [])
    graphs = [cluster.graph(kind) for kind in ("ring", "replicas", "gossip")]
    assert not any("zone" in data for graph in graphs for data in graph.nodes.values())


@pytest.mark.slow
@pytest.mark.parametrize("zones", [None, 3])
@pytest.mark.parametrize("nodes", [3, 12, 30])
def test_a_pane_stays_legible_in_a_partition_with_a_crash(start, nodes, zones):
    paths = [*SIX, *(f"/run-{run}/results/latency_measurements.csv" for run in range(8))]
    cluster, board = start(nodes, paths, ["ring", "replicas", "gossip"], zones=zones)
    names = list(cluster.nodes)
    cluster.faults.partition_sync(names[::3], names[1::3] + names[2::3])
    cluster.sleep_sync(3)
    assert {"partition", "read via"} <= set(read(board).words)
    cluster.faults.kill_sync(names[1])
    cluster.sleep_sync(3)
    assert "read via" in read(board).words
