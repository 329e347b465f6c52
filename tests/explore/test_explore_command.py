"""``gostore explore``: its options, and an exit status for each outcome."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner

from gostore.cli import main

SOURCE = '''
from gostore.check.models import REFUSED


class Lax:
    """It lets everybody in, and reads 7."""

    def on_request(self, request):
        return {"read": 7, "leader": self.me.name}.get(request.kind, True)


class Eight:
    def step(self, state, operation):
        return state if operation.result == 8 or not operation.known else REFUSED


def one_leader(answers):
    return "two leaders" if len(set(answers.values())) > 1 else None
'''


@pytest.fixture
def explore(tmp_path):
    file = tmp_path / "lax.py"
    file.write_text(SOURCE)
    return lambda options: CliRunner().invoke(
        main, ["explore", f"{file}:Lax", *(word.format(file=file) for word in options.split())]
    )


@pytest.mark.parametrize(
    ("options", "status", "text"),
    [
        ("--ask n1:enter,leave --check lock", 0, "Holds: mutual exclusion"),
        ("--ask n1:enter,leave --ask n1:enter,leave --check lock", 1, "n1 and n1/2 both hold the lock"),
        ("--ask n1:read --ask n1:read --ask n1/2:read --check register --initial 7", 0, "3 requests"),
        ("--ask n1:read --check register --initial 8", 1, "read 7"),
        ("--ask n1:grab,leader,leave --check lock --kind grab=acquire --kind leader=", 0, "3 requests"),
        ("--ask n1:read --check {file}:Eight", 1, "7"),
        ("--always one_leader --peek leader", 1, "two leaders"),
        ("--ask n1:enter", 3, "no property was given"),
        ("--ask n1:enter --check order", 3, "no node delivers anything"),
        ("--ask n1:enter --check lokc", 2, "expected a function or one of"),
        ("--ask n1:enter --check {file}:Lax", 2, "needs a method step"),
        ("--ask n9:enter --check lock", 2, "node 'n9' does not exist"),
        ("--ask n1 --check lock", 2, "expected NODE:REQUEST"),
        ("--ask n1:add(amount=5) --check counter", 2, "expected NODE:REQUEST"),
        ("--ask n1/2:enter --ask n1/2:leave --check lock", 2, "named twice"),
        ("--ask n1:enter --check lock --kind grab", 2, "expected REQUEST=OPERATION"),
        ("--always two_leaders", 2, "no such function"),
        ("--peek leader", 2, "no predicate reads the replies"),
    ],
)
def test_the_exit_status_is_the_outcome(explore, options, status, text):
    result = explore(options)
    assert (result.exit_code, text in result.output) == (status, True), result.output


def test_json_has_the_outcome_and_what_was_checked(explore):
    summary = json.loads(explore("--ask n1:enter --json").stdout)
    assert (summary["outcome"], summary["found"], summary["complete"]) == ("inconclusive", None, True)
    assert "no property" in summary["reason"]
    assert summary["checked"]["properties"] == ["no exception"]


ROLES = """
import enum
from dataclasses import dataclass

import gostore as gs


@dataclass
class Point:
    x: int


class Color(enum.Enum):
    RED = 1


class Cell:
    def __init__(self, me, value):
        self.value = value

    def on_request(self, request):
        self.value = request.args[0] if request.args else self.value
        request.reply(self.value)


CELLS = {"cell": gs.role(Cell, 2, value=None)}
"""


@pytest.mark.parametrize(("reader", "status"), [("cell1", 0), ("cell2", 1)])
def test_roles_typed_arguments_and_a_client_of_two_nodes(tmp_path, reader, status):
    (file := tmp_path / "cells.py").write_text(ROLES)
    ask = f"alice:cell1.write([Point(x=1), {{Color.RED}}]),{reader}.read"
    result = CliRunner().invoke(main, ["explore", f"{file}:CELLS", "--ask", ask, "--check", "register"])
    assert result.exit_code == status, result.output
    assert ("client alice sends write([Point(x=1), {Color.RED}]) to cell1" in result.output) == bool(status)


def test_the_limits_on_states_and_memory_are_options(explore):
    options = "--ask n1:read,read --ask n2:read --check register --initial 7"
    assert explore(f"{options} --max-memory 1GiB").exit_code == 0
    assert "max_states=1" in explore(f"{options} --max-states 1").output
    refused = explore(f"{options} --max-memory 4")
    assert (refused.exit_code, "such as '4 GiB'" in refused.output) == (2, True)
