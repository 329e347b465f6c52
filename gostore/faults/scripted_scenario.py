"""Scripted scenarios: timed client requests and faults, written as plain data by a user or by the model checker.

    [(0.0, "ask", "n1", "enter"), (0.5, "delay", 5.0, {"source": "n1"}), (1.0, "ask", "n2", "enter")]

The first value of each step is its time in seconds.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from gostore.core.errors import BadRequest, GoStoreError
from gostore.faults.injector import WORDS

STEPS_MAX: Final = 200
LASTING_S_MAX: Final = 120.0
CALM_S: Final = 5.0
"""The time that the nodes get to recover after the last step, once all faults are healed."""

POLL_S: Final = 0.2
_DOWN: Final = ("kill", "power_cut")

Schedule = Sequence[Any]


@dataclass(frozen=True, slots=True)
class PlannedStep:
    """One step of a scenario, at ``at_s``: a request (``word`` is ``ask``) or a fault, with its arguments."""

    at_s: float
    word: str
    arguments: tuple[Any, ...]
    options: Mapping[str, Any]


def read_schedule(schedule: Any) -> list[PlannedStep]:
    """Parse a scenario and return its steps in time order. Raises :class:`BadRequest` that names an invalid step."""
    if not isinstance(schedule, list | tuple):
        raise BadRequest(f'a schedule is a list of steps such as (0.5, "ask", "n1", ...), not {schedule!r:.60}')
    if len(schedule) > STEPS_MAX:
        raise BadRequest(f"a schedule of {len(schedule)} steps; at most {STEPS_MAX} are run")
    steps = []
    for number, given in enumerate(schedule, 1):
        match given:
            case [(int() | float()) as at_s, str(word), *arguments] if 0 <= at_s <= LASTING_S_MAX:
                options = arguments.pop() if arguments and isinstance(arguments[-1], dict) else {}
            case _:
                raise BadRequest(
                    f'step {number}, {given!r:.60}: expected (seconds, word, ...) such as (0.5, "ask", "n1", "enter"), '
                    f"within {LASTING_S_MAX:.0f} s"
                )
        if word != "ask" and word not in WORDS:
            raise BadRequest(
                f"step {number}: the action {word!r} does not exist; existing actions: ask, {', '.join(WORDS)}"
            )
        steps.append(PlannedStep(float(at_s), word, tuple(arguments), options))
    return sorted(steps, key=lambda step: step.at_s)


async def perform(cluster: Any, steps: Sequence[PlannedStep], poll: str = "") -> None:
    """Run the timed requests and faults of a scripted scenario in a simulated cluster.

    ``poll`` names a request that is sent to every node periodically. Raises a :class:`BadRequest` that names the step
    that cannot be run.
    """
    try:
        await _perform(cluster, steps, poll)
        return
    except BaseExceptionGroup as errors:  # The first error of the task group is the cause.
        first = errors.exceptions[0]
    raise first  # Raised outside the handler, because IPython displays an error badly if a group is its context.


async def _perform(cluster: Any, steps: Sequence[PlannedStep], poll: str) -> None:

    async def ask(*arguments: Any, **options: Any) -> None:
        with suppress(GoStoreError):
            await cluster.ask(*arguments, **{"timeout_s": LASTING_S_MAX, **options})

    async def observe(node: str) -> None:
        while True:
            await ask(node, poll, timeout_s=POLL_S)
            await cluster.sleep(POLL_S)

    begin_s, down = cluster.sim.now, dict.fromkeys(cluster.nodes, False)
    async with asyncio.TaskGroup() as group:
        asked = [group.create_task(observe(node)) for node in cluster.nodes if poll]
        for number, step in enumerate(steps, 1):
            await cluster.sleep(max(begin_s + step.at_s - cluster.sim.now, 0.0))
            try:
                if step.word == "ask":
                    _check_request(cluster, *step.arguments)
                    asked.append(group.create_task(ask(*step.arguments, **step.options)))
                else:
                    await getattr(cluster.faults, step.word)(*step.arguments, **step.options)
            except (TypeError, BadRequest) as error:
                raise BadRequest(f"step {number}, {step.word} at {step.at_s:g} s: {error}") from None
            if step.word in (*_DOWN, "restart"):
                down[str(step.arguments[0])] = step.word != "restart"
        await cluster.sleep(POLL_S)
        await cluster.faults.heal()
        for node, off in down.items():
            if off:
                await cluster.faults.restart(node)
        await cluster.sleep(CALM_S)
        for task in asked:
            task.cancel()


def _check_request(cluster: Any, node: Any = None, kind: Any = None, *_: Any) -> None:
    if node not in cluster.nodes or not isinstance(kind, str):
        raise BadRequest(
            f'expected a node and a request, such as "ask", "n1", "enter"; nodes: {", ".join(cluster.nodes)}'
        )
