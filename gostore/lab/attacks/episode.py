"""Runs one plan of the adversary on a simulated cluster."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Hashable, Iterable
from random import Random
from typing import Final

from gostore.core.events import Event
from gostore.lab.attacks.plan import Phase, Plan, Restart, Topology, draw_topology
from gostore.lab.attacks.target import Target
from gostore.lab.scripted_network import Message, ScriptedNetwork

ROUND_S: Final = 0.002
"""The time between two rounds. It exceeds the latency of a client's request and of its reply."""

SYNC_S: Final = 0.002
"""The extra duration of a save, so that a reply which does not wait for it reaches the client first."""

DOWN_S: Final = 1e-5
"""The shortest time for which a node is down, so that the time of an event tells which incarnation it belongs to."""

LATENCY_S: Final = 0.02
"""The latency after the faults. It bounds the cost of two nodes that answer each other for ever."""

ROUNDS_MAX: Final = 120
"""The most rounds in one phase."""

CRASHES_MAX: Final = 6
"""The most crashes in one phase at the instant of a message or reply."""

TICKS: Final = 3
"""The number of times per timeout that clients try again."""


class Episode:
    """The state that outlasts a phase: the messages that are held back, the open requests and the steps seen."""

    def __init__(self, target: Target) -> None:
        self.target, self.cluster = target, target.cluster
        self.nodes = list(self.cluster.nodes)
        self.latest = target.entry_nodes[0]
        """The node that has last answered a request, or has begun something by sending to several nodes."""
        self.late: list[Message] = []
        self.requests: list[asyncio.Task[bool]] = []
        self.steps: list[set[Hashable]] = []
        """The kinds of steps that the nodes took in each phase."""
        self.network: ScriptedNetwork

    async def run(self, plan: Plan) -> None:
        """Inject the plan's faults, end them, and let the target check progress. Stop early if a node has failed."""
        self.network = ScriptedNetwork(self.cluster)
        await self._slow_disks(SYNC_S)
        try:
            for phase in plan:
                self.steps.append(set())
                await _PhaseRun(self, phase).run()
                if self.cluster.failures:
                    return
            await self._heal()
            await self.target.finish()
            self.collect_requests()
        finally:
            for task in self.requests:
                task.cancel()
            await asyncio.gather(*self.requests, return_exceptions=True)

    async def _slow_disks(self, sync_s: float) -> None:
        for node in self.nodes if self.target.faults.max_down else ():
            await self.cluster.faults.slow_disk(node, sync_s)

    async def _heal(self) -> None:
        """Restart all nodes, deliver or lose the late messages, and hand the links back to the usual network."""
        rng = self.target.rng
        await self.restart(self.nodes)
        await self._slow_disks(0.0)
        late = [*self.late, *self.network.take()]
        rng.shuffle(late)
        lost = rng.randint(0, len(late)) if any(self.target.faults.loss) else 0
        self.network.lose(late[:lost])
        self.network.release()
        await self.cluster.faults.delay(LATENCY_S)
        self.network.deliver(late[lost:])

    def collect_requests(self) -> None:
        """Forget the requests that have ended, and raise the first violation that one of them has found."""
        ended = [task for task in self.requests if task.done()]
        self.requests = [task for task in self.requests if not task.done()]
        for error in [task.exception() for task in ended]:
            if error is not None:
                raise error

    def is_up(self, node: str) -> bool:
        return bool(self.cluster.process_state(node).alive)

    async def crash(self, nodes: Iterable[str]) -> None:
        for node in filter(self.is_up, nodes):
            self.network.drop([node], [node])
            faults = self.cluster.faults
            await (faults.lose_disk(node) if node in self.target.diskless else faults.power_cut(node))

    async def restart(self, nodes: Iterable[str]) -> None:
        down = [node for node in nodes if not self.is_up(node)]
        if down and not self.cluster.failures:
            await self.cluster.sleep(DOWN_S)
            for node in down:
                await self.cluster.faults.restart(node)


class _PhaseRun:
    """Runs one phase. It sleeps until a node acts, strikes at that instant, and then delivers a round of messages."""

    def __init__(self, episode: Episode, phase: Phase) -> None:
        self._episode, self._phase = episode, phase
        self._target, self._cluster, self._network = episode.target, episode.cluster, episode.network
        self._rng = Random(phase.seed)
        self._topology: Topology = draw_topology(phase, self._rng, self._target, episode.latest)
        self._wake = asyncio.Event()
        self._queue: list[Message] = []
        """The messages on working links that wait for their round."""
        self._seen: set[Hashable] = set()
        self._new: dict[str, list[str]] = {}
        """The labels of the new kinds of messages that each node has sent since the last round."""
        self._acted: dict[str, Hashable] = {}
        """The nodes that have sent a message or a reply at this instant, each with its kind."""
        self._addressed: set[str] = set()
        self._waiting: Counter[str] = Counter()
        self._succeeded: Counter[str] = Counter()
        self._refused: set[str] = set()
        self._crashes = 0
        self._begun_s = self._tick_s = self._news_s = self._cluster.sim.now

    async def run(self) -> None:
        await self._send_stale_requests()
        unsubscribe = self._cluster.events.subscribe(self._observe, ("send", "saved"))
        try:
            await self._begin()
            await self._run_rounds()
        finally:
            unsubscribe()
        self._hold_back([*self._queue, *self._network.take()])

    async def _send_stale_requests(self) -> None:
        episode = self._episode
        if self._phase.stale_requests and episode.is_up(episode.latest):
            for _ in range(self._phase.stale_requests):
                episode.requests.append(asyncio.create_task(self._target.request(episode.latest)))
            await self._cluster.sleep(10 * SYNC_S)
            self._hold_back(self._network.take())

    def _observe(self, event: Event) -> None:
        self._wake.set()
        if event.kind == "send" and event.node in self._episode.nodes:  # a program's services get no faults
            label, size = event.data["function"], event.data["bytes"]
            self._acted[event.node] = label, size
            if (kind := (event.node, event.data["to"], label, size)) not in self._seen:
                self._seen.add(kind)
                self._new.setdefault(event.node, []).append(label)

    async def _begin(self) -> None:
        """Crash and restart nodes as the phase says, and wait until each actor has sent a message."""
        episode, phase, topology = self._episode, self._phase, self._topology
        down = topology.cut_off if phase.keeps_down else ()
        restarted = {
            Restart.NONE: (),
            Restart.LATEST: [episode.latest],
            Restart.CUT_OFF: topology.cut_off,
            Restart.MEMBERS: topology.members,
            Restart.ALL: [node for node in episode.nodes if node not in self._target.diskless],
        }
        await episode.crash([*restarted[phase.restart], *down])
        waits = topology.members if topology.actors else ()
        await episode.restart(node for node in episode.nodes if node not in (*down, *waits))
        self._tick()
        for node in topology.cut_off if phase.backlog else ():
            self._ask(node, phase.backlog + phase.backlog // 2)
        deadline_s = self._cluster.sim.now + self._target.timeout_s
        while not all(actor in self._new for actor in topology.actors) and self._cluster.sim.now < deadline_s:
            await self._wait(deadline_s)
            self._acted.clear()
            outside = [node for node in episode.nodes if node not in topology.actors]
            self._deliver(self._sort(self._network.take(outside)))
        await episode.restart(waits)
        self._news_s = self._cluster.sim.now

    async def _run_rounds(self) -> None:
        phase, steps = self._phase, 0
        patience_s = self._target.timeout_s / (1 if phase.is_patient else 2 * TICKS)
        for _ in range(ROUNDS_MAX):
            await self._settle()
            self._episode.collect_requests()
            now_s = self._cluster.sim.now
            if self._new:
                steps, self._news_s = steps + 1, now_s
            if 0 < phase.steps < steps or self._is_done() or now_s >= self._news_s + patience_s:
                return
            self._ask_initiators()
            if now_s >= self._tick_s:
                self._tick()
            self._queue += self._sort(self._network.take())
            self._deliver(self._next_round())
            if not self._queue:
                await self._wait(min(self._tick_s, self._news_s + patience_s))

    def _is_done(self) -> bool:
        phase, actors = self._phase, self._topology.actors
        if phase.duration:
            return bool(self._cluster.sim.now >= self._begun_s + phase.duration * self._target.timeout_s)
        if not phase.requests:
            return False
        if actors:
            return all(self._succeeded[actor] >= phase.requests for actor in actors)
        connected = sum(count for node, count in self._succeeded.items() if node not in self._topology.cut_off)
        return connected >= phase.requests + phase.backlog

    async def _wait(self, until_s: float) -> None:
        """Sleep until a node acts, or until the given time."""
        timer = asyncio.get_running_loop().call_later(max(until_s - self._cluster.sim.now, 0.0) + 1e-6, self._wake.set)
        await self._wake.wait()
        timer.cancel()
        self._wake.clear()

    async def _settle(self) -> None:
        """Let the nodes finish their saves, and crash those that the phase wants to at the instant that they act."""
        deadline_s = self._cluster.sim.now + ROUND_S
        for _ in range(ROUNDS_MAX):
            saving = [node for node, driver in self._cluster.drivers().items() if driver.saves]
            await self._strike(saving)
            if not saving and self._cluster.sim.now >= deadline_s:
                return
            await self._wait(self._cluster.sim.now + 10 * SYNC_S if saving else deadline_s)

    async def _strike(self, saving: list[str]) -> None:
        acted, self._acted = self._acted, {}
        for node, kind in acted.items():
            is_unsaved = self._phase.crashes_unsaved and node in saving
            if (is_unsaved or (self._is_fragile(node) and node in self._new)) and self._crashes < CRASHES_MAX:
                if node not in self._addressed:
                    continue  # it has only started, and would crash again and again
                self._crashes += 1
                self._addressed.remove(node)
                self._episode.steps[-1].add(("unsaved", kind) if is_unsaved else "crash")
                if not is_unsaved and any(self._target.faults.loss) and self._rng.random() < self._phase.hold:
                    self._network.drop([node])  # the crash precedes the send
                await self._episode.crash([node])
                await self._episode.restart([node])

    def _is_fragile(self, node: str) -> bool:
        return self._phase.crashes_members and node == self._topology.members[0]

    # Messages

    def _sort(self, messages: list[Message]) -> list[Message]:
        """Hold back the messages on blocked links and a few others, and return the rest."""
        prompt: list[Message] = []
        late: list[Message] = []
        for message in messages:
            link = message.sender, message.receiver
            may_wait = message.sender != message.receiver and set(link) <= set(self._episode.nodes)
            is_late = link in self._topology.blocked or (may_wait and self._rng.random() < self._phase.hold)
            (late if is_late else prompt).append(message)
        self._hold_back(late)
        return prompt

    def _hold_back(self, messages: list[Message]) -> None:
        """Keep messages for a later phase. If the fault model has losses, lose repetitions and backlogs."""
        for message in messages:
            kind = "held", message.sender, message.receiver, len(message.data)
            if message.sender == message.receiver or not {message.sender, message.receiver} <= set(self._episode.nodes):
                self._network.deliver([message])
            elif (kind in self._seen or self._phase.backlog) and any(self._target.faults.loss):
                self._network.lose([message])
            else:
                self._seen.add(kind)
                self._episode.late.append(message)

    def _next_round(self) -> list[Message]:
        """Return the messages of this round. A node that is to crash after each message gets only one."""
        messages, self._queue = self._queue, []
        self._rng.shuffle(messages)
        fragile = [message for message in messages if self._is_fragile(message.receiver)]
        self._queue = fragile[1:]
        messages = [message for message in messages if message not in self._queue]
        late = self._episode.late
        if late and self._new and self._rng.random() < self._phase.release:
            for _ in range(min(len(late), self._rng.randint(1, 3))):
                messages.insert(self._rng.randint(0, len(messages)), late.pop(self._rng.randrange(len(late))))
        if self._new and any(self._target.faults.duplicate):
            late += [one for one in messages if one.sender != one.receiver and self._rng.random() < 0.2]
        for labels in self._new.values():
            self._episode.steps[-1].add((self._phase.shape, *dict.fromkeys(labels)))
        self._new = {}
        return messages

    def _deliver(self, messages: list[Message]) -> None:
        self._addressed.update(message.receiver for message in messages)
        self._network.deliver(messages)

    # Requests

    def _tick(self) -> None:
        """Send requests to all nodes that have none from this phase."""
        self._tick_s = self._cluster.sim.now + self._target.timeout_s / TICKS
        for node in self._topology.actors or self._target.entry_nodes:
            self._ask_again(node)

    def _ask_initiators(self) -> None:
        """Send requests to the nodes that have sent something new to several nodes, as a new leader does."""
        for node, labels in self._new.items():
            if len(labels) > 1 and node not in self._topology.cut_off:
                self._episode.latest = node
                if self._target.has_quorums and node in (self._topology.actors or self._target.entry_nodes):
                    self._ask_again(node)

    def _ask_again(self, node: str) -> None:
        phase = self._phase
        if phase.requests and not self._waiting[node] and (phase.duration or self._succeeded[node] < phase.requests):
            self._ask(node, 1 if node in self._refused else phase.concurrency)

    def _ask(self, node: str, count: int) -> None:
        for _ in range(count if self._episode.is_up(node) else 0):
            self._waiting[node] += 1
            self._episode.requests.append(asyncio.create_task(self._request(node)))

    async def _request(self, node: str) -> bool:
        succeeded = await self._target.request(node)
        self._waiting[node] -= 1
        if not succeeded:
            self._refused.add(node)
        else:
            self._refused.discard(node)
            self._succeeded[node] += 1
            self._acted[node] = "reply"
            self._addressed.add(node)
            self._wake.set()
            self._episode.latest = node
            if self._succeeded.total() == 1:
                self._ask(node, self._phase.backlog)
        return succeeded
