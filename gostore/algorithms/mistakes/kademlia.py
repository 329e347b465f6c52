"""The rules of :class:`Kademlia`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.kademlia import Kademlia, Lookup

RULES: Final = (
    "Nodes and keys have identifiers, and the distance between two identifiers is their exclusive or.",
    "Bucket i of a node holds up to k nodes at a distance from 2^i to 2^(i+1).",
    "A node adds the sender of every message to its bucket, if that has room. It removes only the nodes that fail to "
    "reply.",
    "A lookup asks the closest nodes that it knows, a few at a time, for the closest nodes that they know.",
    "The lookup goes on until the k closest nodes that it has heard of have all replied.",
    "A value is stored at the k nodes that are closest to its key.",
    "A new node looks up its own identifier through a contact, and every node refreshes its buckets periodically.",
)


class TrustsItsOwnTable(Kademlia):
    """A lookup ends with the closest nodes that the asking node knows itself.

    A node knows only a few distant nodes, so the lookup misses those that are closest to the key.
    """

    broken_rule = 5

    def is_finished(self, lookup: Lookup) -> bool:
        return True


MISTAKES: Final = (TrustsItsOwnTable,)
