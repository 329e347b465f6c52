"""A step of the model checker, and the exception by which it reports a violation."""

from __future__ import annotations

from enum import StrEnum
from typing import Any, NamedTuple

from gostore.explore.model.fixed_random import Draws


class StepKind(StrEnum):
    """The kinds of step. The values are stored in replay tokens."""

    MESSAGE = "message"
    DOUBLE = "double"
    """A message arrives, and a copy stays in flight."""
    LOSE = "lose"
    TIMER = "timer"
    REQUEST = "request"
    CRASH = "crash"
    RESTART = "restart"
    """The node starts again. If it is running, it crashes first."""
    START = "start"
    """The node's first start, if it differs from that of the initial state."""
    WAIT = "wait"
    """Time passes on all nodes, as the model of time reads ``what``."""
    ROUND = "round"
    """The node ends its synchronous round."""


class Step(NamedTuple):
    """One transition of the global state, which happens at the node with index ``node``.

    ``what`` is the message number, timer name or client index. For a first start, it holds (node, cut, *draws) for each
    earlier step. ``draws`` selects a branch of the callback.

    If ``cut`` is not 0, the node crashes at one of the step's saves: ``abs(cut)`` selects one of the outcome's
    ``cuts``, counted from 1. The node restarts if ``cut`` is positive, and stays down if it is negative.
    """

    kind: StepKind
    node: int
    what: Any = None
    cut: int = 0
    draws: Draws = ()
    clock: Any = None
    """Selects a branch of a callback that compares symbolic clock readings. No token stores such a step."""
    equal_ahead: int = 0
    """For a loss in the middle of a lossy FIFO channel, the number of equal messages that are ahead of the lost one."""


class ViolationFound(Exception):
    """Raised when a step of the model checker causes a violation.

    ``kind`` is ``check``, or ``failed`` for an exception in the protocol class.
    """

    def __init__(self, what: str, kind: str) -> None:
        super().__init__(what)
        self.kind = kind
