"""The three pictures with unusual clusters, and as instruments: following, selecting, replaying and switching."""

import hashlib
import json
from contextlib import ExitStack, closing

import networkx as nx
import pytest

import gostore as gs
from gostore.clusters.index import cluster_index
from gostore.clusters.index.activity import EVENTS_MAX
from gostore.common.errors import NotSupported, Unavailable
from gostore.viz.graphs.wording import fit, wrap_evenly
from gostore.viz.live.sources import panes
from tests.support.sketch_oracle import check_key
from tests.support.sketch_reader import Reading

KINDS = ("ring", "replicas", "gossip")
LONG_PATH = "/courses/distributed-systems/week-03/<b>lab & report</b>-final.pdf"


@pytest.fixture
def start():
    """Start a simulated cluster with files, and return it with its three views."""

    def start_cluster(nodes, files=0, **settings):
        cluster = stack.enter_context(gs.simulate(nodes, seed=1, **({"db": {"shards": 2}} | settings)))
        for number in range(files):
            cluster.fs.write_sync(f"/f{number}", f"{number:05}" * 4000)
        cluster.wait_settled_sync()
        return cluster, *(stack.enter_context(closing(cluster.view(kind, update_s=3600))) for kind in KINDS)

    with ExitStack() as stack:
        yield start_cluster


def read(view, layout="wide"):
    """Refresh a view, check that both layouts are legible, and return one."""
    view.refresh()
    assert view.error is None
    assert Reading(view, "wide").illegible() + Reading(view, "narrow").illegible() == []
    return Reading(view, layout)


def test_one_node_has_three_pictures(start):
    _, *views = start(1, files=1)
    assert [read(view).story.split(".")[0] for view in views] == [
        "n1 is the only node on the ring, so it owns all of it",
        "The only file has 1 copy",
        "n1 is the only node, so it has nobody to tell",
    ]


def test_shards_have_rows_only_without_files(start):
    cluster, _, replicas, _ = start(2)
    assert {"shard 0", "shard 1", "2 of 2"} <= set(read(replicas).words)
    cluster.fs.write_sync("/tiny", "x")
    words = read(replicas).words
    assert ("/tiny*" in words, "shard 0" in words) == (True, False)


@pytest.mark.parametrize("tokens", [1, 4, pytest.param(32, marks=pytest.mark.slow)])
def test_long_names_and_paths_stay_legible_and_stay_text(start, tokens, tmp_path):
    cluster, *views = start(2, ring={"tokens_per_node": tokens})
    for name in ("frankfurt-1", "WWWWWWWWWWWWWWWWWWWWWWWWWWWWWW-2", "sao-paulo-1"):
        cluster.add_node_sync(name)
        cluster.fs.write_sync(LONG_PATH + name, name * 9000)
        assert all(read(view).story for view in views)
    cluster.faults.kill_sync("frankfurt-1")
    for wait_s in (0.5, 5):
        cluster.sleep_sync(wait_s)
        assert all("frankfurt-1" in read(view).story for view in views)
    for view in views[:2]:
        view.follow(LONG_PATH + "sao-paulo-1")
        assert "sao-paulo-1" in read(view).story
        assert "<b>" not in view.svg()
    assert views[1].save(tmp_path / "replicas.svg").read_text(encoding="utf-8") == views[1].svg()


def test_a_followed_key_is_where_its_shard_is_and_a_file_where_its_chunks_are(start):
    cluster, ring, replicas, _ = start(5, fs={"chunk_size_bytes": 65_536})
    cluster.fs.write_sync("/film", b"".join(bytes([part]) * 65_536 for part in range(3)))
    cluster.db.create_container_sync("bank")
    cluster.db.set_sync("bank", "bob", 1)
    located = cluster.locate_sync("bob", container="bank")
    ring.follow("bob")
    check_key(read(ring), located)
    assert f"in shard {located['shard']}, which is on" in read(replicas).story
    ring.follow("/film")
    check_key(read(ring), cluster.locate_file_sync("/film")["chunks"][0])
    assert {"chunk 1", "chunk 2", "chunk 3"} <= set(read(ring).words)
    ring.show_key("bob")
    check_key(read(ring), cluster.locate_sync("bob"))
    ring.follow("/absent")
    assert "Cannot follow /absent: no such file." in read(ring).story
    with pytest.raises(NotSupported):
        replicas.show_key("bob")


def test_a_key_names_the_node_that_has_taken_a_dead_ones_place(start):
    cluster, ring, *_ = start(5)
    before = cluster.locate_sync("dave")["owners"]
    ring.show_key("dave")
    cluster.faults.kill_sync(before[0])
    assert "1st copy: down" in read(ring).words
    cluster.wait_settled_sync()
    reading = read(ring)
    assert reading.story.startswith(f"{before[0]} is down, so the key")
    assert {"3rd copy: new", "down: had a copy", before[0]} <= set(reading.words)
    check_key(reading, cluster.locate_sync("dave"))


def test_following_reaches_a_folded_file_and_a_click_selects(start):
    _, ring, replicas, gossip = start(4, files=30)
    assert "/f29" not in read(replicas).words
    replicas.follow("/f29")
    assert read(replicas).story.startswith("/f29 is on n")
    assert ["file", "/f29"] in [target[:2] for target in replicas.picture["sketches"]["wide"]["targets"]]
    for view, words in ((ring, "n2 owns"), (replicas, "n2 holds"), (gossip, "n2 heard it from")):
        view.receive({"type": "pick", "kind": "node", "name": "n2"})
        assert view.picture["story"]["head"].startswith(words)
        view.receive({"type": "pick", "kind": "node", "name": "n2"})
        assert not view.picture["story"]["head"].startswith(words)
        view.follow("n2")
        assert read(view).story.startswith(words)
    ring.show_key("dave")
    assert "dave" in read(ring).story
    with pytest.raises(NotSupported):
        gossip.follow("/f1")


def test_nothing_moves_during_a_repair_or_at_rest(start):
    cluster, ring, replicas, gossip = start(6, files=20, fs={"repairs_in_flight_max": 1}, latency=0.02)
    cluster.faults.kill_sync("n5")
    rows, stories = set(), set()
    for _ in range(40):
        replicas.refresh()
        reading = Reading(replicas)
        rows.add(tuple((text.words, text.y) for text in sorted(reading.texts) if text.words.startswith("/")))
        stories.add(reading.story)
        cluster.sleep_sync(0.1)
    assert (len(rows), len(stories) > 2) == (1, True)
    cluster.wait_settled_sync()
    before = repr([read(view).layout for view in (ring, replicas, gossip)])
    cluster.sleep_sync(30)
    after = repr([read(view).layout for view in (ring, replicas, gossip)])
    assert after == before.replace("timeline (just now)", "timeline (30 s ago)") != before


def test_a_replay_reveals_one_node_at_each_step_and_an_old_rumour_is_labelled(start):
    cluster, _, _, gossip = start(5)
    cluster.faults.partition_sync(["n1", "n2", "n3"], ["n4", "n5"])
    cluster.sleep_sync(6)
    reading = read(gossip)
    assert reading.story.startswith("A network partition stops the news from reaching n4 and n5. 3 of 5 running")
    assert "Other news: n5 is offline." in reading.rest()
    steps = gossip.walkthrough["steps"]
    assert [step["head"][:6] for step in steps] == ["1 of 5", "2 of 5", "3 of 5"]
    told = [row for tag, style, rows in reading.layout["shapes"] if style["fill"] == "#1f2933" for row in rows]
    assert [[row[2], row[3]] for row in told if row[2][0] == "n" and row[3:]] == [
        [step["informed"], number] for number, step in enumerate(steps)
    ]
    gossip.receive({"type": "drawing", "vertices": True})
    assert gossip.picture["story"]["head"].startswith("A network partition stops")
    gossip.receive({"type": "drawing", "vertices": False})
    gossip.follow_rumour("n5", "online")
    assert gossip.picture["story"]["head"].startswith("In the past: ")
    gossip.show_nothing()
    assert read(gossip).story == reading.story


def test_the_pictures_say_what_is_unknown_when_no_node_answers(start):
    cluster, ring, replicas, gossip = start(3, files=2)
    for name in cluster.nodes:
        cluster.faults.kill_sync(name)
    assert read(ring).story == "n1, n2 and n3 are down. The ring is unknown. No node is running."
    with pytest.raises(Unavailable, match="ring; start a node"):
        cluster.graph("ring")
    assert all(words in read(replicas).story for words in ("2 files cannot be read", "Some files may be missing"))
    assert "What the nodes believe is unknown." in read(gossip).story


def test_a_picture_that_could_not_be_updated_says_so_and_is_not_live(start, monkeypatch):
    cluster, ring, *_ = start(3)
    monkeypatch.setattr(cluster.queries, "read_inventories", lambda *_: {})
    ring.refresh()
    assert (type(ring.error), ring.picture["status"]) == (Unavailable, "not updated")
    assert "The ring cannot be read now. The picture shows its last known state." in Reading(ring).story


def test_a_full_disk_message_loss_and_the_clusters_name_are_shown(start):
    cluster, *views = start(4, name="west")
    cluster.faults.full_disk_sync("n2")
    cluster.faults.loss_sync(0.1)
    for view in views:
        assert all(words in read(view).story for words in ("disk", "loses 10 % of all messages"))
        assert "Cluster west" in view.svg()


def test_a_flood_of_suspicions_does_not_hide_the_news(start):
    cluster, _, _, gossip = start(4)
    cluster.faults.kill_sync("n4")
    cluster.wait_settled_sync()
    before = read(gossip).rest()
    assert "suspects n4 first" in before
    suspicion = cluster.events.recent(1, kinds=["suspect"])[0]
    for _ in range(EVENTS_MAX):
        cluster_index(cluster).activity.add(suspicion)
    assert read(gossip).rest() == before


def test_a_fault_that_is_repaired_and_known_is_no_cause_and_no_missing_news(start):
    cluster, _, replicas, gossip = start(6, files=8)
    cluster.faults.kill_sync("n6")
    cluster.wait_settled_sync()
    cluster.faults.heal_sync()
    assert "No news is spreading" in read(gossip).story
    read(replicas)
    cluster.faults.kill_sync("n5")
    assert read(replicas).story.startswith("n5 is down, so")


def test_a_followed_file_reports_its_absent_chunks_however_its_path_is_spelled(start):
    cluster, _, replicas, _ = start(4, ring={"replicas": 1}, fs={"chunk_size_bytes": 65_536})
    cluster.fs.write_sync("/big", b"".join(bytes([part]) * 65_536 for part in range(6)))
    holders = [chunk["held"][0] for chunk in cluster.locate_file_sync("/big")["chunks"]]
    victim = max(holders)
    replicas.follow("//big")
    cluster.faults.kill_sync(victim)
    assert read(replicas).story.startswith(f"No available node holds {holders.count(victim)} of the 6 chunks of /big.")


@pytest.mark.slow
@pytest.mark.processes
def test_a_connected_program_gets_the_three_pictures():
    with gs.launch(3, db={"shards": 2}) as cluster, gs.connect(cluster.path) as remote, ExitStack() as stack:
        cluster.fs.write_sync("/a", bytes(20_000))
        cluster.wait_settled_sync()
        views = [stack.enter_context(closing(remote.view(kind))) for kind in KINDS]
        assert "owns the most" in read(views[0]).story
        assert "The only file has 3 copies" in read(views[1]).story
        cluster.faults.kill_sync("n3")
        cluster.wait_state_sync("n3", "offline", 120)
        assert remote.snapshot_sync()["health"]["state"] != "healthy"
        assert ["n3 is down" in read(view).story for view in views] == [True] * 3


@pytest.mark.parametrize("log", [gs.algorithms.MultiPaxos, pytest.param(gs.algorithms.Raft, marks=pytest.mark.slow)])
def test_the_replicas_work_on_a_users_log(start, log):
    cluster, _, replicas, _ = start(4, policies={"replication": log})
    assert read(replicas).story.startswith("All 2 shards have 3 copies.")
    victim = cluster.snapshot_sync()["health"]["shards"][0]["holders"][0]
    cluster.faults.kill_sync(victim)
    cluster.sleep_sync(5)
    assert read(replicas).story.startswith(f"{victim} is down, so")


def test_a_partition_without_a_majority_is_named(start):
    cluster, *views = start(3, files=2)
    cluster.faults.partition_sync(["n1"], ["n2"], ["n3"])
    cluster.sleep_sync(3)
    assert all("No side of the partition has a majority" in read(view).story for view in views)


class Modulo:
    def __init__(self, nodes, replicas, tokens_per_node):
        self.names = sorted(nodes)
        self.replicas = min(replicas, len(nodes))

    def owners(self, key):
        first = int.from_bytes(hashlib.sha256(key).digest()[:4])
        return [self.names[(first + rank) % len(self.names)] for rank in range(self.replicas)]


def test_the_ring_of_a_users_class_claims_no_tokens_and_no_minimal_move(start):
    cluster, ring, *_ = start(4, placement=Modulo)
    cluster.add_node_sync()
    reading = read(ring)
    assert "Some have moved between the other nodes" in reading.story
    assert ("estimated from samples" in reading.rest(), "token" in reading.rest()) == (True, False)
    ring.show_key("dave")
    check_key(read(ring), cluster.locate_sync("dave"))
    assert "The class Modulo has chosen" in read(ring).story


class FirstNodes(Modulo):
    def owners(self, key):
        return self.names[: self.replicas]


def test_a_node_to_which_a_users_class_gives_nothing_has_a_bar(start):
    _, ring, *_ = start(4, placement=FirstNodes)
    words = read(ring).words
    assert (words.count("0.0 %"), "even share: 1/4 = 25.0 %" in words) == (3, True)


def test_a_button_switches_to_the_vertices_which_alone_have_a_limit(start, monkeypatch):
    cluster, ring, replicas, _ = start(3, files=3)
    cluster.add_node_sync()
    ring.refresh()
    ring.receive({"type": "drawing", "vertices": True})
    assert "sketches" not in ring.picture
    assert {node["id"] for node in ring.picture["nodes"]} == set(ring.graph)
    assert sum(node.get("change") == "new" for node in ring.picture["nodes"]) == 32
    monkeypatch.setattr(panes, "VERTICES_MAX", 5)
    replicas.receive({"type": "drawing", "vertices": True})
    assert ("/f2" in read(replicas).words, "exceed 5" in replicas.picture["note"]) == (True, True)


def test_an_assigned_graph_or_a_pulse_gets_the_drawing_of_vertices(start):
    _, ring, replicas, gossip = start(3)
    ring.graph = nx.path_graph(2)
    assert [node["id"] for node in ring.picture["nodes"] if node.get("change") != "gone"] == ["0", "1"]
    assert "owns the most" in read(ring).story
    gossip.pulse("n1", "n2")
    assert len(gossip.picture["nodes"]) == 3
    replicas.follow_rumour()
    assert "n1" in [node["id"] for node in replicas.picture["nodes"]]


@pytest.mark.slow
def test_thirty_nodes_need_a_quarter_of_the_bytes_of_their_vertices(start):
    cluster, *views = start(30, files=40, db={"shards": 16})
    cluster.faults.kill_sync("n5")
    cluster.wait_settled_sync()
    for view in views:
        read(view)
        size = len(json.dumps(view.picture))
        view.receive({"type": "drawing", "vertices": True})
        assert size <= len(json.dumps(view.picture)) / 4


def test_words_are_shortened_and_wrapped_where_a_reader_expects_it():
    assert fit("/courses/week-03/report.pdf", 90).endswith("report.pdf")
    assert fit("frankfurt-am-main-1", 60).startswith("fra")
    assert fit("frankfurt-am-main-1", 60).endswith("n-1")
    assert wrap_evenly("n6 has joined, and much has changed.", 160) == ["n6 has joined,", "and much has changed."]
