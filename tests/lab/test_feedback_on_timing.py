"""Labs wait for a correct class that is slow, and name the cause when late messages break a wrong one."""

import ast
import asyncio
import json
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

import gostore as gs
from gostore.lab import class_under_test, grade, load_lab, proof
from gostore.lab.labs import load_module

LABS = Path(__file__).parents[2] / "labs"


@pytest.mark.parametrize(
    ("name", "result", "expected"),
    [
        ("02", "len(cluster.delivered('n2'))", 5),
        ("04", "list(heard.values())", [["the library is open"]] * 5),
        ("14", "['the truth' in str(cluster.delivered(node)) for node in ('n1', 'n2', 'n3')]", [True] * 3),
    ],
)
def test_the_cell_on_real_processes_waits_for_slow_messages(name, result, expected):
    lab = load_lab(LABS, name)
    cells = json.loads((lab.folder / f"{lab.name}.ipynb").read_text("utf-8"))["cells"]
    (source,) = (text for cell in cells if f"gs.launch({lab.class_name}" in (text := "".join(cell["source"])))
    names = {
        "gs": SimpleNamespace(launch=partial(gs.simulate, seed=1, latency=0.6)),
        "equivocate": lambda cluster: cluster.sleep(0),
        lab.class_name: getattr(load_module(lab.folder, "reference"), lab.class_name),
    }
    asyncio.run(eval(compile(source, "<cell>", "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names))
    assert eval(result, names) == expected


@pytest.mark.slow
def test_an_early_abort_and_a_duplicate_get_their_own_hints():
    lab = load_lab(LABS, "11")
    mistakes = [mistake for mistake in proof.mistakes_of(lab) if mistake.check == "a_transfer_counts_once"]
    assert any("abort" in mistake.hint for mistake in mistakes)
    for mistake in mistakes:
        source = mistake.applied_to(lab.reference.read_text("utf-8"))
        (result,) = grade(lab, source, seeds=1, trusted=True, only=[mistake.check]).checks
        assert (result.points, result.hint) == (0, mistake.hint)


@pytest.mark.slow
def test_a_follower_that_always_truncates_learns_why_the_messages_never_stop(monkeypatch):
    monkeypatch.setattr(class_under_test, "CALLBACKS_MAX", 20_000)
    lab = load_lab(LABS, "13")
    source = lab.reference.read_text("utf-8").replace("[index:last_new_index] != entries", "[index:] != entries")
    # This leader is correct: it retries at once, and trusts what a follower has acknowledged.
    source = source.replace(" and next_index < self.next_index[sender]:", ":")
    source = source.replace("[sender] = next_index", "[sender] = max(next_index, self.match_index[sender] + 1)")
    (result,) = grade(lab, source, seeds=1, trusted=True, only=["all_logs_agree"]).checks
    assert result.points == 0
    assert "AppendRejected" in result.message
    assert "truncate its log only at a conflict" in result.hint
