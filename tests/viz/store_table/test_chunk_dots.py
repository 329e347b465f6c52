"""The dots on the ring are the chunks that the nodes hold."""

from contextlib import closing

import gostore as gs
from gostore.viz.cluster.networkx_graph import turn_of


def small_store():
    return gs.simulate(3, seed=1, ring={"tokens_per_node": 1}, db={"shards": 1})


def write(cluster, number):
    """Write a file of one chunk, and return the chunk's position on the ring."""
    cluster.fs.write_sync(f"/{number}", f"{number} " * 10_000)
    (chunk,) = cluster.locate_file_sync(f"/{number}")["chunks"]
    return round(turn_of(chunk["token"]), 5)


def test_a_view_shows_the_chunks_from_before_and_after_its_opening():
    with small_store() as cluster:
        earlier = write(cluster, 1)
        with closing(cluster.view()) as view:
            later = write(cluster, 2)
            view.step(0.2)
            assert view.picture["chunks"] == sorted([[earlier, False], [later, False]])
