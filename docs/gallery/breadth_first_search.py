"""Breadth-first search

The search spreads from the middle of a grid, one hop in each round. The colour is a node's depth, and its arrow points
to its parent.
"""

import networkx as nx

import gostore as gs

graph = nx.convert_node_labels_to_integers(nx.grid_2d_graph(5, 5), label_attribute="pos")
search = gs.role(gs.algorithms.BreadthFirstSearch, root=12)

with gs.simulate(search, graph, latency=1) as cluster:
    view = cluster.view(color="depth", edges="parent", label=False)
    view.caption("In each round, the nodes that have just joined invite their neighbours.")
    cluster.wait_settled_sync()
    view.caption("Each node's path to the root has the fewest hops.")  # thumbnail
    depths = dict(cluster.graph().nodes(data="depth"))
    assert depths == nx.shortest_path_length(graph, 12)
    view.save("breadth_first_search.html")
