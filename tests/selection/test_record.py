"""A record survives its file and a merge, and a recording sees copies, child processes and shared fixtures."""

import re
import subprocess
import sys
import venv

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.selection import probe
from tests.selection.conftest import ROOT
from tests.selection.record import Record, stable_name, with_journals
from tests.selection.records import record_of

contents = st.dictionaries(st.sampled_from("abcde"), st.tuples(st.just(1), st.sets(st.sampled_from("klmnopqrstuvw"))))


@given(earlier=contents, later=contents, is_reversed=st.booleans())
def test_a_merged_record_has_the_later_result_of_each_test(tmp_path_factory, earlier, later, is_reversed):
    file = tmp_path_factory.getbasetemp() / "record.xz"
    first, second = [record_of(earlier), record_of(later, recorded_at=1)][:: -1 if is_reversed else 1]
    first.merged_with(second).write(file)
    merged = Record.read(file)
    assert {test: (1, merged.functions_of(test)) for test in merged.tests} == earlier | later


def test_a_damaged_record_is_refused(tmp_path):
    (tmp_path / "record.xz").write_text("<<<<<<< HEAD")
    with pytest.raises(ValueError, match="is damaged"):
        Record.read(tmp_path / "record.xz")


def test_a_test_keeps_its_name_when_the_commit_changes_its_seed():
    assert stable_name("t[1000003-a]") == stable_name("t[17777215-a]") != stable_name("t[3-a]")


SOURCE = """
def plain(): pass
def in_fixture(): pass
def in_child(): pass
def in_server(): pass

class Node:
    def on_start(self):
        (lambda: None)()
"""
TESTS = """
import os, runpy, subprocess, sys, pytest

FILE = os.path.abspath("gostore/sample.py")
sample = runpy.run_path(FILE)
LOAD = f"import os, runpy; sample = runpy.run_path({FILE!r})\\n"

@pytest.fixture(scope="module")
def shared(): sample["in_fixture"]()

@pytest.fixture(scope="module")
def server():
    code = LOAD + "while input(): print(sample['in_server'](), flush=True)"
    with subprocess.Popen([sys.executable, "-c", code], stdin=-1, stdout=-1, bufsize=0) as process:
        yield lambda: (process.stdin.write(b"call\\n"), process.stdout.readline())
        process.stdin.write(b"\\n")

@pytest.mark.parametrize("case", [1, 2])
def test_plain(case): sample["plain"]()

@pytest.mark.parametrize("case", [1, 2])
def test_fixture(shared, case): pass

def test_copy(): exec(compile(open(FILE).read() + "Node().on_start()", "<policy Node>", "exec"), {})

def test_killed_child_without_variables():
    subprocess.run([sys.executable, "-c", LOAD + "sample['in_child'](); os.kill(os.getpid(), 9)"], env={})

@pytest.mark.sweep
def test_seeds(): pass

def test_failing(): assert os.path.exists("repaired")

@pytest.mark.parametrize("case", [1, 2])
def test_server(server, case): server()
"""


@pytest.mark.skipif(sys.version_info < (3, 13) or sys.platform != "linux", reason="recording needs Python 3.13")
@pytest.mark.parametrize("workers", ["-n0", "-n2"])
def test_a_recording_sees_all_code_of_a_test_and_resumes(repository, tmp_path, workers):
    venv.create(tmp_path / "venv", symlinks=True)
    python = tmp_path / "venv/bin/python"
    subprocess.run([python, "-P", probe.__file__], check=True)
    repository.write({"gostore/sample.py": SOURCE, "tests/test_sample.py": TESTS})
    journals = repository.root / "build/record"

    def run(known):
        options = ["-p", "tests.selection.recorder", f"--journals={journals}", "-m", "not sweep", workers]
        return repository.pytest(*options, python=python).stdout, with_journals(known, journals, repository.root)

    outdated = ["tests/test_sample.py::test_deleted", "tests/test_sample.py::test_seeds", "tests/gone.py::test"]
    output, known = run(record_of({test: (1, []) for test in outdated}))
    assert "1 failed, 8 passed" in output
    executed = {
        test.partition("::test_")[2]: {
            name.partition("::")[2] for name in known.functions_of(test) if "gostore" in name
        }
        for test in known.tests
    }
    assert executed == {
        **{f"plain[{case}]": {"plain"} for case in (1, 2)},
        **{f"fixture[{case}]": {"in_fixture"} for case in (1, 2)},
        **{f"server[{case}]": {"in_server"} for case in (1, 2)},
        "copy": {"Node.on_start"},
        "killed_child_without_variables": {"in_child"},
    }
    repository.write({"repaired": ""})
    output, known = run(known)
    assert " 1 passed" in output
    assert len(known.tests) == 9


def test_the_plugins_of_make_record_work_together():
    plugins = re.search(r"^plugins=\((.+)\)$", (ROOT / ".ci/record").read_text(encoding="utf-8"), re.MULTILINE)[1]
    options = ["-p", "no:nbval", "-p", "no:cacheprovider", "--minutes=5"]
    command = [sys.executable, "-m", "pytest", *plugins.split(), *options, "tests/core/test_hlc.py"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert " passed" in done.stdout
