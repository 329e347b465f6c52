"""Replicas and the nodes at which they are. Pure.

A group's members are *replicas*: a node together with the data directory in which it remembers its votes and its log
(``gostore.cluster.replica_of``). A node whose directory was lost, or replaced, is another replica under the same name.
So it neither votes nor counts for the former one, whatever messages of that one's time are still on their way, until
the group exchanges them: then it is added as a learner, catches up, and takes the place of the former one in a single
change of the members.

Everything above the groups speaks of nodes. In a configuration a node's present replica goes by the node's name, and a
former one by its own, which is no node's: a comparison of the group with the members shows an unknown name, and
the node as missing.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from gostore.cluster.members import MARKED, node_of
from gostore.consensus.configuration import Configuration


class Replicas:
    """What one node knows of them. ``me``: its own replica."""

    def __init__(self, node: str) -> None:
        self._node = node
        self.me = node
        self.version = 0
        """Grows whenever the answers may have changed."""
        self._present: Mapping[str, str] = {}

    def identify(self, me: str) -> None:
        """This node is this replica; before any group is opened."""
        self.me = me
        self.version += 1

    def follow(self, present: Mapping[str, str]) -> None:
        """Node -> its present replica, by the latest view. Of itself a node knows better than any view."""
        if present != self._present:
            self._present = present
            self.version += 1

    def at(self, node: str) -> str:
        """The present replica of a node; a former one is named as :meth:`shown` does."""
        if node.endswith(MARKED):
            return node.removesuffix(MARKED)
        return self.me if node == self._node else self._present.get(node, node)

    def all_at(self, nodes: Iterable[str]) -> tuple[str, ...]:
        return tuple(map(self.at, nodes))

    def name(self, replica: str) -> str:
        """Of a member in a configuration: its node's name, unless that has another replica by now."""
        node = node_of(replica)
        if self.at(node) == replica:
            return node
        # One of before the marks bears the name of its node alone: it must not pass for the present one.
        return replica if MARKED in replica else replica + MARKED

    def shown(self, configuration: Configuration) -> Configuration:
        """A group's configuration in terms of nodes."""
        return Configuration(
            tuple(map(self.name, configuration.voters)),
            tuple(map(self.name, configuration.learners)),
            tuple(map(self.name, configuration.outgoing)),
        )
