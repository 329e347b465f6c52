"""A stand-in for a host's random generator, as long as its numbers have only been skipped. Seeding one is slow."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from gostore.sim.machines.net import Host

_BITS_PER_DRAW: Final = 64
"""``random()`` consumes two of the generator's 32-bit words."""

_DRAWS_AT_ONCE: Final = 1 << 16


class UnusedGenerator:
    """Counts the skipped draws of a host. Any other use replaces it with the real generator, at the right position."""

    __slots__ = ("_host", "skipped")

    def __init__(self, host: Host) -> None:
        self._host = host
        self.skipped = 0

    def __getattr__(self, name: str) -> Any:
        host = self._host
        current: object = host.rng  # declared as a Random, for which this object stands in
        if isinstance(current, UnusedGenerator):
            host.rng = host.new_rng()
            for done in range(0, self.skipped, _DRAWS_AT_ONCE):
                skip_draws(host.rng, min(_DRAWS_AT_ONCE, self.skipped - done))
        return getattr(host.rng, name)


def skip_draws(generator: Random | UnusedGenerator, count: int) -> None:
    """Advance a generator as ``count`` calls of ``random()`` would."""
    if isinstance(generator, UnusedGenerator):
        generator.skipped += count
    else:
        generator.getrandbits(_BITS_PER_DRAW * count)
