"""The way of a client's commits and reads: through flow control, and then in batches (:mod:`gostore.client.batching`).

Each transaction keeps its own request id, deadline and outcome. A batch is not atomic, and its transactions may be
applied in any order. A transaction is first sent with all others for the same leader. If that fails with a retryable
error, it is sent with those for the same shard, and finally by itself, until its deadline.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from gostore.client.batching import ALONE, BATCH_SIZE_BYTES_MAX, Batcher, Destination, uncertain
from gostore.comm import wire
from gostore.comm.admission import BATCHED, HEAVY, SINGLE, UNIT_BYTES
from gostore.core.errors import BadRequest, GoStoreError, NotSupported, UnknownFunction, error_from_wire
from gostore.core.flow_control import UNANSWERED, Turn
from gostore.core.keyvalue import Path, RangeRead, Read, RequestId, VersionedValue, Write

if TYPE_CHECKING:
    from gostore.client.connection import Connection

AGAIN: Final = UNANSWERED
"""The errors after which a commit may be retried at another node."""

ASK_AGAIN_S: Final = 60.0
"""For how long a node gets no batch of reads if its release or its replication policy knows none."""


class CommitBatcher:
    """Sends the commits and the reads of one connection. Those with a timeout of their own are sent at once."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._batcher = Batcher(connection)
        self._unbatched_until_s: dict[str, float] = {}  # by node

    async def commit(
        self,
        reads: Sequence[Read],
        writes: Sequence[Write],
        request_id: RequestId | None,
        via: str | None,
        timeout_s: float | None,
        *,
        repeated: bool = False,
    ) -> Any:
        """Commit a transaction and return the cluster's reply, ``[[shard, version], ...]``.

        ``repeated`` says that the transaction was sent before and may have taken effect. Raises the same errors as
        :meth:`Connection.call`.
        """
        connection = self._connection
        body = ([read.to_wire() for read in reads], [write.to_wire() for write in writes])
        try:
            head = wire.pack((*body, None))[:-1]  # [reads, writes, request id], without the one byte of None
        except (TypeError, ValueError, OverflowError) as error:
            raise BadRequest(f"a value cannot be sent: {error}") from None
        places = [(one.container, one.start if isinstance(one, RangeRead) else one.key) for one in (*writes, *reads)]
        if repeated or timeout_s is not None or not places:
            first = connection.leader(*places[0]) if places and via is None else None
            with _Numbered(connection, request_id) as request:
                wait_s = connection.timeout_s if timeout_s is None else timeout_s
                return await self._commit_single(
                    (*body, request), via, first, wait_s, uncertain() if repeated else None
                )
        container, key = places[0]
        shard = await self._find_shard(container, key)
        shards = {shard, *(connection.routes.shard(*place) for place in places[1:])} if len(places) > 1 else None
        is_wide = shards is not None and len(shards) > 1
        cost = (HEAVY if is_wide else BATCHED) + len(head) // UNIT_BYTES
        lane = (via, container, frozenset(shards) if shards and is_wide else shard)
        async with Turn(connection.window, lane, "wide" if is_wide else "commit", cost, connection.timeout_s) as turn:
            # The id is drawn after the wait, because shards keep all outcomes from the oldest pending id on.
            with _Numbered(connection, request_id) as request:
                first = connection.leader(container, key) if via is None else None
                failure: GoStoreError | None = None
                # A batch is answered as a whole, so whatever is likely to be slow travels alone.
                if not is_wide and len(head) <= BATCH_SIZE_BYTES_MAX and (first is None or self._has_company()):
                    packed = head + wire.pack(request)
                    is_apart = first is None and (turn.lane.is_stalled or self._has_failed_node())
                    destination = Destination("commits", via, first, lane if is_apart else None)
                    reply, failure = await self._commit_in_batches(packed, destination, container, turn)
                    if reply is not None:
                        return reply
                left_s = turn.deadline_s - asyncio.get_running_loop().time()
                return await self._commit_single((*body, request), via, first, left_s, failure)

    async def _commit_in_batches(
        self, packed: bytes, destination: Destination, container: str, turn: Turn
    ) -> tuple[Any, GoStoreError | None]:
        """Return (reply, None), or else (None, the error so far) if the transaction must be sent by itself."""
        failure = None
        while (answer := await self._batcher.ask(destination, packed, len(packed), turn.deadline_s)) is not ALONE:
            if isinstance(answer, GoStoreError):
                failure = answer
            else:
                reply, error = answer
                if error is None:
                    return reply, None
                failure = error_from_wire(error)
            if not isinstance(failure, AGAIN) or asyncio.get_running_loop().time() >= turn.deadline_s:
                raise failure
            if destination.lane is not None or failure is answer:
                break
            self._connection.routes.doubt(container)
            destination = destination._replace(lane=turn.key, repeated=not failure.definite)
        return None, failure

    async def _commit_single(
        self, item: Sequence[Any], via: str | None, first: str | None, timeout_s: float, after: GoStoreError | None
    ) -> Any:
        reply = await self._connection.call(
            "db", "commit", *item, via=via, repeatable=True, tells_repeats=True, timeout_s=timeout_s, after=after,
            first=first,
        )  # fmt: skip
        return reply.value

    async def get(
        self,
        container: str,
        key: str,
        path: Path,
        snapshot: Mapping[int, int],
        consistency: str,
        via: str | None,
        timeout_s: float | None,
    ) -> VersionedValue:
        """Read an object or a part of it. Raises the same errors as :meth:`Connection.call`."""
        connection = self._connection
        args = (container, key, path, list(snapshot.items()), consistency)
        needs_leader = consistency == "linearizable"  # Any replica can answer a stale read, which relieves the leader.
        if timeout_s is not None:
            first = connection.leader(container, key) if needs_leader and via is None else None
            return await self._get_single(args, via, first, timeout_s, None)
        shard = await self._find_shard(container, key)
        may_batch = needs_leader and not path and shard not in snapshot
        lane = (via, container, shard, needs_leader)
        async with Turn(connection.window, lane, "get", BATCHED if may_batch else SINGLE, connection.timeout_s) as turn:
            has_company = self._has_company()
            first = connection.leader(container, key) if needs_leader and (via is None or has_company) else None
            failure = None
            if first and may_batch and has_company and via in (None, first) and self._takes_reads(first, turn):
                destination = Destination("gets", via, first)
                answer = await self._batcher.ask(destination, (container, key), len(key), turn.deadline_s)
                if isinstance(answer, str) and answer != first and via is None:  # The shard has this new leader.
                    connection.routes.doubt(container)
                    first = answer
                    destination = Destination("gets", via, first)
                    answer = await self._batcher.ask(destination, (container, key), len(key), turn.deadline_s)
                if isinstance(answer, list):
                    found = VersionedValue.from_wire(answer)
                    if found.shard not in snapshot:  # The cached route may have been out of date.
                        return found
                elif isinstance(answer, UnknownFunction | NotSupported):
                    self._unbatched_until_s[first] = turn.since_s + ASK_AGAIN_S
                elif isinstance(answer, AGAIN):
                    failure = answer
            left_s = turn.deadline_s - asyncio.get_running_loop().time()
            return await self._get_single(args, via, first, left_s, failure)

    def _has_company(self) -> bool:
        return self._connection.window.count > 1 or self._batcher.is_crowded

    def _takes_reads(self, node: str, turn: Turn) -> bool:
        return turn.since_s >= self._unbatched_until_s.get(node, 0.0)

    async def _get_single(
        self, args: Sequence[Any], via: str | None, first: str | None, timeout_s: float, after: GoStoreError | None
    ) -> VersionedValue:
        reply = await self._connection.call(
            "db", "get", *args, via=via, repeatable=True, timeout_s=timeout_s, first=first, after=after
        )
        return VersionedValue.from_wire(reply.value)

    async def _find_shard(self, container: str, key: str) -> int | None:
        """Return a key's shard, or None if it is unknown. A node is asked only if calls could block each other."""
        if not (isinstance(container, str) and isinstance(key, str)):
            name, value = ("key", key) if isinstance(container, str) else ("container", container)
            raise BadRequest(f"{name} = {value!r:.50}: expected a string")
        routes = self._connection.routes
        window = self._connection.window
        shard = routes.shard(container, key)
        if shard is None and (window.may_queue or (window.count and self._has_failed_node())):
            await routes.fetch(container)
            return routes.shard(container, key)
        return shard

    def _has_failed_node(self) -> bool:
        return any(map(self._connection.is_avoided, self._connection.members))


class _Numbered:
    """A context manager that gives a commit a request id, unless it has one, and settles the new id at the end."""

    __slots__ = ("_own", "_request")

    def __init__(self, connection: Connection, given: RequestId | None) -> None:
        self._own = None if given else connection.requests
        self._request = given or connection.requests.new()

    def __enter__(self) -> list[Any]:
        return self._request.to_wire()

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        if self._own is not None:
            self._own.settle(self._request)
