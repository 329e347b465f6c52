"""What the user follows in a view: a selected file, keys or node, and a marker on the token ring."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from gostore.common.errors import BadRequest, GoStoreError, NotFound, NotSupported
from gostore.viz.live.key_markers import Location, Mark, file_mark, key_mark
from gostore.viz.live.lecture_demos import FAILS
from gostore.viz.store_table.table import Selection

if TYPE_CHECKING:
    from gostore.clusters.index import StoreIndex
    from gostore.clusters.index.reader import ClusterIndex
    from gostore.clusters.index.records import KeyPlace
    from gostore.viz.live.control.source import Source

TEXT_MAX: Final = 4096
PLACES_MAX: Final = 4
"""The most keys that are followed at once, and the most containers that are listed for one."""
POLL_AGE_S_MAX: Final = 1.0
NEEDS_STORE: Final = "only the store's view has files, keys and members; use gs.launch(5).view()"


class Subject:
    """Looks up what the user names, and hands it to the source. ``locator`` finds the marker again as data moves."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self.selection = Selection()
        self.mark: Mark | None = None
        self.locator: Callable[[], Mark] | None = None

    def follow(self, target: str, *, container: str | None = None) -> None:
        """Show a file, a key or a node in the store's table, and keep it up to date. Nothing is written.

        A key shows each replica's value, role and log. Saved films and notebooks then contain these values.

        Args:
            target: A path that starts with ``/``, the name of a node, or else a key. Several keys are separated by
                ``", "``. The table says so if a file or key does not exist yet. ``""`` follows nothing. A key
                may start with ``/`` too, unless a file has that path.
            container: The container of the key; by default, all are searched. With it, any target is a key.

        Raises:
            BadRequest: The target is not a string of valid Unicode, or is too long.
            NotFound: The container does not exist.
            NotSupported: The view does not show the store.
        """
        source = self._source
        self.index()
        if not isinstance(target, str) or len(target) > TEXT_MAX:
            raise BadRequest(f"target = {target!r:.40}: expected a path, key or node of up to {TEXT_MAX:,} characters")
        try:
            target.encode()
        except UnicodeEncodeError:
            raise BadRequest(f"target = {target!r:.40}: expected valid Unicode; remove the lone surrogate") from None
        source.show_now()
        shown = self.selection
        is_last_state = source.view.has_ended and (target, container) == (shown.text, shown.container)
        self._replace_with(shown if is_last_state else self._look_up(target, container))

    def show_key(self, key: str, container: str | None = None) -> None:
        """Mark an object's shard and its holders on the token ring or, without ``container``, a key's preference list.

        Errors from the cluster propagate.

        Args:
            key: Any key. No object needs to have it.
            container: The container of the object. Without one, the mark does not say where any data is.
        """
        options = {} if container is None else {"container": container}

        def read(store: ClusterIndex, found: Location) -> Location:
            if "shard" in found:  # It stays known while the catalogue of containers is down.
                return {**found, **store.locate_shard(found["shard"])}
            return store.locate(found.get("key", key), container)

        self._track(key, lambda: self._source.cluster.locate_sync(key, **options), read, key_mark)

    def show_file(self, path: str) -> None:
        """Mark where a file is stored on the live view's token ring, and highlight its replicas.

        Errors from the cluster propagate.

        Args:
            path: The file's path in the cluster.
        """
        source = self._source
        self._track(
            path,
            lambda: source.cluster.locate_file_sync(path),
            lambda store, _: store.locate_file(str(path)),
            file_mark,
        )
        source.select(Selection(path, "files"))

    def show_nothing(self) -> None:
        """Stop following a file, key or node, remove its marker from the ring, and close a replay."""
        if not self._source.view.is_closed:
            self._replace_with(Selection())

    def index(self) -> StoreIndex:
        self._source.view.check_open()
        if self._source.index is None:
            raise NotSupported(NEEDS_STORE)
        return self._source.index

    def _replace_with(self, selection: Selection) -> None:
        self._source.close_walkthrough()
        self.locator = None
        self._source.show_mark(None)
        self._source.select(selection)

    # the selection

    def _look_up(self, text: str, container: str | None) -> Selection:
        if not text:
            return Selection()
        if container is None and text.startswith("/"):
            is_key = not self.index().file(text) and any(place.exists for place in self._places_of(text, None))
            if not is_key:
                return Selection(text, "files")
        if container is None and text in self._source.selectable_names():
            return Selection(text, "members")
        return self._with_replicas(self._look_up_keys(text, container))

    def renewed(self, selection: Selection, *, has_changed: bool) -> Selection:
        """Read selected keys again. They are searched for only if the store has changed, or they were not found."""
        if has_changed or not all(places and places[0].exists for places in selection.places.values()):
            with contextlib.suppress(GoStoreError):  # the shard's line tells why it does not answer
                selection = self._look_up_keys(selection.text, selection.container)
        return self._with_replicas(selection)

    def _with_replicas(self, selection: Selection) -> Selection:
        from gostore.clusters.index.replicas import read_replicas  # the view of a protocol loads no store

        before = self.selection.replicas or {}
        replicas = read_replicas(self.index(), selection.places, before) if self._source.shows_values else None
        return replace(selection, replicas=replicas)

    def _look_up_keys(self, text: str, container: str | None) -> Selection:
        places = {text: self._places_of(text, container)}
        keys = text.split(", ")
        if 1 < len(keys) <= PLACES_MAX and not any(place.exists for place in places[text]):
            places = {key: self._places_of(key, container) for key in keys}
        return Selection(text, "database", container, places)

    def _places_of(self, key: str, container: str | None) -> list[KeyPlace]:
        places = [place for place in self.index().find_key(key) if container in (None, place.container)]
        if container is not None and not places:
            raise NotFound(f"no reachable node has the container {container!r:.40}; leave out container= to search all")
        # A deleted key stays where it was followed, because its log and its stale copies are there.
        shown = self.selection.places.get(key, ()) if container == self.selection.container else ()
        former = [place for place in places if any(place.container == old.container for old in shown)]
        return ([place for place in places if place.exists] or former or places)[:PLACES_MAX]

    # the marker

    def locate(self, text: str) -> None:
        """Mark what the user has typed. The marker shows an error."""
        try:
            if not text:
                self.show_nothing()
            elif text.startswith("/"):
                self.show_file(text)
            else:
                self.show_key(text)
        except FAILS as error:
            self.locator = None
            self._source.show_mark({"name": text, "error": str(error)})

    def _track(
        self,
        name: str,
        ask: Callable[[], Location],
        read: Callable[[ClusterIndex, Location], Location],
        mark_of: Callable[[str, Location], Mark],
    ) -> None:
        """Keep a marker up to date. A store's index is ``read``, so that the marker agrees with the table."""
        source = self._source
        source.view.check_open()
        store = source.store
        found: Location = {}
        if store is not None and isinstance(name, str):
            with store.polling, contextlib.suppress(*FAILS):
                store.poll()
                found = read(store, found)
        found = found or ask()  # The cluster has the precise error.

        def locate() -> Mark:
            if store is None:
                return mark_of(name, ask())
            if source.index is None:  # The view of a service does not poll by itself.
                store.poll(POLL_AGE_S_MAX)
            try:
                return mark_of(name, read(store, found))
            except NotFound as error:
                return {"name": name, "error": str(error)}

        source.close_walkthrough()
        self.locator = locate
        source.show_mark(mark_of(name, found))

    def renew_mark(self) -> None:
        if (locate := self.locator) is not None:
            with contextlib.suppress(*FAILS):
                mark = locate()
                with self._source.view.drawing:
                    self.mark = mark if self.locator is locate else self.mark
