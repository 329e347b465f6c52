"""The tree of blocks, which is the figure of every blockchain."""

from collections.abc import Callable
from itertools import islice
from typing import Any

import gostore as gs
from gostore.protocol.plain_text import plain_text

BLOCKS_MAX = 32


def block_tree(node: Any, text_of: Callable[[Any, int], str], note: str) -> gs.figures.Tree:
    """Return a node's latest blocks, with the executed ones marked. ``text_of`` takes a block and its height."""
    blocks = list(islice(reversed(node.blocks.values()), BLOCKS_MAX))[::-1]
    return gs.figures.Tree(
        "Blocks",
        {block.id: block.parent for block in blocks},
        labels={block.id: text_of(block, node.heights[block.id]) for block in blocks},
        tip=node.tip.id,
        marked={node.genesis.id, *(block.id for block in node.executed[-BLOCKS_MAX:])},
        note=note,
    )


def commands_text(block: Any) -> str:
    """Return the text that follows a block's name: its command, or the number of its commands."""
    if len(block.commands) > 1:
        return f": {len(block.commands)} commands"
    return "".join(f": {plain_text(command)}" for command in block.commands)
