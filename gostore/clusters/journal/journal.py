"""The journal, which collects the events of all nodes in one place and records where events are missing.

Nodes send their events in batches, and each batch states which sequence numbers it covers
(:mod:`gostore.common.events`). The journal checks that the batches of a subscription are contiguous. If they are not,
or if a node died before it had sent all its events, the journal records a :class:`Gap`. Views ignore gaps; a check that
finds one reports "unknown".

``recent``, iteration and files list events in order of arrival. ``of_kind`` sorts them by hybrid logical timestamp.
``select`` and ``table`` use causal stamp order (:mod:`gostore.clusters.journal.causality`), which is correct even if a
wall clock was set back.
"""

from __future__ import annotations

from gostore.common.system.lazy import OWN_MODULES

__lazy_modules__ = OWN_MODULES

import asyncio
from collections import Counter, deque
from collections.abc import Callable, Container, Coroutine, Hashable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NoReturn

from gostore.clusters.journal import journal_file, tables
from gostore.clusters.journal.causality import Causality
from gostore.clusters.journal.event_buffer import EventBuffer, Message, event_of
from gostore.clusters.journal.idle_traffic import IdleTrafficFilter
from gostore.common.errors import BadRequest, NotSupported, Timeout
from gostore.common.events import CATEGORIES, KINDS, Event, ReasonListener
from gostore.common.plural import plural
from gostore.common.sync_wrappers import Runner, SyncTwins, sync_twin
from gostore.common.system.files.local_paths import expand_home
from gostore.common.system.gc_tuning import collection_paused
from gostore.common.system.lazy_views import load_view
from gostore.common.usage_hints import MemberHints, suggests_keywords
from gostore.common.varying import NOTES, is_noted

if TYPE_CHECKING:
    import pandas as pd

    from gostore.public_types import RunPlayer

EVENTS_KEPT_MAX: Final = 200_000
"""Maximum number of events in a journal; beyond it the oldest are dropped. A higher limit keeps a longer history and
costs about half a kilobyte per event.
"""

GAPS_KEPT_MAX: Final = 10_000

CAPTURE_PREFIX: Final = "capture-"
"""The start of the name of a subscription whose events belong in a journal of :attr:`Journal.captures`."""

Where = Callable[[Event], bool]


@dataclass(frozen=True, slots=True)
class Gap:
    """A range of a node's events, ``after < seq <= upto``, that may be missing from the journal.

    ``upto`` is None if the number of missing events is unknown.
    """

    node: str
    incarnation: int
    after: int
    upto: int | None
    reason: str


@dataclass(slots=True)
class _SubscriptionProgress:
    """The progress of one subscription at one node: the incarnation, and the last sequence number received."""

    incarnation: int
    upto: int


class _OfflineRunner:
    """A stub runner for a journal that was loaded from a file. It rejects every attempt to wait for events."""

    async def run(self, coroutine: Coroutine[Any, Any, Any], /) -> NoReturn:
        self.run_sync(coroutine)

    def run_sync(self, coroutine: Coroutine[Any, Any, Any], /) -> NoReturn:
        coroutine.close()
        raise NotSupported("a journal that was read from a file gets no new events: query it instead of waiting")


class Journal(SyncTwins, MemberHints):
    """Collects, stores and queries the events of a cluster. It is available as ``cluster.events``.

    ``runner`` runs the methods that wait, and batches of events arrive on its event loop. The oldest events are dropped
    when the journal is full; see :attr:`forgotten`.
    """

    shares_clock: bool | None = None
    """Whether the ``time_s`` of different nodes of a store can be compared, or None if that is unknown."""

    __reduce__ = object.__reduce__  # type: ignore[assignment]  # A journal from a file can be pickled.

    def __init__(self, runner: Runner, *, kept_max: int = EVENTS_KEPT_MAX) -> None:
        self._runner = runner
        self._kept = EventBuffer(kept_max)
        self.append_message: Callable[[Message], None] = self._kept.add_message
        """Fast path for adding a ``send`` or ``recv`` of a simulated node; see :meth:`trim`. This attribute is rebound
        whenever the subscribers change.
        """
        self._gaps: deque[Gap] = deque(maxlen=GAPS_KEPT_MAX)
        self._feeds: dict[tuple[str, str], _SubscriptionProgress] = {}
        self._subscribers: dict[int, tuple[Callable[[Event], None], Container[str]]] = {}
        self._callbacks: dict[str, tuple[Callable[[Event], None], ...]] = dict.fromkeys(KINDS, ())
        """Maps each kind of event to the callbacks that subscribe to it."""
        self._last_subscriber = 0
        self._causality: tuple[int, Causality] | None = None
        self.captures: dict[str, Journal] = {}
        """The journals of temporary subscriptions, by name. Their events would be duplicates in this journal."""
        self.sampled = 0
        """Number of message events omitted because of a subscription's rate limit, or by :attr:`idle_filter`."""
        self.idle_filter: IdleTrafficFilter | None = None
        self.origin_s = 0.0
        """The ``time_s`` of an event at the cluster's start. It is 0 unless the nodes count the machine's uptime."""
        self.states: Callable[[], Any] | None = None
        """For a user's protocol, returns the :class:`~gostore.clusters.state_history.StateHistory` of the run so
        far.
        """
        self.cluster: Callable[[], Any] = type(None)
        """Returns the cluster whose run the debugger can take over, or None."""
        self.owner: Callable[[], Any] = type(None)
        """Returns the cluster of a user's code that fills this journal, or None. Diagrams ask it for the classes."""
        self.name_of: Callable[[Any], Any] = _unchanged
        """Translates the label of a graph's node to its name, so that queries accept both."""
        self.reason_listeners: list[ReasonListener] = []
        """The listeners to ``me.explain``, which all nodes of a simulated protocol share."""
        self.barrier: Callable[[Callable[[], int]], None] | None = None
        """In a real cluster, waits for the events that the nodes still hold. Its argument counts the arrived ones."""

    # adding events

    def begin(self, subscription: str, node: str, incarnation: int, seq: int) -> None:
        """Record that a node has begun to send events to this journal, starting after its sequence number ``seq``."""
        feed = self._feeds.get((subscription, node))
        if feed is None or feed.incarnation < incarnation:
            self._feeds[subscription, node] = _SubscriptionProgress(incarnation, seq)

    def deliver(
        self, subscription: str, node: str, incarnation: int, after: int, upto: int, sampled: int, events: list[Any],
        *, on_error: Callable[[Exception], None] | None = None,
    ) -> None:  # fmt: skip
        """Add a batch that a node has sent to the journal: all subscribed events with ``after < seq <= upto``.

        Known events are ignored. ``on_error`` receives the exceptions of subscribers, which then cost no event. Raises
        :class:`BadRequest` if the batch is invalid.
        """
        if subscription.startswith(CAPTURE_PREFIX):
            if (capture := self.captures.get(subscription)) is not None:
                capture.deliver("", node, incarnation, after, upto, sampled, events)
            return
        try:
            batch = [Event.from_wire(wire) for wire in events]
        except ValueError as error:
            raise BadRequest(str(error)) from None
        feed = self._feeds.get((subscription, node))
        if feed is not None and incarnation < feed.incarnation:
            return
        if feed is None or feed.incarnation < incarnation:
            feed = self._feeds[subscription, node] = _SubscriptionProgress(incarnation, after)
        if after > feed.upto:
            self._gaps.append(Gap(node, incarnation, feed.upto, after, "the node's buffer was full"))
        for event in batch:
            try:
                if event.seq > feed.upto:
                    self.append(event)
            except Exception as error:
                if on_error is None:
                    raise
                on_error(error)
        if upto > feed.upto:
            self.sampled += sampled
            feed.upto = upto

    def ended(self, node: str, reason: str) -> None:
        """Record that a node has stopped, so an unknown number of its last events may be missing from the journal."""
        for (_, name), feed in list(self._feeds.items()):
            if name == node:
                self._gaps.append(Gap(node, feed.incarnation, feed.upto, None, reason))
        self._feeds = {key: feed for key, feed in self._feeds.items() if key[1] != node}

    def append(self, event: Event) -> None:
        """Add a single event, such as a fault that this program injected, and notify the subscribers."""
        if self.idle_filter is not None and self.idle_filter.omits(event):
            self.sampled += 1
        elif event.kind not in ("reason", "transaction"):  # only views read these
            self._kept.add(event)
        for subscriber in self._callbacks[event.kind]:
            subscriber(event)

    def _append_and_notify(self, message: Message) -> None:
        self.append(event_of(*message))

    def trim(self) -> None:
        """Free the memory of message events that the journal has evicted.

        Callers of :attr:`append_message` must call this periodically.
        """
        self._kept.trim()

    def _since(self, position: int) -> list[Event]:
        """Return the events that arrived after the first ``position`` events and that the journal still holds."""
        return self._kept.latest(self.position - position, lambda event: True)

    def subscribe(self, callback: Callable[[Event], None], kinds: Container[str] = KINDS) -> Callable[[], None]:
        """Call ``callback`` for every new event of these kinds, on the client's event loop; it must not block.

        Args:
            callback: A function of the event.
            kinds: The kinds of events to include, which ``docs/reference/events.md`` lists.

        Returns:
            A function that cancels this.
        """
        self._last_subscriber += 1
        key = self._last_subscriber
        self._subscribers[key] = callback, kinds
        self._index_subscribers()

        def unsubscribe() -> None:
            self._subscribers.pop(key, None)
            self._index_subscribers()

        return unsubscribe

    def _index_subscribers(self) -> None:
        self._callbacks = {
            kind: tuple(callback for callback, kinds in self._subscribers.values() if kind in kinds) for kind in KINDS
        }
        has_subscribers = self._callbacks["send"] or self._callbacks["recv"]
        self.append_message = self._append_and_notify if has_subscribers else self._kept.add_message

    # queries

    def catch_up(self) -> None:
        """Wait for the events that real nodes have published but not sent yet. Queries do this themselves."""
        if self.barrier is not None:
            self.barrier(lambda: self._kept.arrived)

    @property
    def position(self) -> int:
        """The number of events that have arrived so far. Pass it as ``since`` to :meth:`wait_for`."""
        self.catch_up()
        return self._kept.arrived

    @property
    def gaps(self) -> tuple[Gap, ...]:
        """The ranges of events that are known or suspected to be missing."""
        return tuple(self._gaps)

    @property
    def forgotten(self) -> int:
        """Number of events that were dropped to make room for newer ones."""
        return max(0, self.position - self._kept.size_max)

    @property
    def complete(self) -> bool:
        """Whether the journal has every event: none was lost in transit, omitted by sampling or evicted."""
        # `forgotten` comes first, because it waits for the nodes' latest batches.
        return not self.forgotten and not self._gaps and not self.sampled

    def __len__(self) -> int:
        return min(self.position, self._kept.size_max)

    def __iter__(self) -> Iterator[Event]:
        self.catch_up()
        return iter(self._kept.read())

    def recent(
        self, count: int = 20, *, kinds: Iterable[str] | None = None, node: str | None = None, wait: bool = True
    ) -> list[Event]:
        """Return the last ``count`` events in order of arrival, oldest first.

        Args:
            count: The largest number of events to return.
            kinds: The kinds of events to include, which ``docs/reference/events.md`` lists.
            node: The node that has published the event, or None for any.
            wait: If false, the call does not :meth:`catch_up` first. Pass that if you hold a lock that a subscriber
                needs.
        """
        wanted = _check_kinds(kinds)
        node = self.name_of(node)
        if wait:
            self.catch_up()
        return self._kept.latest(count, lambda e: (wanted is None or e.kind in wanted) and node in (None, e.node))

    def of_kind(self, *kinds: str, node: str | None = None, where: Where | None = None) -> list[Event]:
        """Return all events of these kinds, sorted by timestamp.

        Args:
            *kinds: The kinds of events to include, which ``docs/reference/events.md`` lists.
            node: The node that has published the event, or None for any.
            where: A function of an event that returns whether to include it.

        Raises:
            BadRequest: A kind does not exist.
        """
        wanted = _check_kinds(kinds)
        node = self.name_of(node)
        matching = [e for e in self if wanted is not None and e.kind in wanted and node in (None, e.node)]
        return sorted((e for e in matching if where is None or where(e)), key=lambda e: (e.stamp, e.node, e.seq))

    def names_of(self, nodes: Iterable[Hashable] | None) -> list[str] | None:
        """Return the names of nodes that are given by name or label.

        Args:
            nodes: The names or labels. None stands for all nodes, and stays None.
        """
        return None if nodes is None else [self.name_of(node) for node in nodes]

    # causality

    def causality(self) -> Causality:
        """Return the happened-before relation of the current events. It is cached until the next event arrives."""
        position = self.position
        if self._causality is None or self._causality[0] != position:
            self._causality = (position, Causality(self))
        return self._causality[1]

    def happens_before(self, a: Event, b: Event) -> bool:
        """Return whether ``a`` happened before ``b``, according to program order, messages and causes.

        The result is also False if the events between them were not collected; collect the category ``message``
        completely to avoid this.

        Args:
            a: The event that may be the earlier one.
            b: The event that may be the later one.

        Raises:
            BadRequest: An event is not, or no longer, in the journal.
        """
        return self.causality().happens_before(a, b)

    def causal_past(self, event: Event) -> list[Event]:
        """Return all events that happened before ``event``, with causes before effects.

        Args:
            event: An event of this journal.

        Raises:
            BadRequest: The event is not in the journal.
        """
        return self.causality().past(event)

    @suggests_keywords
    def select(
        self,
        *kinds: str,
        nodes: Iterable[str] | None = None,
        categories: Iterable[str] | None = None,
        since_s: float | None = None,
        until_s: float | None = None,
    ) -> list[Event]:
        """Return the events that match the kinds, nodes, categories and ``since_s <= time_s <= until_s``.

        The order is consistent with happened-before, and otherwise follows the timestamps.

        Args:
            *kinds: The kinds of events to include, which ``docs/reference/events.md`` lists.
            nodes: The nodes whose events are included, or None for all.
            categories: The categories of events to include, or None for all.
            since_s: The earliest ``time_s`` to include.
            until_s: The latest ``time_s`` to include.

        Raises:
            BadRequest: A kind or a category does not exist.
        """
        causality = self.causality()
        indexes = select_indexes(causality, kinds, self.names_of(nodes), categories, since_s, until_s)
        return [causality.events[index] for index in indexes]

    @suggests_keywords
    def table(
        self,
        *kinds: str,
        nodes: Iterable[str] | None = None,
        categories: Iterable[str] | None = None,
        since_s: float | None = None,
        until_s: float | None = None,
        plain: bool = False,
    ) -> pd.DataFrame:
        """Return the events that :meth:`select` would return as a ``pandas.DataFrame``, one event per row.

        Args:
            *kinds: The kinds of events to include, which ``docs/reference/events.md`` lists.
            nodes: The nodes whose events are included, or None for all.
            categories: The categories of events to include, or None for all.
            since_s: The earliest ``time_s`` to include.
            until_s: The latest ``time_s`` to include.
            plain: If true, each column has a single type, as ``to_parquet`` and ``to_feather`` require.

        Returns:
            A table whose index ``order`` is the event's position among all events of the journal, in a total order that
            is consistent with happened-before. The columns are ``stamp``, ``time_s``, ``node``, ``seq``, ``kind``,
            ``category``, ``id`` and ``cause`` ((node, number), or None), then the events' fields, and
            ``cluster_time_s``, the time on the clock of ``cluster.time_s``. A table without events has the fields of
            the kinds, or else of the categories, that you have named.

        Raises:
            BadRequest: A kind or a category does not exist.
            NotSupported: pandas is not installed.
        """
        causality = self.causality()
        categories = None if categories is None else tuple(categories)
        indexes = select_indexes(causality, kinds, self.names_of(nodes), categories, since_s, until_s)
        asked = kinds or [kind for kind, (category, _) in KINDS.items() if category in (categories or ())]
        return tables.table(causality, indexes, plain=plain, origin_s=self.origin_s, kinds=asked)

    # files

    def save(self, path: str | Path) -> None:
        """Write the events and the ranges of missing ones to a file of JSON lines
        (:mod:`gostore.clusters.journal.journal_file`).

        Args:
            path: The file to write.

        Raises:
            OSError: The file cannot be written.
            BadRequest: An event is too large, or is nested too deeply.
        """
        events = tuple(self)
        gaps = [[gap.node, gap.incarnation, gap.after, gap.upto, gap.reason] for gap in self._gaps]
        header: dict[str, Any] = {
            "events": len(events),
            "position": self.position,
            "sampled": self.sampled,
            "gaps": gaps,
        }
        header |= {"origin_s": self.origin_s} if self.origin_s else {}
        header |= {} if self.shares_clock is None else {"shares_clock": self.shares_clock}
        journal_file.write(Path(expand_home(path)), header, events)

    @classmethod
    def load(cls, path: str | Path) -> Journal:
        """Read a file written by :meth:`save`. The result can be queried, but receives no further events.

        Raises ``OSError``, and a :class:`BadRequest` that names the faulty line.
        """
        header, events = journal_file.read(Path(expand_home(path)))
        journal = cls(_OfflineRunner(), kept_max=len(events))
        journal._kept.restore(events, max(header["position"], len(events)))
        journal._gaps.extend(Gap(*gap) for gap in header["gaps"])
        journal.sampled = header["sampled"]
        journal.origin_s = origin_s if isinstance(origin_s := header.get("origin_s"), float) else 0.0
        journal.shares_clock = is_shared if isinstance(is_shared := header.get("shares_clock"), bool) else None
        return journal

    def play(self, *, title: str = "", by_time: bool = False) -> RunPlayer:
        """Play the run back in a notebook: a user's protocol in the debugger, other runs with a time slider.

        Args:
            title: The title of the player.
            by_time: If true, a protocol gets the time slider too.

        Returns:
            The player, which a notebook displays as a widget.

        Raises:
            BadRequest: The journal is empty.
            NotSupported: The notebook packages are not installed.
        """
        with collection_paused():
            is_protocol = self.states is not None or any(event.data.get("service") == "protocol" for event in self)
        return load_view("Steps" if is_protocol and not by_time else "Recording", "play")(self, title=title)

    def counts(self) -> dict[str, int]:
        """Return the number of events of each kind, most frequent first."""
        return dict(Counter(event.kind for event in self).most_common())

    async def wait_for(
        self,
        *kinds: str,
        node: str | None = None,
        where: Where | None = None,
        since: int | None = None,
        timeout_s: float = 10.0,
    ) -> Event:
        """Wait for an event of one of these kinds, from this node, for which ``where`` returns true.

        Args:
            *kinds: The kinds of events to include, which ``docs/reference/events.md`` lists.
            node: The node that has published the event, or None for any.
            where: A function of an event that returns whether to include it.
            since: The position from which events count; by default from now on. To avoid missing an event, read
                :attr:`position` before you cause it, and pass that here.
            timeout_s: How long to wait before ``Timeout`` is raised. In a simulation, this is virtual time.

        Returns:
            The first such event.

        Raises:
            Timeout: No such event has arrived. The message lists those that arrived instead.
        """
        wanted = _check_kinds(kinds)
        node = self.name_of(node)
        start = self.position if since is None else since
        arrived: asyncio.Future[Event] = asyncio.get_running_loop().create_future()

        def look(event: Event) -> None:
            fits = (wanted is None or event.kind in wanted) and node in (None, event.node)
            if fits and (where is None or where(event)) and not arrived.done():
                arrived.set_result(event)

        unsubscribe = self.subscribe(look)
        try:
            for event in self._since(start):
                look(event)
            async with asyncio.timeout(timeout_s):
                return await arrived
        except TimeoutError:
            counts = Counter(event.kind for event in self._since(start))
            received = ", ".join(f"{kind} {count}" for kind, count in counts.most_common(8)) or "nothing"
            expected = " or ".join(kinds) or "any event"
            raise Timeout(
                f"no {expected}{f' of {node}' if node else ''} within {timeout_s:g} s; received: {received}"
            ) from None
        finally:
            unsubscribe()

    wait_for_sync = sync_twin(wait_for)

    def statistics(self) -> dict[str, int]:
        """Return how many events were received, kept, dropped and omitted by sampling, and the number of gaps."""
        return {
            "events": self.position,
            "kept": len(self),
            "forgotten": self.forgotten,
            "sampled": self.sampled,
            "gaps": len(self._gaps),
        }

    def __repr__(self) -> str:
        if is_noted(self._runner):
            NOTES.add_value(f"{len(self):,}", "<Journal: ")
        return f"<Journal: {plural(len(self), 'event')}{'' if self.complete else ', incomplete'}>"


def _unchanged(node: Any) -> Any:
    return node


def select_indexes(
    causality: Causality,
    kinds: Iterable[str] = (),
    nodes: Iterable[str] | None = None,
    categories: Iterable[str] | None = None,
    since_s: float | None = None,
    until_s: float | None = None,
) -> list[int]:
    """Return the indexes in ``causality.events`` of the events that match the filters of :meth:`Journal.select`."""
    wanted_kinds = _check_kinds(kinds)
    wanted = None if categories is None else frozenset(categories)
    for category in sorted(wanted or ()):
        if category not in CATEGORIES:
            raise BadRequest(f"category {category!r} does not exist; existing categories: {', '.join(CATEGORIES)}")
    named = None if nodes is None else frozenset(nodes)
    return [
        index
        for index, event in enumerate(causality.events)
        if (wanted_kinds is None or event.kind in wanted_kinds)
        and (named is None or event.node in named)
        and (wanted is None or event.category in wanted)
        and (since_s is None or event.time_s >= since_s)
        and (until_s is None or event.time_s <= until_s)
    ]


def _check_kinds(kinds: Iterable[str] | None) -> frozenset[str] | None:
    if kinds is None:
        return None
    wanted = frozenset(kinds)
    for kind in sorted(wanted):
        if kind not in KINDS:
            raise BadRequest(f"event kind {kind!r} does not exist; existing kinds: {', '.join(sorted(KINDS))}")
    return wanted or None


def has_noted_events(journal: Journal) -> bool:
    """Return whether a journal's events vary between runs, and are noted for nbval (:mod:`gostore.common.varying`)."""
    return is_noted(journal._runner)
