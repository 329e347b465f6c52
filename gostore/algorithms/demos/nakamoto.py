"""Nakamoto's longest chain

A partition forks the chain, and the longer branch wins afterwards. A write in the abandoned block is mined again.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, command_text, expire, send
from gostore.algorithms.demos._blocks import block_tree, commands_text


def text_of(block: Any, height: int) -> str:
    return f"{height} by {block.id[0]}{commands_text(block)}" if height else "genesis"


def figure(node: Any) -> Any:
    yield block_tree(node, text_of, "▲ tip of a node's chain; filled: executed by some node")
    if node.pool:
        yield gs.figures.Row("Pool of commands not yet executed", [command_text(one) for one in node.pool.values()])


def mine(cluster: Cluster, view: gs.ClusterView, node: str) -> None:
    """Let a node win the lottery, which has no memory and may therefore be won at any time."""
    expire(cluster, node, "mine")
    view.step(0.15)


picture = {
    "color": False,
    "label": "height",
    "log": False,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": {"Block": lambda block: f"by {block.id[0]}", "SignedCommand": command_text},
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(gs.role(cls, confirmations=3, block_interval_s=1000, timeout_s=5), 3, latency=0.02, seed=1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes keep one log, a chain of blocks, without any votes.")
    view.caption("To add a block, a node needs a proof of work: the solution of a puzzle.")
    view.caption("The puzzle takes many random tries, but anybody can check a solution at once.")
    view.caption("Here a lottery stands for that puzzle.")
    view.caption("A node's chance is its share of the mining power, which is the computing power.")
    view.caption("The first block, genesis, is fixed. The winner adds the next.")
    mine(cluster, view, "n2")
    view.caption("A block names its parent, and goes to all nodes.")
    view.caption("Each node follows the longest chain that it knows, and mines on its last block, the tip.")
    view.caption("A block's height is its distance from genesis.")
    view.caption("In a real network, a block names its parent by a hash, and nodes reject an invalid block or proof.")
    view.caption("So to change an old block, a miner must redo the work of all later ones.")
    mine(cluster, view, "n3")
    view.caption("The newest blocks may still be replaced.")
    view.caption("So a node executes a block only when it is k = 3 deep in its chain, counting itself.")
    cluster.faults.partition_sync(["n1"])
    view.caption(
        "n1 is cut off, so its messages wait. It gets a write, and puts it into its next block, at height 3.",
        figure="Blocks",
    )
    view.caption("That makes block 1 deep enough, but not the write.", figure="Blocks")
    send(cluster, "n1", "write", 1)
    view.step(0.01)
    mine(cluster, view, "n1")
    view.caption("The other side extends the same parent, so the chain forks.", figure="Blocks")  # thumbnail
    mine(cluster, view, "n2")
    view.caption("The side with more mining power tends to grow faster.", figure="Blocks")
    view.caption("Among equally long branches, a node stays on the one that it has seen first.", figure="Blocks")
    mine(cluster, view, "n3")
    cluster.faults.heal_sync()
    view.caption(
        "The network heals. n1 gets a block whose parent it lacks, and fetches the missing ones.", figure="Blocks"
    )
    view.caption("It then abandons its shorter branch.", figure="Blocks")
    mine(cluster, view, "n2")
    assert cluster.instances()["n1"].tip.id == cluster.instances()["n2"].tip.id
    view.caption("The write was only in the abandoned block, so it is mined again.", figure="Blocks")
    mine(cluster, view, "n1")
    assert cluster.delivered("n1") == []
    view.caption("To replace a block, an attacker must mine a longer branch than all others together.", figure="Blocks")
    view.caption("For a minority, that chance falls exponentially with the depth.", figure="Blocks")
    view.caption("Two more blocks make the write 3 deep.", figure="Blocks")
    mine(cluster, view, "n3")
    mine(cluster, view, "n2")
    view.caption("A block is final only with high probability, while correct nodes have most of the power.")
    view.caption("All nodes follow one chain again, and have executed the write.")
    assert all(len(cluster.delivered(node)) == 1 for node in cluster.nodes)
