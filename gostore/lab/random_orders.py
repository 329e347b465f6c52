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
from gostore.check.specification import Specification
from gostore.core.errors import GoStoreError
from gostore.explore.model.clients import route_request
from gostore.lab.checks import Wrong

ORDERS: Final = 25
"""The number of runs with random message orders that replace one exhaustive search."""

PATIENCE_S: Final = 60.0

UNDER_WAY_S: Final = 2.0
"""The time, in seconds, to wait after the last reply for deliveries that are still in flight."""

LOOKS: Final = 40
"""The number of times that all nodes are polled in a run that checks an invariant and has no other requests."""


def random_orders(
    simulate: Callable[[int], Any], spec: Specification | None = None, *, answers: bool = True, **fields: Any
) -> None:
    """Run the requests with :data:`ORDERS` random message orders, and raise :class:`Wrong` on the first violation.

    ``simulate(seed)`` must return a new cluster. If ``answers`` is true, a request without a reply is a violation.
    ``fields`` replace fields of the specification, such as ``ask`` and ``check``.
    """
    spec = (spec or Specification()).replace(**fields)
    ask, check, always, peek, crashes = spec.ask, spec.check, spec.always, spec.peek, spec.crashes
    for seed in range(1, ORDERS + 1):
        rng = Random(seed)
        with simulate(seed) as cluster:
            if peek is not None and always is not None:
                cluster.run(_watch(cluster, peek, always, crashes, rng))
                continue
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
    """Let each client send its requests in sequence.

    Return the error of the first failed request, or an empty string.
    """
    await cluster.faults.delay(0.0, 0.05)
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

    await asyncio.gather(*(client(name, requests) for name, requests in ask.items()), _crash(cluster, crashes, rng))
    return late[0] if late else ""


async def _crash(cluster: Any, crashes: int, rng: Random) -> None:
    for _ in range(crashes):
        await cluster.sleep(rng.random() * 0.1)
        node = rng.choice(list(cluster.nodes))
        await cluster.faults.power_cut(node)
        await cluster.faults.restart(node)


async def _watch(
    cluster: Any, peek: str, always: Callable[[Mapping[str, Any]], object], crashes: int, rng: Random
) -> None:
    """Repeatedly send the probe request ``peek`` to all nodes, and check the invariant ``always`` on their replies.

    Messages are delayed meanwhile, and ``crashes`` crashes are injected halfway. Raises :class:`Wrong` on a violation.
    """
    await cluster.faults.delay(0.0, 0.3)
    for look in range(LOOKS):
        if look == LOOKS // 2:
            await _crash(cluster, crashes, rng)
        answers = {}
        for node in cluster.nodes:
            try:
                answers[node] = await cluster.ask(node, peek, timeout_s=PATIENCE_S)
            except GoStoreError:
                answers[node] = None
        if wrong := always(answers):
            raise Wrong(str(wrong), time_s=cluster.sim.now)
        await cluster.sleep(rng.random() * 0.2)
