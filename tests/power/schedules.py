"""Schedules of faults under which planted bugs are hunted, and the faults that the vocabulary lacks."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Any
from unittest.mock import patch

from gostore.experiments import run_checks
from gostore.faults import Faults, Step, draw, generators, nemesis

NODES = ("n1", "n2", "n3", "n4", "n5")

SLOW_S = (0.01, 0.03, 0.1, 0.3)
"""What a sync takes on a slow disk."""

Schedule = Callable[[random.Random, float], list[Step]]


def profile(name: str) -> Schedule:
    """The schedules of the product's own profiles."""
    return lambda rng, seconds: draw(rng, NODES, seconds, name)


def dense(
    *words: str, gap_s: tuple[float, float] = (0.4, 1.6), lasting_s: tuple[float, float] = (0.5, 3.0)
) -> Schedule:
    """One fault after the other, all of these words; at most a minority is down at a time."""

    def schedule(rng: random.Random, seconds: float) -> list[Step]:
        steps: list[Step] = []
        at_s = rng.uniform(*gap_s)
        while at_s < seconds:
            busy = [s.arguments["node"] for s in steps if s.until_s > at_s and s.word in ("kill", "power_cut", "pause")]
            word = rng.choice(words)
            arguments = generators._arguments(rng, word, NODES, busy, max_down=len(NODES) // 2)
            if arguments is not None:
                until_s = min(at_s + rng.uniform(*lasting_s), seconds)
                steps.append(Step(round(at_s, 3), round(until_s, 3), word, arguments))
            at_s += rng.uniform(*gap_s)
        return steps

    return schedule


def blackout(rng: random.Random, seconds: float) -> list[Step]:
    """The disks are slow, and in the midst of the load every machine loses its power at once."""
    at_s, sync_s = round(rng.uniform(0.4, 0.7) * seconds, 3), round(rng.uniform(0.02, 0.3), 3)
    slow = [Step(1.0, at_s, "slow_disk", {"node": node, "sync_s": sync_s}) for node in NODES]
    return slow + [Step(at_s, round(at_s + 0.5, 3), "power_cut", {"node": node}) for node in NODES]


def uneven_blackout(rng: random.Random, seconds: float) -> list[Step]:
    """As a blackout, but some disks are slow and some are fast."""
    return [
        replace(step, arguments={**step.arguments, "sync_s": round(rng.choice((0.002, 0.3, 1.0)), 3)})
        if step.word == "slow_disk"
        else step
        for step in blackout(rng, seconds)
    ]


def slow_disks(rng: random.Random, seconds: float) -> list[Step]:
    """All disks are slow, each in its way, to the end."""
    return [Step(0.3, seconds, "slow_disk", {"node": node, "sync_s": rng.choice(SLOW_S)}) for node in NODES]


def failing_disk(rng: random.Random, seconds: float) -> list[Step]:
    """The syncs of one disk fail for a moment; later its node is killed."""
    node, at_s = rng.choice(NODES), round(rng.uniform(0.2, 0.5) * seconds, 3)
    return [
        Step(at_s, at_s + 0.1, "failing_syncs", {"node": node, "for_s": round(rng.uniform(0.02, 0.2), 3)}),
        Step(round(at_s + 1.5, 3), round(at_s + 2.0, 3), "kill", {"node": node}),
    ]


def lossy_client(rng: random.Random, seconds: float) -> list[Step]:
    """What the client and the nodes say to each other is lost now and then, to the end."""
    return [Step(0.2, seconds, "lossy_client", {"probability": round(rng.uniform(0.05, 0.25), 3)})]


def damaged_chunks(rng: random.Random, seconds: float) -> list[Step]:
    """Now and then a bit flips in a chunk."""
    times = sorted(round(rng.uniform(0.1, 0.9) * seconds, 3) for _ in range(12))
    return [Step(at_s, at_s, "damage", {"node": rng.choice(NODES), "number": rng.randrange(100)}) for at_s in times]


slow_turnover = dense("kill", "slow_disk", "loss", gap_s=(0.2, 0.6), lasting_s=(1.0, 3.0))
"""Leaders end, and answers are late."""


async def _failing_syncs(faults: Any, node: str, for_s: float) -> None:
    faults._publish("failing_syncs", {"node": node})
    disk = faults._cluster.sim.node(node).disk
    disk.failing = True
    await asyncio.sleep(for_s)
    disk.failing = False


async def _damage(faults: Any, node: str, number: int) -> None:
    disk = faults._cluster.sim.node(node).disk
    names = [name for name in disk.files() if "blobs/" in name and disk.read_bytes(name)]
    if names:
        name = names[number % len(names)]
        disk.corrupt(name, len(disk.read_bytes(name)) // 2, bit=3)


async def _lossy_client(faults: Any, probability: float) -> None:
    links = faults._cluster.sim.net.links
    for name in NODES:
        for source, target in (("client", name), (name, "client")):
            links.set(source, target, loss=probability)


@contextmanager
def more_faults() -> Iterator[None]:
    """Words that the vocabulary of faults lacks, for schedules of this file."""
    more = {"failing_syncs": _failing_syncs, "damage": _damage, "lossy_client": _lossy_client}
    with ExitStack() as stack:
        stack.enter_context(patch.object(nemesis, "WORDS", (*nemesis.WORDS, *more)))
        stack.enter_context(patch.object(run_checks, "DISK_ERRORS", (*run_checks.DISK_ERRORS, "failing_syncs")))
        for word, function in more.items():
            stack.enter_context(patch.object(Faults, word, function, create=True))
        yield
