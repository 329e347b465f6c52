"""The rules of :class:`EPaxos`, and its classic mistakes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import gostore as gs
from gostore.algorithms.dependency_graph import DependencyGraph, InstanceId
from gostore.algorithms.epaxos import EPaxos
from gostore.algorithms.epaxos_messages import Value
from gostore.algorithms.paxos import Ballot

RULES: Final = (
    "Any replica leads its own clients' commands. It proposes each with its dependencies: the conflicting commands "
    "that it knows.",
    "A replica that receives this PreAccept adds the conflicting commands that it knows itself, and replies with the "
    "result.",
    "If a fast quorum replies with unchanged dependencies, the leader commits at once (the fast path).",
    "Otherwise, the leader takes the union of a majority's dependencies, and commits when a majority has accepted "
    "that (the slow path).",
    "A replica saves what it has pre-accepted, accepted and promised on disk before it replies.",
    "A replica executes a command only when all its dependencies are committed. These go first, and a fixed order "
    "breaks cycles.",
    "A replica recovers a stalled instance with a higher ballot. The others report their values, each with the ballot "
    "in which it was accepted.",
    "Recovery proposes the accepted value with the highest ballot. A proposal that may have taken the fast path is "
    "kept unless a conflicting command rules that out.",
)


class AddsNoDependencies(EPaxos):
    """A replica pre-accepts a command without adding the conflicting commands that it knows.

    Two conflicting commands commit without depending on each other, and replicas execute them in different orders.
    """

    broken_rule = 2
    handles_batches = False

    def dependencies(self, proposal: Value) -> dict[str, int]:
        return proposal.deps


class GraphWithoutWaiting(DependencyGraph):
    """A dependency graph that takes every committed instance for executable."""

    def is_ready(self, instance: InstanceId) -> bool:
        return True


class ExecutesOnCommit(EPaxos):
    """A replica executes a command although one of its dependencies is not committed yet.

    The commits arrive in different orders, so replicas execute conflicting commands in different orders.
    """

    broken_rule = 6

    def __init__(self, me: gs.Me, **parameters: Any) -> None:
        super().__init__(me, **parameters)
        self.graph = GraphWithoutWaiting(self.nodes)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return two conflicting writes among three replicas."""
        return gs.problems.specify(cls, 3, ask={"n1": [("write", 1)], "n2": [("write", 2)]}, timers=0, progress=None)


def commits_agree(nodes: Mapping[str, EPaxos]) -> str | None:
    """The invariant of agreement: all replicas commit the same value for an instance."""
    first: dict[InstanceId, tuple[str, Value | None]] = {}
    for name, node in nodes.items():
        for instance, record in node.records.items():
            if record.status == "committed":
                other, value = first.setdefault(instance, (name, record.value))
                if value != record.value:
                    return f"{other} and {name} have committed different values for the instance {instance}"
    return None


class OneBallotVariable(EPaxos):
    """A replica reports the last ballot that it has joined as that of its vote.

    This is the bug that Sutra found in the published version. An outdated vote outranks a chosen value in a later
    recovery, so replicas commit different values for one instance.
    """

    broken_rule = 7

    def promise(self, instance: InstanceId, ballot: Ballot) -> None:
        record = self.record(instance)
        if record.status == "accepted" and ballot > record.promised:
            self.update(instance, accepted=record.promised)
        super().promise(instance, ballot)

    @classmethod
    def example(cls) -> gs.Specification:
        """Return one write, which n2 and n3 try to recover in turn."""
        ask = {"n1": [("write", 1)]}
        return gs.problems.specify(cls, 3, ask=ask, always=commits_agree, timers={"n2": 1, "n3": 3}, progress=None)


MISTAKES: Final = (AddsNoDependencies, ExecutesOnCommit, OneBallotVariable)
