"""Test with random message orders, as a fallback for nodes that cannot be model-checked.

Model checking must save and restore a node's state. That is impossible for a program in another language, and for a
class that holds something uncopyable, such as a generator. A program earns the points of the search with
these runs. For a class, they only look for a failure to show.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from random import Random
from typing import Any, Final

from gostore.check.api import check as judge
from gostore.check.deliveries import Delivered, is_delivery_check
from gostore.check.planned_requests import route_request
from gostore.check.predicates import Invariants, SkippedState, name_of
from gostore.check.specification import Specification
from gostore.core.errors import GoStoreError
from gostore.lab.checks import Inconclusive, Wrong

ORDERS: Final = 25
"""The number of runs with random message orders that replace one exhaustive search."""

PATIENCE_S: Final = 60.0

UNDER_WAY_S: Final = 2.0
"""The time, in seconds, to wait after the last reply for deliveries that are still in flight."""

LOOKS: Final = 40
"""The number of times that all nodes are polled in a run that checks an invariant."""

DELAY_MIN_S: Final = 0.02
"""The shortest delay of a message in such a run. No message can pass between two nodes while one poll reaches them, so
their replies form a consistent cut.
"""


def random_orders(
    simulate: Callable[[int], Any], spec: Specification | None = None, *, answers: bool = True, **fields: Any
) -> None:
    """Run the requests with :data:`ORDERS` random message orders, and raise :class:`Wrong` on the first violation.

    ``simulate(seed)`` must return a new cluster. If ``answers`` is true, a request without a reply is a violation.
    ``fields`` replace fields of the specification, such as ``ask`` and ``check``. Raises :class:`Inconclusive` for an
    invariant that these runs cannot evaluate.
    """
    spec = (spec or Specification()).replace(**fields)
    ask, check, crashes = spec.ask, spec.check, spec.crashes
    if spec.message_invariants or (spec.invariants and spec.peek is None):
        raise Inconclusive(
            f"the invariant {spec.invariant_name} was not evaluated: random runs see only the nodes' replies to peek=",
            hint="Submit a Python class that can be model-checked.",
        )
    for argument, predicate in spec.single_predicates:
        raise Inconclusive(
            f"{argument}={name_of(predicate)} was not evaluated: random runs check only safety",
            hint="Submit a Python class that can be model-checked.",
        )
    for seed in range(1, ORDERS + 1):
        rng = Random(seed)
        if spec.invariants:  # a run of its own, because its probe requests are no part of the checked history
            with simulate(seed) as cluster:
                cluster.run(_watch(cluster, spec, Random(seed)))
            if check is None:
                continue
        with simulate(seed) as cluster:
            late = cluster.run(_visit(cluster, ask or {}, crashes, rng))
            if is_delivery_check(check):
                cluster.sleep_sync(UNDER_WAY_S)
        if check is None:
            continue
        if isinstance(check, Delivered):
            if wrong := check(cluster.deliveries):
                raise Wrong(wrong, time_s=cluster.sim.now)
            continue
        result = judge(cluster, check, **spec.check_options)
        if result.verdict == "not":
            raise Wrong(result.violation, time_s=result.time_s)
        if answers and late and not crashes:
            raise Wrong(late)


async def _visit(cluster: Any, ask: Mapping[str, Sequence[Any]], crashes: int, rng: Random) -> str:
    """Send the requests while messages are delayed and nodes crash. Return the error of the first failed one, or ""."""
    await cluster.faults.delay(0.0, 0.05)
    late, _ = await asyncio.gather(_send_requests(cluster, ask), _crash(cluster, crashes, rng))
    return late


async def _send_requests(cluster: Any, ask: Mapping[str, Sequence[Any]]) -> str:
    """Let each client send its requests in sequence. Return the error of the first failed request, or ""."""
    late: list[str] = []

    async def client(name: str, requests: Sequence[Any]) -> None:
        for request in requests:
            node, entry = route_request(name, request, cluster.nodes)
            kind, *arguments = (entry,) if isinstance(entry, str) else entry
            try:
                await cluster.ask(node, kind, *arguments, timeout_s=PATIENCE_S)
            except GoStoreError as error:
                late.append(error.message)
                return

    await asyncio.gather(*(client(name, requests) for name, requests in ask.items()))
    return late[0] if late else ""


async def _crash(cluster: Any, crashes: int, rng: Random) -> None:
    for _ in range(crashes):
        await cluster.sleep(rng.random() * 0.1)
        node = rng.choice(list(cluster.nodes))
        await cluster.faults.power_cut(node)
        await cluster.faults.restart(node)


async def _watch(cluster: Any, spec: Specification, rng: Random) -> None:
    """Send the requests of ``spec``, and meanwhile check its invariants repeatedly on the nodes' replies to ``peek``.

    Messages are delayed, and the crashes are injected halfway. Raises :class:`Wrong` on a violation.
    """

    def refuse(skipped: SkippedState) -> None:
        raise Inconclusive(str(skipped))

    async def reply_of(node: str) -> Any:
        try:
            return await cluster.ask(node, spec.peek, timeout_s=PATIENCE_S)
        except GoStoreError:
            return None

    invariants = Invariants(spec.invariants, cluster.nodes, refuse)
    await cluster.faults.delay(DELAY_MIN_S, 0.3)
    clients = asyncio.create_task(_send_requests(cluster, spec.ask or {}))
    try:
        for look in range(LOOKS):
            if look == LOOKS // 2:
                await _crash(cluster, spec.crashes, rng)
            replies = await asyncio.gather(*map(reply_of, cluster.nodes))
            if violation := invariants.violation(dict(zip(cluster.nodes, replies, strict=True))):
                raise Wrong(str(violation), time_s=cluster.sim.now)
            await cluster.sleep(rng.random() * 0.2)
    finally:
        clients.cancel()
