"""Directed links between simulated hosts, with their latency, loss, duplication, reordering and partitions.

``links.get("n1", "n2")`` is the link that carries packets from n1 to n2. All pairs of hosts share one default link
until theirs is changed, so that a thousand nodes do not need a million objects.
"""

from __future__ import annotations

import dataclasses
import math
import random
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from statistics import NormalDist

from gostore.core.link_fault import NO_FAULT, LinkFault, probability_of_either

# The number of precomputed quantiles of the latency distribution. Sampling from this table costs a tenth of generating
# a log-normal variate. Its largest entry is the 1 - 1/2048 quantile, which bounds the latency without faults.
_QUANTILES = 1024


@lru_cache(maxsize=64)
def _quantiles(sigma: float) -> tuple[float, ...]:
    normal = NormalDist()
    return tuple(math.exp(sigma * normal.inv_cdf((i + 0.5) / _QUANTILES)) for i in range(_QUANTILES))


def latency_factor(rng: random.Random, sigma: float) -> float:
    """Sample the log-normal distribution with median 1 and shape ``sigma``."""
    return _quantiles(sigma)[int(rng.random() * _QUANTILES)]


@dataclass(slots=True)
class Link:
    """The latency and fault parameters of the network from one host to another, in one direction.

    The latency is ``latency_s`` times a log-normal factor with median 1 and shape ``sigma``, plus ``delay_s``, plus a
    uniform sample of up to ``jitter_s``. Times are in seconds. ``loss``, ``duplicate`` and ``reorder`` are
    probabilities from 0 to 1. A reordered datagram is delayed by up to ten more latencies. ``cut`` drops every packet.
    """

    latency_s: float = 0.000_5
    sigma: float = 0.35
    delay_s: float = 0.0
    jitter_s: float = 0.0
    loss: float = 0.0
    duplicate: float = 0.0
    reorder: float = 0.0
    cut: bool = False
    fault: LinkFault = NO_FAULT
    """The injected fault that :meth:`under` has applied to this link."""
    quantiles: tuple[float, ...] = field(init=False, repr=False, compare=False)
    """The precomputed quantiles of the log-normal latency factor."""
    plain: bool = field(init=False, repr=False, compare=False)
    """Whether the link has a random latency and never drops, duplicates or holds back a datagram (the fast path)."""

    def __post_init__(self) -> None:
        for name in ("latency_s", "sigma", "delay_s", "jitter_s"):
            if not 0 <= getattr(self, name) < math.inf:
                raise ValueError(f"{name} = {getattr(self, name)!r}: expected seconds, 0 or more")
        for name in ("loss", "duplicate", "reorder"):
            if not 0 <= getattr(self, name) <= 1:
                raise ValueError(f"{name} = {getattr(self, name)!r}: expected a probability from 0 to 1")
        self.quantiles = _quantiles(self.sigma)
        self.plain = self.sigma > 0 and not (self.loss or self.duplicate or self.reorder or self.cut)

    def under(self, fault: LinkFault) -> Link:
        """Return a copy of this network link with ``fault`` applied. Only this method maps faults to its fields."""
        return dataclasses.replace(
            self,
            delay_s=self.delay_s + fault.delay_s,
            jitter_s=self.jitter_s + fault.jitter_s,
            loss=probability_of_either(self.loss, fault.drop),
            duplicate=probability_of_either(self.duplicate, fault.duplicate),
            reorder=probability_of_either(self.reorder, fault.reorder),
            cut=self.cut or fault.drop >= 1.0,
            fault=fault,
        )

    def draw_s(self, rng: random.Random) -> float:
        """Sample the latency of one packet, in seconds."""
        latency_s = self.latency_s * self.quantiles[int(rng.random() * _QUANTILES)] + self.delay_s
        return latency_s + rng.random() * self.jitter_s if self.jitter_s else latency_s

    def draw_fault_s(self, rng: random.Random) -> float:
        """Sample the delay and jitter that faults add to a user-defined latency, in seconds."""
        return self.delay_s + (rng.random() * self.jitter_s if self.jitter_s else 0.0)


class Links:
    """All links of a simulated network: one default link, and overrides for single (source, target) pairs."""

    __slots__ = ("default", "special")

    def __init__(self, default: Link) -> None:
        self.default = default
        self.special: dict[tuple[str, str], Link] = {}
        """The links that differ from the default, by (source, target). Hot paths read this instead of :meth:`get`."""

    def get(self, source: str, target: str) -> Link:
        """Return the link that carries packets from the node ``source`` to the node ``target``."""
        if self.special:
            return self.special.get((source, target), self.default)
        return self.default

    def set(self, source: str, target: str, **changes: float | bool) -> None:
        """Change fields of the :class:`Link` from ``source`` to ``target``. Raises ``TypeError`` or ``ValueError``."""
        self.special[source, target] = dataclasses.replace(self.get(source, target), **changes)  # type: ignore[arg-type]

    def put(self, source: str, target: str, link: Link) -> None:
        """Use ``link`` for packets from ``source`` to ``target``. The caller must not modify ``link`` afterwards."""
        self.special.pop((source, target), None)  # keep the dict in order of the latest change
        self.special[source, target] = link

    def clear(self, source: str | None = None, target: str | None = None) -> None:
        """Reset the network links from ``source`` to ``target`` to the default parameters. None matches any node."""
        if source is not None and target is not None:
            self.special.pop((source, target), None)
            return
        for pair in list(self.special):
            if source in (None, pair[0]) and target in (None, pair[1]):
                del self.special[pair]

    def __iter__(self) -> Iterator[tuple[str, str, Link]]:
        """Yield (source, target, link) for each link that differs from the default, in the order of the changes."""
        for (source, target), link in self.special.items():
            yield source, target, link
