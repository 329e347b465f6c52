"""The textbook's ring agrees with the placement that it depicts."""

import math
import re
from contextlib import closing

import pytest

import gostore as gs
from gostore.viz.cluster.ring_annotations import NAME_GAP, clockwise_walk, named_tokens

KEYS = [f"key {number}" for number in range(40)]


def clockwise(picture):
    nodes = sorted(picture["nodes"], key=lambda node: math.atan2(node["x"], -node["y"]) % math.tau)
    return from_n1([node["id"] for node in nodes])


def from_n1(order):
    return order[order.index("n1") :] + order[: order.index("n1")]


def test_named_tokens_give_the_replicas_of_every_key_and_the_keys_of_a_new_node():
    with (
        gs.simulate(4, seed=4, ring={"tokens_per_node": 1}, db={"shards": 1}) as cluster,
        closing(cluster.view()) as view,
    ):
        tokens = view.ring["tokens"]
        order = clockwise(view.picture)
        assert order == from_n1([node for _, node, _ in tokens])
        owners = {}
        for key in KEYS:
            view.show_key(key)
            walk = view.picture["mark"]["walk"]
            ahead = sorted(tokens, key=lambda token: (token[0] - walk["turn"]) % 1)
            assert [node for _, node, _ in ahead[:3]] == cluster.locate_sync(key)["owners"]
            assert [node for _, node, _ in walk["stops"]] == cluster.locate_sync(key)["owners"]
            owners[key] = ahead[0][1], walk["turn"]
        cluster.add_node_sync()
        view.step(1)
        for key, (owner, turn) in owners.items():
            is_marked = any((turn - start) % 1 < width for start, width, _ in view.ring["joined"]["ranges"])
            assert is_marked == (cluster.locate_sync(key)["owners"][0] != owner)
        held = re.search(r"n5: first owner of \d+ % of the ring \(from n\d\), a replica of (\d+) %<", view.svg())[1]
        ring = cluster.running()["n5"].cls.view.ring()
        assert int(held) == pytest.approx(sum("n5" in ring.owners(b"%d" % key) for key in range(5000)) / 50, abs=3)
        order = clockwise(view.picture)
        cluster.faults.kill_sync("n2")
        view.step(5)
        assert clockwise(view.picture) == order


def test_a_walk_over_small_arcs_is_magnified_and_passes_a_node_that_it_has_met():
    ring = {"owners": ["a", "b"], "arcs": [[0.1, 0.001, 0], [0.101, 0.001, 0], [0.102, 0.998, 1]]}
    walk = clockwise_walk(ring, 0.1005, ["a", "b"])
    assert [stop[1:] for stop in walk["strip"]] == [["a", 1], ["a", 0], ["b", 2]]
    assert walk["strip"][1][0] - walk["strip"][0][0] > 0.2
    assert clockwise_walk(ring, 0.1005, ["b", "a"]) is None, "another placement has no clockwise rule"


def test_the_names_of_close_tokens_are_moved_apart():
    first, second, _ = named_tokens([[0.1, 0.001, 0], [0.101, 0.001, 1], [0.102, 0.4, 2]], "abc")
    assert second[2] - first[2] == pytest.approx(NAME_GAP, abs=1e-4)
