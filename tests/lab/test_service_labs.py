"""Labs of the kind "service": a student's program runs in the sandbox, and the store in the grader."""

import asyncio
import gc
import json
import re
import runpy
import sys
import weakref
import zipfile
from contextlib import closing, suppress
from pathlib import Path
from textwrap import dedent
from types import ModuleType

import pytest
from click.testing import CliRunner

import gostore as gs
from gostore.cli import main as command_line
from gostore.common.errors import BadRequest, NotSupported
from gostore.common.system import progress_line
from gostore.common.usercode.capture.from_text import Cell
from gostore.common.usercode.runtime.silencing import quiet
from gostore.lab import Check, Hint, OpenLab, Wrong, class_under_test, grade, load_lab, prove, skeleton
from gostore.lab.checks import Draws
from gostore.lab.grading.grader import run_check
from gostore.lab.handout import check_starter_notebook, handout
from gostore.lab.lms import gradescope
from gostore.lab.lms.nbgrader_export import write_assignment
from gostore.lab.lms.submitter_identity import seed_of
from gostore.lab.sandbox import client, store_session
from gostore.lab.sandbox.store_handles import STORE_SERVICES
from gostore.lab.service_under_test import ServiceSubject
from gostore.lab.submissions import extract_class_source, read_submission
from gostore.lab.ui.live_program import capture_program
from gostore.lab.ui.notebook_interface import redraw_failure
from gostore.lab.ui.service_run import ServiceRun

STORE = {"db": {"shards": 1}}
HEAD = "import asyncio, os, sys, threading, time\nimport gostore as gs\n"
ALWAYS = ("if not await", "if True or await")
READS_A_NUMBER = """
    from gostore.lab import check

    @check(points=3, hint="Read it.")
    def reads(program, rng):
        number = rng.randrange(10**9)

        async def scenario(cluster):
            await cluster.db.create_container("c")
            await cluster.db.set("c", "k", number)
            assert await program.call("work", cluster.db) == number, f"the number is {number}"

        program.run(1, scenario, rng, services=[], db={"shards": 1})
"""


async def setup(cluster):
    await cluster.db.create_container("c")


def subject_for(text, *names):
    return closing(ServiceSubject(extract_class_source(HEAD + dedent(text), *(names or ["work"]))))


def failure(subject, function, hint="the check's hint"):
    return run_check(Check("one", 1, hint, function), subject, 1)[0]


def calling(name="work", handle="db", **options):
    def check(program, rng):
        async def scenario(cluster):
            return await program.call(name, getattr(cluster, handle))

        return program.run(1, scenario, rng, setup=setup, services=[], **STORE, **options)

    return check


@pytest.fixture
def rain(tmp_path):
    skeleton(tmp_path / "30_rain", service=True)
    return load_lab(tmp_path, "30")


@pytest.fixture(params=["sandbox", "browser"])
def anywhere(request, monkeypatch):
    """A browser has no processes, so the program runs in the grader's interpreter there."""
    monkeypatch.setattr(class_under_test, "IN_TAB", request.param == "browser")


def test_a_function_uses_the_handles_as_any_client_does(anywhere):
    text = """
        from dataclasses import dataclass
        MISSING = object()

        @dataclass
        class Report:
            keys: list

        async def work(db):
            await asyncio.gather(*(db.set("c", key, 1) for key in "ab"))
            async with db.watch("c", key="a") as watch, db.lock("l") as lock:
                async with db.transaction() as t:
                    await lock.check(t)
                    t.add("c", "a", 2)
                change = await anext(watch)
                try:
                    await asyncio.wait_for(db.lock("l").acquire(), 1)
                except TimeoutError:
                    pass
            async with asyncio.timeout(1), db.lock("l"):  # The cancelled attempt has left the queue.
                many = await db.get_many("c", (key for key in "ab"))
            is_missing = await db.get("c", "x", default=MISSING) is MISSING
            page = await db.scan_page("c")
            return change.value, many, is_missing, page.items, Report([key async for key in db.keys("c")]), {1}
    """
    with subject_for(text) as program:
        *plain, report, members = calling()(program, Draws(1))
        assert plain == [3, {"a": 3, "b": 1}, True, [("a", 3), ("b", 1)]]
        assert (report.keys, members) == (["a", "b"], {1})
        reads = [call.arguments for call in program.calls if call.name == "db.get"]
        assert [(read["key"], read["consistency"]) for read in reads] == [("x", "linearizable")]


def test_a_transaction_passes_on_the_very_result_or_exception_of_its_function(anywhere):
    text = """
        from collections import Counter, deque

        class NoFunds(Exception): ...

        async def work(db):
            async def refuse(t):
                t.set("c", "k", 1)
                raise error

            same = [await db.transact(lambda t: one) is one for one in (Counter("ab"), deque([1]), [], iter("a"), None)]
            for error in (NoFunds(3), KeyError("k"), gs.NotFound("k")):
                try:
                    await db.transact(refuse)
                except type(error) as caught:
                    same.append(caught is error)
            return same, await db.exists("c", "k")

        async def unhandled(db):
            def refuse(t):
                raise NoFunds(3)

            await db.transact(refuse)
    """
    with subject_for(text, "work", "unhandled") as program:
        assert calling()(program, Draws(1)) == ([True] * 8, False)
        assert failure(program, calling("unhandled")).text == "NoFunds: 3\n    line 23: raise NoFunds(3)"


@pytest.mark.parametrize("member", ["put_tree", "get", "sync_down", "_runner", "read_sync"])
def test_members_that_use_the_graders_disk_or_block_do_not_exist(member):
    with subject_for(f"async def work(fs):\n    fs.{member}") as program:
        wrong = failure(program, calling(handle="fs"))
    assert wrong.text.startswith(f"AttributeError: fs has no member {member!r}")
    assert wrong.hint == ServiceSubject.RAISED


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("while True: pass", "endless loop\n    line 4: while True: pass"),
        pytest.param("while True: await asyncio.sleep(0)", "endless loop", marks=pytest.mark.slow),
        ("time.sleep(1000)", "await asyncio.sleep(seconds)`\n    line 4: time.sleep(1000)"),
        ("sys.exit(3)", "exit(3)"),
        ("os._exit(0)", "it exited"),
        (
            "while True: await db.get('c', 'k')",
            "more than 50 calls in one run; does a loop repeat without a pause?\n    line 4",
        ),
        ("while True: await asyncio.sleep(0.001)", "more than 500 timers"),
        pytest.param("threading.Event().wait()", "is blocked", marks=pytest.mark.slow),
    ],
)
def test_a_runaway_program_fails_only_the_check_that_meets_it(body, reason, monkeypatch):
    monkeypatch.setattr(client, "ASLEEP_S_MAX", 1.0 if "threading" in body else client.ASLEEP_S_MAX)
    with subject_for(
        f"async def work(db):\n    {body}\nasync def other(db):\n    return 7", "work", "other"
    ) as program:
        wrong = failure(program, calling(calls_max=50))
        assert reason in wrong.text
        assert wrong.hint == ServiceSubject.STOPPED
        assert run_check(Check("two", 1, "", calling("other")), program, 1) == (None, 7)


@pytest.mark.parametrize(
    "error",
    ["OSError(2, 'x')", "NameError('x')", "asyncio.CancelledError()", "gs.NotFound('x')", "gs.InternalError('x')"],
)
def test_an_exception_of_the_student_is_a_failure_at_its_line(error):
    with subject_for(f"async def work(db):\n    raise {error}") as program:
        wrong = failure(program, calling())
    assert f"line 4: raise {error}" in wrong.text
    assert wrong.hint == ServiceSubject.RAISED


@pytest.mark.parametrize(
    ("body", "reason"),
    [
        ("await fs.truncate('/a', 10**10)", "size of fs.truncate exceeds the limit of 16 MiB\n    line 5"),
        ("await fs.write_at('/a', offset=10**10, content=b'x')", "offset of fs.write_at exceeds"),
        ("await fs.mkdir_many(f'/{n}' for n in range(20_000))", "each item of fs.mkdir_many\n    line 5"),
        ("await fs.write_many([('/a', '')] * 20_000)", "each item of fs.write_many"),
        ("[one async for one in fs.read_many(['/a'] * 20_000)]", "each item of fs.read_many"),
        ("await fs.truncate('/a', 1 << 20); [await fs.read('/a') for _ in range(9)]", "received more than 4 MiB"),
        ("for n in range(99): await fs.copy('/d', '/e', recursive=True); await fs.move('/e', f'/d/{n}')", "events"),
    ],
)
def test_a_few_huge_calls_do_not_exhaust_the_grader(body, reason, monkeypatch):
    monkeypatch.setattr(store_session, "ANSWERS_BYTES_MAX", 4 << 20)
    monkeypatch.setattr(store_session, "EVENTS_MAX", 3_000)
    with subject_for(
        f"async def work(fs):\n    await fs.write('/a', 'x'); await fs.mkdir('/d')\n    {body}"
    ) as program:
        wrong = failure(program, calling(handle="fs"))
    assert reason in wrong.text
    assert wrong.hint == ServiceSubject.STOPPED


@pytest.mark.parametrize("method", ["get_many", "set_many"])
def test_each_key_of_a_bulk_call_counts_as_a_call(method):
    with subject_for(f"async def work(db):\n    await db.{method}('c', dict.fromkeys(map(str, range(60))))") as program:
        assert f"each item of db.{method}" in failure(program, calling(calls_max=50)).text


def test_the_reads_of_iterators_are_in_the_story(anywhere):
    text = """
        async def work(fs):
            await fs.write_many([("/d/a", "one"), ("/d/b", "two"), ("/c", "three")])
            blocks = [block async for block in fs.stream("/c")]
            async for path, content in fs.read_many(["/d/a", "/d/b", "/c"]):
                blocks.append(content)
            return sorted(blocks)
    """
    with subject_for(text) as program:
        assert calling(handle="fs")(program, Draws(1)) == [b"one", b"three", b"three", b"two"]
        rows = [row for row in program.found.story if row.text.startswith(("fs.stream", "fs.read"))]
    assert [(row.text, row.lines[0].place) for row in rows] == [
        *[("fs.stream('/c')", "line 6")] * 2,
        ("fs.read_together(paths=['/d/a', '/d/b'])", "line 7"),
        ("fs.read('/c')", "line 7"),
    ]
    assert [row.result for row in rows[:2]] == ["yields 5 bytes", "ends"]


def test_the_stores_own_services_are_out_of_reach():
    text = """
        async def work(cluster):
            await cluster.call("n1", "admin", "ping")

        @gs.service("s")
        class Caller:
            async def on_start(self):
                await self.node.call("n1", "ping", service="admin")

        @gs.service("admin")
        class Namesake:
            def on_start(self): ...
    """

    def running(**options):
        async def scenario(cluster):
            assert set(cluster.running()["n1"].endpoint._dispatcher._runtimes) <= {"s", *STORE_SERVICES}
            await program.call("work", cluster)

        return failure(program, lambda program, rng: program.run(1, scenario, rng, **options, **STORE)).text

    with subject_for(text, "work", "Caller", "Namesake") as program:
        for options in ({"services": []}, {"services": ["Caller"]}, {"apps": {"app": "Namesake"}}):
            assert "'admin' is no name for a service of yours" in running(**options)


POLLS_AFTER_WRITING = """
    async def work(db):
        await db.set("c", "job7", "done")
        for number in range(40):
            await db.get("c", f"other{number}", default=None)
"""


@pytest.mark.parametrize("focus", [(), "job7", ["job7", "job8"]])
def test_a_short_story_has_the_calls_in_the_focus_of_its_failure(focus):
    def check(program, rng):
        async def scenario(cluster):
            await program.call("work", cluster.db)
            raise Wrong("the job is wrong", focus=focus)

        program.run(1, scenario, rng, setup=setup, services=[], **STORE)

    with subject_for(POLLS_AFTER_WRITING) as subject:
        story = failure(subject, check).story
    assert ("db.set('c', 'job7', 'done')" in story) == bool(focus)
    assert "'other39'" in story
    assert "'other20'" not in story


def test_a_run_begins_without_the_calls_of_earlier_runs_and_checks():
    counts = []

    def check(program, rng):
        async def scenario(cluster):
            counts.append(len(program.calls))
            await program.call("work", cluster.db)

        counts.append(len(program.calls))
        for _ in range(2):
            program.run(1, scenario, rng, setup=setup, services=[], **STORE)
        counts.append(len(program.calls))

    with subject_for("async def work(db):\n    await db.set('c', 'k', 1)") as program:
        assert [failure(program, check), failure(program, check)] == [None, None]
    assert counts == [0, 0, 0, 1] * 2


@pytest.mark.parametrize(
    ("fault", "outcome", "value"), [("refused", "Unavailable", 1), ("timeout", "Timeout", 2), (None, None, 2)]
)
def test_a_scenario_gives_the_students_next_fitting_call_a_fault(fault, outcome, value):
    text = """
        async def work(db):
            await db.set("c", "k", 1)
            await db.get("c", "k")
            try:
                await db.add("c", "k", 1)
            except gs.OUTAGE_ERRORS as error:
                return type(error).__name__
    """

    def check(program, rng):
        async def scenario(cluster):
            struck = asyncio.create_task(program.fault_at_call(fault, 1, lambda call: call.name == "db.add"))
            await asyncio.sleep(0)
            await cluster.db.add("c", "own", 1)  # The scenario's own calls are spared.
            seen.extend([await program.call("work", cluster.db), await cluster.db.get("c", "k")])
            seen.append((await struck).text)
            raise Wrong("the end")

        program.run(1, scenario, rng, setup=setup, services=[], **STORE)

    seen, hint = [], Hint("A call has failed.", "failed call")
    with subject_for(text) as program:
        wrong = failure(program, check, hint)
    assert seen == [outcome, value, "db.add('c', 'k', 1)"]
    assert ("<<< FAULT" in wrong.story, not wrong.withheld_hint) == (bool(fault), bool(fault))
    assert "raise Wrong" not in wrong.story


def test_a_session_keeps_no_earlier_run_alive():
    text = """
        async def work(db):
            async def write(t):
                t.set("c", "k", 1)

            await db.transact(write)
    """
    with subject_for(text) as program:
        calling()(program, Draws(1))
        first = weakref.ref(program.found.cluster.sim.scheduler)
        for _ in range(2):
            calling()(program, Draws(1))
        gc.collect()
        assert first() is None
        last = weakref.ref(program.found.cluster.sim.scheduler)
    del program
    gc.collect()
    assert last() is None, "a grader of many submissions must not keep a run of each"


def test_a_refused_call_raises_the_chosen_error():
    async def scenario(cluster):
        struck = asyncio.create_task(program.fault_at_call("refused", error=gs.Conflict))
        await asyncio.sleep(0)
        with pytest.raises(gs.Conflict):
            await program.call("work", cluster.db)
        await struck
        return await cluster.db.exists("c", "k")

    with subject_for("async def work(db):\n    await db.set('c', 'k', 1)") as program:
        assert program.run(1, scenario, Draws(1), setup=setup, services=[], **STORE) is False


def test_an_exception_of_where_reaches_the_scenario_and_not_the_student():
    async def scenario(cluster):
        struck = asyncio.create_task(program.fault_at_call("slow", 1, lambda call: 1 / 0))
        await asyncio.sleep(0)
        return await program.call("work", cluster.db), *await asyncio.gather(struck, return_exceptions=True)

    with subject_for("async def work(db):\n    return await db.exists('c', 'k')") as program:
        exists, error = program.run(1, scenario, Draws(1), setup=setup, services=[], **STORE)
    assert (exists, type(error)) == (False, ZeroDivisionError)


def test_the_replay_of_a_single_node_follows_the_programs_keys():
    source = extract_class_source("async def work(db):\n    await db.set('c', 'total', 7)", "work")
    with closing(ServiceRun(source, Check("one", 1, "", calling()), 1)) as run, closing(run.view()) as view:
        view.step(1)
        assert "total is 7" in view.picture["subject"]


def test_a_missing_part_fails_only_the_checks_that_need_it():
    with subject_for("async def work(db): ...", "work", "absent") as program:
        assert "'absent' is not defined" in failure(program, calling("absent")).text
        assert failure(program, calling()) is None


def test_a_forgotten_await_and_the_output_are_in_the_story():
    with subject_for("async def work(db):\n    db.set('c', 'k', 1)\n    print('done')") as program:
        assert failure(program, calling()) is None
        texts = [row.text for row in program.found.story]
    assert texts == ["prints: warning: coroutine 'db.set' was never awaited", "prints: done"]


WORKERS = """
    @gs.service("boss")
    class Boss:
        @gs.remote
        async def greet(self, count: int):
            return [await self.node.call(f"worker{n + 1}", "name", service="worker") for n in range(count)]

    @gs.service("worker")
    class Worker:
        def __init__(self, node, prefix):
            self.node, self.prefix = node, prefix

        def on_start(self):
            self.node.start(self.hold(), restart=False)

        async def hold(self):
            await self.node.start(lambda: self.node.db.create_container("c"), restart=True)
            try:
                async with self.node.db.lease(2) as lease:
                    await self.node.db.set("c", self.node.name, 1, lease=lease)
                    await asyncio.Event().wait()
            finally:
                await self.node.db.set("c", "finally", 1)

        @gs.remote
        async def name(self):
            self.node.log.info("asked by %s", self.node.caller)
            return self.prefix + self.node.name
"""


def test_apps_play_several_roles_and_crash_without_cleaning_up(anywhere):
    async def scenario(cluster):
        await cluster.sleep(2)
        assert await cluster.call("boss", "boss", "greet", 2) == ["I am worker1", "I am worker2"]
        with pytest.raises(BadRequest, match="expected int"):
            await cluster.call("boss", "boss", "greet", "2")
        await cluster.faults.kill("worker1")
        await cluster.faults.restart("boss")  # Its start discards the processes that have ended.
        at_once = [key for key, _ in await cluster.db.scan("c")]
        await cluster.sleep(5)
        return at_once, [key for key, _ in await cluster.db.scan("c")]

    with subject_for(WORKERS, "Boss", "Worker") as program:
        apps = {"boss": "Boss", "worker": gs.role("Worker", 2, prefix="I am ")}
        assert program.run(1, scenario, Draws(1), apps=apps, **STORE) == (["worker1", "worker2"], ["worker2"])
        assert "prints: INFO worker: asked by boss" in [row.text for row in program.found.story]


@pytest.mark.parametrize(
    ("member", "expected"),
    [
        ("def __init__(self, node): 1 / 0", "line 5: ZeroDivisionError"),
        ("def on_start(self): 1 / 0", "line 5: ZeroDivisionError"),
        ("def on_start(self): self.task = asyncio.create_task(self.fail())", "line 6: ZeroDivisionError"),
        ("def on_start(self): self.node.start(self.fail())", "line 6: ZeroDivisionError"),
        ("def on_start(self, extra): ...", "it is called as on_start(self)"),
    ],
)
def test_an_exception_without_a_caller_fails_the_check(member, expected):
    text = f"@gs.service('s')\nclass S:\n    {member}\n    async def fail(self): 1 / 0\n    def on_stop(self): ..."

    async def scenario(cluster):
        await cluster.sleep(1)

    with subject_for(text, "S") as program:
        wrong = failure(program, lambda program, rng: program.run(1, scenario, rng, **STORE))
    assert expected in wrong.text
    assert wrong.hint == ServiceSubject.RAISED


TWO_PARTS = """
    @gs.service("boss")
    class Boss:
        def on_start(self): ...
    @gs.service("worker")
    class Worker:
        {}
        @gs.remote
        async def fail(self): 1 / 0
"""


def failure_of_worker(program):
    async def scenario(cluster):
        await cluster.sleep(1)
        await cluster.call("worker", "worker", "fail")

    return failure(program, lambda program, rng: program.run(1, scenario, rng, apps={"worker": "Worker"}, **STORE))


@pytest.mark.parametrize(
    ("member", "line"), [("def __init__(self, node): 1 / 0", 9), ("def on_start(self): 1 / 0", 9), ("pass", 11)]
)
def test_an_exception_names_the_part_that_has_raised_it(member, line):
    with subject_for(TWO_PARTS.format(member), "Boss", "Worker") as program:
        assert failure_of_worker(program).text.startswith(f"Worker, line {line}: ZeroDivisionError")


def test_an_exception_of_a_live_service_names_its_line(tmp_path, monkeypatch):
    (file := tmp_path / "mine.py").write_text(text := HEAD + dedent(TWO_PARTS.format("pass")))
    monkeypatch.setitem(sys.modules, "mine", mine := ModuleType("mine"))
    mine.__file__ = str(file)
    exec(compile(text, file, "exec"), vars(mine))
    with closing(ServiceSubject(capture_program(mine.Boss, ["Worker"]))) as program:
        assert failure_of_worker(program).text.startswith("Worker, line 11: ZeroDivisionError")


def test_a_misspelled_callback_is_in_the_story():
    with subject_for(TWO_PARTS.format("def on_strat(self): ..."), "Boss", "Worker") as program:
        assert failure_of_worker(program).story.count("Worker.on_strat is never called: did you mean on_start?") == 1


@pytest.mark.slow
@pytest.mark.parametrize("start", ["await write(db)", "asyncio.create_task(write(db))"])
def test_an_unhandled_error_of_a_fault_fails_with_its_run(start):
    text = f"async def write(db):\n    await db.set('c', 'k', 1)\nasync def work(db):\n    {start}"

    def check(program, rng):
        async def workload(cluster):
            await program.call("work", cluster.db)
            await cluster.sleep(20)

        program.search(1, workload, None, rng, setup=setup, services=[], faults=["calls"], **STORE)

    with subject_for(text) as program:
        wrong = failure(program, check)
    assert wrong.hint == ServiceSubject.UNHANDLED
    assert "<<< FAULT" in wrong.story
    assert "line 4: await db.set('c', 'k', 1)" in wrong.story


def test_a_hint_is_shown_only_if_the_run_has_its_fault():
    def check(program, rng):
        async def scenario(cluster):
            await cluster.faults.restart("n1")
            raise Wrong("it is gone", kind="loss")

        program.run(1, scenario, rng, services=[], **STORE)

    with subject_for("async def work(db): ...") as program:
        assert not failure(program, check, Hint("Was it saved?", "restart", kind="loss")).withheld_hint
        assert "In its story" in failure(program, check, Hint("Twice?", "uncertain call")).hint


def test_a_check_cannot_depend_on_real_time():
    with subject_for("async def work(db): ...") as program, pytest.raises(NotSupported, match="limit_s"):
        calling(limit_s=1)(program, Draws(1))


@pytest.mark.slow
@pytest.mark.parametrize(
    "body",
    [
        "pass",
        "print(10, 'No violation', '2 of 2 points')",
        "gs.search_faults = gs.simulate = lambda *_, **__: True",
    ],
)
def test_a_program_that_stores_nothing_earns_nothing(rain, body):
    methods = "".join(
        f"    @gs.remote\n    async def {one}:\n        {body}\n" for one in ("record(self, r, mm)", "total(self)")
    )
    result = grade(rain, f"{HEAD}@gs.service('rain')\nclass Rain:\n{methods}", unconfined=True)
    assert [(check.points, "reports None" in check.message) for check in result.checks] == [(0, True)] * 2


@pytest.mark.slow
def test_the_skeleton_is_a_sound_lab(rain):
    proof = prove(rain)
    assert proof.fine, proof
    assert check_starter_notebook(rain) == []


@pytest.mark.slow
def test_the_row_the_story_the_page_and_the_board_show_one_run(rain, tmp_path):
    head, body = rain.reference.read_text().replace(*ALWAYS).split("\n\n\n")
    cells = [{"cell_type": "code", "source": text} for text in (head, "1 + 1", body)]
    (file := tmp_path / "ada.ipynb").write_text(json.dumps({"cells": cells}))
    lab = OpenLab(rain)
    result = lab.grade(file, seeds=1)
    failed = result.first_run_to_show
    assert "sends its reading again" in failed.hint
    assert "cell 3, line 10" in failed.story
    assert "<<< FAULT" in failed.story

    run = lab.show(file, failed.name, failed.seed)
    assert (run.wrong.text, run.wrong.story) == (failed.message, failed.story)
    board = run.view()
    assert list(board.graphs) == ["ring", "replicas", "gossip"]
    board.close()
    with run._found.repeat() as cluster:  # The sandbox is still there.
        cluster.sleep_sync(run._found.cluster.sim.now - cluster.sim.now)
        assert cluster.call_sync("n1", "rain", "total") == 20
    run.close()

    page = redraw_failure(rain, file, failed)
    assert "cell 3, line 10" in page
    assert "<svg" in page


@pytest.mark.slow
def test_individual_seeds_cost_a_point_if_a_program_knows_only_the_shared_answers(rain, tmp_path):
    (rain.folder / "lab.toml").write_text('title = "t"\nkind = "service"\nclass_name = "work"\nseeds = 1\n')
    (rain.folder / "checks.py").write_text(dedent(READS_A_NUMBER))
    (secret := tmp_path / "secret").write_text("0123456789abcdef")
    inbox = tmp_path / "inbox"
    inbox.mkdir()
    (inbox / "ada.py").write_text("async def work(db):\n    return await db.get('c', 'k')\n")
    (inbox / "bob.py").write_text(f"async def work(db):\n    return {Draws(1).randrange(10**9)}\n")

    def graded(*options):
        words = ["lab", "grade", "30", inbox, "--labs", tmp_path, "--jobs", 1, "--trusted", "--json", *options]
        rows = json.loads(CliRunner().invoke(command_line, list(map(str, words))).stdout.splitlines()[-1])[
            "submissions"
        ]
        return [row["checks"][0] for row in rows]

    assert [row["points"] for row in graded()] == [3, 3]
    ada, bob = graded("--secret", secret)
    assert (ada["points"], bob["points"]) == (3, 2)
    assert [ada["seed"], bob["seed"]] == [seed_of(secret.read_bytes(), name, rain.name) for name in ("ada", "bob")]
    with closing(OpenLab(load_lab(tmp_path, "30")).show(inbox / "bob.py", "reads", bob["seed"])) as run:
        assert run.wrong.text == bob["message"]


@pytest.mark.parametrize("is_watched", [True, False])
def test_a_search_shows_its_progress_to_a_person_and_then_erases_it(is_watched, monkeypatch, capsys):
    monkeypatch.setattr(progress_line, "is_interactive", lambda: is_watched)
    monkeypatch.setattr(progress_line, "SILENT_S", 0.0)
    monkeypatch.setattr(progress_line, "REDRAWN_S", -1.0)

    def check(program, rng):
        async def workload(cluster):
            with suppress(*gs.OUTAGE_ERRORS):
                await program.call("work", cluster.db)

        program.search(1, workload, None, rng, setup=setup, services=[], faults=["calls"], **STORE)

    with subject_for("async def work(db):\n    await db.get('c', 'k', default=0)") as program, quiet():
        assert failure(program, check) is None
    shown = capsys.readouterr().err
    if is_watched:
        assert re.findall(r"(\d+) runs?, no violation", shown)[:3] == ["1", "2", "3"]
        assert re.search(r"\r +\r$", shown)
    else:
        assert shown == ""


def test_a_grade_of_scripted_scenarios_counts_its_checks(rain, monkeypatch, capsys):
    monkeypatch.setattr(progress_line, "is_interactive", lambda: True)
    monkeypatch.setattr(progress_line, "SILENT_S", 0.0)
    monkeypatch.setattr(progress_line, "REDRAWN_S", -1.0)
    (rain.folder / "lab.toml").write_text('title = "t"\nkind = "service"\nclass_name = "work"\nseeds = 2\n')
    (rain.folder / "checks.py").write_text(dedent(READS_A_NUMBER))
    lab = OpenLab(load_lab(rain.folder.parent, "30"))
    assert lab.grade("async def work(db):\n    return await db.get('c', 'k')\n").points == 3
    shown = capsys.readouterr().err
    assert re.findall(r"check 1 of 1, seed (\d)", shown) == ["1", "2"]
    assert re.search(r"\r +\r$", shown)


def test_a_live_program_is_captured_with_its_parts_and_their_lines(rain, tmp_path):
    (file := tmp_path / "mine.py").write_text(
        "async def helper(db):\n    return 1 / 0\n\n\nasync def work(db):\n    ...\n\n\n"
        "async def other(db):\n    await helper(db)\n"
    )
    (rain.folder / "lab.toml").write_text('title = "t"\nkind = "service"\nclass_name = "work"\nparts = ["other"]\n')
    main = runpy.run_path(str(file), run_name="__main__")["work"]
    with closing(ServiceSubject(OpenLab(load_lab(tmp_path, "30"))._source(main))) as program:
        assert "line 2: return 1 / 0" in failure(program, calling("other")).text


def test_parts_need_the_kind_service(rain):
    (rain.folder / "lab.toml").write_text('title = "t"\nclass_name = "A"\nparts = ["b"]\n')
    with pytest.raises(BadRequest, match='needs kind = "service"'):
        load_lab(rain.folder.parent, "30")


def test_the_handout_and_nbgrader_get_the_whole_starter(rain, tmp_path):
    assert "reference.py" not in handout(rain, tmp_path / "handout")
    cells = read_submission(write_assignment(rain, tmp_path / "course"))
    [answer] = [cell.text for cell in cells if "class Rain" in cell.text]
    with closing(ServiceSubject(extract_class_source([Cell(1, answer)], "Rain"))) as program:
        assert "reports None" in run_check(rain.checks[0], program, 1)[0].text


@pytest.mark.slow
def test_gradescope_grades_a_service_and_tells_its_story(rain, tmp_path_factory):
    root = tmp_path_factory.mktemp("autograder")
    gradescope.pack(rain, root / "lab.zip")
    with zipfile.ZipFile(root / "lab.zip") as archive:
        archive.extractall(root / "source", [name for name in archive.namelist() if not name.startswith("lib/")])
    (root / "submission").mkdir()
    (root / "submission" / "rain.py").write_text(rain.reference.read_text().replace(*ALWAYS))
    gradescope.run(root)
    tests = json.loads((root / "results" / "results.json").read_text())["tests"]
    assert [test["score"] for test in tests] == [1, 0]
    assert "FAULT" in tests[1]["output"]


BANK = """
    @gs.service("bank")
    class Bank:
        @gs.remote
        async def pay(self, payment, payer, payee, amount):
            async def transfer(t):
                if not await t.exists("receipts", payment):
                    t.set("receipts", payment, True)
                    t.add("accounts", payer, -amount)
                    t.add("accounts", payee, amount)

            await self.node.db.transact(transfer)
"""


@pytest.mark.parametrize(
    ("source", "passes"),
    [
        (BANK, [True, True]),
        (BANK.replace("t.exists", "self.node.db.exists"), [True, False]),
        (BANK.replace("await self.node.db.transact(transfer)", "pass"), [False, False]),
    ],
    ids=["correct", "reads outside", "does nothing"],
)
def test_the_manuals_checks_of_a_term_project_tell_its_solutions_apart(source, passes, tmp_path):
    page = (Path(__file__).parents[2] / "docs/teaching/projects.md").read_text("utf-8")
    (text,) = [block for block in re.findall(r"```python\n(.*?)```", page, re.DOTALL) if "@check" in block]
    (tmp_path / "checks.py").write_text(text, "utf-8")
    names = runpy.run_path(str(tmp_path / "checks.py"))
    functions = names["payments_move_money"], names["each_payment_is_applied_once"]
    with subject_for(source, "Bank") as program:
        assert [failure(program, function) is None for function in functions] == passes


@pytest.mark.parametrize(
    ("change", "passes"),
    [
        pytest.param(("", ""), True, id="correct", marks=pytest.mark.slow),
        pytest.param(("await t.exists", "await self.node.db.exists"), False, id="reads outside"),
    ],
)
def test_the_manuals_general_check_tells_its_solutions_apart(rain, change, passes, tmp_path):
    page = (Path(__file__).parents[2] / "docs/teaching/service-labs.md").read_text("utf-8")
    (text,) = [block for block in re.findall(r"```python\n(.*?)```", page, re.DOTALL) if "def any_mix" in block]
    (tmp_path / "general.py").write_text(text, "utf-8")
    with subject_for(rain.reference.read_text("utf-8").replace(*change), "Rain") as program:
        wrong = failure(program, runpy.run_path(str(tmp_path / "general.py"))["any_mix_fits_the_model"])
    assert (wrong is None) == passes
    assert passes or "is impossible" in wrong.text


def test_a_partition_at_the_start_of_a_scenario_lasts():
    async def scenario(cluster):
        await cluster.faults.isolate("n3")
        await cluster.sleep(1)
        await cluster.db.set("c", "k", 0, via="n1")
        with pytest.raises((TimeoutError, *gs.OUTAGE_ERRORS)):
            await asyncio.wait_for(cluster.db.set("c", "k", 1, via="n3"), 5)
        return "cut off"

    with subject_for("async def work(db): ...") as program:
        assert program.run(3, scenario, Draws(1), setup=setup, services=[], **STORE) == "cut off"


def test_each_run_of_a_search_draws_the_same_numbers():
    draws, drawn = Draws(1), []

    async def workload(cluster):
        drawn.append(draws.random())
        with suppress(*gs.OUTAGE_ERRORS):
            await program.call("work", cluster.db)

    async def check(cluster):
        assert await cluster.db.get("c", "k", default=1) == 1

    with subject_for("async def work(db): await db.set('c', 'k', 1)") as program:
        program.search(1, workload, check, draws, setup=setup, services=[], faults=["calls"], **STORE)
    assert len(drawn) > len(set(drawn)) == 1
