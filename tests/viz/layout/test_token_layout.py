"""Nodes with one token each stand at it, do not cover each other, and stay in place."""

import itertools
import math
import random

import pytest

import gostore as gs
from gostore.viz.layout.token_layout import LARGE_DISCS_MAX, layout_at_tokens


def turn_at(position):
    x, y = position
    return math.atan2(x, -y) / math.tau % 1


@pytest.mark.parametrize("count", [1, 2, 5, LARGE_DISCS_MAX, 24])
def test_discs_have_their_tokens_angles_and_do_not_overlap(count):
    layouts = 0
    for seed in range(50):
        rng = random.Random(seed)
        turns = {f"n{number}": rng.random() for number in range(count)}
        if (layout := layout_at_tokens(list(turns), turns)) is None:
            continue
        layouts += 1
        assert {name: turn_at(at) for name, at in layout.positions.items()} == pytest.approx(turns)
        assert all(math.dist(*pair) > 2 * layout.disc for pair in itertools.combinations(layout.positions.values(), 2))
    assert layouts >= 45


def test_a_node_that_joins_moves_no_other():
    turns = {"a": 0.5, "b": 0.501, "c": 0.499}
    two = layout_at_tokens(["a", "b"], turns).positions
    assert two.items() <= layout_at_tokens(["a", "b", "c"], turns).positions.items()
    assert two.items() <= layout_at_tokens(["waits for its token", "a", "b"], turns).positions.items()


def test_too_many_nodes_at_one_place_have_no_layout():
    turns = {f"n{number}": 0.5 for number in range(8)}
    assert layout_at_tokens(list(turns), turns) is None


def test_a_partition_or_a_second_token_spaces_the_nodes_evenly():
    with gs.simulate(3, ring={"tokens_per_node": 2}, db={"shards": 1}) as cluster:
        assert "disc" not in cluster.graph().graph
    with gs.simulate(3, ring={"tokens_per_node": 1}, db={"shards": 1}) as cluster:
        assert "disc" in cluster.graph().graph
        cluster.faults.partition_sync(["n1"])
        assert "disc" not in cluster.graph().graph
