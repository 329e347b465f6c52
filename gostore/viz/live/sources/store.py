"""The source of the store's view, which adds the table (:mod:`gostore.viz.store_table`) to the ring."""

from __future__ import annotations

import math
import time
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.view_access import has_stopped
from gostore.common.errors import BadRequest, NotFound
from gostore.common.events import EVENT_KEYS_MAX
from gostore.viz.live.control.simulated_moments import GAP_S
from gostore.viz.live.sources.snapshots import SnapshotSource
from gostore.viz.live.sources.store_requests import send_request
from gostore.viz.status.recent_events import format_clock
from gostore.viz.store_table.key_requests import KeyRequests
from gostore.viz.store_table.later_events import has_unnamed_fault, latest_actions
from gostore.viz.store_table.open_row import OpenRow
from gostore.viz.store_table.replays import repair_replay, rumour_replay, transaction_replay
from gostore.viz.store_table.service_rows import service_rows
from gostore.viz.store_table.table import ROWS, Selection, live_table

if TYPE_CHECKING:
    from gostore.clusters.index import StoreIndex
    from gostore.store.client.connection import Connection
    from gostore.viz.cluster.view_model import Picture
    from gostore.viz.live.control.controller import LiveViewController
    from gostore.viz.live.walkthrough import Walkthrough

_ROW_OF: Final = {titles["service"]: name for name, titles in ROWS.items()}


class StoreSource(SnapshotSource):
    """Keeps the store's table, and follows a path, a key or a node in it.

    A web page has neither ``shows_values`` by default nor ``has_requests``, because its readers need no secret.
    """

    def __init__(
        self, view: LiveViewController, cluster: Any, update_s: float, *, shows_values: bool, has_requests: bool
    ) -> None:
        from gostore.clusters.index import store_index  # the view of a protocol loads no store

        super().__init__(view, cluster, update_s)
        self.index = store_index(cluster)
        self.row = OpenRow()
        self.shows_values = shows_values
        self._has_requests = has_requests
        self._requests: KeyRequests | None = None
        self._observed: Connection | None = None
        self._has_request_changed = False
        self._replayed: tuple[int | None, float] = None, math.inf
        """The id of the latest walkthrough, and the order of the last event that belongs to it."""
        self._drawn_counts: Mapping[str, int] = {}
        self._read_counts: Mapping[str, int] = {}
        self._short_chunks = 0
        self._last_live: Picture | None = None

    @property
    def _index(self) -> StoreIndex:
        assert self.index is not None, "the view is closed"
        return self.index

    # replays

    def follow_transaction(self, *keys: str) -> None:
        """Replay the latest transaction step by step, from its locks to its commit or abort. Nothing is written.

        Args:
            *keys: Keys that the transaction must have touched. Only its first eight keys in each shard are known. A
                shard that refuses it names a single key, so one of these keys suffices for such a transaction.

        Raises:
            BadRequest: A key is not a string.
            NotFound: There was no such transaction since the view was opened.
            NotSupported: The view does not show the store.
        """
        if not all(isinstance(key, str) for key in keys):
            raise BadRequest(f'keys = {keys!r:.60}: expected strings, as in follow_transaction("alice", "bob")')
        self._replay_transaction(keys, None)

    def _replay_transaction(self, keys: Collection[str], container: str | None) -> None:
        index = self.current_index()
        found = index.activity.transactions(keys, container=container)
        if not found:
            which = f" on {', '.join(map(repr, keys))}" if keys else ""
            limit = f", and name only its first {EVENT_KEYS_MAX} keys in a shard" if keys else ""
            raise NotFound(f"no recent transaction{which} has been observed; run one while the view is open{limit}")
        self.replays.play(transaction_replay(index, self.view.picture, found[0]))

    def follow_repair(self) -> None:
        """Replay step by step how the latest repair has copied chunks, with the followed file on top.

        Raises:
            NotFound: No chunk was copied since the view was opened.
            NotSupported: The view does not show the store.
        """
        index = self.current_index()
        repair = index.activity.repair()
        if repair is None or not repair.copies:
            raise NotFound("no repair has been observed; kill a node that holds chunks, and call wait_settled()")
        self.replays.play(repair_replay(index, self.view.picture, repair, self.subject.selection.text_in("files")))

    def replay_row(self, what: str) -> None:
        selection = self.subject.selection
        if what == "transaction":
            self._replay_transaction(selection.places, selection.container)
        elif what == "repair":
            self.follow_repair()
        else:
            rumour = self.cluster.follow_rumour(selection.text_in("members") or None)
            self.replays.play(rumour_replay(self.current_index(), self.view.picture, rumour))

    def show_walkthrough(self, walkthrough: Walkthrough) -> None:
        is_new = walkthrough["id"] != self._replayed[0]
        if is_new and walkthrough["kind"] == "write":  # It has just ended, and its last events may still be under way.
            self._replayed = walkthrough["id"], self.current_index().activity.history.order
        elif is_new:
            rumour = self.replays.rumour
            order = self._index.activity.order_of(rumour.arrivals[0].event) if rumour else walkthrough["order"]
            self._replayed = walkthrough["id"], order
        super().show_walkthrough(walkthrough)
        if is_new and self._events_since_replay():
            self.redraw()

    def _events_since_replay(self) -> str:
        """Return the latest events that have followed the open walkthrough, in words, or ""."""
        if not (walkthrough := self.view.walkthrough):
            return ""
        actions = latest_actions(
            self._index.activity, self.view.events.past, has_writes=walkthrough["kind"] != "rumour"
        )
        return "; ".join(words for order, words in actions if order > self._replayed[1])

    def current_index(self) -> StoreIndex:
        self.view.check_open()
        self.wait_for_events()
        self.show_now()
        return self._index

    # the selection and the open row

    def handle(self, content: Any) -> None:
        perform = self.view.controls.perform
        match content:
            case {"type": "select", "text": str(text)}:
                perform("select", lambda: self.subject.follow(text.strip()))
            case {"type": "row", "row": "files" | "database" | "members" | None as row}:
                self.choose_row(row)
            case {"type": "replay_row", "what": str(what)}:
                perform("replay_row", lambda: self.replay_row(what))
            case {"type": "request", "node": str(node), "text": str(text)} if self._has_requests:
                perform("request", lambda: self._send_request(node, text), node)
            case _:
                super().handle(content)

    def select(self, selection: Selection) -> None:
        with self.view.drawing:
            if selection.text != self.subject.selection.text:
                self._stop_observing()
                self._requests = None
            self.subject.selection = selection
            self.row.follow(selection.row)
            self._observe_requests()
        self.redraw()
        self.report_traits()

    def choose_row(self, row: object) -> None:
        if not (row is None or (isinstance(row, str) and row in ROWS)):
            raise BadRequest(f"open_row = {row!r:.40}: expected {', '.join(map(repr, ROWS))} or None")
        self.close_walkthrough()
        with self.view.drawing:
            self.row.choose(row)
        self.redraw()
        self.report_traits()

    def report_traits(self) -> None:
        self.view.front.publish("open_row", self.row.name)
        self.view.front.publish("selection", self.subject.selection.text)

    # requests

    def _observe_requests(self) -> None:
        """Observe the client while keys are followed. At other times, its calls cost nothing more."""
        places = self.subject.selection.places
        shards = {(place.container, key): place.shard for key in places for place in places[key]}
        connection = self.store.connection if self.store and self._has_requests and not self.view.has_ended else None
        if self._requests is None and shards and connection is not None:
            self._requests = KeyRequests(connection.env.wall_ms, self._on_request)
            self._observed = connection
            connection.observers.append(self._requests)
        if self._requests is not None:
            self._requests.shards = shards

    def _stop_observing(self) -> None:
        if self._observed is not None and self._requests in self._observed.observers:
            self._observed.observers.remove(self._requests)
        self._observed = None

    def _on_request(self) -> None:
        self._has_request_changed = True
        if (moments := self.moments) is not None:
            moments.request("look", GAP_S)

    def _send_request(self, node: str, text: str) -> None:
        if (requests := self._requests) is None or not requests.shards or self._observed is None:
            raise BadRequest("no key is followed; type a key of an existing container, and press Follow")
        send_request(self.cluster, self._observed, requests.shards, node, text, self.view.refresher.snapshots.nudge)

    def unsubscribe(self) -> None:
        with self.view.drawing:
            self._stop_observing()
        super().unsubscribe()

    def resume(self) -> None:
        self._requests = None  # They would have a gap.
        super().resume()

    # keeping the table up to date

    def open(self) -> None:
        super().open()
        self.report_traits()

    def _update(self) -> None:
        super()._update()
        self.report_traits()

    def _take_first_snapshot(self) -> dict[str, Any]:
        snapshot = super()._take_snapshot()
        self._index.follow()
        return self._with_inventory(snapshot)

    def _take_snapshot(self, age_s_max: float = 0.0) -> dict[str, Any]:
        return self._with_inventory(super()._take_snapshot(age_s_max))

    def _with_inventory(self, snapshot: dict[str, Any]) -> dict[str, Any]:
        """Read the followed keys, and give the snapshot the index's health, so that headline and table agree."""
        counts = dict(self._index.activity.counts)
        has_changed = counts != self._read_counts
        self._read_counts = counts
        if (selection := self.subject.selection).places:
            renewed = self.subject.renewed(selection, has_changed=has_changed)
            if not has_stopped(self.cluster):  # Stopped nodes answer nothing, which would erase the values.
                with self.view.drawing:
                    if self.subject.selection is selection:
                        self.subject.selection = renewed
                    self._observe_requests()
        return self._index.with_chunk_health(snapshot)

    def _changes_silently(self) -> bool:
        picture = self.view.picture
        if super()._changes_silently() or picture["table"].get("services"):  # No event tells of a service's calls.
            return True
        if self._has_request_changed or ((requests := self._requests) and requests.waiting):
            return True
        # No event tells that a follower has caught up, or that a leader without a majority has stored an entry.
        for shard in (self.subject.selection.replicas or {}).values():
            if picture["links"] or len({(report.applied, report.last) for report in shard.reports.values()}) > 1:
                return True
        return self._index.activity.counts != self._read_counts or self.row.is_due(time.monotonic())

    def _draw_cluster(self) -> tuple[Picture, dict[str, Any]]:
        if self.store is None:  # A poll updates the index itself.
            self._index.update(self.snapshot)
        picture, ring = super()._draw_cluster()
        story = picture["story"]
        self._add_table(picture, ring)
        if picture["status"] != "stopped":
            self._last_live = picture
        elif self._last_live is not None:
            picture["story"] = story | {"more": self._describe_last(self._last_live)}
        return picture, ring

    def _describe_last(self, last: Picture) -> str:
        if self._has_last_look:
            return f"This is its last state. {last['story']['head']}"
        return f"Its data was last read at {format_clock(last['time_s'], digits=2)}, and may have changed since."

    def _add_table(self, picture: Picture, ring: Mapping[str, Any]) -> None:
        index, past = self._index, self.view.events.past
        clock = picture["clock"]
        is_still = clock is not None and not (clock["playing"] or clock["held"])
        self.row.note_activity(self._take_active_rows(index), time.monotonic(), is_still=is_still)
        self._has_request_changed = False
        table = live_table(index, picture, self.subject.selection, self.row.name, past, self._requests)
        picture["table"] = table | {"choices": self.row.choices}
        row = table["rows"][table["open"]]
        picture.update(story=row["story"], subject=row["subject"])
        if since := self._events_since_replay():
            label = "Replay of an earlier moment:"
            since = f"Since then: {since}."
            if picture["faults"] and has_unnamed_fault(index.activity, past, self._replayed[1]):
                since += f" Now: {picture['faults']}"
            picture["overtaken"] = {"id": self._replayed[0], "label": label, "since": since}
        if self._requests is not None and picture["status"] != "stopped":
            picture["request_kinds"] = ["get", "set 8"]
        if services := service_rows(self.snapshot, picture["table"]["columns"]):
            picture["table"]["services"] = services
        if ring.get("tokens") and (dots := index.dots()):
            picture["chunks"] = dots

    def _take_active_rows(self, index: StoreIndex) -> list[str]:
        counts = dict(index.activity.counts)
        active = [service for service, count in counts.items() if count != self._drawn_counts.get(service, 0)]
        active.sort(key=lambda service: service == index.activity.latest)
        short_chunks = index.totals().short_chunks
        if not self._drawn_counts:  # A cluster's start is no news.
            active = [service for service in active if service != "cls"]
        # A repair matters more than the news of the failure behind it, and than a write that still awaits its turn.
        is_repairing = short_chunks != self._short_chunks or (short_chunks and "cls" in active)
        if is_repairing or (short_chunks and index.expects_repair()):
            active = ["fs"]
        self._drawn_counts = counts
        self._short_chunks = short_chunks
        return [_ROW_OF[service] for service in active]
