"""The CPU time that a callback of a simulated protocol node spends: ``me.work``, and the argument ``send_time``.

A callback runs at one instant of virtual time, and its work is charged afterwards. The node runs nothing else until the
work is done, and the callback's replies wait for that. Its messages wait in the network interface, behind the work that
was charged before the interface got them.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import Context

from gostore.sim.machines.handles import PlainHandle
from gostore.sim.machines.loop import SimLoop
from gostore.sim.machines.net import Host


class CpuWork:
    """The work of one callback, and the ``replies`` that wait for it. ``on_end`` is called when it is done."""

    def __init__(self, loop: SimLoop, host: Host, context: Context, on_end: Callable[[], None]) -> None:
        self.replies: list[Callable[[], None]] = []
        self._loop = loop
        self._host = host
        self._context = context
        self._on_end = on_end
        self._end_s = loop.scheduler.now
        # The total is known only after the callback. This handle is the next to run, before any queued one.
        loop.run_after_work(0.0, PlainHandle((self._occupy_cpu,), context))

    def add(self, seconds: float) -> None:
        """Extend the work by ``seconds``."""
        self._end_s += seconds
        self._host.nic_free_at = max(self._host.nic_free_at, self._end_s)

    def _occupy_cpu(self) -> None:
        left_s = self._end_s - self._loop.scheduler.now
        self._loop.run_after_work(left_s, PlainHandle((self._end,), self._context))

    def _end(self) -> None:
        self._on_end()
        for reply in self.replies:
            reply()
