"""The execution algorithm of EPaxos: it turns committed commands and their dependencies into an order.

Of two committed commands that conflict, at least one depends on the other. A replica executes a command after its
dependencies. Commands that depend on each other form a strongly connected component, which is executed by rank. All
replicas build the graph from the same committed values, so they execute conflicting commands in the same order.

Under a steady stream of conflicts, each command also depends on a slightly later one, and the component grows without
end. Tollman, Park and Ousterhout ("EPaxos Revisited", NSDI 2021) avoid this *livelock* by pruning: if two commands
depend on each other, the one with the lower rank does not wait for the other.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from gostore.algorithms.conflicts import ConflictIndex, Footprint

VERTICES_MAX: Final = 256
"""The most instances that all nodes together may have begun and not executed. The work of a step is its square."""


class InstanceId(NamedTuple):
    """A slot in the row of the node ``leader``, which alone proposes a command for it. Numbers begin at 1."""

    leader: str
    number: int

    def __str__(self) -> str:
        return f"{self.leader}.{self.number}"

    def is_in(self, deps: Mapping[str, int]) -> bool:
        """Return whether ``deps`` include this instance. A number in ``deps`` stands for all instances up to it."""
        return self.number <= deps.get(self.leader, 0)


class Vertex(NamedTuple):
    """A committed instance that has not been executed."""

    deps: dict[str, int]
    footprint: Footprint


class DependencyGraph:
    """The committed instances of one replica.

    The *horizon* consists of each leader's first instances that have not been executed. A leader must begin an instance
    only if it :meth:`is_within_horizon`. Of the components that a replica lacks, the one that was executed first by any
    other then lies within its horizon, so no step needs to look further.
    """

    def __init__(self, leaders: Sequence[str]) -> None:
        self.horizon = max(1, VERTICES_MAX // len(leaders))
        self.committed = dict.fromkeys(leaders, 0)  # each leader's instances up to this number are all committed
        self.executed = dict.fromkeys(leaders, 0)  # and up to this number, all executed
        self.highest = dict.fromkeys(leaders, 0)  # no committed instance has a higher number
        self.vertices: dict[InstanceId, Vertex] = {}
        self.executed_early: set[InstanceId] = set()  # beyond ``executed``
        self._latest = dict.fromkeys(leaders, 0)  # no executed instance has a higher number
        self._overtaken: dict[str, tuple[int, ...]] = dict.fromkeys(leaders, ())  # the unexecuted numbers below that
        self.executed_keys = ConflictIndex()

    def add(self, instance: InstanceId, vertex: Vertex) -> None:
        """Add an instance that has been committed."""
        leader = instance.leader
        self.vertices[instance] = vertex
        self.highest[leader] = max(self.highest[leader], instance.number)
        while self.is_committed(InstanceId(leader, self.committed[leader] + 1)):
            self.committed[leader] += 1

    def is_committed(self, instance: InstanceId) -> bool:
        """Return whether the instance has been added."""
        return instance in self.vertices or instance in self.executed_early or instance.is_in(self.executed)

    def is_within_horizon(self, leader: str, number: int) -> bool:
        """Return whether few enough of a leader's instances up to ``number`` have not been executed."""
        return number <= self._last_in_horizon(leader)

    def _last_in_horizon(self, leader: str) -> int:
        return self._latest[leader] + self.horizon - len(self._overtaken[leader])

    def _unexecuted(self, leader: str, last: int) -> list[int]:
        """Return the numbers up to ``last`` of a leader's instances that have not been executed."""
        overtaken = [number for number in self._overtaken[leader] if number <= last]
        return [*overtaken, *range(self._latest[leader] + 1, last + 1)]

    def is_ready(self, instance: InstanceId) -> bool:
        """Return whether all direct dependencies of a vertex are committed, so that its edges are known."""
        for leader, number in self.vertices[instance].deps.items():
            if number > self.committed[leader] or not self.is_within_horizon(leader, number):
                return False
        return True

    def rank(self, instance: InstanceId) -> tuple[int, InstanceId]:
        """Return the key that breaks cycles. Like the paper's sequence number, it grows with the dependencies."""
        return sum(self.vertices[instance].deps.values()), instance

    def is_pruned(self, instance: InstanceId, dependency: InstanceId) -> bool:
        """Return whether ``dependency`` will wait for ``instance``, so that the opposite edge is not needed."""
        return instance.is_in(self.vertices[dependency].deps) and self.rank(instance) < self.rank(dependency)

    def edges_of(self, instance: InstanceId) -> set[InstanceId]:
        """Return the vertices for which a ready vertex waits."""
        deps, footprint = self.vertices[instance]
        edges = set()
        for leader, last in deps.items():
            for number in self._unexecuted(leader, last):
                dependency = InstanceId(leader, number)
                vertex = self.vertices.get(dependency)
                if vertex and footprint.conflicts_with(vertex.footprint) and not self.is_pruned(instance, dependency):
                    edges.add(dependency)
        return edges

    def candidates(self) -> list[InstanceId]:
        """Return the ready vertices within the horizon."""
        instances = [
            InstanceId(leader, number)
            for leader, highest in self.highest.items()
            for number in self._unexecuted(leader, min(self._last_in_horizon(leader), highest))
        ]
        return [instance for instance in instances if instance in self.vertices and self.is_ready(instance)]

    def pop_executable(self) -> list[InstanceId]:
        """Remove the vertices from which only ready ones can be reached, and return them in the order of execution."""
        reach = {instance: self.edges_of(instance) | {instance} for instance in self.candidates()}
        for middle, onward in reach.items():  # Warshall's transitive closure
            for reached in reach.values():
                if middle in reached:
                    reached.update(onward)
        executable = [instance for instance, reached in reach.items() if reached <= reach.keys()]
        # The members of a component reach the same vertices, and a component that waits for it reaches more.
        executable.sort(key=lambda instance: (len(reach[instance]), self.rank(instance)))
        for instance in executable:
            self.remove(instance)
        return executable

    def remove(self, instance: InstanceId) -> None:
        """Record that a vertex is executed."""
        leader = instance.leader
        self.executed_keys.add(*instance, self.vertices.pop(instance).footprint)
        latest = max(self._latest[leader], instance.number)
        self._overtaken[leader] = tuple(each for each in self._unexecuted(leader, latest) if each != instance.number)
        self._latest[leader] = latest
        self.executed_early.add(instance)
        while (following := InstanceId(leader, self.executed[leader] + 1)) in self.executed_early:
            self.executed_early.remove(following)
            self.executed[leader] += 1
