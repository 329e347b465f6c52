"""The site of the browser course: its first page, its links, all its tutorials, and hosts that are not ideal.

``make try-tab`` runs this. ``COURSE_URL`` names a published copy of ``build/tab`` to try instead of this module's own
server.
"""

from __future__ import annotations

import json
import os
import re
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import ModuleType
from typing import Any, ClassVar
from urllib.parse import unquote

import pytest

from docs.course import read_course
from docs.links import LINK, headings_of, target_of
from docs.tab.course_files import STORE_PARTS, browser_units
from gostore.lab import load_lab
from tests.browser.controls import Controls, jupyter_theme, save_screenshot, set_window
from tests.browser.election import ELECTION, steer_election
from tests.browser.in_a_tab import CELLS, ROOT, SITE, SOURCE, Notebook, text

pytestmark = pytest.mark.timeout(900)

TUTORIALS = [unit.file.name for unit in browser_units() if not unit.is_lab]
STORE_LABS = [
    unit.notebook.relative_to(ROOT / "labs").as_posix()
    for unit in browser_units()
    if unit.is_lab and load_lab(ROOT / "labs", unit.number).kind == "service"
]

RUN_ALL = """
window.hasRunAll = false;
window.jupyterapp.commands.execute("notebook:run-all-cells").finally(() => (window.hasRunAll = true));
"""
RESULTS = f"""{CELLS}
return cells.map(({{ model }}) => [model.sharedModel.getSource(), model.executionCount, model.outputs.toJSON()]);
"""
SAVE_AS = """
const { context } = window.jupyterapp.shell.currentWidget;
const content = context.model.toJSON();
content.cells.find((cell) => cell.cell_type === "code").source = "# my work";
return window.jupyterapp.serviceManager.contents.save(arguments[0], { type: "notebook", format: "json", content });
"""
PATH = "return window.jupyterapp?.shell.currentWidget?.context?.path"

CORRECT = """
const { context } = window.jupyterapp.shell.currentWidget;
context.model.setMetadata("gostore_edition", "an earlier one");
return context.save();
"""

IS_IN_REACH = """
const button = document.querySelector(arguments[0]);
for (let parent = button; parent !== button.closest(".gs-view"); parent = parent.parentElement) parent.scrollTop = 0;
const { x, width, bottom } = button.getBoundingClientRect();
return button === document.elementFromPoint(x + width / 2, bottom - 2);
"""


class PlainHost(SimpleHTTPRequestHandler):
    """Serves the site below ``/course``, and knows fewer types than nginx. Files in ``missing`` get a 404."""

    missing: ClassVar[set[str]] = set()

    def translate_path(self, path: str) -> str:
        found = path.startswith("/course/") and path.rpartition("/")[2] not in self.missing
        return super().translate_path(path.removeprefix("/course") if found else "/nothing")

    def guess_type(self, path: Any) -> str:
        known = Path(path).suffix in (".html", ".js", ".css", ".svg")
        return super().guess_type(path) if known else "application/octet-stream"

    def log_message(self, format: str, *args: Any) -> None:
        pass


@pytest.fixture(scope="module")
def own_host() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(PlainHost, directory=str(SITE))) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/course"
        server.shutdown()
        thread.join()


@pytest.fixture
def course(own_host: str) -> str:
    return os.environ.get("COURSE_URL", own_host).rstrip("/")


def page_text(driver: Any) -> str:
    return str(driver.execute_script("return document.body?.innerText ?? ''"))


def test_every_link_leads_to_a_file_of_the_site_and_no_cell_launches_processes() -> None:
    files, links = SITE / "files", 0
    for file in (*files.rglob("*.ipynb"), *files.rglob("*.md")):
        content = file.read_text(encoding="utf-8")
        if file.suffix == ".ipynb":
            cells = json.loads(content)["cells"]
            assert not any("gs.launch(" in cell["source"] for cell in cells if cell["cell_type"] == "code"), file
            content = "\n".join(cell["source"] for cell in cells if cell["cell_type"] == "markdown")
        for link in (link for link in LINK.finditer(content) if link["text"] is not None):
            target = target_of(link, file)
            assert target.is_file(), f"{file} links to {link[0]}"
            if link["anchor"]:
                anchors = [heading.replace(" ", "-") for heading in headings_of(target).values()]
                assert unquote(link["anchor"]) in anchors, f"{file} links to {link[0]}"
            links += 1
    diagrams = [f"{file.parent.name}/{file.name}" for file in sorted(SITE.parents[1].glob("labs/*/diagram.svg"))]
    assert [path for path in diagrams if not (files / path).is_file()] == []
    assert links > len(list(files.glob("*/*.ipynb"))), "each lab links to its task, and there are others"
    for path in re.findall(r"\?path=([^\"]+)", (SITE / "index.html").read_text(encoding="utf-8")):
        assert (files / path).is_file()
    assert not list(SITE.rglob("*.mjs"))


def test_the_first_page_is_a_running_store(tools: ModuleType, chromium: Any, course: str) -> None:
    def set_theme(dark: bool) -> None:
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        chromium.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [scheme]})

    set_window(chromium, 1280, 720)
    chromium.get(f"{course}/")
    view = Controls(tools, chromium, "first", set_theme)
    before_s = view.time_s()
    view.wait("time to pass", lambda: view.time_s() > before_s)
    view.photograph("start")
    view.pause()
    view.use_all()
    assert tools.errors_of(chromium) == []
    assert tools.foreign(tools.requests_of(chromium)) == []


def test_the_first_notebook_runs_in_simulation(tools: ModuleType, chromium: Any, course: str) -> None:
    set_window(chromium, 1280, 720)
    page = Notebook(tools, chromium, course, "01_first_cluster.ipynb")
    page.run(page.code("gs.simulate(5,"))
    page.run(page.code("cluster.view(dock=True)"))
    view = Controls(tools, chromium, "course", jupyter_theme(tools, chromium))
    view.expect(".gs-to-beside", "Undock")
    view.click(".gs-to-beside")
    view.show()
    view.expect(".gs-story", "all healthy")
    view.pause()
    view.use_all()
    last = page.code("cluster.stop()")
    for source in ("cluster.plot()", "view.save('run.png')", "view.save('run.pdf')", "cluster.events.table()"):
        assert re.fullmatch(
            r"[^\n]* which only a local installation has; use [^\n]* here\.\n", text(page.run(last, source))
        )
    assert text(page.run(last, "view.save('run.svg').stat().st_size > 0")) == "True"


def test_the_first_notebook_tours_the_three_services(tools: ModuleType, chromium: Any, course: str) -> None:
    page = Notebook(tools, chromium, course, "01_first_cluster.ipynb")
    start = ("gs.simulate(5,", "cluster.view(dock", "cluster.fs.write(", "db.transaction(")
    for words in (*start, "board = cluster.view(", '["n2"].kill()'):
        page.run(page.code(words))
    assert "'n2': 'offline'" in text(page.run(page.code("cls.members(")))
    assert "('n1', 'n2', 'offline')" in text(page.run(page.code("cluster.graph(")))
    assert text(page.run(page.code("cluster.stop()"))) == "('This is note 7.', 30)"


def test_a_kill_in_the_first_notebook_is_repaired_and_can_be_undone(tools, chromium, course):
    set_window(chromium, 1366, 640)  # what a browser leaves of a screen of 768 pixels
    page = Notebook(tools, chromium, course, "01_first_cluster.ipynb")

    def kill(view, node, words):
        page.click(f"{view} [data-node={node}]:is(.gs-node, [data-kind=node])")
        page.click(f"{view} [data-act=kill]")
        page.wait(words, lambda: words in page.script(f"return document.querySelector('{view}').textContent"))
        assert page.script(IS_IN_REACH, f"{view} [data-act=restart]")
        save_screenshot(chromium, f"tab_kill_{node}")

    for words in ("gs.simulate(5,", "cluster.view(dock", "cluster.fs.write(", "db.transaction("):
        page.run(page.code(words))
    kill("[data-layout=beside]", "n5", "n5: down")
    page.click("[data-layout=beside] [data-act=restart]")
    page.wait("n5 again", lambda: "n5: online" in page_text(chromium))
    page.run(page.code("board = cluster.view("))
    kill("[data-board=true]", "n2", "needed a new copy")


def test_a_protocol_is_steered_in_the_live_view(tools, chromium, course):
    set_window(chromium, 1366, 768)
    page = Notebook(tools, chromium, course, "22_your_first_protocol.ipynb")
    page.run(0, ELECTION)
    steer_election(Controls(tools, chromium, "course_protocol", jupyter_theme(tools, chromium)))


def test_pictures_that_may_be_read_as_text_are_ascii() -> None:
    pictures = {file.relative_to(SITE): file.read_bytes().isascii() for file in (SITE / "files").rglob("*.svg")}
    assert pictures
    assert all(pictures.values()), pictures


def test_links_file_names_and_corrections(tools: ModuleType, chromium: Any, course: str, tmp_path: Path) -> None:
    chromium.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    spy = "navigator.storage.persist = async () => (window.askedToPersist = true)"
    chromium.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": spy})
    page = Notebook(tools, chromium, course, "07_mutual_exclusion/07_mutual_exclusion.ipynb")
    assert page.script("return window.askedToPersist")
    page.click("[data-jp-item-name=hand-in] jp-button")
    assert page.wait("the saved file", lambda: next(tmp_path.glob("*.ipynb"), None)).name == "07_mutual_exclusion.ipynb"

    def opens(query: str, words: str) -> None:
        first = chromium.current_window_handle
        page.click(query)
        chromium.switch_to.window(page.wait("a new page", lambda: set(chromium.window_handles) - {first}).pop())
        tools.wait_for(words, lambda: words in page_text(chromium), 90)
        chromium.close()
        chromium.switch_to.window(first)

    task = (SITE / "files/07_mutual_exclusion/README.md").read_text(encoding="utf-8")
    opens(".jp-MarkdownOutput a[href*='README.md']", "\n" + re.findall(r"^## (.+)", task, re.M)[0])
    opens("a[href*='/tree']", "22_your_first_protocol.ipynb")
    assert "corrected" not in page_text(chromium)
    page.script(f"{CELLS} cells[0].model.sharedModel.setSource('# my work')")
    page.script(CORRECT)
    chromium.refresh()
    page.wait("the notice", lambda: "has been corrected" in page_text(chromium))
    opens("#gs-corrected button", "07_mutual_exclusion_corrected_")
    assert page.script(f"{CELLS} return cells[0].model.sharedModel.getSource()") == "# my work"


@pytest.mark.parametrize("page", ["index.html", "notebooks/index.html?path=22_your_first_protocol.ipynb"])
def test_a_failed_start_says_why(tools: ModuleType, chromium: Any, own_host: str, page: str) -> None:
    PlainHost.missing.add("packages.bin")
    try:
        chromium.get(f"{own_host}/{page}")
        tools.wait_for("the reason", lambda: "answers 404 for static/pyodide/packages.bin" in page_text(chromium), 120)
    finally:
        PlainHost.missing.clear()


def test_the_course_has_the_store_and_what_a_lab_requires_and_marks_the_rest():
    course = read_course()
    wanted = {unit.name for part in course.parts[:STORE_PARTS] for unit in part.units}
    wanted |= {name for unit in course.units.values() if unit.is_lab for name in unit.requires}
    cells = json.loads((SITE / "files" / "00_contents.ipynb").read_text(encoding="utf-8"))["cells"]
    contents = "\n".join(cell["source"] for cell in cells)
    for unit in course.units.values():
        is_linked = f"[{unit.title}](" in contents
        assert is_linked != (f"{unit.title} (*needs a local installation*)" in contents), unit.name
        assert is_linked or unit.name not in wanted, unit.name
    assert sorted(file.name for file in (SITE / "files").glob("*.ipynb")) == ["00_contents.ipynb", *TUTORIALS]


@pytest.mark.parametrize("path", TUTORIALS + STORE_LABS)
@pytest.mark.timeout(1800)
def test_every_cell_runs(tools, chromium, course, path):
    set_window(chromium, 1366, 768)
    page = Notebook(tools, chromium, course, path)
    page.script(RUN_ALL)
    tools.wait_for("the last cell", lambda: page.script("return window.hasRunAll"), 1500)
    save_screenshot(chromium, f"tab_{path[:2]}")
    for source, count, outputs in page.script(RESULTS):
        assert [output for output in outputs if output["output_type"] == "error"] == [], source
        assert count is not None or not source, source
        printed = text([output for output in outputs if output["output_type"] == "stream"])
        assert not re.search("local installation|printed too much|Traceback", printed), source


def test_a_tutorial_that_was_edited_under_its_former_number_stays_reachable(tools, chromium, course):
    former, present = "04_your_first_protocol.ipynb", "22_your_first_protocol.ipynb"
    set_window(chromium, 1366, 768)
    page = Notebook(tools, chromium, course, former)
    assert page.script(PATH) == present
    page.script(SAVE_AS, former)

    page = Notebook(tools, chromium, course, present)
    first = chromium.current_window_handle
    page.wait("the notice", lambda: "had another number" in chromium.find_element("id", "gs-busy").text)
    save_screenshot(chromium, "tab_renumbered")
    page.click("#gs-renumbered button")
    chromium.switch_to.window(page.wait("a new page", lambda: set(chromium.window_handles) - {first}).pop())
    page.wait("Python in the new page", page.ready)
    assert page.script(PATH) == former
    assert page.script(SOURCE, 0) == "# my work"
