"""The problem of the Byzantine generals: agreement on the value of one sender."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, Any

from gostore.check.models import freeze, show_value
from gostore.check.run_view import RunView
from gostore.check.specification import Specification
from gostore.problems.agreement import PROPOSALS, Decision
from gostore.problems.problem import goal, safety
from gostore.problems.witnesses import first
from gostore.protocol.solving_layers import first_serving

if TYPE_CHECKING:
    import networkx as nx


class ByzantineBroadcast(Decision):
    """All correct nodes deliver the same decision, once. It is the sender's value unless the sender is faulty.

    Unlike in a reliable broadcast, they must also decide if the sender is silent. The sender is the parameter
    ``sender`` of the class, or else the first node. Its value is the parameter ``proposal``, or else its attribute
    ``proposal`` in the graph, or else its label. Result: the decision.
    """

    name = "Byzantine broadcast"

    def _sender(self, view: RunView) -> str:
        sender = view.parameters.get("sender")
        return view.names[0] if sender is None else view.name_of(sender)

    def _value(self, view: RunView) -> Any:
        sender = self._sender(view)
        proposal = view.parameters.get("proposal")
        return view.data(sender).get("proposal", view.label(sender)) if proposal is None else proposal

    @safety
    def validity(self, view: RunView) -> str | None:
        sender = self._sender(view)
        if not view.deliveries or sender not in view.correct:
            return None
        sent = self._value(view)
        return first(
            f"{node} decided {show_value(value)}, but the correct sender {sender} has sent {show_value(sent)}"
            for node, value in view.deliveries
            if freeze(value) != freeze(sent)
        )

    @goal
    def termination(self, view: RunView) -> str | None:
        return self._undecided(view, view.running)

    def instance(self, rng: Random, graph: nx.Graph) -> None:
        for node in graph:
            graph.nodes[node]["proposal"] = rng.choice(PROPOSALS)

    def adapt(self, rng: Random, spec: Specification) -> Specification:
        if not spec.byzantine:
            return spec
        faulty_max = getattr(first_serving(spec.protocol), "parameters", {}).get("faulty_max")
        # Agreement says nothing unless two nodes are correct.
        count = min(len(spec.names) - 2, len(spec.names) if faulty_max is None else faulty_max)
        return spec.replace(byzantine=dict(list(spec.byzantine.items())[:count]) or None)
