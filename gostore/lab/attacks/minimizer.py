"""Minimizes the schedule of a failed episode by delta debugging, and tests which faults the failure needs.

Every candidate is replayed on the student's class and judged by the lab, so a minimized run is a real failure. It
counts only if it fails in the same way as the original, at the same place of the checks and with the same hint.
"""

from __future__ import annotations

import traceback
from collections import Counter
from collections.abc import Callable, Hashable
from dataclasses import replace
from typing import Any, Final, NamedTuple, TypeGuard

from gostore.lab.attacks import schedule as actions
from gostore.lab.attacks.schedule import ActionSchedule, ScheduledAction
from gostore.lab.checks import Inconclusive, Wrong, require

PROMPT_S: Final = 0.002
"""The latency of the network without faults, with which a failure is compared."""

SHORT_WAIT_S: Final = 0.02
"""Shorter waits let saves and replies complete. Removing them alone saves no step."""

HALVINGS: Final = 2
"""The number of times in one pass that a wait which the failure needs is halved."""

ACTIONS_PER_CALLBACK: Final = 4
"""The number of replayed actions that cost as much CPU time as one callback."""


class Symptom(NamedTuple):
    """The way in which a run has failed: the lab's function that has raised, the kind of failure, and the line."""

    origin: tuple[object, ...]
    line: int


class JudgedRun(NamedTuple):
    """A run with its schedule, its cost in callbacks, and the violation that the lab has found in it, if any."""

    cluster: Any
    schedule: ActionSchedule
    cost: int
    wrong: Wrong | None

    @property
    def symptom(self) -> Symptom | None:
        """Identifies the way in which the run has failed. It is None for a run that has passed."""
        if self.cluster.failures:
            return Symptom((self.cluster.failures[0].callback,), self.cluster.failures[0].line)
        if self.wrong is None:
            return None
        # All properties that a lab passes to `require` raise in the same line, so its caller tells them apart.
        places = traceback.walk_tb(self.wrong.__traceback__)
        *_, (frame, line) = (place for place in places if place[0].f_code is not require.__code__)
        return Symptom((type(self.wrong), frame.f_code, self.wrong.hint), line)

    @property
    def is_violation(self) -> bool:
        return self.wrong is not None and not isinstance(self.wrong, Inconclusive)

    @property
    def size(self) -> tuple[int, int]:
        """Orders runs by how hard they are to read: first by their node faults, then by their length."""
        return sum(map(_is_node_fault, self.schedule)), self.cost


def _is_node_fault(action: ScheduledAction) -> bool:
    return isinstance(action, actions.CrashNode | actions.PauseNode)


def _is_copy(action: ScheduledAction) -> bool:
    return isinstance(action, actions.DeliverMessage) and action.is_copy


def _is_request(action: ScheduledAction) -> TypeGuard[actions.SendRequest]:
    return isinstance(action, actions.SendRequest)


def _is_delivery(action: ScheduledAction) -> TypeGuard[actions.DeliverMessage]:
    """Return whether an action is a delivery without which a schedule stays within the fault model."""
    return isinstance(action, actions.DeliverMessage) and not action.is_reliable


def _is_long_wait(action: ScheduledAction) -> TypeGuard[actions.PassTime]:
    return isinstance(action, actions.PassTime) and action.duration_s > SHORT_WAIT_S


def _waiting(schedule: ActionSchedule) -> ActionSchedule:
    """Return a schedule in which each delivery waits for its message."""
    return actions.merge_waits(
        replace(one, waits=True) if isinstance(one, actions.DeliverMessage) and not one.waits else one
        for one in schedule
    )


class ScheduleMinimizer:
    """Holds the smallest run so far that fails like ``failed``. ``replay`` runs and judges a schedule.

    Budgets count callbacks, so that the result does not depend on the machine.
    """

    def __init__(self, failed: JudgedRun, replay: Callable[[ActionSchedule], JudgedRun]) -> None:
        self.best = failed
        self._symptom = failed.symptom
        self._replay = replay
        self._budget = 0.0
        self._is_for_diagram = False
        self._waits = False
        """Whether each delivery waits for its message, which lets the time between the actions be cut."""
        self._tried = {failed.schedule}

    def remove_faults(self, budget: float) -> None:
        """Remove the crashes, pauses and duplicates that the failure does not need."""
        self._budget = budget
        self._shorten_ending()
        self._remove(_is_node_fault)
        self._remove(_is_copy)

    def remove_steps(self, budget: float) -> None:
        """Remove requests, messages, faults and time, until nothing more can go or the budget is spent."""
        self._budget = budget
        self._is_for_diagram = True
        if not self._fails_alike(self._replay(_waiting(self.best.schedule))):  # the failure needs its exact times
            self._run_passes()
        self._waits = True
        self._try(self.best.schedule)
        self._run_passes()

    def _run_passes(self) -> None:
        """Actions that usually matter together go first, because each success makes all later trials cheaper."""
        while self._budget > 0:
            before = self.best.size
            self._remove_groups(lambda action: _is_request(action) and action.was_refused)
            self._remove_repetitions()
            self._cut_all_waits()
            self._remove_exchanges()
            self._remove(_is_node_fault)
            self._remove_groups(lambda action: _is_delivery(action) and frozenset((action.sender, action.receiver)))
            self._remove(_is_request)
            self._remove_groups(lambda action: _is_delivery(action) and (action.sender, action.receiver, action.label))
            self._remove(_is_delivery)
            self._remove_pairs()
            self._shorten_ending()
            self._shorten_waits()
            if self.best.size == before:
                return

    def _remove_groups(self, group_of: Callable[[ScheduledAction], Hashable]) -> None:
        """Try to remove each group of actions, the largest first. A false value stands for no group."""
        for group, _ in Counter(filter(None, map(group_of, self.best.schedule))).most_common():
            self._try(tuple(action for action in self.best.schedule if group_of(action) != group))

    def _remove_repetitions(self) -> None:
        """Try to deliver equal messages, such as heartbeats, only once."""
        first: dict[Hashable, ScheduledAction] = {}
        for index, action in enumerate(self.best.schedule):
            first.setdefault((action.sender, action.receiver, action.data) if _is_delivery(action) else index, action)
        self._try(tuple(first.values()))

    def _remove_pairs(self) -> None:
        """Try to remove each delivery together with the next one in the opposite direction, which may be its reply."""
        for index in reversed(range(len(self.best.schedule))):
            schedule = self.best.schedule
            if index < len(schedule) and _is_delivery(first := schedule[index]):
                later = filter(_is_delivery, schedule[index:])
                reply = next(
                    (one for one in later if (one.receiver, one.sender) == (first.sender, first.receiver)), None
                )
                self._try(tuple(action for action in schedule if action is not first and action is not reply))

    def _remove_exchanges(self) -> None:
        """Try to remove each series of deliveries between two long waits, together with the wait that follows it.

        Heartbeats and the time that they bridge can often go only together.
        """
        for end in reversed(range(len(self.best.schedule))):
            schedule = self.best.schedule
            if end < len(schedule) and _is_long_wait(schedule[end]):
                start = max((index + 1 for index in range(end) if _is_long_wait(schedule[index])), default=0)
                others = (action for action in schedule[start:end] if not _is_delivery(action))
                self._try((*schedule[:start], *others, *schedule[end + 1 :]))

    def _cut_all_waits(self) -> None:
        """Try to cut all long waits at once. The delivery of a timer's message still waits for that timer."""
        moment = actions.PassTime(SHORT_WAIT_S)
        self._try(tuple(moment if _is_long_wait(action) else action for action in self.best.schedule))

    def _shorten_waits(self) -> None:
        """Try to cut each long wait, or else to halve it."""
        for number in reversed(range(sum(map(_is_long_wait, self.best.schedule)))):
            for factor in (0.0, *[0.5] * HALVINGS):
                schedule = self.best.schedule
                waits = [(index, action) for index, action in enumerate(schedule) if _is_long_wait(action)]
                if number >= len(waits):
                    break
                index, wait = waits[number]
                shorter = actions.PassTime(max(SHORT_WAIT_S, factor * wait.duration_s))
                if self._try((*schedule[:index], shorter, *schedule[index + 1 :])) and not factor:
                    break

    def needs_interrupted_save(self) -> bool:
        """Return whether the failure disappears if every crash waits for its node's saves."""
        patient = self._changed(actions.CrashNode, awaits_save=True)
        return bool(self.best.cluster.unsaved) and self._replay(patient).symptom != self._symptom

    def needs_network_faults(self) -> bool:
        """Return whether the failure disappears if every message arrives once and promptly."""
        kept = (
            one for one in self.best.schedule if not isinstance(one, actions.DeliverMessage | actions.ReleaseNetwork)
        )
        return self._replay((actions.ReleaseNetwork(PROMPT_S), *kept)).symptom != self._symptom

    def _changed(self, kind: type, **fields: Any) -> ActionSchedule:
        return tuple(replace(one, **fields) if type(one) is kind else one for one in self.best.schedule)

    def _shorten_ending(self) -> None:
        schedule = self.best.schedule
        for index, action in enumerate(schedule):
            if isinstance(action, actions.EndFaults) and not self._try(schedule[:index]):
                self._try(self._changed(actions.CheckProgress, loaded=()))
                self._try(self._changed(actions.EndFaults, down=()))
                self._try(self._changed(actions.ReleaseNetwork, latency_s=None))

    def _remove(self, selects: Callable[[ScheduledAction], bool]) -> None:
        """Try to remove all selected actions, then halves of them, and so on. Later ones go first."""
        chunk = sum(map(selects, self.best.schedule))
        while chunk:
            count = sum(map(selects, self.best.schedule))
            for end in range(count, 0, -chunk):
                if self._budget <= 0:
                    return
                schedule = self.best.schedule
                selected = [index for index, action in enumerate(schedule) if selects(action)]
                removed = set(selected[max(0, end - chunk) : end])
                self._try(tuple(action for index, action in enumerate(schedule) if index not in removed))
            chunk = min(chunk, count) // 2

    def _fails_alike(self, run: JudgedRun) -> bool:
        return run.symptom is not None and run.symptom == self._symptom

    def _try(self, schedule: ActionSchedule) -> bool:
        if self._budget <= 0:
            return False
        if self._waits:
            schedule = _waiting(schedule)
        elif self._is_for_diagram:
            schedule = actions.merge_waits(schedule)
        if schedule in self._tried:
            return False
        self._tried.add(schedule)
        run = self._replay(schedule)
        self._budget -= run.cost + len(schedule) / ACTIONS_PER_CALLBACK
        if not self._fails_alike(run):
            return False
        if run.size > self.best.size:
            # It may have waited in vain for messages whose deliveries are now gone.
            return self._waits and len(run.schedule) < len(schedule) and self._try(run.schedule)
        self.best = run
        return True
