"""The fast path of EPaxos for conflicting commands, and two mistakes in the handling of their dependencies."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import gostore as gs
from gostore.lab.exam.outcomes.miniatures.base import Miniature, puzzles_of
from gostore.lab.exam.questions import listed


@dataclass(frozen=True)
class PreAccept:
    """Proposes a command with the dependencies that its leader knows."""

    command: str
    dependencies: tuple[str, ...]


class Reply(PreAccept):
    """Answers a PreAccept with the final dependencies."""


class Commit(PreAccept):
    """Announces the final dependencies."""


class EPaxos(Miniature):
    """n3 is in both quorums, so the dependencies have no cycle."""

    def __init__(self, me: gs.Me) -> None:
        super().__init__(me)
        self.known: set[str] = set()
        self.committed: dict[str, tuple[str, ...]] = {}
        self.executed: list[str] = []

    def on_request(self, request: gs.Request) -> None:
        self.me.send("n3", PreAccept(request.args[0], tuple(sorted(self.known))))

    def on_message(self, sender: str, message: PreAccept) -> None:
        match message:
            case Reply(command, dependencies):
                self.send_to_all(Commit(command, dependencies))
                self.commit(command, dependencies)
            case Commit(command, dependencies):
                self.commit(command, dependencies)
            case PreAccept(command):
                self.me.send(sender, Reply(command, self.dependencies(message)))
        self.known.add(message.command)

    def dependencies(self, proposal: PreAccept) -> tuple[str, ...]:
        return tuple(sorted(self.known.union(proposal.dependencies)))

    def commit(self, command: str, dependencies: tuple[str, ...]) -> None:
        self.committed[command] = dependencies
        for candidate in (command, *self.committed):
            if candidate not in self.executed and self.may_execute(candidate):
                self.executed.append(candidate)

    def may_execute(self, command: str) -> bool:
        return set(self.committed[command]) <= set(self.executed)

    def facts(self) -> list[str]:
        facts = [f"has executed exactly {', then '.join(self.executed)}" if self.executed else "has executed nothing"]
        for command, dependencies in sorted(self.committed.items()):
            facts.append(f"has committed {command} as depending on {listed(dependencies)}")
        return facts


class AddsNoDependencies(EPaxos):
    """Two conflicting commands may commit without depending on each other."""

    def dependencies(self, proposal: PreAccept) -> tuple[str, ...]:
        return proposal.dependencies


class ExecutesOnCommit(EPaxos):
    """Replicas execute the commands in the order in which the commits arrive."""

    def may_execute(self, command: str) -> bool:
        return True


PUZZLES: Final = puzzles_of(
    EPaxos,
    "a leaderless log (EPaxos)",
    "paxos",
    setting="Three replicas must execute the commands x and y in the same order. A proposer's quorum is itself and n3.",
    rules=(
        "To propose a command, a node sends PreAccept(command, dependencies) to n3. The command depends on the other "
        "one if the node has committed that, and otherwise on nothing.",
        "n3 adds the other command to the dependencies if it has received its PreAccept. It answers with Reply.",
        "On the Reply, the proposer commits the command with these dependencies, and sends Commit to both others, "
        "which then commit it too.",
        "A node executes a committed command as soon as it has executed the command's dependencies.",
    ),
    requests=("n1 propose x", "n2 propose y"),
    mistakes={
        AddsNoDependencies: "In rule 2, n3 leaves the dependencies as they are.",
        ExecutesOnCommit: "In rule 4, a node executes a command as soon as it commits it.",
    },
)
