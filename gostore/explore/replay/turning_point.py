"""Finds the turning point of a recorded run: the step after which a violation could no longer be avoided.

A recorded run has its own clocks and random numbers, so its steps are not steps of the model checker. But the state
after each step (a "moment") can be the initial state of a search (``start=``). From there,
:mod:`gostore.explore.diagnosis.recoverability` decides whether the violation is still avoidable.

A search has a fixed set of nodes, so the moments in the middle of a change of membership are not examined. If the model
checker cannot start from a moment that matters, the analysis refuses; it never guesses a step.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from gostore.check.history import Operation
from gostore.common.confidence_intervals import proportion_interval
from gostore.common.errors import BadRequest, ConfigError
from gostore.explore.diagnosis.recoverability import DRAWN, RecoverabilitySearch
from gostore.explore.diagnosis.turning_point import TurningPoint
from gostore.explore.inherited_history import HeldBackViolation
from gostore.explore.model.clients import request_entry
from gostore.explore.model.global_state import Budget, GlobalState, Rules, Step
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.search_config import Setup, setup_for
from gostore.protocol.message_labels import text_of
from gostore.protocol.recordings.recorder import BEGUN, MESSAGE, MET, REQUEST
from gostore.protocol.recordings.recording import RecordedStep
from gostore.protocol.rounds import SYNCHRONOUS
from gostore.protocol.values import unpack
from gostore.sim.protocol.property_checks import PropertyChecks

if TYPE_CHECKING:
    from gostore.explore.replay.recording_replay import RecordingReplay
    from gostore.explore.replay.replay_cluster import RecordedCluster

NEAR: Final = 40
"""The number of steps before the violation that are examined one by one.

Earlier steps are bisected, because examining a step needs a separate replay.
"""


class RecordedTurningPointSearch:
    """Searches a replayed recording for its turning point: the step after which the violation was unavoidable."""

    def __init__(self, repeated: RecordingReplay, max_states: int, limit_s: float) -> None:
        self._repeated = repeated
        self._max_states = max_states
        self._end_s = time.monotonic() + limit_s
        self.complete = True

    def first_lost(self, moments: Sequence[int]) -> int:
        """Return the first of the recorded step numbers ``moments`` after which the violation was unavoidable.

        The violation must have occurred by the last of them.
        """
        lost = len(moments) - 1
        while lost > 0 and len(moments) - lost <= NEAR:
            if not self._is_lost(moments[lost - 1]):
                return moments[lost]
            lost -= 1
        return moments[bisect_left(moments, True, hi=lost, key=self._is_lost)]

    def first_fatal(self, first: int, last: int) -> int:
        """Return the number of the first delivery from step ``first`` on that causes the violation, or else ``last``.

        The violation is already unavoidable, so every step is followed by it, even an unrelated heartbeat.
        """
        for number in range(first, min(last, first + NEAR)):
            step = self._repeated.steps[number - 1]
            if step.kind == MESSAGE and self._is_lost(number - 1, step):
                return number
        return last

    def _is_lost(self, moment: int, given: RecordedStep | None = None) -> bool:
        """Return whether the violation is unavoidable after the first ``moment`` steps of the recording.

        If ``given`` is a recorded delivery, return instead whether it makes the violation unavoidable however long it
        is delayed, whereas the loss of its message would not.
        """
        config = self._setup(moment)
        if config is None:
            return given is None

        def look() -> bool:
            rules = config.rules(Network.of(config.channels), Budget())
            world = rules.first()
            futures = RecoverabilitySearch(rules, config.invariants, False, self._max_states, self._end_s)

            def is_lost(state: GlobalState) -> bool:
                proven = futures.is_lost(state)
                return futures.seems_lost(state) if proven is None else proven

            if given is None:
                lost = is_lost(world)
            else:
                step = _step_of(rules, world, given)
                is_needed = step is not None and not is_lost(rules.after(world, step._replace(kind=StepKind.LOSE)))
                lost = step is not None and is_needed and futures.is_fatal(world, step)
            self.complete = self.complete and not (lost and futures.is_over())
            return lost

        return config.settled(look)

    def _setup(self, moment: int) -> Setup | None:
        """Return a search configuration that starts after ``moment`` recorded steps.

        The result is None if the property is already violated there.

        Its clients send the requests that they sent later in the recording. Raises :class:`BadRequest` if the model
        checker cannot start there.
        """
        repeated = self._repeated
        cluster = repeated.at(moment).cluster
        members = {name: program for name, program in cluster.original_programs().items() if name in cluster.nodes}
        if gone := sorted(_involved_nodes(cluster) - members.keys()):
            raise _refusal(f"the run depends on {gone[0]}, which is not a node of the cluster after step {moment}")
        asks: dict[str, list[Any]] = {}
        for request in cluster.later_requests():
            if request.node in members:
                entry = request_entry(request.process, request.node, request.kind, unpack(request.args), members)
                asks.setdefault(request.process, []).append(entry)
        try:
            return setup_for(repeated.spec.replace(nodes=tuple(cluster.nodes), others=members, ask=asks), cluster)
        except HeldBackViolation:
            return None
        except ConfigError as error:
            # The search also rejects a history that violates the property. Only the check itself can confirm that.
            if PropertyChecks(repeated.spec).find_violation(cluster) is not None:
                return None
            raise _refusal(f"the model checker cannot start from step {moment} ({error.message})") from error


def _involved_nodes(cluster: RecordedCluster) -> set[str]:
    """Return the nodes that appear as peers, or in the cluster's history, deliveries or messages in flight."""
    asked = {operation.argument["node"] for operation in cluster.history}
    delivered = {delivery.node for delivery in cluster.deliveries}
    peers = {peer for driver in cluster.drivers().values() for peer in driver.core.peers}
    return asked | delivered | peers | {node for message in cluster.under_way() for node in message[:2]}


def _refusal(why: str) -> BadRequest:
    return BadRequest(f"the turning point of this run cannot be found: {why}")


def violating_step(repeated: RecordingReplay) -> int:
    """Return the step that completes the violation. A client may receive the reply of that step several steps later."""
    replied = repeated.cluster.reply_steps
    violated_at = repeated.violated_at or 0
    steps = [replied.get(fact.id) if isinstance(fact, Operation) else None for fact in repeated.about]
    return min(violated_at, max((violated_at if step is None else step for step in steps), default=violated_at))


def _step_of(rules: Rules, world: GlobalState, given: RecordedStep) -> Step | None:
    """Return the model checker's step in the global state ``world`` for a recorded message delivery, or None."""
    names = rules.nodes.names
    messages = rules.nodes.messages
    for step in rules.steps(world):
        if step.kind == StepKind.MESSAGE and names[step.node] == given.node:
            message = messages[step.what]
            if (names[message.sender], message.data) == (given.what[0], given.what[2]):
                return step
    return None


def turning_point_of(repeated: RecordingReplay, max_states: int, limit_s: float) -> TurningPoint:
    """Return the step of a replayed recording after which its violation was unavoidable (the turning point).

    Raises :class:`BadRequest` if the run has no violation, or if the model checker cannot examine the steps before it.
    """
    last = repeated.violated_at
    violation = repeated.violation.partition("\n")[0]
    if not last or not violation:
        advice = repeated.reason or "pass another property to check"
        raise BadRequest(f"this run has no violation, so it has no turning point (the step that causes one): {advice}")
    if repeated.spec.channels == SYNCHRONOUS:
        raise _refusal("the model checker cannot start within a round; use the counterexample of gs.explore instead")
    last = violating_step(repeated)
    steps = repeated.steps
    membership = repeated.cluster.membership
    earliest = min(last, max(membership.first_step[name] for name in membership.founders))
    moments = RecordedTurningPointSearch(repeated, max_states, limit_s)
    step = lost = moments.first_lost(
        [*(n for n in range(earliest, last) if not {n, n + 1} <= membership.changes), last]
    )
    if all(one.kind == MET or (one.kind == BEGUN and one.what[0] == 1) for one in steps[:lost]):
        if lost == last:
            return TurningPoint(0, "", "", "", 0, "", 0, violation, True, picture=repeated.space_time)
        step = moments.first_fatal(lost + 1, last)
        lost = 0
    elif lost in membership.changes:
        raise _refusal(
            f"the violation was unavoidable after step {lost} ({steps[lost - 1]}), and the model checker cannot "
            "examine how nodes join or leave"
        )
    elif steps[lost - 1].kind == REQUEST:
        step = moments.first_fatal(lost, last)
    recorded = repeated.steps[step - 1]
    picture = partial(repeated.space_time, too_late=step if step < last else None)
    return TurningPoint(
        step, recorded.node, str(recorded), text_of(unpack(recorded.what[2])) if recorded.kind == MESSAGE else "",
        0, "", last - step, violation, moments.complete,
        1.0 if moments.complete else proportion_interval([1.0] * DRAWN)[1], picture,
        unavoidable_after=lost if lost < step == last else None, is_request=recorded.kind == REQUEST,
    )  # fmt: skip
