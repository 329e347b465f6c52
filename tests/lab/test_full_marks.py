"""The reference solution of every lab gets full marks, from the command and with the seeds that grade a student."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from gostore.cli import main
from gostore.lab import find_labs

LABS = Path(__file__).parents[2] / "labs"

pytestmark = pytest.mark.timeout(1200)  # The file with the longest timeout starts first.


@pytest.mark.parametrize("lab", find_labs(LABS), ids=lambda lab: lab.name)
def test_the_reference_gets_full_marks(lab):
    command = ["lab", "grade", lab.name, "--labs", str(LABS), "--reference", "--jobs", "1", "--json"]
    result = CliRunner().invoke(main, command)
    assert result.exit_code == 0, result.output
    assert json.loads(result.stdout.splitlines()[-1])["points"] == lab.points_max, result.output
