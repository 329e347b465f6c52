"""Drives a simulated cluster through a counterexample: the same class, on simulated machines, disks and clocks.

The cluster is a regular simulation, with events, a history and a diagram. The counterexample, rather than the seed,
decides which message arrives next and which timer fires next. A timer never fires before it is due.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Any, Final, cast

from gostore.check.deliveries import agreement
from gostore.check.inconclusive_reasons import correct_nodes
from gostore.check.messages_in_flight import MessageInFlight
from gostore.check.predicates import Predicate, argument_of, functions_in, name_of, subject_of
from gostore.check.property_names import DEADLOCK_FREEDOM, NO_EXCEPTIONS, describe_property
from gostore.core.errors import GoStoreError
from gostore.explore.counterexample_token import Token, budget_of
from gostore.explore.liveness.trace_verdict import Stall, stall_of
from gostore.explore.model.fixed_random import FixedRandom, first_unique_id
from gostore.explore.model.global_state import Rules, Step, ViolationFound
from gostore.explore.model.network import Network
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Outcome
from gostore.explore.search.state_checker import is_reached_in, violation_in
from gostore.explore.search_config import Setup
from gostore.explore.walk import Walk, draws_by_incarnation
from gostore.protocol.class_loading import Runnable
from gostore.protocol.node import Action, CancelTimer, Core, SetTimer, Write
from gostore.protocol.rounds import ROUND_TIMER, SYNCHRONOUS
from gostore.protocol.state_observer import Observation
from gostore.sim import simulate
from gostore.sim.net import Host
from gostore.sim.property_checks import PropertyChecks
from gostore.sim.protocol_cluster import SimProtocolCluster
from gostore.sim.protocol_process import deliver
from gostore.testbed.protocol_cluster import PRINTED_MAX
from gostore.testbed.state_history import StateHistory, observe

STEP_S: Final = 0.01
"""The virtual time between two steps, which lets the effects of the first one finish."""

SETTLE_MAX: Final = 10_000
VIRTUAL_S_MAX: Final = 1e9
ASK_TIMEOUT_S: Final = 1e6
MOMENT_S: Final = 1e-6

WAIT_S_MAX: Final = 600.0
"""The longest virtual time of a wait, so that no request times out. The nodes' clocks show the whole wait."""

_OF_NODES: Final = ("always", "sometimes", "eventually")
"""The kinds of token whose property is a function of the nodes."""


class ManualNetwork:
    """A simulated network that holds every message until :meth:`deliver` is called for it."""

    own = True

    def __init__(self) -> None:
        self.sent: dict[str, list[tuple[Host, Host, bytes]]] = {}
        self.consumed: set[tuple[str, int]] = set()
        """The messages that are no longer in flight, as (sender, index among its messages)."""

    def send(self, source: Host, target: Host, data: bytes) -> None:
        self.sent.setdefault(source.name, []).append((source, target, data))

    def waiting(self) -> list[tuple[Host, Host, bytes]]:
        return [
            message
            for sender, sent in self.sent.items()
            for place, message in enumerate(sent)
            if (sender, place) not in self.consumed
        ]

    def deliver(self, sender: str, place: int, *, keeps_copy: bool = False) -> None:
        source, target, data = self.sent[sender][place]
        if keeps_copy or (sender, place) in self.consumed:
            source.net.duplicated += 1
        if not keeps_copy:
            self.consumed.add((sender, place))
        deliver(target, source, data)


class _DirectedCore:
    """Wraps a node's runtime (:class:`Core`) for the replay of a counterexample.

    Timers fire only on command, and the clock and random numbers match those of the model checker.
    """

    def __init__(self, core: Core, answers: FixedRandom, director: Director, latest: Callable[[], Observation]) -> None:
        self._latest = latest
        self._core = core
        self._answers = answers
        self._director = director
        self.calls = self.written_calls = 0
        self.writing = False
        self._writes_done = 0

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._core, name)
        if name not in ("start", "message", "timer", "request", "written"):
            return attribute

        def call(*args: Any) -> list[Action]:
            self._answers.begin()
            actions = self._until_halt(name, attribute(*args))
            now_s = self._director.cluster.sim.now
            self._director.states.add(self._core.name, now_s, self._latest(), is_start=name == "start", actions=actions)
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

    def _until_halt(self, event: str, actions: list[Action]) -> list[Action]:
        """Return those actions of an event that precede the crash point at which this node is to halt, if any."""
        cut = self._director.halts.get(self._core.name)
        if cut is None:
            return actions
        self._writes_done = self._writes_done + 1 if event == "written" else 0
        if self._writes_done == cut.write:
            return []
        if self._writes_done == cut.write - 1 and not cut.withheld:
            return [action for action in actions if not isinstance(action, Write)]
        return actions


class _DirectedProgram:
    """Wraps a protocol so that a :class:`Director`, which replays a counterexample, controls each of its nodes."""

    def __init__(self, program: Runnable, director: Director) -> None:
        self.name, self.source, self.names = program.name, program.source, director.names
        self._program = program
        self._director = director

    def core(self, name: str, peers: tuple[str, ...], *, saved: bytes | None, **options: Any) -> Core:
        director = self._director
        if saved != director.disks.get(name):
            director.strayed = True
        index = list(director.names).index(name)
        script = director.draws.get((index, options["life"]), ())
        answers = FixedRandom(director.token.answers, index, first_unique_id(index, options["life"]), script)
        options |= {"rng": answers, "clock": lambda: director.clocks.get(name, 0.0)}
        inner = self._program.core(name, peers, saved=saved, **options)
        core = _DirectedCore(inner, answers, director, observe(inner, self._program))
        director.cores[name] = core
        return cast(Core, core)


class Director:
    """Drives a simulated cluster through the steps of a replay token, and checks the property after each step.

    ``found`` is the configuration of the search. ``until`` limits the number of steps.
    """

    def __init__(self, token: Token, found: Setup, seed: int, until: int | None = None) -> None:
        self.token = token
        self.violation = ""
        self.violated = ""
        """The words for the violated property, unless it is the check or an invariant."""
        self.about: tuple[Any, ...] = ()
        """The operations, deliveries and events that together show the violation."""
        self.strayed = False
        """Whether a node restarted with other disk contents than in the search, so that another seed is needed."""
        self.disks: dict[str, bytes | None] = {}
        self.clocks: dict[str, float] = {}
        self.cores: dict[str, _DirectedCore] = {}
        self.due: dict[tuple[str, Any], float] = {}
        """Maps (node, timer name) to the virtual time at which the timer is due."""
        self.found = found
        self.checks = PropertyChecks(found.spec)
        self.seed = seed
        self._steps = token.steps[:until]
        self.names = found.names
        budget = budget_of(token.steps)
        self.began: list[float] = []
        """The virtual time at which each step began."""
        if token.kind in ("waits", "failed", *_OF_NODES) and found.observed.conflicts_last is None:
            found.observed.conflicts_last = False  # the search has tolerated any conflict of deliveries on this path
        # Do a dry run first: only running the steps reveals which variables belong to a node's state.
        self.draws = found.settled(
            lambda: draws_by_incarnation(found.rules(token.network, budget, token.answers), token.steps)
        )
        found.settled(lambda: self._rehearse_functions(found.rules(token.network, budget, token.answers)))
        self.stall: Stall | None = None
        """How the steps violate ``eventually``, if they are a counterexample of it."""
        self._goal: Predicate | None = None
        for goal in token.predicates_in(found.spec) if token.kind == "eventually" else ():
            if self.stall is None:
                self._goal, self.stall = goal, found.settled(partial(self._stall_of, goal))
        self._walk = Walk(found.rules(token.network, budget, token.answers))
        self.halts: dict[str, Outcome] = {
            self.names[node]: self._walk.rules.nodes.start(node, tuple(draws)).cuts[abs(cut) - 1]
            for kind, node, _, cut, *draws in self._steps
            if kind == StepKind.START and cut
        }
        """Maps a node to the crash point at which it halts, for crashes that a timed power cut cannot hit."""
        self._carrier = ManualNetwork()
        self._asked: list[asyncio.Task[Any]] = []
        directed = {
            name: _DirectedProgram(program, self) for name, program in zip(found.names, found.programs, strict=True)
        }
        self.cluster: SimProtocolCluster = simulate(
            self.names,
            protocol=cast(Any, directed[self.names[0]]),
            others=cast(Any, directed),
            seed=seed,
            virtual_s_max=VIRTUAL_S_MAX,
        )
        self.cluster.classes, self.cluster.channels = found.classes, found.channels
        self.cluster.printed = PRINTED_MAX  # suppress the nodes' printed output; the diagram shows it
        self.cluster.mail.carrier = self._carrier
        # The input logs lack the clocks and random numbers of the search, so the states are observed as the run goes.
        self.states = StateHistory(programs=dict(zip(found.names, found.programs, strict=True)))
        self.states.step_starts = self.began
        logged = cast(Callable[[], StateHistory], self.cluster.events.states)
        self.cluster.events.states = partial(self.states.with_inputs, logged)
        self.cluster.events.cluster = type(None)
        # As in the search, a reply reaches its client immediately, even if the node crashes right afterwards.
        links = self.cluster.sim.net.links
        links.default = replace(links.default, latency_s=0.0)

    def _rehearse_functions(self, rules: Rules) -> None:
        """Evaluate the user's functions along the steps, because they too may read a clock or an incarnation number."""
        walk, spec = Walk(rules), self.found.spec
        if spec.reads_nodes and hasattr(walk, "state"):
            for _ in chain(walk.along(map(walk.step_of, self.token.steps)), [None]):
                violation_in(rules, self.found.invariants, walk.state)
                for predicate in functions_in(spec.sometimes):
                    is_reached_in(rules, predicate, walk.state)

    def perform(self) -> None:
        """Start the simulated cluster and execute the steps of the counterexample.

        Raises :class:`BadRequest` if the protocol class behaves differently than it did in the model checker.
        """
        self.cluster.start_sync()
        self.cluster.run(self._perform())

    async def _perform(self) -> None:
        await self._settle()
        self._set_clocks(None)
        await self._check_properties(last=not self.token.steps)
        self._observe(None)
        walk = self._walk
        for number, step in enumerate(walk.along(map(walk.step_of, () if self.violation else self._steps)), 1):
            if not self._is_possible(step, self.token.steps[number - 1][2]):
                break
            rules, state = walk.rules, walk.state
            outcome = rules.outcome(state, step)
            name = self.names[step.node]
            self.clocks[name] = rules.nodes.states[outcome.state].clock_s
            self.disks[name] = rules.nodes.states[state.nodes[step.node]].disk
            self.began.append(self.cluster.sim.now)
            if rules.is_round_step(state, step) and not self.cluster.is_within_round:
                self.cluster.note_round(has_ended=False)
            if step.cut:
                await self._take_cut(name, step, self.token.steps[number - 1][2], outcome.cuts[abs(step.cut) - 1])
            else:
                await self._take(name, step, self.token.steps[number - 1][2])
            await self._settle()
            self._set_clocks(step)
            last = number == len(self.token.steps) or self._violates_peek(step)
            await self._check_properties(last=last)
            self._observe(step)
            if self.violation or last:
                break
        is_stuck = self.token.kind == "waits" and len(self.began) == len(self.token.steps) and not self.strayed
        if is_stuck and not self.violation and not all(task.done() for task in self._asked):
            self.violation, self.violated = self.token.what, DEADLOCK_FREEDOM
            self.about = tuple(operation for operation in self.cluster.history if not operation.finished)
        self._check_stall()
        for task in self._asked:
            task.cancel()
        await asyncio.gather(*self._asked, return_exceptions=True)

    def _set_clocks(self, step: Step | None) -> None:
        """Set all clocks and the round to those that the model has after ``step``, or at the start if it is None."""
        walk = self._walk
        with suppress(ViolationFound):
            nodes = (walk.rules.first() if step is None else walk.rules.after(walk.state, step)).nodes
            self.clocks |= zip(self.names, [walk.rules.nodes.states[one].clock_s for one in nodes], strict=True)
            if self.cluster.is_within_round and not walk.rules.is_transient(nodes):
                self.cluster.note_round(has_ended=True)

    def _observe(self, step: Step | None) -> None:
        """Evaluate ``sometimes`` and ``eventually`` after ``step``. The replies to ``peek`` are those of the model."""
        if not self.checks.spec.predicates or self.violation:
            return
        rules, state = self._walk.rules, self._walk.state
        with suppress(ViolationFound):
            nodes = (state if step is None else rules.after(state, step)).nodes
            if not rules.is_transient(nodes):
                messages = self.cluster.messages_in_flight() if self.checks.spec.message_functions else None
                self.checks.observe(rules.objects(nodes) if rules.peeks else self.cluster.running_instances(), messages)

    def _stall_of(self, goal: Predicate) -> Stall | None:
        token = self.token
        return stall_of(self.found.rules(token.network, budget_of(token.steps), token.answers), goal, token)

    def _check_stall(self) -> None:
        """Record the violation of ``eventually`` if the cluster has taken all steps of its counterexample."""
        goal = self._goal
        if self.stall is None or goal is None or self.violation or self.strayed or len(self.began) < self.stall.length:
            return
        if not self.checks.is_satisfied(argument_of(goal), goal):
            self.violation = self.stall.describe(subject_of(argument_of(goal), goal))
            self.violated = describe_property("eventually", name_of(goal))

    def _is_possible(self, step: Step, sent: Any) -> bool:
        """Return whether the message or timer that a counterexample's ``step`` needs exists in the simulated cluster.

        It may be missing if the simulation has diverged from the model checker's execution.
        """
        if step.kind in (StepKind.MESSAGE, StepKind.DOUBLE):
            return bool(sent[1] < len(self._carrier.sent.get(self.names[sent[0]], ())))
        return step.kind != StepKind.TIMER or (self.names[step.node], step.what) in self.due

    def _violates_peek(self, step: Step) -> bool:
        """Return whether the invariant is violated after ``step`` by the model's replies to its probe (``peek``).

        Asking the simulated nodes would change the run, so the replay asks them only after its last step.
        """
        rules = self._walk.rules
        if self.found.invariants and self.found.peek is not None:
            with suppress(ViolationFound):
                return bool(violation_in(rules, self.found.invariants, rules.after(self._walk.state, step)))
        return False

    async def _take(self, name: str, step: Step, sent: Any) -> None:
        """Execute one step in the cluster. For a delivery, ``sent`` is (sender, index among the sender's messages)."""
        cluster = self.cluster
        match step.kind:
            case StepKind.MESSAGE | StepKind.DOUBLE:
                sender, index = sent
                self._carrier.deliver(self.names[sender], index, keeps_copy=step.kind == StepKind.DOUBLE)
            case StepKind.LOSE:
                self._carrier.consumed.add((self.names[sent[0]], sent[1]))
                # The loss may be the violation or its turning point, which needs an event.
                if self.found.sees_losses or self.found.channels == SYNCHRONOUS:
                    source, target, data = self._carrier.sent[self.names[sent[0]]][sent[1]]
                    cluster.sim.net.dropped("loss", source.index, target.index, data)
                else:
                    cluster.sim.net.discarded["loss"] += 1
            case StepKind.TIMER:
                await asyncio.sleep(max(self.due[name, step.what] - cluster.sim.now, 0.0))
                cluster.fire(name, step.what)
            case StepKind.ROUND:
                cluster.fire(name, ROUND_TIMER)
            case StepKind.WAIT if timing := self._walk.rules.timing:
                await asyncio.sleep(min(timing.wait_s(self._walk.state, step), WAIT_S_MAX))
            case StepKind.REQUEST:
                client = self.found.asks[step.what]
                index = sum(task.get_name() == client[0].client for task in self._asked)
                ask = client[index]
                coroutine = cluster.ask(name, ask.kind, *ask.args, client=ask.client, timeout_s=ASK_TIMEOUT_S)
                self._asked.append(asyncio.create_task(coroutine, name=ask.client))
            case StepKind.CRASH | StepKind.RESTART:
                if cluster.process_state(name).alive:
                    await cluster.faults.power_cut(name)
                    await asyncio.sleep(MOMENT_S)  # so that the diagram shows the crash before the restart
                if step.kind == StepKind.RESTART:
                    await cluster.faults.restart(name)

    async def _take_cut(self, name: str, step: Step, sent: Any, cut: Outcome) -> None:
        """Execute a step up to the save at which the node crashes (``cut``), and cut the node's power.

        The node then restarts, unless the step leaves it down.
        """
        core = self.cores[name]
        calls, written = core.calls, core.written_calls
        if cut.withheld or step.kind == StepKind.RESTART:
            self.halts[name] = cut
        await self._take(name, step, sent)
        if name in self.halts:
            await self._settle()
            del self.halts[name]
        else:
            for _ in range(SETTLE_MAX):
                if core.calls > calls and core.written_calls - written >= cut.write - 1:
                    break
                await asyncio.sleep(MOMENT_S)
            await asyncio.sleep(MOMENT_S)  # let replies reach their clients
        self.disks[name] = self._walk.rules.nodes.states[cut.state].disk
        await self.cluster.faults.power_cut(name)
        await asyncio.sleep(MOMENT_S)
        if step.cut > 0:
            await self.cluster.faults.restart(name)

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

    async def _check_properties(self, last: bool) -> None:
        """Check the cluster for a violation, as in any simulation. ``last`` is true after the final step."""
        cluster, kind = self.cluster, self.token.kind
        if cluster.failures:
            self.violation, self.about = str(cluster.failures[-1]), (cluster.failures[-1].event,)
            self.violated = NO_EXCEPTIONS
            return
        # Nodes may disagree for a while. Only the search knows whether the execution ends with its last step.
        monitor = self._walk.rules.clients.monitor
        if not monitor.checks_only_at_end or (last and kind not in _OF_NODES):
            answer = self.checks.find_violation(cluster, monitor if kind in ("check", "waits") else None)
            if answer is not None:
                self.violation, self.about = answer.violation, answer.about
            elif monitor.exempts_silent_nodes and kind == "waits":
                self._check_silent_nodes()
        are_up = all(cluster.process_state(name).alive for name in self.names)
        is_restarting = Network(self.token.network).is_lossy and self.found.spec.restarts and not are_up
        if self.violation or not self.found.invariants or is_restarting or cluster.is_within_round:
            return
        messages = cluster.messages_in_flight() if self.found.invariants.reads_messages else None
        if self.found.peek is None:
            self._check_nodes(cluster.instances(), messages, {})
        elif last:
            answers, facts = {}, {}
            for name in self.names:
                if cluster.process_state(name).alive:
                    answers[name], facts[name] = await self._ask(name), cluster.history.latest
            self._check_nodes(answers, messages, facts)

    def _check_silent_nodes(self) -> None:
        """Record a violation of agreement if a correct node has delivered nothing by the end, although others have.

        The search exempts nodes that deliver in no execution, so the node that it has named takes precedence.
        """
        deliveries = list(self.cluster.deliveries)
        correct, delivering = correct_nodes(self.cluster, deliveries), {delivery.node for delivery in deliveries}
        groups = ([name for name in correct if name in delivering or name == silent] for silent in correct)
        violations = [violation for group in groups if (violation := agreement(deliveries, group)) is not None]
        if violations:
            violation = next((one for one in violations if one.text == self.token.what), violations[0])
            self.violation, self.about = violation.text, violation.about

    def _check_nodes(
        self, nodes: Mapping[str, Any], messages: list[MessageInFlight] | None, facts: Mapping[str, Any]
    ) -> None:
        """Check the invariant on ``nodes``, and record the evidence for a violation.

        ``facts`` gives the evidence for each node; the default is the node's last event.
        """
        self.violation = self.checks.invariant(nodes, messages)
        if not self.violation:
            return
        guilty = self.found.invariants.guilty_nodes(nodes, messages)
        latest = {event.node: event for event in self.cluster.events}
        self.about = tuple(facts.get(name) or latest[name] for name in guilty)
