"""Zones, boards and the marker of the log change nothing for a program that does not use them.

The expected values are those of the release ``post4014``. nbval compares an error's message, but not its notes.
"""

import pickle
from random import Random

import pytest

import gostore as gs
from gostore.config import StorageConfig
from gostore.faults.generators import KINDS, draw, kinds_of
from gostore.trace import Journal
from gostore.viz.nbval_plugin import _without_advice

NO_NODE = "does not exist; existing nodes: n1"
NO_GRAPH = "or for the store one of ring, replicas, gossip; gs.GraphView draws a fixed graph"


@pytest.fixture
def cluster():
    with gs.simulate(1, seed=1, db={"shards": 1}) as cluster:
        yield cluster


@pytest.mark.parametrize(
    ("call", "ending", "advice"),
    [
        (lambda cluster: cluster.faults.isolate_sync(["n1"]), f"node ['n1'] {NO_NODE}", "use partition"),
        (lambda cluster: cluster.faults.kill_sync(("n1",)), f"node ('n1',) {NO_NODE}", "pass a list"),
        (lambda cluster: cluster.view(3), NO_GRAPH, "a list of these"),
        (lambda cluster: kinds_of(["earthquake"]), "lose_disk, copy_disks", "'zone'"),
        (lambda cluster: kinds_of(["full", "kill"]), "cannot be in a list", "'zone'"),
    ],
)
def test_an_error_keeps_its_message_and_has_new_advice_in_a_note(cluster, call, ending, advice):
    with pytest.raises(gs.BadRequest) as raised:
        call(cluster)
    assert str(raised.value).partition(" [seed")[0].endswith(ending)
    assert advice in "".join(raised.value.__notes__)


def test_nbval_accepts_the_released_refusal_of_a_zone(cluster):
    with pytest.raises(gs.ConfigError) as raised:
        cluster.add_node_sync(zone="a")
    released = "zone: there is no such setting; the available settings are advertise, cls"
    assert _without_advice(str(raised.value)) == _without_advice(released)


def test_all_kinds_of_fault_can_be_listed_without_zones():
    assert draw(Random(1), ["n1", "n2", "n3"], 5, KINDS)


def test_the_storage_settings_have_the_marker_only_if_it_is_on():
    assert list(StorageConfig().to_dict()) == ["segment_size_bytes_max", "record_size_bytes_max"]
    assert StorageConfig(marker_before_ack=True).to_dict()["marker_before_ack"] is True


def test_a_pickled_journal_that_says_nothing_on_clocks_can_be_saved(cluster, tmp_path):
    cluster.events.save(tmp_path / "first.jsonl")
    journal = Journal.load(tmp_path / "first.jsonl")
    del vars(journal)["shares_clock"]
    pickle.loads(pickle.dumps(journal)).save(tmp_path / "second.jsonl")
    assert len(Journal.load(tmp_path / "second.jsonl")) == len(journal) > 0


@pytest.mark.filterwarnings("error")
def test_zones_for_a_class_with_that_parameter_are_refused_without_a_warning():
    class Spread:
        def __init__(self, me, zones=1):
            self.zones = zones

        def on_start(self):
            pass

    with pytest.raises(gs.ConfigError, match=r"Spread has that parameter; pass gs.role\(Spread, zones="):
        gs.simulate(Spread, 2, zones=3)
