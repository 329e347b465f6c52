"""The names of all other nodes in a large cluster are shared, and look like a tuple."""

from __future__ import annotations

import copy
import pickle
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

import gostore as gs
from gostore.protocol.peer_names import SHARED_FROM, NodeTable, OtherNodes
from gostore.protocol.values import pack, unpack

NAMES = tuple(f"n{number}" for number in range(1, 8))


@pytest.mark.parametrize("own", ["n1", "n4", "n7"])
def test_the_shared_view_behaves_like_a_tuple(own):
    plain = NodeTable(NAMES).besides(own)
    shared = OtherNodes(NodeTable(NAMES).roster, own)
    assert type(plain) is tuple
    assert shared == plain
    assert plain == shared
    assert hash(shared) == hash(plain)
    assert repr(shared) == repr(plain)
    assert (*shared,) == plain
    assert len(shared) == 6
    assert [shared[place] for place in range(-6, 6)] == [plain[place] for place in range(-6, 6)]
    assert shared[1:4] == plain[1:4]
    assert [name in shared for name in (*NAMES, "n8", 3)] == [name in plain for name in (*NAMES, "n8", 3)]
    assert (own, *shared) == (own,) + shared == (own,) + plain  # noqa: RUF005
    assert shared + (own,) == plain + (own,)  # noqa: RUF005
    assert random.Random(1).sample(shared, 3) == random.Random(1).sample(plain, 3)
    assert random.Random(1).choice(shared) == random.Random(1).choice(plain)
    assert unpack(pack(shared)) == plain
    assert copy.deepcopy(shared) == pickle.loads(pickle.dumps(shared)) == plain
    for place in (6, -7):
        with pytest.raises(IndexError):
            shared[place]


@given(st.lists(st.none() | st.integers(0, 50), max_size=40))
def test_views_equal_the_membership_of_their_time_after_any_joins_and_departures(changes):
    table, present, views = NodeTable(NAMES), list(NAMES), []
    for change in changes:
        if change is None:
            unused = (f"n{number}" for number in range(len(present) + 1, 100) if f"n{number}" not in table.names)
            present.append(next(unused))
            assert table.free_name() == present[-1]
            table.join(present[-1])
        elif len(present) > 1:
            table.leave(present.pop(change % len(present)))
        own = present[len(present) // 2]
        views.append((OtherNodes(table.roster, own), tuple(name for name in present if name != own)))
    for view, expected in views:
        assert tuple(view) == view[:] == expected
        assert tuple(name for name in table.names if name in view) == expected


class Tells:
    TABLE = tuple(range(1000))
    OWN = list(range(3))  # noqa: RUF012

    def on_request(self, request):
        self.OWN.append(self.me.name)
        return [len(self.me.peers), self.me.peers[-1], len(self.OWN), "nobody" in self.me.peers]


def test_a_thousand_nodes_share_names_and_tables():
    with gs.simulate(SHARED_FROM, protocol=Tells) as cluster:
        assert cluster.ask_sync("n2", "peers") == [SHARED_FROM - 1, f"n{SHARED_FROM}", 4, False]
        assert cluster.ask_sync("n3", "peers")[2] == 4, "a list is each node's own"
        apps = cluster.instances().values()
        assert len({id(type(app).TABLE) for app in apps}) == 1
        assert len({id(type(app).OWN) for app in apps}) == SHARED_FROM
        cluster.remove_node_sync("n5")
        assert cluster.ask_sync("n2", "peers")[:2] == [SHARED_FROM - 2, f"n{SHARED_FROM}"]
