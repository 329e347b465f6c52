"""No command silently drops the value of an option that is given twice."""

import json

import click
import pytest
from click.testing import CliRunner

from gostore.cli import main

DOOR = """
class Door:
    inside = False

    def on_request(self, request):
        self.inside = True
        return True


def one_inside(nodes):
    return sum(node.inside for node in nodes.values()) <= 1


def no_messages(nodes, messages):
    return not messages


def nobody(nodes):
    return False


def somebody(nodes):
    return any(node.inside for node in nodes.values())


def everybody(nodes):
    return all(node.inside for node in nodes.values())
"""


def options_of(command, path=()):
    yield from ((path, option) for option in command.params if isinstance(option, click.Option))
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from options_of(subcommand, (*path, name))


def conflicts_of(option):
    """Yield arguments in which a later use of ``option`` would replace an earlier one."""
    first, last = option.opts[0], option.opts[-1]
    if option.is_flag:
        yield from ([first, negation] for negation in option.secondary_opts)
    elif not option.multiple:
        yield [first, *["1"] * option.nargs, last, *["2"] * option.nargs]
    elif "=" in (option.metavar or ""):
        yield [first, "a=1", first, "b=1", last, "a=2"]


def test_every_option_of_every_command_refuses_a_second_value():
    cases = [[*path, *arguments] for path, option in options_of(main) for arguments in conflicts_of(option)]
    assert len(cases) > 100
    for arguments in cases:
        with pytest.raises(click.UsageError, match="is given more than once"):
            main.make_context("gostore", list(arguments))


@pytest.mark.parametrize(
    "arguments",
    [
        "sim --seed 1 --seed 1 --json --json",
        "up --set a=1 --set b=2 --set a=1",
        "explore x.py:X --always f --always g",
        "test --nodes 3 -- ./node --nodes 1 --nodes 2",
    ],
)
def test_a_repetition_that_drops_nothing_is_accepted(arguments):
    assert main.make_context("gostore", arguments.split()).command is main


def test_the_error_names_the_option_and_the_command():
    result = CliRunner().invoke(main, ["check", "history.edn", "--consistency=causal", "--consistency", "sequential"])
    assert result.exit_code == 2
    assert "check [OPTIONS]" in result.output
    assert "is given more than once, but takes one value" in result.output


@pytest.mark.parametrize(
    ("options", "outcome", "named"),
    [
        ("--always one_inside --always no_messages", "violated", ["one_inside"]),
        ("--always no_messages --always one_inside", "violated", ["one_inside"]),
        ("--sometimes nobody --sometimes somebody", "violated", ["nobody"]),
        ("--eventually somebody --eventually nobody", "violated", ["nobody"]),
        ("--sometimes somebody --sometimes everybody --always no_messages", "holds", ["somebody", "everybody"]),
    ],
)
def test_explore_checks_each_repeated_property(tmp_path, options, outcome, named):
    (tmp_path / "door.py").write_text(DOOR)
    scenario = ["explore", f"{tmp_path / 'door.py'}:Door", "--nodes", "2", "--ask", "n1:enter", "--ask", "n2:enter"]
    result = CliRunner().invoke(main, [*scenario, *options.split()])
    assert result.output.startswith(outcome.capitalize())
    assert all(name in result.output.partition("\n")[0] for name in named)
    assert json.loads(CliRunner().invoke(main, [*scenario, *options.split(), "--json"]).output)["outcome"] == outcome


def test_every_option_of_explore_has_a_help_text():
    assert [option.name for _, option in options_of(main.commands["explore"]) if not option.help] == []
