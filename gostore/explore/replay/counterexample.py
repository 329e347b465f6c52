"""Replays a counterexample in a simulated cluster: the same class, on simulated machines, disks and clocks.

The cluster is a regular simulation, with events, a history and a diagram. The counterexample, rather than the seed,
decides which message arrives next and which timer fires next. A timer never fires before it is due.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final, cast

from gostore.check.api import check as check_run
from gostore.check.deliveries import Delivered
from gostore.core.errors import BadRequest, GoStoreError
from gostore.core.events import Event
from gostore.explore.counterexample_token import Token, Walk, budget_of, follow, hash_of
from gostore.explore.diagnosis.minimal_facts import minimal_failing_subset
from gostore.explore.diagnosis.turning_point import LIMIT_S, WORLDS_MAX, TurningPoint, turning_point
from gostore.explore.model.fixed_random import FixedRandom, first_unique_id
from gostore.explore.model.global_state import Step
from gostore.explore.search.subsumption_search import Invariant, evaluate_invariant
from gostore.explore.search_config import Setup
from gostore.protocol import prepare, programs
from gostore.protocol.class_loading import Runnable
from gostore.protocol.node import Action, CancelTimer, Core, SetTimer, Write
from gostore.sim import simulate
from gostore.sim.net import Host
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.protocol_process import deliver
from gostore.testbed.protocol_cluster import PRINTED_MAX

STEP_S: Final = 0.01
"""The virtual time between two steps, which lets the effects of the first one finish."""

SETTLE_MAX: Final = 10_000
SEEDS_MAX: Final = 32
"""The maximum number of seeds that a replay tries. The seed decides whether an unfinished save survives a crash."""

VIRTUAL_S_MAX: Final = 1e9
ASK_TIMEOUT_S: Final = 1e6
MOMENT_S: Final = 1e-6


class ManualNetwork:
    """A simulated network that holds every message until :meth:`deliver` is called for it."""

    own = True

    def __init__(self) -> None:
        self.sent: dict[str, list[tuple[Host, Host, bytes]]] = {}

    def send(self, source: Host, target: Host, data: bytes) -> None:
        self.sent.setdefault(source.name, []).append((source, target, data))

    def waiting(self) -> list[tuple[Host, Host, bytes]]:
        return [message for sent in self.sent.values() for message in sent]

    def deliver(self, sender: str, place: int) -> None:
        source, target, data = self.sent[sender][place]
        deliver(target, source, data)


class _DirectedCore:
    """Wraps a node's core for a replay: timers fire only on command, and clock and randomness match the search."""

    def __init__(self, core: Core, answers: FixedRandom, director: Director) -> None:
        self._core = core
        self._answers = answers
        self._director = director
        self.calls = self.written_calls = 0
        self.writing = False

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._core, name)
        if name not in ("start", "message", "timer", "request", "written"):
            return attribute

        def call(*args: Any) -> list[Action]:
            self._answers.begin()
            actions = attribute(*args)
            self.calls += 1
            self.written_calls += name == "written"
            if name == "written" or not self.writing:
                self.writing = any(isinstance(action, Write) for action in actions)
            for action in actions:
                if isinstance(action, SetTimer):
                    director = self._director
                    director.due[self._core.name, action.name] = director.cluster.sim.now + action.seconds
            return [action for action in actions if not isinstance(action, SetTimer | CancelTimer)]

        return call


class _DirectedProgram:
    """Wraps a protocol so that each of its nodes runs under the control of a :class:`Director`."""

    def __init__(self, program: Runnable, director: Director) -> None:
        self.name, self.source = program.name, program.source
        self._program = program
        self._director = director

    def core(self, name: str, peers: tuple[str, ...], *, saved: bytes | None, **options: Any) -> Core:
        director = self._director
        if saved != director.disks.get(name):
            director.strayed = True
        index = list(director.names).index(name)
        answers = FixedRandom(director.token.answers, index, first_unique_id(index, options["life"]))
        options |= {"rng": answers, "clock": lambda: director.clocks.get(name, 0.0)}
        core = _DirectedCore(self._program.core(name, peers, saved=saved, **options), answers, director)
        director.cores[name] = core
        return cast(Core, core)


class Director:
    """Drives a simulated cluster through the steps of a replay token, and checks the property after each step.

    ``found`` is the configuration of the search, and ``always`` is its invariant, if any.
    """

    def __init__(self, token: Token, found: Setup, always: Invariant | None, seed: int) -> None:
        self.token = token
        self.violation = ""
        self.about: tuple[Any, ...] = ()
        """The operations, deliveries and events that together show the violation."""
        self.strayed = False
        """Whether a node restarted with other disk contents than in the search, so that another seed is needed."""
        self.disks: dict[str, bytes | None] = {}
        self.clocks: dict[str, float] = {}
        self.cores: dict[str, _DirectedCore] = {}
        self.due: dict[tuple[str, Any], float] = {}
        """Maps (node, timer name) to the virtual time at which the timer is due."""
        self.found, self.always = found, always
        self.names = found.names
        budget = budget_of(token.steps)
        self.began: list[float] = []
        """The virtual time at which each step began."""
        # Do a dry run first: only running the steps reveals which variables belong to a node's state.
        found.settled(lambda: follow(found.rules(token.network, budget, token.answers), token.steps))
        self._walk = Walk(found.rules(token.network, budget, token.answers))
        self._carrier = ManualNetwork()
        self._asked: list[asyncio.Task[Any]] = []
        directed = {
            name: _DirectedProgram(program, self) for name, program in zip(found.names, found.programs, strict=True)
        }
        self.cluster: SimProtocolCluster = simulate(
            len(directed),
            protocol=cast(Any, directed["n1"]),
            others=cast(Any, directed),
            seed=seed,
            virtual_s_max=VIRTUAL_S_MAX,
        )
        self.cluster.printed = PRINTED_MAX  # suppress the nodes' printed output; the diagram shows it
        self.cluster.mail.carrier = self._carrier
        # As in the search, a reply reaches its client immediately, even if the node crashes right afterwards.
        links = self.cluster.sim.net.links
        links.default = replace(links.default, latency_s=0.0)

    def perform(self) -> None:
        """Start the cluster and execute all steps. Raises :class:`BadRequest` if the class deviates from the search."""
        self.cluster.start_sync()
        self.cluster.run(self._perform())

    async def _perform(self) -> None:
        await self._settle()
        if not self.token.steps:
            await self._judge(last=True)  # the initial state already violates the property
        walk = self._walk
        for number, step in enumerate(walk.along(map(walk.step_of, self.token.steps)), 1):
            rules, world = walk.rules, walk.world
            outcome = rules.outcome(world, step)
            name = self.names[step.node]
            self.clocks[name] = rules.nodes.states[outcome.state].clock_s
            down = outcome.cuts[step.cut - 1].state if step.cut else world.nodes[step.node]
            self.disks[name] = rules.nodes.states[down].disk
            self.began.append(self.cluster.sim.now)
            await self._take(name, step, self.token.steps[number - 1][2])
            await self._settle()
            await self._judge(last=number == len(self.token.steps))
            if self.violation:
                break
        if not self.violation and self.token.kind == "waits" and not all(task.done() for task in self._asked):
            self.violation = self.token.what
            self.about = tuple(operation for operation in self.cluster.history if not operation.finished)
        for task in self._asked:
            task.cancel()
        await asyncio.gather(*self._asked, return_exceptions=True)

    async def _take(self, name: str, step: Step, sent: Any) -> None:
        """Execute one step in the cluster. For a delivery, ``sent`` is (sender, index among the sender's messages)."""
        cluster = self.cluster
        core = self.cores[name]
        calls, written = core.calls, core.written_calls
        match step.kind:
            case "message" | "double":
                sender, index = sent
                self._carrier.deliver(self.names[sender], index)
            case "timer":
                await asyncio.sleep(max(self.due[name, step.what] - cluster.sim.now, 0.0))
                cluster.fire(name, step.what)
            case "request":
                client = self.token.asks[step.what]
                index = sum(task.get_name() == client[0].client for task in self._asked)
                ask = client[index]
                coroutine = cluster.ask(name, ask.kind, *ask.args, client=ask.client, timeout_s=ASK_TIMEOUT_S)
                self._asked.append(asyncio.create_task(coroutine, name=ask.client))
            case _:
                if cluster.life_of(name).alive:
                    await cluster.faults.power_cut(name)
                    await asyncio.sleep(MOMENT_S)  # so that the diagram shows the crash before the restart
                if step.kind == "restart":
                    await cluster.faults.restart(name)
        if step.cut:
            for _ in range(SETTLE_MAX):
                if core.calls > calls and core.written_calls - written >= step.cut - 1:
                    break
                await asyncio.sleep(MOMENT_S)
            await asyncio.sleep(MOMENT_S)  # let replies reach their clients
            await cluster.faults.power_cut(name)
            await asyncio.sleep(MOMENT_S)
            await cluster.faults.restart(name)

    async def _ask(self, name: str) -> Any:
        try:
            return await self.cluster.ask(name, str(self.found.peek), timeout_s=STEP_S)
        except GoStoreError:
            return None

    async def _settle(self) -> None:
        """Wait until all saves are on disk and all replies have arrived."""
        await asyncio.sleep(STEP_S)
        for _ in range(SETTLE_MAX):
            if not any(core.writing for core in self.cores.values()):
                return
            await asyncio.sleep(STEP_S)

    async def _judge(self, last: bool) -> None:
        """Check the cluster for a violation, as in any simulation. ``last`` is true after the final step."""
        cluster, check = self.cluster, self.found.check
        if cluster.failures:
            self.violation, self.about = str(cluster.failures[-1]), (cluster.failures[-1].event,)
            return
        if isinstance(check, Delivered):
            self.violation = check(cluster.deliveries)
            if self.violation:
                self.about = tuple(minimal_failing_subset(cluster.deliveries, check))
        elif check is not None and (last or check != "agreement"):
            result = check_run(cluster, check)
            self.violation = "" if result or result.verdict == "unknown" else result.sentence
            self.about = result.about if self.violation else ()
        if self.violation or self.always is None:
            return
        if self.found.peek is None:
            self._judge_nodes(self.always, cluster.apps(), {})
        elif last:
            answers, facts = {}, {}
            for name in self.names:
                if cluster.life_of(name).alive:
                    answers[name], facts[name] = await self._ask(name), cluster.history.latest
            self._judge_nodes(self.always, answers, facts)

    def _judge_nodes(self, always: Invariant, nodes: Mapping[str, Any], facts: Mapping[str, Any]) -> None:
        """Check the invariant on ``nodes``, and record the evidence for a violation.

        ``facts`` gives the evidence for each node; the default is the node's last event.
        """
        self.violation = evaluate_invariant(always, nodes)
        if not self.violation:
            return
        guilty = minimal_failing_subset(
            list(nodes), lambda names: evaluate_invariant(always, {name: nodes[name] for name in names})
        )
        latest = {event.node: event for event in self.cluster.events}
        self.about = tuple(facts.get(name) or latest[name] for name in guilty)


class CounterexampleReplay:
    """The result of replaying a counterexample in a simulated cluster.

    ``cluster`` is paused after the last step; you can read its ``apps()``, ``history``, ``events`` and ``failures``.
    ``violation`` describes the violation, and ``about`` holds the operations, deliveries or events that show it.
    """

    def __init__(self, director: Director) -> None:
        self.token = director.token
        self.cluster = director.cluster
        self.violation = director.violation
        self.about = director.about
        self._director = director
        self._turning: TurningPoint | None = None

    @property
    def same(self) -> bool:
        """Whether the simulation reproduced the violation that the search found."""
        return self.violation == self.token.what or (self.token.kind in ("check", "failed") and bool(self.violation))

    @property
    def _is_failure(self) -> bool:
        """Whether there is a violation to explain. The token of an interactive game may have none."""
        return bool(self.violation or self.token.what)

    def turning_point(self, *, worlds_max: int = WORLDS_MAX, limit_s: float = LIMIT_S) -> TurningPoint:
        """Return the step of the counterexample after which no message order could prevent the violation.

        After ``worlds_max`` states or ``limit_s`` seconds, the analysis falls back to sampling random orders. Raises
        :class:`BadRequest` if there is no violation.
        """
        if not self._is_failure:
            raise BadRequest("nothing is wrong after these steps, so there is no turning point")
        if self._turning is None or not self._turning.complete:
            director = self._director
            self._turning = turning_point(
                self.token, director.found, director.always, violation=self.violation, picture=self.space_time,
                worlds_max=worlds_max, limit_s=limit_s,
            )  # fmt: skip
        return self._turning

    def event_of(self, step: int) -> Event | None:
        """Return the first event of the step with the number ``step`` (from 1), or None if it produced no event."""
        began = [*self._director.began, math.inf][step - 1 : step + 1]
        if not step or len(began) < 2:
            return None
        name = self._director.names[self.token.steps[step - 1][1]]
        for event in self.cluster.events:
            affected = event.data["arguments"].get("node") if event.kind == "fault" else event.node
            if began[0] <= event.time_s < began[1] and affected == name:
                return event
        return None

    def space_time(self, **options: Any) -> Any:
        """Draw the run as a space-time diagram in which the turning point is marked.

        ``options`` are passed to :func:`gostore.viz.space_time`.
        """
        shown: dict[str, Any] = {"title": self.violation or self.token.what} | options
        if "too_late" not in shown and self._is_failure and self.token.steps:
            shown["too_late"] = self.event_of(self.turning_point().step)
        return self.cluster.space_time(**shown)

    diagram = space_time

    def __repr__(self) -> str:
        return f"{self.violation or 'nothing is wrong'}, after {len(self.token.steps)} steps"

    def _repr_html_(self) -> str:
        return cast(str, self.space_time()._repr_html_())


def perform(token: Token, found: Setup, always: Invariant | None = None) -> CounterexampleReplay:
    """Replay the steps of a counterexample's token in a simulated cluster, and return the result.

    The seed decides which unfinished writes survive a simulated crash, so up to :data:`SEEDS_MAX` seeds are tried until
    the disks match those of the search. Raises :class:`BadRequest` if the protocol class does not behave as it did in
    the search.
    """
    for seed in range(SEEDS_MAX):
        director = Director(token, found, always, seed)
        director.perform()
        if not director.strayed:
            break
        director.cluster.stop_sync()
    return CounterexampleReplay(director)


def replay(
    token: str, protocol: Any, *, always: Invariant | None = None, others: Mapping[str, Any] | None = None
) -> CounterexampleReplay:
    """Replay a counterexample that :func:`gostore.explore` has found: ``gs.replay(found.token, Turn)``.

    Raises :class:`BadRequest` if the token is damaged, or if the class differs from the one that was searched.
    """
    parsed = Token.parse(token)
    names = tuple(f"n{number}" for number in range(1, parsed.nodes + 1))
    program, overrides = prepare(protocol), programs(others, parsed.channels)
    used = tuple(overrides.get(name, program) for name in names)
    for name, node_program in zip(names, used, strict=True):
        if hash_of(node_program) != parsed.classes[name]:
            raise BadRequest(
                f"the token was made for another {node_program.name} on {name}: its steps mean nothing for this one. "
                "Search again with gs.explore"
            )
    return perform(parsed, Setup(names, used, parsed.channels, parsed.asks, parsed.check), always)
