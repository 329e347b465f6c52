"""Registers that are replicated with quorums or along a chain, and the mistakes that make their reads stale."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import gostore as gs
from gostore.lab.exam.outcomes.miniatures.base import Miniature, puzzles_of


@dataclass(frozen=True)
class Store:
    """Asks a replica to store a value."""

    value: int


@dataclass(frozen=True)
class Ack:
    """Confirms a Store."""

    value: int


@dataclass(frozen=True)
class Query:
    """Asks a replica for its value."""


@dataclass(frozen=True)
class Reply:
    """Answers a Query."""

    value: int


@dataclass(frozen=True)
class Done:
    """Tells a node that an operation has completed, so that its read begins later in real time."""


class Replica(Miniature):
    """A copy of a register whose values are their own timestamps. ``progress`` is that of the node's operation."""

    def __init__(self, me: gs.Me) -> None:
        super().__init__(me)
        self.value = 0
        self.progress: list[str] = []

    def store(self, value: int) -> None:
        self.value = max(self.value, value)

    def write(self, request: gs.Request) -> None:
        value = int(request.args[0])
        self.store(value)
        self.send_to_all(Store(value))

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Store(value):
                self.store(value)
                self.me.send(sender, Ack(value))
            case Query():
                self.me.send(sender, Reply(self.value))

    def facts(self) -> list[str]:
        return [f"stores {self.value}", *self.progress]


class ABD(Replica):
    """n1 writes, n2 reads with n1 as its quorum, and then n3 reads with n2."""

    def on_request(self, request: gs.Request) -> None:
        if request.kind == "write":
            self.write(request)
        else:
            self.me.send("n1", Query())

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Store(value) if sender == "n1":
                self.store(value)
            case Reply(value):
                self.write_back(sender, max(self.value, value))
            case Ack(value):
                self.finish(value)
            case Done():
                self.me.send(sender, Query())
            case _:
                super().on_message(sender, message)

    def write_back(self, partner: str, value: int) -> None:
        self.store(value)
        self.me.send(partner, Store(value))

    def finish(self, value: int) -> None:
        self.progress = [f"has read {value}"]
        if self.me.name == "n2":
            self.me.send("n3", Done())


class SkipsWriteBack(ABD):
    """A read returns a value that no majority has yet."""

    def write_back(self, partner: str, value: int) -> None:
        self.finish(value)


class Dynamo(Replica):
    """n1 and n2 write to two of three replicas, and n3 reads from two once the write of n1 has completed."""

    def on_request(self, request: gs.Request) -> None:
        self.write(request)

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Ack() if not self.progress:
                self.progress = [f"has completed its write with the Ack of {sender}"]
                if self.me.name == "n1":
                    self.me.send("n3", Done())
            case Done():
                self.read()
            case Reply(value):
                self.progress = [f"has read {max(self.value, value)}"]
            case _:
                super().on_message(sender, message)

    def read(self) -> None:
        self.me.send("n2", Query())


class ReadsOneReplica(Dynamo):
    """The quorums do not overlap."""

    def read(self) -> None:
        self.progress = [f"has read {self.value}"]


class ChainReplication(Replica):
    """Writes flow from n1 to n3, and take effect on their way back."""

    def on_request(self, request: gs.Request) -> None:
        if request.kind == "write":
            self.me.send("n2", Store(int(request.args[0])))
        else:
            self.progress = [f"has begun its read while it stored {self.value}"]
            self.read()

    def read(self) -> None:
        self.progress.append(f"has read {self.value}")

    def on_message(self, sender: str, message: object) -> None:
        match message:
            case Store() if self.me.name == "n2":
                self.me.send("n3", message)
            case Store(value) | Ack(value):
                self.value = value
                if predecessor := {"n3": "n2", "n2": "n1"}.get(self.me.name):
                    self.me.send(predecessor, Ack(value))
            case Reply(value):
                self.progress.append(f"has read {value}")
            case _:
                super().on_message(sender, message)


class ReadsAtHead(ChainReplication):
    """The head, which learns last that a write has taken effect, serves the reads."""

    def read(self) -> None:
        self.me.send("n1", Query())


_REGISTER: Final = (
    "Three nodes store a register, at first 0. Values are their own timestamps, so a node keeps the higher of its "
    "value and one that it is to store."
)

PUZZLES: Final = (
    *puzzles_of(
        ABD,
        "the ABD register",
        "consistency",
        setting=f"{_REGISTER} A read's quorum is the reader and its partner: n1 for n2, and n2 for n3.",
        rules=(
            "To write, n1 stores the value, and sends Store to both others. They store it, and here do not answer.",
            "To read, a node sends Query to its partner, which answers with its value in Reply. When that arrives, the "
            "result is the higher of this value and the reader's own.",
            "The reader stores the result, and sends it in Store to its partner, which stores it and answers with Ack. "
            "With that Ack, the reader has read the result.",
            "When n2 has read, it sends Done to n3, which then begins its own read.",
        ),
        requests=("n1 write 1", "n1 write 2", "n2 read"),
        mistakes={SkipsWriteBack: "In rule 3, the reader has read the result at once, and nobody stores it."},
    ),
    *puzzles_of(
        Dynamo,
        "read and write quorums",
        "consistency",
        setting=_REGISTER,
        rules=(
            "To write, a node stores the value, and sends Store to both others, which store it and answer with Ack.",
            "With the first Ack, the write is completed. If the writer is n1, it then sends Done to n3.",
            "On Done, n3 sends Query to n2, which answers with its value in Reply. When that arrives, n3 has read the "
            "higher of this value and its own. A read stores nothing.",
        ),
        requests=("n1 write 2", "n2 write 1"),
        mistakes={ReadsOneReplica: "In rule 3, n3 sends no Query, and at once reads its own value."},
    ),
    *puzzles_of(
        ChainReplication,
        "chain replication",
        "consistency",
        setting="The head n1, the middle node n2 and the tail n3 store a register, at first 0.",
        rules=(
            "To write, n1 sends the value in Store to n2, which passes the Store on to n3. Neither stores it yet.",
            "n3 stores the value in place of its own, which completes the write, and sends it in Ack to n2.",
            "The receiver of an Ack stores its value in place of its own. n2 passes the Ack on to n1.",
            "The tail serves a read: n3 at once reads its own value.",
        ),
        requests=("n1 write 1", "n1 write 2", "n3 read"),
        mistakes={
            ReadsAtHead: "In rule 4, n3 sends Query to n1, which answers with its value in Reply. "
            "When that arrives, n3 has read this value."
        },
        channels="fifo",
    ),
)
