"""A small repository in which the tests make changes and run pytest."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.selection import record

ROOT = Path(__file__).parents[2]


class Repository:
    def __init__(self, root):
        self.root = root
        self.git("init", "--quiet", "--initial-branch=main")
        self.write({".gitignore": "__pycache__\nbuild\n.*_cache\n"})
        self.write({"pytest.ini": "[pytest]\nmarkers =\n  slow\n  sweep\n"})

    def git(self, *arguments):
        author = ["-c", "user.name=Tester", "-c", "user.email=tester@example.org", "-c", "commit.gpgsign=false"]
        command = ["git", *author, *arguments]
        return subprocess.run(command, cwd=self.root, check=True, capture_output=True, text=True).stdout.strip()

    def write(self, files):
        for path, text in files.items():
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            (self.root / path).write_text(text, encoding="utf-8")

    def replace(self, path, old, new):
        text = (self.root / path).read_text("utf-8")
        assert old in text
        self.write({path: text.replace(old, new)})

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--quiet", "--allow-empty", "--message=change")
        return self.git("rev-parse", "HEAD")

    def write_record(self, known):
        (self.root / record.FILE).parent.mkdir(parents=True, exist_ok=True)
        known.write(self.root / record.FILE)

    def pytest(self, *options, python=sys.executable):
        """Run pytest with this project's plugins, and return the finished process."""
        search_path = os.pathsep.join([str(ROOT), str(Path(pytest.__file__).parents[1])])
        environment = os.environ | {"PYTHONPATH": search_path, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        environment.pop("PYTEST_ADDOPTS", None)
        plugins = ["-p", "xdist.plugin", "-p", "pytest_timeout", "-p", "tests.selection.time_limit"]
        command = [python, "-m", "pytest", "--import-mode=importlib", *plugins, *options]
        return subprocess.run(command, cwd=self.root, env=environment, capture_output=True, text=True, check=False)


@pytest.fixture
def repository(tmp_path):
    (tmp_path / "clone").mkdir()
    return Repository(tmp_path / "clone")
