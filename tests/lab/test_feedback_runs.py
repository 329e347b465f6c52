"""A feedback page shows the decisive steps of a failing run."""

from html import unescape

import pytest

import gostore as gs
from gostore.lab.results import GradedCheck
from gostore.lab.ui.notebook_interface import redraw_failure


@pytest.mark.slow
def test_the_excerpt_of_a_long_run_has_the_deletion_and_the_restart_that_undoes_it(tmp_path):
    lab = gs.lab("13").lab
    keeps_tail = "self.voted_for, self.log + (self.me.saved or [[]])[-1][len(self.log) :]])"
    file = tmp_path / "ann.py"
    file.write_text(lab.reference.read_text("utf-8").replace("self.voted_for, self.log])", keeps_tail), "utf-8")
    page = redraw_failure(lab, file, GradedCheck("uncommitted_entries_are_replaced", 0, 2, 1, "", ""))
    (tmp_path / "run.html").write_text(page, "utf-8")
    excerpt, whole = unescape(page).split("<details>")
    assert "log loses" in excerpt
    assert "restarts, and has gained entries in `log`" in excerpt
    assert 2 * len(excerpt) < len(whole)
