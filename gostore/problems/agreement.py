"""Problems of making one decision: consensus and atomic commitment."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, Any, Final

from gostore.check.models import freeze, show_value
from gostore.check.run_view import RunView
from gostore.check.specification import Specification
from gostore.problems.problem import goal, safety, when_undisturbed
from gostore.problems.witnesses import first
from gostore.problems.workloads import Service, Workload, honest_nodes
from gostore.protocol.solving_layers import first_serving, serving_nodes

if TYPE_CHECKING:
    import networkx as nx

PROPOSALS: Final = tuple(range(1, 10))
"""The proposals of random instances, unless only some values are allowed."""


class Decision(Service):
    """A problem in which a delivery is a decision. The check ``consensus`` requires that all are equal."""

    check = "consensus"

    def _wrong_reply(self, view: RunView, kind: str) -> str | None:
        """Describe a reply to a request of this ``kind`` that is not the decision, or return None."""
        requests = [
            one for one in view.requests if one.kind == kind and one.is_answered and one.node not in view.byzantine
        ]
        replies = [(f"{one} returned", one.result) for one in requests if one.result is not None]
        decisions = [(f"{node} decided", value) for node, value in view.deliveries[:1]]
        claims = {freeze(value): f"{who} {show_value(value)}" for who, value in (*decisions, *replies)}
        return ", but ".join(list(claims.values())[:2]) if len(claims) > 1 else None

    def _undecided(self, view: RunView, nodes: tuple[str, ...] | list[str]) -> str | None:
        deciders = {node for node, _ in view.deliveries}  # a restarted node need not repeat its decision
        return first(f"{node} has not decided" for node in nodes if node not in deciders)

    def result(self, view: RunView) -> Any:
        return next((value for _, value in view.deliveries), None)


class Consensus(Decision):
    """All nodes deliver the same decision, once, and it is a proposal. Result: the decision.

    Without ``request``, a node's proposal is the parameter ``proposal`` of the class, or else its attribute
    ``proposal`` in the graph, or else its label. All running nodes must decide or, with ``deciders="proposers"``, only
    those that got a request. A node that restarts may deliver its decision again, but need not. In every engine,
    ``me.data["proposal"]`` is a valid proposal.
    """

    name = "consensus"
    request: str | None = None
    """The kind of the request that proposes its argument, such as ``"propose"``. It returns the decision or None."""
    values: tuple[Any, ...] | None = None
    """The values that can be proposed, such as ``(0, 1)``. A node without a given proposal may have any of them."""
    deciders: str = "all"
    """The nodes that must decide: ``"all"`` running ones, or only the ``"proposers"``."""
    choices = {"deciders": ("all", "proposers")}  # noqa: RUF012

    def _proposals(self, view: RunView) -> list[Any]:
        if self.request is not None:
            return [one.args[-1] for one in view.requests if one.kind == self.request and one.args]
        if (common := view.parameters.get("proposal")) is not None:
            return [common]
        proposals: list[Any] = []
        for node in honest_nodes(view):
            has_proposal = "proposal" in view.data(node)
            proposals += [view.data(node)["proposal"]] if has_proposal else self.values or [view.label(node)]
        return proposals

    @safety
    def validity(self, view: RunView) -> str | None:
        proposed = set(map(freeze, self._proposals(view))) if view.deliveries else set()
        # Byzantine nodes may propose anything, so that only a unanimous proposal of the others is binding.
        if view.byzantine and (len(proposed) > 1 or self.request is not None):
            proposed = set(map(freeze, self.values or [value for _, value in view.deliveries]))
        invalid = ((node, value) for node, value in view.deliveries if freeze(value) not in proposed)
        return first(f"{node} decided {show_value(value)}, which no correct node proposed" for node, value in invalid)

    @safety
    def replies_are_the_decision(self, view: RunView) -> str | None:
        return None if self.request is None else self._wrong_reply(view, self.request)

    @goal
    def termination(self, view: RunView) -> str | None:
        if self.request is None:
            return self._undecided(view, view.running)
        asked = {one.node for one in view.requests if one.kind == self.request and not (one.is_lost or one.is_refused)}
        proposers = [node for node in view.running if node in asked]
        return self._undecided(view, view.running if proposers and self.deciders == "all" else proposers)

    def instance(self, rng: Random, graph: nx.Graph) -> None:
        if self.request is None:
            values = self.values or PROPOSALS
            choices = rng.choice([values, values, [rng.choice(values)]])  # equal proposals test validity
            for node in graph:
                graph.nodes[node]["proposal"] = rng.choice(choices)

    def requests(self, rng: Random, view: RunView, count: int) -> Workload:
        if self.request is None:
            return {}
        values = self.values or PROPOSALS
        shuffled = rng.sample(values, len(values))
        proposers = rng.sample(view.names, min(count, len(view.names)))
        return {node: [(self.request, shuffled[index % len(shuffled)])] for index, node in enumerate(proposers)}

    def final_requests(self, view: RunView) -> Workload:
        # A node that has missed everything learns the decision when it proposes.
        proposals = self._proposals(view) or self.values or PROPOSALS
        undecided = [node for node in view.running if self.request is not None and node not in view.last]
        return {node: [(self.request, proposals[0])] for node in undecided}

    def adapt(self, rng: Random, spec: Specification) -> Specification:
        faulty_max = getattr(first_serving(spec.protocol), "parameters", {}).get("faulty_max")
        if faulty_max is not None and spec.crash_limits:
            return spec.replace(crashes={limit.nodes: min(limit.most, faulty_max) for limit in spec.crash_limits})
        return spec if faulty_max is None else spec.replace(crashes=min(spec.crash_budget, faulty_max))


class AtomicCommitment(Decision):
    """The request ``commit`` returns ``"commit"`` or ``"abort"``, which all nodes deliver. Result: that outcome.

    The request ``refuse`` returns True if it has made its node vote no, which rules out ``"commit"``. Without a
    refusal, a fault or a timeout, the outcome must be ``"commit"``.
    """

    name = "atomic commitment"
    is_blocking: bool = True
    """Whether nodes may wait while another is down, and abort after a timeout. If not, every running node decides, and
    only a refusal or a crash allows ``"abort"``."""

    @safety
    def validity(self, view: RunView) -> str | None:
        refusals = [one for one in view.requests if one.kind == "refuse"]
        may_abort = self.is_blocking or refusals or len(view.correct) < len(view.names)
        for node, outcome in view.deliveries:
            if not isinstance(outcome, str) or outcome not in ("commit", "abort"):
                return f"{node} delivered {show_value(outcome)}, which is neither 'commit' nor 'abort'"
            if outcome == "abort" and not may_abort:
                return f"{node} aborted, although no node has refused or crashed"
            if outcome == "commit" and (refuser := first(one.node for one in refusals if one.result is True)):
                return f"{node} committed, although {refuser} has voted no"
        return None

    @when_undisturbed
    def non_triviality(self, view: RunView) -> str | None:
        if {one.kind for one in view.requests} != {"commit"}:
            return None
        aborting = (node for node, outcome in view.deliveries if outcome == "abort")
        return first(f"{node} aborted, although no node has refused and nothing has failed" for node in aborting)

    @safety
    def replies_are_the_decision(self, view: RunView) -> str | None:
        return self._wrong_reply(view, "commit")

    def requests_are_answered(self, view: RunView) -> str | None:
        is_blocked = self.is_blocking and len(view.running) < len(view.names)
        return None if is_blocked else super().requests_are_answered(view)

    @goal
    def termination(self, view: RunView) -> str | None:
        initiators = [one.node for one in view.requests if one.kind == "commit" and one.node in view.correct]
        if not self.is_blocking:
            return self._undecided(view, view.running if initiators or view.last else ())
        if len(view.running) < len(view.names):
            return None
        # All nodes have voted for a commit, and so must ask for its outcome. They need not hear of an abort.
        is_committed = any(outcome == "commit" for _, outcome in view.deliveries)
        return self._undecided(view, view.running if is_committed else initiators)

    def requests(self, rng: Random, view: RunView, count: int) -> Workload:
        initiators = rng.sample(view.names, min(len(view.names), 1 + count // 6))
        return {node: ["commit"] for node in initiators}

    def adapt(self, rng: Random, spec: Specification) -> Specification:
        if rng.random() < 0.5:
            return spec
        return spec.replace(
            ask={**(spec.ask or {}), "objector": [(rng.choice(serving_nodes(spec.protocol, spec.names)), "refuse")]}
        )

    def final_requests(self, view: RunView) -> Workload:
        return {node: ["commit"] for node in view.running if node not in view.last}
