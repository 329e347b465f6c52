"""Warns of a graph's attributes that look like settings of the simulated network, but have no effect on it."""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from gostore.protocol.graph_attributes import EDGE_ATTRIBUTES, Attributes
from gostore.sim.machines.net import DEFAULT_BANDWIDTH, Network


class _Setting(NamedTuple):
    """A setting of the network: its attribute, the words of the keys that resemble it, and how to set it."""

    key: str
    words: frozenset[str]
    remedy: str


_LATENCY: Final = _Setting(
    "latency_s",
    frozenset({"latency", "latencies", "delay", "delays", "rtt", "ping", "jitter"}),
    "give the edges the attribute 'latency_s', in seconds, or pass latency=",
)
_LOSS: Final = _Setting(
    "loss", frozenset({"loss", "plr", "drop"}), "give the edges the attribute 'loss', a probability from 0 to 1"
)
_BANDWIDTH: Final = _Setting(
    "bandwidth",
    frozenset({"bandwidth", "bw", "bitrate", "bps", "kbps", "mbps", "gbps"}),
    "use the attribute 'bandwidth', in bytes per second, or pass bandwidth=",
)
_REGION: Final = _Setting("region", frozenset({"region"}), "pass the times between the regions as latency=")


def warn_of_idle_attributes(
    nodes: Iterable[Attributes], edges: Iterable[Attributes], net: Network, sources: Sequence[str]
) -> None:
    """Warn of each attribute of ``nodes`` and ``edges`` that resembles a setting which the user has not made.

    ``sources`` are the texts of the protocol's classes. An attribute that they mention is the protocol's own input.
    """
    of_edges = _keys_of(edges)
    of_nodes = _keys_of(nodes)
    effective: set[str] = {key for key in EDGE_ATTRIBUTES if key in of_edges}
    if net.latency is not None:
        effective |= {_LATENCY.key, _REGION.key}
    if net.config.link.loss:
        effective.add(_LOSS.key)
    if net.placement.bandwidths or net.config.bandwidth_bytes_per_s != DEFAULT_BANDWIDTH:
        effective.add(_BANDWIDTH.key)
    # On a node, "loss" is more often a result, as in learning, than a mistaken setting.
    checks = (("edge", of_edges, (_LATENCY, _LOSS, _BANDWIDTH)), ("node", of_nodes, (_LATENCY, _BANDWIDTH, _REGION)))
    for kind, keys, settings in checks:
        for key in keys:
            resembled = next((one for one in settings if one.words & _words_of(key)), None)
            if resembled is not None and resembled.key not in effective and not _is_mentioned(key, sources):
                message = f"the {kind} attribute {key!r} has no effect on the simulated network; {resembled.remedy}"
                warnings.warn(message, RuntimeWarning, stacklevel=2)


def _keys_of(attributes: Iterable[Attributes]) -> list[str]:
    return list({key: None for data in attributes for key in data if isinstance(key, str)})


def _words_of(key: str) -> set[str]:
    """Split a key such as ``linkDelay_ms`` into its words."""
    return {word.lower() for word in re.findall(r"[A-Z]+(?![a-z])|[A-Za-z][a-z]*", key)}


def _is_mentioned(key: str, sources: Sequence[str]) -> bool:
    return any(f'"{key}"' in source or f"'{key}'" in source for source in sources)
