"""Completion in bash: the paths of a cluster as one word each, ready for the next name after a directory."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from gostore.cli import main

ASK = """
compopt() { echo "option $2"; }
source <(cat completion.sh)
COMP_WORDS=(gostore fs cat "$1"); COMP_CWORD=3
_gostore_completion ./answer
printf '%s\\n' "${COMPREPLY[@]}"
"""


@pytest.mark.parametrize(
    ("typed", "answer", "shown"),
    [
        ("/t", "plain,/t a/", ["option nospace", r"/t\ a/"]),
        ("/t", "plain,/t a/\nplain,/t,b", [r"/t\ a/", r"/t\,b"]),
        ('"/t', "plain,/t a.txt", ["/t a.txt"]),
        ("ver", "plain,versions", ["versions"]),
    ],
)
def test_paths_are_escaped_and_directories_go_on(tmp_path: Path, typed: str, answer: str, shown: list[str]) -> None:
    script = CliRunner().invoke(main, ["completion", "bash"]).output
    (tmp_path / "completion.sh").write_text(script)
    (tmp_path / "answer").write_text(f"#!/bin/sh\ncat <<'END'\n{answer}\nEND\n")
    (tmp_path / "answer").chmod(0o755)
    done = subprocess.run(["bash", "-c", ASK, "bash", typed], cwd=tmp_path, capture_output=True, text=True, check=True)
    assert done.stdout.splitlines() == shown
