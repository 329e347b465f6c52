"""Every entry declares a picture that suits any run, and a demonstration whose headlines a student can read aloud."""

from __future__ import annotations

import contextlib
import re

import pytest

import gostore as gs
from gostore.protocol.presentation import presentation_of
from gostore.viz.film.focus import titles_named
from tests.algorithms.entries import FAMILIES
from tests.support.saved_films import frames_in

CLASSES = [entry.cls for family in FAMILIES for entry in family.ENTRIES]
every_class = pytest.mark.parametrize("cls", CLASSES, ids=lambda cls: cls.__name__)

INTERNAL = re.compile(r"\w+\(\w+=|frozenset\(|\w+/\w+|\d+ B\b|me\.explain|str raised")
"""Matches the repr of a record, a path of layers, a count of bytes, and a reason that cannot be formatted."""
RECORD = re.compile(r"\w+\(\w+=|frozenset\(|fields: |str raised")
"""Matches the repr of a record, and the error of a function that describes a message."""
MACHINERY = re.compile(r"receives [A-Z]|sends [A-Z]\w+ to|timer \S+ expires|has saved its state|^Round \d|similar step")
RINGS = ("ChangRoberts", "ColeVishkin")
"""The entries whose figure is the ring of the nodes itself."""


def words_on(node):
    """Return what a reader sees at a node besides its name and colour. A long role does not fit into the disc."""
    return repr([node["state"], node["role"] if len(node["role"]) <= 9 else "", node["labels"]])


@every_class
def test_an_entry_has_its_own_demonstration(cls):
    assert presentation_of(cls).script.__module__ == cls.__module__.replace(".algorithms.", ".algorithms.demos.")


@pytest.mark.slow
def test_pbft_plays_a_write_with_its_reasons_beside_the_diagram_of_its_paper():
    played = gs.demo(gs.algorithms.PBFT)
    assert played.diagram.phases[:5] == ["SignedCommand", "PrePrepare", "Prepare", "Commit", "Result"]
    # These are the paper's 2f, without the pre-prepare. The earlier count of n1 would contradict the frame.
    assert "Each of n1, n2, n3, n4 has 2 of 2 prepares; is prepared, and commits to number 1." in played.headlines
    assert {node["role"] for node in frames_in(played.playback)[1]["picture"]["nodes"]} == {"primary", "backup"}


@pytest.mark.slow
def test_a_demonstration_of_many_nodes_draws_its_first_request_or_has_no_diagram():
    lookup = gs.demo(gs.algorithms.Chord).diagram.messages
    assert {message.sender for message in lookup} == {"n1", "n11", "n12", "n15", "n2"}
    assert gs.demo(gs.algorithms.ColeVishkin).diagram is None


def test_a_subclass_with_a_mistake_plays_the_same_story_until_it_departs():
    class Selfish(gs.algorithms.Paxos):
        def choose_value(self):
            return "mine"

    with pytest.warns(RuntimeWarning, match="Selfish departs from the script"):
        played = gs.demo(Selfish)
    assert any("accepts mine" in headline for headline in played.headlines)


@pytest.mark.slow_except("EventualLeader", "VectorClock", "HybridLogicalClock", "Dynamo", "AddWinsSet", "RGA")
@every_class
def test_a_demonstration_tells_its_story_in_plain_words(cls):
    played = gs.demo(cls)  # a departure from the script would warn, which fails a test
    assert [headline for headline in played.headlines if INTERNAL.search(headline)] == []
    assert len(set(played.headlines)) >= 4
    pictures = [frame["picture"] for frame in frames_in(played.playback)]
    assert pictures[0]["caption"], "it begins with the problem"
    assert pictures[-1]["caption"], "it ends with the result"
    assert max(len(picture["caption"]) for picture in pictures) <= 110
    assert [one["story"]["head"] for one in pictures if MACHINERY.search(one["story"]["head"])] == []
    assert len({picture["caption"] for picture in pictures} - {""}) >= 4
    assert [notice for picture in pictures for notice in picture["notices"]] == []
    assert not any(table["conflicts"] for picture in pictures for table in picture["logs"]) or cls.__name__ == "Raft"
    for shot in played._shots:
        named = shot.caption.figures if shot.caption else ()
        assert len(titles_named(named, shot.frame.picture["focus"])) == len(named), shot.caption
    figures = {figure["text"] for picture in pictures for figure in picture["figures"] or ()}
    assert figures or cls.__name__ in RINGS
    fields = {flight["fields"] for picture in pictures for flight in picture["motion"]["flights"]}
    assert [text for text in figures | fields if RECORD.search(text)] == []
    for picture in pictures:
        assert not any("None" in label for node in picture["nodes"] for label in node["labels"])
        colors = {}
        for node in picture["nodes"]:
            assert colors.setdefault(words_on(node), node["color"]) == node["color"], "colour is the only cue"


@pytest.mark.slow_except(
    "Safra", "Raymond", "BenOr", "ChainWithMaster", "ABD", "HotStuff", "DolevStrong", "COPS", "Spanner", "Kademlia"
)
@every_class
def test_the_picture_and_the_requests_suit_a_default_cluster(cls):
    with gs.simulate(cls) as cluster, contextlib.closing(cluster.view()) as view:
        view.step(0.6)
        for request in presentation_of(cls).requests:
            cluster.ask_sync("n1", *request, timeout_s=60)
        view.step(0.1)
        assert view.picture["notices"] == []
        assert not INTERNAL.search(view.picture["story"]["head"])


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:.* assumes delays of at most")  # A busy machine delays real messages.
@pytest.mark.parametrize("name", ["PBFT", "HotStuff", "ABD", "Nakamoto", "BrachaBroadcast", "Raft", "Chord"])
def test_a_picture_also_reads_real_processes(name):
    cls = getattr(gs.algorithms, name)
    with gs.launch(cls, 4) as cluster:
        cluster.ask_sync("n1", *presentation_of(cls).requests[0], timeout_s=60)
        with contextlib.closing(cluster.view()) as view:
            assert view.picture["notices"] == []
            assert view.picture["key"]["name"] or view.picture["figures"]
            assert view.picture["figures"] or name != "ABD", "it must say that the disks are unknown"


@pytest.mark.slow
def test_the_film_of_a_mistake_begins_like_the_correct_one_and_before_its_first_step():
    correct = gs.demo(gs.algorithms.Paxos)
    broken = gs.demo(gs.algorithms.Paxos, "NeverSaves")
    first, second = (frame["picture"] for frame in frames_in(broken.playback)[:2])
    assert first["key"] == frames_in(correct.playback)[0]["picture"]["key"]
    times = sorted(set(map(float, re.findall(r'data-s="(.*?)"', broken.diagram_rows))))
    assert first["motion"]["time_s"] < times[0] <= second["motion"]["time_s"] < times[1]
