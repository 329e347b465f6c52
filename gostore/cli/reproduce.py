"""``gostore reproduce``: reruns published experiments and compares the results with the paper's."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import click

from gostore.cli.common import FILE, INTERRUPTED, command, explain, print_json, say, table


@click.command()
@click.argument("name", required=False)
@click.option("--trials", type=click.IntRange(2, 1_000_000), help="Runs per setting.  [default: as in the paper]")
@click.option("-o", "--output", type=FILE, help="The plot: a .png, .pdf or .svg file.  [default: NAME.png]")
@click.option(
    "--file", type=FILE,
    help="Save each finished run in this file, so that the same command resumes after an interrupt.",
)  # fmt: skip
@command
def reproduce(name: str | None, trials: int | None, output: Path | None, file: Path | None) -> None:
    """Rerun the published experiment NAME, and plot its results next to the published ones.

    Without NAME, list the experiments. Each is a notebook with a class, a sweep and a plot; `gostore materials` copies
    them.
    """
    from gostore.experiments.sweeps import published_studies as studies

    if name is None:
        rows = [{"name": study.name, "reproduces": study.figure} for study in studies.studies().values()]
        table(rows, title="gostore reproduce NAME", whole=["name"])
        print_json({"studies": rows})
        return
    study = studies.study_of(name)
    say(f"{study.figure}\n{study.notebook}")
    try:
        result = studies.reproduce(study, output or Path(f"{name}.png"), trials=trials, file=file)
    except KeyboardInterrupt:
        say("interrupted before there was anything to compare")
        sys.exit(INTERRUPTED)
    short = [{name: _short(value) for name, value in row.items()} for row in result["comparison"]]
    table(short, title=study.figure)
    undecided = len(result["comparison"]) - result["compared"]
    click.echo(
        f"{result['agree']} of {result['compared']} published values lie within their prediction intervals."
        + (f" For {undecided} there are too few runs to tell." if undecided else "")
    )
    explain(study.fitted)
    click.echo(f"The plot is in {result['figure']}" + ("" if result["complete"] else "; the run was interrupted"))
    print_json(result)
    if not result["complete"]:
        sys.exit(INTERRUPTED)
    if result["failed"]:
        sys.exit(1)


def _short(value: Any) -> Any:
    """Format a table cell, rounding floats to about four digits. The JSON output keeps the full precision."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, float):
        return f"{value:,.4g}" if abs(value) < 1000 else f"{value:,.0f}"
    return "" if value is None else value
