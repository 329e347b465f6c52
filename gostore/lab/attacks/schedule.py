"""A schedule: the concrete actions of one episode, which can be replayed with any of them left out."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True, slots=True)
class PassTime:
    """Virtual time passes, in which timers expire and saves complete."""

    duration_s: float


@dataclass(frozen=True, slots=True)
class SendRequest:
    """A node gets a request. ``draws`` is the state of the generator from which the target draws its content."""

    node: str
    draws: tuple[Any, ...] = field(repr=False)
    was_refused: bool = field(default=False, compare=False)


@dataclass(frozen=True, slots=True)
class DeliverMessage:
    """A message arrives ``age_s`` seconds after it was sent. ``is_copy`` says that it has arrived before."""

    sender: str
    receiver: str
    data: bytes
    age_s: float
    is_copy: bool
    is_reliable: bool
    """Whether its link has no faults, so that a shorter schedule must keep this action."""
    label: str
    is_spontaneous: bool
    """Whether its sender had no recent input, so that a timer must have caused it."""
    waits: bool = False
    """Whether a replay waits for a spontaneous message that has not been sent yet."""


@dataclass(frozen=True, slots=True)
class CrashNode:
    """A node crashes, either at once or when its saves have completed."""

    node: str
    awaits_save: bool = False


@dataclass(frozen=True, slots=True)
class RestartNodes:
    """Those of the nodes that are down restart."""

    nodes: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PauseNode:
    """A node stops running."""

    node: str


@dataclass(frozen=True, slots=True)
class ResumeNode:
    """A node continues, if it is paused."""

    node: str


@dataclass(frozen=True, slots=True)
class ReleaseNetwork:
    """The usual network carries all later messages, with a further latency unless that is None."""

    latency_s: float | None


@dataclass(frozen=True, slots=True)
class EndFaults:
    """All nodes restart. The nodes ``down`` then crash, to test a failover."""

    down: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class CheckProgress:
    """The target checks progress. ``draws`` is the state of its generator."""

    draws: tuple[Any, ...] = field(repr=False)
    keeps_up: bool = False
    """Whether :meth:`Target.keep_up` runs first."""
    loaded: tuple[str, ...] = ()
    """The nodes that get further requests in turn meanwhile."""


ScheduledAction = (
    PassTime
    | SendRequest
    | DeliverMessage
    | CrashNode
    | RestartNodes
    | PauseNode
    | ResumeNode
    | ReleaseNetwork
    | EndFaults
    | CheckProgress
)

ActionSchedule = tuple[ScheduledAction, ...]


def merge_waits(schedule: Iterable[ScheduledAction]) -> ActionSchedule:
    """Return a schedule in which no two waits follow each other."""
    merged: list[ScheduledAction] = []
    for action in schedule:
        if isinstance(action, PassTime) and merged and isinstance(previous := merged[-1], PassTime):
            merged[-1] = PassTime(previous.duration_s + action.duration_s)
        else:
            merged.append(action)
    return tuple(merged)


def has_action(schedule: ActionSchedule, kind: type) -> bool:
    return any(isinstance(action, kind) for action in schedule)
