"""Replays a schedule from which actions may have been removed.

Without those actions, the nodes send other messages: terms and identifiers change, and some messages are never sent.
A delivery therefore takes the most similar message that is in flight, or else is skipped. A message that no action
delivers is lost or, if the fault model has no losses, arrives when the faults end.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from functools import cache
from typing import Final

from gostore.lab.attacks import schedule as actions
from gostore.lab.attacks.steered_run import SYNC_S, SteeredRun
from gostore.lab.attacks.target import Target
from gostore.lab.scripted_network import STEPS_MAX, Message
from gostore.protocol.message_labels import label_of
from gostore.protocol.values import unpack_foreign

INSTANT_S: Final = 1e-9
"""The time before each action. It lets the nodes finish whatever the adversary had seen at that instant."""

JITTER_S: Final = 0.01
"""The time by which a message may be later than recorded, if the fault model does not let it be late."""


class ScheduleReplay(SteeredRun):
    """Performs the actions of a schedule. ``effective`` then lacks those that had nothing to act on."""

    def __init__(self, target: Target) -> None:
        super().__init__(target)
        self.effective: list[actions.ScheduledAction] = []
        self._sent: defaultdict[tuple[str, str], list[Message]] = defaultdict(list)
        self._paused: set[str] = set()
        self._label_of = cache(lambda data: label_of(unpack_foreign(data)))
        self._reliable: list[Message] = []
        self._reliable_age_s_max = 0.0

    async def run(self, schedule: actions.ActionSchedule) -> None:
        ages_s = [one.age_s for one in schedule if isinstance(one, actions.DeliverMessage) and one.is_reliable]
        self._reliable_age_s_max = max(ages_s, default=0.0) + JITTER_S
        async with self.steering():
            for action in schedule:
                self.effective.append(action)
                await self.cluster.sleep(INSTANT_S)
                self._take_messages()
                if not await self._perform(action):
                    self.effective.pop()
                self.collect_requests()
                if self.cluster.failures:
                    return

    async def _perform(self, action: actions.ScheduledAction) -> bool:
        """Perform an action, and return whether it had an effect."""
        match action:
            case actions.PassTime(duration_s):
                await self.cluster.sleep(duration_s)
            case actions.SendRequest(node, draws):
                self.target.rng.setstate(draws)
                self.requests.append(asyncio.create_task(self.target.request(node)))
            case actions.DeliverMessage():
                return await self._deliver_similar(action)
            case actions.ReleaseNetwork(latency_s):
                await self.release_network(latency_s)
            case actions.EndFaults(down):
                await self.end_faults(down)
            case actions.CheckProgress(draws):
                self._settle_messages()
                self.target.rng.setstate(draws)
                await self.check_progress()
            case _:
                return await self._affect_node(action)
        return True

    async def _affect_node(self, action: actions.ScheduledAction) -> bool:
        match action:
            case actions.CrashNode(node, awaits_save):
                if awaits_save:
                    await self._await_save(node)
                return await self._crash(node)
            case actions.RestartNodes(nodes) if down := self._restartable(nodes):
                await self._start(down)
            case actions.PauseNode(node) if self.is_up(node):
                self._paused.add(node)
                await self.pause(node)
            case actions.ResumeNode(node) if node in self._paused:
                self._paused.remove(node)
                await self.resume(node)
            case _:
                return False
        return True

    async def _crash(self, node: str) -> bool:
        has_crashed = await super()._crash(node)
        if has_crashed:  # a node's messages to itself do not survive it
            own = [message for message in self._sent.pop((node, node), ()) if message not in self.arrived]
            self.network.lose(own)
            self.arrived.update(own)
        return has_crashed

    async def _await_save(self, node: str) -> None:
        for _ in range(STEPS_MAX):
            driver = self.cluster.drivers().get(node)
            if driver is None or not driver.saves:
                break
            await self.cluster.sleep(SYNC_S / 4)
        self._take_messages()

    def _take_messages(self) -> None:
        """Collect the new messages, and deliver those on links without faults that the schedule has left waiting."""
        for message in self.network.take():
            self._sent[message.sender, message.receiver].append(message)
            if not self.has_faults(message):
                self._reliable.append(message)
        self._reliable = [message for message in self._reliable if message not in self.arrived]
        self.deliver([one for one in self._reliable if self.network.age_s(one) > self._reliable_age_s_max])

    async def _deliver_similar(self, action: actions.DeliverMessage) -> bool:
        if (message := self._most_similar(action)) is None:
            await self._await_save(action.sender)  # saves take a random time, and messages wait for them
            message = self._most_similar(action)
        if message is not None:
            self.deliver([message])
        return message is not None

    def _most_similar(self, action: actions.DeliverMessage) -> Message | None:
        label, age_s = self._label_of(action.data), self.network.age_s
        age_s_max = float("inf") if self.may_hold_back() else action.age_s + JITTER_S
        candidates = (
            message
            for message in self._sent[action.sender, action.receiver]
            if (action.is_copy or message not in self.arrived)
            and self._label_of(message.data) == label
            and age_s(message) <= age_s_max
        )
        return min(candidates, key=lambda one: (one.data != action.data, abs(age_s(one) - action.age_s)), default=None)

    def _settle_messages(self) -> None:
        """Lose or deliver the messages that are still in flight."""
        for sent in self._sent.values():
            for message in (message for message in sent if message not in self.arrived):
                if self.has_faults(message) and any(self.target.faults.loss):
                    self.lose([message])
                else:
                    self.deliver([message])
