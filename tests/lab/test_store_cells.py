"""The cells with which a lab ends on the store print what their text says, in both engines. A browser simulates."""

import re
from itertools import product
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
    "02 starter": r"^([3-9]|\d\d+) requests have arrived again\n30 increments were acknowledged, and the counter is 30",
    "04 starter": r"the master is (n\d)\nfrom \1 to 8 nodes",
    "05 starter": r"n4 was suspected by n\d.*n5 was suspected by n\d.*"
    r"(n4 is offline and n5 is offline.*){3}(n4 is online and n5 is offline.*){3}",
    "07 starter": r"token 1\n.*token 2\n.*commit is refused.*the report is by Bob",
    "11 starter": r"killed the coordinator (n\d), while (?!\1)n\d holds the lock.*': 90, '\w+': 110",
    "12 starter": r"killing (n\d), the leader of (shard \d)(?=.*leader (n\d) -> \3, term (\d+) -> \4\n)"
    r".*\2: leader \1 -> (?!\1)n\d.*Alice has 100",
    "13 starter": r"[Hh]int.*(Log does not pass.*){3}",
    "13 reference": LOST_FILE,
    "13 second": LOST_FILE,
    "13 third": LOST_FILE,
    "13 with_calls": LOST_FILE,
    "13 without_init": LOST_FILE,
    "16 starter": r"^(\d+) increments were acknowledged\n\1 is the sum.*-> .*n[45]",
}
SHOWN_IN_VIEW = {
    "04": "rumour = store_view.follow_rumour('n8')\n"
    "print('from', rumour.arrivals[0].node, 'to', len(rumour.arrivals), 'nodes')",
}
"""Code that prints an effect which the lab's text announces for the view."""

QUICK = ("02 starter", "launch")
RUNS = [
    pytest.param(*run, marks=() if run == QUICK else pytest.mark.slow)
    for run in product(EXPECTED, ["simulate", "launch"])
]


def source_of(lab, solution):
    if solution != "without_init":
        return (lab.folder / f"{solution}.py").read_text(encoding="utf-8")
    source = source_of(lab, "reference").replace("def __init__(self, me", "def set_up(self, me")
    return re.sub(r"def on_start\(self\).*\n", r"\g<0>        self.set_up(self.me)\n", source)


@pytest.mark.processes
@pytest.mark.timeout(300)
@pytest.mark.parametrize(("case", "engine"), RUNS)
def test_the_cells_show_the_topic_of_the_lab(case, engine):
    number, solution = case.split()
    lab = load_lab(LABS, number)
    notebook = nbformat.read(lab.folder / f"{lab.name}.ipynb", as_version=4)
    starter, *others = [cell for cell in notebook.cells if cell.cell_type == "code"]
    if solution != "starter":
        starter.source = source_of(lab, solution)
    closing = [cell for cell in others if cell.id.startswith("store-")]
    if number in SHOWN_IN_VIEW:
        closing.insert(-1, nbformat.v4.new_code_cell(SHOWN_IN_VIEW[number]))
    for cell in closing:
        cell.source = cell.source.replace("gs.launch(", f"gs.{engine}(")
    notebook.cells = [starter, nbformat.v4.new_code_cell("import gostore as gs"), *closing]
    nbclient.execute(notebook, cwd=str(lab.folder), kernel_name="python3", timeout=200)
    printed = "".join(output.get("text", "") for cell in closing for output in cell.outputs)
    print(printed)
    assert re.search(EXPECTED[case], printed, re.DOTALL)
    if (number, engine) == ("11", "simulate"):  # On a busy machine, a real kill may come after the decision.
        assert "resolved the transaction: abort" in printed
