"""A notebook that never imports GoStore gets the same verdicts and reports with and without the pytest plugin."""

import random
import re
import subprocess
import sys

import pytest
from nbformat import v4, write

PAIRS = 500
TEXTS = [
    "",
    "{}",
    "share: 0.66666666{}\n",
    "<breakpoint at 0x{}f>",
    "<worker {} at 0x7f00>",
    "job  cpu_s\n  a   {}.25\n",
    "<table><tr><th>cpu_s</th></tr><tr><td>{}</td></tr></table>",
    "/tmp/{}.py:3: UserWarning: careful\n",
    "<!--gostore-volatile-->{}<!--/gostore-volatile-->",
    '<table class="gostore-result">{}</table>',
    '<svg data-saved-view="">{}</svg>',
    "<ClusterView of {} nodes>",
    "A transaction has written nothing yet: {}\n",
    "Reader{}.open() got an unexpected keyword argument 'mode'",
    "'Reader' object has no attribute 'x'. Try {}",
    "{{'mtime_ms': 170000000000{}, 'voters': ['127.0.0.1:8080']}}",
]
KINDS = ["stdout", "stderr", "text/plain", "text/html", "image/svg+xml", "error"]
RAISES = {"tags": ["raises-exception"]}
SANITIZER = "[workers]\nregex: <worker \\d+ at 0x[0-9a-f]+>\nreplace: WORKER\n"


def saved_output(kind, text):
    if kind == "error":
        return v4.new_output("error", ename="TypeError", evalue=text, traceback=[])
    if kind.startswith("std"):
        return v4.new_output("stream", name=kind, text=text)
    return v4.new_output("display_data", {kind: text})


def statement(kind, text):
    if kind == "error":
        return f"raise TypeError({text!r})"
    if kind.startswith("std"):
        return f"print({text!r}, end='', file=sys.{kind})"
    return f"display({ {kind: text}!r}, raw=True)"


def random_cell(seed):
    """Return a cell whose new outputs are its saved ones, some of them changed or missing on one side."""
    rng = random.Random(seed)
    saved, statements = [], ["import sys"]
    for kind in sorted(rng.sample(KINDS, rng.randint(1, 2)), key=KINDS.index):
        text = rng.choice(TEXTS)
        change = rng.choice(["none", "none", "none", "number", "number", "not saved", "not shown"])
        if change != "not saved":
            saved.append(saved_output(kind, text.format(1)))
        if change != "not shown":
            statements.append(statement(kind, text.format(2 if change == "number" else 1)))
    return v4.new_code_cell("\n".join(statements), execution_count=1, outputs=saved, metadata=RAISES)


def validate(folder, *options):
    """Return the verdict on each cell, and the reports of the failures."""
    command = [sys.executable, "-m", "pytest", "-v", "--nbval", "--nbval-current-env", "--nbval-sanitize-with=rules"]
    output = subprocess.run([*command, *options], cwd=folder, capture_output=True, text=True, check=False).stdout
    reports = output.partition("= FAILURES =")[2].partition("= short test summary")[0]
    return re.findall(r"(?m)^other\S*::Cell \d+ (PASSED|FAILED)", output), reports.splitlines()


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_the_plugin_changes_no_verdict_and_no_report(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTHONHASHSEED", "0")  # nbval's reports contain sets.
    traces = "import os\nraise TypeError([name for name in [*os.environ, *sys.modules] if 'gostore' in name.lower()])"
    listing = v4.new_code_cell(traces, execution_count=1, outputs=[saved_output("error", "")], metadata=RAISES)
    cells = [*map(random_cell, range(PAIRS)), listing]
    write(v4.new_notebook(cells=cells), tmp_path / "other.ipynb")
    (tmp_path / "rules").write_text(SANITIZER)
    verdicts, reports = validate(tmp_path, "-p", "no:gostore_nbval")
    assert len(verdicts) == len(cells)
    assert min(verdicts.count("PASSED"), verdicts.count("FAILED")) > PAIRS / 4
    verdicts_with_plugin, reports_with_plugin = validate(tmp_path)
    assert verdicts_with_plugin == verdicts
    assert reports_with_plugin == reports
