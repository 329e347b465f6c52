"""Performs the single steps of a counterexample in a simulated cluster. A timer never fires before it is due."""

from __future__ import annotations

import asyncio
from typing import Any, Final

from gostore.explore.model.global_state import Step
from gostore.explore.model.step import StepKind
from gostore.explore.model.transitions import Outcome
from gostore.explore.replay.counterexample_run import CounterexampleRun
from gostore.explore.replay.directed_nodes import DirectedNodes
from gostore.explore.search_config import Setup
from gostore.explore.walk import Walk
from gostore.protocol.rounds import ROUND_TIMER, SYNCHRONOUS
from gostore.sim.protocol.steering import SentMessage, SteeredNetwork

STEP_S: Final = 0.01
"""The virtual time between two steps, which lets the effects of the first one finish."""

SETTLE_MAX: Final = 10_000
"""The number of times that a wait for a node's saves looks at them, before it gives up."""

MOMENT_S: Final = 1e-6
"""A virtual time that only puts two events in order."""

WAIT_S_MAX: Final = 600.0
"""The longest virtual time of a wait, so that no request times out. The nodes' clocks show the whole wait."""


class StepPerformer:
    """Turns the steps of ``walk`` into deliveries, timers, requests and power cuts of the ``nodes``.

    In all methods, ``sent`` is the token's name for the message of a step: (sender, index among its messages).
    """

    def __init__(self, config: Setup, nodes: DirectedNodes, walk: Walk, run: CounterexampleRun) -> None:
        self._run = run
        self._config = config
        self._nodes = nodes
        self._walk = walk
        self._cluster = nodes.cluster
        self._network = SteeredNetwork(nodes.cluster)

    def is_possible(self, step: Step, sent: Any) -> bool:
        """Return whether the message or timer that ``step`` needs exists in the simulated cluster.

        It may be missing if the simulation has diverged from the model checker's execution.
        """
        names = self._config.names
        if step.kind in (StepKind.MESSAGE, StepKind.DOUBLE):
            sender, index = sent
            messages_of_sender = self._network.sent.get(names[sender], ())
            return bool(index < len(messages_of_sender))
        if step.kind == StepKind.TIMER:
            return (names[step.node], step.what) in self._nodes.timers
        return True

    async def perform(self, step: Step, sent: Any) -> None:
        """Perform a step from the present state of the walk, and wait for its effects."""
        rules = self._walk.rules
        state = self._walk.state
        outcome = rules.outcome(state, step)
        name = self._config.names[step.node]
        # The callback must read the time that it has read in the model, and a restart must find the model's disk.
        node_before = rules.nodes.states[state.nodes[step.node]]
        node_after = rules.nodes.states[outcome.state]
        self._nodes.clocks[name] = node_after.clock_s
        self._nodes.disks[name] = node_before.disk
        if rules.is_round_step(state, step) and not self._cluster.is_within_round:
            self._cluster.note_round(has_ended=False)
        if step.cut:  # The node crashes at one of the step's saves.
            crash_point = outcome.cuts[abs(step.cut) - 1]
            await self._take_until_crash(name, step, sent, crash_point)
        else:
            await self._take(name, step, sent)
        await self.settle()

    async def settle(self) -> None:
        """Wait until all saves are on disk and all replies have arrived."""
        await asyncio.sleep(STEP_S)
        for _ in range(SETTLE_MAX):
            if not any(incarnation.is_writing for incarnation in self._nodes.incarnations.values()):
                return
            await asyncio.sleep(STEP_S)

    def _message(self, sent: Any) -> SentMessage:
        """Return the message of the simulated network that the token calls ``sent``."""
        sender, index = sent
        return self._network.sent[self._config.names[sender]][int(index)]

    async def _take(self, name: str, step: Step, sent: Any) -> None:
        """Cause the event of ``step`` at the node ``name``, without waiting for its effects."""
        cluster = self._cluster
        match step.kind:
            case StepKind.MESSAGE | StepKind.DOUBLE:
                self._network.deliver(self._message(sent), keeps_copy=step.kind == StepKind.DOUBLE)
            case StepKind.LOSE:
                # The loss may be the violation or its turning point, which needs an event.
                has_event = self._config.sees_losses or self._config.channels == SYNCHRONOUS
                self._network.drop(self._message(sent), has_event=has_event)
            case StepKind.TIMER:
                setting = self._nodes.timers[name, step.what]
                due_s = setting.set_s + setting.seconds
                await asyncio.sleep(max(due_s - cluster.sim.now, 0.0))
                cluster.fire(name, step.what)
            case StepKind.ROUND:
                cluster.fire(name, ROUND_TIMER)
            case StepKind.WAIT if timing := self._walk.rules.timing:
                wait_s = timing.wait_s(self._walk.state, step)
                await asyncio.sleep(min(wait_s, WAIT_S_MAX))
            case StepKind.REQUEST:
                self._run.permit_request(step.what)
            case StepKind.CRASH | StepKind.RESTART:
                if cluster.process_state(name).alive:
                    await cluster.faults.power_cut(name)
                    await asyncio.sleep(MOMENT_S)  # so that the diagram shows the crash before the restart
                if step.kind == StepKind.RESTART:
                    await cluster.faults.restart(name)

    async def _take_until_crash(self, name: str, step: Step, sent: Any, cut: Outcome) -> None:
        """Execute a step up to the save at which the node crashes (``cut``), and cut the node's power.

        The node then restarts, unless the step leaves it down.
        """
        halts = self._nodes.halts
        incarnation = self._nodes.incarnations[name]
        events_before = incarnation.events
        writes_before = incarnation.writes
        # A power cut cannot be timed to fall between a save and the actions that wait for it, or within a restart.
        # The node then halts by itself at the crash point. After a first start, it has already done so.
        if cut.withheld or step.kind == StepKind.RESTART:
            halts[name] = cut
        await self._take(name, step, sent)
        if name in halts:
            await self.settle()
            del halts[name]
        else:
            # Wait until the callback has run, and the saves before the one that is to be lost are on disk.
            for _ in range(SETTLE_MAX):
                has_handled_event = incarnation.events > events_before
                finished_writes = incarnation.writes - writes_before
                if has_handled_event and finished_writes >= cut.write - 1:
                    break
                await asyncio.sleep(MOMENT_S)
            await asyncio.sleep(MOMENT_S)  # let replies reach their clients

        self._nodes.disks[name] = self._walk.rules.nodes.states[cut.state].disk
        await self._cluster.faults.power_cut(name)
        await asyncio.sleep(MOMENT_S)
        restarts = step.cut > 0
        if restarts:
            await self._cluster.faults.restart(name)
