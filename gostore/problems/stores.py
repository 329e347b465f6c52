"""Problems of stores with many keys: transactions, and causal consistency across sites."""

from __future__ import annotations

from collections.abc import Mapping
from random import Random
from typing import Any, Final

from gostore.check.consistency.hierarchy import validate_consistency
from gostore.check.models import freeze, show_value
from gostore.check.run_view import RunView
from gostore.check.specification import Specification
from gostore.problems.problem import goal
from gostore.problems.replication import CLIENTS
from gostore.problems.workloads import Service, Workload, final_requests_like, honest_nodes, replies_by_client
from gostore.protocol.group_budgets import TOLERATED
from gostore.protocol.solving_layers import serving_nodes

KEYS: Final = ("x", "y", "z")
"""The keys of a workload. They are few, so that requests conflict."""

READ_ONLY_SHARE: Final = 0.4

LITMUS_SHARE: Final = 0.4
"""The share of a causal store's random tests whose workload is a litmus test, which few random workloads contain."""


class Transactions(Service):
    """Any node serves ``txn(steps)``, and replies with the steps and the values that they have read.

    A step is ``["r", key, None]`` or ``["append", key, value]``. Result: the replies that each client has got.
    """

    name = "transactional store"
    check = "transactions"
    _has_independent_requests = True
    sizes = (3, 4, 6)
    consistency: str = "strict-serializable"
    """The isolation level, such as ``"serializable"`` or ``"snapshot-isolation"``."""

    def check_options(self) -> Mapping[str, Any]:
        validate_consistency(self.consistency)
        return {"consistency": self.consistency}

    def requests(self, rng: Random, view: RunView, count: int) -> Workload:
        workload: Workload = {}
        for index in range(count):
            # A client's read follows its first write, at any node, where only real time orders the two.
            is_read_only = index == 1 or (index > 1 and rng.random() < READ_ONLY_SHARE)
            keys = KEYS if is_read_only else rng.sample(KEYS, rng.randint(1, len(KEYS)))
            reads = [["r", key, None] for key in keys if is_read_only or rng.random() < 0.5]
            appends = [] if is_read_only else [["append", key, index + 1] for key in keys[rng.randrange(len(keys)) :]]
            request = (rng.choice(honest_nodes(view)), "txn", [*reads, *appends])
            workload.setdefault(CLIENTS[index // 2 % len(CLIENTS)], []).append(request)
        return workload

    def final_requests(self, view: RunView) -> Workload:
        read_all = [["r", key, None] for key in KEYS]
        return {"reader": [(node, "txn", read_all) for node in view.running[: len(CLIENTS)]]}

    def _final_reads(self, spec: Specification, view: RunView) -> list[Any]:
        return final_requests_like(self, spec, view)

    def adapt(self, rng: Random, spec: Specification) -> Specification:
        # A minority of all nodes may be the majority of one shard.
        return spec.replace(crashes=TOLERATED) if spec.crash_budget else spec

    def result(self, view: RunView) -> dict[str, list[Any]]:
        return replies_by_client(view)


class CausalStore(Service):
    """Any node serves ``read(key)`` and ``write(key, value)`` to its own clients, with causal consistency.

    The nodes form sites, each of which stores all keys, and all sites converge. Result: the replies that each client
    has got.
    """

    name = "causal store"
    check = "register"
    _has_independent_requests = True
    sizes = (3, 4, 6)
    needs_all_nodes = True
    site: str = "datacentre"
    """The attribute that is equal for the nodes of one site."""
    values: str = "values"
    """The attribute that maps each key of a node to its value."""

    def check_options(self) -> Mapping[str, Any]:
        return {"consistency": "causal"}

    @goal
    def sites_converge(self, view: RunView) -> str | None:
        if len(view.running) < len(view.names):
            return None
        sites = view.attribute(self.site)
        stores: dict[Any, dict[Any, Any]] = {}
        for node, values in view.attribute(self.values).items():
            stores.setdefault(sites[node], {}).update(values)
        (first_site, first), *others = stores.items()
        for site, store in others:
            for key in (*first, *store):
                if freeze(first.get(key)) != freeze(store.get(key)):
                    one = show_value(first.get(key))
                    other = show_value(store.get(key))
                    return f"{key} is {one} at the site {first_site}, but {other} at the site {site}"
        return None

    def requests(self, rng: Random, view: RunView, count: int) -> Workload:
        nodes = honest_nodes(view)
        homes = [nodes[0], nodes[-1], rng.choice(nodes)]
        workload: Workload = {}
        for index in range(count):
            client = index // 2 % len(CLIENTS)
            # One client mostly writes, one mostly reads, and the third relays what it has read.
            is_write = index == 0 or rng.random() < (0.8, 0.2, 0.5)[client]
            key = rng.choice(KEYS)
            request = ("write", key, index + 1) if is_write else ("read", key)
            workload.setdefault(CLIENTS[client], []).append((homes[client], *request))
        return workload

    def adapt(self, rng: Random, spec: Specification) -> Specification:
        if rng.random() >= LITMUS_SHARE:
            return spec
        # One client writes a cause and then its effect. A distant one reads them in reverse, and then competes.
        nodes = serving_nodes(spec.protocol, spec.names)
        writer, reader = rng.sample([nodes[0], nodes[-1]], 2)
        cause, effect = rng.sample(KEYS, 2)
        writes = [(writer, "write", cause, 1), (writer, "write", effect, 2)]
        reads = [(reader, "read", effect), (reader, "read", cause)]
        return spec.replace(ask={CLIENTS[0]: writes, CLIENTS[1]: [*reads, *reads, (reader, "write", effect, 3)]})

    def final_requests(self, view: RunView) -> Workload:
        ends = dict.fromkeys((*view.running[:1], *view.running[-1:]))
        return {f"reader of {node}": [(node, "read", key) for key in KEYS] for node in ends}

    def result(self, view: RunView) -> dict[str, list[Any]]:
        return replies_by_client(view)
