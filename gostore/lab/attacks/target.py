"""The part of an attack that depends on the lab: its fault model, its requests and its properties."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from random import Random
from typing import Any, ClassVar

from gostore.faults.generators import FaultModel


class Target(ABC):
    """The clients and the properties of a lab in one episode of :func:`~gostore.lab.adversary.attack`.

    A lab's subclass overrides the methods, and those class attributes that differ for its protocol:

    * ``faults``: whether messages are lost or duplicated, how many nodes may be down, and whether they restart.
      Messages may be held back on any links, unless the model has losses but no delays. A ``max_partitioned`` above 0
      limits the smaller side of the partitions that this imitates.
    * ``has_quorums``: whether a majority decides. The adversary then lets nodes compete for overlapping majorities.
    * ``pauses``: whether nodes may be paused, so that several timers expire at the same instant.
    * ``timeout_s``: the time within which a typical solution reacts to silence, for example with an election.
    * ``latency_s``: the latency after the faults. It bounds the cost of two nodes that answer each other for ever.
    * ``phases``: the most phases in a new plan. A protocol that decides only once, or has long timeouts, needs fewer.
    * ``backlog``: the most requests that the connected nodes handle while an isolated node gets even more; 0 omits
      such phases.
    * ``requests_max``: the most requests in an episode, which are spread over its phases, or 0 for no limit.
    * ``awaits_requests``: whether all requests must end before :meth:`finish` begins. Each then needs a timeout.
    * ``load_interval_s``: unless it is 0, some episodes call :meth:`keep_up` while requests arrive at this interval.
    * ``has_outages``: whether some episodes call :meth:`fail_over` while as many nodes stay down as may: a minority of
      each group, or without quorums all but one of ``crashing``, within ``max_down``.
    * ``has_repeated_values``: whether some episodes set ``self.repeats_values``, for requests with equal values.
      Others then give several requests the same random draws.
    * ``long_run``: the number of requests in one long episode, in which copies of the first messages keep arriving.
      ``requests_max`` does not apply to it.

    Its ``__init__`` may change these lists of nodes:

    * ``nodes``: those whose links have faults. Any other node is a reliable service.
    * ``crashing``: those that may crash, if the fault model has crashes.
    * ``entry_nodes``: those that get requests.
    * ``quorum_groups``: the groups within which a majority decides.
    * ``diskless``: those that lose their saved value when they crash.
    * ``fixed_leaders``: those on which a partial solution may depend. Outages spare them until another node replies.

    Draw all random choices from ``self.rng``, so that a failure can be replayed and minimized.
    """

    faults: ClassVar[FaultModel] = FaultModel()
    pauses: ClassVar[bool] = False
    latency_s: ClassVar[float] = 0.02
    timeout_s: ClassVar[float] = 1.5
    has_quorums: ClassVar[bool] = True
    phases: ClassVar[int] = 7
    backlog: ClassVar[int] = 0
    requests_max: ClassVar[int] = 0
    awaits_requests: ClassVar[bool] = False
    load_interval_s: ClassVar[float] = 0.0
    has_outages: ClassVar[bool] = False
    has_repeated_values: ClassVar[bool] = False
    long_run: ClassVar[int] = 0
    repeats_values = False

    def __init__(self, cluster: Any, rng: Random) -> None:
        self.cluster = cluster
        self.rng = rng
        self.nodes: Sequence[str] = list(cluster.nodes)
        self.crashing: Sequence[str] = list(cluster.nodes)
        self.entry_nodes: Sequence[str] = list(cluster.nodes)
        self.quorum_groups: Sequence[Sequence[str]] = [list(cluster.nodes)]
        self.diskless: Sequence[str] = ()
        self.fixed_leaders: Sequence[str] = ()

    @abstractmethod
    async def request(self, node: str) -> bool:
        """Send one request to ``node``, and return whether it has succeeded. It is cancelled when the episode ends.

        Args:
            node: The node that receives the request.
        """

    async def fail_over(self, nodes: Sequence[str]) -> None:  # noqa: B027 (overriding it is optional)
        """Check that ``nodes`` make progress while the node that replied last is down. By default, check nothing.

        Some episodes call it before :meth:`finish`, if several nodes of that node's group have replied to requests,
        or if the target ``has_outages``.

        Args:
            nodes: The nodes that must make progress.
        """

    async def add_load(self, node: str) -> bool:
        """Send one of the requests that keep arriving during :meth:`keep_up`. By default, call :meth:`request`.

        Args:
            node: The node that receives the request.

        Returns:
            Whether the request has succeeded.
        """
        return await self.request(node)

    async def keep_up(self) -> None:
        """Check that earlier work completes although new requests keep arriving. By default, call :meth:`finish`.

        It begins when the faults end. Return as early as possible, because the load lasts until then.
        """
        await self.finish()

    @abstractmethod
    async def finish(self) -> None:
        """Check progress. The network is prompt, and all nodes run, unless crashes are final.

        Raises :class:`~gostore.lab.Wrong`.
        """

    @abstractmethod
    def judge(self) -> None:
        """Check the safety properties of the run so far. Raises :class:`~gostore.lab.Wrong`."""
