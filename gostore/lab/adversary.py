"""The adversary of the labs: from a seed, it draws all kinds of trouble that the text of a lab allows.

A lab's random checks say what may happen (:class:`Allowed`), and when. Every lab then meets what protocols often fail
on: a message that is seconds late, so that it arrives in another term or after the end of its request; a power cut
while a value is on its way to the disk, between what a node did before and after ``me.save``; a node that is off while
the others go on; clocks that differ by a minute.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, fields
from random import Random
from typing import Any, Final

from gostore.core.errors import Timeout
from gostore.lab.remote import RemoteProgram, Student
from gostore.protocol.node import Core
from gostore.sim.links import Link
from gostore.usercode.clocks import Clock

CLOCKS_S: Final = 60.0
"""Clocks differ by up to so much."""

ACTS_S_MAX: Final = 0.3
"""A power cut waits for the next message of its node at most so long."""

DISKS_S: Final = (0.0, 0.02, 0.2)
"""A save takes so long. On a slow disk, a power cut hits between a save and what follows it."""

OFF_S_MIN: Final = 0.01
"""No two lives of a node share a moment."""

LATE: Final = 0.05
"""This part of the messages is late, in a run with late messages."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Allowed:
    """What a lab's text allows. Of each kind, the numbers from which one is drawn for a run.

    ``loss``, ``twice``: probabilities; ``slow_s``: up to so many seconds for every message; ``late_s``: up to so many
    for a few messages, while others overtake them. ``off``: nodes without power at a time; ``cut_off``: nodes on the
    smaller side of a cut.
    """

    loss: Sequence[float] = (0.0,)
    twice: Sequence[float] = (0.0,)
    slow_s: Sequence[float] = (0.0,)
    late_s: Sequence[float] = (0.0,)
    off: int = 0
    cut_off: int = 0


@dataclass(slots=True)
class LateLink(Link):
    """A link on which a few messages are late by up to ``late_s`` seconds."""

    late_s: float = 0.0

    def draw_s(self, rng: Random) -> float:
        latency_s = Link.draw_s(self, rng)
        return latency_s + self.late_s * rng.random() if self.late_s and rng.random() < LATE else latency_s


class Adversary:
    """Makes trouble in one simulated cluster. Call :meth:`begin` once, :meth:`strike` often, and :meth:`end`."""

    def __init__(self, cluster: Any, rng: Random, allowed: Allowed) -> None:
        self.cluster = cluster
        self.nodes = list(cluster.nodes)
        self.dead: list[str] = []
        """Nodes without power; the first one is the next to return."""
        self._rng = rng
        self._allowed = allowed
        self._cuts: list[Any] = []

    async def begin(self) -> None:
        """The conditions of the whole run."""
        allowed, faults, draw = self._allowed, self.cluster.faults, self._rng.choice
        loss, twice, slow_s = draw(allowed.loss), draw(allowed.twice), draw(allowed.slow_s)
        self._set_late(draw(allowed.late_s))
        if loss:
            await faults.loss(loss)
        if twice:
            await faults.duplicate(twice)
        if slow_s:
            await faults.delay(0.0, slow_s)
        if allowed.off:
            for node in self.nodes:
                if disk_s := draw(DISKS_S):
                    await faults.slow_disk(node, disk_s)

    async def strike(self) -> None:
        """Something happens: a node loses its power or comes back, a link is cut or heals; perhaps two of these."""
        rng, allowed = self._rng, self._allowed
        if allowed.off:
            if rng.random() < 0.4 and len(self.dead) < allowed.off:
                await self.power_cut(rng.choice([node for node in self.nodes if node not in self.dead]))
            elif self.dead and rng.random() < 0.6:
                await self.restart()
        if allowed.cut_off:
            if self._cuts and rng.random() < 0.5:
                await self.cluster.faults.heal(self._cuts.pop(0))
            elif rng.random() < 0.4:
                side = rng.sample(self.nodes, rng.randrange(1, allowed.cut_off + 1))
                others = [node for node in self.nodes if node not in side]
                self._cuts.append(await self.cluster.faults.partition(side, others))

    async def power_cut(self, node: str) -> None:
        """Every other time as soon as the node has sent something: what it saves after that is lost."""
        if self._rng.random() < 0.5:
            with suppress(Timeout):
                await self.cluster.events.wait_for("send", node=node, timeout_s=ACTS_S_MAX)
        await self.cluster.faults.power_cut(node)
        self.dead.append(node)
        await self.cluster.sleep(OFF_S_MIN)

    async def restart(self) -> None:
        await self.cluster.faults.restart(self.dead.pop(0))

    async def end(self) -> None:
        """Everything works again."""
        self._set_late(0.0)
        self._cuts.clear()
        await self.cluster.faults.heal()
        for node in self.nodes:
            await self.cluster.faults.slow_disk(node, 0.0)
        while self.dead:
            await self.restart()

    def _set_late(self, late_s: float) -> None:
        links, client = self.cluster.sim.net.links, self.cluster.sim.client().name
        settings = {field.name: getattr(links.default, field.name) for field in fields(Link) if field.init}
        plain = Link(**settings)
        for node in self.nodes:  # clients are near
            links.put(client, node, plain)
        links.default = LateLink(**settings, late_s=late_s)


class OtherClocks(RemoteProgram):
    """A program on nodes whose clocks differ by up to a minute, from their start on."""

    def __init__(self, student: Student, rng: Random) -> None:
        super().__init__(student)
        self._rng = rng
        self._ahead_s: dict[str, float] = {}

    def core(self, name: str, peers: tuple[str, ...], *, clock: Callable[[], float], **more: Any) -> Core:
        ahead_s = self._ahead_s.setdefault(name, self._rng.uniform(0.0, CLOCKS_S))
        wall_s = Clock.of(clock).wall_s
        return super().core(name, peers, clock=lambda: wall_s() + ahead_s, **more)


async def two_stand(cluster: Any) -> None:
    """Of five nodes, the first two stand for election at about the same time, after a restart of all.

    The second one reaches two voters. The first one reaches three, and hears two of them late.
    """
    first, second, *voters = cluster.nodes
    await cluster.faults.partition([second], [first, voters[0]])
    for voter, late_s in ((voters[0], 0.2), (voters[2], 0.3)):
        await cluster.faults.delay(late_s, source=voter, target=first)
    for node in cluster.nodes:
        await cluster.faults.power_cut(node)
    for node in (first, second):
        await cluster.faults.restart(node)
    await cluster.sleep(0.4)
    for node in voters:
        await cluster.faults.restart(node)


async def crash_after_vote(cluster: Any, old: str, messages: int) -> list[str]:
    """Three of five nodes elect a new leader, and a voter loses power after it has sent the candidate some messages.

    The voter then reaches only the old leader, which does not know of the election, and one more node. Returns all
    nodes: first the candidate and the node that can still reach it.
    """
    names = sorted(cluster.nodes)
    place = names.index(old)
    # In solutions where nodes lead in turn, the next term belongs to this candidate.
    candidate, other, voter, near = names[place + 1 :] + names[:place]
    await cluster.faults.partition([old, near], [voter, candidate, other])
    for node in (voter, candidate, other):
        await cluster.faults.power_cut(node)
    await cluster.faults.restart(candidate)
    await cluster.sleep(0.4)  # its election timeout expires before those of the others
    for node in (voter, other):
        await cluster.faults.restart(node)
    await cluster.faults.delay(0.1, source=[candidate, other], target=voter)
    with suppress(Timeout):  # a solution may need fewer messages
        for _ in range(messages):
            await cluster.events.wait_for(
                "send", node=voter, where=lambda event: event.data["to"] == candidate, timeout_s=3.0
            )
    await cluster.sleep(0.02)  # the last message arrives
    await cluster.faults.power_cut(voter)
    await cluster.faults.heal()
    await cluster.faults.partition([old, near, voter], [candidate, other])
    await cluster.faults.restart(voter)
    return [candidate, other, voter, near, old]
