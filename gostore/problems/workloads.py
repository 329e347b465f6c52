"""The parts that the problems with requests share: the goal that clients get replies, and building a workload."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from random import Random
from typing import Any, Final

from gostore.check.history import Operation
from gostore.check.planned_requests import parse_client_requests
from gostore.check.run_view import ObservedRequest, RunView
from gostore.check.specification import Specification
from gostore.problems.problem import GOAL, Problem, goal, is_users

Workload = dict[str, list[Any]]
"""The requests of each client, as in the argument ``ask``."""

EQUAL_VALUES_SHARE: Final = 0.25
"""The share of random tests in which different requests have equal values."""


class Service(Problem):
    """A problem whose nodes serve requests. Its goal is that every request to a running node gets its reply."""

    may_refuse: bool = False
    """Whether a node may refuse a request with ``request.fail``."""
    needs_all_nodes: bool = False
    """Whether requests and replicas may wait while a node is down, because only its restart helps in some cases."""

    @goal
    def requests_are_answered(self, view: RunView) -> str | None:
        is_available = self._is_available(view)
        for request in view.requests:
            if request.node in view.byzantine:
                continue
            if request.is_waiting and request.node in view.running and is_available:
                return f"the request {request} has no reply"
            if request.is_refused and not self.may_refuse and self._is_owed(view, request):
                return f"the request {request} was refused, which only may_refuse=True in gs.solves allows"
        return None

    def _is_available(self, view: RunView) -> bool:
        if not self.needs_all_nodes:
            return True
        view = view.all_roles
        return len(view.running) + len(view.byzantine) == len(view.names)

    def _is_owed(self, view: RunView, request: ObservedRequest) -> bool:
        return self.must_serve(view, request.kind)

    def must_serve(self, view: RunView, kind: str) -> bool:
        """Return whether a request is one of the problem's own. A node may refuse any other one."""
        return True


def by_node(requests: Iterable[tuple[Any, ...]]) -> Workload:
    """Return the workload in which each node has one client. Each request begins with its node."""
    workload: Workload = {}
    for node, *request in requests:
        workload.setdefault(node, []).append(tuple(request))
    return workload


def may_drop_requests(problem: Problem) -> bool:
    """Return whether the goals of a random test are due however early its clients stop."""
    methods = (problem.requests, problem.adapt, *problem.properties(GOAL))
    return problem._has_independent_requests and not any(map(is_users, methods))


def untried_requests(problem: Problem, kinds: Collection[str]) -> list[str]:
    """Name what the workloads of ``problem`` leave out, if they have had requests of these ``kinds``."""
    return problem._untried_requests(kinds)


def final_reads(problem: Problem, spec: Specification, view: RunView) -> list[Any]:
    """Return the reads with which a run of the random test ``spec`` may end. Each begins with its node."""
    return problem._final_reads(spec, view)


def final_requests_like(problem: Problem, spec: Specification, view: RunView) -> list[Any]:
    """Return those final requests of a library problem whose kinds the workload of ``spec`` has too."""
    if any(is_users(method) for method in (problem.requests, problem.adapt, problem.final_requests)):
        return []  # Such a problem may allow only some clients.
    kinds = {request.kind for client in parse_client_requests(spec.ask, spec.names) for request in client}
    final: list[Any] = [request for planned in problem.final_requests(view).values() for request in planned]
    return [request for request in final if request[1] in kinds]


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
