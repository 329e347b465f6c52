"""Push-sum

Eight nodes with the values 0 to 70 learn their average, 35. The colour is a node's estimate, and the chart shows how
the estimates converge.
"""

import networkx as nx

import gostore as gs

graph = nx.complete_graph(8)
nx.set_node_attributes(graph, {node: 10 * node for node in graph}, "value")

with gs.simulate(gs.algorithms.PushSum, graph, latency=0.05, seed=1) as cluster:
    view = cluster.view(color="estimate", label="estimate")
    view.caption("In each period, a node sends half of its share to a random node.")  # thumbnail
    view.step(0.17)
    view.caption("The shares mix, and every estimate approaches the average.")
    view.step(0.8)
    assert all(abs(node.estimate - 35) < 10 for node in cluster.instances().values())
    view.save("push_sum.html")
