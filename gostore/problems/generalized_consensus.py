"""Generalized consensus: state machine replication that orders only the commands that conflict."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial
from random import Random
from typing import Any

from gostore.check.models import freeze
from gostore.check.run_view import RunView
from gostore.problems.problem import goal, safety
from gostore.problems.replication import KEYS, StateMachineReplication, _are_equal, _describe
from gostore.problems.witnesses import first
from gostore.problems.workloads import Workload


def _conflict_relation(view: RunView) -> Callable[[Any, Any], bool]:
    """Return the relation that the class declares for its state machine. Without one, all commands conflict."""
    protocol = view.scenario.protocol
    conflict = getattr(getattr(protocol, "protocol", protocol), "conflict", None)
    if conflict is None:
        return lambda one, other: True
    machine = getattr(protocol, "parameters", {}).get("state_machine")
    relation: Callable[[Any, Any], bool] = conflict if machine is None else partial(conflict, state_machine=machine)
    return relation


class GeneralizedConsensus(StateMachineReplication):
    """State machine replication in which the nodes may deliver commands that do not conflict in different orders.

    The static method ``conflict(one, other)`` of the class says which commands conflict; it also gets the parameter
    ``state_machine`` if the role has one. Without that method, all commands conflict. Result: the replies that each
    client has got.
    """

    name = "generalized consensus"
    has_keys = True
    logs_are_prefixes_of_one_log = None  # type: ignore[assignment]

    @safety
    def conflicting_commands_have_one_order(self, view: RunView) -> str | None:
        conflict = _conflict_relation(view)
        merged: list[tuple[str, Any]] = []  # the shortest history of which each log so far is a prefix
        for node, log in view.lives:
            missing = deque(merged)
            for command in log:
                for position, (other_node, other) in enumerate(missing):
                    if _are_equal(command, other):
                        del missing[position]
                        break
                    if conflict(command, other):
                        return (
                            f"{node} executed {_describe(command)} without first executing {_describe(other)}, "
                            f"and {other_node} did the opposite, although the two conflict"
                        )
                else:
                    merged.append((node, command))
        return None

    @safety
    def no_command_is_executed_twice(self, view: RunView) -> str | None:
        for node, log in view.lives:
            seen = set()
            for command in log:
                if (identity := _identity(command)) in seen:
                    return f"{node} executed {_describe(command)} twice"
                seen.add(identity)
        return None

    @goal
    def replicas_catch_up(self, view: RunView) -> str | None:
        total = len({_identity(command) for _, command in view.deliveries}) if self._must_catch_up(view) else 0
        lagging = ((node, log) for node, log in view.delivered.items() if len(log) < total)
        return first(f"{node} has executed {len(log)} of {total} commands" for node, log in lagging)

    def requests(self, rng: Random, view: RunView, count: int) -> Workload:
        workload = super().requests(rng, view, count)
        keys = KEYS[: rng.randint(1, len(KEYS))]
        return {
            client: [(node, kind, rng.choice(keys), *arguments) for node, kind, *arguments in requests]
            for client, requests in workload.items()
        }

    def final_requests(self, view: RunView) -> Workload:
        readers = super().final_requests(view)
        return {client: [(*read, key) for read in reads for key in KEYS] for client, reads in readers.items()}


def _identity(command: Any) -> Any:
    return freeze(getattr(command, "id", command))
