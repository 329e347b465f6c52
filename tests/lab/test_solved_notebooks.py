"""Every lab's notebook runs without an error, each cell twice, when a correct solution replaces its starter class.

nbval runs the notebooks as they are shipped, with the starter.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from gostore.lab import Lab, find_labs

LABS = Path(__file__).parents[2] / "labs"
CELL_TIMEOUT_S = 200

FULL_GRADING = re.compile(r"^gs\.lab\([^()]*\)\.(?:grade|watch)\(\w+\)$", re.MULTILINE)
"""These lines take most of a notebook's time and are skipped, as ``test_full_marks.py`` grades each reference."""

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


def errors_in_notebook(lab: Lab, solution: str) -> list[str]:
    """Run the lab's notebook in a new kernel with ``solution`` in the starter's cell, and return its error outputs."""
    import nbclient
    import nbformat

    notebook = nbformat.read(lab.folder / f"{lab.name}.ipynb", as_version=4)
    cells = [cell for cell in notebook.cells if cell.cell_type == "code"]
    for cell in cells:
        cell.source, cell.outputs = FULL_GRADING.sub("", cell.source), []
    definition = re.compile(rf"^(class|(async )?def) {lab.class_name}\b", re.MULTILINE)
    starter = next(cell for cell in cells if definition.search(cell.source))
    starter.source = solution
    notebook.cells = cells = [nbformat.v4.new_code_cell(cell.source) for cell in cells for _ in range(2)]
    nbclient.execute(notebook, cwd=str(lab.folder), kernel_name="python3", timeout=CELL_TIMEOUT_S, allow_errors=True)
    return [
        f"cell {cells.index(cell) // 2}: {output.ename}: {output.evalue}"
        for cell in cells
        for output in cell.outputs
        if output.output_type == "error"
    ]


@pytest.mark.parametrize("lab", find_labs(LABS), ids=lambda lab: lab.name)
def test_the_notebook_runs_with_the_reference_solution(lab: Lab) -> None:
    assert errors_in_notebook(lab, lab.reference.read_text(encoding="utf-8")) == []
