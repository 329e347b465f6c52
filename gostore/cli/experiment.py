"""``gostore experiment``: runs the parameter sweeps that a file defines."""

from __future__ import annotations

import sys
from pathlib import Path

import click

from gostore.cli.common import INPUT_FILE, INTERRUPTED, command, report, say


@click.group()
def experiment() -> None:
    """Run parameter sweeps from a file, producing a table and a plot."""


@experiment.command("run")
@click.argument("file", type=INPUT_FILE)
@command
def experiment_run(file: Path) -> None:
    """Run the sweeps of FILE: a Python script that calls gs.sweep, or a TOML file that names a function."""
    from gostore.experiments.sweeps.from_file import run_file

    summary = run_file(file)
    for error in summary.get("errors", []):
        say(error)
    report(summary, title="experiment")
    if summary["interrupted"]:
        sys.exit(INTERRUPTED)
    if summary["failed"] == summary["rows"]:
        sys.exit(1)
