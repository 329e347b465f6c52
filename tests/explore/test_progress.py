"""A long search shows its progress to a person who is watching, and removes the line afterwards."""

from __future__ import annotations

import re
import sys

import pytest
from jupyter_client.manager import run_kernel

import gostore as gs
from gostore.common.system import progress_line
from gostore.experiments.bench.explore import TWO_PHASE, Instance
from gostore.explore import progress

SPEC = Instance(TWO_PHASE, 3).specification()
LINE = r"[\d,]+ states explored, \d+ queued, at most \d+ s more"


@pytest.mark.parametrize("threshold", ["WATCHED_STATES", "WATCHED_S"])
def test_a_terminal_shows_a_large_or_slow_search(monkeypatch, capsys, threshold):
    monkeypatch.setattr(progress, threshold, 0)
    gs.explore(SPEC)
    assert not capsys.readouterr().err
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    gs.explore(SPEC, simulations=0)
    assert re.fullmatch(rf"(\r{LINE} *)+\r +\r", capsys.readouterr().err)


def test_a_short_search_shows_nothing(monkeypatch, capsys):
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    gs.explore(SPEC)
    assert not capsys.readouterr().err


def test_a_notebook_updates_one_output_and_empties_it(monkeypatch):
    shown = []

    class Output:
        def __init__(self, html, display_id):
            self.update(html)

        def update(self, html, metadata=None):
            shown.append(html.data)

    monkeypatch.setattr(progress, "WATCHED_STATES", 0)
    monkeypatch.setattr(progress_line, "is_notebook", lambda: True)
    monkeypatch.setattr("IPython.display.display", Output)
    gs.explore(SPEC)
    assert re.fullmatch(LINE, shown[0])
    assert not shown[-1]


@pytest.mark.slow
@pytest.mark.parametrize("has_user", [True, False])
def test_a_kernel_shows_progress_only_to_a_user(has_user):
    cell = """
import gostore as gs
from gostore.experiments.bench.explore import TWO_PHASE, Instance
from gostore.explore import progress
progress.WATCHED_S = 0
assert gs.explore(Instance(TWO_PHASE, 3).specification())
"""
    messages = []
    with run_kernel() as client:
        reply = client.execute_interactive(cell, allow_stdin=has_user, output_hook=messages.append, timeout=300)
    assert reply["content"]["status"] == "ok"
    assert any(message["msg_type"] == "display_data" for message in messages) == has_user
