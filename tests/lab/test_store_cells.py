"""The cells with which a lab ends on the store print what their text says, in both engines. A browser simulates."""

import re
from pathlib import Path

import nbclient
import nbformat
import pytest

from gostore.lab import load_lab

LABS = Path(__file__).parents[2] / "labs"
LOST_FILE = (
    r"was (n\d) and is now (?!\1)n\d.*after the crash.*"
    r"Log keeps \['/notes.txt', '/thesis.txt'\]\nHastyLog keeps \['/notes.txt'\]"
)
EXPECTED = {
    "01 starter": r"does not pass.*\n0 copies have moved",
    "01 reference": r"\n\d\d of 120 copies have moved\n\d+ copies have moved, to \['n6'\]",
    "02 starter": r"30 increments were acknowledged, and the counter is 30",
    "04 starter": r"the master is n\d",
    "05 starter": r"(n4 is offline and n5 is offline.*){3}(n4 is online and n5 is offline.*){3}",
    "07 starter": r"commit is refused.*the report is by Bob",
    "11 starter": r"killed the coordinator.*'alice': 90, 'bob': 110",
    "12 starter": r"killing (n\d), the leader of (shard \d).*\2: leader \1 -> (?!\1)n\d.*Alice has 100",
    "13 starter": r"(Log does not pass.*){3}",
    "13 reference": LOST_FILE,
    "13 second": LOST_FILE,
    "13 third": LOST_FILE,
    "13 with_calls": LOST_FILE,
    "16 starter": r"^(\d+) increments were acknowledged\n\1 is the sum.*-> .*n[45]",
}


@pytest.mark.slow
@pytest.mark.processes
@pytest.mark.timeout(300)
@pytest.mark.parametrize("engine", ["simulate", "launch"])
@pytest.mark.parametrize("case", EXPECTED)
def test_the_cells_show_the_topic_of_the_lab(case, engine):
    number, solution = case.split()
    lab = load_lab(LABS, number)
    notebook = nbformat.read(lab.folder / f"{lab.name}.ipynb", as_version=4)
    starter, *others = [cell for cell in notebook.cells if cell.cell_type == "code"]
    if solution != "starter":
        starter.source = (lab.folder / f"{solution}.py").read_text(encoding="utf-8")
    closing = [cell for cell in others if cell.id.startswith("store-")]
    for cell in closing:
        cell.source = cell.source.replace("gs.launch(", f"gs.{engine}(")
    notebook.cells = [starter, nbformat.v4.new_code_cell("import gostore as gs"), *closing]
    nbclient.execute(notebook, cwd=str(lab.folder), kernel_name="python3", timeout=200)
    printed = "".join(output.get("text", "") for cell in closing for output in cell.outputs)
    print(printed)
    assert re.search(EXPECTED[case], printed, re.DOTALL)
    if (number, engine) == ("11", "simulate"):  # On a busy machine, a real kill may come after the decision.
        assert "resolved the transaction: abort" in printed
