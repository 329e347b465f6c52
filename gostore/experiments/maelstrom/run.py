"""Run a workload against a simulated cluster of programs, inject faults, and check the resulting history.

Worker *i* always talks to node *i* modulo the number of nodes, with one request in flight. After a request with an
unknown outcome, the worker continues as a new logical process, because the old request may still take effect.
"""

from __future__ import annotations

import asyncio
import math
import os
import random
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Final

from gostore.check.history import History, Operation, Outcome
from gostore.common.default_seed import choose_seed
from gostore.common.errors import BadRequest, GoStoreError, RequestFailed, Timeout, Unavailable
from gostore.common.exception_groups import main_error
from gostore.common.usage_hints import suggests_keywords
from gostore.common.user_arguments import from_numpy_scalar, is_exact_int, is_number
from gostore.common.verdict import HOLDS, INCONCLUSIVE, VIOLATED, CheckCoverage, outcome_of
from gostore.experiments.maelstrom import workload_named
from gostore.experiments.maelstrom.common_requirements import (
    COMMON_REQUIREMENTS,
    INIT,
    MESSAGE_FORMAT,
    REPLY_FORMAT,
    coverage_gaps,
    judge_availability,
    judge_processes,
)
from gostore.experiments.maelstrom.network import network
from gostore.experiments.maelstrom.node_monitor import NodeMonitor
from gostore.experiments.maelstrom.requests import Request
from gostore.experiments.maelstrom.result import VERDICTS, Result
from gostore.experiments.maelstrom.topology import TOPOLOGIES
from gostore.experiments.maelstrom.workload import Exchange, Judgement, Workload
from gostore.faults.generators import AlternatingFaults, check_alternating_kinds
from gostore.protocol.external_programs.messages import SERVICES
from gostore.protocol.external_programs.program import Program, program
from gostore.sim import simulate
from gostore.sim.machines.errors import SimulationError
from gostore.sim.machines.links import Link

if TYPE_CHECKING:
    from gostore.protocol.external_programs.program import Word

TIMEOUT_S: Final = 5.0
SETUP_TIMEOUT_S: Final = 10.0
SETTLE_S: Final = 10.0
"""The time, in seconds, between healing the faults and starting the final reads."""
LAST_READS_S: Final = 10.0
"""The time, in seconds, for which a client repeats a final read that makes no progress."""
LAST_PAUSE_S: Final = 0.1
LAST_REQUESTS_MAX: Final = 1_000
"""The most requests of one final read, beyond one for each operation of the load. A longer read counts as missing."""
KEY_COUNT_MAX: Final = 1_000
"""The most keys of a transaction workload. Each key is used twice as often as the previous one."""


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
    answered: bool = False
    """Whether its latest request succeeded."""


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


@suggests_keywords
def workload(
    name: str,
    command: Word | Sequence[Word] | Program,
    *,
    nodes: int = 5,
    seconds: float = 20.0,
    rate: float = 5.0,
    concurrency: int | None = None,
    latency_ms: float = 0.0,
    latency_dist: str = "constant",
    faults: Iterable[str] = (),
    interval_s: float = 10.0,
    seed: int | str | None = None,
    topology: str = "grid",
    consistency: str = "strict-serializable",
    key_count: int = 10,
    max_txn_length: int = 4,
    max_writes_per_key: int = 16,
    availability: float | None = None,
    twice: bool = False,
    logs: str | os.PathLike[str] | None = None,
) -> Result:
    """Run a workload against programs in a simulated cluster, and check the history that their clients observed.

    A typical call is ``gs.workload("broadcast", ["./node.py"], faults=["partition"])``. ``docs/protocols/languages.md``
    describes the workloads and their messages.

    Args:
        name: The workload, such as ``"echo"``, ``"broadcast"``, ``"g-counter"``, ``"lin-kv"`` or ``"kafka"``.
        command: The program with its arguments, or a ``gs.program(...)``.
        nodes: The number of nodes, which are named ``n0``, ``n1``, ...
        seconds: The virtual time during which the clients send requests.
        rate: The number of requests per second, from all clients together.
        concurrency: The number of clients. By default it grows with the number of nodes.
        latency_ms: The mean delay of a message. With 0, messages take about half a millisecond, as on a LAN.
        latency_dist: The distribution of that delay, ``"constant"``, ``"uniform"`` or ``"exponential"``.
        faults: A profile, as for ``gs.search_faults``, such as ``"crash"``, ``"network"`` or ``"swarm"``, or a list of
            profiles and kinds, such as ``["partition", "kill"]``. With the kind ``members``, a node joins and leaves.
        interval_s: Each fault starts and ends after random pauses of up to twice this time.
        seed: The seed of the simulation. The default is 1 or, within a row of a sweep, the row's seed.
        topology: The neighbours that ``broadcast`` suggests to the nodes. It is ``"grid"``, ``"line"``, ``"total"``,
            ``"tree"``, or ``"tree2"`` to ``"tree4"`` with that number of children.
        consistency: The isolation level that transactions must have, such as ``"serializable"``.
        key_count: The number of keys that are in use at a time.
        max_txn_length: The largest number of operations in a transaction.
        max_writes_per_key: The number of writes after which a new key replaces a key.
        availability: The minimum fraction of requests that must succeed.
        twice: If true, the run is repeated with the same seed. ``figures["repeats"]`` then says whether both runs were
            identical, and the result is that of the worse run.
        logs: A directory for the nodes' stderr. A ``gs.program(...)`` has its own setting.

    Returns:
        The verdict. It is inconclusive if a kind of request never succeeded, a node's final read is missing, the
        checker or the simulation was cut off, or a program died of an error.

    Raises:
        BadRequest: An argument is invalid.
        ConfigError: The program does not exist.
    """
    kind = workload_named(name)
    if topology not in TOPOLOGIES:
        raise BadRequest(f"topology = {topology!r}: choose one of {', '.join(TOPOLOGIES)}")
    _check_numbers(
        positive={"seconds": seconds, "interval_s": interval_s},
        counts={"nodes": nodes, "key_count": key_count, "max_txn_length": max_txn_length,
                "max_writes_per_key": max_writes_per_key},
    )  # fmt: skip
    if not _is_finite_number(rate) or rate < 0:
        raise BadRequest(f"rate = {rate!r}: expected requests per second, 0 or more")
    if key_count > KEY_COUNT_MAX:
        raise BadRequest(f"key_count must be between 1 and {KEY_COUNT_MAX}, got {key_count}")
    if availability is not None and not (_is_finite_number(availability) and 0 <= availability <= 1):
        raise BadRequest(f"availability = {availability!r}: expected a fraction from 0 to 1")
    workers = kind.clients * nodes if concurrency is None else concurrency
    if not is_exact_int(workers, at_least=1):
        raise BadRequest(f"concurrency = {concurrency!r}: expected a number of clients, 1 or more")
    node_program = replace(_program_of(command, logs), first=0)  # solutions written for Maelstrom expect n0
    timeout_s = max(1.0, latency_ms / 100) if name == "lin-kv" else TIMEOUT_S
    plan = WorkloadPlan(
        float(seconds), float(rate), workers, check_alternating_kinds(faults),
        float(interval_s), timeout_s,
        {"topology": topology, "clients": workers, "consistency_model": consistency, "key_count": key_count,
         "max_txn_length": max_txn_length, "max_writes_per_key": max_writes_per_key, "availability": availability},
    )  # fmt: skip
    net = network(latency_ms, latency_dist)
    seed = choose_seed(seed, default=1)

    def once() -> Result:
        return _perform(simulate(nodes, protocol=node_program, seed=seed, name=name, net=net), kind, plan)

    result = once()
    if twice:
        runs = (result, once())
        same = runs[0].metrics["trace_sha256"] == runs[1].metrics["trace_sha256"]
        result = max(runs, key=lambda run: (HOLDS, INCONCLUSIVE, VIOLATED).index(run.outcome))
        result = replace(result, metrics={**result.metrics, "repeats": same})
    return result


def _program_of(command: Word | Sequence[Word] | Program, logs: str | os.PathLike[str] | None) -> Program:
    if isinstance(command, Program):
        return command
    if not isinstance(command, str | os.PathLike | Iterable):
        raise BadRequest(
            f"command = {command!r:.100}: a workload runs a program that exchanges lines of JSON, such as "
            "['./node.py']. To send requests to a protocol class, use gs.simulate(...) with cluster.load(...) and "
            "gs.check(...), or gs.search_faults(...)"
        )
    return program(command, services=SERVICES, logs=logs)


def _is_finite_number(value: Any) -> bool:
    return is_number(value) and math.isfinite(value)


def _check_numbers(positive: Mapping[str, Any], counts: Mapping[str, Any]) -> None:
    for name, value in positive.items():
        if not _is_finite_number(value) or value <= 0:
            raise BadRequest(f"{name} = {value!r}: expected a number above 0")
    for name, value in counts.items():
        if not is_exact_int(from_numpy_scalar(value)) or value < 1:
            raise BadRequest(f"{name} = {value!r}: expected a whole number, 1 or more")


def _perform(cluster: Any, kind: type[Workload], plan: WorkloadPlan) -> Result:
    for node in cluster.nodes:  # the chosen latency does not apply to clients
        for pair in (("client", node), (node, "client")):
            cluster.sim.net.links.put(*pair, Link())
    run = WorkloadRun(cluster, kind, plan)
    broken = ""
    totals = {}
    try:
        cluster.start_sync()
        cluster.run(run.main())
    except* (GoStoreError, SimulationError) as errors:
        broken = str(main_error(errors))
    finally:
        if cluster.drivers():  # it has started
            totals = cluster.totals_sync()
        cluster.node_failures()  # marks them as seen; the result reports them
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
        self._monitor = NodeMonitor(cluster)
        self.history = History(kind.model, now=lambda: cluster.sim.now)
        self.history.run = cluster
        self.history.seed = cluster.seed
        # A node that has no client during the load still needs one for its final read.
        self._clients = max(plan.workers, len(names)) if kind.final else plan.workers
        self._workers = [
            WorkloadClient(number, names[number % len(names)], number, number + 1) for number in range(self._clients)
        ]
        self._findings = Judgement()
        """The findings about the requirements that are evaluated during the run."""
        self._free = asyncio.Event()
        self._setups: dict[str, tuple[int, asyncio.Task[None]]] = {}
        """Maps each node to the latest incarnation that got a setup request, and to the task that sends it."""

    async def main(self) -> None:
        """Set up the nodes, generate the load while injecting faults, and then perform the final reads."""
        if not await self._prepare_nodes():
            return
        async with asyncio.TaskGroup() as group:
            group.create_task(self._faults.run(self._plan.seconds))
            group.create_task(self._load(group))
        await self._prepare_nodes()  # Healing the faults may have restarted nodes.
        if self._workload.final:
            await self._cluster.sleep(SETTLE_S)
            requests_max = len(self.history) + LAST_REQUESTS_MAX
            async with asyncio.TaskGroup() as group:
                for worker in self._workers:
                    group.create_task(self._read_last(worker, requests_max))

    # setting up nodes

    async def _prepare_nodes(self) -> bool:
        """Wait until the running nodes have answered ``init`` and the setup request. Return whether any node serves."""
        await self._monitor.wait_initialized()
        async with asyncio.TaskGroup() as group:
            self._start_setups(group)
        serving = any(map(self._monitor.is_serving, self._cluster.nodes))
        if serving:
            self._findings.evaluate(INIT, MESSAGE_FORMAT)
        return serving

    def _start_setups(self, group: asyncio.TaskGroup) -> None:
        """Send the workload's setup request to each running node that has not had it in its current incarnation."""
        for node in filter(self._monitor.is_running, self._cluster.nodes):
            incarnation = self._cluster.sim.node(node).incarnation
            if node in self._setups and self._setups[node][0] == incarnation:
                continue
            if (request := self._workload.setup(node)) is not None:
                self._setups[node] = incarnation, group.create_task(self._set_up(node, request))

    async def _set_up(self, node: str, request: Request) -> None:
        was_interrupted = self._monitor.watch(node)
        try:
            body = await self._cluster.ask(node, request.kind, dict(request.fields), timeout_s=SETUP_TIMEOUT_S)
        except GoStoreError as error:
            if isinstance(error, RequestFailed) or not was_interrupted():
                text = f"{node} has not accepted {request.kind}: {error.message}"
                self._findings.violate(request.kind, text, self._cluster.sim.now)
            elif self._setups[node][1] is asyncio.current_task():
                del self._setups[node]  # The request is repeated once the node runs again.
        else:
            self._findings.evaluate(request.kind)
            self._judge_reply(node, request, body)

    # the clients

    async def _load(self, group: asyncio.TaskGroup) -> None:
        loop = asyncio.get_running_loop()
        end_s = loop.time() + self._plan.seconds
        workers = self._workers[: self._plan.workers]
        while self._plan.rate:
            await asyncio.sleep(min(self._rng.uniform(0, 2 / self._plan.rate), self._plan.seconds))
            while not (free := [worker for worker in workers if worker.free]):
                self._free.clear()
                await self._free.wait()
            if loop.time() >= end_s:
                return
            worker = self._rng.choice(free)
            request = self._workload.next(worker.number, worker.process)
            if request is not None:
                worker.free = False
                group.create_task(self._serve_in_load(group, worker, request))

    async def _serve_in_load(self, group: asyncio.TaskGroup, worker: WorkloadClient, request: Request) -> None:
        self._start_setups(group)
        if worker.node in self._setups:
            await self._setups[worker.node][1]
        await self._serve(worker, request, final=False)
        worker.free = True
        self._free.set()

    async def _read_last(self, worker: WorkloadClient, requests_max: int) -> None:
        """Have one client read its node's final state after the load has ended.

        The read is complete unless its last request fails or the client runs out of requests or time.
        """
        loop = asyncio.get_running_loop()
        previous: Request | None = None
        end_s = 0.0
        for _ in range(requests_max):
            request = self._workload.last(worker.number, worker.process)
            if request is None:
                break
            if previous is None or (request.kind, request.fields) != (previous.kind, previous.fields):
                end_s = loop.time() + LAST_READS_S
            elif loop.time() < end_s:
                await asyncio.sleep(LAST_PAUSE_S)
            elif worker.answered:
                break  # The node answers, but has nothing more to show.
            else:
                return
            previous = request
            await self._serve(worker, request, final=True)
            if worker.answered and request.last:
                break
        else:
            return
        self._workload.read_nodes.add(worker.node)

    async def _serve(self, worker: WorkloadClient, request: Request, *, final: bool) -> None:
        """Send one request of a workload's client to its node, and record it and its outcome in the history."""
        operation = self.history.invoke(worker.process, request.kind, request.key, request.argument)
        exchange = Exchange(worker.node, final)
        was_interrupted = self._monitor.watch(worker.node)
        client = f"c{worker.client}"
        try:
            body = await self._cluster.ask(
                worker.node, request.kind, dict(request.fields), client, timeout_s=self._plan.timeout_s, client=client
            )
        except (RequestFailed, Timeout, Unavailable) as error:
            self._record_error(operation, exchange, request, error)
        else:
            if wrong := self._judge_reply(worker.node, request, body):
                exchange.malformed = True
                self.history.info(operation, wrong)
            else:
                exchange.served = True
                self.history.ok(operation, request.result(body))
                self._workload.done(request, worker.number, operation.result)
        exchange.excused = exchange.code is None and was_interrupted()
        self._workload.exchanges[operation.id] = exchange
        worker.answered = operation.known
        if operation.outcome is Outcome.INFO:
            worker.process += len(self._workers)
            if self._workload.new_client:
                self._clients += 1
                worker.client = self._clients

    def _record_error(self, operation: Operation, exchange: Exchange, request: Request, error: GoStoreError) -> None:
        if isinstance(error, RequestFailed):
            exchange.code = error.details["reason"]["code"]
            exchange.served = exchange.code in request.answer_codes
        failed = request.idempotent or (error.definite and request.definite)
        (self.history.fail if failed else self.history.info)(operation, error.message.splitlines()[0])

    def _judge_reply(self, node: str, request: Request, body: Any) -> str:
        """Check a reply against its schema. Return the description of the violation, or an empty string."""
        self._findings.evaluate(REPLY_FORMAT)
        if wrong := request.wrong(body):
            self._findings.violate(REPLY_FORMAT, f"{node}: {wrong}", self._cluster.sim.now)
        return wrong

    # the verdict

    def result(self, broken: str, totals: Mapping[str, Any]) -> Result:
        """Check the history and return the result.

        ``broken`` says why the run ended early, if it did. ``totals`` holds the counters summed over all nodes.
        """
        cluster = self._cluster
        workload = self._workload
        plan = self._plan
        judgement = Judgement()
        judge_processes(judgement, cluster.failures, self._monitor.invalid_lines)
        if broken and broken not in judgement.unknown:
            judgement.unknown.append(f"the run was cut off: {broken}")
        judgement.include(self._findings)
        own = workload.judge(self.history) if len(self.history) else Judgement()
        judgement.include(own)
        gaps = coverage_gaps(workload, self.history, judgement.evaluated)
        if plan.options["availability"] is not None:
            judge_availability(judgement, workload, plan.options["availability"])
        outcome = outcome_of(judgement.problems, "".join(judgement.unknown + gaps))
        problems = tuple(dict.fromkeys(judgement.problems + judgement.unknown + ([] if judgement.problems else gaps)))
        figures = self._figures(VERDICTS[outcome], totals, own.figures)
        bounds = {
            "nodes": len(workload.nodes), "clients": plan.workers, "seconds": plan.seconds, "rate": plan.rate,
            "faults": list(plan.faults), "seed": cluster.seed,
        }  # fmt: skip
        seen = {name: figures[name] for name in ("operations", "ok", "faults")}
        seen |= {"final_reads": len(workload.read_nodes)} if workload.final else {}
        names = dict.fromkeys([*COMMON_REQUIREMENTS, *workload.requirements, *judgement.evaluated])
        evaluated = tuple(name for name in names if name in judgement.evaluated)
        return Result(
            VERDICTS[outcome], workload.name, problems, figures, own.history or self.history, cluster, judgement.time_s,
            CheckCoverage(evaluated, bounds, seen), tuple(judgement.violated),
        )  # fmt: skip

    def _figures(self, verdict: str, totals: Mapping[str, Any], own: Mapping[str, Any]) -> dict[str, Any]:
        cluster = self._cluster
        operations = len(self.history)
        outcomes = Counter(operation.outcome for operation in self.history)
        programs = [cluster.programs()[name].kept for name in cluster.nodes]
        sent = int(totals.get("sent", 0))
        return {
            "workload": self._workload.name,
            "verdict": verdict,
            "seed": cluster.seed,
            "nodes": len(cluster.nodes),
            "virtual_s": round(cluster.sim.now, 3),
            "operations": operations,
            **{outcome.value: outcomes[outcome] for outcome in Outcome},
            "faults": self._faults.done,
            "messages": sent,
            "messages_per_operation": round(sent / operations, 2) if operations else 0.0,
            **own,
            "watched": all(kept.watched for kept in programs),
            # A program that acts without input runs on the machine's clock, so its runs are not reproducible.
            "repeats": all(kept.watched and not kept.goes_on for kept in programs),
            "trace_sha256": cluster.sim.trace.sha256,
        }
