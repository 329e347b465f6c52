"""The ``lin-kv`` workload: a key-value store in which each key must be a linearizable register.

Clients form groups with two clients per node. Each group shares one key, so every key is accessed through all nodes
concurrently. Half of each group only reads. A key is retired after a number of processes have used it, because unknown
outcomes make the check slow.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from typing import Any, Final

from gostore.check.api import check
from gostore.check.history import History
from gostore.core.errors import BadRequest
from gostore.workloads.requests import ANY, Request
from gostore.workloads.workload import Judgement, Workload

PROCESSES_EACH_KEY: Final = 20
VALUES: Final = 5


class Registers(Workload):
    """The ``lin-kv`` workload: reads, writes and compare-and-set of the values 0 to 4.

    Two thirds of updates are ``cas``.
    """

    name = "lin-kv"
    title = "a store that is linearizable"
    model = "register"
    new_client = False
    clients = 2

    def __init__(self, nodes: Sequence[str], rng: random.Random, options: Mapping[str, Any]) -> None:
        super().__init__(nodes, rng, options)
        self._group = 2 * len(nodes)
        if options["clients"] % self._group:
            raise BadRequest(
                f"concurrency = {options['clients']}: lin-kv needs a multiple of {self._group}, two for each node"
            )
        self._keys: dict[int, tuple[int, dict[int, None]]] = {}
        """Maps each group of clients to its current key and the processes that have used that key."""
        self._next_key = 0

    def next(self, worker: int, process: int) -> Request:
        key = self._key(worker // self._group, process)
        if worker % self._group < len(self.nodes):
            return Request("read", {"key": key}, {"value": ANY}, lambda body: body["value"], key, idempotent=True)
        value = self.rng.randrange(VALUES)
        if self.rng.random() < 1 / 3:
            return Request("write", {"key": key, "value": value}, key=key, argument=value)
        new = self.rng.randrange(VALUES)
        fields = {"key": key, "from": value, "to": new}
        return Request("cas", fields, result=lambda body: True, key=key, argument=[value, new])

    def _key(self, group: int, process: int) -> int:
        key, processes = self._keys.get(group, (-1, {}))
        if key < 0 or (process not in processes and len(processes) >= PROCESSES_EACH_KEY):
            key, processes = self._next_key, {}
            self._next_key += 1
            self._keys[group] = key, processes
        processes[process] = None
        return key

    def judge(self, history: History) -> Judgement:
        answer = check(history, initial=None)
        judgement = Judgement(figures={"keys": self._next_key}, time_s=answer.time_s)
        if answer.verdict == "unknown":
            judgement.unknown.append(answer.sentence)
        elif not answer:
            judgement.problems.append(f"not linearizable: {answer.sentence}")
        return judgement
