"""Watches: a client receives every committed change of a key, or of all keys with a prefix.

    async with db.watch("config", prefix="limits/") as watch:
        limits = dict(await db.scan("config", "limits/"))  # includes everything from before the watch
        async for change in watch:
            ...  # change.key, change.value, change.deleted, change.version, change.shard

    with db.watch("config", key="mode") as watch:  # in a script or a notebook
        changes = watch.poll_sync(timeout_s=5.0)

Guarantees
==========

* *Changes.* A :class:`~gostore.core.keyvalue.Change` is one object that one commit has written or deleted. Its version
  is the index of the commit in the log of its shard. Only committed changes are delivered.
* *Start.* A watch starts when its block is entered and delivers everything that is committed afterwards. With
  ``since=``, it delivers everything after that version, if the changes are still kept: a shard keeps its last 4,096
  changes, at most 8 MiB of them, and a replica that started from a snapshot keeps those since the snapshot. A prefix
  covers all shards, each of which has its own log and versions; ``since`` is then the ``position`` of another watch.
* *Order.* The changes of a shard, and therefore those of a key, arrive in the order of their versions, without gaps or
  duplicates. There is no order between shards.
* *Transactions.* Each object that a transaction has written is a separate change. Those of one shard have the same
  version and arrive together; so do those of transactions that the shard committed in one entry. Changes of several
  shards arrive shard by shard, each with its own version and possibly with others in between.
* *Leaders.* A watch survives leader changes: the next leader continues after the last version that was delivered. While
  a shard has no leader, the watch waits for up to ``timeout_s`` and then raises ``Unavailable``. Nothing is lost:
  iterate it again to continue.
* *End.* If the next changes are no longer kept, the watch raises ``Compacted``. This happens if it was not read for too
  long, or if the shard moved by snapshot. There is a gap then: read the data again and start a new watch. If the
  container is dropped, the watch raises ``NotFound``. In both cases, it first delivers what it has received.
* *Slow consumers* do not slow down the cluster. A watch asks for changes only while the program waits for one, and
  stores at most one answer per shard.
* *Other replication policies.* With ``primary_backup``, a watch is as reliable as the reads of that policy: a deposed
  primary that does not know about its successor answers "nothing new". This is what the lesson demonstrates.
  ``quorum`` has no stable order, so a watch raises ``NotSupported``.

A watch has one consumer at a time. Cancelling a wait (``asyncio.timeout``, an interrupt) loses no change.

Implementation: the watch asks the leader of every shard for the changes after a position. The leader may delay its
answer for up to :data:`WAIT_S`; see ``gostore.services.db.watches``. Shards with the same leader share a request.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final, Self

from gostore.client.connection import HOPS, TIMEOUT_S, Connection
from gostore.core.errors import BadRequest, Compacted, GoStoreError, NotFound, NotOwner, Unavailable, error_from_wire
from gostore.core.keyvalue import Change
from gostore.core.sync_wrappers import Runner, SyncTwins, sync_twin
from gostore.core.values import unpack

WAIT_S: Final = 2.0
"""The long-poll timeout: how long a leader may wait for a change before it replies that there is none, in seconds.

A longer wait means fewer messages for an idle watch; a shorter one detects a dead or deposed leader sooner.
"""

ANSWER_S: Final = 1.5
"""The time allowed for a reply in addition to :data:`WAIT_S`, for the read barrier and the round trip, in seconds.

It doubles with each failed attempt for a shard, up to eight times this.
"""

PAUSE_S: Final = (0.02, 0.5)
"""The initial and the maximum backoff, in seconds, before retrying a shard whose leader was not found. It doubles."""


@dataclass(slots=True)
class _ShardRetry:
    """The retry state of a shard whose requests are failing.

    ``asked_s`` is the time spent on retries up to ``last_s``, the loop time of the last failure.
    """

    error: GoStoreError
    last_s: float
    attempts: int = 0
    asked_s: float = 0.0


class Watch(SyncTwins):
    """A stream of committed changes, for ``async with`` or ``with``. :meth:`DbHandle.watch` creates it.

    ``position`` maps each shard to the log index up to which all changes were delivered. Pass it as ``since`` to
    continue with another watch. (In the middle of a transaction, it is the index before the transaction.)
    """

    def __init__(
        self,
        runner: Runner,
        connection: Callable[[], Connection],
        container: str,
        *,
        key: str | None = None,
        prefix: str | None = None,
        since: int | Mapping[int, int] | None = None,
        timeout_s: float = TIMEOUT_S,
    ) -> None:
        if (key is None) == (prefix is None):
            raise BadRequest(f"watch(key={key!r:.100}, prefix={prefix!r:.100}): give exactly one of the two")
        for name, text in (("container", container), ("key", key), ("prefix", prefix)):
            if not isinstance(text, str | None):
                raise BadRequest(f"watch: {name} = {text!r:.100} is not a string")
        if not timeout_s > 0:
            raise BadRequest(f"watch: timeout_s must be above 0, got {timeout_s}")
        self._runner = runner
        self._connection = connection
        self._what = (container, key, prefix)
        self._from = _checked(since)
        self._timeout_s = timeout_s
        self._range: tuple[str, str, str | None] | None = None
        """The watched range: the container's physical name, the start key and the end key. None until opened."""
        self._closed = False
        self._since: dict[int, tuple[int, int]] = {}
        """For each shard, the position ``(index, skip)`` up to which changes were received, as the nodes count it."""
        self._leaders: dict[int, str] = {}
        self._free: dict[int, None] = {}
        """The shards that have no request in flight."""
        self._retries: dict[int, _ShardRetry] = {}
        """The retry state of each shard whose last request failed."""
        self._tasks: dict[asyncio.Task[None], None] = {}
        self._answers: deque[tuple[str, list[int], list[Any] | GoStoreError]] = deque()
        self._arrived = asyncio.Event()
        self._buffer: deque[Change] = deque()
        self._dropped = 0
        """The number of changes that have been removed from the buffer so far."""
        self._taken = 0
        """The number of changes that have been handed to the consumer so far.

        They are removed from the buffer only by the next wait, so that a change is delivered again if the wait was
        cancelled before the change reached the consumer's loop.
        """
        self._error: GoStoreError | None = None

    # opening and closing

    async def open(self) -> Self:
        """Start watching for committed changes.

        Raises ``BadRequest`` and ``Compacted`` if the starting version ``since`` is invalid or too old, and the errors
        of a read.
        """
        if self._closed:
            raise Unavailable("this watch was closed; open a new one")
        if self._range is not None:
            return self
        connection = self._connection()
        reply = await connection.call("db", "watch", *self._what, repeatable=True, timeout_s=self._timeout_s)
        physical, start, end, shard_states = reply.value
        begin = self._begin({shard: (index, oldest) for shard, index, oldest, _ in shard_states})
        self._since = {shard: (index, 0) for shard, index in begin.items()}
        self._leaders = {shard: leader for shard, _, _, leader in shard_states}
        self._free = dict.fromkeys(self._since)
        self._range = (physical, start, end)
        return self

    open_sync = sync_twin(open)

    def _begin(self, known: Mapping[int, tuple[int, int]]) -> dict[int, int]:
        """Return the log index after which the watch starts in each shard, validating ``since``.

        ``known`` maps each shard to its current index and the oldest index from which changes are retained.
        """
        since = self._from
        if since is None:
            return {shard: index for shard, (index, _) in known.items()}
        if isinstance(since, int):
            if len(known) > 1:
                raise BadRequest(
                    f"since = {since}: this prefix spans {len(known)} shards, each with versions of its own; give the "
                    "position of another watch (its attribute `position`) instead of one version"
                )
            since = dict.fromkeys(known, since)
        if missing := [shard for shard in known if shard not in since]:
            raise BadRequest(
                f"since = {dict(since)!r:.200}: names no version of shard {missing[0]} to start the watch from"
            )
        for shard, (index, oldest) in known.items():
            if since[shard] > index:
                raise BadRequest(f"since = {since[shard]}: shard {shard} is only at version {index}")
            if since[shard] < oldest:
                raise self._gap(
                    Compacted(
                        f"shard {shard} retains only the changes after version {oldest}, not those after {since[shard]}"
                    )
                )
        return {shard: since[shard] for shard in known}

    @staticmethod
    def _gap(error: Compacted) -> Compacted:
        return Compacted(f"{error.message}: open a new watch, and then read the keys again", **error.details)

    async def close(self) -> None:
        """Close this stream of changes, which also ends any iteration over it. Calling it again has no effect."""
        self._closed = True
        for task in self._tasks:
            task.cancel()
        self._arrived.set()

    close_sync = sync_twin(close)

    async def __aenter__(self) -> Self:
        return await self.open()

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def __enter__(self) -> Self:
        return self.open_sync()

    def __exit__(self, *_: object) -> None:
        self.close_sync()

    def __repr__(self) -> str:
        container, key, prefix = self._what
        state = "closed" if self._closed else "not started" if self._range is None else f"at {self.position}"
        return f"<watch of {container!r}, {f'key {key!r}' if prefix is None else f'prefix {prefix!r}'}: {state}>"

    # consuming

    @property
    def position(self) -> dict[int, int]:
        """The log index of each shard up to which this watch has delivered all changes."""
        indices = {shard: index for shard, (index, _) in self._since.items()}
        for change in reversed(list(self._buffer)[self._taken - self._dropped :]):
            indices[change.shard] = change.version - 1
        return indices

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Change:
        changes = await self._runner.run(self._wait(self._taken, None))
        if not changes:
            raise StopAsyncIteration
        self._taken += 1
        return changes[0]

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Change:
        changes = self._runner.run_sync(self._wait(self._taken, None))
        if not changes:
            raise StopIteration
        self._taken += 1
        return changes[0]

    # Not `async def`: delivered changes must be counted in the consumer's loop, not in the runner's.

    def poll(self, timeout_s: float = 1.0) -> Awaitable[list[Change]]:
        """Return the database changes that this watch has received but not yet delivered.

        If there are none, wait up to ``timeout_s`` for the next ones.

        Returns an empty list if nothing has changed by then.
        """
        return self._poll(timeout_s)

    async def _poll(self, timeout_s: float) -> list[Change]:
        changes = await self._runner.run(self._wait(self._taken, timeout_s))
        self._taken += len(changes)
        return changes

    def poll_sync(self, timeout_s: float = 1.0) -> list[Change]:
        """Return the database changes that this watch has received but not yet delivered.

        If there are none, wait up to ``timeout_s`` for the next ones.

        This is the blocking version of ``poll``. It returns an empty list if nothing has changed by then.
        """
        changes = self._runner.run_sync(self._wait(self._taken, timeout_s))
        self._taken += len(changes)
        return changes

    async def _wait(self, taken: int, timeout_s: float | None) -> list[Change]:
        """Wait until the watch has undelivered changes, and return all that are buffered.

        ``taken`` is the number of changes that the consumer has received so far; these are dropped from the buffer.
        Returns an empty list if ``timeout_s`` expires or the watch is closed.
        """
        if self._range is None:
            raise Unavailable("this watch has not started; use it inside `async with` or `with`")
        while self._dropped < taken:
            self._buffer.popleft()
            self._dropped += 1
        try:
            async with asyncio.timeout(timeout_s):
                await self._fill()
        except TimeoutError:
            pass
        return list(self._buffer)

    async def _fill(self) -> None:
        """Request committed changes from the shard leaders until the watch has one to deliver or is closed."""
        while True:
            while self._answers:
                self._take(*self._answers.popleft())
            if isinstance(self._error, Unavailable):
                error, self._error = self._error, None  # The error is transient: the next iteration waits again.
                raise error
            if self._buffer or self._closed:
                return
            if self._error is not None:
                raise self._error
            self._ask()
            self._arrived.clear()
            if not self._answers:
                await self._arrived.wait()

    # requests

    def _ask(self) -> None:
        """Request the next committed changes from the leader of each watched shard that has no request in flight."""
        connection = self._connection()
        groups: dict[tuple[str, int | None], list[int]] = {}
        for shard in self._free:
            node = self._leaders.get(shard) or connection.pick()
            # A failing shard gets a separate request, so that it does not delay the others.
            groups.setdefault((node, shard if shard in self._retries else None), []).append(shard)
        for (node, _), shards in groups.items():
            retry = self._retries.get(shards[0])
            attempts = 0 if retry is None else retry.attempts
            task = connection.env.tasks.start(self._ask_one(connection, node, shards, attempts), name="watch")
            self._tasks[task] = None
            task.add_done_callback(lambda done: self._tasks.pop(done, None))
        self._free.clear()

    async def _ask_one(self, connection: Connection, node: str, shards: list[int], attempts: int) -> None:
        assert self._range is not None
        result: list[Any] | GoStoreError = Unavailable("the connection was closed")
        try:
            if attempts > 1:  # The first retry is immediate: the last reply or the next one may name the leader.
                pause_s = min(PAUSE_S[0] * 2.0 ** min(attempts, 16), PAUSE_S[1])
                await asyncio.sleep(pause_s * connection.env.rng.uniform(0.5, 1.0))
            since = [[shard, *self._since[shard]] for shard in shards]
            wait_s = 0.0 if attempts else WAIT_S
            reply = await connection.call_node(
                node, "db", "changes", *self._range, since, wait_s,
                timeout_s=wait_s + connection.endpoint.pace.at_least(ANSWER_S * 2.0 ** min(attempts, 3), HOPS),
            )  # fmt: skip
            answers: list[Any] = reply.value
            result = answers
            if any(len(answer) == 2 and _is_dropped(answer[1]) for answer in answers):
                await self._check_dropped(connection)
        except GoStoreError as error:
            result = error
            if not isinstance(error, Unavailable):
                connection.shun(node)
        finally:
            self._answers.append((node, shards, result))
            self._arrived.set()

    async def _check_dropped(self, connection: Connection) -> None:
        """Verify a shard's claim that the watched container (a key-value collection) was dropped.

        Raises ``Unavailable``, to cause a retry, if the claim is false or cannot be verified.

        A shard that has forgotten some dropped containers treats every unknown container as dropped, until a node looks
        the container up; see :mod:`gostore.services.db.dropped_containers`.
        """
        assert self._range is not None
        try:
            reply = await connection.call("db", "watch", *self._what, repeatable=True, timeout_s=ANSWER_S)
        except NotFound:
            return
        except GoStoreError as error:
            raise Unavailable(f"cannot tell whether the container was dropped: {error.message}") from None
        if reply.value[0] == self._range[0]:
            raise Unavailable("the shard did not know the container")

    def _take(self, node: str, shards: list[int], result: list[Any] | GoStoreError) -> None:
        if isinstance(result, GoStoreError):
            result = [[shard, result.to_wire()] for shard in shards]
        # For fairness, the shards that filled this reply come last in the next request.
        for answer in sorted(result, key=lambda answer: 0 if len(answer) == 2 else len(answer[4])):
            self._free[answer[0]] = None
            match answer:
                case [shard, None, index, skip, rows]:
                    self._retries.pop(shard, None)
                    self._leaders[shard] = node
                    self._since[shard] = (index, skip)
                    self._buffer.extend(self._change(shard, *row) for row in rows)
                case [shard, wire]:
                    self._fail(shard, node, error_from_wire(wire))

    def _change(self, shard: int, key: str, version: int, packed: bytes | None) -> Change:
        value = None if packed is None else unpack(packed)
        return Change(self._what[0], key, version, shard, value, deleted=packed is None)

    def _fail(self, shard: int, node: str, error: GoStoreError) -> None:
        """Handle a shard's error: prepare a retry, or fail the watch if the error is final or has lasted too long."""
        gap = isinstance(error, Compacted)
        if isinstance(error, NotFound) or (gap and not error.details.get("ahead")):
            self._error = self._gap(error) if isinstance(error, Compacted) else error
            return
        now_s = asyncio.get_running_loop().time()
        retry = self._retries.setdefault(shard, _ShardRetry(error, now_s))
        retry.attempts += 1
        # A longer gap is time in which the program was not waiting, and does not count.
        retry.asked_s += min(now_s - retry.last_s, PAUSE_S[1] + ANSWER_S)
        retry.last_s = now_s
        self._leaders.pop(shard, None)
        if not isinstance(error, NotOwner):
            retry.error = error
        elif isinstance(owner := error.details.get("owner"), str) and owner != node:
            self._leaders[shard] = owner
        if retry.asked_s >= self._timeout_s:
            retry.asked_s = 0.0
            self._error = self._error or self._final_error(shard, retry.error)

    def _final_error(self, shard: int, error: GoStoreError) -> GoStoreError:
        if isinstance(error, Compacted):
            return self._gap(error)
        return Unavailable(f"shard {shard} cannot be watched for {self._timeout_s:g} s: {error.message}")


def _is_dropped(error: Any) -> bool:
    return isinstance(decoded := error_from_wire(error), NotFound) and "dropped" in decoded.details


def _checked(since: Any) -> int | Mapping[int, int] | None:
    versions = list(since.items()) if isinstance(since, Mapping) else [] if since is None else [(0, since)]
    for shard, version in versions:
        if type(shard) is not int or type(version) is not int or version < 0:
            raise BadRequest(f"since = {since!r:.200}: expected a version, or the position of another watch")
    return dict(versions) if isinstance(since, Mapping) else since
