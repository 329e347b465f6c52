"""The rules of :class:`SuzukiKasami`, and its classic mistakes."""

from __future__ import annotations

from typing import Final

from gostore.algorithms.suzuki_kasami import Privilege, SuzukiKasami

RULES: Final = (
    "Only the node with the token may enter.",
    "A node without the token sends a request with its next sequence number to all others.",
    "Each node remembers the highest number from every node. The token records the number of each node's last granted "
    "request.",
    "A request is outstanding if its number is one above that in the token. An idle holder sends the token to such a "
    "request at once.",
    "A node that leaves records its own request as granted, and appends all outstanding requests to the token's queue.",
    "The node then sends the token to the head of that queue, or keeps it if the queue is empty.",
)


class ForgetsWaitingNodes(SuzukiKasami):
    """A node that leaves does not queue the requests that have arrived meanwhile.

    It keeps the token although another node waits for it, and that node starves.
    """

    broken_rule = 5

    def queue_outstanding(self, token: Privilege) -> None:
        pass


MISTAKES: Final = (ForgetsWaitingNodes,)
