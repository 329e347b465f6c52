"""The controller of the live view, shared by the notebook widgets and the standalone web page.

Theory of operation. Events arrive in the cluster's client thread, which only counts them (``event_digest``). Two
threads of the view (``refresher``) do the rest. One sends the counts to the front end, at most ten times per second.
The other lets the ``source`` read the cluster, immediately after a state change, and publishes what it draws:
``picture`` (the view model) and ``ring`` (the drawing data of the token ring). With ``walkthrough``, which is a write
or a rumour that is being replayed, these hold the whole state, so a page that is opened late or reloaded can start
from them.

Lock order: the source's ``one_moment`` or ``exclusive``, then ``drawing``, then the lock of the events. The client
thread takes only the last, so it never waits for a drawing.
"""

from __future__ import annotations

import sys
import threading
import time
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from gostore.clusters.last_looks import look_together
from gostore.clusters.view_access import has_stopped
from gostore.common.errors import Unavailable
from gostore.viz.cluster.headline_rule import with_stories
from gostore.viz.live.control.controls import Controls
from gostore.viz.live.control.event_digest import EventDigest
from gostore.viz.live.control.refresher import Refresher
from gostore.viz.live.control.simulated_moments import RETRY_S

if TYPE_CHECKING:
    from gostore.viz.cluster.view_model import Picture
    from gostore.viz.live.control.source import Source

TRAITS: Final = ("ring", "picture", "walkthrough")
"""The attributes that hold the state of the front end."""


class FrontEnd(NamedTuple):
    """What a controller needs of its widget or page."""

    publish: Callable[[str, Any], None]
    """Sets a trait."""
    send: Callable[[dict[str, Any]], None]
    """Sends a message to all pages that display the view."""
    send_traits: Callable[[], None]
    keep: Callable[[], None] = lambda: None
    """Stores a static image in the notebook's output."""
    keep_at_rest: Callable[[], None] = lambda: None
    """Stores that image unless the picture is still changing."""
    widget: weakref.ref[Any] | None = None


class LiveViewController:
    """Keeps the state of a live view up to date, and passes the messages of its front end to its parts.

    It draws the first picture at once, and the cluster's errors propagate. :meth:`Refresher.start` begins the updates.
    """

    def __init__(self, front: FrontEnd, create_source: Callable[[LiveViewController], Source]) -> None:
        self.front = front
        self.picture: Picture = {}
        self.ring: dict[str, Any] = {}
        self.walkthrough: dict[str, Any] = {}
        self.drawing = threading.RLock()
        """Keeps an old picture from replacing a newer one."""
        self.has_ended = self.is_closed = False
        self.events = EventDigest()
        self.controls = Controls(self)
        self.source = create_source(self)
        self.refresher = Refresher(self)
        try:
            self.source.open()
        except BaseException:
            self.refresher.close()
            raise

    @property
    def is_live(self) -> bool:
        return not self.has_ended and not (self.refresher.is_suspended and has_stopped(self.source.cluster))

    def check_open(self) -> None:
        """Resume a suspended view. Raises :class:`Unavailable` for a closed one."""
        if self.is_closed:
            raise Unavailable("this view is closed; open another one with cluster.view()")
        self.refresher.resume()

    def publish(self, name: str, value: Any) -> None:
        """Set one of the :data:`TRAITS`."""
        setattr(self, name, value)
        self.front.publish(name, value)

    def publish_picture(self) -> None:
        """Draw what the source has last read."""
        if (moments := self.source.moments) is not None and self.source.subject.selection.places:
            moments.request("look", RETRY_S)
        with self.drawing:
            picture, ring = self.source.draw()
            if ring != self.ring:
                self.publish("ring", ring)
            self.source.recorder.add_picture(picture)
            self.publish("picture", picture)
            if (walkthrough := with_stories(self.picture, self.walkthrough)) != self.walkthrough:
                self.publish("walkthrough", walkthrough)

    def send_tick(self, *, at_once: bool = False, motion: dict[str, Any] | None = None) -> None:
        """Send the events since the last tick. While they are only those of failure detection, most ticks are empty."""
        if (tick := self.events.take_tick(self.source.tick_s, at_once=at_once)) is None:
            return
        if at_once or not tick.is_quiet:
            self.refresher.poll_soon()
        if tick.states:
            self.source.note_changes(tick.states)
        asked_s = self.source.asked_s
        message = {"type": "tick", "pulses": tick.pulses, "lines": tick.lines, "time_s": tick.time_s}
        message |= {"sent_s": time.time(), "waited_s": 0.0 if asked_s is None else time.monotonic() - asked_s}
        if motion is not None:
            message |= {"motion": motion, "time_s": motion["time_s"]}
        if not tick.is_quiet:
            self.source.recorder.add_pulses(tick.time_s, tick.pulses)
        # Send even if nothing happened, so that the front end can distinguish an idle cluster from a dead kernel.
        self.refresher.send_if_seen(message, tick.time_s)

    def catch_up(self) -> None:
        """Draw what has happened since the latest update. This advances no simulation."""
        self.refresher.resume()
        if not self.has_ended:
            self.source.wait_for_events()
            self.send_tick(at_once=True)
            with self.source.one_moment():
                self.source.read()

    def follow_cell(self) -> None:
        """Draw the effects of a cell that has not displayed the view."""
        if not self.refresher.is_suspended:
            self.catch_up()

    def receive(self, content: Any) -> None:
        """Handle a message from the live view's page: a visibility report, or the use of one of its controls."""
        match content:
            case _ if self.is_closed:
                pass
            case {"type": "sight"}:
                self.refresher.note_sight(str(content.get("view"))[:64], is_seen=content.get("seen") is True)
            case _:
                self.controls.handle(content)

    def end(self) -> None:
        """Stop updating, and keep the last picture. Calling it again has no effect."""
        if not self.has_ended:
            self.send_tick()
        with self.drawing:
            if self.has_ended:
                return
            self.has_ended = True
            self.front.keep()
        self.refresher.close()

    def close(self) -> None:
        """End the view, and release its cluster. Calling it again has no effect."""
        if self.is_closed:
            return
        # A widget is also closed when the interpreter ends, at which time a new thread would never start.
        if self.refresher.has_output and not self.has_ended and not sys.is_finalizing():
            look_together([self.follow_cell])
        self.end()
        self.refresher.stop_threads()  # One of them may have ended the view, and still be at work.
        self.is_closed = True
        self.source.release()
