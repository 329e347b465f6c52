"""Primary-backup replication with one change of the view, and a primary that reads without its backup."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import gostore as gs
from gostore.lab.exam.outcomes.miniatures.base import Miniature, puzzles_of


@dataclass(frozen=True)
class View:
    """Announces the view in which the backup is the only server."""


@dataclass(frozen=True)
class Forward:
    """An operation for the backup: a value to write, or ``read``."""

    operation: str


@dataclass(frozen=True)
class Ack:
    """Confirms a Forward."""

    operation: str


@dataclass(frozen=True)
class Done:
    """Tells the old primary's client that a write of the new primary has completed."""

    value: str


class PrimaryBackup(Miniature):
    """n1 is the primary and n2 its backup, until the view service n3 suspects n1."""

    def __init__(self, me: gs.Me) -> None:
        super().__init__(me)
        self.view = 1
        self.value = "w"
        self.latest_done = "no Done"
        self.progress: list[str] = []

    def on_request(self, request: gs.Request) -> None:
        match request.kind, self.me.name, self.view:
            case "suspect", _, _:
                self.view = 2
                self.send_to_all(View())
            case "read", "n1", 1:
                self.progress = [f"has begun its read with {self.latest_done}"]
                self.read()
            case "write", "n1", 1:
                self.me.send("n2", Forward(request.args[0]))
            case "write", "n2", 2:
                self.value = request.args[0]
                self.me.send("n1", Done(self.value))

    def read(self) -> None:
        self.me.send("n2", Forward("read"))

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case View():
                self.view = 2
            case Done(value):
                self.latest_done = f"{value} in its latest Done"
            case Forward(operation) if self.view == 1:
                self.execute(operation)
                self.me.send(sender, Ack(operation))
            case Ack(operation):
                self.execute(operation)

    def execute(self, operation: str) -> None:
        if operation != "read":
            self.value = operation
        elif self.me.name == "n1":
            self.progress.append(f"has read {self.value}")

    def facts(self) -> list[str]:
        stored = [] if self.me.name == "n3" else [f"stores {self.value}"]
        return [f"is in view {self.view}", *stored, *self.progress]


class PrimaryReadsAlone(PrimaryBackup):
    """A primary that has been replaced still answers reads."""

    def read(self) -> None:
        self.execute("read")


PUZZLES: Final = puzzles_of(
    PrimaryBackup,
    "primary-backup replication",
    "consistency",
    setting="n1 and n2 store a register, at first w. All nodes start in view 1, with the primary n1 and the backup n2.",
    rules=(
        "When the view service n3 suspects n1, it enters view 2, whose primary is n2. It sends View to both others, "
        "which then enter view 2. A node ignores a read or write unless it is the primary of its own view.",
        "To write x, n1 sends Forward(x). If n2 is in view 1, it stores x and answers with Ack(x), on which n1 stores "
        "x in any view. In view 2, n2 ignores every Forward.",
        "To read, n1 sends Forward(read). If n2 answers with Ack(read), n1 then reads its own value.",
        "To write, n2 stores the value, and sends it in Done to n1. That changes neither the view nor the value of n1.",
    ),
    requests=("n1 write x", "n1 read", "n2 write y", "n2 write z", "n3 suspect"),
    mistakes={PrimaryReadsAlone: "In rule 3, n1 sends nothing, and at once reads its own value."},
)
