"""``gostore experiment run``: sweeps from a file."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner

from gostore.cli import main

FUNCTION = """
import gostore as gs

def reads(seed, nodes):
    if nodes == 9 and seed == 1:
        raise RuntimeError("no")
    return {"messages": 4 * nodes}
"""


def run(*arguments):
    return CliRunner().invoke(main, ["experiment", "run", *map(str, arguments), "--json"])


def test_a_toml_file_makes_a_table_and_a_figure(tmp_path):
    (tmp_path / "reads_of_a_toml.py").write_text(FUNCTION)
    file = tmp_path / "reads.toml"
    text = """
        function = "reads_of_a_toml.py:reads"
        seeds = 3
        file = "rows.jsonl"
        [settings]
        nodes = [3, 9]
        [plot]
        x = "nodes"
        y = "messages"
        output = "reads.svg"
    """
    file.write_text(text, encoding="utf-8-sig")  # as some editors save it
    result = run(file)
    assert result.exit_code == 0, result.output
    figures = json.loads(result.stdout.splitlines()[-1])
    assert (figures["rows"], figures["failed"]) == (6, 1)
    assert figures["wall_s"] > 0
    assert (tmp_path / "rows.jsonl").read_text().count("\n") == 6
    assert "<svg" in (tmp_path / "reads.svg").read_text()


def test_a_mistake_in_the_figure_is_named_before_the_work(tmp_path):
    (tmp_path / "reads_for_a_figure.py").write_text(FUNCTION)
    text = 'function = "reads_for_a_figure.py:reads"\nfile = "rows.jsonl"\nsettings.nodes = 3\nplot.colour = "red"\n'
    (tmp_path / "reads.toml").write_text(text)
    assert "setting plot.colour does not exist" in run(tmp_path / "reads.toml").output
    assert not (tmp_path / "rows.jsonl").exists()


@pytest.mark.slow
def test_a_python_file_is_a_script(tmp_path):
    file = tmp_path / "study.py"
    file.write_text(FUNCTION + "\ngs.sweep(reads, nodes=[3, 5], seeds=2)\ngs.sweep(reads, nodes=7, seeds=2)\n")
    assert json.loads(run(file).stdout.splitlines()[-1])["rows"] == 6


@pytest.mark.parametrize(
    ("name", "text", "says"),
    [
        ("a.toml", "functions = 1", "setting functions does not exist"),
        ("a.toml", "seeds = 3", "expected FILE.py:NAME"),
        ("a.toml", "function = 'json:nothing'", "json has no function 'nothing'"),
        ("a.toml", "function = ", "a.toml"),
        ("a.py", "x = 1", "it does not call gs.sweep"),
        ("a.txt", "", "expected a Python"),
    ],
)
def test_mistakes_are_named(tmp_path, name, text, says):
    (tmp_path / name).write_text(text)
    result = run(tmp_path / name)
    assert result.exit_code == 1
    assert says in result.output


def test_a_file_with_the_name_of_another_module_is_named(tmp_path):
    (tmp_path / "queue.py").write_text(FUNCTION)
    (tmp_path / "a.toml").write_text("function = 'queue.py:reads'")
    assert "queue has the name of another module; rename the file" in run(tmp_path / "a.toml").output
