"""At most once: a request is executed once, however late its attempts come, and memory of that is bounded."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gostore.common.errors import BadRequest
from gostore.sim import simulate
from gostore.store.api.keyvalue import RequestId, RequestIds
from gostore.store.api.values import pack
from gostore.store.db import state_machine as machine_module
from tests.support.shards import SIZE, ShardLog


def add(key: str) -> list[Any]:
    return ["add", "c", key, [], pack(1, SIZE)]


class Requests(ShardLog):
    """Is given commits that add 1 to a key."""

    def ask(self, request: list[Any], key: str = "k") -> list[Any]:
        return self.apply("commit", request, [], [add(key)])

    def count(self, key: str = "k") -> int:
        return int(self.value(key) or 0)


def test_a_request_id_carries_the_oldest_pending_sequence_number() -> None:
    ids = RequestIds("me")
    first, second, third = ids.new(), ids.new(), ids.new()
    assert [one.settled_below for one in (first, second, third)] == [1, 1, 1]
    ids.settle(second)
    assert ids.new().settled_below == 1
    ids.settle(first)
    ids.settle(first)
    fifth = ids.new()
    assert (fifth.sequence, fifth.settled_below) == (5, 3)
    for one in (third, fifth, RequestId("me", 4)):
        ids.settle(one)
    assert ids.new() == RequestId("me", 6, 6)


@pytest.mark.parametrize("wire", [["me", 3, 4], ["me", 3, -1], ["", 3], ["me", 3, 1, 1], ["me", "3"]])
def test_a_malformed_request_id_is_refused(wire: list[Any]) -> None:
    with pytest.raises(BadRequest, match="request_id"):
        RequestId.from_wire(wire)
    assert RequestId.from_wire(["me", 3]) == RequestId("me", 3)
    assert RequestId.from_wire(RequestId("me", 3, 2).to_wire()) == RequestId("me", 3, 2)


def test_a_first_attempt_that_arrives_after_its_retry_is_not_executed() -> None:
    log = Requests()
    assert log.ask(["me", 1, True, 1])[0] == "ok"  # the second attempt, by another node
    for sequence in range(2, 10):
        assert log.ask(["me", sequence, False, sequence])[0] == "ok"
    assert log.ask(["me", 1, False, 1]) == ["forgotten"]
    assert log.count() == 9


def test_an_abandoned_request_that_arrives_late_is_not_executed() -> None:
    log = Requests()
    assert log.ask(["me", 2, False, 2])[0] == "ok"
    assert log.ask(["me", 1, False, 1]) == ["forgotten"]
    assert log.count() == 1


def test_a_pending_request_may_be_overtaken_by_later_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine_module, "SESSION_OUTCOMES_MAX", 4)
    log = Requests()
    for sequence in range(2, 50):
        assert log.ask(["me", sequence, False, 1])[0] == "ok"
    log.restore()
    assert log.ask(["me", 1, False, 1])[0] == "ok"
    assert log.ask(["me", 2, True, 1]) == ["ok", 1], "all outcomes since then are kept"
    assert log.count() == 49


def test_only_the_outcomes_of_pending_requests_are_kept() -> None:
    log = Requests()
    for sequence in range(1, 1000):
        log.ask(["me", sequence, False, max(sequence - 5, 1)])
    (session,) = log.machine._sessions.values()
    assert list(session.outcomes) == list(range(994, 1000))


@pytest.mark.parametrize("settled", [0, 1])
def test_memory_is_bounded_whatever_a_client_says(settled: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine_module, "SESSION_OPEN_MAX", 16)
    monkeypatch.setattr(machine_module, "SESSION_OUTCOMES_MAX", 8)
    log = Requests()
    for sequence in range(2, 100):
        log.ask(["me", sequence, False, settled])
    (session,) = log.machine._sessions.values()
    assert len(session.outcomes) == (16 if settled else 8)
    # What was dropped is refused, whether it says that it is repeated or not.
    for repeated in (False, True):
        assert log.ask(["me", 1, repeated, settled]) == ["forgotten"]
        assert log.ask(["me", 5, repeated, settled]) == ["forgotten"]
    assert log.count() == 98


@given(st.data())
def test_every_request_is_executed_once_at_most_and_while_it_is_waited_for_exactly_once(data: st.DataObject) -> None:
    """A client with several requests at a time, each of which has several attempts on their way; any may arrive at any
    time, however late, in any order."""
    log, ids = Requests(), RequestIds("me")
    waiting: dict[int, RequestId] = {}
    under_way: list[tuple[RequestId, bool]] = []
    executed: dict[int, int] = {}
    for _ in range(data.draw(st.integers(1, 60))):
        step = data.draw(st.sampled_from(["new", "again", "arrive", "arrive", "give up", "restore"]))
        if step == "new":
            request = ids.new()
            waiting[request.sequence] = request
            under_way.append((request, False))
        elif step == "again" and waiting:
            under_way.append((data.draw(st.sampled_from(list(waiting.values()))), True))
        elif step == "arrive" and under_way:
            request, repeated = data.draw(st.sampled_from(under_way))  # it stays there: it may come twice
            sequence = request.sequence
            outcome = log.ask([request.client, sequence, repeated, request.settled_below], str(sequence))
            executed[sequence] = log.count(str(sequence))
            assert executed[sequence] <= 1
            if sequence in waiting:
                assert outcome[0] == "ok"
                assert executed[sequence] == 1
                ids.settle(waiting.pop(sequence))
        elif step == "give up" and waiting:
            ids.settle(waiting.pop(data.draw(st.sampled_from(list(waiting)))))
        elif step == "restore":
            log.restore()
    for sequence in executed:
        assert log.count(str(sequence)) <= 1


def test_the_log_of_the_first_version_is_replayed_as_it_was() -> None:
    """Without *settled below*: a first attempt was executed whenever it came."""
    log = Requests()
    for sequence in range(machine_module.SESSION_OUTCOMES_MAX + 2):
        log.ask(["me", sequence, False])
    before = log.count()
    assert log.ask(["me", 0, True]) == ["forgotten"]
    assert log.ask(["me", 0, False])[0] == "ok"
    assert log.count() == before + 1


@pytest.mark.slow_except("0")
@pytest.mark.parametrize("seed", [0, 1])
def test_a_paused_node_executes_no_request_twice_when_it_resumes(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """It reads requests from its socket which others have served meanwhile; and much has been done since."""
    monkeypatch.setattr(machine_module, "SESSION_OUTCOMES_MAX", 16)

    async def main(cluster: Any) -> None:
        await cluster.db.create_container("c")
        await cluster.wait_settled()
        primary = (await cluster.db.shards())[0]["primary"]
        still = next(name for name in cluster.nodes if name != primary)
        for name in cluster.nodes:  # each knows the container
            await cluster.db.set("c", "other", 0, via=name)
        acknowledged, stop = 0, asyncio.Event()

        async def client() -> None:
            nonlocal acknowledged
            while not stop.is_set():
                await cluster.db.add("c", "k", 1)
                acknowledged += 1
                await asyncio.sleep(0.03)  # virtual time

        clients = [asyncio.ensure_future(client()) for _ in range(8)]
        await asyncio.sleep(0.5)
        await cluster.faults.pause(still)
        await asyncio.sleep(6)
        await cluster.faults.resume(still)
        await asyncio.sleep(3)
        stop.set()
        await asyncio.gather(*clients)
        assert acknowledged > 500
        assert await cluster.db.get("c", "k") == acknowledged

    with simulate(3, seed=seed, db={"shards": 1}) as cluster:
        cluster._connection.is_usable = lambda name: True  # an ordinary client does not know who stands still
        cluster.run(main(cluster))


@pytest.mark.parametrize("fault", ["isolate", "asleep"])
@pytest.mark.parametrize(("before", "after"), [(None, "/"), ("/", None)])
def test_an_old_request_does_not_reach_a_container_made_again(fault: str, before: Any, after: Any) -> None:
    """With another separator, a key is in another shard, whose log knows nothing of the request. So what keeps the old
    attempt out is that its time is over, also for a node that did not run meanwhile."""
    keys = [f"{name}/x" for name in "abcd"]

    async def main(cluster: Any, connection: Any) -> None:
        await cluster.db.create_container("c", separator=before)
        if fault == "asleep":
            await connection.call_node("n3", "admin", "ping")  # else the requests would not be sent
            await cluster.faults.pause("n3")
        else:
            await cluster.faults.isolate("n3", direction="in")
        calls = []
        for key in keys:
            while connection._order()[1] != "n3":
                pass
            calls.append(asyncio.ensure_future(cluster.db.set("c", key, "old")))
            await asyncio.sleep(0)
            await asyncio.sleep(0)
        await asyncio.gather(*calls)
        connection.is_usable = lambda name: name != "n3"
        await cluster.db.drop_container("c")
        await cluster.db.create_container("c", separator=after)
        await (cluster.faults.resume("n3") if fault == "asleep" else cluster.faults.heal())
        await asyncio.sleep(40)
        assert [await cluster.db.get("c", key) for key in keys] == [None] * len(keys)

    with simulate(3, seed=1, db={"shards": 8}) as cluster:
        connection: Any = cluster._connection
        connection.is_usable = lambda name: True
        connection._is_direct = False  # any node may be asked first
        cluster.wait_settled_sync()
        cluster.run(main(cluster, connection))


@pytest.mark.parametrize(
    "request_", [[], ["me"], ["me", 1], [[], 1, False], ["me", "1", False], ["me", 1, False, "1"], 7]
)
def test_a_malformed_request_id_in_the_log_is_refused_by_all_replicas(request_: Any) -> None:
    log = Requests()
    assert log.ask(request_)[:2] == ["error", "bad_request"]
    assert log.count() == 0
    assert log.ask(["me", 1, False, 1])[0] == "ok"


@pytest.mark.parametrize(("others", "reopens", "count"), [(1, True, 1), (2, False, 1), (2, True, 2)])
def test_a_retry_runs_again_only_if_its_session_was_evicted_and_reopened(monkeypatch, others, reopens, count):
    """The last case is the documented limit. Every release must compute the same from such a log."""
    monkeypatch.setattr(machine_module, "SESSIONS_MAX", 2)
    log = Requests()
    log.ask(["me", 1, False, 1])
    for number in range(others):
        log.ask([f"other{number}", 1, False, 1], "other")
    if reopens:  # This request may have been sent together with the first, before anything was in doubt.
        log.ask(["me", 2, False, 1], "other")
    log.ask(["me", 1, True, 1])
    assert log.count() == count
