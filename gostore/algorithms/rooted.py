"""The choice of the one node that an algorithm distinguishes, such as the root of a tree."""

from __future__ import annotations

from collections.abc import Hashable

import gostore as gs


def is_root(me: gs.Me, root: Hashable) -> bool:
    """Return whether ``root`` is this node's name or label. None stands for the first node.

    Raises:
        ValueError: On the first node, if no node has that name or label. One check is enough, and each takes O(n).
    """
    nodes = me.nodes()
    if root is None:
        return me.name == nodes[0]
    if me.name == nodes[0] and root not in nodes and root not in map(me.label_of, nodes):
        raise ValueError(f"root = {root!r}: expected the name or the label of a node")
    return root in (me.name, me.label)
