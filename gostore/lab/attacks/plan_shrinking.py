"""Replaces a failed episode by a simpler one. The adversary adapts to a changed plan, which a schedule cannot do."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Any, Final

from gostore.lab.attacks.case_runner import LONG_RUN, CaseRunner, EpisodeCase, ignoring_other_failures
from gostore.lab.attacks.minimizer import JudgedRun
from gostore.lab.attacks.plan import Ending, Phase, simpler_phases
from gostore.lab.attacks.schedule import ActionSchedule

SEARCHES_MAX: Final = 4
"""The number of searches for a failure that can replace a long one. Each ends at its first long run."""


class FailedEpisode:
    """Holds the simplest episode so far that fails."""

    def __init__(self, runner: CaseRunner, case: EpisodeCase, run: JudgedRun) -> None:
        self.runner = runner
        self.case = case
        self.run = run
        self.keeps_symptom = False
        """Whether only the same kind of failure may replace this one, as it must once a grade has named it."""

    def replay(self, schedule: ActionSchedule) -> JudgedRun:
        return self.runner.for_trials(self.run).replay(self.case, schedule)

    def shrink(self) -> None:
        """Remove whole phases and kinds of faults."""
        for index in reversed(range(len(self.case.plan))):
            if not self.adopt(self.case.with_phases(index)) and self.run.cost <= LONG_RUN:
                for change in simpler_phases(self.case.plan[index]):
                    self.adopt(self.case.with_phases(index, replace(self.case.plan[index], **change)))
        if self.case.repeats_values:
            self.adopt(self.case._replace(repeats_values=False))

    def adopt(self, case: EpisodeCase) -> bool:
        """Run a case, and keep it if it fails too."""
        with ignoring_other_failures():
            run, _ = self.runner.for_trials(self.run).run(case)
            self.runner.protocol.clusters.pop()
            is_other_violation = run.is_violation and self.run.wrong is not None
            if run.symptom == self.run.symptom or (is_other_violation and not self.keeps_symptom):
                self.case = case
                self.run = run
                return True
        return False

    def steer_ending(self) -> bool:
        """Replace the check of progress by calm phases, whose messages can be minimized, if the failure remains."""
        calm = Phase(self.case.seed)
        settling = Phase(self.case.seed, requests=0, duration=0.3)
        for tail in ((), (settling,), (calm, settling), (replace(calm, flushes=True), calm, settling)):
            if self.adopt(self.case._replace(plan=(*self.case.plan, *tail), ending=Ending.NONE)):
                return True
        return False

    def find_shorter(self, budget: float) -> None:
        """Replace a long violation by any short one, if a few more searches find one."""
        rng = Random(self.case.seed)
        runner = replace(self.runner.for_trials(self.run), nodes=[self.case.nodes])
        for _ in range(SEARCHES_MAX):
            with ignoring_other_failures():
                for case, run in runner.random_episodes(rng, budget / SEARCHES_MAX):
                    if run.is_violation and run.cost <= LONG_RUN:
                        self.case = case
                        self.run = run
                        return

    def avoid_crashes(self, budget: float) -> None:
        """Find the same failure without crashes, if a short search can. A restart may merely have set a timer."""
        target = self.runner.target
        crash_free: Any = type(target.__name__, (target,), {"faults": replace(target.faults, max_down=0)})
        runner = replace(self.runner.for_trials(self.run), target=crash_free, nodes=[self.case.nodes])
        with ignoring_other_failures():
            for case, run in runner.random_episodes(Random(self.case.seed), budget):
                if run.symptom == self.run.symptom:
                    self.runner = replace(self.runner, target=crash_free)
                    self.case = case
                    self.run = run
                    self.shrink()
                    return
