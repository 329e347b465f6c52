"""Replays a recorded run, and reports any violation, the step at which it occurs, and the step that caused it."""

from __future__ import annotations

import functools
import html
import os
import struct
from bisect import bisect_right
from collections.abc import Mapping
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Unpack

from gostore.check.history import Operation
from gostore.check.inconclusive_reasons import why_nodes_failed
from gostore.check.predicates import name_of
from gostore.check.property_names import NO_EXCEPTIONS
from gostore.check.specification import Specification, specification_of
from gostore.common.errors import BadRequest, Corrupt
from gostore.common.notebook_markup import html_output
from gostore.common.plural import plural
from gostore.common.user_arguments import is_exact_int
from gostore.common.verdict import INCONCLUSIVE, CheckCoverage, CheckOutcome
from gostore.explore.diagnosis.turning_point import LIMIT_S, STATES_MAX, TurningPoint
from gostore.explore.replay.divergence import explain_divergence, has_run
from gostore.explore.replay.earlier_variants import programs_of_run
from gostore.explore.replay.recorded_run import RecordedRun
from gostore.explore.replay.replay_cluster import MOMENT_S, Divergence, RecordedCluster
from gostore.explore.replay.result import ReplayResult
from gostore.explore.replay.turning_point import turning_point_of
from gostore.protocol import auxiliary_programs
from gostore.protocol.class_loading import Runnable
from gostore.protocol.recordings.recording import RecordedStep, Recording, as_recording

if TYPE_CHECKING:
    from gostore.public_types import DiagramOptions, SpaceTime


class RecordingReplay(ReplayResult):
    """The result of replaying a recorded run in a simulated cluster; see :func:`gostore.replay`.

    ``cluster`` is paused after the last replayed step; you can read its ``history``, ``deliveries``, ``instances()``,
    ``events`` and ``failures``. ``steps`` lists all steps of the recording, and ``step`` is the number that were
    replayed. ``diverged_at`` is the point at which the class diverged from the recording, or None if it never did.
    ``spec`` is the specification, with the recording's nodes and channels.
    """

    def __init__(
        self, recording: Recording, programs: Mapping[str, Runnable], spec: Specification, until: int | None = None,
        steps: list[RecordedStep] | None = None,
    ) -> None:  # fmt: skip
        watched = spec.without("prune")  # The recorded run has not stopped there.
        if reading := watched.message_functions:
            raise BadRequest(
                f"{name_of(reading[0])} reads the messages in flight, but a recording "
                "does not say when a message was lost; check it with cluster.always(...) or gs.explore"
            )
        self.recording = recording
        """The recording that is replayed."""
        self.spec = spec
        self._programs = programs
        try:
            self.steps = recording.steps() if steps is None else steps
            last = len(self.steps) if until is None else until
            self.cluster = RecordedCluster(recording, programs, self.steps, last)
            self._run = RecordedRun(watched, self.cluster)
            self.cluster.start_sync()
        except (ValueError, TypeError, IndexError, KeyError, struct.error) as error:
            raise Corrupt(
                f"this recording cannot be replayed, because part of it is malformed: {error!r:.200}"
            ) from error
        if (raised := self._run.error) is not None:
            self.cluster.stop_sync()
            raised.add_note(
                f"while evaluating {spec.invariant_name or 'a predicate'} after step {self.step} of the recording"
            )
            raise raised
        self._violation = ""
        self.violated_at: int | None = None
        """The number of the step after which the violation is present, or None."""
        self.about: tuple[Any, ...] = ()
        """The operations, deliveries or events that together show the violation."""
        self._only_died = False
        """Whether a node died of an exception, but no property was violated."""
        self._blames_exception = False
        """Whether a node died of an exception, which is the likely cause of a violated ``check``."""
        self._judge()

    @property
    def violation(self) -> str:
        """The description of the violation in the replayed run, or "" if none was found."""
        return str(self._violation)

    @property
    def checked(self) -> CheckCoverage:
        """The properties that the replay evaluated, and how many steps, operations and deliveries it saw."""
        return self._run.checks.coverage(self.cluster, self.step, len(self.steps), self.cluster.broken_assumptions)

    def _gaps(self) -> list[str]:
        failed = why_nodes_failed(self.cluster.node_failures())
        gaps = [failed] if failed else self._run.checks.gaps()
        if self.diverged_at is not None:
            gaps.append(self.diverged_at.clause)
        elif self.step < len(self.steps):
            gaps.append(f"only {self.step:,} of the {len(self.steps):,} recorded steps were replayed")
        gaps += [f"the inputs of {node} are missing: {why}" for node, why in self.recording.missing.items()]
        if self.cluster.truncated:
            gaps.append(f"the recording lacks the first steps of {', '.join(sorted(self.cluster.truncated))}")
        return gaps

    def _subjects(self) -> list[str]:
        return [NO_EXCEPTIONS] if self._blames_exception else self._run.subjects()

    def _length(self) -> str:
        return plural(self.violated_at or self.step, "step")

    @property
    def step(self) -> int:
        """The number of recorded steps that were replayed."""
        return self.cluster.taken

    @property
    def diverged_at(self) -> Divergence | None:
        """The point at which the replay diverged from the recording, or None if it did not."""
        return self.cluster.diverged_at

    @property
    def reproduced(self) -> bool:
        """Whether the protocol class behaved exactly as in the recording, without diverging."""
        return self.diverged_at is None

    @property
    def reason(self) -> str:
        """The reason why the outcome is inconclusive, or "" for any other outcome."""
        return f"a node crashed with an exception: {self._violation}" if self._only_died else super().reason

    @property
    def outcome(self) -> CheckOutcome:
        """One of "holds", "violated" and "inconclusive", as ``gs.check`` would judge the same run.

        A node's exception alone makes the outcome inconclusive, although ``violation`` describes it.
        """
        return INCONCLUSIVE if self._only_died else super().outcome

    def _judge(self) -> None:
        cluster = self.cluster
        run = self._run
        if (broken := run.violation) is not None:  # An invariant has ended the replay.
            self._violation = broken.text
            self.violated_at = cluster.taken
            return
        run.apply_check()
        run.raise_error()
        if cluster.failures:
            first = cluster.failures[0]
            self._violation = str(first)
            self.about = (first.event,)
            self.violated_at = self._step_at(first.time_s)
            self._only_died = run.violation is None
            self._blames_exception = not self._only_died
        elif (violation := run.violation) is not None:
            self._violation = violation.text
            self.about = violation.about
            times = [time for fact in violation.about if (time := _time_of(fact)) is not None]
            self.violated_at = self._step_at(max(times, default=run.violated_at_s))

    def _step_at(self, time_s: float) -> int:
        """Return the number of steps that had been replayed by the time ``time_s``."""
        return min(bisect_right(self.steps, time_s + MOMENT_S, key=attrgetter("time_s")), self.cluster.taken)

    def at(self, step: int) -> RecordingReplay:
        """Replay the same recording again, and pause after ``step`` steps.

        Args:
            step: The number of steps to replay, from 0.

        Returns:
            A new replay, whose ``cluster`` is paused there.

        Raises:
            BadRequest: The run has fewer steps.
        """
        if not is_exact_int(step, at_least=0, at_most=len(self.steps)):
            raise BadRequest(f"at({step!r}): this recording has the steps 1 to {len(self.steps):,}")
        return RecordingReplay(self.recording, self._programs, self.spec, step, self.steps)

    def turning_point(self, *, max_states: int = STATES_MAX, limit_s: float = LIMIT_S) -> TurningPoint:
        """Return the step of the run after which every interleaving violates the property.

        Args:
            max_states: The number of states after which the analysis falls back to sampling random interleavings.
            limit_s: The time after which it does the same.

        Raises:
            BadRequest: There is no violation, or the model checker cannot start from the states of this run.
        """
        return turning_point_of(self, max_states, limit_s)

    def space_time(self, **options: Unpack[DiagramOptions]) -> SpaceTime:
        """Draw the run as a space-time diagram. For a violation, the diagram shows the events that led to it.

        Args:
            **options: Options of the diagram. ``since_s``, ``until_s``, ``nodes`` and ``categories`` filter the events,
                and ``hide`` leaves out the messages of a layer's class. ``events_max`` limits the number of events, and
                ``title`` and ``width_px`` set the title and the width. :func:`gostore.viz.space_time` describes the
                others.

        Returns:
            The diagram. A notebook displays it, and ``save("run.svg")`` writes it, also as ``.pdf`` or ``.png``.
        """
        options.setdefault("branch", functools.partial(self.cluster.take_over, check=self.spec))
        if self.violation:
            options.setdefault("analyse", self.turning_point)
            return self.cluster.explain(self.violation, about=self.about, **options)
        return self.cluster.space_time(**options)

    @functools.cached_property
    def divergence_cause(self) -> str:
        """An explanation of why an unmodified protocol class diverged from the recording; otherwise ""."""
        if self.diverged_at is None or not self.cluster.begun:
            return ""
        facts = next(iter(self.cluster.begun.values())).what[4]
        return explain_divergence(self.recording, self._programs, facts)

    def __repr__(self) -> str:
        divergence = f"{self.diverged_at}." if self.violation and self.diverged_at is not None else ""
        return self._describe(divergence, self.divergence_cause)

    @html_output
    def _repr_html_(self) -> str:
        return f"<p>{html.escape(repr(self))}</p>{self.space_time()._repr_html_()}"


def _time_of(fact: Any) -> float | None:
    if isinstance(fact, Operation):
        return fact.returned_s if fact.returned_s is not None else fact.invoked_s
    time_s: float | None = getattr(fact, "time_s", None)
    return time_s


def replay_recording(recording: Recording | str | os.PathLike[str], protocol: Any, **fields: Any) -> RecordingReplay:
    """Replay a recording, or the recording in a file; see :func:`gostore.replay`.

    ``protocol`` is a specification or a class. ``fields`` are those of :func:`specification_of`. The nodes, their
    channels and their inputs are those of the recording.
    """
    loaded = as_recording(recording)
    spec = specification_of(protocol, **fields)
    if spec.protocol is None:
        raise BadRequest(
            f"a recording needs the class that its nodes ran: gs.replay(recording, {loaded.protocol}). "
            "Its source code is in recording.sources"
        )
    program, overrides = programs_of_run(spec, loaded.nodes, loaded.channels, functools.partial(has_run, loaded))
    if unknown := [node for node in overrides if node not in loaded.nodes]:
        raise BadRequest(f"others: the recording has no node {unknown[0]!r}; it has {', '.join(loaded.nodes)}")
    used = dict.fromkeys(loaded.nodes, program) | auxiliary_programs(program) | overrides
    spec = spec.replace(nodes=loaded.nodes, channels=loaded.channels)
    return RecordingReplay(loaded, {name: used[name] for name in loaded.nodes}, spec)


def repeat_run(recording: Recording, programs: Mapping[str, Runnable], check: Any) -> RecordingReplay:
    """Replay the recording of a cluster with the classes that its nodes ran.

    ``check`` is a specification, or a property in any form that :func:`gostore.check` accepts.
    """
    spec = check if isinstance(check, Specification) else Specification(check=check)
    others = {name: program for name, program in programs.items() if name in recording.nodes}
    return replay_recording(recording, spec.replace(protocol=next(iter(programs.values())), others=others))
