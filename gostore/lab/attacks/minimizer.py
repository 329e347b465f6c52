"""Minimizes the schedule of a failed episode by delta debugging, and tests which faults the failure needs.

Every candidate is replayed on the student's class and judged by the lab, so a minimized run is a real failure. It
counts only if it fails in the same way as the original, at the same place of the checks and with the same hint.
"""

from __future__ import annotations

import traceback
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final, NamedTuple

from gostore.lab.attacks import schedule as actions
from gostore.lab.attacks.schedule import ActionSchedule, ScheduledAction
from gostore.lab.checks import Inconclusive, Wrong

PROMPT_S: Final = 0.002
"""The latency of the network without faults, with which a failure is compared."""

SHORT_WAIT_S: Final = 0.02
"""Shorter waits let saves and replies complete. Removing them alone saves no step."""

ACTIONS_PER_CALLBACK: Final = 4
"""The number of replayed actions that cost as much CPU time as one callback."""


class JudgedRun(NamedTuple):
    """A run with its schedule, its cost in callbacks, and the violation that the lab has found in it, if any."""

    cluster: Any
    schedule: ActionSchedule
    cost: int
    wrong: Wrong | None

    @property
    def symptom(self) -> tuple[object, ...] | None:
        """Identifies the way in which the run has failed. It is None for a run that has passed."""
        if self.cluster.failures:
            return self.cluster.failures[0].callback, self.cluster.failures[0].line
        if self.wrong is None:
            return None
        *_, (frame, line) = traceback.walk_tb(self.wrong.__traceback__)
        return type(self.wrong), frame.f_code, line, self.wrong.hint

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


def _is_long_wait(action: ScheduledAction) -> bool:
    return isinstance(action, actions.PassTime) and action.duration_s > SHORT_WAIT_S


class ScheduleMinimizer:
    """Holds the smallest run so far that fails like ``failed``. ``replay`` runs and judges a schedule.

    Budgets count callbacks, so that the result does not depend on the machine.
    """

    def __init__(self, failed: JudgedRun, replay: Callable[[ActionSchedule], JudgedRun]) -> None:
        self.best = failed
        self._symptom, self._replay = failed.symptom, replay
        self._budget = 0.0

    def remove_faults(self, budget: float) -> None:
        """Remove the crashes, pauses and duplicates that the failure does not need."""
        self._budget = budget
        self._shorten_ending()
        self._remove(_is_node_fault)
        self._remove(_is_copy)

    def remove_steps(self, budget: float) -> None:
        """Remove requests, messages, faults and time, until nothing more can go or the budget is spent."""
        self._budget = budget
        while self._budget > 0:
            before = self.best.size
            self._remove(lambda action: isinstance(action, actions.SendRequest))
            self._remove(actions.is_optional, chunk_min=8)
            self._remove(_is_long_wait)
            self._remove(lambda action: isinstance(action, actions.DeliverMessage) and not action.is_reliable)
            self._remove(_is_node_fault)
            self._shorten_ending()
            if self.best.size == before:
                return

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
                self._try(self._changed(actions.EndFaults, down=()))
                self._try(self._changed(actions.ReleaseNetwork, latency_s=None))

    def _remove(self, selects: Callable[[ScheduledAction], bool], chunk_min: int = 1) -> None:
        """Try to remove all selected actions, then halves of them, and so on. Later ones go first."""
        chunk = sum(map(selects, self.best.schedule))
        while chunk >= chunk_min:
            count = sum(map(selects, self.best.schedule))
            for end in range(count, 0, -chunk):
                if self._budget <= 0:
                    return
                schedule = self.best.schedule
                selected = [index for index, action in enumerate(schedule) if selects(action)]
                removed = set(selected[max(0, end - chunk) : end])
                self._try(tuple(action for index, action in enumerate(schedule) if index not in removed))
            chunk = min(chunk, count) // 2

    def _try(self, schedule: ActionSchedule) -> bool:
        if self._budget <= 0 or schedule == self.best.schedule:
            return False
        run = self._replay(schedule)
        self._budget -= run.cost + len(schedule) / ACTIONS_PER_CALLBACK
        is_better = run.symptom == self._symptom and run.size <= self.best.size
        if is_better:
            self.best = run
        return is_better
