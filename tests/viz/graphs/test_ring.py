"""The picture of the ring, alone and as a pane, agrees with brute force after joins, faults and the loss of zones."""

import math
import re
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.viz.cluster import graph_changes
from gostore.viz.graphs import ring_change
from gostore.viz.graphs.ring import RingPicture
from gostore.viz.graphs.sketch import Sketch
from tests.support.ring_oracle import check_ring, tenths
from tests.support.sketch_oracle import check_key
from tests.support.sketch_reader import Reading

PANES = ((288, 322), (396, 322), (576, 322))


class Ring:
    """A simulated cluster with a view of its ring. ``faults`` has the word for each node that the test has harmed."""

    def __init__(self, stack, nodes, **settings):
        self.stack = stack
        self.cluster = stack.enter_context(gs.simulate(nodes, seed=1, db={"shards": 1}, **settings))
        self.faults = {}
        self.open()

    def open(self):
        self.view = self.stack.enter_context(closing(self.cluster.view("ring", update_s=3600)))
        self.begin_episode()

    def truth(self):
        snapshot = self.cluster.snapshot_sync()
        nodes = {node["name"]: node["state"] for node in snapshot["nodes"]}
        return SimpleNamespace(snapshot=snapshot, nodes=nodes, faults=dict(self.faults), loss=0, rows={})

    def begin_episode(self):
        self.view.refresh()
        self.before = self.truth()

    def harm(self, names, word):
        self.begin_episode()
        if word == "cut off":
            self.cluster.faults.partition_sync(names, [name for name in self.cluster.nodes if name not in names])
        else:
            (self.cluster.faults.kill_sync if word == "down" else self.cluster.faults.pause_sync)(names)
        self.faults |= dict.fromkeys(names, word)

    def readings(self):
        """Return the two single layouts, and the panes."""
        self.view.refresh()
        assert self.view.error is None
        readings = [Reading(self.view, "wide"), Reading(self.view, "narrow")]
        drawing = RingPicture(self.view._controller.source.scene())
        for size in PANES:
            sketch = Sketch(*size, is_pane=True)
            drawing.draw(sketch)
            picture = {
                "sketches": {"wide": sketch.to_picture() | {"steps": 0}},
                "story": dict(enumerate(drawing.answer)),
            }
            readings.append(Reading(SimpleNamespace(picture=picture)))
        assert [text for reading in readings for text in reading.illegible()] == []
        return readings

    def check(self, wait_s=0):
        """Check all layouts, and return the story."""
        self.cluster.sleep_sync(wait_s)
        readings = self.readings()
        now = self.truth()
        for reading in readings:
            check_ring(reading, now, self.before)
        return readings[0].story


@pytest.fixture
def start(monkeypatch):
    monkeypatch.setattr(graph_changes, "QUIET_S", math.inf)
    with ExitStack() as stack:
        yield lambda nodes, **settings: Ring(stack, nodes, **settings)


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


@pytest.mark.parametrize("nodes", [3, slow(2), slow(5), slow(12), slow(30)])
def test_a_join_states_the_share_of_its_bar_beside_an_even_one(start, nodes):
    ring = start(nodes)
    assert "owns the most" in ring.check()
    ring.cluster.add_node_sync()
    name = f"n{nodes + 1}"
    story = ring.check(1)
    share = re.match(rf"{name} has joined, so (\S+ %) of the keys get a copy on {name}. ", story)[1]
    assert f"Each key has 3 copies, so an even share is 3/{nodes + 1} = " in story
    assert share in ring.readings()[0].words, "the new node's bar has the headline's figure"
    texts = ring.readings()[0].texts
    losses = [tenths(text.words) for text in texts if text.words.startswith(("−", "sum −"))]
    assert -sum(losses) == tenths(re.search(r"(\S+ %) of the keys", story)[1]) * (nodes >= 3)


@pytest.mark.parametrize("word", ["down", slow("paused"), slow("cut off")])
def test_two_faults_are_told_before_and_after_the_master_has_noticed(start, word):
    ring = start(6)
    ring.harm(["n6"], "down")
    assert "The master has yet to assign" in ring.check()
    assert "needed a new copy. All have got it" in ring.check(6)
    ring.harm(["n5"], word)
    for wait_s in (0, 4):
        story = ring.check(wait_s)
        assert (story.startswith(f"n5 is {word}, so"), story.endswith("n6 is down.")) == (True, True)


@pytest.mark.parametrize("crashes", [["n5"], slow(["n6", "n5"])])
def test_a_ring_that_is_opened_after_a_crash_marks_the_copies_of_the_latest_one(start, crashes):
    ring = start(6)
    for name in crashes:
        ring.harm([name], "down")
        ring.cluster.sleep_sync(4)
    before = ring.before
    ring.open()
    ring.before = before
    assert ring.check().startswith("n5 is down, so ")
    with closing(ring.cluster.view(["ring"])) as board:
        assert board.picture["pane_answers"] == [f"ring: {RingPicture(ring.view._controller.source.scene()).answer[0]}"]
    ring.begin_episode()
    ring.cluster.add_node_sync()
    assert ring.check(1).startswith("n7 has joined, so ")


def test_a_ring_that_is_opened_after_a_crash_and_a_join_only_names_the_crash(start):
    ring = start(4)
    ring.harm(["n4"], "down")
    ring.cluster.sleep_sync(4)
    ring.cluster.add_node_sync()
    ring.open()
    story = ring.check()
    assert (story.startswith("n4 is down. "), "n4 is not on the ring." in story) == (True, True)
    assert ["node", "n4"] in [target[:2] for target in ring.view.picture["sketches"]["wide"]["targets"]]


def test_copies_behind_a_partition_are_not_called_lost(start):
    ring = start(5)
    ring.harm(["n4", "n5"], "cut off")
    story = ring.check(5)
    assert re.match(r"n4 and n5 are cut off, so \S+ % of the keys have a copy on the side that is cut off.", story)


def test_the_ring_promises_nothing_without_a_master(start):
    ring = start(5)
    ring.harm(["n1", "n2", "n3"], "down")
    assert ring.check(4).endswith("that is every copy. There is no master to assign new ones.")


def test_a_selected_node_does_not_hide_a_crash(start):
    ring = start(4)
    ring.view.follow("n2")
    ring.harm(["n4"], "down")
    ring.cluster.sleep_sync(4)
    wide, _, pane, *_ = ring.readings()
    assert (wide.story.startswith("n2 owns"), "n4 is down, so" in wide.story) == (True, True)
    assert ("% of the keys" in pane.story, "the arcs that n2 owns" in pane.words) == (True, True)


@pytest.mark.parametrize("word", ["down", slow("paused"), slow("cut off")])
def test_a_lost_zone_is_one_cause(start, word):
    ring = start(6, zones=3)
    ring.check()
    ring.harm(ring.cluster.nodes_in("z1"), word)
    for wait_s in (0, 6):
        assert ring.check(wait_s).startswith(f"Zone z1 is {word}, so 100.0 % of the keys")


def test_a_followed_key_names_a_join_that_has_not_moved_it(start):
    ring = start(4)
    keys = [f"key{number}" for number in range(20)]
    before = {key: ring.cluster.locate_sync(key)["owners"] for key in keys}
    ring.cluster.add_node_sync()
    ring.view.show_key(next(key for key in keys if ring.cluster.locate_sync(key)["owners"] == before[key]))
    assert re.match(r"n5 has joined. The key “\w+” still goes to", ring.readings()[0].story)


def test_with_zones_a_join_states_no_even_share(start):
    """A zone has one copy of each key, so its third node can expect a third of the keys, and not 3/7."""
    ring = start(6, zones=3)
    ring.cluster.add_node_sync()
    story = ring.check(1)
    assert "of the keys get a copy on n7" in story
    assert "even share" not in story


@pytest.mark.parametrize("zones", [3, slow(["10.77.7.1", "W" * 255])])
def test_a_walk_says_which_nodes_it_skips_for_their_zones(start, zones):
    ring = start(6, zones=zones)
    tokens = sorted((data["turn"], data["node"]) for data in ring.view.graph.nodes.values())
    told = []
    for number in range(12):
        located = ring.cluster.locate_sync(f"key{number}")
        turn = int(located["token"], 16) / 2**64
        met = list(dict.fromkeys(node for _, node in sorted(tokens, key=lambda token: (token[0] - turn) % 1)))
        skipped = [node for node in met[: met.index(located["owners"][-1])] if node not in located["owners"]]
        ring.view.show_key(f"key{number}")
        for reading in ring.readings():
            assert ("zone used: skipped" in reading.words) == bool(skipped)
        reading = Reading(ring.view)
        check_key(reading, located)
        sentence = re.search(r"[^.]*skipped, because", reading.story)
        assert (re.findall(r"n\d", sentence[0]) if sentence else []) == skipped
        told += skipped
    assert told


@pytest.mark.parametrize(("nodes", "tokens"), [(3, 2), slow(5, 1), slow(5, 4), slow(12, 1)])
def test_each_rank_stands_beside_its_own_node(start, nodes, tokens):
    ring = start(nodes, ring={"tokens_per_node": tokens})
    for number in range(15):
        owners = ring.cluster.locate_sync(f"key{number}")["owners"]
        ring.view.show_key(f"key{number}")
        for reading in ring.readings()[:2]:
            card = min(text.y for text in reading.texts if text.words.startswith("a walk over"))
            is_wide = reading.layout["width"] > 500
            on_ring = [text for text in reading.texts if (text.x < 290 if is_wide else text.y < card)]
            discs = [text for text in on_ring if re.fullmatch(r"n\d+", text.words)]
            ranks = sorted(text for text in on_ring if re.fullmatch(r"\d(\w\w copy)?", text.words))
            nearest = [min(discs, key=lambda disc: math.dist(disc[1:3], rank[1:3])).words for rank in ranks]
            assert nearest == list(owners)


def test_a_ring_that_counts_only_first_copies_is_caught(start, monkeypatch):
    ring = start(4)
    ring.harm(["n4"], "down")
    ring.check(4)
    monkeypatch.setattr(ring_change.RingChange, "count_lost", lambda self, one: one.old[0] in self.subjects)
    with pytest.raises(AssertionError, match="wrong arc"):
        ring.check()
