"""The options with which the commands of ``gostore lab`` read a roster."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from gostore.cli.common import say

if TYPE_CHECKING:
    from gostore.lab.gradebook.roster import Roster

roster_column_option = click.option(
    "--roster-column", "roster_columns", metavar="FIELD=HEADING", multiple=True,
    help="The roster's column for id, email, name, given-name or family-name, by its heading or number.",
)  # fmt: skip
roster_encoding_option = click.option(
    "--roster-encoding", metavar="NAME", help="The roster's encoding, such as cp1251, if it is not Unicode."
)


def load_roster(file: Path, columns: Sequence[str], encoding: str | None) -> Roster:
    """Read a roster, and say on standard error how it was understood."""
    from gostore.lab.gradebook.roster import read_roster

    roster = read_roster(file, columns, encoding)
    for note in roster.notes:
        say(note)
    return roster
