"""Requests about leases at the node that a client asks, which routes them to the leaders of their shards."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from gostore.cluster.member_state import NodeState
from gostore.cluster.view import View
from gostore.comm import Endpoint
from gostore.core.errors import BadRequest, GoStoreError, LeaseExpired, NotSupported, Unavailable, UnknownFunction
from gostore.core.keyvalue import PointRead, RequestId
from gostore.core.lease_records import ATTACHED, LEASES, Attachment, check_lease_id, check_ttl
from gostore.core.packing import pack
from gostore.core.ring_tokens import shard_of
from gostore.services.db.lease_keeper import read_attachments
from gostore.services.db.replication import gather_tasks
from gostore.services.db.router import Router
from gostore.services.db.shard import display_name, unwrap_outcome

PROBE_TIMEOUT_S: Final = 1.0
PROBE_AGAIN_S: Final = 10.0
"""The time after which a silent member that supported leases before its restart is asked again."""


class LeaseSupport:
    """Refuses new leases while a member runs a release without them.

    An online member must have confirmed its support once, and an outdated one counts until it restarts or leaves. Only
    an offline member that never answered is no obstacle, or one failed node would prevent a cluster's first lock. If it
    returns with an earlier release, it replicates the records like any objects. While it leads their shard, renewals
    are refused and expiry waits, so no lease ends early.
    """

    def __init__(self, endpoint: Endpoint, view: Callable[[], View]) -> None:
        self._endpoint = endpoint
        self._view = view
        self._outdated: dict[str, int] = {}
        """The incarnation in which a member was found to lack leases."""
        self._asked: dict[str, tuple[int, float]] = {}
        """For each member that has confirmed its support, the incarnation that was asked, and when to ask again."""

    async def require(self, deadline_s: float) -> None:
        """Raise ``NotSupported`` for members that need an upgrade, or ``Unavailable`` for those that may."""
        view = self._view()
        now_s = asyncio.get_running_loop().time()
        timeout_s = min(PROBE_TIMEOUT_S, deadline_s - now_s)  # A late refusal would become an indefinite timeout.
        probes = []
        for name in view.online:
            incarnation, until_s = self._asked.get(name, (0, 0.0))
            if incarnation != view.members[name].incarnation or until_s < now_s:
                probes.append(self._probe(name, view.members[name].incarnation, now_s, timeout_s))
        await gather_tasks(self._endpoint.env, "db-lease-support", probes)
        view = self._view()
        members = {name: one.incarnation for name, one in view.members.items() if one.state is not NodeState.LEFT}
        if outdated := [name for name in members if self._outdated.get(name) == members[name]]:
            raise NotSupported(f"leases need a newer release on {', '.join(outdated)}: finish the rolling upgrade")
        if silent := [name for name in view.online if name not in self._asked]:
            raise Unavailable(f"{', '.join(silent)} did not confirm support for leases: try again")

    async def _probe(self, name: str, incarnation: int, now_s: float, timeout_s: float) -> None:
        try:
            await self._endpoint.call(name, "db", "supports_leases", timeout_s=timeout_s)
        except UnknownFunction:
            self._outdated[name] = incarnation
            self._asked.pop(name, None)
        except GoStoreError:
            if name in self._asked:
                self._asked[name] = (incarnation, now_s + PROBE_AGAIN_S)
        else:
            self._asked[name] = (incarnation, float("inf"))


class LeaseRequests:
    """Grants, renews and revokes leases, and attaches the keys of a transaction to theirs."""

    def __init__(self, router: Router, shards: int) -> None:
        self._router = router
        self._shards = shards

    def _home(self, lease: str) -> int:
        check_lease_id(lease)
        return shard_of(lease, None, self._shards)

    async def grant(self, lease: str, ttl_s: float, request: RequestId, repeated: bool) -> None:
        """Create a lease. Raises ``Conflict`` if it exists. The request id keeps a late duplicate from reviving it."""
        check_ttl(ttl_s)
        reads = [PointRead(LEASES, lease, 0).to_wire()]
        writes = [["set", LEASES, lease, [], pack({"ttl_s": ttl_s, "ended": False})]]

        def args(again: bool) -> list[Any]:
            return [[request.client, request.sequence, again or repeated, request.settled_below], reads, writes]

        unwrap_outcome(await self._router.call_again(self._home(lease), "commit", args, self._router.deadline(None)))

    async def ask(self, action: str, lease: str, repeated: bool = False) -> Any:
        """Send a request to the lease's :class:`.LeaseKeeper`, and return its reply."""
        home = self._home(lease)

        def args(again: bool) -> list[Any]:
            nonlocal repeated
            repeated = repeated or again
            return [action, lease]

        try:
            return await self._router.call_again(home, "lease", args, self._router.deadline(None))
        except LeaseExpired:
            if action == "revoke" and repeated:
                return None  # An earlier attempt may have revoked it.
            raise
        except BadRequest:
            raise NotSupported(
                f"the leader of shard {home} runs a release without leases: finish the rolling upgrade"
            ) from None

    async def keys(self, lease: str) -> list[list[str]]:
        """Return [container, key] for every key of a lease, sorted."""
        numbers = (await self.ask("inspect", lease))["shards"]
        rows = await read_attachments(self._router, lease, numbers, self._router.deadline(None))
        attached = (Attachment.parse(name) for _, name, version in rows if version)
        return sorted([display_name(one.container), one.key] for one in attached)

    async def attach(self, parts: list[list[Any]], attachments: Sequence[tuple[int, Attachment]]) -> list[list[Any]]:
        """Return a transaction's [shard, reads, writes] with these (shard, attachment), conditional on their leases."""
        by_shard = {part[0]: part for part in parts}
        numbers: dict[str, dict[int, None]] = {}
        for number, attachment in attachments:
            by_shard[number][2].append(["set", ATTACHED, attachment.name, [], pack(None)])
            numbers.setdefault(attachment.lease, {})[number] = None
        for lease, used in numbers.items():
            home = self._home(lease)
            by_shard.setdefault(home, [home, [], []])[1].append(await self._register(lease, used))
        return list(by_shard.values())

    async def _register(self, lease: str, numbers: Iterable[int]) -> list[Any]:
        """Record that a lease may have keys in these shards, and return the read that validates that it lives.

        This is a separate commit, so that concurrent writes with one lease need only shared locks in its shard.
        """
        state = await self.ask("inspect", lease)
        read = PointRead(LEASES, lease, state["version"]).to_wire()
        missing = [number for number in numbers if number not in state["shards"]]
        if missing:
            writes = [["set", LEASES, f"{lease}/{number}", [], pack(None)] for number in missing]
            deadline_s = self._router.deadline(None)
            outcome = await self._router.call(self._home(lease), "commit", [None, [read], writes], deadline_s)
            if outcome[0] == "conflict":
                await self.ask("inspect", lease)  # Only the end of a lease changes its record, so this raises.
            unwrap_outcome(outcome)
        return read
