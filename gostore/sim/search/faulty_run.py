"""The run of a specification under a fault schedule, as :func:`gostore.search_faults` performs it for each seed."""

from __future__ import annotations

import asyncio
from random import Random
from typing import Final

from gostore.check.deliveries import is_delivery_check
from gostore.check.history import Outcome
from gostore.check.models import NEVER_BLOCKING
from gostore.check.planned_requests import PlannedRequest
from gostore.check.predicates import argument_of, subject_of
from gostore.check.specification import Specification
from gostore.check.user_properties import Replied
from gostore.check.witnesses import with_witness
from gostore.faults.generators import LASTING_S
from gostore.sim.protocol.cluster import SimProtocolCluster
from gostore.sim.protocol.specified_run import SpecifiedRun

PATIENCE_S: Final = 120
"""The virtual time for which a client waits for a reply, and a healed run for ``eventually``."""

STABLE_S: Final = 30
"""The virtual time for which a predicate of ``eventually_always`` must stay true."""

PAUSES_S: Final = (0.0, 0.005, 2.0)
"""The longest pause of a client before a request. Short pauses make requests race, and long ones let faults between."""

_POLL_S: Final = 0.1


class RunEnded(Exception):
    """Stops the simulation in the state in which a run has ended, so that the user can inspect that state."""


class FaultyRun(SpecifiedRun):
    """A run whose clients pause at random, and whose properties apply to the nodes that are running."""

    runner = "search_faults"
    watches_globals = False
    respected_fields = ("max_delay_s", "restarts")  # The search refuses the faults that would break them.

    def __init__(self, spec: Specification, cluster: SimProtocolCluster) -> None:
        super().__init__(spec, cluster)
        self.watch_callbacks()
        self.cut_partition()
        self._pauses: dict[str, Random] = {}
        self._longest_pause_s = cluster.sim.rng("pauses").choice(PAUSES_S)

    def end(self) -> None:
        super().end()
        raise RunEnded

    async def wait_to_send(self, request: PlannedRequest) -> bool:
        # Each client has its own generator, so that it pauses equally with and without faults.
        if request.client not in self._pauses:
            self._pauses[request.client] = self.cluster.sim.rng(f"pauses of {request.client}")
        await asyncio.sleep(self._pauses[request.client].uniform(0, self._longest_pause_s))
        for _ in range(round(2 * LASTING_S[1] / _POLL_S)):
            if self.cluster.process_state(self.names[request.node]).alive:
                return True
            await asyncio.sleep(_POLL_S)
        return False

    def judge(self, *, expects_replies: bool) -> str:
        """Judge the run after its faults have healed. Return why its liveness is undecided, or "".

        ``expects_replies`` says that the requests were those of ``ask``, and that no fault excuses a missing reply.
        """
        has_converged = self._await_convergence()
        self.apply_check()
        if not has_converged and self.latest_miss is not None:
            if self.is_quiescent():
                self.fail_open_goal()
            goal = self.latest_miss.goal
            subject = subject_of(argument_of(goal), goal)
            clause = f"{subject} has not settled on true {PATIENCE_S} s after the faults, while the nodes are busy"
            return with_witness(clause, goal)
        return self._judge_replies() if expects_replies else ""

    def _await_convergence(self) -> bool:
        """Let the run go on until its goals are met, and return whether they are."""
        began_s = self.cluster.sim.now
        self.await_goals()
        for _ in range(PATIENCE_S):
            true_since_s = began_s if self.latest_miss is None else self.latest_miss.time_s
            is_stable = self.spec.eventually_always is None or self.cluster.sim.now - true_since_s >= STABLE_S
            if self.open_goal is None and is_stable:
                return True
            self.cluster.sleep_sync(1)
            self.check_state()  # A predicate may read a clock, and then change without a callback.
        return False

    def _judge_replies(self) -> str:
        spec = self.spec
        waiting = [operation.kind for operation in self.cluster.history if operation.outcome is Outcome.INFO]
        has_model = not (spec.check is None or is_delivery_check(spec.check) or isinstance(spec.check, Replied))
        if not (waiting and has_model and spec.deadlock) or spec.partition is not None:
            return ""
        if spec.check in NEVER_BLOCKING and self.is_quiescent():
            self.fail_unanswered(waiting[0])
        return (
            f"the request {waiting[0]} got no reply within {PATIENCE_S} s without faults; gs.explore can tell whether "
            "that is a deadlock, and deadlock=False allows it"
        )
