"""The rate of message events can be changed, and every omitted event is counted, in both engines."""

from typing import Any

import pytest

import gostore as gs

pytestmark = pytest.mark.parametrize("start", [gs.simulate, pytest.param(gs.launch, marks=pytest.mark.slow)])


def recorded_of(cluster: Any, pings: int) -> int:
    def count() -> int:
        return len(cluster.events.of_kind("recv", node="n2", where=lambda event: event.data["function"] == "version"))

    before = count()
    for _ in range(pings):
        cluster.call_sync("n2", "admin", "version")
    cluster.flush_events_sync()
    return count() - before


def test_a_view_does_not_limit_a_recording(start: Any) -> None:
    with start(3, db={"shards": 1}) as cluster:
        cluster.view().close()
        cluster.watch_sync("message", messages_per_s=-1)
        assert recorded_of(cluster, 50) == 50
        cluster.view().close()
        assert recorded_of(cluster, 50) == 50
        assert not cluster.events.gaps


def test_omitted_messages_are_counted(start: Any) -> None:
    with start(3, db={"shards": 1}) as cluster:
        cluster.watch_sync("message", messages_per_s=-1)
        assert cluster.events.complete
        cluster.watch_sync("message", messages_per_s=0)
        assert recorded_of(cluster, 50) == 0
        assert not cluster.events.complete
        assert cluster.events.sampled >= 100


def test_a_paused_node_gets_the_subscription(start: Any) -> None:
    with start(3, db={"shards": 1}) as cluster:
        cluster.faults.pause_sync("n2")
        cluster.watch_sync("message", messages_per_s=-1)
        cluster.faults.resume_sync("n2")
        cluster.events.wait_for_sync("send", node="n2", timeout_s=60)
        assert recorded_of(cluster, 20) == 20
