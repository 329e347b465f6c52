"""The course has every notebook and lab, in a possible order, and what is generated from it is current."""

import json
import re
from itertools import pairwise

import pytest

from docs.course import CONTENTS, ROOT, read_course
from docs.course_pages import _notebook, course_files, lab_hours
from docs.tab.course_files import WORDINGS, browser_units, simulate_launches

COURSE = read_course()


def assert_prerequisites_come_first(names):
    done = set()
    for name in names:
        assert set(COURSE.units[name].requires) <= done, name
        done.add(name)


@pytest.mark.parametrize("text", ["**Experiments · about 20 minutes.** You will learn to:", "Done.\n\n**Next:** x"])
def test_a_second_header_or_link_is_refused(tmp_path, text):
    cells = [{"cell_type": "markdown", "id": name, "source": [source]} for name, source in (("a", "# A"), ("b", text))]
    file = tmp_path / "99_new.ipynb"
    file.write_text(json.dumps({"cells": cells}), encoding="utf-8")
    with pytest.raises(ValueError, match=r"99_new\.ipynb: delete .* from the cell b"):
        _notebook(file, "header", "link")


def test_every_notebook_and_lab_is_in_the_course_once():
    files = [unit.file for part in COURSE.parts for unit in part.units]
    existing = {*ROOT.glob("notebooks/*.ipynb"), *ROOT.glob("labs/*/README.md")} - {CONTENTS}
    assert sorted(files) == sorted(existing), "add the missing ones to docs/course.toml"


def test_every_unit_comes_after_its_prerequisites_and_has_goals():
    assert_prerequisites_come_first(COURSE.units)
    assert [name for name, unit in COURSE.units.items() if not 2 <= len(unit.goals) <= 3] == []


def test_the_first_path_needs_no_other_unit_and_links_its_notebooks_on_real_processes():
    tour = COURSE.paths[0]["units"]
    assert_prerequisites_come_first(tour)
    for unit, following in pairwise(COURSE.units[name] for name in tour):
        text = unit.file.read_text(encoding="utf-8")
        assert "await gs.launch(" in text
        assert following.link(unit.file) in text


def test_the_teachers_path_begins_with_the_plans_and_needs_no_other_unit():
    (teach,) = (path for path in COURSE.paths if path["title"] == "Teach")
    assert teach["first_page"] == "docs/teaching/teaching.md"
    assert_prerequisites_come_first(teach["units"])


def test_the_plans_state_the_range_of_the_notebooks_times():
    minutes = [unit.minutes for unit in COURSE.units.values() if not unit.is_lab]
    assert f"{min(minutes)} to {max(minutes)} minutes" in (ROOT / "docs/teaching/teaching.md").read_text("utf-8")


def test_the_course_opens_with_the_store_and_a_short_path_reaches_algorithms_within_an_hour():
    assert COURSE.parts[0].title == "The store"
    (learn,) = (path["units"] for path in COURSE.paths if path["title"] == "Learn algorithms")
    first, algorithms = (COURSE.units[name] for name in learn[:2])
    assert first.minutes + algorithms.minutes <= 60
    assert "gs.algorithms" in algorithms.file.read_text(encoding="utf-8")
    assert f"continues with {algorithms.link(first.file)}" in first.file.read_text(encoding="utf-8")


def test_a_notebook_is_numbered_by_its_part_and_its_place_there():
    for number, part in enumerate(COURSE.parts):
        notebooks = [unit for unit in part.units if not unit.is_lab]
        assert [unit.number for unit in notebooks] == [f"{number}{place + 1}" for place in range(len(notebooks))]
        assert all(unit.title.startswith(f"Notebook {unit.number}: ") for unit in notebooks)


@pytest.mark.parametrize("schedule", COURSE.schedules, ids=lambda schedule: schedule["title"])
def test_a_schedule_keeps_its_weekly_hours_and_has_prerequisites_first(schedule):
    assert len(schedule["weeks"]) == (12 if "twelve" in schedule["title"] else 10)
    for week in schedule["weeks"]:
        assert 0 < lab_hours(COURSE, schedule, week) <= schedule["lab_hours_max"], week
    assert_prerequisites_come_first(name for week in schedule["weeks"] for name in week["units"])


def test_a_text_builds_only_on_the_labs_that_the_course_requires():
    for unit in COURSE.units.values():
        if unit.is_lab:
            opening = unit.file.read_text(encoding="utf-8").partition("<!--")[0]
            sentences = " ".join(one for one in opening.split(". ") if "builds" in one)
            assert re.findall(r"\blab \d\d\b", sentences) == [name for name in unit.requires if name.startswith("lab")]


def test_every_lab_names_a_notebook():
    for unit in COURSE.units.values():
        assert not unit.is_lab or any(name.startswith("notebook") for name in unit.requires), unit.name


def test_the_contents_and_the_next_links_have_the_same_order():
    units = list(COURSE.units.values())
    parts = CONTENTS.read_text(encoding="utf-8").partition("## Part 0")[2]
    assert [name.lower() for name in re.findall(r"- \[(\w+ \d\d):", parts)] == list(COURSE.units)
    for unit, following in pairwise(units):
        assert f"**Next:** {following.link(unit.file)}" in unit.file.read_text(encoding="utf-8")


def units_of(plan):
    """Return the units of a path or a schedule, in the order in which they begin."""
    return list(dict.fromkeys(name for week in plan.get("weeks", [plan]) for name in week["units"]))


@pytest.mark.parametrize("plan", [*COURSE.paths, *COURSE.schedules], ids=lambda plan: plan["title"])
def test_a_plan_keeps_the_order_of_the_contents(plan):
    planned = units_of(plan)
    assert planned == [name for name in COURSE.units if name in planned]
    assert_prerequisites_come_first(planned)


def test_the_main_plan_and_the_table_of_calls_have_all_three_services():
    (plan,) = (schedule for schedule in COURSE.schedules if "twelve" in schedule["title"])
    assert {*COURSE.paths[0]["units"], "lab 04"} <= set(units_of(plan))
    for service in ("fs", "cls", "db"):
        assert f"[`cluster.{service}`]" in CONTENTS.read_text(encoding="utf-8")


def test_the_generated_parts_are_current():
    old = [file.name for file, text in course_files().items() if file.read_text(encoding="utf-8") != text]
    assert old == [], "run python docs/generate.py"


def test_in_a_browser_a_launched_store_settles_and_its_views_play():
    launched = {}
    cells = ["store = await gs.launch(3)\nown = await gs.launch(Own, 3)", "a = store.view()\nb = own.view()\na"]
    first, second = (simulate_launches(cell, launched).split("\n") for cell in cells)
    assert [line.partition("(")[0] for line in first] == [
        "store = await gs.simulate",
        "await store.sleep",
        "own = await gs.simulate",
    ]
    assert [line.partition("(")[0] for line in second] == ["a = store.view", "a.play", "b = own.view", "a"]
    stills = simulate_launches("picture = a.still()\nb.still()\na = own.view()\na.still()", launched).split("\n")
    assert stills[0].startswith("await store.sleep(")
    assert stills[1:] == ["picture = a.still()", "b.still()", "a = own.view()", "a.still()"]


def test_each_wording_for_the_browser_replaces_words_of_a_notebook():
    texts = "".join(unit.notebook.read_text(encoding="utf-8") for unit in browser_units())
    assert [words for words in WORDINGS if words not in texts] == []
