"""The parts that the problems with requests share: the goal that clients get replies, and building a workload."""

from __future__ import annotations

from collections.abc import Iterable
from random import Random
from typing import Any

from gostore.check.history import Operation
from gostore.check.run_view import RunView
from gostore.problems.problem import Problem, goal

Workload = dict[str, list[Any]]
"""The requests of each client, as in the argument ``ask``."""


class Service(Problem):
    """A problem whose nodes serve requests. Its goal is that every request to a running node gets its reply."""

    may_refuse: bool = False
    """Whether a node may refuse a request with ``request.fail``."""
    needs_all_nodes: bool = False
    """Whether requests may wait while a node is down, because only its restart helps in some cases."""

    @goal
    def requests_are_answered(self, view: RunView) -> str | None:
        is_available = not self.needs_all_nodes or len(view.running) + len(view.byzantine) == len(view.names)
        for request in view.requests:
            if request.node in view.byzantine:
                continue
            if request.is_waiting and request.node in view.running and is_available:
                return f"the request {request} has no reply"
            if request.is_refused and not self.may_refuse and self.must_serve(view, request.kind):
                return f"the request {request} was refused"
        return None

    def must_serve(self, view: RunView, kind: str) -> bool:
        """Return whether a request is one of the problem's own. A node may refuse any other one."""
        return True


def by_node(requests: Iterable[tuple[Any, ...]]) -> Workload:
    """Return the workload in which each node has one client. Each request begins with its node."""
    workload: Workload = {}
    for node, *request in requests:
        workload.setdefault(node, []).append(tuple(request))
    return workload


def precedes(one: Operation, other: Operation) -> bool:
    """Return whether ``one`` had completed when ``other`` began."""
    return one.known and one.returned is not None and one.returned < other.invoked


def replies_by_client(view: RunView) -> dict[str, list[Any]]:
    """Return the replies that each client of a simulated run has got."""
    replies: dict[str, list[Any]] = {}
    for operation in view.cluster.history:
        replies.setdefault(str(operation.process), []).append(operation.result)
    return replies


def honest_nodes(view: RunView) -> list[str]:
    """Return the nodes that are not Byzantine."""
    return [node for node in view.names if node not in view.byzantine]


def random_sends(rng: Random, view: RunView, count: int) -> list[tuple[str, str, str, str]]:
    """Return requests ``send(to, value)`` over random links, each with its sender first, and with distinct values."""
    senders = [node for node in view.names if view.neighbours(node)]
    chosen = [rng.choice(senders) for _ in range(count if senders else 0)]
    return [
        (node, "send", rng.choice(list(view.neighbours(node))), f"v{index}") for index, node in enumerate(chosen, 1)
    ]
