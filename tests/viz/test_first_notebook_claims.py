"""Each claim of the first notebook about a picture is true. Its own cells run, on a simulated cluster."""

import ast
import asyncio
import inspect
import json
import math
import re
from pathlib import Path
from types import SimpleNamespace

import networkx as nx
import pytest

from gostore.store.config import FsConfig
from gostore.viz.cluster.networkx_graph import turn_of

CELLS = json.loads((Path(__file__).parents[2] / "notebooks" / "01_first_cluster.ipynb").read_text("utf-8"))["cells"]
TEXT = "\n".join("".join(cell["source"]) for cell in CELLS if cell["cell_type"] == "markdown")
FILES = [f"/notes/{number}.txt" for number in range(20)]


async def run_cell(words, names):
    """Run the one code cell that contains ``words``."""
    sources = ("".join(cell["source"]) for cell in CELLS if cell["cell_type"] == "code")
    (source,) = (source for source in sources if words in source)
    code = compile(source.replace("gs.launch(", "gs.simulate("), "cell", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    if inspect.iscoroutine(result := eval(code, names)):
        await result


async def read_notebook():
    names = {}
    await run_cell("gs.launch(5", names)
    await run_cell("cluster.view(dock", names)
    cluster, view = names["cluster"], names["view"]
    view.step(1)  # The reader watches the idle cluster.
    await run_cell("cluster.fs.write(", names)
    view.step(0.2)
    seen = SimpleNamespace(written=view.picture, still=view.svg())
    seen.chunks = [(await cluster.locate_file(path))["chunks"] for path in FILES]
    await cluster.fs.write("/small", b"x" * 8 * 1024)
    seen.chunks_of_small_file = (await cluster.locate_file("/small"))["chunks"]
    await run_cell("db.transaction(", names)
    view.step(0.2)
    seen.database, seen.place_of_bob = view.picture["table"], names["where"]
    view.show_file(FILES[7])
    await cluster.nodes["n2"].kill()
    view.step(0.1)
    seen.killed = view.picture
    await cluster.wait_settled()
    view.step(0.2)
    seen.repaired, seen.repaired_ring = view.picture, view.ring
    seen.pulses = [pulse for frame in view._controller.source.recorder.film.frames for pulse in frame.pulses]
    seen.repaired_chunks = [(await cluster.locate_file(path))["chunks"] for path in FILES]
    await run_cell("cls.members(", names | {"camera": view})
    seen.members = view.picture["table"]
    await run_cell("cluster.stop()", names)
    view.close()
    await run_cell("gs.simulate(12", names)
    await run_cell("view.follow_rumour(", names)
    seen.rumour, seen.walkthrough = names["rumour"], names["view"].walkthrough
    await run_cell("twelve.stop()", names)
    names["view"].close()
    return seen


@pytest.fixture(scope="module")
def seen():
    return asyncio.run(read_notebook())


def claim(sentence):
    assert sentence in TEXT, "the notebook's claim has changed, so change its test too"


def turns_of_nodes(picture):
    return {node["id"]: math.atan2(node["x"], -node["y"]) / math.tau % 1 for node in picture["nodes"]}


def dot_of(chunk):
    return round(turn_of(chunk["token"]), 5)


@pytest.mark.slow
def test_each_node_is_drawn_once_and_stays_in_place(seen):
    claim("The settings give each one a single place in the picture")
    claim("large circles are nodes")
    on_ring = in_table = ["n1", "n2", "n3", "n4", "n5"]
    assert re.findall(r"<text[^>]*>(n\d)</text>", seen.still) == on_ring + in_table
    assert turns_of_nodes(seen.repaired) == turns_of_nodes(seen.written)


def test_the_nodes_spread_over_the_ring_and_the_shown_file_is_repaired(seen):
    claim("real positions are uneven. Here, `SpreadRing` spreads them out.")
    turns = sorted(turns_of_nodes(seen.written).values())
    assert all(0.14 < (turn - turns[index - 1]) % 1 < 0.25 for index, turn in enumerate(turns))
    claim("The chunk has three owners again, without `n2`.")
    assert "n2" in seen.chunks[7][0]["owners"]


def test_each_file_has_one_chunk_which_is_a_dot(seen):
    claim("a file in pieces, called *chunks*. Each file below fits into one.")
    claim("Each chunk becomes a dot on the ring")
    assert seen.chunks_of_small_file == []
    assert FsConfig().chunk_size_bytes == 1 << 20
    assert seen.written["chunks"] == sorted([dot_of(chunk), False] for (chunk,) in seen.chunks)


def test_the_first_three_circles_clockwise_from_a_dot_are_its_owners(seen):
    claim("Walk clockwise from the chunk. The first three nodes that you meet are its owners.")
    circles = turns_of_nodes(seen.written)
    for (chunk,) in seen.chunks:
        distances = {name: (turn - dot_of(chunk)) % 1 for name, turn in circles.items()}
        assert sorted(distances, key=distances.get)[:3] == chunk["owners"]


def test_the_arrow_leads_from_a_dot_past_its_owners(seen):
    claim("an arrow draws the walk for one of them")
    (chunk,) = seen.chunks[7]
    walk = seen.written["mark"]["walk"]
    assert walk["turn"] == pytest.approx(dot_of(chunk), abs=1e-5)
    assert [node for _, node, _ in walk["stops"]] == chunk["owners"]


def cells_of(table, label):
    """Return the cells of the open row's first line with this label."""
    return next(line["cells"] for line in table["rows"][table["open"]]["lines"] if line["label"] == label)


def test_the_table_shows_each_service_in_turn(seen):
    claim('the line "chunk A" has a dot in the column of each node that holds this chunk')
    assert cells_of(seen.written["table"], "chunk A") == dict.fromkeys(seen.chunks[7][0]["held"], "held")
    claim("the table shows the shard of `bob`, with each replica's role and value")
    place = seen.place_of_bob
    expected = dict.fromkeys(place["holders"], "held") | {place["leader"]: "leader"}
    assert cells_of(seen.database, f"shard {place['shard']}") == expected
    claim("the table shows what each one *believes* about `n2`: that it is down")
    assert cells_of(seen.members, "about n2") == dict.fromkeys(["n1", "n3", "n4", "n5"], "down")


def test_heartbeats_move_between_the_nodes(seen):
    claim("the moving shapes are messages")
    claim("The nodes keep sending each other test messages, called *heartbeats*.")
    assert {sender for sender, _, kind, *_ in seen.pulses if kind == "gossip"} == {"n1", "n2", "n3", "n4", "n5"}


def test_exactly_the_chunks_of_the_dead_node_are_circled(seen):
    claim("Each chunk that was on `n2` now lacks a replica, so its dot is circled.")
    assert seen.killed["chunks"] == sorted([dot_of(chunk), "n2" in chunk["owners"]] for (chunk,) in seen.chunks)


def test_a_dot_moves_to_each_new_owner(seen):
    claim("The nodes take `n2` off the ring, and copy its chunks to their new owners.")
    assert "n2" not in [node for _, node, _ in seen.repaired_ring["tokens"]]
    pairs = zip(seen.chunks, seen.repaired_chunks, strict=True)
    new_owners = [owner for (old,), (new,) in pairs for owner in new["owners"] if owner not in old["owners"]]
    receivers = [receiver for _, receiver, kind, count, *_ in seen.pulses if kind == "chunk" for _ in range(count)]
    assert sorted(receivers) == sorted(new_owners) != []
    assert seen.repaired["chunks"] == seen.written["chunks"]


def test_gossip_takes_several_hops(seen):
    claim("each node that has heard it tells a few others")
    claim("each arrow shows who told whom. It takes several *hops*, or steps from node to node, to reach everybody.")
    tree = seen.rumour.graph()
    assert not seen.rumour.uninformed
    assert nx.dag_longest_path_length(tree) >= 2
    assert sum(told > 0 for _, told in tree.out_degree) >= 3
    arrows = {tuple(arrow[:2]) for step in seen.walkthrough["steps"] for arrow in step["arrows"]}
    assert arrows == set(tree.edges)
