"""The run of a specification that a counterexample chooses: its clients ask, and its properties apply, step by step."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final, NamedTuple

from gostore.check.deliveries import agreement
from gostore.check.history import Operation
from gostore.check.inconclusive_reasons import correct_nodes
from gostore.check.planned_requests import PlannedRequest
from gostore.check.predicates import Predicate, argument_of, name_of, subject_of
from gostore.check.specification import PREDICATES
from gostore.core.errors import GoStoreError
from gostore.explore.counterexample_token import Token, budget_of
from gostore.explore.liveness.trace_verdict import Stall, stall_of
from gostore.explore.model.global_state import Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.search.state_checker import violation_in
from gostore.explore.search_config import Setup
from gostore.explore.walk import Walk
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.specified_run import SpecifiedRun
from gostore.sim.watched_run import REPLAYED_FIELDS

OF_NODES: Final = ("always", "sometimes", "eventually")
"""The kinds of token whose property is a function of the nodes."""

ASK_TIMEOUT_S: Final = 1e6
PEEK_TIMEOUT_S: Final = 0.01


class StalledGoal(NamedTuple):
    """A predicate of ``eventually`` or ``eventually_always``, and how the steps of a token violate it."""

    goal: Predicate
    stall: Stall


def find_stalled_goal(token: Token, found: Setup) -> StalledGoal | None:
    """Return the goal that the steps of ``token`` violate in the model, or None."""

    def stall_for(goal: Predicate) -> Stall | None:
        return stall_of(found.rules(token.network, budget_of(token.steps), token.answers), goal, token)

    for goal in token.predicates_in(found.spec) if token.kind == "eventually" else ():
        if (stall := found.settled(partial(stall_for, goal))) is not None:
            return StalledGoal(goal, stall)
    return None


class CounterexampleRun(SpecifiedRun):
    """The run in which ``cluster`` follows ``walk`` through the steps of ``token``, from the search ``found``."""

    runner = "gs.replay"
    respected_fields = REPLAYED_FIELDS
    observed_predicates = PREDICATES

    def __init__(
        self, token: Token, found: Setup, walk: Walk, cluster: SimProtocolCluster, stalled: StalledGoal | None
    ) -> None:
        # A counterexample of liveness goes on after a pruned state.
        super().__init__(found.spec.without("prune"), cluster, found.spec.names)
        self.stalled = stalled
        self._token = token
        self._found = found
        self._walk = walk
        self._clients: list[asyncio.Task[None]] = []
        self._permits: dict[str, asyncio.Semaphore] = defaultdict(partial(asyncio.Semaphore, 0))
        """The number of further requests that the steps have let each client send."""
        self._peeks: dict[str, Operation | None] = {}
        """The latest request ``peek`` to each node."""

    # the clients

    def start_clients(self) -> None:
        """Start the clients, each of which waits for :meth:`permit_request`."""
        scripts = [self.send_requests(requests, ASK_TIMEOUT_S) for requests in self._found.asks]
        self._clients = [asyncio.create_task(script) for script in scripts]

    def permit_request(self, client: int) -> None:
        """Let the client with this index send its next request."""
        self._permits[self._found.asks[client][0].client].release()

    async def wait_to_send(self, request: PlannedRequest) -> bool:
        return await self._permits[request.client].acquire()

    def goes_on_after(self, error: GoStoreError) -> bool:
        return True  # The steps decide.

    async def stop_clients(self) -> None:
        for task in self._clients:
            task.cancel()
        await asyncio.gather(*self._clients, return_exceptions=True)

    # the properties

    def is_transient(self) -> bool:
        # On lossy channels, a search takes a crash and its restart as one step.
        are_up = all(self.cluster.process_state(name).alive for name in self.names)
        is_restarting = Network(self._token.network).is_lossy and self.spec.restarts and not are_up
        return is_restarting or super().is_transient()

    def evidence_of(self, nodes: Mapping[str, Any]) -> tuple[Any, ...]:
        guilty = self._found.invariants.guilty_nodes(nodes, self.visible_messages())
        latest = {event.node: event for event in self.cluster.events}
        return tuple(self._peeks.get(name) or latest[name] for name in guilty)

    async def check_step(self, step: Step | None, *, is_last: bool) -> None:
        """Evaluate the properties after ``step``, which the walk has not taken yet. None stands for the start."""
        self.check_failures()
        if not self.is_over:
            self._check_history(is_last=is_last)
        if self.spec.peek is None:
            self.check_nodes()
        elif not self.is_over and not self.is_transient():
            await self._check_peeked_nodes(step, is_last=is_last)

    def _check_history(self, *, is_last: bool) -> None:
        kind = self._token.kind
        monitor = self._walk.rules.clients.monitor
        # Nodes may disagree for a while. Only the search knows whether the execution ends with its last step.
        has_ended = is_last and kind not in OF_NODES
        if monitor.checks_only_at_end and not has_ended:
            return
        self.apply_check(monitor if kind in ("check", "waits") else None)
        if monitor.exempts_silent_nodes and kind == "waits":
            self._check_silent_nodes()

    def _check_silent_nodes(self) -> None:
        """Record a violation of agreement if a correct node has delivered nothing by the end, although others have.

        The search exempts nodes that deliver in no execution, so the node that it has named takes precedence.
        """
        deliveries = list(self.cluster.deliveries)
        correct = correct_nodes(self.cluster, deliveries)
        delivering = {delivery.node for delivery in deliveries}
        groups = ([name for name in correct if name in delivering or name == silent] for silent in correct)
        violations = [violation for group in groups if (violation := agreement(deliveries, group)) is not None]
        if violations:
            violation = next((one for one in violations if one.text == self._token.what), violations[0])
            self.fail("missing delivery", self.spec.check_name, violation.text, violation.about)

    async def _check_peeked_nodes(self, step: Step | None, *, is_last: bool) -> None:
        """Evaluate the functions on replies to ``peek``.

        Asking the simulated nodes would change the run, so only the invariants do it, after the last step. Predicates
        receive the replies of the model.
        """
        if is_last and self.spec.always is not None:
            replies = {}
            for name in self.names:
                if self.cluster.process_state(name).alive:
                    replies[name] = await self.peek_at(name, PEEK_TIMEOUT_S)
                    self._peeks[name] = self.cluster.history.latest
            self.check_invariants(replies)
        if self.is_over or not self.spec.predicates:
            return
        rules = self._walk.rules
        with suppress(ViolationFound):
            state = self._walk.state if step is None else rules.after(self._walk.state, step)
            self.check_predicates(rules.objects(state.nodes))

    def violates_peek(self, step: Step) -> bool:
        """Return whether the model's replies to ``peek`` violate an invariant after ``step``, which ends the replay."""
        rules = self._walk.rules
        if self._found.invariants and self.spec.peek is not None:
            with suppress(ViolationFound):
                return bool(violation_in(rules, self._found.invariants, rules.after(self._walk.state, step)))
        return False

    def check_end(self, steps: int) -> None:
        """Record a deadlock or the violation of a goal, if the cluster has faithfully taken ``steps`` steps."""
        waiting = tuple(operation for operation in self.cluster.history if not operation.finished)
        if self._token.kind == "waits" and steps == len(self._token.steps) and waiting:
            self.fail("deadlock", self.spec.check_name, self._token.what, waiting)
        if self.stalled is None or steps < self.stalled.stall.length:
            return
        goal, stall = self.stalled
        if not self.checks.is_satisfied(argument_of(goal), goal):
            self.fail("eventually", name_of(goal), stall.describe(subject_of(argument_of(goal), goal)))
