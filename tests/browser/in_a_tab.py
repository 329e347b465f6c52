"""The course in a browser tab, as a student uses it: ``make try-tab`` builds the site and runs this."""

from __future__ import annotations

import gzip
import json
import posixpath
import re
import subprocess
import sys
import threading
from ast import literal_eval
from collections.abc import Callable, Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import ModuleType
from typing import Any, ClassVar

import psutil
import pytest
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys

from gostore.lab import find_labs, grade, load_lab, read_submission
from gostore.lab.results import ON_A_COMPUTER
from tests.browser.controls import save_screenshot, set_window
from tests.browser.debugger_page import STALE_READ, DebuggerPage

pytestmark = pytest.mark.timeout(900)

WAIT_S = 300
"""For each step. The longest, the start of Python, takes a quarter of a minute of processor time."""


ROOT = Path(__file__).parents[2]
SITE = ROOT / "build" / "tab"

SAMPLE = ("03", "07", "08", "23")
OTHERS = [lab.name[:2] for lab in find_labs(ROOT / "labs") if lab.name[:2] not in SAMPLE]

CELLS = """
const notebook = window.jupyterapp.shell.currentWidget.content;
const cells = notebook.widgets.filter((cell) => cell.model.type === "code");
"""
KERNEL = "window.jupyterapp?.shell.currentWidget?.sessionContext?.session?.kernel"

STATE = f"""
const visible = (query) => [...document.querySelectorAll(query)].filter((e) => e.checkVisibility());
const shown = (query) => visible(query).map((e) => e.innerText);
const kernel = {KERNEL};
return {{
  kernel: [kernel?.connectionStatus, kernel?.status],
  dialogs: shown(".jp-Dialog"),
  note: shown("#gs-busy"),
  cells: shown(".jp-CodeCell").map((text) => text.slice(0, 300)),
}};
"""

SAVE_OFTEN = """
const { context } = window.jupyterapp.shell.currentWidget;
const after = (ms) => new Promise((next) => setTimeout(next, ms));
async function often() {
  await context.save();
  await after(1000);
  const saves = [];
  for (let i = 0; i < 40; i++) {
    saves.push(context.save());
    await after(i % 5);
  }
  await Promise.race([Promise.allSettled(saves), after(5000)]);  // one that asks does not end
  return [...document.querySelectorAll(".jp-Dialog")].map((dialog) => dialog.innerText);
}
return often();
"""

MARKS = """
import json
from gostore.lab import grade, labs_folder, load_lab
found = grade(load_lab(labs_folder(), {number!r}), {solution!r}, seeds=1)
json.dumps([[check.name, check.points, check.seed, check.value, check.told] for check in found.checks])
"""


class Host(SimpleHTTPRequestHandler):
    asked: ClassVar[set[Path]] = set()

    def log_message(self, format: str, *args: Any) -> None:
        self.asked.add(Path(self.translate_path(self.path)))


@pytest.fixture(scope="module")
def address() -> Iterator[str]:
    """Static files, on loopback."""
    assert (SITE / "index.html").is_file(), "run make tab first"
    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(Host, directory=str(SITE)))
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    try:
        yield f"http://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


class Notebook:
    """A notebook of the site, open in the browser, used by mouse and keyboard."""

    def __init__(self, tools: ModuleType, driver: Any, address: str, path: str) -> None:
        self.tools, self.driver = tools, driver
        driver.get(f"{address}/notebooks/index.html?path={path}")
        self.wait("Python in the page", self.ready)

    def ready(self) -> bool:
        return bool(
            self.script(f"const k = {KERNEL}; return k?.connectionStatus === 'connected' && k.status === 'idle'")
        )

    def wait[T](self, what: str, condition: Callable[[], T]) -> T:
        """Says what the page showed if it never came."""
        try:
            found: T = self.tools.wait_for(what, condition, WAIT_S)
        except AssertionError as error:
            raise AssertionError(f"{error}; {self.state()}") from None
        return found

    def state(self) -> str:
        """What a person would look at to see why nothing happens."""
        shown = self.script(STATE)
        severe = [entry["message"] for entry in self.driver.get_log("browser")][-5:]
        return f"the page: {json.dumps(shown, indent=1)}, console: {severe}"

    def script(self, text: str, *arguments: Any) -> Any:
        return self.driver.execute_script(text, *arguments)

    def press(self, *keys: str) -> None:
        """All but the last are held."""
        actions = ActionChains(self.driver)
        for key in keys[:-1]:
            actions.key_down(key)
        actions.send_keys(keys[-1])
        for key in keys[:-1]:
            actions.key_up(key)
        actions.perform()

    def enter(self, index: int, source: str | None = None) -> None:
        """Click into a cell, write into it, and start it."""

        def clicked() -> bool:
            cell = self.script(
                f"{CELLS} notebook.scrollToCell(cells[arguments[0]]); return cells[arguments[0]].node", index
            )
            cell.find_element("css selector", ".cm-content").click()
            return bool(self.script(f"{CELLS} return notebook.activeCell === cells[arguments[0]]", index))

        self.wait(f"a click into cell {index}", clicked)
        if source is not None:
            self.press(Keys.CONTROL, "a")
            self.driver.execute_cdp_cmd("Input.insertText", {"text": source})  # as a paste: no brackets are added
        self.press(Keys.SHIFT, Keys.ENTER)

    def run(self, index: int, source: str | None = None) -> list[dict[str, Any]]:
        """The same to its end; its outputs."""
        ask = f"{CELLS} return cells[arguments[0]].model.executionCount"
        before = self.script(ask, index)
        self.enter(index, source)
        self.wait(f"cell {index} to end", lambda: self.script(ask, index) not in (before, None) and self.ready())
        outputs: list[dict[str, Any]] = self.script(f"{CELLS} return cells[arguments[0]].model.outputs.toJSON()", index)
        assert not [output for output in outputs if output["output_type"] == "error"], outputs
        return outputs

    def click(self, query: str) -> None:
        """As a finger or a mouse does, once it can be seen."""

        def clicked() -> bool:
            element = self.driver.find_element("css selector", query)
            self.script("arguments[0].scrollIntoView({block: 'center'})", element)
            element.click()
            return True

        self.wait(query, lambda: self.driver.find_elements("css selector", query))
        self.wait(f"a click on {query}", clicked)

    def code(self, word: str) -> int:
        """The index of the first code cell with this word."""
        sources: list[str] = self.script(f"{CELLS} return cells.map((cell) => cell.model.sharedModel.getSource())")
        return next(index for index, source in enumerate(sources) if word in source)


def text(outputs: list[dict[str, Any]]) -> str:
    return "".join(str(output.get("text") or output["data"].get("text/plain", "")) for output in outputs)


def test_the_first_page_is_small(tools: ModuleType, address: str, tmp_path: Path) -> None:
    """Prints what it takes until the first cell has run."""
    Host.asked.clear()
    with tools.chromium(tmp_path / "profile", logs=False) as driver:
        page = Notebook(tools, driver, address, "07_mutual_exclusion/07_mutual_exclusion.ipynb")
        page.run(page.code("class Turn"))
        browser = psutil.Process(driver.service.process.pid).children(recursive=True)
        spent_s = sum(times.user + times.system for times in (process.cpu_times() for process in browser))
    size = sum(len(gzip.compress(file.read_bytes())) for file in Host.asked if file.is_file())
    print(f"first page: {size / 1e6:.1f} MB compressed; first cell after {spent_s:.0f} s of processor time")
    assert size < 25e6


def test_a_traceback_shows_the_lines_of_precompiled_code(tools: ModuleType, chromium: Any, address: str) -> None:
    page = Notebook(tools, chromium, address, "22_your_first_protocol.ipynb")
    page.enter(0, "import gostore, json\ngostore.role(object, json.loads('x'))")
    shown = page.wait("the error", lambda: page.script("return document.querySelector('[data-mime-type$=stderr]')"))
    assert "raise JSONDecodeError(" in shown.text
    lexer = "import ipython_pygments_lexers as lexers\nlexers.IPython3Lexer.name"
    assert "IPython" in text(page.run(1, lexer)), "the site has each lexer that IPython imports"


def test_a_student_solves_lab_07(tools: ModuleType, chromium: Any, address: str, tmp_path: Path) -> None:
    chromium.set_window_size(1024, 700)
    chromium.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page = Notebook(tools, chromium, address, "07_mutual_exclusion/07_mutual_exclusion.ipynb")
    page.run(page.code("class Turn"))
    page.run(page.code("import gostore as gs"))
    assert "hint: Which nodes has n2 asked for permission?" in text(page.run(page.code("holder_excludes_others")))
    simulation = page.code("gs.simulate(Turn, 5)")
    page.run(simulation)
    page.wait("the live view", lambda: chromium.find_elements("css selector", ".gs-clock-step"))
    launched = text(page.run(simulation, "gs.launch(5)"))
    assert launched == (
        "gs.launch needs a local installation, as a browser cannot start processes; use gs.simulate(...) here.\n"
    )
    marks = page.code(".grade(Turn)")
    page.run(marks)
    page.click(".gs-graded button")
    page.wait("the failure's picture", lambda: chromium.find_elements("css selector", ".gs-shown .gd-row"))
    page.run(marks, 'gs.lab("07").play(Turn, "mutual_exclusion_holds")')
    page.click(".gd[data-mode=game] [data-act=next]")

    lab = load_lab(ROOT / "labs", "07")
    page.run(page.code("class Turn"), lab.reference.read_text(encoding="utf-8"))
    found = text(page.run(marks, 'gs.lab("07").grade(Turn, seeds=1)'))
    assert "All that can be checked here has passed: 12 of 13 points" in found
    assert ON_A_COMPUTER in found
    # The page saves the text every ten seconds, perhaps just when the student does.
    assert page.script(SAVE_OFTEN) == []
    page.click("[data-jp-item-name=hand-in] jp-button")
    file = page.wait("the saved file", lambda: next(tmp_path.glob("*.ipynb"), None))
    command = [
        str(Path(sys.executable).with_name("gostore")),
        "lab",
        "grade",
        "07",
        str(file),
        "--labs",
        str(ROOT / "labs"),
        "--json",
    ]
    graded = subprocess.run(command, capture_output=True, text=True, check=True)
    assert json.loads(graded.stdout.splitlines()[-1])["points"] == 13
    assert tools.foreign(tools.requests_of(chromium)) == []


def test_every_control_of_the_debugger_works(tools: ModuleType, chromium: Any, address: str, tmp_path: Path) -> None:
    page = Notebook(tools, chromium, address, "22_your_first_protocol.ipynb")
    page.run(0, f"{STALE_READ}\nanswer.space_time()")
    debugger = DebuggerPage(tools, chromium)
    debugger.operate_run()
    debugger.operate_kernel(tmp_path)


def test_python_that_does_not_answer_is_started_again(tools: ModuleType, chromium: Any, address: str) -> None:
    page = Notebook(tools, chromium, address, "07_mutual_exclusion/07_mutual_exclusion.ipynb")
    loop = "while True:\n    pass  # my work"
    crash = "class Ring:\n    def __repr__(self):\n        return repr([self])\n\n\nRing()  # my work"
    for source in (loop, crash):
        page.enter(0, source)
        page.click("#gs-busy button")
        page.wait("Python again", page.ready)
        assert page.script(f"{CELLS} return cells[0].model.sharedModel.getSource()") == source
    assert text(page.run(0, "'x' * 3")) == "'xxx'"
    assert (
        text(page.run(0, "try:\n    [bytes(2**30) for _ in range(9)]\nexcept MemoryError:\n    print('full')"))
        == "full\n"
    )


SOURCE = f"{CELLS} return cells[arguments[0]].model.sharedModel.getSource()"
SAVE = "return window.jupyterapp.shell.currentWidget.context.save()"
STORED = """
const stored = await window.jupyterapp.serviceManager.contents.get(arguments[0], { content: true });
return JSON.stringify(stored.content);
"""


def test_an_older_tab_does_not_overwrite_a_solution(tools: ModuleType, address: str, tmp_path: Path) -> None:
    path = "01_consistent_hashing/01_consistent_hashing.ipynb"
    solution = load_lab(ROOT / "labs", "01").reference.read_text(encoding="utf-8") + "# my work"
    write = f"{CELLS} cells[arguments[0]].model.sharedModel.setSource(arguments[1])"
    with tools.chromium(tmp_path / "profile") as driver:
        set_window(driver, 1366, 768)
        page = Notebook(tools, driver, address, path)
        index = page.code("class MyRing")
        first = driver.current_window_handle
        driver.switch_to.new_window("tab")
        second = driver.current_window_handle
        Notebook(tools, driver, address, path).run(index, solution)
        page.script(SAVE)

        driver.switch_to.window(first)
        page.enter(index)
        page.script(SAVE)
        page.wait("the solution in the older tab", lambda: page.script(SOURCE, index) == solution)
        assert "# my work" in page.script(STORED, path)
        assert not driver.find_elements("css selector", ".jp-Dialog")

        # Both tabs change the text, and neither has heard of the other's change.
        page.script("BroadcastChannel.prototype.postMessage = () => {}")
        driver.switch_to.window(second)
        page.script("window.addEventListener('focus', (event) => event.stopImmediatePropagation(), true)")
        driver.switch_to.window(first)
        page.script(write, index, "# saved first")
        page.script(SAVE)
        driver.switch_to.window(second)
        page.script(write, index, "# saved second")
        page.script(SAVE)
        page.wait("the notice", lambda: "kept in a copy" in driver.find_element("id", "gs-busy").text)
        save_screenshot(driver, "tab_copy")
        assert page.script(SOURCE, index) == "# saved first"
        assert "# saved first" in page.script(STORED, path)
        copy = re.search(r'"path":"([^"]*_copy_[^"]*)"', page.script(STORED, posixpath.dirname(path)))
        assert "# saved second" in page.script(STORED, copy[1])


def test_a_loop_that_prints_loses_no_text(tools: ModuleType, chromium: Any, address: str) -> None:
    path = "07_mutual_exclusion/07_mutual_exclusion.ipynb"
    set_window(chromium, 1366, 768)
    page = Notebook(tools, chromium, address, path)
    shown = page.run(0, "for number in range(5_000):\n    display(number)")
    assert len(shown) < 1_000
    assert "printed too much" in text(shown[-1:])
    assert text(page.run(0, "for number in range(1_000):\n    print(number)")).count("\n") == 1_000
    page.enter(0, "while True:\n    print('hello')  # my work")
    outputs = f"{CELLS} return cells[0].model.outputs.toJSON()"
    page.wait("the end of the output", lambda: "printed too much" in text(page.script(outputs)))
    page.wait("the autosave", lambda: "# my work" in page.script(STORED, path))
    page.wait("the button", lambda: "Start Python again" in chromium.find_element("id", "gs-busy").text)
    save_screenshot(chromium, "tab_printing")
    page.click("#gs-busy button")
    page.wait("Python again", page.ready)
    assert "# my work" in page.script(SOURCE, 0)


def test_a_loop_that_clears_its_output_loses_no_text(tools: ModuleType, chromium: Any, address: str) -> None:
    path = "22_your_first_protocol.ipynb"
    page = Notebook(tools, chromium, address, path)
    loop = "while True:  # my work\n    clear_output(wait=True)\n    for line in range(50):\n        print(line)"
    page.enter(0, f"from IPython.display import clear_output\n{loop}")
    outputs = f"{CELLS} return cells[0].model.outputs.toJSON()"
    page.wait("the first lines", lambda: "49" in text(page.script(outputs)))
    assert "# my work" in page.script(STORED, path), "the text is saved when the cell starts"
    page.wait("the end of the output", lambda: "printed too much" in text(page.script(outputs)))
    page.click("#gs-busy button")
    page.wait("Python again", page.ready)
    assert "# my work" in page.script(SOURCE, 0)


@pytest.mark.timeout(1800)
@pytest.mark.parametrize(
    "numbers", [SAMPLE, *(pytest.param(OTHERS[first::2], marks=pytest.mark.slow) for first in range(2))], ids="-".join
)
def test_solutions_get_the_same_marks_as_in_a_local_installation(tools, chromium, address, numbers) -> None:
    page = Notebook(tools, chromium, address, "22_your_first_protocol.ipynb")
    for number in numbers:
        lab = load_lab(ROOT / "labs", number)
        outputs = page.run(0, MARKS.format(number=number, solution=lab.reference.read_text(encoding="utf-8")))
        found = json.loads(literal_eval(outputs[-1]["data"]["text/plain"]))
        here = [
            [check.name, check.points, check.seed, check.value, check.told]
            for check in grade(lab, read_submission(lab.reference), seeds=1).checks
        ]
        for mine, other in zip(found, here, strict=True):
            assert mine == other or mine[-1] == [ON_A_COMPUTER], lab.name


def test_the_simulated_store_and_completion_work(tools: ModuleType, chromium: Any, address: str) -> None:
    """They need the compiled packages, and thousands of files that Python opens by their names."""
    page = Notebook(tools, chromium, address, "22_your_first_protocol.ipynb")
    store = "import gostore as gs\n\nwith gs.simulate(3) as cluster:\n    cluster.fs.write_sync('/a', b'x')\n    print("
    assert text(page.run(0, f"{store}cluster.fs.read_sync('/a'))")) == "b'x'\n"
    complete = "get_ipython().kernel.complete('import json\\njson.JSONDecoder().raw', 33)['matches']"
    assert text(page.run(0, complete)) == "['raw_decode']"


def test_solutions_are_not_on_the_site() -> None:
    packages = gzip.decompress((SITE / "static" / "pyodide" / "packages.bin").read_bytes())
    names = [name for name, _ in json.loads(packages[: packages.index(b"\n")])]
    labs = {Path(name).name for name in names if "/labs/" in name}
    assert labs == {"README.md", "diagram.svg", "lab.toml", "checks.py"}
    assert not [*SITE.rglob("reference*"), *SITE.rglob("wrong.py")]


def test_a_view_that_loads_slowly_comes_alive(tools: ModuleType, chromium: Any, address: str) -> None:
    page = Notebook(tools, chromium, address, "22_your_first_protocol.ipynb")
    page.script(tools.SLOW_LOADING)
    page.run(0, "import gostore as gs\ncluster = await gs.simulate(3, db={'shards': 1})\ncluster.view(dock=True)")
    page.run(1, "await cluster.faults.kill('n2')")
    headline = "return document.querySelector('.gs-story')?.textContent ?? ''"
    page.wait("the kill in the view", lambda: "n2 is down" in page.script(headline))
    assert page.script("return window.slowLoads") >= 1


def test_apps_hold_their_leases_when_their_board_is_first_shown(tools: ModuleType, chromium: Any, address: str) -> None:
    set_window(chromium, 1366, 768)
    page = Notebook(tools, chromium, address, "13_apps.ipynb")
    for words in ("class Worker", "class Scheduler", "board = cluster.view("):
        page.run(page.code(words))
    page.wait("the leader", lambda: "leads scheduler" in page.script("return document.body.textContent"))
    save_screenshot(chromium, "tab_apps")


def test_progress_is_shown_and_a_file_has_the_screen(tools, chromium, address, tmp_path) -> None:
    chromium.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(tmp_path)})
    page = Notebook(tools, chromium, address, "22_your_first_protocol.ipynb")
    status = "from gostore.common.system.progress_line import StatusLine\nStatusLine().show('<b>half</b> done')"
    page.run(0, status)
    page.wait("the progress", lambda: "half done" in page.script("return document.body.textContent"))
    page.script(f"{CELLS} cells[0].model.sharedModel.setSource('# not saved yet')")
    page.click("[data-jp-item-name=hand-in] jp-button")
    file = page.wait("the saved file", lambda: next(tmp_path.glob("*.ipynb"), None))
    assert "# not saved yet" in [cell["source"] for cell in json.loads(file.read_text(encoding="utf-8"))["cells"]]
