"""The arguments ``latency`` and ``regions`` of ``gs.launch``, which make one machine behave like a wide-area network.

The launcher places the nodes as the simulator does, and gives each one samples of the latency from its peers. The
receiver holds each message back (:mod:`gostore.launch.delay_line`), and the launcher its clients' requests and replies.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from random import Random
from typing import Any, Final

from gostore.core.durations import Draw
from gostore.core.errors import ConfigError
from gostore.testbed.network.latency import RegionLatencies, latency_of, table_in
from gostore.testbed.network.placement import NodePlacement

SAMPLES: Final = 1_000
"""The number of values that stand for a random latency on a node."""


class EmulatedNetwork:
    """The regions of a cluster's processes, and the latencies between them. Raises :class:`ConfigError`."""

    def __init__(self, latency: Any, regions: Any, nodes: Sequence[str], roles: Sequence[str]) -> None:
        table = table_in(latency)
        entries = [latency] if table is None else [entry for row in table.values() for entry in row.values()]
        if any(callable(entry) and not hasattr(entry, "ppf") for entry in entries):
            raise ConfigError(
                "latency: real processes cannot call your function for each message; give seconds, a list of measured "
                "seconds or a distribution, or use gs.simulate"
            )
        self.placement = NodePlacement(list(table or ()), nodes, roles, regions=regions)
        self.latency = None if latency is None else latency_of(table or latency, self.placement)
        self._rng = Random()
        self._samples: dict[Draw, list[float]] = {}

    def place(self, node: str, region: Any, peers: Iterable[str]) -> None:
        """Place a joining node. Raises :class:`ConfigError` unless the table connects it to all of its ``peers``."""
        self.placement.override(node, region, None)
        self.placement.move({node: self.placement.find_site(node, None, None)})
        self.samples_to(node, peers)

    def samples_to(self, receiver: str, senders: Iterable[str]) -> dict[str, list[float]]:
        """Return samples of the latency from each sender. Raises :class:`ConfigError` if the table lacks one."""
        if self.latency is None:
            return {}
        if not isinstance(self.latency, RegionLatencies):
            return dict.fromkeys(senders, self._samples_of(self.latency))
        regions = self.placement.regions
        return {name: self._samples_of(self.latency.between(regions[name], regions[receiver])) for name in senders}

    def draw_s(self, source: str, target: str) -> float:
        """Return the latency of one message between two regions of the table."""
        assert isinstance(self.latency, RegionLatencies)
        return self._rng.choice(self._samples_of(self.latency.between(source, target)))

    def _samples_of(self, draw: Draw) -> list[float]:
        if draw not in self._samples:
            samples = [draw(self._rng, "", "", lambda: None) for _ in range(SAMPLES)]
            self._samples[draw] = samples if len(set(samples)) > 1 else samples[:1]
        return self._samples[draw]
