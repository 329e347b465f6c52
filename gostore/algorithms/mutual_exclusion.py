"""The interface that the algorithms for mutual exclusion share."""

from __future__ import annotations

from abc import ABC, abstractmethod

import gostore as gs


class MutualExclusion(ABC):
    """Serves the requests ``enter`` and ``leave`` of a node's clients, one client at a time.

    As a layer, call :meth:`enter`, wait for the delivery of the node's name, and call :meth:`leave`.
    """

    def __init__(self, me: gs.Me) -> None:
        self.me = me
        self.waiting: list[gs.Request | None] = []
        self.is_inside = False

    @abstractmethod
    def acquire(self) -> None:
        """Start to compete with the other nodes, and call :meth:`admit` when this one has won."""

    @abstractmethod
    def release(self) -> None:
        """Let the other nodes go on."""

    def enter(self, request: gs.Request | None = None) -> None:
        """Ask for the critical section. ``request`` is answered when it is granted."""
        self.waiting.append(request)
        if len(self.waiting) == 1 and not self.is_inside:
            self.acquire()

    def leave(self) -> None:
        """Leave the critical section. Raises ``ValueError`` if this node is not inside."""
        if not self.is_inside:
            raise ValueError("this node is not in the critical section; wait for the delivery that follows enter()")
        self.is_inside = False
        # The next local client competes like any other, so that it cannot starve the other nodes.
        self.release()
        if self.waiting:
            self.acquire()

    def admit(self) -> None:
        self.is_inside = True
        request = self.waiting.pop(0)
        if request is None:
            self.me.deliver(self.me.name)
        else:
            request.reply()

    def on_request(self, request: gs.Request) -> None:
        match request.kind, *request.args:
            case ("enter",):
                self.enter(request)
            case ("leave",) if self.is_inside:
                request.reply()
                self.leave()
            case _:
                request.fail("expected enter, or leave after it")
