"""``make newest`` fails if a README's cell has another output, or if its selection names nothing."""

import pytest
from nbformat import v4

from docs.examples import Example
from tests.project.newest_dependencies import copy_notebooks, wrong_outputs


@pytest.mark.parametrize(("result", "is_right"), [("30", True), ("70", False)])
def test_a_cell_must_show_the_output_of_the_page(result, is_right):
    outputs = [
        v4.new_output("stream", name="stderr", text="a warning\n"),
        v4.new_output("stream", name="stdout", text="offline\n"),
        v4.new_output("execute_result", {"text/plain": result}),
    ]
    example = Example("python", "", 1, "offline\n30")
    assert (wrong_outputs([example], [v4.new_code_cell(outputs=outputs)]) == []) == is_right


def test_a_pattern_without_a_notebook_is_refused(tmp_path):
    assert copy_notebooks(tmp_path / "a", ["notebooks/01_*"], is_old=False) == ["notebooks/01_first_cluster.ipynb"]
    with pytest.raises(SystemExit, match="notebooks/99_"):
        copy_notebooks(tmp_path / "b", ["notebooks/01_*", "notebooks/99_*"], is_old=False)
