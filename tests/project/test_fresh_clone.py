"""Each target of the Makefile finds its tests in an environment that has only that target's set-up."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.project.first_pull_request import SETTINGS_OF_CI

ROOT = Path(__file__).parents[2]

TARGETS = ("test", "check", "notebooks", "sweeps", "slow")
"""Their set-ups grow in this order, so one environment serves all of them."""


@pytest.mark.slow
@pytest.mark.timeout(1200)
@pytest.mark.skipif(sys.platform != "linux", reason="CI runs on Linux")
def test_each_target_collects_its_tests_after_its_own_set_up(tmp_path):
    subprocess.run(["git", "clone", "--quiet", ROOT, tmp_path], check=True)
    inherited = {name: value for name, value in os.environ.items() if not SETTINGS_OF_CI.fullmatch(name)}
    environment = inherited | {"PYTHONPATH": "", "UV_CONSTRAINT": ".ci/requirements.lock"}
    for target in TARGETS:
        command = ["make", target, "WORKERS=0", "ARGS=--collect-only -qq"]
        run = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
        assert run.returncode == 0, f"make {target}\n{run.stdout[-5000:]}{run.stderr[-2000:]}"
