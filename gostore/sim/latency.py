"""User-defined latency models for messages between nodes: the argument ``latency`` of ``gs.simulate``.

Every accepted form of the argument is converted to one sampling function, a :data:`Draw`. Without ``latency``, a
message takes the latency of its :class:`~gostore.sim.links.Link`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from gostore.core.durations import Draw, sampler_of
from gostore.core.env_interfaces import Rng
from gostore.core.errors import ConfigError

ARGUMENTS: Final = ("rng", "sender", "receiver", "message")

EXPECTED: Final = (
    "expected seconds, a list of measured seconds, a distribution of scipy.stats, a function of "
    "rng, sender, receiver or message, or a table of regions such as {'eu': {'eu': 0.001, 'us': 0.045}}"
)


def latency_of(given: Any, regions: Mapping[str, str]) -> Draw:
    """Convert the ``latency`` argument of ``gs.simulate`` to a function that samples the delay of a message.

    ``regions`` maps each node to its region, if ``given`` is a table. Raises :class:`ConfigError` if ``given`` has none
    of the forms that :data:`EXPECTED` lists.
    """
    if isinstance(given, Mapping):
        return RegionLatencies(given, regions)
    return _sampler(given, "latency")


def _sampler(given: Any, where: str) -> Draw:
    return sampler_of(given, where, ARGUMENTS, EXPECTED)


class RegionLatencies:
    """The :data:`Draw` for a table of latencies between regions. ``regions`` maps each node to its region."""

    def __init__(self, table: Mapping[Any, Any], regions: Mapping[str, str]) -> None:
        self.between = _samplers_of_table(table)
        self._regions = regions

    def __call__(self, rng: Rng, sender: str, receiver: str, message: Callable[[], Any]) -> float:
        return self.between[self._regions[sender], self._regions[receiver]](rng, sender, receiver, message)


def _samplers_of_table(table: Mapping[Any, Any]) -> dict[tuple[str, str], Draw]:
    """Return a sampling function for each ordered pair of regions.

    ``table[a][b]`` is the latency from region a to region b. It also applies from b to a, unless ``table[b][a]`` is
    given.
    """
    if not table:
        raise ConfigError(f"latency = {{}}: {EXPECTED}")
    names = [str(name) for name in table]
    for name, row in table.items():
        if not isinstance(row, Mapping):
            raise ConfigError(f"latency[{name!r}] = {row!r:.80}: expected a mapping of regions to seconds")
        if unknown := [other for other in row if other not in table]:
            raise ConfigError(
                f"latency[{name!r}] has {unknown[0]!r}, which is not one of the regions {', '.join(names)}"
            )
    draws: dict[tuple[str, str], Draw] = {}
    for source in table:
        for target in table:
            value = table[source].get(target, table[target].get(source))
            if value is None:
                raise ConfigError(
                    f"latency has no time from {source!r} to {target!r}; add latency[{source!r}][{target!r}]"
                )
            draws[str(source), str(target)] = _sampler(value, f"latency[{source!r}][{target!r}]")
    return draws
