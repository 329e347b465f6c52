"""The actions of the adversary on a cluster. They enforce the fault model, and are recorded as a schedule."""

from __future__ import annotations

import asyncio
from bisect import bisect
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Sequence
from contextlib import asynccontextmanager
from itertools import cycle, islice
from typing import Final

from gostore.lab.attacks import schedule as actions
from gostore.lab.attacks.target import Target
from gostore.lab.scripted_network import STEPS_MAX, FifoNetwork, Message, ScriptedNetwork

CALLBACK_S: Final = 5e-5
"""A time in which a simulated node handles a few messages."""

RESPONSE_S: Final = 0.015
"""A time in which a node responds to a message or a request, even after two saves."""

LOAD_MAX: Final = 2_000
"""The most requests that arrive while a target checks progress under load."""

DOWN_S: Final = 1e-5
"""The shortest time for which a node is down, so that the time of an event tells which incarnation it belongs to."""

SYNC_S: Final = 0.002
"""The extra duration of a save, so that a reply which does not wait for it reaches the client first."""


class SteeredRun:
    """One run under the adversary's control. A subclass chooses the actions, from a plan or from a schedule."""

    def __init__(self, target: Target) -> None:
        self.target = target
        self.cluster = target.cluster
        self.nodes = list(target.nodes)
        self.requests: list[asyncio.Task[bool]] = []
        self.schedule: list[actions.ScheduledAction] = []
        self.arrived: set[Message] = set()
        self.network: ScriptedNetwork
        self._recorded_s = 0.0
        self._inputs_s: defaultdict[str, list[float]] = defaultdict(list)
        """The times of the messages and requests for each node."""
        self._down: list[str] = []
        """The crashed nodes. The first one has been down the longest."""
        self._failed_over: Sequence[str] = ()

    @asynccontextmanager
    async def steering(self) -> AsyncIterator[None]:
        """Take over the network for this block, and cancel the open requests at its end."""
        self.network = (FifoNetwork if self.cluster.channels == "fifo" else ScriptedNetwork)(self.cluster)
        self._recorded_s = self.cluster.sim.now
        self._slow_disks(SYNC_S)
        try:
            yield
        finally:
            if not actions.has_action(tuple(self.schedule), actions.CheckProgress):
                self._record()
            for task in self.requests:
                task.cancel()
            await asyncio.gather(*self.requests, return_exceptions=True)

    def _record(self, *performed: actions.ScheduledAction) -> None:
        if (now_s := self.cluster.sim.now) > self._recorded_s:
            self.schedule.append(actions.PassTime(now_s - self._recorded_s))
            self._recorded_s = now_s
        self.schedule += performed

    def _slow_disks(self, sync_s: float) -> None:
        # Any disk may take this long, so it is not injected as a fault, which diagrams would show.
        if self.target.faults.max_down:
            for node in self.nodes:
                self.cluster.sim.node(node).disk_slow_s = sync_s

    # Requests and messages

    async def request(self, node: str) -> bool:
        self._record(actions.SendRequest(node, self.target.rng.getstate()))
        self._inputs_s[node].append(self.cluster.sim.now)
        return await self.target.request(node)

    def _was_idle(self, node: str, time_s: float) -> bool:
        inputs_s = self._inputs_s[node]
        return bisect(inputs_s, time_s - RESPONSE_S) == bisect(inputs_s, time_s + CALLBACK_S)

    def collect_requests(self) -> None:
        """Forget the requests that have ended, and raise the first violation that one of them has found."""
        ended = [task for task in self.requests if task.done()]
        self.requests = [task for task in self.requests if not task.done()]
        for error in [task.exception() for task in ended]:
            if error is not None:
                raise error

    def has_faults(self, message: Message) -> bool:
        """Return whether the fault model applies to a message's link."""
        return message.sender != message.receiver and message.sender in self.nodes and message.receiver in self.nodes

    def deliver(self, messages: Sequence[Message]) -> None:
        for message in messages:
            sender, _, receiver, data = message
            is_copy = message in self.arrived
            is_reliable = not self.has_faults(message)
            assert not is_copy or any(self.target.faults.duplicate), "the fault model has no duplicates"
            age_s = self.network.age_s(message)
            cause = self.network.label_of(message), self._was_idle(sender, self.cluster.sim.now - age_s)
            self._record(actions.DeliverMessage(sender, receiver, data, age_s, is_copy, is_reliable, *cause))
            self._inputs_s[receiver].append(self.cluster.sim.now)
            self.arrived.add(message)
        self.network.deliver(messages)

    def lose(self, messages: Sequence[Message]) -> None:
        assert not messages or any(self.target.faults.loss), "the fault model has no losses"
        self.network.lose(messages)

    # Nodes

    def is_up(self, node: str) -> bool:
        return bool(self.cluster.process_state(node).alive)

    async def await_save(self, node: str) -> None:
        for _ in range(STEPS_MAX):
            driver = self.cluster.drivers().get(node)
            if driver is None or not driver.saves:
                break
            await self.cluster.sleep(SYNC_S / 4)

    async def crash(self, nodes: Iterable[str]) -> None:
        for node in nodes:
            if await self._crash(node):
                self._record(actions.CrashNode(node))

    async def _crash(self, node: str) -> bool:
        """Crash a node if the fault model allows it. At its limit, the node that is down the longest restarts first."""
        down_max = self.target.faults.max_down
        if node not in self.target.crashing or not self.is_up(node):
            return False
        if len(self._down) >= down_max:
            await self.restart(self._down[:1])
        if len(self._down) >= down_max:
            return False
        self._down.append(node)
        self.network.drop([node], [node])
        faults = self.cluster.faults
        await (faults.lose_disk(node) if node in self.target.diskless else faults.power_cut(node))
        return True

    async def restart(self, nodes: Iterable[str]) -> None:
        if down := self._restartable(nodes):
            await self.cluster.sleep(DOWN_S)
            self._record(actions.RestartNodes(down))
            await self._start(down)

    def _restartable(self, nodes: Iterable[str]) -> tuple[str, ...]:
        if self.cluster.failures or not self.target.faults.restarts:
            return ()
        return tuple(node for node in nodes if not self.is_up(node))

    async def _start(self, nodes: Sequence[str]) -> None:
        self._down = [node for node in self._down if node not in nodes]
        for node in nodes:
            await self.cluster.faults.restart(node)

    async def pause(self, node: str) -> None:
        self._record(actions.PauseNode(node))
        await self.cluster.faults.pause(node)

    async def resume(self, node: str) -> None:
        self._record(actions.ResumeNode(node))
        await self.cluster.faults.resume(node)

    # The end of a run

    async def end_faults(self, down: Sequence[str]) -> None:
        await self.restart(self.nodes)
        self._record(actions.EndFaults(tuple(down)))
        self._slow_disks(0.0)
        self._failed_over = [node for node in down if await self._crash(node)]

    async def release_network(self, latency_s: float | None) -> None:
        self._record(actions.ReleaseNetwork(latency_s))
        self.network.release()
        if latency_s is not None:
            await self.cluster.faults.delay(latency_s)

    async def check_progress(self, loaded: tuple[str, ...], *, keeps_up: bool) -> None:
        target = self.target
        self._record(actions.CheckProgress(target.rng.getstate(), keeps_up, loaded))
        recorded = len(self.schedule)
        if self._failed_over:
            await target.fail_over([node for node in target.entry_nodes if self.is_up(node)])
            await self.restart(self._failed_over)
            del self.schedule[recorded:]  # that restart is a part of this action
        if keeps_up:
            load = asyncio.create_task(self._send_load(loaded))
            try:
                await target.keep_up()
            finally:
                load.cancel()
                await asyncio.wait([load])
        if target.awaits_requests and self.requests:
            await asyncio.wait(self.requests, return_when=asyncio.FIRST_EXCEPTION)
        self.collect_requests()
        await target.finish()
        self.collect_requests()

    async def _send_load(self, nodes: Sequence[str]) -> None:
        for node in islice(cycle(filter(self.is_up, nodes)), LOAD_MAX):
            self.requests.append(asyncio.create_task(self.target.add_load(node)))
            await self.cluster.sleep(self.target.load_interval_s)
