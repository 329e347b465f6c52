"""Faults at a program's own calls: a search finds the bugs that they reveal, raises no false alarm, and explains."""

import asyncio
import inspect
import random
import re
import secrets
import sys
import threading
import uuid
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from random import getrandbits

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, ConfigError, Fenced, PreconditionFailed, Timeout, Unavailable
from gostore.faults import Step
from gostore.sim.machines.errors import NoFaultWarning
from gostore.sim.search.call_faults import CALL_FAULTS, is_call_fault
from gostore.sim.search.store_trials import StoreTrialRunner
from gostore.store.client.nodes import ProcessState
from tests.support.store_searches import create, fault, search


def place_of(function, text):
    lines, first = inspect.getsourcelines(function)
    (offset,) = (offset for offset, line in enumerate(lines) if text in line)
    return f"test_call_search.py:{first + offset}"


async def add_until_acknowledged(cluster):
    for _ in range(10):
        with suppress(gs.GoStoreError):
            await cluster.db.add("c", "k", 1)
            print("added <once>")
            break


async def is_one(cluster):
    assert await cluster.db.get("c", "k") == 1, "not added once"


@pytest.fixture(scope="module")
def found():
    return search(add_until_acknowledged, is_one)


# the faults


def test_the_first_seed_finds_a_race_that_a_retry_hides_after_a_long_delay():
    async def write(cluster):
        await cluster.sleep(0.02)
        await cluster.db.set("c", "k", "new")

    async def read_with_retries(cluster):
        while True:
            with suppress(TimeoutError, gs.GoStoreError):
                async with asyncio.timeout(2):
                    return await cluster.db.get("c", "k", default=None)

    async def workload(cluster):
        writing = asyncio.create_task(write(cluster))
        value = await read_with_retries(cluster)
        is_outdated = value is None and writing.done() and not writing.exception()
        await asyncio.gather(writing, return_exceptions=True)
        assert not is_outdated, "the value was outdated when it arrived"

    found = search(workload, None, seeds=1, faults=["calls"])
    assert [(step.word, step.until_s < 1) for step in found.schedule] == [("call_slow", True)]


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        ("refused", [(Unavailable, True), None, None]),
        ("timeout", [(Timeout, False), 1, 1]),
        ("late", [(Timeout, False), None, 1]),
        ("slow", [None, 1, 1]),
    ],
)
def test_a_fault_has_its_error_and_its_effect_at_once_and_in_the_check(word, expected):
    seen = []

    async def read(cluster):
        seen.append(await cluster.db.get("c", "k"))

    async def write(cluster):
        try:
            await cluster.db.set("c", "k", 1)
            seen.append(None)
        except gs.GoStoreError as error:
            seen.append((type(error), error.definite))
        await read(cluster)

    assert search(write, read, schedule=[fault(word, "write", "db.set", lasting_s=15.0)])
    assert seen == expected


@pytest.mark.parametrize("call", ["db.set", "fs.write", "commit"])
def test_a_late_write_does_not_overwrite_a_later_one_of_its_connection(call):
    async def write(cluster):
        for value in ("old", "new"):
            with suppress(Timeout):
                if call == "commit":
                    await cluster.db.transact(lambda t, value=value: t.set("c", "k", value))
                else:
                    await (cluster.db.set("c", "k", value) if call == "db.set" else cluster.fs.write("/k", value))

    async def is_new(cluster):
        return await (cluster.fs.read("/k") if call == "fs.write" else cluster.db.get("c", "k")) in ("new", b"new")

    result = search(write, is_new, schedule=[fault("late", "write", call)])
    assert result
    assert [row.result for row in result.story if row.fault] == ["raises Timeout", "takes effect"]


def test_late_writes_keep_their_order():
    async def write(cluster):
        for value in (0, 1):
            with suppress(Timeout):
                await cluster.db.set("c", "k", value)

    assert search(
        write, is_one, schedule=[fault("late", "write", "db.set", 1, 5.0), fault("late", "write", "db.set", 2)]
    )


def test_a_fault_holds_a_call_no_longer_than_its_timeout():
    async def acquire(cluster):
        began_s = cluster.time_s
        with pytest.raises(Unavailable):
            await cluster.db.lock("a").acquire(timeout_s=1)
        assert cluster.time_s - began_s < 1
        await raises(cluster)

    assert search(acquire, schedule=[fault("refused", "acquire", "lock.acquire", lasting_s=15.0)])


def test_a_late_write_never_has_a_value_that_its_caller_has_modified_since():
    async def write(cluster):
        value = [1]
        with suppress(Timeout):
            await cluster.db.set("c", "k", value)
        value.append(2)

    async def is_unmodified(cluster):
        return await cluster.db.get("c", "k") in (None, [1])

    assert search(write, is_unmodified, schedule=[fault("late", "write", "db.set")])


@pytest.mark.parametrize("is_fenced", [False, True])
def test_a_slow_holder_loses_its_lock_to_another_client(is_fenced):
    done = []

    async def increase(db):
        with suppress(Fenced):
            async with db.lock("k", ttl_s=3) as lock:
                value = await db.get("c", "k", default=0)
                async with db.transaction() as t:
                    if is_fenced:
                        await lock.check(t)
                    t.set("c", "k", value + 1)
                done.append(value)

    async def workload(cluster):
        await asyncio.gather(increase(cluster.db), increase(cluster.db))
        assert len(set(done)) == len(done)

    assert bool(search(workload, schedule=[fault("slow", "increase", "db.get", lasting_s=8.0)])) == is_fenced


@pytest.mark.parametrize("call", ["lock.acquire", "lock.release"])
def test_a_slow_call_of_a_lock_that_is_cancelled_frees_the_lock(call):
    async def hold(cluster):
        await raises(cluster)
        with suppress(TimeoutError):
            async with asyncio.timeout(2), cluster.db.lock("a"):
                pass

    assert search(hold, take_lock, schedule=[fault("slow", "hold", call, lasting_s=5.0)])


async def take_lock(cluster):
    await cluster.db.lock("a").acquire(timeout_s=15)


def test_an_error_of_the_check_is_a_violation_after_a_fault_at_a_call():
    async def leak(cluster):
        lock = cluster.kept = cluster.db.lock("a")
        with suppress(gs.GoStoreError):
            await lock.acquire()
            await cluster.db.set("c", "k", 1)
            await lock.release()

    assert "the check gets" in search(leak, take_lock, schedule=[fault("refused", "leak", "db.set")]).violation


class Transfers:
    @gs.remote
    async def pay(self):
        print("paying", 6 * 7)
        await self.node.db.add("c", "alice", -1)
        await self.node.db.add("c", "bob", 1)


@gs.service("bank")
class Bank(Transfers):
    pass


async def pay(cluster):
    with suppress(gs.GoStoreError):
        await cluster.call_owner("alice", "bank", "pay", timeout_s=1)


async def is_balanced(cluster):
    assert sum(amount for _, amount in await cluster.db.scan("c")) == 0


def test_a_node_crashes_just_after_a_call_whose_line_the_report_finds_in_the_base_class():
    result = search(pay, is_balanced, services=[Bank], schedule=[fault("crash", "pay", "db.add")])
    assert result.violation
    assert [row.text or row.fault for row in result.story] == [
        "bank.pay() at n1",
        "prints: paying 42",
        "db.add('c', 'alice', -1)",
        "kill(node='n1')",
        "restart(node='n1')",
        "db.scan('c')",
    ]
    assert f'{place_of(Transfers, "alice")}: await self.node.db.add("c", "alice", -1)' in repr(result)


@pytest.mark.parametrize(("word", "outcome"), [("refused", "fail"), ("timeout", "info"), ("late", "info")])
def test_the_history_has_what_the_caller_of_a_service_has_seen(word, outcome):
    result = search(pay, is_balanced, services=[Bank], schedule=[fault(word, "pay", "service.call")])
    assert result
    assert [call.outcome for call in result.cluster.history] == [outcome]
    assert any(row.text.startswith("db.add") for row in result.story) == (word != "refused")


def test_a_call_that_is_a_task_of_its_own_has_its_line_and_its_client():
    async def client(db):
        await asyncio.wait_for(db.set("c", "a", 1), 5)
        await asyncio.gather(db.get("c", "a"))

    async def workload(cluster):
        await asyncio.gather(client(cluster.db))

    rows = [(row.client, row.lines[0].place) for row in search(workload, schedule=[]).story]
    assert rows == [("client 1", place_of(client, "db.set")), ("client 1", place_of(client, "db.get"))]


def test_an_invalid_fault_at_a_call_is_refused():
    with pytest.raises(BadRequest, match="is written like"):
        search(add_until_acknowledged, schedule=[Step(0, 1, "call_late", {"line": 3})])
    with pytest.raises(BadRequest, match="the same call"):
        search(add_until_acknowledged, schedule=[fault("late", "a", "db.set"), fault("slow", "a", "db.set")])


# the search


def test_the_report_tells_the_run_and_quotes_the_lines(found):
    assert [step.word for step in found.schedule] == ["call_timeout"]
    assert [(row.client, row.result.partition(",")[0]) for row in found.story] == [
        ("workload", "raises Timeout"),
        ("workload", "done"),
        ("workload", ""),
        ("check", "returns 2"),
    ]
    for report in (repr(found), found._repr_html_()):
        assert place_of(add_until_acknowledged, "db.add") in report
        assert f"{place_of(is_one, 'assert')}: assert await" in report
        assert "takes effect, but times out" in report
    assert "prints: added &lt;once&gt;" in found._repr_html_()


def test_the_token_and_the_schedule_repeat_the_run(found):
    by_token = gs.replay(found.token, add_until_acknowledged, is_one, setup=create, db={"shards": 1})
    by_schedule = search(add_until_acknowledged, is_one, schedule=found.schedule, seeds=[found.seed])
    for again in (by_token, by_schedule):
        assert again.violation == found.violation
        assert again.cluster.sim.trace.sha256 == found.cluster.sim.trace.sha256


def test_a_replay_says_so_if_its_fault_finds_no_call(found):
    async def set_one(cluster):
        await cluster.db.set("c", "k", 1)

    assert "1 fault found no such call" in search(set_one, is_one, replay=found.token).reason
    assert "no such call" in search(set_one, is_one, schedule=found.schedule, seeds=2).reason


def test_a_replay_holds_if_its_fault_finds_a_call_that_outlasts_the_faults():
    async def wait_for_change(watch):
        await anext(watch)

    async def start_watching(cluster):
        watch = cluster.db.watch("c", key="k")
        await watch.open()
        tasks.append(asyncio.ensure_future(wait_for_change(watch)))

    async def change(cluster):
        await cluster.db.set("c", "k", 1)
        await tasks.pop()

    tasks = []
    result = search(start_watching, change, schedule=[fault("slow", "wait_for_change", "watch.next")])
    assert result.outcome == "holds"


def test_the_view_names_the_fault_when_it_occurs(found):
    view = found.view()
    try:
        assert "not added once" in str(view.picture)
        view.step(2)
        assert "takes effect, but times out" in str(view.picture)
        assert view.cluster.db.get_sync("c", "k") == 2
        view.step(found.cluster.sim.now)
        assert "The run has ended" in str(view.picture)
    finally:
        view.close()


def test_a_story_counts_repeated_reads_but_keeps_the_order_around_writes():
    async def write(cluster):
        for value in (1, 2, 1):
            await cluster.db.transact(lambda t, value=value: t.set("c", "k", value))
            for _ in range(2):
                await cluster.db.get("c", "k")

    report = repr(search(write, schedule=[]))
    assert re.findall(r"returns (\d) \(2 times\)", report) == ["1", "2", "1"]
    assert report.count("commit set") == 3


def test_the_coverage_names_a_line_that_fails_even_without_faults():
    async def misspell(cluster):
        await raises(cluster)
        with suppress(gs.GoStoreError):
            await cluster.db.get("d", "k")

    assert "each of its calls raises NotFound" in repr(search(misspell, faults="none"))


def test_a_short_story_keeps_the_last_call_of_the_workload_among_many_faults():
    async def write(cluster):
        for number in range(8):
            with suppress(Timeout):
                await cluster.db.set("c", "k", number)
        assert await cluster.db.get("c", "missing", default=None)

    result = search(write, schedule=[fault("timeout", "write", "db.set", number=number) for number in range(1, 7)])
    story = "\n".join(result.describe_story(4))
    assert "db.get('c', 'missing', default=None) returns None" in story
    assert story.count("<<< FAULT") == 3


def test_a_long_story_keeps_the_fault_and_the_end():
    async def write(cluster):
        for number in range(150):
            with suppress(Timeout):
                await cluster.db.set("c", "k", number)
        raise AssertionError

    result = search(write, schedule=[fault("timeout", "write", "db.set", number=50)])
    assert len(result.story) == 150
    assert len(repr(result).splitlines()) < 75
    assert all(text in repr(result) for text in ("'k', 49) raises Timeout", "'k', 149)", "rows left out"))
    shown, _, folded = result._repr_html_().partition("<details>")
    assert "raises Timeout" in shown
    assert shown.count("<tr") < 20 < 150 < folded.count("<tr")


@pytest.fixture
def schedules(monkeypatch):
    """The schedules of all runs."""
    performed = []
    run = StoreTrialRunner.run
    monkeypatch.setattr(StoreTrialRunner, "run", lambda *args: performed.append(args[2]) or run(*args))
    return performed


async def set_until_acknowledged(cluster):
    for _ in range(10):
        with suppress(gs.GoStoreError):
            await cluster.db.set("c", "k", 1)
            break


@pytest.mark.slow
def test_each_line_gets_each_fault_and_then_pairs_and_faults_of_nodes(schedules):
    result = search(set_until_acknowledged, is_one)
    assert result
    ((line, words),) = result.call_coverage.faults.items()
    assert words == set(CALL_FAULTS) - {"call_crash"}
    assert f"{line}  [timeout, slow, late, refused]" in repr(result)
    assert [len(schedule) for schedule in schedules[:6]] == [0, 1, 1, 1, 1, 2]
    assert not any(map(is_call_fault, schedules[-1]))


@pytest.mark.slow
def test_faults_at_calls_are_combined_with_those_of_nodes(schedules):
    async def workload(cluster):
        for _ in range(3):
            await set_until_acknowledged(cluster)
            await cluster.sleep(1)

    assert search(workload, is_one, seeds=3)
    assert any(len(set(map(is_call_fault, schedule))) == 2 for schedule in schedules)


@pytest.mark.parametrize("faults", [["kill"], pytest.param("swarm", marks=pytest.mark.slow)])
def test_given_faults_have_none_at_calls(faults, schedules):
    search(add_until_acknowledged, is_one, faults=faults)
    assert len(schedules) > 1
    assert not any(is_call_fault(step) for schedule in schedules for step in schedule)


@gs.service("store")
class Setter:
    @gs.remote
    async def set(self):
        await self.node.db.set("c", "k", 1)


@pytest.mark.slow
@pytest.mark.parametrize("max_down", [0, 1])
def test_a_crash_at_a_call_keeps_max_down(max_down):
    async def workload(cluster):
        for node in cluster.nodes:
            with suppress(gs.GoStoreError):
                await cluster.call(node, "store", "set", timeout_s=1)
            assert len(cluster.running()) >= 3 - max_down

    result = search(workload, nodes=3, services=[Setter], max_down=max_down)
    assert result
    assert any("call_crash" in words for words in result.call_coverage.faults.values()) == bool(max_down)


@gs.service("log")
class ForgetfulLog:
    """Serves calls while it still recovers its position."""

    async def on_start(self):
        self.next = 0
        self.node.start(self.recover, restart=True)

    async def recover(self):
        await self.node.fs.mkdir("/log", exist_ok=True)
        self.next = max(self.next, len(await self.node.fs.list("/log")))

    @gs.remote
    async def append(self):
        self.next += 1
        await self.node.fs.write(f"/log/{self.next}", b"")
        return self.next


@pytest.mark.slow
def test_recovery_code_gets_faults_on_top_of_the_crash_that_leads_to_it():
    async def append(cluster):
        positions = []
        for _ in range(4):
            await cluster.sleep(1)
            while not cluster.running():
                await cluster.sleep(2)
            await cluster.sleep(1)
            with suppress(gs.GoStoreError):
                positions.append(await cluster.call("n1", "log", "append", timeout_s=1))
        assert len(set(positions)) == len(positions)

    result = search(append, services=[ForgetfulLog])
    assert result.violation
    assert [step.word for step in result.schedule] == ["call_crash", "call_slow"]


# verdicts


async def raises(cluster):
    await cluster.db.set("c", "k", 1)


async def wraps(cluster):
    try:
        await cluster.db.set("c", "k", 1)
    except gs.GoStoreError:
        raise RuntimeError("gave up")  # noqa: B904


async def in_a_group(cluster):
    async with asyncio.TaskGroup() as group:
        group.create_task(raises(cluster))


async def in_a_kept_task(cluster):
    cluster.kept = asyncio.create_task(raises(cluster))
    await asyncio.wait([cluster.kept])


async def in_a_dropped_task(cluster):
    await asyncio.wait([asyncio.create_task(raises(cluster))])


@pytest.mark.parametrize("workload", [raises, wraps, in_a_group, in_a_kept_task, in_a_dropped_task])
def test_a_run_whose_injected_error_is_not_handled_is_not_judged(workload):
    function = wraps if workload is wraps else raises
    result = search(workload, is_one, schedule=[fault("refused", function.__name__, "db.set")])
    assert result.outcome == "inconclusive"
    assert f"does not handle an injected error at {place_of(function, 'db.set')}" in result.reason


@gs.service("writer")
class Writer:
    @gs.remote
    async def begin(self):
        self.node.start(self.write())

    async def write(self):
        await self.node.db.set("c", "k", 1)


@pytest.mark.slow
def test_unhandled_injected_errors_are_listed_and_leave_the_verdict(monkeypatch):
    async def begin(cluster):
        await cluster.call("n1", "writer", "begin")

    monkeypatch.setattr("gostore.sim.search.fault_search._Search._store_schedules", lambda *_: [])
    result = search(begin, is_one, services=[Writer], max_down=0)
    assert result
    places = {line.place for line in result.call_coverage.unhandled}
    assert places == {place_of(begin, "cluster.call"), place_of(Writer, "db.set")}
    assert "does not handle these errors" in repr(result)


def test_a_bug_in_a_handler_is_not_taken_for_an_unhandled_error():
    async def write(cluster):
        try:
            await cluster.db.set("c", "k", 1)
        except Timeout as error:
            print(error.mesage)

    assert "the test does not handle AttributeError" in search(write).reason


async def misspell(cluster):
    with suppress(gs.GoStoreError):
        await cluster.db.get("d", "k")


def test_a_workload_whose_calls_all_fail_is_inconclusive_and_names_the_first_error():
    result = search(misspell, faults="none")
    assert result.outcome == "inconclusive"
    assert re.search(f"no call succeeds .* NotFound.*{place_of(misspell, 'db.get')}", repr(result))


def test_a_model_is_inconclusive_if_all_calls_fail():
    assert re.search("no call succeeds .* NotFound", search(misspell, "register", faults="none").reason)


@pytest.mark.parametrize(("value", "error"), [(1, PreconditionFailed), ({1}, BadRequest)])
def test_a_workload_may_expect_a_refusal_beside_a_call_that_succeeds(value, error):
    async def overwrite(cluster):
        await cluster.db.set("c", "k", 0)
        with pytest.raises(error):
            await cluster.db.set("c", "k", value, if_version=77 if error is PreconditionFailed else None)

    assert search(overwrite, faults="none").outcome == "holds"


@pytest.mark.parametrize(("consistency", "outcome"), [("linearizable", "holds"), ("stale", "violated")])
@pytest.mark.parametrize("model", ["register", "key_value"])
def test_a_model_judges_the_calls_of_db(model, consistency, outcome):
    async def read_own_writes(cluster):
        for value in ("a", "b", "c"):
            await cluster.db.set("c", "k", value)
            for node in cluster.nodes:
                await cluster.db.get("c", "k", consistency=consistency, via=node)

    result = search(read_own_writes, model, nodes=3, schedule=[])
    assert result.outcome == outcome
    assert len(result.cluster.history) == 0


def test_a_model_judges_the_writes_of_a_transaction_that_scans():
    async def count(transaction):
        transaction.set("c", "n", len(await transaction.scan("c")))

    async def count_twice(cluster):
        await cluster.db.transact(count)
        await cluster.db.transact(count)
        assert await cluster.db.get("c", "n") == 1

    assert search(count_twice, "transactions", schedule=[]).outcome == "holds"


def test_a_model_says_what_it_cannot_judge():
    async def double(t):
        t.set("c", "k", 2 * await t.get("c", "k", default=1))

    async def transact(cluster):
        async with cluster.db.lock("a"):
            await asyncio.gather(cluster.db.transact(double), cluster.db.transact(double))

    async def write_in_setup(cluster):
        await create(cluster)
        await raises(cluster)

    async def with_lease(cluster):
        await raises(cluster)
        await cluster.db.set("c", "k", 1, lease=await cluster.db.lease(1))

    assert search(transact, "transactions", schedule=[])
    assert 'check="transactions"' in search(transact, "register", schedule=[]).reason
    assert "use one of" in (result := search(raises, "queue", seeds=50)).reason
    assert result.checked.seen["seeds"] == 1
    assert search(lambda cluster: cluster.sleep(1), "register", setup=write_in_setup, schedule=[]).reason
    assert "a write with a lease" in search(with_lease, "register", schedule=[]).reason


# a schedule on a cluster of the user's


@pytest.mark.parametrize("is_inside", [True, False])
def test_perform_injects_a_found_fault_into_the_program_that_runs_beside_it(found, is_inside):
    async def repeat(cluster):
        await create(cluster)
        await asyncio.gather(add_until_acknowledged(cluster), cluster.perform(found.schedule))
        return await cluster.db.get("c", "k")

    with gs.simulate(1, db={"shards": 1}) as cluster:
        assert (cluster.run if is_inside else asyncio.run)(repeat(cluster)) == 2


def test_perform_raises_for_a_call_that_never_comes_and_leaves_no_fault_for_later_calls(found):
    with gs.simulate(1, db={"shards": 1}) as cluster:
        with pytest.raises(gs.BadRequest, match="could not inject 1 fault "):
            cluster.perform_sync(found.schedule)
        cluster.run(create(cluster))
        cluster.run(add_until_acknowledged(cluster))
        assert cluster.db.get_sync("c", "k") == 1
        assert not cluster._connected().observers


@pytest.mark.parametrize("ending", ["cancelled", "closed", "invalid"])
def test_a_perform_that_never_begins_leaves_no_fault(found, ending):
    async def repeat(cluster):
        await create(cluster)
        if ending == "cancelled":
            task = asyncio.ensure_future(cluster.perform(found.schedule))
            task.cancel()
            await asyncio.wait([task])
        elif ending == "closed":
            cluster.perform(found.schedule).close()
        else:
            with pytest.raises(BadRequest, match="two faults at the same call"):
                cluster.perform(found.schedule * 2)
        await add_until_acknowledged(cluster)
        return await cluster.db.get("c", "k")

    with gs.simulate(1, db={"shards": 1}) as cluster:
        subscribers = len(cluster.events._subscribers)
        assert cluster.run(repeat(cluster)) == 1
        assert not cluster._connected().observers
        assert len(cluster.events._subscribers) == subscribers


def test_a_perform_that_never_begins_does_not_disturb_the_next_one(found):
    async def repeat(cluster):
        await create(cluster)
        depth = sys.get_coroutine_origin_tracking_depth()
        cluster.perform(found.schedule).close()
        await asyncio.gather(add_until_acknowledged(cluster), cluster.perform(found.schedule))
        assert sys.get_coroutine_origin_tracking_depth() == depth
        return await cluster.db.get("c", "k")

    with gs.simulate(1, db={"shards": 1}) as cluster:
        assert cluster.run(repeat(cluster)) == 2


def test_perform_injects_faults_into_the_calls_of_a_service_whose_node_is_starting():
    async def repeat(cluster):
        await create(cluster)
        await cluster.faults.kill("n1")
        restart = asyncio.ensure_future(cluster.faults.restart("n1"))
        for _ in range(100):
            if cluster.process_state("n1") is ProcessState.STARTING:
                break
            await asyncio.sleep(0)  # Only yields to the restart; no time passes.
        assert cluster.process_state("n1") is ProcessState.STARTING
        performing = asyncio.ensure_future(cluster.perform([fault("slow", "write", "db.set")]))
        await restart
        await cluster.call("n1", "writer", "begin")
        await performing

    with gs.simulate(1, db={"shards": 1}, services=[Writer]) as cluster, warnings.catch_warnings():
        warnings.simplefilter("error", NoFaultWarning)
        cluster.run(repeat(cluster))


def test_perform_injects_faults_into_the_calls_of_a_restarted_service():
    async def begin(cluster):
        await cluster.sleep(10)  # of virtual time, in which the schedule kills and restarts the node
        await cluster.call("n1", "writer", "begin")

    schedule = [Step(0, 1, "kill", {"node": "n1"}), fault("crash", "begin", "service.call")]
    schedule.append(fault("slow", "write", "db.set"))

    async def repeat(cluster):
        await create(cluster)
        await asyncio.gather(begin(cluster), cluster.perform(schedule))

    with gs.simulate(1, db={"shards": 1}, services=[Writer]) as cluster:
        asyncio.run(repeat(cluster))
        assert len([event for event in cluster.events.of_kind("fault") if event.data["fault"] == "kill"]) == 2
        assert cluster.db.get_sync("c", "k") is None  # The node has crashed while its write was delayed.


# ordinary Python


def test_random_values_follow_the_seed_and_leave_the_global_generator_alone():
    drawn = []

    async def draw(cluster):
        values = [random.random(), getrandbits(64), random.Random().random(), secrets.token_hex()]
        drawn.append([*values, uuid.uuid4(), uuid.uuid1()])

    state = random.getstate()
    search(draw, seeds=[1, 1, 2], schedule=[])
    assert drawn[0] == drawn[1]
    assert not set(drawn[0]) & set(drawn[2])
    assert random.getstate() == state


def test_a_plain_function_is_refused_as_the_check_of_the_store():
    with pytest.raises(BadRequest, match="async def check"):
        search(pay, lambda nodes: list(nodes) == ["n1"], services=[Bank])


def test_limit_s_ends_the_search_and_its_progress_is_shown(monkeypatch, schedules, capsys):
    monkeypatch.setattr(
        "gostore.sim.search.fault_search._Search._left_s", lambda search: search._limit_s - len(schedules)
    )
    monkeypatch.setattr("gostore.common.system.progress_line.SILENT_S", 0)
    monkeypatch.setattr("gostore.common.system.progress_line.is_interactive", lambda: True)
    assert "in 3 runs" in (result := search(set_until_acknowledged, seeds=50, limit_s=3)).summary
    assert "stopped by limit_s=3" in result.summary
    assert "seed 1 of 50, 1 run" in capsys.readouterr().err


def test_a_limit_that_leaves_no_run_with_faults_is_inconclusive():
    async def endless(cluster):
        while True:
            await cluster.sleep(1)

    result = search(endless, limit_s=1e-9)
    assert "limit_s was over" in result.reason
    assert result.cluster.sim.now < 10
    with pytest.raises(ConfigError, match="limit_s"):
        search(set_until_acknowledged, limit_s=0)


def test_runs_that_overlap_in_two_threads_restore_standard_output(capsys):
    """A view replays a run in its own thread, while the next cell searches. The first run ends first."""
    first_runs, second_runs, first_has_ended = (threading.Event() for _ in range(3))

    async def check(cluster):
        return cluster is not None

    def search(begun, awaited):
        async def workload(cluster):
            begun.set()
            assert awaited.wait(120)
            print("ran")

        return gs.search_faults(1, workload, check, db={"shards": 1}, schedule=[], seeds=1)

    before = sys.stdout
    with ThreadPoolExecutor(2) as threads:
        first = threads.submit(search, first_runs, second_runs)
        first.add_done_callback(lambda _: first_has_ended.set())
        assert first_runs.wait(120)
        results = [threads.submit(search, second_runs, first_has_ended).result(), first.result()]
    assert [result.violation for result in results if result.violation] == []
    assert sys.stdout is before
    assert capsys.readouterr().out.count("ran") == 2
