"""The clock of a simulated cluster in its live view: play, pause, step and speed.

A simulation advances only while the program waits for something in it. While the clock plays, the view does that: at
each update it sleeps in the simulation for the real time that has passed, multiplied by the speed. The clock yields to
a running cell, so that virtual time never passes between two statements of the user's code.

The clocks of all views of one simulation share a :class:`ClockState`. Each visible view makes up for the real time
since any of them last did, so the speed does not depend on their number.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Final

from gostore.common.errors import BadRequest
from gostore.common.user_arguments import is_number

SPEEDS: Final = (0.01, 0.1, 0.5, 1.0, 2.0, 5.0, 10.0)
"""The speeds that the view offers, in virtual seconds per real second."""
SPEED_MAX: Final = 100.0
AUTO: Final = "auto"
"""The speed that is 1 while no message is in flight, and otherwise so slow that the messages can be followed."""

STEP_S: Final = 0.1
"""Virtual seconds of one step at speed 1. A step scales with the speed."""

SLICE_S_MAX: Final = 0.25
"""Real seconds that one update makes up for at most. On a slow machine the clock falls behind and stays responsive."""


@dataclass(slots=True)
class ClockState:
    """The settings of a simulation's clock. ``lock`` is held while any view advances the simulation."""

    lock: threading.RLock = field(default_factory=threading.RLock)
    playing: bool = False
    speed: float = 1.0
    is_auto: bool = False
    advanced_s: float = 0.0
    error: str = ""


class SimulationClock:
    """Advances a simulation by calling ``sleep`` with virtual seconds. ``is_held()`` tells whether a cell is running.

    ``slow_motion``, if given, advances it for some real seconds at the speed ``AUTO``. Hold :attr:`lock` for anything
    else that advances the simulation.
    """

    def __init__(
        self,
        sleep: Callable[[float], None],
        is_held: Callable[[], bool],
        slow_motion: Callable[[float], None] | None = None,
    ) -> None:
        self.lock = threading.RLock()
        self.state = ClockState()
        self._sleep = sleep
        self._slow_motion = slow_motion
        self._is_held = is_held

    @property
    def playing(self) -> bool:
        return self.state.playing

    @property
    def has_slow_motion(self) -> bool:
        return self._slow_motion is not None

    def play(self, speed: float | str | None = None) -> None:
        """Let virtual time pass from the next update on. Raises :class:`BadRequest` for an invalid speed."""
        if speed is not None:
            self.set_speed(speed)
        self.state.advanced_s = time.monotonic()
        self.state.error = ""
        self.state.playing = True

    def pause(self) -> None:
        """Stop the clock. No virtual time passes after this method has returned."""
        self.state.playing = False
        with self.lock, self.state.lock:
            pass

    def set_speed(self, speed: Any) -> None:
        if isinstance(speed, str) and speed == AUTO and (self._slow_motion is not None or self.state.is_auto):
            self.state.speed = 1.0
            self.state.is_auto = True
            return
        if not is_number(speed) or not 0 < speed <= SPEED_MAX:
            raise BadRequest(f"speed = {speed!r:.40}: expected a number above 0 and up to {SPEED_MAX:g}")
        self.state.speed = float(speed)
        self.state.is_auto = False

    def step(self, seconds: Any = None) -> None:
        """Pause, and advance by ``seconds`` or by one step. Errors of the simulation propagate."""
        seconds = STEP_S * self.state.speed if seconds is None else seconds
        if not is_number(seconds) or not 0 < seconds < math.inf:
            raise BadRequest(f"seconds = {seconds!r:.40}: expected a number above 0")
        self.pause()
        with self.lock, self.state.lock:
            self._sleep(seconds)

    def advance(self, *, visible: bool) -> bool:
        """Make up for the real time since the last call, if the clock plays. Return whether virtual time has passed.

        The clock waits while no page is ``visible``. An error, such as a violated invariant, pauses it.
        """
        if not self.state.playing or self._is_held():  # A running cell may have the lock for long.
            self.state.advanced_s = time.monotonic()
            return False
        if not visible:  # The time is left to another view.
            return False
        with self.lock, self.state.lock:
            now_s = time.monotonic()
            elapsed_s = min(now_s - self.state.advanced_s, SLICE_S_MAX)
            self.state.advanced_s = now_s
            if not self.state.playing or self._is_held():
                return False
            try:
                if self.state.is_auto and self._slow_motion is not None:
                    self._slow_motion(elapsed_s)
                else:
                    self._sleep(elapsed_s * self.state.speed)
            except Exception as error:  # no caller could handle it, so the view shows it
                self.state.error = str(error)
                self.state.playing = False
            return True

    def shown(self) -> dict[str, Any]:
        """Return the clock's state for the front end."""
        automatic = [AUTO] if self._slow_motion is not None or self.state.is_auto else []
        return {
            "playing": self.state.playing,
            "held": self._is_held(),
            "speed": AUTO if self.state.is_auto else self.state.speed,
            "speeds": [*automatic, *sorted({*SPEEDS, self.state.speed})],
            "steps_by_event": self.has_slow_motion,
            "step_s": round(STEP_S * self.state.speed, 9),
            "status": self._status(),
        }

    def _status(self) -> list[str]:
        """Return the look and the words of the status in the view's header."""
        if self.state.error:
            return ["paused", f"paused: {self.state.error}"]
        if self._is_held():
            return ["live", "a cell is running"]
        return ["live", "running"] if self.state.playing else ["paused", "paused"]
