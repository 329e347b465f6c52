"""A real interrupt ends the grading of every kind of lab, and never becomes a score.

Each grader is a process of its own, because the searches treat an interrupt differently under pytest.
"""

import os
import signal
import subprocess
import sys
from textwrap import dedent

import pytest

pytestmark = pytest.mark.skipif(os.name == "nt", reason="Windows cannot send Ctrl-C to one process")

GRADER = """
    import os, signal, sys
    import gostore as gs
    from gostore.cli import main
    from gostore.lab.sandbox.client import SandboxProcess

    name, moment, way = sys.argv[1:]
    ask, asked = SandboxProcess.ask, 0

    def ask_and_interrupt(*args, **keywords):
        global asked
        asked += 1
        if asked == int(moment):
            os.write(1, b"interrupting ")  # The grader silences `print`.
            os.killpg(0, signal.SIGINT)  # A terminal and Jupyter both signal the whole group.
        return ask(*args, **keywords)

    SandboxProcess.ask = ask_and_interrupt
    signal.signal(signal.SIGINT, signal.default_int_handler)
    if way == "terminal":
        main(["lab", "grade", name, "--reference"])
    lab = gs.lab(name)
    try:
        print(lab.grade(lab.lab.reference))
    except KeyboardInterrupt:
        print("stopped")
"""


def run_in_own_group(program, *arguments):
    command = [sys.executable, "-c", dedent(program), *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, start_new_session=True, check=False, timeout=300)


@pytest.mark.parametrize(
    ("name", "moment", "way"),
    [
        pytest.param(name, moment, way, marks=[] if (name, moment, way) == ("24", 40, "cell") else pytest.mark.slow)
        for name in ("03", "07", "23", "24")  # a class, a protocol, functions on the store, and a service
        for moment in (1, 40, 400)  # the number of the request to the sandbox
        for way in ("terminal", "cell")
    ],
)
def test_an_interrupt_stops_the_grading(name, moment, way):
    done = run_in_own_group(GRADER, name, moment, way)
    expected = (["interrupting"], 128 + signal.SIGINT) if way == "terminal" else (["interrupting", "stopped"], 0)
    assert (done.stdout.split(), done.returncode) == expected, done.stderr


def test_a_check_that_catches_the_interrupt_gives_no_score(five):
    (five.folder / "checks.py").write_text(
        dedent("""
        import signal
        from contextlib import suppress
        from gostore.lab import check

        @check(points=1, hint="none")
        def is_interrupted(cls, rng):
            with suppress(KeyboardInterrupt):
                signal.raise_signal(signal.SIGINT)
            raise AssertionError("the interrupt has spoiled this check")
        """)
    )
    program = """
        import signal, sys, pathlib
        from gostore.lab import grade, load_lab

        signal.signal(signal.SIGINT, signal.default_int_handler)
        print(grade(load_lab(pathlib.Path(sys.argv[1]), "20"), "class Five: ...", unconfined=True))
    """
    done = run_in_own_group(program, five.folder.parent)
    assert (done.stdout, done.returncode) == ("", -signal.SIGINT)


WATCHER = """
    import dataclasses, os, signal
    from IPython.core.interactiveshell import InteractiveShell
    import gostore as gs
    from gostore.lab.sandbox.store_session import StoreSession

    signal.signal(signal.SIGINT, signal.default_int_handler)
    shell, lab = InteractiveShell.instance(), gs.lab("24")
    lab.lab = dataclasses.replace(lab.lab, checks=lab.lab.checks[:1])
    solution = lab.lab.reference.read_text(encoding="utf-8")
    shell.run_cell(solution, store_history=True)
    watcher = lab.watch(shell.user_ns["Shop"])
    print(repr(watcher).splitlines()[0])
    StoreSession.count_call = lambda *args: os.killpg(0, signal.SIGINT)
    shell.run_cell(solution.replace("nearby", "local"), store_history=True)
    print(*repr(watcher).splitlines()[:2], sep="\\n")
"""


@pytest.mark.slow
def test_watch_marks_its_grade_as_outdated_after_an_interrupt(tmp_path, monkeypatch):
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    before, notice, after = run_in_own_group(WATCHER).stdout.splitlines()
    assert notice.startswith("Not current.")
    assert before == after
