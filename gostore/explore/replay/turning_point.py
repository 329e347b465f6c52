"""Finds the turning point of a recorded run: the step after which a violation could no longer be avoided.

A recorded run has its own clocks and random numbers, so its steps are not steps of the model checker. But the state
after each step (a "moment") can be the initial state of a search (``start=``). From there,
:mod:`gostore.explore.diagnosis.recoverability` decides whether the violation is still avoidable.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final

from gostore.check.specification import normalize_checks
from gostore.core.confidence_intervals import proportion_interval
from gostore.core.errors import BadRequest, ConfigError
from gostore.explore.diagnosis.recoverability import DRAWN, RecoverabilitySearch
from gostore.explore.diagnosis.turning_point import NETWORKS_OF, TurningPoint
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step
from gostore.explore.search.subsumption_search import Invariant
from gostore.explore.search_config import Setup, setup
from gostore.protocol.class_loading import Runnable
from gostore.protocol.message_labels import text_of
from gostore.protocol.values import unpack
from gostore.recordings.recorder import BEGUN, MESSAGE, REQUEST, TIMER, timer_of
from gostore.recordings.recording import RecordedStep

if TYPE_CHECKING:
    from gostore.explore.replay.recording_replay import RecordingReplay

NEAR: Final = 40
"""The number of steps before the violation that are examined one by one.

Earlier steps are bisected, because examining a step needs a separate replay.
"""


class RecordedTurningPointSearch:
    """Searches the steps of a recorded run for its turning point. The run violates ``check`` or ``always``."""

    def __init__(
        self, repeated: RecordingReplay, programs: Mapping[str, Runnable], check: Any, always: Invariant | None,
        worlds_max: int, limit_s: float,
    ) -> None:  # fmt: skip
        self._repeated, self._programs = repeated, programs
        self._judge, self._always = normalize_checks(check, always)
        self._worlds_max, self._end_s = worlds_max, time.monotonic() + limit_s
        self.complete = True

    def first_lost(self, last: int) -> int:
        """Return the number of steps after which the violation, which occurs in step ``last``, became unavoidable."""
        all_started = 1 + max(
            index for index, step in enumerate(self._repeated.steps) if step.kind == BEGUN and step.what[0] == 1
        )
        avoidable = last - 1
        while avoidable > all_started and last - avoidable <= NEAR and self._is_lost(avoidable):
            avoidable -= 1
        if last - avoidable <= NEAR:
            return avoidable + 1
        low, high = all_started, avoidable
        while high - low > 1:
            middle = (low + high) // 2
            low, high = (low, middle) if self._is_lost(middle) else (middle, high)
        return high

    def first_fatal(self, first: int, last: int) -> int:
        """Return the first step from ``first`` on that causes the violation however long it is delayed, or ``last``."""
        for number in range(first, min(last, first + NEAR)):
            if self._is_lost(number - 1, self._repeated.steps[number - 1]):
                return number
        return last

    def _is_lost(self, moment: int, given: RecordedStep | None = None) -> bool:
        """Return whether the violation is unavoidable after the first ``moment`` steps of the recording.

        If ``given`` is a recorded step, return instead whether taking it from there makes the violation unavoidable,
        however long it is delayed.
        """
        config = self._setup(moment)
        if config is None:
            return True

        def look() -> bool:
            rules = config.rules(NETWORKS_OF[config.channels], Budget(timers=1))
            world = rules.first()
            futures = RecoverabilitySearch(rules, self._always, False, self._worlds_max, self._end_s)
            if given is None:
                lost = futures.is_lost(world)
                if lost is None:
                    lost = futures.seems_lost(world)
            else:
                step = _step_of(rules, world, given)
                lost = step is not None and futures.is_fatal(world, step)
            self.complete = self.complete and not (lost and futures.is_over())
            return lost

        return config.settled(look)

    def _setup(self, moment: int) -> Setup | None:
        """Return the setup of a search that starts after ``moment`` steps, or None if the property is violated there.

        Its clients send the requests that they sent later in the recording.
        """
        cluster = self._repeated.at(moment).cluster
        asks: dict[str, list[Any]] = {}
        for request in self._repeated.recording.asked:
            if request.invoked_s > cluster.sim.now and request.process.partition("/")[0] == request.node:
                asks.setdefault(request.process, []).append((request.kind, *unpack(request.args)))
        first = next(iter(self._programs.values()))
        try:
            return setup(
                first, len(self._programs), ask=asks, check=self._judge, others=dict(self._programs),
                channels=cluster.channels, start=cluster,
            )  # fmt: skip
        except ConfigError:  # the replies or deliveries so far already violate the property
            return None


def _step_of(rules: Rules, world: GlobalState, given: RecordedStep) -> Step | None:
    """Return the model checker's step in ``world`` for a recorded message delivery or timer expiry, or None."""
    names, messages = rules.nodes.names, rules.nodes.messages
    for step in rules.steps(world):
        if names[step.node] != given.node or step.cut:
            continue
        if given.kind == MESSAGE and step.kind == "message":
            message = messages[step.what]
            if (names[message.sender], message.data) == (given.what[0], given.what[2]):
                return step
        elif given.kind == TIMER and step.kind == "timer" and step.what == timer_of(given.what[0]):
            return step
    return None


def turning_point_of(
    repeated: RecordingReplay, programs: Mapping[str, Runnable], check: Any, always: Invariant | None, worlds_max: int,
    limit_s: float,
) -> TurningPoint:  # fmt: skip
    """Find the turning point of a replayed recording. Raises :class:`BadRequest` if the run has no violation."""
    last = repeated.broken_at
    if not last or not repeated.violation:
        raise BadRequest("nothing is wrong in this run, as far as this check can tell: name another check")
    moments = RecordedTurningPointSearch(repeated, programs, check, always, worlds_max, limit_s)
    step = moments.first_lost(last)
    if repeated.steps[step - 1].kind == REQUEST:
        step = moments.first_fatal(step, last)
    recorded = repeated.steps[step - 1]
    return TurningPoint(
        step, recorded.node, str(recorded), text_of(unpack(recorded.what[2])) if recorded.kind == MESSAGE else "",
        0, "", last - step, repeated.violation.partition("\n")[0], moments.complete,
        1.0 if moments.complete else proportion_interval([1.0], DRAWN)[1], repeated.space_time,
    )  # fmt: skip
