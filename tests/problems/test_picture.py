"""The picture and the message diagram of a run are readable, whatever its size and its labels."""

from itertools import combinations
from xml.etree import ElementTree

import networkx as nx
import pytest

import gostore as gs


@pytest.fixture(scope="module")
def raft():
    return gs.run(gs.algorithms.Raft, 3)


def test_the_boxes_of_a_timeline_do_not_overlap_and_equal_entries_are_aligned(raft):
    axes = raft.plot()
    axes.figure.draw_without_rendering()
    boxed = [text for text in axes.texts if text.get_bbox_patch()]
    boxes = [text.get_bbox_patch().get_window_extent() for text in boxed]
    assert not any(a.overlaps(b) for a, b in combinations(boxes, 2))
    assert all(box.x1 <= axes.figure.bbox.x1 for box in boxes)
    places = {}
    for text in boxed:
        if (colour := text.get_bbox_patch().get_facecolor()) != (1, 1, 1, 1):
            places.setdefault(colour, []).append(text.get_position()[0])
    assert len(places) > 3
    assert all(xs == xs[:1] * 3 for xs in places.values())


def test_the_diagram_of_the_default_workload_is_whole_and_fits_a_notebook(raft):
    diagram = raft.message_diagram()
    assert "unselected" not in diagram.hidden
    assert int(ElementTree.fromstring(diagram.svg()).get("width")) <= 860


def test_the_diagram_of_many_nodes_says_that_it_is_a_part():
    diagram = gs.run(gs.algorithms.Echo, 20).message_diagram()
    assert diagram.messages
    assert "at 7 of 20 nodes" in diagram.svg()


def test_a_control_character_in_a_label_leaves_the_svg_valid(tmp_path):
    run = gs.run(gs.algorithms.Echo, nx.path_graph(["a\x01", "b\x1b", "c"]))
    assert ElementTree.parse(run.plot().save(tmp_path / "run.svg")).getroot().tag.endswith("svg")
