"""The part of an attack that depends on the lab: its fault model, its requests and its properties."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from random import Random
from typing import Any, ClassVar

from gostore.faults.generators import FaultModel


class Target(ABC):
    """The clients and the properties of a lab in one episode of :func:`~gostore.lab.adversary.attack`.

    A lab's subclass overrides the methods, and those attributes that differ for its protocol.
    """

    faults: ClassVar[FaultModel] = FaultModel()
    """The fault model. It decides whether messages are lost or duplicated, and whether nodes crash and restart.

    If it has losses but no delays, no message is held back.
    """
    pauses: ClassVar[bool] = False
    """Whether nodes may be paused, so that several timers expire at the same instant."""
    latency_s: ClassVar[float] = 0.02
    """The latency after the faults. It bounds the cost of two nodes that answer each other for ever."""
    timeout_s: ClassVar[float] = 1.5
    """The time within which a typical solution reacts to silence, for example with an election."""
    has_quorums: ClassVar[bool] = True
    """Whether a majority of the nodes decides. The adversary then lets nodes compete for overlapping majorities."""
    phases: ClassVar[int] = 7
    """The most phases in a new plan. A protocol that decides only once, or has long timeouts, needs fewer."""
    backlog: ClassVar[int] = 0
    """The most requests that the connected nodes handle while an isolated node gets even more; 0 omits such phases."""
    requests_max: ClassVar[int] = 0
    """The most requests in an episode, which are spread over its phases, or 0 for no limit."""
    awaits_requests: ClassVar[bool] = False
    """Whether all requests must end before :meth:`finish` begins. Each of them then needs a timeout."""

    def __init__(self, cluster: Any, rng: Random) -> None:
        self.cluster, self.rng = cluster, rng
        self.nodes: Sequence[str] = list(cluster.nodes)
        """The nodes whose links have faults. Any other node is a reliable service."""
        self.crashing: Sequence[str] = list(cluster.nodes)
        """The nodes that may crash, if the fault model has crashes."""
        self.entry_nodes: Sequence[str] = list(cluster.nodes)
        """The nodes that get requests."""
        self.quorum_groups: Sequence[Sequence[str]] = [list(cluster.nodes)]
        """The groups of nodes within which a majority decides."""
        self.diskless: Sequence[str] = ()
        """The nodes that lose their saved value when they crash."""

    @abstractmethod
    async def request(self, node: str) -> bool:
        """Send one request to ``node``, and return whether it has succeeded. It is cancelled when the episode ends."""

    async def fail_over(self, nodes: Sequence[str]) -> None:  # noqa: B027 (overriding it is optional)
        """Check that ``nodes`` make progress while the node that replied last is down. By default, check nothing.

        Some episodes call it before :meth:`finish`, if several nodes of that node's group have replied to requests.
        """

    @abstractmethod
    async def finish(self) -> None:
        """Check progress. All nodes run, and the network is prompt. Raises :class:`~gostore.lab.Wrong`."""

    @abstractmethod
    def judge(self) -> None:
        """Check the safety properties of the run so far. Raises :class:`~gostore.lab.Wrong`."""
