"""No label covers another in the plot of a load, or when networkx draws a graph of the store."""

from itertools import combinations

import matplotlib.pyplot as plt
import networkx as nx
import pandas as pd
import pytest

import gostore as gs
from gostore.viz.load_timeline import plot_timeline


def overlapping(axes):
    axes.figure.canvas.draw()
    boxes = [(text.get_text(), text.get_window_extent()) for text in axes.texts if text.get_text()]
    plt.close(axes.figure)
    return [(first, second) for (first, a), (second, b) in combinations(boxes, 2) if a.overlaps(b)]


@pytest.mark.parametrize(("count", "labels"), [(2, 2), (6, 6), (40, None)])
def test_the_labels_of_a_loads_faults_are_stacked_or_counted(count, labels):
    timeline = pd.DataFrame(1.0, range(20), ["throughput", "median_ms", "p99_ms", "conflicts", "failures"])
    axes = plot_timeline(timeline, 1, [(19 * number / 40, "n3 no longer waits for a CPU") for number in range(count)])
    assert overlapping(axes) == []
    texts = [text.get_text() for text in axes.texts]
    assert len(texts) == labels or texts[-1] == f"+ {count - len(texts) + 1} faults without a label"


@pytest.mark.slow
def test_networkx_draws_each_graph_of_the_store_legibly():
    with gs.simulate(5, seed=1) as cluster:
        for number in range(30):
            cluster.fs.write_sync(f"/notes/{number}", str(number) * 30_000)
        graphs = [cluster.graph(kind) for kind in ("ring", "replicas", "gossip")]
    assert graphs[1].nodes["/notes/1"]["size_bytes"] == 30_000
    for graph in graphs:
        _, axes = plt.subplots()
        nx.display(graph, axes)
        assert overlapping(axes) == []
        assert {*cluster.nodes} <= {text.get_text() for text in axes.texts}
        assert max(axes.collections[0].get_sizes()) <= 300
