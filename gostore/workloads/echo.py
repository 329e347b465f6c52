"""The ``echo`` and ``unique-ids`` workloads, whose replies can be checked without regard to their order."""

from __future__ import annotations

from gostore.check.history import History, Outcome
from gostore.check.models import freeze
from gostore.protocol.values import short
from gostore.workloads.requests import ANY, Request
from gostore.workloads.workload import Judgement, Workload


class Echo(Workload):
    """The ``echo`` workload: each reply must contain the text of its request."""

    name = "echo"
    title = "send back what a client sends"

    def next(self, worker: int, process: int) -> Request:
        text = f"Please echo {self.rng.randrange(128)}"
        return Request("echo", {"echo": text}, {"echo": ANY}, lambda body: body["echo"], argument=text)

    def judge(self, history: History) -> Judgement:
        judgement = Judgement()
        for operation in history:
            if operation.outcome is not Outcome.OK:
                judgement.problems.append(f"{operation.argument!r} was not answered: {operation.error}")
            elif operation.result != operation.argument:
                judgement.problems.append(f"{operation.argument!r} came back as {short(operation.result)!r}")
            if judgement.problems and judgement.time_s is None:
                judgement.time_s = operation.returned_s
        return judgement


class UniqueIds(Workload):
    """The ``unique-ids`` workload: no two replies may contain the same identifier."""

    name = "unique-ids"
    title = "generate identifiers that are globally unique"
    new_client = False

    def next(self, worker: int, process: int) -> Request:
        return Request("generate", {}, {"id": ANY}, lambda body: body["id"])

    def judge(self, history: History) -> Judgement:
        judgement = Judgement()
        seen: dict[object, int] = {}
        for operation in history:
            if operation.outcome is Outcome.OK:
                identifier = freeze(operation.result)
                if identifier in seen:
                    judgement.problems.append(f"the id {short(operation.result)!r} was generated twice")
                    judgement.time_s = judgement.time_s or operation.returned_s
                seen[identifier] = 1
        judgement.figures = {"ids": len(seen), "duplicates": len(judgement.problems)}
        return judgement
