"""A recorded protocol run goes message by message, with the attributes that each step has changed."""

from __future__ import annotations

from typing import Any

import pytest

import gostore as gs
from gostore.core.errors import BadRequest
from gostore.testbed.attribute_history import CALLBACKS_MAX
from gostore.trace.event_buffer import EventBuffer
from gostore.viz.debugger.step_player import Steps
from gostore.viz.live.film_player import Recording


class Count:
    def __init__(self, me: Any) -> None:
        self.me = me
        self.heard: list[int] = []

    def on_request(self, request: Any) -> None:
        self.heard.append(0)
        self.me.send("n2", ["add", 5])
        request.reply("done")

    def on_message(self, sender: str, message: Any) -> None:
        self.heard.append(message[1])
        self.me.timer("later", 1)

    def on_timer(self, name: str) -> None:
        self.heard.clear()


@pytest.fixture
def steps() -> Steps:
    with gs.simulate(2, protocol=Count, seed=1) as cluster:
        cluster.ask_sync("n1", "add", 1)
        cluster.sleep_sync(3)
        cluster.faults.kill_sync("n1")
    played = cluster.events.play()
    assert isinstance(played, Steps)
    assert isinstance(cluster.events.play(by_time=True), Recording)
    return played


def test_each_step_has_its_message_and_what_it_changed(steps: Steps) -> None:
    told = [(frame["words"], frame["nodes"]) for frame in steps.frames if frame["kind"] != "node_started"]
    assert told == [
        (
            'n1 receives request add(1), sends "add 5" to n2, replies to add: done',
            {"n1": {"attributes": [["heard", "[0]"]]}},
        ),
        ('n2 receives "add 5" from n1', {"n2": {"attributes": [["heard", "[5]"]]}}),
        ("n2: a timer expires", {"n2": {"attributes": [["heard", "[]"]]}}),
        ("n1 is killed", {"n1": {"state": "down"}}),
    ]
    message = next(frame for frame in steps.frames if frame["kind"] == "recv")
    assert (message["from"], message["node"], message["text"]) == ("n1", "n2", "add 5")


def test_it_begins_when_all_nodes_run(steps: Steps) -> None:
    assert steps.frames[steps.first]["kind"] == "node_started"
    assert steps.frames[steps.first + 1]["kind"] == "request"


def test_a_journal_without_nodes_is_refused() -> None:
    with gs.simulate(1, protocol=Count, seed=1) as cluster:
        pass
    cluster.events._kept = EventBuffer(1)
    with pytest.raises(BadRequest, match="nothing to play"):
        cluster.events.play()


@pytest.mark.slow
def test_the_attributes_of_the_first_callbacks_are_available_as_plain_values() -> None:
    with gs.simulate(2, protocol=Count, seed=1) as cluster:
        for _ in range(CALLBACKS_MAX // 2):
            cluster.ask_sync("n1", "add", 1)
    assert len(cluster.events.attributes) == CALLBACKS_MAX
