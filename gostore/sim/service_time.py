"""Service times for the callbacks of simulated protocol nodes: the argument ``service_time`` of ``gs.simulate``.

A node is a single server with a FIFO queue. It takes the next message, request or timer, is busy for the service time,
and then runs the callback, so the callback's effects appear at the end of the service.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from gostore.core.errors import ConfigError
from gostore.protocol.call_messages import CALL, is_call_message
from gostore.protocol.driver import Timer
from gostore.protocol.roles import role_of
from gostore.protocol.values import unpack
from gostore.sim.handles import PlainHandle
from gostore.sim.latency import Draw, sampler_of
from gostore.sim.protocol_process import NodeWire, Parts, ProtocolNodeRecord
from gostore.sim.sockets import SocketAddress
from gostore.sim.world import SimNode

if TYPE_CHECKING:
    from gostore.sim.protocol_cluster import SimProtocolCluster

ARGUMENTS: Final = ("rng", "node", "callback", "message")

EXPECTED: Final = (
    "expected seconds, a list of measured seconds, a distribution of scipy.stats, a function of rng, node, callback or "
    "message, or a dictionary of these by node or role"
)


class ServiceTimes:
    """The parsed argument ``service_time``. Raises :class:`ConfigError` for an invalid form or an unknown name."""

    def __init__(self, given: Any, nodes: Sequence[str], roles: Sequence[str]) -> None:
        by_name = given if isinstance(given, Mapping) else {None: given}
        if isinstance(given, Mapping) and (unknown := [name for name in given if name not in (*nodes, *roles)]):
            known = ", ".join(dict.fromkeys([*roles, *nodes[:20]]))
            raise ConfigError(f"service_time: {unknown[0]!r} is no node or role; existing ones: {known}")
        self._roles = roles
        self._samplers = {name: sampler_of(one, "service_time", ARGUMENTS, EXPECTED) for name, one in by_name.items()}

    def of(self, node: str) -> Draw | None:
        """Return the function that samples a node's service times, or None if the node has none."""
        return self._samplers.get(node) or self._samplers.get(role_of(node, self._roles)) or self._samplers.get(None)


class ServingWire(NodeWire):
    """The connection of a node whose messages, requests and timers take a service time before their callback runs."""

    def __init__(self, cluster: SimProtocolCluster, place: ProtocolNodeRecord, node: SimNode, sample: Draw) -> None:
        super().__init__(cluster, place, node)
        self._sample = sample
        self._rng = self._scheduler.rng(f"service:{node.name}:{node.incarnation}")

    def _serve(self, callback: str, message: Any, *call: Any) -> None:
        seconds = self._sample(self._rng, self._place.name, callback, lambda: message)
        self._loop.run_after_work(seconds, PlainHandle(call, self._context))

    def take_request(self, number: int, operation: int, kind: str, args: tuple[Any, ...], data: bytes) -> None:
        self._serve("on_request", kind, super().take_request, number, operation, kind, args, data)

    def _take(self, parts: Parts, source: SocketAddress, size: int) -> None:
        callback, message = "on_message", unpack(parts[4], self._cluster.classes)
        if is_call_message(message):
            callback, message = "on_call" if message[0] == CALL else "reply", message[-1]
        self._serve(callback, message, super()._take, parts, source, size)

    def call_later(self, seconds: float, function: Callable[[Hashable], None], name: Hashable) -> Timer:
        return super().call_later(seconds, partial(self._serve, "on_timer", name, function), name)
