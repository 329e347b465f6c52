"""What the parts of a node's membership share: its view, its failure detector and its replica of the masters' group.

:class:`~gostore.services.cls.service.ClsService` creates this object and installs new views in it. The driver of the
detector, the leader's loop and the admission receive it instead of the whole service, together with the functions that
they call.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any, Final

from gostore.cluster import NodeState, RingCache, RingSpec, View, replica_of
from gostore.comm import Endpoint
from gostore.config import NodeConfig
from gostore.consensus.groups import Groups
from gostore.core.slots import PolicySource
from gostore.env import Env
from gostore.services.cls import masters, swim
from gostore.services.cls.history import mark_of_disk
from gostore.services.cls.machine import Committed, Machine
from gostore.services.cls.masters import Join, NodeEvent
from gostore.services.cls.swim import Swim

MASTERS_GROUP: Final = 1 << 16
"""Number of the masters' group in the node's log: below those of the shards."""


class State:
    """Shared by the parts of one node's membership. ``committed`` is called with every view that the masters commit.

    ``view``: the latest view that this node has installed. ``is_member``: this node is in it, alive, in its present
    incarnation. ``running``: between start and stop. ``rest_port``, ``weight``: announced when the node joins.
    ``policy``: the placement with which this node would found a cluster, None for the default.
    """

    def __init__(
        self,
        env: Env,
        endpoint: Endpoint,
        groups: Groups,
        config: NodeConfig,
        policy: PolicySource | None,
        cache: RingCache,
        committed: Committed,
    ) -> None:
        self.env = env
        self.name = env.name
        self.now_s = asyncio.get_running_loop().time
        self.endpoint = endpoint
        self.groups = groups
        self.config = config
        self.policy = policy
        self.cache = cache
        tokens = config.ring.tokens_per_node
        rings = {"global": RingSpec(config.ring.replicas, tokens), "masters": RingSpec(config.cls.masters_max, tokens)}
        self.view = View(config.cluster, 0, {}, rings, cache=cache)
        self.is_member = False
        self.running = False
        self.rest_port = 0
        self.weight = 1.0
        self.tunables = swim.Paced(swim.PROFILES[config.cls.profile], endpoint.pace)
        self.swim = Swim(self.name, endpoint.incarnation, self.tunables, env.rng, 0.0)
        self.disk = mark_of_disk(env)
        groups.replicas.identify(replica_of(self.name, self.disk))
        self._committed = committed
        self.machine = Machine(self.view, self._commit)
        self.group = groups.open(MASTERS_GROUP, "masters", self.machine)
        self._busy: dict[str, asyncio.Task[None]] = {}

    def _commit(self, event: NodeEvent | None, view: View) -> None:
        """What is restored from a snapshot while the group is opened is no news: the node does not run yet."""
        if self.running:
            self._committed(event, view)

    # this node

    @property
    def incarnation(self) -> int:
        """This node's own: at least that of its endpoint, higher after refutations."""
        return self.swim.incarnation

    @property
    def is_gone(self) -> bool:
        """Whether this node has left for good, in this life."""
        me = self.view.members.get(self.name)
        return me is not None and me.state is NodeState.LEFT and me.incarnation >= self.endpoint.incarnation

    @property
    def is_alone(self) -> bool:
        """Whether this node has always been alone in its cluster."""
        return len(self.view.members) == 1 and self.name in self.view.members

    def join_request(self) -> Join:
        """That of this node."""
        return Join(
            name=self.name,
            address=self.endpoint.address,
            rest_port=self.rest_port,
            incarnation=self.incarnation,
            weight=self.weight,
            disk=self.disk,
        )

    # the masters' group

    @property
    def leads(self) -> bool:
        """Whether this node may decide: it leads the masters' group, and knows all that was committed before."""
        return self.running and self.group.serves

    @property
    def votes(self) -> bool:
        return self.group.configuration.is_voter(self.name)

    @property
    def committed(self) -> View:
        """At the leader: the latest view there is."""
        return self.machine.view

    def acting_master(self) -> str | None:
        """Who leads, or knows who does, as seen from here; ``None`` while the masters look for a leader."""
        if self.group.leader is not None and self.group.is_member:  # who was removed is not told of later ones
            return self.group.leader
        if self.votes and self.name in self.view.masters:
            return None
        suspected = self.swim.in_status(swim.SUSPECT, swim.DEAD)
        hints = (self.view.master, *self.view.masters)
        return next((name for name in hints if name not in (None, self.name) and name not in suspected), None)

    def look_for_leaders(self, suspected: str) -> None:
        """The groups that it leads should not wait for it; and if we are cut off ourselves, we lead no more."""
        self.groups.wake(suspected)
        if self.leads:
            self.group.leave_quiet()

    def next_group(self) -> tuple[tuple[str, ...], tuple[str, ...]] | None:
        """At the leader: the next step of the masters' group towards the seats; ``None``: it is there."""
        configuration = self.group.configuration
        return masters.next_group(self.committed, configuration.voters, configuration.learners, self.suspected())

    # the others

    def found_dead(self) -> dict[str, int]:
        """name -> incarnation of members that this node found dead and the master has not declared so."""
        return self.swim.in_status(swim.DEAD)

    def suspected(self) -> list[str]:
        """Members that are suspected here, or found dead and not yet declared so by the master."""
        return sorted(self.swim.in_status(swim.SUSPECT, swim.DEAD)) if self.is_member else []

    # background work

    def background(self, what: str, work: Coroutine[Any, Any, None]) -> asyncio.Task[None] | None:
        """Start a task unless one of this name is running. Returns ``None`` if one is, or if the node is stopping.

        A finished task counts as finished at once, before its done-callbacks run. Otherwise, a request in between would
        be dropped, and nothing would repeat it.
        """
        known = self._busy.get(what)
        if not self.running or not (known is None or known.done()):
            work.close()
            return None
        task = self._busy[what] = self.env.tasks.start(work, name=f"cls-{what}")
        return task

    async def end_background(self) -> None:
        for task in [task for task in self._busy.values() if not task.done()]:
            task.cancel()
            await asyncio.wait([task])
