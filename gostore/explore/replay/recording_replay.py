"""Replays a recorded run, and reports any violation, the step at which it occurs, and its turning point."""

from __future__ import annotations

import functools
import os
import struct
from bisect import bisect_right
from collections.abc import Mapping
from operator import attrgetter
from typing import Any

from gostore.check.api import check as check_run
from gostore.check.history import Operation
from gostore.check.specification import normalize_checks
from gostore.core.errors import BadRequest, Corrupt
from gostore.explore.diagnosis.turning_point import LIMIT_S, WORLDS_MAX, TurningPoint
from gostore.explore.replay.divergence import explain_divergence
from gostore.explore.replay.replay_cluster import MOMENT_S, Divergence, RecordedCluster
from gostore.explore.replay.turning_point import turning_point_of
from gostore.explore.search.subsumption_search import Invariant
from gostore.protocol import auxiliary_programs, prepare, programs
from gostore.protocol.class_loading import Runnable
from gostore.recordings.recording import RecordedStep, Recording, as_recording


class RecordingReplay:
    """The result of replaying a recorded run in a simulated cluster; see :func:`gostore.replay`.

    ``cluster`` is paused after the last replayed step; you can read its ``history``, ``deliveries``, ``apps()``,
    ``events`` and ``failures``. ``steps`` lists all steps of the recording, and ``step`` is the number that were
    replayed. ``parted`` is the point at which the class diverged from the recording, or None if it never did.
    """

    def __init__(
        self, recording: Recording, programs: Mapping[str, Runnable], check: Any, always: Invariant | None,
        until: int | None = None, steps: list[RecordedStep] | None = None,
    ) -> None:  # fmt: skip
        self.recording = recording
        self.steps = recording.steps() if steps is None else steps
        self._programs, self._check, self._always = programs, check, always
        last = len(self.steps) if until is None else until
        self.cluster = RecordedCluster(recording, programs, self.steps, last, always)
        self.cluster.start_sync()
        self.violation = ""
        """The description of the violation in the replayed run, or "" if there is none."""
        self.broken_at: int | None = None
        """The number of the step after which the violation is present, or None."""
        self.about: tuple[Any, ...] = ()
        """The operations, deliveries or events that together show the violation."""
        self._judge()

    @property
    def step(self) -> int:
        """The number of recorded steps that were replayed."""
        return self.cluster.taken

    @property
    def parted(self) -> Divergence | None:
        return self.cluster.parted

    @property
    def same(self) -> bool:
        """Whether the class behaved exactly as in the recording, without diverging."""
        return self.parted is None

    def _judge(self) -> None:
        cluster = self.cluster
        if cluster.wrong:
            self.violation, self.broken_at = cluster.wrong, cluster.taken
            return
        if cluster.failures:
            first = cluster.failures[0]
            self.violation, self.about = str(first), (first.event,)
            self.broken_at = self._step_at(first.time_s)
            return
        if self._check is None:
            return
        result = check_run(cluster, self._check)
        if not result and result.verdict != "unknown":
            self.violation, self.about = result.sentence, result.about
            times = [time for fact in result.about if (time := _time_of(fact)) is not None]
            self.broken_at = self._step_at(max(times, default=result.time_s or cluster.sim.now))

    def _step_at(self, time_s: float) -> int:
        """Return the number of steps that had been replayed by the time ``time_s``."""
        return min(bisect_right(self.steps, time_s + MOMENT_S, key=attrgetter("time_s")), self.cluster.taken)

    def at(self, step: int) -> RecordingReplay:
        """Replay the same recording again, and pause after ``step`` steps."""
        if type(step) is not int or not 0 <= step <= len(self.steps):
            raise BadRequest(f"at({step!r}): this recording has the steps 1 to {len(self.steps):,}")
        return RecordingReplay(self.recording, self._programs, self._check, self._always, step, self.steps)

    def turning_point(self, *, worlds_max: int = WORLDS_MAX, limit_s: float = LIMIT_S) -> TurningPoint:
        """Return the step of the run after which no message order could prevent the violation.

        After ``worlds_max`` states or ``limit_s`` seconds, the analysis falls back to sampling random orders. Raises
        :class:`BadRequest` if there is no violation.
        """
        return turning_point_of(self, self._programs, self._check, self._always, worlds_max, limit_s)

    def space_time(self, **options: Any) -> Any:
        """Draw the run as a space-time diagram. For a violation, the diagram shows the events that led to it."""
        if self.violation:
            return self.cluster.explain(self.violation, about=self.about, **options)
        return self.cluster.space_time(**options)

    diagram = space_time

    @functools.cached_property
    def why(self) -> str:
        """An explanation of why an unmodified class diverged from the recording; otherwise ""."""
        if self.parted is None or not self.cluster.begun:
            return ""
        facts = next(iter(self.cluster.begun.values())).what[4]
        return explain_divergence(self.recording, self._programs, facts)

    def __repr__(self) -> str:
        parts = [f"{self.violation or 'nothing is wrong'}, after {self.broken_at or self.step} steps"]
        if self.parted is not None:
            parts.append(f"the run diverges from the recording: {self.parted}{self.why and f'. {self.why}'}")
        return "; ".join(parts)


def _time_of(fact: Any) -> float | None:
    if isinstance(fact, Operation):
        return fact.returned_s if fact.returned_s is not None else fact.invoked_s
    time_s: float | None = getattr(fact, "time_s", None)
    return time_s


def replay_recording(
    recording: Recording | str | os.PathLike[str], protocol: Any, *, check: Any = None, always: Invariant | None = None,
    others: Mapping[str, Any] | None = None,
) -> RecordingReplay:  # fmt: skip
    """Replay a recording, or the recording in a file, with the class ``protocol``; see :func:`gostore.replay`."""
    loaded = as_recording(recording)
    program, overrides = prepare(protocol), programs(others, loaded.channels)
    if unknown := [node for node in overrides if node not in loaded.nodes]:
        raise BadRequest(f"others: the recording has no node {unknown[0]!r}; it has {', '.join(loaded.nodes)}")
    used = dict.fromkeys(loaded.nodes, program) | auxiliary_programs(program) | overrides
    try:
        return RecordingReplay(loaded, {name: used[name] for name in loaded.nodes}, check, always)
    except (ValueError, TypeError, IndexError, KeyError, struct.error) as error:
        raise Corrupt(f"this recording cannot be replayed, because part of it is malformed: {error!r:.200}") from error


def repeat_run(recording: Recording, programs: Mapping[str, Runnable], check: Any) -> RecordingReplay:
    """Replay the recording of a simulation with its original classes. ``check`` is as for :func:`gostore.check`."""
    _, always = normalize_checks(check, None)
    return RecordingReplay(recording, programs, None if always is not None else check, always)
