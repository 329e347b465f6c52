"""`make mutation` takes an hour, so nothing else would notice that it names a file that is gone."""

from __future__ import annotations

import tomllib
from importlib.util import find_spec
from pathlib import Path

HERE = Path(__file__).parent


def test_all_modules_and_tests_of_the_targets_exist() -> None:
    targets = tomllib.loads((HERE / "targets.toml").read_text())["target"]
    assert [module for target in targets for module in target["modules"] if find_spec(module) is None] == []
    assert [path for target in targets for path in target["tests"] if not (HERE.parents[1] / path).exists()] == []
