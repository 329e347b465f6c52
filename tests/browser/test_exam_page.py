"""A student answers an exam's page from the file system with the network off, and the saved file is marked."""

from random import Random

import pytest

from gostore.lab.exam.executions import unchecked_graph_of
from gostore.lab.exam.puzzles import NODES, renamed
from gostore.lab.exam.questions import AnswerType
from gostore.lab.exam.sheets import read_exam
from tests.lab.exam.exams import create, mark, parts_of
from tests.support.extras import axe_source

pytestmark = pytest.mark.slow

VIOLATIONS = "return axe.run(document).then((result) => result.violations.map((violation) => violation.id))"
STEP_BUTTONS = "[...document.querySelectorAll(`.game[data-label='${arguments[0]}'] .nodes button`)]"
UNDO_ALL = """
const undo = () => document.querySelector(`.game[data-label='${arguments[0]}'] > button`);
while (!undo().disabled) undo().click();
"""


def open_page(chromium, tmp_path, *options):
    exam = create(tmp_path, *options, roster="id,name\n1012,Zoë <b>Müller</b>\n")
    offline = {"offline": True, "latency": 0, "downloadThroughput": 0, "uploadThroughput": 0}
    chromium.execute_cdp_cmd("Network.emulateNetworkConditions", offline)
    chromium.get(next((exam / "pages").iterdir()).as_uri())
    return exam, parts_of(read_exam(exam).sheets[0])


def click(chromium, element):
    chromium.execute_script("arguments[0].scrollIntoView({block: 'center'})", element)
    element.click()


def game_button(chromium, label, text):
    return chromium.find_element("xpath", f"//div[@data-label='{label}']//button[text()='{text}']")


def test_a_page_is_answered_saved_and_marked(tools, chromium, tmp_path):
    exam, parts = open_page(chromium, tmp_path)
    inbox = tmp_path / "downloads"
    chromium.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(inbox)})
    assert "Zoë <b>Müller</b>" in chromium.find_element("css selector", ".student").text
    for label, part in parts.items():
        if part.answer_type is AnswerType.CHOICE:
            click(chromium, chromium.find_element("css selector", f"input[name='{label}'][value='{part.key}']"))
        elif part.scenario is None:
            chromium.find_element("name", label).send_keys("" if label == "1a" else part.key)
        else:
            first, *rest = part.key.replace("impossible", "This is impossible").split("; ")
            slip = ("This is impossible", "Undo the last step") if rest else ()
            for text in (first, "Undo the last step", first, *slip, *rest):
                click(chromium, game_button(chromium, label, text))
    chromium.refresh()  # The answers survive a reload.
    assert chromium.find_element("id", "status").text == f"{len(parts) - 1} of {len(parts)} parts are answered."
    chromium.find_element("id", "save").click()
    tools.wait_for("the saved file", lambda: [file for file in inbox.glob("*.json") if file.stat().st_size])
    (student,) = mark(exam, *inbox.glob("*.json"))["students"]
    assert (student["roster_id"], student["points_max"] - student["points"], student["remarks"]) == ("1012", 2, [])
    assert tools.errors_of(chromium) == []
    assert [url for url in tools.requests_of(chromium) if url.startswith(("http", "ws"))] == []
    chromium.execute_script(axe_source())
    assert chromium.execute_script(VIOLATIONS) == []


def test_a_page_offers_exactly_the_steps_of_the_engine_also_after_a_violation(tools, chromium, tmp_path):
    _, parts = open_page(chromium, tmp_path, "--kinds", "counterexample")
    parts = {label[0]: (label, part) for label, part in parts.items() if part.key != "impossible"}
    assert len(parts) == 6
    rng = Random(1)
    for label, part in parts.values():
        graph = unchecked_graph_of(part.scenario.puzzle, NODES)
        for beginning in (part.key.split("; "), [], [], []):
            state = graph.first
            while True:
                offered = chromium.execute_script(f"return {STEP_BUTTONS}.map((one) => one.textContent)", label)
                enabled = {renamed(name, part.scenario.roles): to for name, to in graph.successors[state].items()}
                assert sorted(offered) == sorted(enabled)
                if not offered:
                    break
                step = beginning.pop(0) if beginning else rng.choice(offered)
                chromium.execute_script(f"{STEP_BUTTONS}[arguments[1]].click()", label, offered.index(step))
                state = enabled[step]
            chromium.execute_script(UNDO_ALL, label)
    assert tools.errors_of(chromium) == []
