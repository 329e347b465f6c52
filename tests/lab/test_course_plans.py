"""The course plans and the labs' texts agree with the hours and prerequisites in ``lab.toml``."""

import re
from pathlib import Path

import pytest

from gostore.lab import find_labs

ROOT = Path(__file__).parents[2]
HOURS = {"one": 1, "two": 2, "three": 3, "four": 4, "six": 6, "eight": 8, "twelve": 12, "sixteen": 16}


@pytest.mark.parametrize("heading", ["A survey course", "A project course"])
def test_a_plan_keeps_its_weekly_hours_and_schedules_prerequisites_first(heading):
    """``docs/generate.py`` fills in both columns."""
    section = (
        (ROOT / "docs" / "teaching" / "teaching.md")
        .read_text(encoding="utf-8")
        .split(f"## {heading}")[1]
        .split("\n## ")[0]
    )
    hours_max = HOURS[re.search(r"up to (\w+) hours of lab work", section)[1]]
    weeks = [line.split("|") for line in section.splitlines() if re.match(r"\| \d", line)]
    assert len(weeks) == 10
    done = set()
    for _, week, _, _, labs, hours, required, *_ in weeks:
        assert 0 < float(hours) <= hours_max, week
        assert set(re.findall(r"\d\d", required)) <= done, week
        done |= set(re.findall(r"\d\d", labs))


def test_each_text_states_the_hours_and_prerequisites_of_its_lab():
    for lab in find_labs(ROOT / "labs"):
        opening = (lab.folder / "README.md").read_text(encoding="utf-8").split("\n## ")[0]
        assert HOURS[re.search(r"Allow (\w+) hours?\b", opening)[1]] == lab.hours, lab.name
        sentences = [one for one in opening.split(". ") if "builds" in one and "no other lab" not in one]
        assert re.findall(r"\blab (\d\d)\b", " ".join(sentences)) == list(lab.requires), lab.name
