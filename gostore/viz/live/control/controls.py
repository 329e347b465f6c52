"""The buttons that every live view has: the clock of a simulation, the faults, and the replays."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from gostore.common.errors import BadRequest, NotSupported
from gostore.faults.injector import extend_partitions
from gostore.viz.status.state import moment_of

if TYPE_CHECKING:
    from gostore.viz.live.control.controller import LiveViewController
    from gostore.viz.live.control.simulation_clock import SimulationClock


class Controls:
    """Performs what the user asks for, and tells the page when it is done."""

    def __init__(self, view: LiveViewController) -> None:
        self._view = view

    def play(self, speed: float | str | None = None) -> None:
        """Let a simulated cluster's time pass while the view is on screen and no cell runs.

        Args:
            speed: Virtual seconds per real second, up to 100. For a protocol, ``"auto"`` slows down while messages are
                in flight.

        Raises:
            BadRequest: The speed is invalid.
            NotSupported: The cluster consists of real processes.
        """
        self.clock().play(speed)
        self._view.source.redraw()

    def pause(self) -> None:
        """Stop a simulated cluster's time. Raises :class:`NotSupported` for a real cluster."""
        self.clock().pause()
        self._view.source.show_now()

    def step(self, seconds: float | None = None) -> None:
        """Pause a simulated cluster, and advance its time.

        Args:
            seconds: The virtual time to advance; by default 0.1 s times the speed.

        Raises:
            BadRequest: The time is invalid.
            NotSupported: The cluster consists of real processes.
        """
        clock = self.clock()
        try:
            clock.step(seconds)
        finally:
            self._view.source.show_now()  # also the state that has violated an invariant

    def clock(self) -> SimulationClock:
        self._view.check_open()
        if (clock := self._view.source.clock) is None:
            raise NotSupported("only the time of a simulated cluster can be controlled; use gs.simulate(...)")
        return clock

    def handle(self, content: Any) -> None:
        """Handle the use of a control. The source gets those that not every view has."""
        source = self._view.source
        match content:
            case {"type": "clock", "do": "speed"} if source.clock is not None:
                self.perform("speed", lambda: self.clock().set_speed(content.get("speed")))
            case {"type": "clock", "do": "play" | "pause" | "step" as what} if source.clock is not None:
                self.perform(what, getattr(source.clock, what))
            case {"type": "follow", "what": "rumour"}:
                node, epoch = content.get("node"), content.get("epoch")
                self.perform("rumour", lambda: source.replays.follow_rumour(node, epoch=epoch))
            case {"type": "follow", "what": "nothing"}:
                source.close_walkthrough()
            case _:
                source.handle(content)

    def perform(self, what: str, action: Callable[[], object], node: str = "") -> None:
        """Perform the action of a control, and report its end to the page.

        A real cluster needs a thread, as a restart takes seconds. A simulation needs none, and a browser has none.
        """
        view = self._view

        def perform() -> None:
            try:
                action()
                view.front.send({"type": "done", "what": what, "node": node, "error": ""})
            except Exception as error:  # such as an exception of the user's invariant; no caller could handle it
                view.front.send({"type": "done", "what": what, "node": node, "error": str(error)})
            view.refresher.snapshots.nudge()

        if (clock := view.source.clock) is None:
            threading.Thread(target=perform, name=f"gostore-view-{what}", daemon=True).start()
            return
        with clock.lock:
            perform()
        view.source.show_now()

    def inject(self, what: str, names: list[str]) -> None:
        """Inject or undo the fault of a button."""
        self._view.check_open()
        source = self._view.source
        cluster = source.changeable_cluster()
        faults = cluster.faults
        match what, names:
            case "kill" | "stop" | "restart" | "pause" | "resume", [name]:
                getattr(faults, f"{what}_sync")(name)
            case "cut", [name]:
                faults.isolate_sync(name)
            case "cut", [_, *_]:
                faults.partition_sync(names)
            case "heal", _:
                faults.heal_sync()
                for link in sorted(failed_links(cluster)):
                    if link in failed_links(cluster):  # An undirected link is restored in both directions at once.
                        cluster.restore_link_sync(*link)
            case "add", _:
                if sides := moment_of(source.snapshot, source.recent_past()).sides:  # It would bridge the sides.
                    extend_partitions(faults, sides[0].nodes[0])
                cluster.add_node_sync()
            case _:
                raise BadRequest(f"{what!r:.40} does not apply to {len(names)} nodes")


def failed_links(cluster: object) -> list[tuple[str, str]]:
    """Return the links that have failed in the network of a protocol that runs on a graph."""
    topology = getattr(cluster, "topology", None)
    return [] if topology is None else list(topology.failed)
