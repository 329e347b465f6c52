"""A placement for pictures: a hash ring on which the nodes ``n1``, ``n2``, ... stand far apart."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

from gostore.cluster.ring import TOKENS, HashRing, _preference_lists
from gostore.core.ring_tokens import token_of

GOLDEN_STEP: Final = 0x9E3779B97F4A7C15
"""The ring's length divided by the golden ratio. Each multiple falls into a largest gap between the earlier ones."""


class SpreadRing(HashRing):
    """A :class:`gostore.HashRing` that derives a node's first token from the number in its name (Fibonacci hashing).

    A few hashed tokens may crowd together, whereas these gaps differ by a factor of 2.62 at most. No node moves when
    another joins or leaves. Further tokens, and those of nodes with other names than ``n1``, ``n2``, ..., are hashed.

    Args:
        nodes: The weight of each node, by name.
        replicas: The number of owners of each key.
        tokens_per_node: The number of tokens of a node with weight 1.
    """

    def __init__(self, nodes: Mapping[str, float], replicas: int, tokens_per_node: int) -> None:
        super().__init__(nodes, replicas, tokens_per_node)
        holders = dict(self.tokens)
        for name in self.nodes:
            if re.fullmatch(r"n[1-9][0-9]{0,8}", name):
                holders.pop(token_of(f"{name}#0".encode()), None)
                holders[int(name[1:]) * GOLDEN_STEP % TOKENS] = name
        self._tokens = sorted(holders)
        self._owners = _preference_lists([holders[token] for token in self._tokens], min(replicas, len(nodes)))


class ZonedSpreadRing(SpreadRing):
    """A :class:`SpreadRing` that also spreads each key's owners over ``zones``. A cluster with zones uses it instead.

    It is a separate class because nodes receive a placement as source text, which must not change without zones.
    """

    def __init__(
        self, nodes: Mapping[str, float], replicas: int, tokens_per_node: int, *, zones: Mapping[str, str] | None = None
    ) -> None:
        super().__init__(nodes, replicas, tokens_per_node)
        holders = [holder for _, holder in self.tokens]
        self._owners = _preference_lists(holders, min(replicas, len(nodes)), zones)
