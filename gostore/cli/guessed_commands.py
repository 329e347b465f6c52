"""Answers a command that users often guess, such as ``gostore start``, with the one that does the job."""

from __future__ import annotations

from typing import Final

import click

_ADVICE: Final[dict[tuple[str, ...], str]] = {
    ("start", "launch", "serve", "cluster"): "To start a cluster, use `gostore up --nodes 3`.",
    (
        "down",
        "shutdown",
    ): "To stop a cluster, press Ctrl-C in the terminal of `gostore up`; for a node, `gostore stop`.",
    ("members", "nodes", "ps", "info"): "To list a cluster's nodes, use `gostore status`.",
    ("kill", "crash", "partition"): "Faults are injected from Python: `gs.connect(path)` has `faults`.",
    ("algorithms",): "To list the library's algorithms, call `dir(gs.algorithms)` in Python.",
    ("run",): "To run an algorithm once, call `gs.run(gs.algorithms.GHS, 8)` in Python. "
    "To search it for bugs, use `gostore find-bugs gostore.algorithms:GHS`.",
    ("list", "ls"): "To list files, use `gostore fs ls`; for keys, `gostore db ls`; and for labs, `gostore lab list`.",
    ("simulate",): "To simulate the store, use `gostore sim`.",
    ("fs write", "fs upload"): "To store a local file, use `gostore fs put`.",
    ("fs read", "fs download"): "To print a file, use `gostore fs cat`, and to copy it, `gostore fs get`.",
    ("fs list",): "To list a directory, use `gostore fs ls`.",
    ("fs delete", "fs remove"): "To delete a file, use `gostore fs rm`.",
    ("db put", "db write"): "To write an object, use `gostore db set`.",
    ("db create", "db create-container"): "To create a container, add `--create` to `gostore db set`.",
    ("db list", "db keys", "db scan", "db containers"): "To list containers or keys, use `gostore db ls`.",
    ("db delete", "db del", "db remove"): "To delete an object, use `gostore db rm`.",
}
"""The advice for each guessed command."""


def refuse_guessed_command(context: click.Context, program: click.Group, arguments: list[str]) -> None:
    """Raise a usage error with advice if ``arguments`` begin with a usual guess. Click handles other unknown names."""
    for length in (1, 2):
        guess = " ".join(arguments[:length])
        for guesses, advice in _ADVICE.items():
            if guess in guesses:
                raise click.UsageError(f"No such command {guess!r}. {advice}", context)
    if arguments and arguments[0] not in program.commands:
        name = arguments[0]
        groups = [one for one in program.commands.values() if isinstance(one, click.Group)]
        if places := [f"`gostore {group.name} {name}`" for group in groups if name in group.commands]:
            raise click.UsageError(f"No such command {name!r}. Did you mean {' or '.join(places)}?", context)
