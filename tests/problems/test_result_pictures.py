"""The picture of a solved problem shows the run's result."""

import pytest

import gostore as gs


def only_marked(picture, result):
    return list(picture.marked) == [result]


def has_the_edges(picture, result):
    return set(picture.edges) == set(result.edges) != set()


SHOWS_RESULT = {
    "ChangRoberts": only_marked,
    "DijkstraRing": only_marked,
    "LinkReversal": has_the_edges,
    "Cyclon": has_the_edges,
    "Kademlia": has_the_edges,
    "Chord": lambda picture, result: len(picture.edges) == len(result) and set(picture.edges) <= set(result.edges),
    "Luby": lambda picture, result: set(picture.marked) == result,
    "ColeVishkin": lambda picture, result: picture.colours == result,
    "ReplicatedCounter": lambda picture, result: set(picture.values.values()) == {str(result)},
}


@pytest.mark.parametrize("entry", SHOWS_RESULT)
def test_the_picture_shows_the_result(entry):
    run = gs.run(getattr(gs.algorithms, entry), 4)
    picture = run.problem.picture(run._view)
    assert SHOWS_RESULT[entry](picture, run.result), picture
    assert picture.caption in " ".join(run.plot().get_title("left").split())
