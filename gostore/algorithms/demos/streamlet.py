"""Streamlet

The nodes notarize one block in each epoch, until the block with a write is final. After an epoch without a block, the
next write needs three blocks.
"""

from typing import Any

import gostore as gs
from gostore.algorithms.demos import Cluster, command_text, send
from gostore.algorithms.demos._blocks import block_tree, commands_text


def text_of(block: Any, height: int) -> str:
    return f"epoch {block.id}{commands_text(block)}" if height else "genesis, epoch 0"


def figure(node: Any) -> Any:
    yield block_tree(node, text_of, "▲ longest notarized chain; filled: final")
    if votes := node.votes.get(node.epoch):
        yield gs.figures.Tally(
            f"Votes in epoch {node.epoch}", list(votes), node.quorum_size(), among=len(node.me.nodes())
        )


picture = {
    "color": {"role": lambda node: "leader" if node.leader_of(node.epoch) == node.me.name else "replica"},
    "label": "epoch",
    "log": False,
    "figure": figure,
    "requests": [("write", 1), "read"],
    "fields": {
        "SignedCommand": command_text,
        "Propose": lambda message: f"epoch {message.block.id}",
        "Vote": ["epoch"],
        "Echo": lambda message: f"epoch {message.block.id}",
    },
}


def simulation(cls: type) -> Cluster:
    return gs.simulate(cls, 4, latency=0.1)


def script(cluster: Cluster, view: gs.ClusterView) -> None:
    view.caption("The nodes agree on a chain of blocks, although fewer than a third of them may lie.")
    view.caption("Clocks divide time into epochs, each with a leader. A block with enough votes is notarized.")
    view.caption("The leader proposes a block that extends a longest notarized chain.")
    send(cluster, "n2", "write", 1)
    view.step(0.55)
    view.caption("A node votes once per epoch, for a block that extends a longest notarized chain.")  # thumbnail
    view.step(0.1)
    view.caption("The votes of more than two thirds notarize a block, so an epoch has at most one.", figure="Votes")
    view.caption("A node passes these votes on. Notarized is not yet final.", figure="Votes")
    view.step(0.3)
    view.caption(
        "When a notarized chain has three blocks of consecutive epochs, the middle one is final, with all before it.",
        figure="Blocks",
    )
    view.caption("The blocks of the epochs 0, 1 and 2 will so make block 1 final.", figure="Blocks")
    view.step(0.6)
    assert all(len(cluster.delivered(node)) == 1 for node in cluster.nodes)
    view.caption("Epoch 3 has no block.", figure="Blocks")
    view.caption(
        "After that gap, the blocks of the epochs 4 and 5 finalize nothing: a rival chain could still overtake them.",
        figure="Blocks",
    )
    send(cluster, "n2", "write", 2)
    view.step(1.35)
    assert len(cluster.delivered("n2")) == 1
    view.caption("With the block of epoch 6, three epochs are consecutive again.", figure="Blocks")
    cluster.eventually_sync(lambda nodes: all(node.final.id == 5 for node in nodes.values()))
    view.caption("The block of epoch 5 is final, and with it both writes.", figure="Blocks")
