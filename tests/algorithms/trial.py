"""Runs an entry's problem on a cluster: in a simulation under faults, and on real processes.

The instances, the workloads and the properties are those of the problem. A trial adds the faults, the pauses, and
the entry's own checks.
"""

from __future__ import annotations

import asyncio
from contextlib import asynccontextmanager, nullcontext, suppress
from random import Random

import gostore as gs
from gostore.check.planned_requests import parse_client_requests
from gostore.check.predicates import Invariants
from gostore.check.witnesses import witness_of
from gostore.problems.declaration import declared_problem
from gostore.problems.problem_run import ProblemRun
from gostore.problems.scenarios import WORKLOADS, random_instance, with_workload
from tests.algorithms.entry import GRAPH_SIZES

PATIENCE_S = 120


class RefutedError(Exception):
    """Ends a trial whose verdict is false, before the entry's own checks could fail with a less telling error."""


def random_specification(problem, protocol, size, rng):
    return problem.adapt(rng, random_instance(problem, protocol, size, rng))


def own_checks(entry, cluster, rng):
    return nullcontext() if entry.checks is None else asynccontextmanager(entry.checks)(cluster, rng)


class Trial(ProblemRun):
    """A run of ``entry`` whose clients pause at random, and give up on requests, while its faults occur."""

    def __init__(self, entry, problem, spec, cluster, rng):
        super().__init__(problem, spec, cluster, max(PATIENCE_S, problem.patience_s))
        self.entry = entry
        self.rng = rng
        self.is_calm = False

    async def disturb(self):
        for schedule in self.entry.faults:
            await schedule(self.cluster, self.rng)
        self.is_calm = True

    async def judge(self):
        """Run the whole trial, and return its verdict."""
        async with own_checks(self.entry, self.cluster, self.rng):
            await self.solve(has_own_workload=True)
            for schedule in self.entry.later_faults:
                if self.verdict():
                    self.is_over = False
                    await schedule(self.cluster, self.rng)
                    await self._wait_for_goals()
                    self.end()
            verdict = self.verdict()
            if not verdict:
                raise RefutedError
        assert self.cluster.failures == []
        return verdict

    async def send_requests(self, requests, timeout_s):
        for request in requests:
            await self.cluster.sleep(self.rng.uniform(0, self.entry.think_s))
            if self.is_over:
                return
            options = {"timeout_s": timeout_s} | ({} if self.is_calm else self.entry.client)
            node = self.names[request.node]
            began_s = self.cluster.sim.now
            with suppress(gs.GoStoreError):  # the history records the error
                await self.cluster.ask(node, request.kind, *request.args, client=request.client, **options)
            # Stuck Byzantine logs keep changing views, so each further request would wait in vain at a high cost.
            is_stuck = self.cluster.sim.now - began_s > timeout_s - 1 and node in self.cluster.running_instances()
            is_byzantine_log = self.entry.byzantine and isinstance(self.problem, gs.problems.StateMachineReplication)
            if is_stuck and is_byzantine_log and node not in self.entry.byzantine and not self.is_over:
                self.unfinished = f"{node} has not answered within {timeout_s} s, although the faults are over"
                self.end()


def write_and_read_everywhere(nodes):
    """Return the requests with which each running node serves a write, and the next one a read."""
    requests = []
    for writer, reader in zip(nodes, nodes[1:] + nodes[:1], strict=True):
        requests += [(writer, "write", "last", writer), (reader, "read", "last")]
    return {"last": requests}


def for_trials(problem):
    """Return the problem without the tests that depend on their own requests, which a trial may replace.

    It also removes no server, because a trial expects every node to serve.
    """
    if isinstance(problem, gs.problems.Register):
        problem.keeps_siblings = False
    if isinstance(problem, gs.problems.StateMachineReplication):
        problem.reconfigures = False
    return problem


def simulate(entry, seed, cls=None):
    """Return the verdict on a random instance of an entry, or of its variant ``cls``, under the entry's faults."""
    rng = Random(f"{entry.name} {seed}")
    protocol = gs.role(cls or entry.cls, **entry.parameters)
    problem = for_trials(declared_problem(protocol))
    if isinstance(problem, gs.problems.Register):  # reads alone are no progress
        vars(problem).update(final_requests=lambda view: write_and_read_everywhere(view.running))
    vars(problem).update(entry.problem)
    size = rng.choice(entry.sizes if entry.network is None else GRAPH_SIZES)
    spec = random_specification(problem, protocol, size, rng).replace(clock_drift=None)  # only a search has drift
    if entry.network is not None:
        spec = spec.replace(nodes=entry.network(rng, size), ask=None)
        spec = with_workload(problem, spec, rng, rng.choice(WORKLOADS))
    if entry.byzantine is not None:
        spec = spec.replace(byzantine=entry.byzantine)
    if entry.requests is not None:
        spec = with_workload(problem, spec, rng, entry.requests)
    latency = None if entry.latency_s is None else lambda rng: rng.uniform(0, entry.latency_s)
    with gs.simulate(spec, seed=seed, latency=latency, hashed=False) as cluster:
        cluster.disable_recording()  # no check reads the hash or the recording, and the seed repeats a run
        trial = Trial(entry, problem, spec, cluster, rng)
        try:
            return cluster.run(trial.judge())
        except RefutedError:
            return trial.verdict()


def launch(entry):
    """Assert that real processes solve a small instance of an entry's problem."""
    rng = Random(entry.name)
    problem = for_trials(declared_problem(entry.cls))
    spec = random_specification(problem, entry.cls, entry.real_nodes, rng).replace(protocol=entry.cls, byzantine=None)
    spec = with_workload(problem, spec.replace(clock_drift=None), rng, 4)
    with gs.launch(spec) as cluster:
        cluster.run(solve_on_processes(entry, problem, spec, cluster, rng))
        assert cluster.failures == []
        assert spec.check is None or gs.check(cluster, spec.check, consistency=spec.consistency)


async def solve_on_processes(entry, problem, spec, cluster, rng):
    async def send(requests):
        for request in requests:
            node = spec.names[request.node]
            await cluster.ask(node, request.kind, *request.args, client=request.client, timeout_s=PATIENCE_S)

    async def wait_for_goals():
        [goal] = spec.goals
        try:
            await cluster.eventually(goal, within_s=PATIENCE_S)
        except gs.GoStoreError as error:
            error.add_note(witness_of(goal))
            raise

    async with own_checks(entry, cluster, rng):
        if problem.waits_for_goals:
            await wait_for_goals()
        await asyncio.gather(*map(send, parse_client_requests(spec.ask, spec.names)))
        if isinstance(problem, gs.problems.Register):
            [requests] = parse_client_requests(write_and_read_everywhere(list(spec.names)), spec.names)
            await send(requests)
        await wait_for_goals()
        for schedule in entry.later_faults:
            await schedule(cluster, rng)
            await wait_for_goals()
    # The copies of the nodes are from different moments, so safety is evaluated only now that they have come to rest.
    invariants = Invariants(spec.invariants, cluster.nodes, on_skip=print)
    await cluster.eventually(lambda nodes: not invariants.violation(nodes), within_s=10)
