"""The manual's pictures are current. ``make pictures`` draws them again."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from docs.pictures import diagrams, screenshots
from tests.browser.conftest import tools  # noqa: F401 - a fixture

ROOT = Path(__file__).parents[2]
SWEEP = "docs/images/sweep.svg"
QUICK_SCREENSHOTS = ("docs/images/graph-view.png", "docs/images/game.png")
"""They have most controls of the live view and of the debugger."""


def _marks_of(screenshot: str) -> list[pytest.MarkDecorator]:
    return [] if screenshot in QUICK_SCREENSHOTS else [pytest.mark.slow, pytest.mark.processes]


@pytest.mark.parametrize("path", [path for path in diagrams.pictures() if path != SWEEP])
def test_a_diagram_is_current(path: str, tmp_path: Path) -> None:
    diagrams.pictures()[path](tmp_path / "picture.svg")
    is_current = (tmp_path / "picture.svg").read_text("utf-8") == (ROOT / path).read_text("utf-8")
    assert is_current, f"run python -m docs.pictures {path}"


@pytest.mark.slow
@pytest.mark.processes
def test_the_sweep_is_current(tmp_path: Path) -> None:
    diagrams.draw_sweep(tmp_path / "picture.svg")
    drawn, stored = (file.read_text("utf-8") for file in (tmp_path / "picture.svg", ROOT / SWEEP))
    (plotted,) = re.findall("<desc>.*</desc>", drawn)
    # Another version of matplotlib writes another file for the same labels and data.
    has_same_version = re.findall(r"Matplotlib v\S+", stored)[0] in drawn
    is_current = plotted in stored and (drawn == stored or not has_same_version)
    assert is_current, f"run python -m docs.pictures {SWEEP}"


@pytest.mark.browser
@pytest.mark.parametrize("path", [pytest.param(path, marks=_marks_of(path)) for path in screenshots.pictures()])
@pytest.mark.usefixtures("tools")
def test_a_screenshot_shows_the_controls_of_the_product(path: str, tmp_path: Path) -> None:
    screenshots.pictures()[path](tmp_path / "picture.png")
    controls = screenshots.controls_in(tmp_path / "picture.png")
    assert controls
    assert screenshots.controls_in(ROOT / path) == controls, f"run python -m docs.pictures {path}"


def test_the_command_draws_every_picture_of_the_manual() -> None:
    stored = {file.relative_to(ROOT).as_posix() for file in (ROOT / "docs" / "images").iterdir()}
    assert stored == {*diagrams.pictures(), *screenshots.pictures()}
