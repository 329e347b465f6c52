"""Chained HotStuff

Four blocks commit a write, and all votes go to one leader. The next leader then fails, and the pacemaker replaces it.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, command_text, send
from gostore.algorithms.demos._blocks import block_tree, commands_text


def role(node: Any) -> Any:
    return "leader" if node.leader == node.me.name else "replica"


def text_of(block: Any, height: int) -> str:
    return f"view {block.view}{commands_text(block)}" if height else "genesis"


def figure(node: Any) -> Any:
    yield block_tree(node, text_of, "▲ highest certified block; filled: committed")
    if node.votes and node.leader == node.me.name:
        latest = max(vote.view for vote in node.votes.values())
        voters = [name for name, vote in node.votes.items() if vote.view == latest]
        yield gs.figures.Tally(f"Votes for view {latest}", voters, node.quorum_size(), among=len(node.leaders))


picture = {
    "color": role,
    "label": {"view": "view", "locked": "locked.view"},
    "log": False,
    "edges": False,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": {
        "SignedCommand": command_text,
        "BlockProposal": ["block.view"],
        "BlockVote": ["view"],
        "NextView": ["view"],
    },
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=0.05, channels="fifo")


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The replicas agree on a chain of blocks, although f = 1 of 3f + 1 = 4 may lie.")
    view.caption("In each view, the leader proposes one block. A leader serves for four views.")
    view.caption("A replica signs one vote per view, and sends it only to the leader of the next view.")
    send(cluster, "n1", "write", 1)
    view.step(0.075)
    view.caption("2f + 1 votes are a certificate. The next block extends that block, and carries it.")  # thumbnail
    view.step(0.1)
    view.caption("A replica that sees two certified blocks in a row locks the first.", figure="Blocks")
    view.caption("It votes only for blocks that extend its lock, or carry a newer certificate.", figure="Blocks")
    view.step(0.1)
    view.caption("Three certified blocks of consecutive views commit the first.", figure="Blocks")
    view.caption("A quorum has locked it by then, so no conflicting block can be certified.", figure="Blocks")
    cluster.wait_settled_sync()
    assert all(node.final.view == 1 for node in cluster.instances().values())
    cluster.faults.kill_sync("n2")
    view.caption("The block of view 1 is committed. n2, the leader of the views 5 to 8, has crashed.", figure="Blocks")
    view.caption("A new request gets no block, so the replicas time out.", figure="Blocks")
    view.caption("They skip to view 9, the first of n3, and send their highest certificates.", figure="Blocks")
    send(cluster, "n4", "cas", 1, 2)
    cluster.eventually_sync(lambda nodes: nodes["n3"].view >= 9)
    view.caption("With 2f + 1 such messages, n3 leads.", figure="Blocks")
    view.caption("It extends the highest certificate, and the same three steps follow.", figure="Blocks")
    cluster.wait_settled_sync()
    assert cluster.instances()["n4"].final.view == 9
    view.caption("Block 9 is committed. Block 4 is abandoned: only n2 had its certificate.", figure="Blocks")
