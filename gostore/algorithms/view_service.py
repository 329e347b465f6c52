"""A layer in which one node tells all others which server is the primary, and which the backup."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass
from typing import Final

import gostore as gs

PINGS_PER_TIMEOUT: Final = 5


DEAF_PINGS: Final = 4 * PINGS_PER_TIMEOUT
"""After so many unanswered pings, a server counts as crashed. It can send, but evidently not receive."""


@dataclass(frozen=True)
class View:
    """A numbered choice of the primary and of its backup, if there is one."""

    number: int
    primary: str
    backup: str | None


@dataclass(frozen=True)
class Ping:
    """A server is alive, and knows the view ``number``. A primary also says whether its backup has caught up."""

    number: int
    is_acknowledged: bool
    unanswered: int = 0
    """The number of periods since the sender last heard the view service."""


class ViewService:
    """The first node is the view service, and the others are servers that ping it. Each node delivers each new view.

    The service promotes a backup only after the primary has acknowledged their view, because only then the backup has
    the whole state. A server that is silent for ``timeout_s`` counts as crashed, which may be wrong.
    """

    def __init__(self, me: gs.Me, timeout_s: float) -> None:
        self.me = me
        self.timeout_s = timeout_s
        self.service, *self.servers = me.nodes()
        primary, *others = self.servers or [self.service]
        self.view: View = me.storage.get("view") or View(1, primary, others[0] if others else None)
        # Both servers of the first view begin with the same, empty state. After a restart, the next ping tells.
        self.is_acknowledged = self.view.number == 1
        self.silent: set[str] = set()
        self.unanswered = 0

    def on_start(self) -> None:
        if self.me.name != self.service:
            self.ping()
            return
        for server in self.servers:
            self.me.timer(("silent", server), self.timeout_s)

    def on_timer(self, name: Hashable) -> None:
        match name:
            case "ping":
                self.unanswered = min(self.unanswered + 1, DEAF_PINGS)
                self.ping()
            case ("silent", str(server)):
                self.me.explain("has no ping from {}, and takes it for crashed", server)
                self.silent.add(server)
                self.change_view()

    def on_message(self, sender: str, message: View | Ping) -> None:
        if isinstance(message, Ping):
            self.on_ping(sender, message)
            return
        self.unanswered = 0
        if message.number > self.view.number:
            self.enter(message)

    def enter(self, view: View) -> None:
        """Adopt a later view. It reaches the disk together with what the owner stores on its delivery."""
        self.view = view
        self.is_acknowledged = False
        self.me.storage["view"] = view
        self.me.deliver(view)

    # A server

    def ping(self) -> None:
        """Show life now, and again after a period."""
        if self.me.name != self.service:
            self.show_life()
            self.me.timer("ping", self.timeout_s / PINGS_PER_TIMEOUT)

    def show_life(self) -> None:
        """Tell the view service that this server is alive."""
        # Under load, waiting for the disk would look like silence. It is not needed: a view is acknowledged only
        # after the backup has answered a message that left when the view was on the disk.
        if self.me.name != self.service:
            self.me.send_at_once(self.service, Ping(self.view.number, self.is_acknowledged, self.unanswered))

    def acknowledge(self) -> None:
        """As the primary, report that the backup of the present view has the whole state."""
        if not self.is_acknowledged:
            self.me.explain("acknowledges view {}: its backup has the whole state", self.view.number)
            self.is_acknowledged = True
            self.ping()

    # The service

    def on_ping(self, server: str, ping: Ping) -> None:
        if ping.unanswered < DEAF_PINGS:
            self.silent.discard(server)
            self.me.timer(("silent", server), self.timeout_s)
        if ping.number < self.view.number or ping.unanswered >= DEAF_PINGS // 2:
            self.me.send(server, self.view)
        if ping.number >= self.view.number and server == self.view.primary and ping.is_acknowledged:
            self.is_acknowledged = True
        self.change_view()

    def may_promote(self) -> bool:
        """Return whether the backup can replace the primary: it runs, and is known to have the whole state."""
        return self.is_acknowledged and self.view.backup is not None and self.view.backup not in self.silent

    def change_view(self) -> None:
        """Replace a silent primary by its backup, and a silent or missing backup by an idle server."""
        view = self.view
        idle = [server for server in self.servers if server not in (view.primary, view.backup, *self.silent)]
        successor = idle[0] if idle else None
        if view.primary in self.silent:
            if view.backup is not None and self.may_promote():
                self.me.explain("promotes the backup {}, the only server that has the primary's state", view.backup)
                self.announce(View(view.number + 1, view.backup, successor))
        elif view.backup in self.silent or (view.backup is None and idle):
            self.me.explain("keeps the primary, and gives it {} as its backup", successor or "no server")
            self.announce(View(view.number + 1, view.primary, successor))

    def announce(self, view: View) -> None:
        """Begin a view, and tell all servers."""
        self.enter(view)
        for server in self.servers:
            self.me.send(server, view)
