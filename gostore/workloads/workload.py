"""The base class of all workloads, which combines a request generator with a checker for the history."""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from gostore.check.history import History
from gostore.workloads.requests import Request


@dataclass(slots=True)
class Judgement:
    """The findings of a workload's checker.

    ``problems`` describes each violation, ``unknown`` gives the reasons why the check was inconclusive, and ``figures``
    holds statistics.
    """

    problems: list[str] = field(default_factory=list)
    unknown: list[str] = field(default_factory=list)
    figures: dict[str, Any] = field(default_factory=dict)
    time_s: float | None = None
    """The time of the first violation, in seconds, if it can be attributed to one moment."""
    history: History | None = None
    """The converted history that was checked, if it differs from the recorded one."""


class Workload:
    """The base class of a workload, which generates client requests and checks the resulting history.

    ``nodes`` holds the names of the nodes, and ``options`` the workload-specific options of the run.
    """

    name: ClassVar[str]
    title: ClassVar[str]
    """A short description of what the nodes must do."""
    model: ClassVar[str] = "requests"
    """The name of the model under which the history is recorded, such as ``"register"``."""
    final: ClassVar[bool] = False
    """Whether all clients perform a final read after the faults are healed and the nodes have had time to converge."""
    new_client: ClassVar[bool] = True
    """Whether a client continues under a new name after a request with an unknown outcome."""
    clients: ClassVar[int] = 1
    """The default number of clients per node."""

    def __init__(self, nodes: Sequence[str], rng: random.Random, options: Mapping[str, Any]) -> None:
        self.nodes = list(nodes)
        self.rng = rng
        self.options = options

    def setup(self, node: str) -> Request | None:
        """Return the request that a node must receive first after each start, or None if there is none."""
        return None

    def next(self, worker: int, process: int) -> Request | None:
        """Return the next request of the client with the index ``worker``, or None if it has nothing to do now.

        ``process`` is the client's current identity in the history, which changes after an unknown outcome.
        """
        raise NotImplementedError

    def last(self, worker: int, process: int) -> Request | None:
        """Return the next read with which the client ``worker`` observes the final state, after the load has ended.

        Return None once it has read everything.
        """
        return None

    def done(self, request: Request, worker: int, result: Any) -> None:
        """Update the workload's state after a request has succeeded with ``result``."""

    def judge(self, history: History) -> Judgement:
        """Check the history of a run, and return the violations and statistics."""
        raise NotImplementedError
