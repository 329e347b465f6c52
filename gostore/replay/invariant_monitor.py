"""Evaluates an invariant after each step of a replayed recording."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.check.specification import Specification
from gostore.explore.model.global_state import PEEK, Budget
from gostore.explore.model.transitions import Event, NodeTransitions
from gostore.explore.search_config import Setup
from gostore.protocol.class_loading import Runnable
from gostore.protocol.driver import Driver
from gostore.protocol.state_graph import with_graph
from gostore.protocol.values import unpack
from gostore.sim.property_checks import PropertyChecks

if TYPE_CHECKING:
    from gostore.replay.replay_cluster import RecordedCluster

COPIES_MAX: Final = 1_000
"""The number of copied node states after which they are discarded, which bounds the memory of a long replay."""


class RecordedInvariant:
    """The invariant and the predicates of a specification, applied to the states of a :class:`RecordedCluster`.

    As with ``cluster.always``, it is evaluated only while all members of the cluster have started. With ``peek``, a
    copy of each node answers that request, so that the replayed run stays the same. An invariant that looks up a node
    that is added later applies once that node has started.
    """

    def __init__(self, checks: PropertyChecks, programs: Mapping[str, Runnable]) -> None:
        self._checks = checks
        spec = checks.spec
        predicates: dict[str, Any] = spec.predicates
        probed = Specification(always=spec.always, peek=spec.peek, **predicates)
        self._config = Setup(tuple(programs), tuple(programs.values()), (), probed)
        self._copies: NodeTransitions | None = None
        self._peers: dict[str, tuple[str, ...]] = {}
        self._replies: dict[str, tuple[int, Any]] = {}
        """Maps a node to its reply to ``peek``, and the number of the step after which it gave that reply."""

    def violation(self, cluster: RecordedCluster) -> str:
        """Return the violation in the present state of ``cluster``, or "". Exceptions of the invariant propagate."""
        if cluster.membership.starting:
            return ""
        nodes: Mapping[str, Any] = cluster.running_instances()
        if self._config.peek is not None:
            drivers = cluster.drivers()
            nodes = {name: self._reply(name, drivers[name], cluster.latest_step[name]) for name in nodes}
        nodes = with_graph(nodes, cluster.nodes)  # the specification has the links with which the run began
        self._checks.observe(nodes)
        return self._checks.invariant(nodes, future=set(cluster.played.nodes) - cluster.begun.keys())

    def _reply(self, name: str, driver: Driver, step: int) -> Any:
        if self._peers.get(name) is not driver.core.given_peers:  # a copy keeps the peers with which it started
            self._peers[name], self._copies = driver.core.given_peers, None
        if name not in self._replies or self._replies[name][0] != step:
            self._replies[name] = step, self._config.settled(lambda: self._ask_copy(name, driver))
        return self._replies[name][1]

    def _ask_copy(self, name: str, driver: Driver) -> Any:
        """Send the invariant's probe request (``peek``) to a copy of a node, and return its immediate reply, or None.

        The node itself is not affected.
        """
        # An attempt that discovers untracked state raises, and its copies are then not kept.
        copies, self._copies = self._copies or self._config.rules("growing", Budget()).nodes, None
        state = copies.adopt(self._config.names.index(name), driver)
        replies = copies.after(state, Event("request", PEEK)).visible.replies
        self._copies = copies if len(copies.states) < COPIES_MAX else None
        return next(
            (unpack(data, self._config.classes) for request, ok, data in replies if request == PEEK and ok), None
        )
