"""Decides which run of a protocol the live view shows, and at which step.

There are up to three clusters. The *original* is the user's, and is never rewound. The *present* is the run whose
latest step the view can show: the original, a branch of it, or a restart with redefined classes. The *rerun*
(:mod:`gostore.sim.protocol.rerun`) exists while the view shows an earlier step of the present.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from gostore.clusters.user_code_cluster import UserCodeCluster
from gostore.common.errors import NotSupported
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.rerun import Rerun, StepIndex, can_rerun, discard
from gostore.viz.live.protocol.class_changes import ClassChanges
from gostore.viz.status.headline import names_of

LISTED_STEPS: Final = 20
"""The view watches this many steps before the one that it goes to, and lists their changes."""

Attach = Callable[[UserCodeCluster, Rerun | None, bool], None]
"""Makes the view show a cluster. The last argument tells whether that is another moment of the same run."""


class RunNavigator:
    """Moves a view between the steps and runs of a protocol, and stops the clusters that it no longer needs."""

    def __init__(self, original: UserCodeCluster, attach: Attach) -> None:
        self.original = self.present = original
        self.rerun: Rerun | None = None
        self.changes = self._original_changes = ClassChanges(original.origin)
        self._attach = attach
        self._run_number = 0
        self._description = ""
        self._indexed: tuple[object, StepIndex] | None = None
        self._left_at = _activity(original)
        self._setup = (0, 0.0)
        """The number of interventions and the time before the view was opened, which a restart repeats."""
        if isinstance(original, SimProtocolCluster) and can_rerun(original):
            self._setup = len(original.interventions.entries), original.sim.now

    def index(self) -> StepIndex:
        """Return the steps of the present run. Raises :class:`NotSupported` if it cannot be repeated."""
        present = self.present
        if not isinstance(present, SimProtocolCluster):
            raise NotSupported("real processes cannot go back; use gs.simulate(...), or the debugger")
        if self._indexed is None or self._indexed[0] != _activity(present):
            self._indexed = _activity(present), StepIndex(present, present.duplicate)
        return self._indexed[1]

    # steps

    def move(self, distance: int) -> None:
        """Go back or forward by a number of steps, at most to the present."""
        if self.rerun is None and distance >= 0:
            return
        index = self.index()
        if self.rerun is None:
            self.go_to(index.step_from(index.last, distance + index.ends_with_intervention))
        else:
            self.go_to(index.step_from(self.rerun.steps, distance))

    def go_to_time(self, time_s: float) -> None:
        index = self.index()
        step = index.step_at(time_s)
        self.go_to(None if step == index.last else step)

    def go_to(self, step: int | None) -> None:
        """Show the state after a step, or the present for None."""
        if step is None or step >= self.index().last + self.index().ends_with_intervention:
            if self.rerun is not None:
                self._show(self.present, None, is_same_run=True)
            return
        rerun = self.rerun
        if rerun is None or rerun.steps > step:
            rerun = self.index().rerun()
            rerun.run_to_step(step - LISTED_STEPS)
            self._show(self.present, rerun, is_same_run=True)
        rerun.run_to_step(step)

    # runs

    def branch(self) -> None:
        """If an earlier step is shown, make it the present of a new run."""
        if (rerun := self.rerun) is None:
            return
        rerun.begin_branch()
        self._description = f"A new run from step {rerun.steps}"
        self._show(rerun.cluster, None, is_same_run=True)

    def restart(self) -> None:
        """Start a cluster like the original, with the current definitions of its classes."""
        original = self.original
        if original.origin is None:
            raise NotSupported("only a cluster from gs.simulate or gs.launch can be restarted")
        self._original_changes.check()
        cluster = original.origin.recreate(self._original_changes.redefined)
        if isinstance(original, SimProtocolCluster):
            count, time_s = self._setup
            Rerun(cluster, original.interventions.entries[:count], time_s).advance(time_s)
            if original.invariants:
                cluster.always(original.invariants)
        else:
            cluster.start_sync()
        self.changes = ClassChanges(cluster.origin)
        self._description = "Restarted with the current code"
        self._show(cluster, None, is_same_run=False)

    def open_run(self, index: StepIndex, description: str) -> None:
        """Show the first step of another run."""
        self._description = description
        self._show(index.repeat(), None, is_same_run=False)
        self.go_to(0)

    def return_to_original(self) -> None:
        self.changes = self._original_changes
        self.changes.check()
        self._show(self.original, None, is_same_run=self.present is self.original)

    def follow_user(self) -> None:
        """Return to the cluster that the user's code has used meanwhile, or to the present when a rerun reaches it."""
        if self.present is not self.original and _activity(self.original) != self._left_at:
            self.return_to_original()
        elif (rerun := self.rerun) is not None and self._indexed is not None:
            activity, _ = self._indexed
            if activity != _activity(self.present):
                self.go_to(None)
            elif rerun.was_used:
                self.branch()

    def _show(self, present: UserCodeCluster, rerun: Rerun | None, *, is_same_run: bool) -> None:
        before = self._own_clusters()
        if present is not self.present:
            self._run_number += 1
            self._indexed = None
        activity = _activity(self.original)
        self.present = present
        self.rerun = rerun
        self._left_at = activity
        self._attach(rerun.cluster if rerun else present, rerun, is_same_run)
        for cluster in before:
            if cluster not in self._own_clusters():
                discard(cluster)

    def _own_clusters(self) -> list[UserCodeCluster]:
        clusters = [self.present, self.rerun.cluster] if self.rerun else [self.present]
        return [cluster for cluster in clusters if cluster is not self.original]

    def close(self) -> None:
        for cluster in self._own_clusters():
            discard(cluster)

    # for the front end

    def cursor(self) -> dict[str, Any] | None:
        """Return the step that is shown, or None if the run has no steps to return to."""
        present = self.present
        rerun = self.rerun
        if not isinstance(present, SimProtocolCluster) or not can_rerun(present):
            return None
        last = present.interventions.count_steps()
        return {"run": self._run_number, "step": rerun.steps if rerun else last, "last": last if rerun else None}

    def notices(self) -> list[dict[str, Any]]:
        """Describe how what is shown differs from the user's cluster and code."""
        notices = []
        if names := [cls.__name__ for cls in self.changes.redefined]:
            text = f"{names_of(names)} has changed. These nodes run the old code."
            notices.append(notice("outdated", text, "Restart with the new code", "restart"))
        if self.present is not self.original:
            text = f"{self._description} (in Python: view.cluster)."
            notices.append(notice("other", text, "Original run", "original"))
        if (cursor := self.cursor()) and cursor["last"] is not None:
            text = f"Step {cursor['step']} of {cursor['last']}. A change here starts a new run."
            notices.append(notice("past", text, "Continue from here", "branch"))
        return notices


def notice(kind: str, text: str, button: str = "", command: str = "") -> dict[str, Any]:
    """Return a line above the view's stage, with a button that sends ``command``."""
    return {"kind": kind, "text": text, "actions": [[button, {"type": command}]] if button else []}


def _activity(cluster: UserCodeCluster) -> object:
    """Return a value that changes when a cluster is used."""
    states = [cluster.process_state(name) for name in cluster.nodes]
    if isinstance(cluster, SimProtocolCluster):
        return states, cluster.sim.now, cluster.interventions.count_steps(), len(cluster.interventions.entries)
    return states, len(cluster.history), cluster.faults.active
