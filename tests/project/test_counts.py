"""The numbers of algorithms, labs and notebooks that the manual states are the true ones."""

import json
import re
from pathlib import Path

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main
from gostore.common.system.materials import manual_pages

ROOT = Path(__file__).parents[2]
LABS = sorted(file.parent.name for file in ROOT.glob("labs/*/lab.toml"))
CLASSES = [name for name in gs.algorithms.__all__ if isinstance(getattr(gs.algorithms, name), type)]

COUNTS = {
    r"(\d\d+) (?:published )?algorithms": len(CLASSES) - len(gs.algorithms.STAND_INS),
    r"(\d\d+) (?:autograded )?labs": len(LABS),
    r"labs(?:,| and) (\d+) notebooks": len(list(ROOT.glob("notebooks/*.ipynb"))) - 1,  # one is the table of contents
}


@pytest.mark.parametrize("pattern", COUNTS)
def test_a_stated_count_is_true(pattern):
    pages = [ROOT / "README.md", ROOT / "docs" / "index.md", *manual_pages()]
    texts = {page: page.read_text("utf-8").replace("**", "") for page in pages}
    stated = {(page.name, int(count)) for page, text in texts.items() for count in re.findall(pattern, text)}
    assert stated
    assert stated == {(name, COUNTS[pattern]) for name, _ in stated}


def test_the_command_line_lists_every_lab_with_its_points():
    rows = json.loads(CliRunner().invoke(main, ["lab", "list", "--json"]).stdout.splitlines()[-1])["labs"]
    assert [row["name"] for row in rows if row["points_max"] > 0] == LABS
