"""The states that the debugger computes from the input logs are compared with the live objects of the run."""

from __future__ import annotations

from typing import Any

import pytest

import gostore as gs
from gostore.sim.protocol import input_logs
from tests.support.node_states import states_of


class Gossip:
    """Uses the clock, random numbers, timers and the disk."""

    def __init__(self, me: Any) -> None:
        self.me, self.heard = me, me.saved or []

    def on_start(self) -> None:
        self.me.timer(("tell", 1), self.me.random.uniform(0.1, 0.2))

    def on_timer(self, name: Any) -> None:
        self.me.send(self.me.random.choice(self.me.peers), self.me.now())
        self.on_start()

    def on_message(self, sender: str, message: float) -> None:
        self.heard.append((sender, message))
        self.me.save(self.heard)


@pytest.mark.parametrize("seed", range(3))
def test_every_step_has_the_state_that_the_run_had(seed: int) -> None:
    live: list[dict[str, str]] = []
    cluster = gs.simulate(3, protocol=Gossip, seed=seed)
    cluster.always(lambda apps: live.append({name: repr(app.heard) for name, app in apps.items()}))
    with cluster:
        cluster.faults.alter_sync(0.3)
        cluster.sleep_sync(1)
        cluster.faults.power_cut_sync("n2")
        cluster.faults.restart_sync("n2")
        cluster.sleep_sync(1)
    recording = cluster.recording_sync()
    for history in (cluster.events.states(), gs.replay(recording, Gossip).cluster.events.states()):
        states = states_of(history, "heard")
        assert history.gaps == {}
        assert [text for _, text in states] == [then[node] for (node, _), then in zip(states, live, strict=True)]
        assert [str(step) for step in history.inputs] == [str(step) for step in recording.steps()]


def test_a_state_that_the_run_did_not_have_is_not_shown() -> None:
    with gs.simulate(2, protocol=Gossip, seed=1) as cluster:
        cluster.sleep_sync(0.5)
        cluster.instances()["n1"].heard.append("put there from outside")
        cluster.sleep_sync(0.5)
    history = cluster.events.states()
    history.advance(len(history.inputs))
    assert list(history.gaps) == ["n1"]
    assert history.gaps["n1"][0] > 0.5
    assert "not deterministic" in history.gaps["n1"][1]


def test_a_run_beyond_the_limit_keeps_its_first_states_and_says_where_they_end(monkeypatch: Any) -> None:
    monkeypatch.setattr(input_logs, "NOTED_MAX", 20)
    with gs.simulate(2, protocol=Gossip, seed=1) as cluster:
        cluster.sleep_sync(1)
        cluster._limit_memory()
        cluster.sleep_sync(1)
    states = cluster.events.play().document(is_complete=True)["states"]
    assert len(states["changes"]) >= 20
    assert [reason for _, reason in states["gaps"].values()] == ["a simulation logs only its first 20 callbacks"] * 2
    steps = [row.step for row in cluster.space_time().whole_run().rows]
    assert steps == list(range(1, len(steps) + 1)), "the numbers continue"


class Asker:
    async def on_request(self, request: Any) -> Any:
        wanted = request.args[0]
        return await self.me.call("n2", wanted)

    def on_call(self, sender: str, message: Any) -> Any:
        return {message}


def test_a_suspended_callback_shows_its_variables_and_a_call_its_value() -> None:
    with gs.simulate(2, protocol=Asker, seed=1) as cluster:
        cluster.ask_sync("n1", "get", "key")
    waiting = [text for node, text in states_of(cluster.events.states(), "me.awaiting") if node == "n1"]
    variables = "{'request': <request get(key)>, 'wanted': 'key'}"
    assert waiting == ["", f"{{'on_request awaits me.call(key) from n2': {variables}}}", "{}"]
    document = cluster.events.play().document()
    assert [document["texts"][text] for text in document["messages"]["text"]] == [
        "call(message='key', number=1)", "reply(value={'key'}, number=1)",
    ]  # fmt: skip
