"""Requests about leases at the node that a client asks, which routes them to the leaders of their shards."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import nullcontext
from typing import Any

from gostore.common.errors import LeaseExpired
from gostore.common.packing import pack
from gostore.store.api.keyvalue import PointRead, RequestId, display_name
from gostore.store.api.lease_records import ATTACHED, LEASES, Attachment, LeaseState, check_lease_id, check_ttl
from gostore.store.api.ring_tokens import shard_of
from gostore.store.db.commands import Part
from gostore.store.db.lease_keeper import read_attachments
from gostore.store.db.outcomes import Conflicted, outcome_from_wire, unwrap_outcome, unwrap_reply
from gostore.store.db.router import Router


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

        unwrap_reply(await self._router.call_again(self._home(lease), "commit", args, self._router.deadline(None)))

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

    async def keys(self, lease: str) -> list[list[str]]:
        """Return [container, key] for every key of a lease, sorted."""
        state: LeaseState = await self.ask("inspect", lease)
        deadline_s = self._router.deadline(None)
        pages = read_attachments(self._router, lease, state["shards"], lambda _: nullcontext(deadline_s))
        attached = [Attachment.parse(one.name) async for found in pages for one in found if one.version]
        return sorted([display_name(one.container), one.key] for one in attached)

    async def attach(self, parts: list[Part], attachments: Sequence[tuple[int, Attachment]]) -> list[Part]:
        """Return a transaction's parts with these (shard, attachment), conditional on their leases."""
        by_shard = {part.shard: part for part in parts}
        numbers: dict[str, dict[int, None]] = {}
        for number, attachment in attachments:
            by_shard[number].writes.append(["set", ATTACHED, attachment.name, [], pack(None)])
            numbers.setdefault(attachment.lease, {})[number] = None
        for lease, used in numbers.items():
            home = self._home(lease)
            by_shard.setdefault(home, Part(home, [], [])).reads.append(await self._register(lease, used))
        return list(by_shard.values())

    async def _register(self, lease: str, numbers: Iterable[int]) -> list[Any]:
        """Record that a lease may have keys in these shards, and return the read that validates that it lives.

        This is a separate commit, so that concurrent writes with one lease need only shared locks in its shard.
        """
        state: LeaseState = await self.ask("inspect", lease)
        read = PointRead(LEASES, lease, state["version"]).to_wire()
        missing = [number for number in numbers if number not in state["shards"]]
        if missing:
            writes = [["set", LEASES, f"{lease}/{number}", [], pack(None)] for number in missing]
            deadline_s = self._router.deadline(None)
            reply = await self._router.call(self._home(lease), "commit", [None, [read], writes], deadline_s)
            if isinstance(outcome := outcome_from_wire(reply), Conflicted):
                await self.ask("inspect", lease)  # Only the end of a lease changes its record, so this raises.
            unwrap_outcome(outcome)
        return read
