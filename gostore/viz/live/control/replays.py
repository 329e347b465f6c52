"""Replays a write, a read or a rumour in slow motion, as a *walkthrough* (:mod:`gostore.viz.live.walkthrough`)."""

from __future__ import annotations

import contextlib
import itertools
from typing import TYPE_CHECKING, Any, Final

from gostore.clusters.journal.event_clock import clock_of
from gostore.common.errors import NotFound, NotSupported
from gostore.viz.cluster.headline_rule import with_stories
from gostore.viz.live.walkthrough import Walkthrough, rumour_walkthrough, without_durations, write_walkthrough
from gostore.viz.status.recent_events import EVENTS_MAX

if TYPE_CHECKING:
    from gostore.clusters.journal.followed_write import FollowedRead, FollowedWrite
    from gostore.clusters.journal.rumour import Rumour
    from gostore.viz.live.control.source import Source

SAMPLE_PATH: Final = "/sample.txt"
"""The file whose write is followed if the user names none."""

_ids: Final = itertools.count(1)


class Replays:
    """Builds the walkthroughs of a source. ``rumour`` is the one that is shown, if any."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self.rumour: Rumour | None = None

    def follow_write(self, /, target: str = SAMPLE_PATH, *value: object, **options: object) -> FollowedWrite:
        """Perform one write, play its hops in slow motion, and return them.

        Args:
            target: The path of a file, starting with ``/``, or a key.
            *value: The content or value to write. Without one, no existing data changes.
            **options: ``container``, ``consistency``, ``via`` and ``timeout_s``, as for ``cluster.follow_write``.

        Raises:
            BadRequest: An argument is invalid.
            NotSupported: The cluster does not run the store.
        """
        write: FollowedWrite = self._store().follow_write_sync(target, *value, **options)
        self.play(write_walkthrough(write, 0))
        return write

    def follow_read(self, /, target: str, **options: object) -> FollowedRead:
        """Perform one read, play its hops in slow motion, and return them.

        Args:
            target: The path of a file, starting with ``/``, or a key.
            **options: ``container``, ``consistency``, ``via`` and ``timeout_s``, as for ``cluster.follow_read``.

        Raises:
            BadRequest: An argument is invalid.
            NotSupported: The cluster does not run the store.
        """
        read: FollowedRead = self._store().follow_read_sync(target, **options)
        self.play(write_walkthrough(read, 0))
        return read

    def follow_rumour(self, node: str | None = None, state: str | None = None, *, epoch: int | None = None) -> Rumour:
        """Play in slow motion how a membership change has spread, and return it. By default this is the latest change.

        Args:
            node: The node whose membership has changed.
            state: Its new state, such as ``"offline"`` or ``"online"``.
            epoch: The epoch of the membership view with the change.

        Raises:
            NotFound: The cluster's events have no such change.
            NotSupported: The cluster does not run the store.
        """
        rumour: Rumour = self._store().follow_rumour(node, state, epoch=epoch)
        self._source.show_rumour(rumour)
        return rumour

    def play(self, replay: Walkthrough) -> None:
        self.rumour = None
        self._source.show_walkthrough(replay | {"id": next(_ids)})

    def play_rumour(self, rumour: Rumour, number: int | None = None) -> None:
        """Play a rumour from its start or, with the ``number`` of the walkthrough that shows it, extend that."""
        self.rumour = rumour
        changes = self._source.cluster.journal.recent(EVENTS_MAX, kinds=["member"])
        nodes = [node["id"] for node in self._source.view.picture["nodes"]]
        self._source.show_walkthrough(rumour_walkthrough(rumour, number or next(_ids), changes, nodes))

    def extend_rumour(self) -> None:
        """Add the nodes that the displayed rumour has reached since it was traced."""
        shown = self.rumour
        number = self._source.view.walkthrough.get("id")
        if shown is not None and number is not None:
            with contextlib.suppress(NotFound):  # the journal has dropped its events
                rumour = self._store().follow_rumour(shown.member, epoch=shown.epoch)
                if self.rumour is shown:
                    self.play_rumour(rumour, number)

    def publish(self, walkthrough: Walkthrough) -> None:
        source = self._source
        if not clock_of(source.cluster.journal, None).has_durations:
            walkthrough = without_durations(walkthrough)
        with source.view.drawing:
            source.view.publish("walkthrough", with_stories(source.view.picture, walkthrough))
            source.recorder.film.add_walkthrough(walkthrough)

    def _store(self) -> Any:
        self._source.view.check_open()
        if not hasattr(self._source.cluster, "follow_rumour"):
            raise NotSupported(
                "only a cluster that runs the store has writes and gossip to follow; use cluster.space_time()"
            )
        return self._source.cluster
