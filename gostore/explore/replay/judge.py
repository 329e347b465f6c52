"""Checks the properties of a specification after each step of a replayed counterexample."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

from gostore.check.deliveries import agreement
from gostore.check.inconclusive_reasons import correct_nodes
from gostore.check.messages_in_flight import MessageInFlight
from gostore.check.predicates import Predicate, argument_of, name_of, subject_of
from gostore.check.property_names import DEADLOCK_FREEDOM, NO_EXCEPTIONS, describe_property
from gostore.core.errors import GoStoreError
from gostore.explore.counterexample_token import Token, budget_of
from gostore.explore.liveness.trace_verdict import Stall, stall_of
from gostore.explore.model.global_state import Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.replay.step_performer import STEP_S
from gostore.explore.search.state_checker import violation_in
from gostore.explore.search_config import Setup
from gostore.explore.walk import Walk
from gostore.sim.property_checks import PropertyChecks
from gostore.sim.protocol_cluster import SimProtocolCluster

OF_NODES: Final = ("always", "sometimes", "eventually")
"""The kinds of token whose property is a function of the nodes."""


def find_stall(token: Token, found: Setup) -> tuple[Predicate | None, Stall | None]:
    """Return the predicate of ``eventually`` that the steps of ``token`` violate, and how they do, or two None."""

    def stall_for(goal: Predicate) -> Stall | None:
        return stall_of(found.rules(token.network, budget_of(token.steps), token.answers), goal, token)

    for goal in token.predicates_in(found.spec) if token.kind == "eventually" else ():
        if (stall := found.settled(partial(stall_for, goal))) is not None:
            return goal, stall
    return None, None


class ReplayJudge:
    """Judges ``cluster`` while it follows ``walk`` through the steps of ``token``, in the search ``found``."""

    def __init__(
        self,
        token: Token,
        found: Setup,
        walk: Walk,
        cluster: SimProtocolCluster,
        stalled: tuple[Predicate | None, Stall | None],
    ) -> None:
        self.token = token
        self.found = found
        self.cluster = cluster
        self.names = found.names
        self.checks = PropertyChecks(found.spec)
        self.violation = ""
        self.violated = ""
        """The words for the violated property, unless it is the check or an invariant."""
        self.about: tuple[Any, ...] = ()
        """The operations, deliveries and events that together show the violation."""
        self._goal, self.stall = stalled
        self._walk = walk

    def observe(self, step: Step | None) -> None:
        """Evaluate ``sometimes`` and ``eventually`` after ``step``. The replies to ``peek`` are those of the model."""
        if not self.checks.spec.predicates or self.violation:
            return
        rules, state = self._walk.rules, self._walk.state
        with suppress(ViolationFound):
            nodes = (state if step is None else rules.after(state, step)).nodes
            if not rules.is_transient(nodes):
                messages = self.cluster.messages_in_flight() if self.checks.spec.message_functions else None
                self.checks.observe(rules.objects(nodes) if rules.peeks else self.cluster.running_instances(), messages)

    def check_end(self, steps: int, *, has_open_request: bool) -> None:
        """Record a deadlock or the violation of ``eventually``, if the cluster has faithfully taken ``steps`` steps."""
        if self.violation:
            return
        if self.token.kind == "waits" and steps == len(self.token.steps) and has_open_request:
            self.violation = self.token.what
            self.violated = DEADLOCK_FREEDOM
            self.about = tuple(operation for operation in self.cluster.history if not operation.finished)
        goal = self._goal
        if self.stall is None or goal is None or steps < self.stall.length:
            return
        if not self.checks.is_satisfied(argument_of(goal), goal):
            self.violation = self.stall.describe(subject_of(argument_of(goal), goal))
            self.violated = describe_property("eventually", name_of(goal))

    def violates_peek(self, step: Step) -> bool:
        """Return whether the invariant is violated after ``step`` by the model's replies to its probe (``peek``).

        Asking the simulated nodes would change the run, so the replay asks them only after its last step.
        """
        rules = self._walk.rules
        if self.found.invariants and self.found.peek is not None:
            with suppress(ViolationFound):
                return bool(violation_in(rules, self.found.invariants, rules.after(self._walk.state, step)))
        return False

    async def _ask(self, name: str) -> Any:
        try:
            return await self.cluster.ask(name, str(self.found.peek), timeout_s=STEP_S)
        except GoStoreError:
            return None

    async def check_properties(self, last: bool) -> None:
        """Check the cluster for a violation, as in any simulation. ``last`` is true after the final step."""
        cluster, kind = self.cluster, self.token.kind
        if cluster.failures:
            self.violation, self.about = str(cluster.failures[-1]), (cluster.failures[-1].event,)
            self.violated = NO_EXCEPTIONS
            return
        # Nodes may disagree for a while. Only the search knows whether the execution ends with its last step.
        monitor = self._walk.rules.clients.monitor
        if not monitor.checks_only_at_end or (last and kind not in OF_NODES):
            answer = self.checks.find_violation(cluster, monitor if kind in ("check", "waits") else None)
            if answer is not None:
                self.violation, self.about = answer.violation, answer.about
            elif monitor.exempts_silent_nodes and kind == "waits":
                self._check_silent_nodes()
        are_up = all(cluster.process_state(name).alive for name in self.names)
        is_restarting = Network(self.token.network).is_lossy and self.found.spec.restarts and not are_up
        if self.violation or not self.found.invariants or is_restarting or cluster.is_within_round:
            return
        messages = cluster.messages_in_flight() if self.found.invariants.reads_messages else None
        if self.found.peek is None:
            self._check_nodes(cluster.instances(), messages, {})
        elif last:
            answers, facts = {}, {}
            for name in self.names:
                if cluster.process_state(name).alive:
                    answers[name], facts[name] = await self._ask(name), cluster.history.latest
            self._check_nodes(answers, messages, facts)

    def _check_silent_nodes(self) -> None:
        """Record a violation of agreement if a correct node has delivered nothing by the end, although others have.

        The search exempts nodes that deliver in no execution, so the node that it has named takes precedence.
        """
        deliveries = list(self.cluster.deliveries)
        correct, delivering = correct_nodes(self.cluster, deliveries), {delivery.node for delivery in deliveries}
        groups = ([name for name in correct if name in delivering or name == silent] for silent in correct)
        violations = [violation for group in groups if (violation := agreement(deliveries, group)) is not None]
        if violations:
            violation = next((one for one in violations if one.text == self.token.what), violations[0])
            self.violation, self.about = violation.text, violation.about

    def _check_nodes(
        self, nodes: Mapping[str, Any], messages: list[MessageInFlight] | None, facts: Mapping[str, Any]
    ) -> None:
        """Check the invariant on ``nodes``, and record the evidence for a violation.

        ``facts`` gives the evidence for each node; the default is the node's last event.
        """
        self.violation = self.checks.invariant(nodes, messages)
        if not self.violation:
            return
        guilty = self.found.invariants.guilty_nodes(nodes, messages)
        latest = {event.node: event for event in self.cluster.events}
        self.about = tuple(facts.get(name) or latest[name] for name in guilty)
