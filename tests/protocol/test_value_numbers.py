"""Integers of any size and NumPy arrays in messages, saved values and attributes."""

import subprocess
import sys

import msgpack
import networkx as nx
import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

import gostore as gs
from gostore.protocol.graph_attributes import pack_sendable, unpack_received
from gostore.protocol.message_labels import text_of
from gostore.protocol.value_classes import NO_CLASSES
from gostore.protocol.value_headers import ARRAY, WIDE_INTEGER
from gostore.protocol.value_json import from_json_field, to_json_field
from gostore.protocol.values import map_scalars, pack, unpack


@given(st.integers(0, 300), st.integers(-2, 2), st.sampled_from([1, -1]), st.integers(0, 20))
def test_an_integer_of_any_size_arrives_at_any_depth(bits, offset, sign, depth):
    value = number = sign * 2**bits + offset
    for _ in range(depth):
        value = (value, {number: {number}})
    assert unpack(pack(value)) == value
    assert unpack(map_scalars(pack([number]), lambda found: found + 1)) == [number + 1]


def test_an_integer_without_decimal_digits_is_shown_and_stored():
    huge = 10**5000
    assert text_of(["key", huge]).startswith("key 0x")
    assert from_json_field(to_json_field([huge])) == [huge]


ARRAYS = [
    np.arange(6, dtype="float32").reshape(2, 3).T,
    np.arange(10)[::3],
    np.array([True, False]),
    np.array([1 + 2j]),
    np.array([1, 2], dtype=">u2"),
    np.array([np.nan, np.inf], dtype="float16"),
    np.empty((0, 3)),
]


@pytest.mark.parametrize("array", ARRAYS, ids=lambda array: array.dtype.str)
def test_an_array_arrives_as_a_writable_copy(array):
    [(arrived,)] = unpack(pack([(array,)]))
    np.testing.assert_array_equal(arrived, array, strict=True)
    assert arrived.flags.writeable
    assert not np.shares_memory(arrived, array)


@pytest.mark.parametrize(
    "array",
    [np.array(["a"]), np.array([None]), np.ma.array([1], mask=[1]), np.zeros(1, "i1,i1"), np.broadcast_to(0, 10**12)],
    ids=["strings", "objects", "masked", "structured", "huge"],
)
def test_an_array_that_would_change_is_refused(array):
    with pytest.raises((TypeError, ValueError), match=r"tolist|at most"):
        pack(array)


@pytest.mark.parametrize(
    ("code", "parts"),
    [
        (ARRAY, ["|O", [1], bytes(8)]),
        (ARRAY, ["<f8", [2], bytes(8)]),
        (ARRAY, ["<f8", [-1], bytes(8)]),
        (ARRAY, ["<f8", [1], bytes(7)]),
        (WIDE_INTEGER, ["1"]),
    ],
)
def test_a_malformed_number_is_refused(code, parts):
    with pytest.raises(ValueError, match=r"malformed|reshape|multiple"):
        unpack(msgpack.packb(msgpack.ExtType(code, msgpack.packb(parts))))


def test_a_node_without_arrays_does_not_import_numpy():
    code = "import sys; from gostore.protocol import node, values as v; v.unpack(v.pack([2**99, {1}]))"
    subprocess.run([sys.executable, "-c", f"{code}; sys.exit('numpy' in sys.modules)"], check=True)


class Learner:
    def on_start(self):
        self.model = 2 * self.me.data["model"]
        self.me.save((self.model, self.me.data["key"]))
        for peer in self.me.peers:
            self.me.send(peer, self.me.saved)

    def on_message(self, sender, message):
        self.model = self.model + message[0]
        self.other_key = message[1]
        self.me.deliver(self.model)


def learners():
    graph = nx.path_graph(2)
    for label in graph:
        graph.nodes[label].update(model=np.array([1.0, label]), key=2**159 + label)
    return graph


@pytest.mark.parametrize("engine", ["simulate", pytest.param("launch", marks=pytest.mark.slow)])
def test_attributes_saves_and_messages_carry_them_and_replay(engine, tmp_path):
    with getattr(gs, engine)(Learner, learners(), channels="fifo") as cluster:
        cluster.wait_settled_sync()
        state = cluster.graph().nodes[0]
        file = cluster.recording_sync().save(tmp_path / "run.gsrec")
    assert (state["model"].tolist(), state["other_key"]) == ([4.0, 2.0], 2**159 + 1)
    assert gs.replay(file, Learner).reproduced


def test_the_model_checker_compares_arrays():
    def is_small(nodes):
        return all(node.model.sum() < 6 for node in nodes.values())

    assert gs.explore(Learner, learners(), channels="fifo", check="consensus").outcome == "holds"
    assert gs.explore(Learner, learners(), channels="fifo", always=is_small).outcome == "violated"


@pytest.mark.parametrize("data", [{"text": "x" * (2 << 20)}, {"a": bytes(600_000), "text": bytes(600_000)}])
def test_an_attribute_beyond_the_limit_cannot_be_read(data):
    received = unpack_received(pack_sendable(data | {"small": 1}), NO_CLASSES)
    assert received["small"] == 1
    with pytest.raises(TypeError, match="'text' is a .* that cannot be sent"):
        received.get("text")
