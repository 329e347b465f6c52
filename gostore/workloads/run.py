"""Run a workload against a simulated cluster of programs, inject faults, and check the resulting history.

Worker *i* always talks to node *i* modulo the number of nodes, with one request in flight. After a request with an
unknown outcome, the worker continues as a new logical process, because the old request may still take effect.
"""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from gostore.check.api import MultilineText
from gostore.check.history import History, Outcome
from gostore.core.errors import BadRequest, GoStoreError, RequestFailed, Timeout, Unavailable
from gostore.faults.generators import AlternatingFaults, check_alternating_kinds
from gostore.programs.messages import SERVICES
from gostore.programs.node import WRONG
from gostore.programs.process import SILENCE_MS
from gostore.programs.program import Program, program
from gostore.sim import simulate
from gostore.sim.errors import SimulationError
from gostore.sim.links import Link
from gostore.workloads import workload_named
from gostore.workloads.network import network
from gostore.workloads.requests import Request
from gostore.workloads.topology import TOPOLOGIES
from gostore.workloads.workload import Judgement, Workload

TIMEOUT_S: Final = 5.0
SETUP_TIMEOUT_S: Final = 10.0
SETTLE_S: Final = 10.0
"""The time, in seconds, between healing the faults and starting the final reads."""
LAST_READS_S: Final = 10.0
LAST_PAUSE_S: Final = 0.1
SHOWN_MAX: Final = 10
"""The maximum number of problems that a printed result lists."""
UNWATCHED: Final = (
    f"This system does not show when the program is idle, so it counted as idle after {SILENCE_MS} ms without output. "
    "The run took longer, and may not be reproducible"
)


@dataclass(frozen=True, slots=True, repr=False)
class Result:
    """The result of a workload run. It is true if ``verdict`` is ``valid`` rather than ``invalid`` or ``unknown``.

    ``problems`` describes each violation, ``figures`` holds statistics for reports, and ``cluster`` is the simulated
    cluster with its events.
    """

    verdict: str
    workload: str
    problems: tuple[str, ...]
    figures: Mapping[str, Any]
    history: History
    cluster: Any
    time_s: float | None = None

    def __bool__(self) -> bool:
        return self.verdict == "valid"

    def __str__(self) -> str:
        more = len(self.problems) - SHOWN_MAX
        lines = [f"{self.workload}: {self.verdict}", *self.problems[:SHOWN_MAX]]
        lines += [f"and {more} more"] if more > 0 else []
        return MultilineText("\n  ".join(lines + ([] if self.figures["watched"] else [UNWATCHED])))

    __repr__ = __str__

    def space_time(self, **options: Any) -> Any:
        """Return the space-time diagram of the run, up to the first violation if there was one."""
        options.setdefault("nodes", [*self.cluster.nodes, *self._services()])
        if self.time_s is not None:
            options.setdefault("until_s", self.time_s)
        return self.cluster.space_time(**options)

    def _services(self) -> list[str]:
        """Return the names of the built-in services that the nodes have used."""
        return list(
            dict.fromkeys(event.node for event in self.cluster.events.of_kind("recv") if event.node in SERVICES)
        )


@dataclass(slots=True)
class WorkloadClient:
    """One client of a workload, which sends one request at a time to ``node``.

    ``process`` identifies it in the history, and ``client`` in messages. Both may change after an unknown outcome.
    """

    number: int
    node: str
    process: int
    client: int
    free: bool = True


@dataclass(slots=True)
class WorkloadPlan:
    """The validated settings of a workload run; see :func:`workload` for their meaning."""

    seconds: float
    rate: float
    workers: int
    faults: tuple[str, ...]
    interval_s: float
    timeout_s: float
    options: dict[str, Any] = field(default_factory=dict)


def workload(
    name: str,
    command: Any,
    *,
    nodes: int = 5,
    seconds: float = 20.0,
    rate: float = 5.0,
    concurrency: int | None = None,
    latency_ms: float = 0.0,
    latency_dist: str = "constant",
    faults: Iterable[str] = (),
    interval_s: float = 10.0,
    seed: int | str = 1,
    topology: str = "grid",
    consistency_model: str = "strict-serializable",
    key_count: int = 10,
    max_txn_length: int = 4,
    max_writes_per_key: int = 16,
    availability: float | None = None,
    twice: bool = False,
    logs: Any = None,
) -> Result:
    """Run a workload against programs in a simulated cluster, and check the history that their clients observed.

        gs.workload("broadcast", ["./node.py"], faults=["partition"])

    The nodes are named n0, n1, ...

    ``command`` is the program with its arguments, or a ``gs.program(...)``. ``rate`` is the total number of requests
    per second from all ``concurrency`` clients. ``faults`` may include partition, kill, pause, power_cut, loss, delay,
    duplicate and members; each fault starts and ends after random pauses of up to twice ``interval_s``. ``logs`` is a
    directory for the nodes' stderr. See ``docs/languages.md``.

    ``availability`` is the minimum fraction of requests that must succeed. ``twice`` repeats the run with the same
    seed; ``figures["repeats"]`` then says whether both runs were identical.

    Raises :class:`BadRequest` or :class:`~gostore.core.errors.ConfigError` for invalid arguments.
    """
    kind = workload_named(name)
    if topology not in TOPOLOGIES:
        raise BadRequest(f"topology = {topology!r}: choose one of {', '.join(TOPOLOGIES)}")
    for what, value in (("seconds", seconds), ("interval_s", interval_s)):
        if isinstance(value, bool) or not isinstance(value, int | float) or not value > 0:
            raise BadRequest(f"{what} = {value!r}: expected a number above 0")
    if isinstance(rate, bool) or not isinstance(rate, int | float) or rate < 0:
        raise BadRequest(f"rate = {rate!r}: expected requests per second, 0 or more")
    workers = kind.clients * nodes if concurrency is None else concurrency
    if type(workers) is not int or workers < 1:
        raise BadRequest(f"concurrency = {concurrency!r}: expected a number of clients, 1 or more")
    node_program = command if isinstance(command, Program) else program(command, services=SERVICES, logs=logs)
    node_program = replace(node_program, first=0)  # solutions written for Maelstrom expect n0
    timeout_s = max(1.0, latency_ms / 100) if name == "lin-kv" else TIMEOUT_S
    plan = WorkloadPlan(
        float(seconds), float(rate), workers, check_alternating_kinds([faults] if isinstance(faults, str) else faults),
        float(interval_s), timeout_s,
        {"topology": topology, "clients": workers, "consistency_model": consistency_model, "key_count": key_count,
         "max_txn_length": max_txn_length, "max_writes_per_key": max_writes_per_key, "availability": availability},
    )  # fmt: skip
    net = network(latency_ms, latency_dist)

    def once() -> Result:
        return _perform(simulate(nodes, protocol=node_program, seed=seed, name=name, net=net), kind, plan)

    result = once()
    if twice:
        same = once().figures["trace_sha256"] == result.figures["trace_sha256"]
        result = replace(result, figures={**result.figures, "repeats": same})
    return result


def _perform(cluster: Any, kind: type[Workload], plan: WorkloadPlan) -> Result:
    for node in cluster.nodes:  # the chosen latency does not apply to clients
        for pair in (("client", node), (node, "client")):
            cluster.sim.net.links.put(*pair, Link())
    run = WorkloadRun(cluster, kind, plan)
    broken, totals = "", {}
    try:
        cluster.start_sync()
        cluster.run(run.main())
    except (GoStoreError, SimulationError) as error:
        broken = str(error)
    finally:
        if cluster.drivers():  # it has started
            totals = cluster.totals_sync()
        cluster.stop_sync()
    return run.result(broken, totals)


class WorkloadRun:
    """Drives the clients and faults of one workload run, and records its history."""

    def __init__(self, cluster: Any, kind: type[Workload], plan: WorkloadPlan) -> None:
        self._cluster = cluster
        self._plan = plan
        names = list(cluster.nodes)
        rng = random.Random(f"workload {cluster.seed}")
        self._rng = random.Random(rng.getrandbits(64))
        self._faults = AlternatingFaults(cluster, plan.faults, plan.interval_s, random.Random(rng.getrandbits(64)))
        self._workload = kind(names, random.Random(rng.getrandbits(64)), plan.options)
        self.history = History(kind.model, now=lambda: cluster.sim.now)
        self.history.run, self.history.seed = cluster, cluster.seed
        self._workers = [
            WorkloadClient(number, names[number % len(names)], number, number + 1) for number in range(plan.workers)
        ]
        self._clients = plan.workers
        self._wrong: list[tuple[float, str]] = []
        self._free = asyncio.Event()
        self._lives: dict[str, int] = {}

    async def main(self) -> None:
        """Set up the nodes, generate the load while injecting faults, and then perform the final reads."""
        await self._set_up()
        async with asyncio.TaskGroup() as group:
            group.create_task(self._faults.run(self._plan.seconds))
            group.create_task(self._load(group))
        if self._workload.final:
            await self._cluster.sleep(SETTLE_S)
            async with asyncio.TaskGroup() as group:
                for worker in self._workers:
                    group.create_task(self._read_last(worker))

    async def _set_up(self) -> None:
        """Send the workload's setup request to each running node that has not had it in its current incarnation."""
        for node in self._cluster.nodes:
            incarnation = self._cluster.sim.node(node).incarnation
            request = self._workload.setup(node)
            if request is None or self._lives.get(node) == incarnation or not self._cluster.life_of(node).answers:
                continue
            self._lives[node] = incarnation
            try:
                body = await self._cluster.ask(node, request.kind, dict(request.fields), timeout_s=SETUP_TIMEOUT_S)
                self._judge_reply(node, request.wrong(body))
            except GoStoreError as error:
                self._wrong.append((self._cluster.sim.now, f"{node} has not accepted {request.kind}: {error.message}"))

    async def _load(self, group: asyncio.TaskGroup) -> None:
        loop = asyncio.get_running_loop()
        end_s = loop.time() + self._plan.seconds
        while self._plan.rate:
            await asyncio.sleep(self._rng.uniform(0, 2 / self._plan.rate))
            while not (free := [worker for worker in self._workers if worker.free]):
                self._free.clear()
                await self._free.wait()
            if loop.time() >= end_s:
                return
            worker = self._rng.choice(free)
            request = self._workload.next(worker.number, worker.process)
            if request is not None:
                worker.free = False
                group.create_task(self._serve(worker, request))

    async def _read_last(self, worker: WorkloadClient) -> None:
        end_s = asyncio.get_running_loop().time() + LAST_READS_S
        while (request := self._workload.last(worker.number, worker.process)) is not None:
            if await self._serve(worker, request) and request.last:
                return
            if asyncio.get_running_loop().time() >= end_s:
                return
            await asyncio.sleep(LAST_PAUSE_S)

    async def _serve(self, worker: WorkloadClient, request: Request) -> bool:
        """Send one request of a client and record it. Returns whether it succeeded."""
        await self._set_up()
        history = self.history
        operation = history.invoke(worker.process, request.kind, request.key, request.argument)
        client = f"c{worker.client}"
        try:
            body = await self._cluster.ask(
                worker.node, request.kind, dict(request.fields), client, timeout_s=self._plan.timeout_s, client=client
            )
            wrong = request.wrong(body)
            self._judge_reply(worker.node, wrong)
            if wrong:
                history.info(operation, wrong)
            else:
                result = request.result(body)
                history.ok(operation, result)
                self._workload.done(request, worker.number, result)
        except (RequestFailed, Timeout, Unavailable) as error:
            failed = request.idempotent or (error.definite and request.definite)
            (history.fail if failed else history.info)(operation, error.message.splitlines()[0])
        if operation.outcome is Outcome.INFO:
            worker.process += self._plan.workers
            if self._workload.new_client:
                self._clients += 1
                worker.client = self._clients
        worker.free = True
        self._free.set()
        return operation.outcome is Outcome.OK

    def _judge_reply(self, node: str, wrong: str) -> None:
        if wrong:
            self._wrong.append((self._cluster.sim.now, f"{node}: {wrong}"))

    # the verdict

    def result(self, broken: str, totals: Mapping[str, Any]) -> Result:
        """Check the history and return the result.

        ``broken`` says why the run ended early, if it did. ``totals`` holds the counters summed over all nodes.
        """
        cluster = self._cluster
        problems = [(failure.time_s, str(failure)) for failure in cluster.failures]
        if broken and not problems:
            problems.append((cluster.sim.now, broken))
        notes = [event for event in cluster.events.of_kind("note") if event.data["text"].startswith(WRONG)]
        problems += [(note.time_s, f"{note.node} printed a {note.data['text']}") for note in notes]
        problems += self._wrong
        outcomes = Counter((operation.kind, operation.outcome) for operation in self.history)
        judged = self._workload.judge(self.history) if len(self.history) else Judgement(unknown=["no request was made"])
        for kind in dict.fromkeys(kind for kind, _ in outcomes):
            if not outcomes[kind, Outcome.OK]:
                judged.problems.append(f"no {kind} has succeeded; let it run longer, or look at the errors")
        least = self._plan.options["availability"]
        share = sum(o.outcome is Outcome.OK for o in self.history) / max(1, len(self.history))
        if least is not None and share < least:
            judged.problems.append(f"{share:.1%} of the requests have succeeded, fewer than {least:.1%}")
        texts = list(dict.fromkeys(text for _, text in sorted(problems))) + judged.problems
        verdict = "invalid" if texts else "unknown" if judged.unknown else "valid"
        times = [time_s for time_s, _ in problems] + ([judged.time_s] if judged.time_s is not None else [])
        operations = len(self.history)
        programs = [cluster.programs()[name].kept for name in cluster.nodes]
        sent = int(totals.get("sent", 0))
        figures = {
            "workload": self._workload.name,
            "verdict": verdict,
            "seed": cluster.seed,
            "nodes": len(cluster.nodes),
            "virtual_s": round(cluster.sim.now, 3),
            "operations": operations,
            **{outcome.value: sum(count for (_, o), count in outcomes.items() if o is outcome) for outcome in Outcome},
            "faults": self._faults.done,
            "messages": sent,
            "messages_per_operation": round(sent / operations, 2) if operations else 0.0,
            **judged.figures,
            "watched": all(kept.watched for kept in programs),
            # A program that acts without input runs on the machine's clock, so its runs are not reproducible.
            "repeats": all(kept.watched and not kept.goes_on for kept in programs),
            "trace_sha256": cluster.sim.trace.sha256,
        }
        return Result(
            verdict, self._workload.name, tuple(texts or judged.unknown), figures, judged.history or self.history,
            cluster, min(times) if times else None,
        )  # fmt: skip
