"""The requests behind all watches of one client. They run in the background for as long as a watch is open.

* One *shared poll* per node asks for the changes of all watches in the shards that the node leads
  (:mod:`gostore.store.db.shared_polls`). A new watch interrupts it, and is part of the next one.
* A watch *asks on its own* where the shared poll cannot serve it: inside a log entry, after its buffer was full, and
  after a gap or a drop. It returns to the shared poll as soon as it can.
* After a failure, one *search* per shard finds the new leader, while all watches of that shard wait.
"""

from __future__ import annotations

import asyncio
import itertools
import weakref
from collections.abc import Coroutine, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from gostore.common.errors import Compacted, GoStoreError, NotFound, NotOwner, TooLarge, Unavailable
from gostore.store.api.shard_replies import (
    ChangeRow,
    Changes,
    FailedPoll,
    PollAnswer,
    SharedChanges,
    WatchStart,
    poll_answer_from_wire,
)
from gostore.store.api.watched_keys import WATCHES_MAX
from gostore.store.client.connection import Connection
from gostore.store.client.watching.feeds import Feed, ShardStream, Subscription, WatchTarget, next_requests
from gostore.store.client.watching.positions import ShardPosition
from gostore.store.comm import current_call
from gostore.store.comm.call_constants import BACKOFF_S

WAIT_S: Final = 2.0
"""The long-poll timeout: how long a leader may wait for a change before it replies that there is none, in seconds.

A longer wait means fewer messages for an idle watch; a shorter one detects a deposed leader sooner.
"""

OWN_REQUESTS_MAX: Final = 64
"""The most requests of single watches that a client has in flight, apart from long polls."""


class OwnAnswer(NamedTuple):
    """The reply to a single watch: its new position, and its changes."""

    position: ShardPosition
    rows: Sequence[ChangeRow]


@dataclass(slots=True)
class _NodeLink:
    """The shared poll at one node. ``number`` is that of the latest request."""

    node: str
    number: int = 0
    is_running: bool = False
    is_waiting: bool = False
    has_answered: asyncio.Event = field(default_factory=asyncio.Event)
    refusal: TooLarge | None = None


def _now_s() -> float:
    return asyncio.get_running_loop().time()


def gap_error(error: Compacted) -> Compacted:
    """Return a node's report of a gap, with the remedy."""
    return Compacted(f"{error.message}: open a new watch, and then read the keys again", **error.details)


class WatchHub:
    """Fills the buffers of all open watches of one connection."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._client = f"{connection.requests.client}.{connection.env.rng.getrandbits(32):08x}"
        self._handles: dict[Subscription, weakref.ref[object]] = {}
        self._streams: dict[int, ShardStream] = {}
        self._links: dict[str, _NodeLink] = {}
        self._feed_numbers = itertools.count()
        self._own_requests = asyncio.Semaphore(OWN_REQUESTS_MAX)

    @classmethod
    def of(cls, connection: Connection) -> WatchHub:
        if connection.watch_hub is None:
            connection.watch_hub = cls(connection)
        return connection.watch_hub

    # opening and closing

    async def subscribe(
        self,
        handle: object,
        subscription: Subscription,
        starts: Mapping[int, ShardPosition],
        leaders: Mapping[int, str],
    ) -> None:
        """Begin to fill the buffer of the watch ``handle``. Raises ``TooLarge`` at the limit of a client or a node."""
        self._check_room()
        self._handles[subscription] = weakref.ref(handle)
        try:
            for shard, start in starts.items():
                self._add_feed(subscription, shard, start, leaders[shard])
            await self._wait_admitted(dict.fromkeys(leaders.values()))
        except BaseException:
            self.unsubscribe(subscription)
            raise

    def _check_room(self) -> None:
        # Dropped watches are closed only here, because a simulated run must not depend on the garbage collector.
        if len(self._handles) >= WATCHES_MAX:
            for subscription in [one for one, handle in self._handles.items() if handle() is None]:
                self.unsubscribe(subscription)
        if len(self._handles) >= WATCHES_MAX:
            raise TooLarge(
                f"this client has {WATCHES_MAX:,} open watches, which is the limit: close some, or watch a prefix "
                "instead of many keys"
            )

    def _add_feed(self, subscription: Subscription, shard: int, start: ShardPosition, leader: str) -> None:
        if shard not in self._streams:
            self._streams[shard] = ShardStream(shard)
        stream = self._streams[shard]
        feed = Feed(next(self._feed_numbers), subscription, stream, start)
        stream.feeds[feed.number] = feed
        subscription.feeds[shard] = feed
        if stream.leader != leader:  # The watch has just asked, so its knowledge is the newest.
            self._set_leader(stream, leader)
        if start.skip:
            self._ask_alone([feed])
        else:
            self._enqueue(feed)

    async def _wait_admitted(self, nodes: Iterable[str]) -> None:
        for link in [link for link in map(self._link, nodes) if link.is_running]:
            await link.has_answered.wait()
            if link.refusal is not None:
                raise TooLarge(link.refusal.message)

    def unsubscribe(self, subscription: Subscription) -> None:
        """Stop filling a watch's buffer. Calling it again has no effect."""
        if self._handles.pop(subscription, None) is None:
            return
        for feed in subscription.feeds.values():
            stream = feed.stream
            stream.leave(feed)
            del stream.feeds[feed.number]
            if feed.task is not None:
                feed.task.cancel()
            if not stream.feeds:
                self._set_leader(stream, None)
                stream.set_error(None)
        subscription.paused.clear()
        subscription.changed.set()

    def _end(self, subscription: Subscription, error: GoStoreError) -> None:
        subscription.error = error
        self.unsubscribe(subscription)

    def close(self) -> None:
        """End all watches, because the connection closes."""
        for subscription in list(self._handles):
            self._end(subscription, Unavailable("the connection of this watch was closed; open a new watch"))

    def resume(self, subscription: Subscription) -> None:
        """Continue the feeds that have waited for room in a watch's buffer, if there is some now."""
        if not subscription.is_full:
            self._ask_alone(subscription.paused)
            subscription.paused.clear()

    def _start(self, coroutine: Coroutine[Any, Any, None]) -> asyncio.Task[None] | None:
        token = current_call.set(None)  # The task outlives the call of a service that has opened a watch.
        try:
            return self._connection.env.tasks.start(coroutine, name="watch")
        except RuntimeError:  # The client or its node is stopping.
            return None
        finally:
            current_call.reset(token)

    # leaders

    def _set_leader(self, stream: ShardStream, node: str | None) -> None:
        if stream.search is not None:
            stream.search.cancel()
            stream.search = None
        feeds = stream.empty()
        stream.leader = node
        if node is None:
            stream.has_leader.clear()
        else:
            stream.has_leader.set()
        for feed in feeds:
            self._enqueue(feed)

    def _lose_leader(self, stream: ShardStream, node: str, error: GoStoreError) -> None:
        if stream.leader == node:
            self._set_leader(stream, None)
            stream.search = self._start(self._search_leader(stream, error))

    async def _search_leader(self, stream: ShardStream, error: GoStoreError) -> None:
        """Ask all nodes in rounds until one serves the shard. Closing the shard's last watch cancels this."""
        while True:
            stream.attempts += 1
            if stream.attempts > 1:  # The first round is immediate, because a successor may lead already.
                pause_s = min(BACKOFF_S[0] * 2.0 ** min(stream.attempts, 16), BACKOFF_S[1])
                await asyncio.sleep(pause_s * self._connection.env.rng.uniform(0.5, 1.0))
            tried: list[str] = []
            while True:
                if stream.error is None or not isinstance(error, NotOwner):
                    stream.set_error(error)
                node = self._next_candidate(tried, error)
                if node is None:
                    break
                tried.append(node)
                try:
                    await self._probe(stream, node)
                except GoStoreError as failure:
                    error = failure
                else:
                    stream.search = None
                    self._set_leader(stream, node)
                    return

    def _next_candidate(self, tried: list[str], error: GoStoreError) -> str | None:
        """Return the leader that a node has named, even if it has only just joined, or an untried node that works."""
        connection = self._connection
        untried = [node for node in connection._order() if node not in tried]
        owner = error.details.get("owner")
        if isinstance(error, NotOwner) and isinstance(owner, str) and owner not in tried:
            return owner
        return next((node for node in untried if not (tried and connection.is_avoided(node))), None)

    async def _probe(self, stream: ShardStream, node: str) -> None:
        """Raise unless ``node`` leads the shard. The request is for an empty range, so that any release answers it."""
        feed = next(iter(stream.feeds.values()))
        target = feed.subscription.target
        nothing = target._replace(end=target.pattern.text)
        with suppress(Compacted, NotFound):  # Only a leader says this.
            await self.fetch(node, nothing, stream.shard, feed.position)

    # the shared poll

    def _link(self, node: str) -> _NodeLink:
        if node not in self._links:
            self._links[node] = _NodeLink(node)
        return self._links[node]

    def _enqueue(self, feed: Feed) -> None:
        """Make a feed part of the next shared poll at its shard's leader."""
        stream = feed.stream
        stream.queued[feed.number] = feed
        if stream.leader is None:
            return
        link = self._link(stream.leader)
        if not link.is_running:
            link.has_answered.clear()
            link.refusal = None
            link.is_running = self._start(self._poll_node(link)) is not None
        elif link.is_waiting:
            link.is_waiting = False
            self._start(self._interrupt(link.node, link.number))

    async def _interrupt(self, node: str, number: int) -> None:
        with suppress(GoStoreError):  # The poll ends by itself, a little later.
            await self._connection.call_holder(node, "interrupt_poll", self._client, number)

    def _streams_at(self, node: str) -> list[ShardStream]:
        streams = []
        for stream in self._streams.values():
            if stream.leader != node:
                continue
            if stream.has_patterns:
                streams.append(stream)
            else:
                stream.empty()  # A node forgets the shards that a poll leaves out.
        return streams

    async def _poll_node(self, link: _NodeLink) -> None:
        try:
            while streams := self._streams_at(link.node):
                first = link.number % len(streams)  # The first shard may fill the reply, so they take turns.
                await self._poll_once(link, streams[first:] + streams[:first])
                link.has_answered.set()
        finally:
            link.is_running = False
            link.has_answered.set()

    async def _poll_once(self, link: _NodeLink, streams: list[ShardStream]) -> None:
        # A first poll does not wait, because `subscribe` waits for it, and an interruption could overtake it.
        is_first = any(stream.is_new for stream in streams)
        requests = next_requests(streams)
        generations = {stream.shard: stream.generation for stream in streams}
        link.number += 1
        link.is_waiting = not is_first and not any(stream.queued for stream in streams)
        wait_s = WAIT_S if link.is_waiting else 0.0
        try:
            reply = await self._connection.call_holder(
                link.node, "shared_changes", self._client, link.number, requests, wait_s, wait_s=wait_s
            )
            answers = [poll_answer_from_wire(one) for one in reply]
            link.refusal = None
        except GoStoreError as error:
            link.refusal = error if isinstance(error, TooLarge) else None
            answers = [FailedPoll.of(stream.shard, error) for stream in streams]
        link.is_waiting = False
        for answer in answers:
            stream = self._streams[answer.shard]
            if stream.generation == generations[answer.shard]:
                self._take_shared(link, stream, answer)

    def _take_shared(self, link: _NodeLink, stream: ShardStream, answer: PollAnswer) -> None:
        if isinstance(answer, SharedChanges):
            stream.set_error(None)
            self._ask_alone(stream.receive(answer.index, answer.left_out, answer.rows))
            return
        assert isinstance(answer, FailedPoll)
        error = answer.error
        if isinstance(error, Compacted):
            self._ask_alone(stream.empty())
        else:
            self._lose_leader(stream, link.node, error)

    # requests of a single watch

    async def fetch(
        self, node: str, target: WatchTarget, shard: int, since: ShardPosition, *, wait_s: float = 0.0
    ) -> OwnAnswer:
        """Ask one node for the changes of one watch in one shard. Raises the error of the node or the shard."""
        container, start, _ = target.pattern
        arguments = (container, start, target.end, [[shard, *since]])
        [reply] = await self._connection.call_holder(node, "changes", *arguments, wait_s, wait_s=wait_s)
        answer = poll_answer_from_wire(reply)
        if isinstance(answer, FailedPoll):
            raise answer.error
        assert isinstance(answer, Changes)
        return OwnAnswer(ShardPosition(answer.index, answer.skip), answer.rows)

    def _ask_alone(self, feeds: Iterable[Feed]) -> None:
        for feed in feeds:
            feed.task = self._start(self._catch_up(feed))

    async def _catch_up(self, feed: Feed) -> None:
        """Fetch a feed's changes until it can join the shared poll, its buffer is full, or its watch ends."""
        subscription = feed.subscription
        answered_s = _now_s()
        while not subscription.is_full:
            await feed.stream.has_leader.wait()
            node = feed.stream.leader
            if node is None:
                continue
            try:
                await self._fetch_into(feed, node)
            except Compacted as error:
                # A deposed leader is behind, and another may be found. Otherwise, delivered changes were lost.
                if not error.details.get("ahead") or _now_s() - answered_s >= subscription.timeout_s:
                    self._end(subscription, gap_error(error))
                    return
                self._lose_leader(feed.stream, node, Unavailable(error.message))
                await asyncio.sleep(BACKOFF_S[1])
            except NotFound as error:
                if await self._confirm_drop(feed):
                    self._end(subscription, error)
                    return
            except GoStoreError as error:
                self._lose_leader(feed.stream, node, error)
            else:
                answered_s = _now_s()
                if not (feed.own_position.skip or subscription.is_full):
                    self._enqueue(feed)
                    return
        subscription.paused.append(feed)

    async def _fetch_into(self, feed: Feed, node: str) -> None:
        stream = feed.stream
        request = (node, feed.subscription.target, stream.shard, feed.own_position)
        async with self._own_requests:
            if stream.leader != node:  # It has failed while this request waited for its turn.
                raise NotOwner(f"shard {stream.shard}: {node} leads it no longer")
            answer = await self.fetch(*request)
        for key, version, packed in answer.rows:
            feed.append(key, version, packed)
        feed.own_position = answer.position
        if feed.error is not None:
            feed.error = None
            feed.subscription.changed.set()  # A waiting consumer must stop counting toward its timeout.
        if stream.leader == node:
            stream.set_error(None)

    async def _confirm_drop(self, feed: Feed) -> bool:
        """Return whether a shard's claim that the watched container was dropped is true. If not, pause for a retry.

        A shard that has forgotten some dropped containers treats every unknown container as dropped, until a node looks
        the container up; see :mod:`gostore.store.db.dropped_containers`.
        """
        target = feed.subscription.target
        allowance_s = self._connection.allowances.allowance_s("watch")
        try:
            async with self._own_requests:
                reply = await self._connection.call("db", "watch", *target.arguments, timeout_s=allowance_s)
        except NotFound:
            return True
        except GoStoreError as error:
            feed.error = Unavailable(f"cannot tell whether the container was dropped: {error.message}")
        else:
            if WatchStart.from_wire(reply.value).container != target.pattern.container:
                return True
            feed.error = Unavailable("the shard did not know the container")
        feed.subscription.changed.set()
        await asyncio.sleep(BACKOFF_S[0])
        return False
