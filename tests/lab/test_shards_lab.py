"""Lab 16 accepts a solution in which a group forwards requests to the owner of their shard."""

from pathlib import Path

import pytest

from gostore.lab import grade, load_lab

FORWARDING = """

class Store(Replica):
    def __init__(self, me):
        super().__init__(me)
        self.forwarded = {}

    def on_request(self, request):
        if request.kind == "add" and not self.owns(request.args[2][0]):
            self.forwarded[tuple(request.args)] = request
            for delay_s in (0.0, 0.1, 0.17, 0.22):
                self.me.timer(f"forward {delay_s}", delay_s)
            self.latest = request.args
        else:
            super().on_request(request)

    def on_timer(self, name):
        if name.startswith("forward"):
            for node in self.groups[3 - self.group]:
                self.me.send(node, ["forward", *self.latest])
        else:
            super().on_timer(name)

    def on_message(self, sender, message):
        match message:
            case ["forward", *args]:
                if self.is_leader():
                    is_finished, total = self.outcome_of_add(*args)
                    if not is_finished:
                        self.propose(["add", *args])
                    elif total is not None:
                        self.me.send(sender, ["total", total, *args])
            case ["total", total, *args]:
                if request := self.forwarded.pop(tuple(args), None):
                    request.reply(total)
            case _:
                super().on_message(sender, message)
"""


@pytest.mark.slow
def test_a_forwarding_solution_passes_all_checks():
    lab = load_lab(Path(__file__).parents[2] / "labs", "16")
    replica = (lab.folder / "reference.py").read_text(encoding="utf-8").replace("class Store:", "class Replica:")
    result = grade(lab, replica + FORWARDING, trusted=True)
    assert [check.message for check in result.checks if check.message] == []
