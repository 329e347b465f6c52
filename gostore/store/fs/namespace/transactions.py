"""The file system's db commits: at-most-once request IDs, retries after conflicts, and in-doubt resolution.

db remembers the outcome of each request ID, and answers a second commit under that ID with the first one's outcome.
Three mechanisms rest on this:

- A commit without a reply is *in doubt*. It can safely be sent again under the same ID.
- If it stays in doubt, it is *sealed*: a transaction that must conflict is committed under its ID, so that the original
  cannot take effect later.
- A client may repeat a write at another node. All nodes derive the same IDs from the :class:`ClientRequest`, so the
  write takes effect once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from hashlib import blake2b
from typing import Any, Final

from gostore.common import retry_hints
from gostore.common.errors import BadRequest, Conflict, Forgotten, GoStoreError
from gostore.common.system.env import Env
from gostore.store.api.keyvalue import (
    IDS_PER_REQUEST,
    NEVER,
    CommitResult,
    KeyValue,
    PointRead,
    Read,
    RequestId,
    RequestIds,
    Write,
)
from gostore.store.fs.namespace.sharding import INTENTS, NamespaceShards

CONFLICT_RETRIES_MAX: Final = 24
"""Maximum number of attempts of a transaction that keeps conflicting.

With a higher value, more operations on contended names eventually succeed. With a lower value, callers get the error
sooner. It must stay below ``IDS_PER_REQUEST``.
"""
BACK_OFF_S: Final = 0.002
"""Initial upper bound, in seconds, of the random backoff after a conflict; doubles up to ``BACK_OFF_S_MAX``."""
BACK_OFF_S_MAX: Final = 0.1
COMMIT_REPEATS_MAX: Final = 3
"""Maximum number of retries, with the same request ID, of a commit whose outcome is unknown."""
SEALS_MAX: Final = 1024
"""Maximum number of in-doubt commits that one node resolves ("seals") concurrently.

Garbage left by further in-doubt commits remains until something else triggers a collection.
"""
SEAL_PAUSE_S: Final = (0.25, 30.0)
"""Initial and maximum backoff, in seconds, between attempts to resolve an in-doubt commit while db is unavailable."""

GIVEN_UP: Final = "given up"
"""Name of a db object that never exists, which is used to fence off a client's write.

A conflict on this object, recorded under one of the write's request IDs, makes every node stop retrying.
"""


@dataclass(slots=True)
class ClientRequest:
    """The identity and state of a client's write that takes effect at most once, even if retried on several nodes.

    Every node commits its first attempt under the same request ID, its second attempt (after a conflict) under the next
    ID, and so on. db remembers the outcome of each ID, so a later node replays an earlier node's conflicts and then
    finds its commit. All nodes use the same shard, ``log``, whatever the path refers to by then
    (:mod:`gostore.store.fs.namespace.sharding`).

    - ``client`` and ``number``: the client's ID, and the sequence number that it gave to this write.
    - ``attempts``: the number of request IDs that this node has used for the write.
    - ``settled_below``: the client no longer awaits requests with smaller numbers, so db rejects their late attempts.
    - ``repeated``: an earlier attempt may have taken effect.
    - ``done_before``: this node found that an earlier attempt did take effect.
    - ``committed``: the version that db assigned to the commit, which is the same on every node.
    - ``nearer``: the shard that holds the directory, if it is not ``log``. Naming it avoids a cross-shard commit.
    - ``file_ids``: the files that the latest attempt has copied or given a number of copies. A client that works on a
      tree compares them with its listing.
    """

    client: str
    number: int
    settled_below: int
    repeated: bool
    attempts: int = 0
    done_before: bool = False
    committed: int = 0
    log: int = 0
    nearer: int | None = None
    file_ids: Sequence[str] = ()

    @classmethod
    def from_wire(cls, wire: Any, repeated: bool) -> ClientRequest:
        """Parse a request identity of the form ``[client, number, settled_below]``. Raises ``BadRequest``."""
        # The upper bound keeps ``number * IDS_PER_REQUEST`` (see :meth:`next_id`) within a 64-bit integer.
        match wire:
            case [str(client), int(number), int(below)] if client and 0 < below <= number < 1 << 56:
                return cls(client, number, below, repeated)
        raise BadRequest(f"request = {wire!r:.100}: expected [client, sequence, first open sequence]")

    def next_id(self) -> RequestId:
        """Allocate and return the db request ID for this write's next commit attempt."""
        # Each write of the client owns a block of IDS_PER_REQUEST consecutive IDs.
        sequence = self.number * IDS_PER_REQUEST + self.attempts
        self.attempts += 1
        return RequestId(self.client, sequence, self.settled_below * IDS_PER_REQUEST)

    @property
    def better(self) -> int | None:
        """The shard that the client should name in its next write to this directory, to avoid a cross-shard commit.

        None if the current choice is right, or if the client does not name shards (as in ``NAME@LOG``).
        """
        return self.nearer if "@" in self.client else None

    @property
    def write_id(self) -> str:
        """The ID of this write, derived from the client and request number, so it is the same on every node."""
        return blake2b(f"{self.number} {self.client}".encode(), digest_size=12).hexdigest()


class Transactions:
    """Commits one node's file system transactions to db, with retries and resolution of in-doubt commits.

    ``client`` is the name used in request IDs, and must be unique across all nodes and incarnations. ``shards`` is the
    number of db shards.
    """

    def __init__(self, env: Env, kv: KeyValue, client: str, shards: int = 1) -> None:
        self.logs = NamespaceShards(shards)
        self._env = env
        self._kv = kv
        self._requests = RequestIds(client, env.wall_ms, IDS_PER_REQUEST)
        self._sealing = 0
        self.conflicts = 0
        self.on_sealed: Callable[[], None] = lambda: None
        """A callback that is invoked once an in-doubt commit is resolved and can no longer take effect later."""

    @property
    def sealing(self) -> int:
        """The number of in-doubt commits that are being resolved in the background."""
        return self._sealing

    async def commit(
        self, reads: Sequence[Read], writes: Sequence[Write], request: ClientRequest | None = None
    ) -> CommitResult:
        """Commit a transaction, retrying while its outcome is unknown. ``request`` identifies a client's write.

        The log of the request's shard decides the outcome, because the shard of the first write coordinates a
        transaction and remembers its result. Raises db's errors. If db never gives an outcome, this raises the first
        indefinite error, because a definite failure of a retry says nothing about the earlier attempt.
        """
        # A client's write is committed under the client's ID, and any other under an ID of this node.
        own_id = self._requests.new()
        request_id = own_id
        repeated = False
        if request is not None:
            request_id = request.next_id()
            repeated = request.repeated
            if writes:
                writes = self._begin_in(request, writes)
        in_doubt = True  # it stays so if this call is cancelled
        try:
            committed = await self._attempts(request_id, reads, writes, repeated)
            in_doubt = False
            if request is not None:
                # The version in the deciding shard, or else the highest version of any shard.
                request.committed = committed.versions.get(request.log, committed.version)
            return committed
        except GoStoreError as error:
            in_doubt = not error.definite  # a definite error means that the commit had no effect
            if request is not None and error.definite and "key" not in error.details:
                request.attempts -= 1  # Only a conflict in the log uses up an ID. A repeat would stop at an unused one.
            # A conflict on this key is the fence that :meth:`end` has left under the request's ID.
            if request is not None and error.details.get("key") == self._given_up(request):
                message = "another node has refused this write, and ended its attempts: write it again"
                raise Conflict(message).with_hint(retry_hints.ENDED) from None
            raise
        finally:
            # Sealing settles the ID itself, once the outcome is decided.
            is_being_sealed = in_doubt and self._seal_later(request_id, own_id, writes)
            if not is_being_sealed:
                self._requests.settle(own_id)

    async def commit_entry(
        self, key: str, reads: Sequence[Read], writes: Sequence[Write], request: ClientRequest | None
    ) -> CommitResult:
        """Commit a change of the directory entry ``key`` like :meth:`commit`, and note a nearer log for its client."""
        committed = await self.commit(reads, writes, request)
        if request is not None and self.logs.of(key) != request.log:
            request.nearer = self.logs.of(key)
        return committed

    def _begin_in(self, request: ClientRequest, writes: Sequence[Write]) -> list[Write]:
        """Reorder ``writes`` so that the first one is in the shard that deduplicates the client's request.

        The shard of the first write coordinates a transaction. If no write is in that shard, a write without effect is
        prepended: the deletion of a key that does not exist.
        """
        for index, write in enumerate(writes):
            if self.logs.of(write.key) == request.log:
                return [write, *writes[:index], *writes[index + 1 :]]
        return [Write("delete", INTENTS, self.logs.key_in(request.log, request.write_id)), *writes]

    def _given_up(self, request: ClientRequest) -> str:
        """Return the key of the object :data:`GIVEN_UP` in the shard that decides ``request``."""
        return self.logs.key_in(request.log, GIVEN_UP)

    async def end(self, request: ClientRequest) -> bool:
        """Fence off a client's write, so that no attempt on any node can take effect from now on.

        Returns whether an attempt had already committed.
        """
        impossible = PointRead(INTENTS, self._given_up(request), NEVER)
        nothing = Write("delete", INTENTS, impossible.key)  # Only a commit that writes is answered with its version.
        while request.attempts < IDS_PER_REQUEST:  # each commit uses up one of the request's IDs
            try:
                # This read always conflicts, so the call succeeds only if an earlier commit used this request ID.
                await self.commit([impossible], [nothing], request)
                return True
            except Conflict as error:
                # Any other conflict is the recorded outcome of an earlier attempt, so the next ID must be tried.
                if retry_hints.ENDED in error.details:
                    break
                if "key" not in error.details:  # The log has not answered.
                    raise
        return False

    async def _attempts(
        self, request_id: RequestId, reads: Sequence[Read], writes: Sequence[Write], repeated: bool
    ) -> CommitResult:
        """Send a commit, and repeat it under the same ID while its outcome is unknown, a bounded number of times.

        ``repeated`` says that a commit with this ID may have been sent before. Raises ``Conflict``, a definite error of
        the first attempt, or else the first indefinite error.
        """
        first_indefinite: GoStoreError | None = None
        for _ in range(COMMIT_REPEATS_MAX + 1):
            is_repeat = repeated or first_indefinite is not None
            try:
                return await self._kv.commit(reads, writes, request_id=request_id, repeated=is_repeat)
            except Conflict:
                raise  # a conflict is the outcome of this ID, and so of every attempt
            except GoStoreError as error:
                # After an indefinite error, even a definite one says nothing about the earlier attempt.
                if first_indefinite is None:
                    if error.definite:
                        raise
                    first_indefinite = error
        assert first_indefinite is not None, "only a commit with an unknown outcome is retried"
        raise first_indefinite

    def _seal_later(self, request_id: RequestId, own_id: RequestId, writes: Sequence[Write]) -> bool:
        """Start resolving an in-doubt commit in the background, and return whether that was started.

        ``own_id`` is this node's request ID, which stays pending until the commit is resolved. A commit without writes
        needs no resolution, because it changes nothing.
        """
        if not writes or self._sealing >= SEALS_MAX:
            return False
        try:
            self._env.tasks.start(self._seal(request_id, own_id, writes[0]), name="seal a commit in doubt")
        except RuntimeError:  # the node is stopping
            return False
        self._sealing += 1
        return True

    async def _seal(self, request_id: RequestId, own_id: RequestId, write: Write) -> None:
        """Resolve an in-doubt commit by submitting an always-conflicting transaction under the same request ID.

        Whichever of the two arrives first decides the outcome. Otherwise the commit could take effect after a garbage
        collection that assumed it had not. Both reach the same log, because the shard of a transaction's first write
        coordinates it. ``write`` is that first write. This retries until db gives an outcome, or the node stops.
        """
        impossible = PointRead(write.container, write.key, NEVER)
        pause_s, pause_max_s = SEAL_PAUSE_S
        try:
            while True:
                try:
                    await self._kv.commit([impossible], [], request_id=request_id, repeated=True)
                    return  # the original commit came first, and this is its recorded success
                except Conflict, Forgotten:  # Forgotten: the ID is older than the log remembers, so it is decided
                    return
                except GoStoreError as error:
                    self._env.log.info("the outcome of a commit is still unknown: %s", error)
                await asyncio.sleep(pause_s)
                pause_s = min(2 * pause_s, pause_max_s)
        finally:
            self._sealing -= 1
            self._requests.settle(own_id)
            self.on_sealed()

    async def retry[T](self, attempt: Callable[[], Awaitable[T]], what: str, conflicted: Callable[[], None]) -> T:
        """Run ``attempt`` until it does not conflict, at most :data:`CONFLICT_RETRIES_MAX` times, with backoff.

        ``conflicted`` is called after each conflict. ``what`` names the path in the final ``Conflict``.
        """
        for number in range(1, CONFLICT_RETRIES_MAX + 1):
            try:
                return await attempt()
            except Conflict as error:
                if retry_hints.ENDED in error.details:  # the write was fenced off, so no further attempt can succeed
                    raise
                self.conflicts += 1
                conflicted()
                if number == CONFLICT_RETRIES_MAX:
                    raise Conflict(
                        f"{what}: it was changed by others during each of {number} attempts ({error.message}); "
                        "try again"
                    ) from error
            await self.back_off(number)
        raise AssertionError("unreachable")

    async def back_off(self, number: int) -> None:
        """Sleep for a random time after the ``number``-th conflict: exponential backoff with full jitter."""
        pause_max_s = min(BACK_OFF_S * 2**number, BACK_OFF_S_MAX)
        await asyncio.sleep(self._env.rng.uniform(0, pause_max_s))

    def new_id(self) -> str:
        """Return a random 96-bit ID in hexadecimal, for a directory, a write, an upload or an intent."""
        return f"{self._env.rng.getrandbits(96):024x}"

    def stamp(self) -> int:
        """Return a new timestamp of this node's hybrid logical clock."""
        return self._env.hlc.tick(self._env.wall_ms())
