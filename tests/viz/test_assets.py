"""Linking the front end's modules, and running a notebook with a view under nbval."""

import nbformat
import pytest

from docs.pictures.notebooks import store_outputs
from gostore.viz.assets import link_modules
from tests.support.kernel_sockets import run_nbval


@pytest.mark.parametrize("line", ["export default 1;", 'import * as b from "./b.js";', 'import { a } from "./a.js";'])
def test_a_module_that_cannot_be_linked_is_refused(tmp_path, line):
    (tmp_path / "a.js").write_text(f"{line}\nexport const a = 1;\n", encoding="utf-8")
    with pytest.raises(ValueError, match="cannot link"):
        link_modules('import { a } from "./a.js";', tmp_path)


@pytest.mark.slow
def test_nbval_passes_a_view_and_still_compares_other_outputs(tmp_path):
    cells = [
        "import os, gostore as gs\nclass A:\n    def on_start(self):\n        self.x = 1",
        "cluster = await gs.simulate(A, 3)\nview = cluster.view()\nview",
        "await cluster.faults.kill('n1')\nview.step(1)",
        "display(cluster.view(), cluster.view(color='x'))",
        "print(os.getpid())\ncluster.view()",
        "cluster.view() if get_ipython().execution_count > 1 else None  # nbval counts no cells",
        "await cluster.stop()",
    ]
    nbformat.write(nbformat.v4.new_notebook(cells=list(map(nbformat.v4.new_code_cell, cells))), tmp_path / "a.ipynb")
    store_outputs(tmp_path / "a.ipynb")
    result = run_nbval(tmp_path / "a.ipynb")
    assert result.stdout.startswith("....FF."), result.stdout
