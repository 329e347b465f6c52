"""A run of real processes is repeated in a simulated cluster, in the same order and with the same results."""

from __future__ import annotations

import asyncio
import random
import sys
import time
import uuid
from collections import deque
from dataclasses import replace
from pathlib import Path
from typing import Any

import msgpack
import pytest

import gostore as gs
from gostore.check.history import History
from gostore.clusters.recording_builder import recording_of
from gostore.common.errors import BadRequest, ConfigError, Corrupt, NotSupported
from gostore.protocol.recordings import input_log
from gostore.protocol.recordings.recorder import RecordingProtocol
from gostore.protocol.recordings.recording import MAGIC, Recording
from gostore.protocol.values import pack
from gostore.sim.protocol.cluster import SimProtocolCluster
from tests.support.turn import Always, Turn


class Restless:
    """Draws numbers, looks at all clocks, saves, sets timers and delivers."""

    def __init__(self, me):
        self.me = me
        self.total = me.saved or 0
        self.seen = [uuid.uuid4().hex, time.time(), time.monotonic_ns()]

    def on_start(self):
        self.me.timer(("tick", 1), self.me.random.random() / 100)

    def on_timer(self, name):
        self.total += random.randrange(100)
        self.me.save(self.total)
        for peer in self.me.peers:
            self.me.send(peer, [self.total, self.me.now()])
        if name[1] < 5:
            self.me.timer(("tick", name[1] + 1), 0.01)

    def on_message(self, sender, message):
        self.seen.append(message[1] < time.time())
        self.me.deliver((sender, *message))

    def on_request(self, request):
        return self.total, self.me.life


def facts_of(history: History) -> list[Any]:
    return [(o.process, o.kind, o.argument, o.outcome, o.result, o.invoked, o.returned) for o in history]


def delivered(cluster: Any) -> dict[str, list[Any]]:
    return {name: cluster.delivered(name) for name in cluster.nodes}


@pytest.mark.slow
@pytest.mark.processes
def test_a_failure_in_real_processes_is_repeated_elsewhere(tmp_path: Path) -> None:
    async def scenario() -> Any:
        async with gs.launch(3, protocol=Always) as cluster:
            await cluster.ask("n1", "enter")
            await cluster.ask("n2", "enter")  # n1 is still inside
            await cluster.ask("n1", "leave")
            recording = await cluster.recording()
            return recording.save(tmp_path / "run.gsrec"), cluster, await cluster.attributes()

    path, cluster, attributes = asyncio.run(scenario())
    wrong = gs.check(cluster, "lock")
    again = gs.replay(path, Always)
    assert (again.violation, again.diverged_at) == (wrong.violation, None)
    assert facts_of(again.cluster.history) == facts_of(cluster.history)
    assert again.cluster.attributes_sync() == attributes
    assert not again.at(again.violated_at - 1).violation
    assert again.at(again.violated_at).violation == wrong.violation
    assert "both hold the lock" in again.space_time().svg()

    mended = gs.replay(path, Turn)
    assert not mended.violation
    assert mended.diverged_at.node == "n1"
    assert "n1 behaves differently from the recording" in str(mended.diverged_at)


@pytest.mark.processes
def test_clocks_chance_saves_and_kills_are_those_of_the_recording() -> None:
    async def scenario() -> tuple[Any, ...]:
        async with gs.launch(3, protocol=Restless) as cluster:
            await cluster.faults.kill("n2")
            await cluster.faults.restart("n2")
            for node in ("n1", "n3"):
                while len(cluster.delivered(node)) < 10:
                    await cluster.events.wait_for("deliver", node=node, since=cluster.events.position)
            await cluster.ask("n2", "total")
            return await cluster.recording(), cluster, await cluster.attributes()

    recording, cluster, attributes = asyncio.run(scenario())
    again = gs.replay(recording, Restless)
    assert again.diverged_at is None
    assert facts_of(again.cluster.history) == facts_of(cluster.history)
    assert again.cluster.attributes_sync()["n1"]["seen"].split(",")[:3] == attributes["n1"]["seen"].split(",")[:3]
    # What n2 had delivered before it was killed may not have got to the testbed; the recording has it.
    assert [again.cluster.delivered(node)[:10] for node in ("n1", "n3")] == [
        cluster.delivered(node)[:10] for node in ("n1", "n3")
    ]


@pytest.mark.parametrize("channels", ["lossy", "fifo"])
def test_a_simulated_run_has_a_recording_too(channels: str) -> None:
    with gs.simulate(3, protocol=Restless, seed=3, channels=channels) as cluster:
        cluster.sleep_sync(0.03)
        cluster.faults.power_cut_sync("n3")
        cluster.faults.restart_sync("n3")
        cluster.sleep_sync(1)
        assert cluster.ask_sync("n3", "total")[1] == 2
        recording = cluster.recording_sync()
        attributes = cluster.attributes_sync()
    again = gs.replay(recording, Restless)
    assert again.diverged_at is None
    assert delivered(again.cluster) == delivered(cluster)
    assert again.cluster.attributes_sync() == attributes


def test_what_is_no_recording_is_refused(tmp_path: Path) -> None:
    with gs.simulate(2, protocol=Restless, seed=3) as cluster:
        cluster.sleep_sync(0.1)
        whole = cluster.recording_sync().save(tmp_path / "whole.gsrec").read_bytes()
    file = tmp_path / "x.gsrec"
    for data, error, match in [
        (b"", Corrupt, "ends early"),
        (b"hello, world", Corrupt, "belong to another file format"),
        (whole[:-9], Corrupt, "ends early"),
        (whole[:200] + bytes([whole[200] ^ 1]) + whole[201:], Corrupt, "checksum"),
        (MAGIC + b"\4\0" + whole[10:], NotSupported, "a newer one"),
    ]:
        file.write_bytes(data)
        with pytest.raises(error, match=match):
            gs.replay(file, Restless)
    with pytest.raises(ConfigError, match="cannot be read: No such file"):
        gs.replay("missing.gsrec", Restless)
    file.write_bytes(whole)
    with pytest.raises(BadRequest, match="needs the class that its nodes ran"):
        gs.replay(file)
    assert Recording.load(file).sources["n1"][0] == "Restless"


@pytest.fixture
def both_inside() -> Any:
    """A recording in which two nodes are inside at the end, at step 12 of 14."""
    with gs.simulate(3, protocol=Always, seed=1) as cluster:
        cluster.ask_sync("n1", "enter")
        cluster.ask_sync("n2", "enter")
        cluster.ask_sync("n1", "leave")
        return cluster.recording_sync()


@pytest.mark.parametrize("step", [None, 8])
def test_a_game_opens_at_the_failure_and_another_choice_makes_a_branch(both_inside: Any, step: int | None) -> None:
    player = gs.play(both_inside, Always, step=step)
    assert player.view["wrong"] == "n1 and n2 both hold the lock"
    last = player.game.at
    player.game.go(last - 1)
    assert not player.game.now.wrong
    options = player.game.options()
    player.game.act(next(option.step for option in options if option.kind == "lose"))
    assert player.game.at > last
    assert not player.game.now.wrong
    assert "as recorded" in player.space_time().svg() or step is None


@pytest.mark.slow
def test_a_search_begins_at_any_moment(both_inside: Any) -> None:
    again = gs.replay(both_inside, Always)
    found = gs.explore(Always, 3, start=again.at(again.violated_at - 2), check="lock")
    assert (found.found, len(found.steps)) == ("n1 and n2 both hold the lock", 2)
    assert gs.explore(Turn, 3, ask={"n1": ["enter", "leave"], "n2": ["enter", "leave"]}, check="lock")


def test_a_node_without_notes_is_named_and_the_others_are_repeated(both_inside: Any) -> None:
    """As one of a release that takes none."""
    notes_left = tuple(file for file in both_inside.notes if file.node != "n3")
    recording = replace(both_inside, notes=notes_left, missing={"n3": "its release takes no notes"})
    again = gs.replay(recording, Always)
    assert (again.violation, again.diverged_at) == ("n1 and n2 both hold the lock", None)
    assert list(again.cluster.instances()) == ["n1", "n2"]
    assert "no data from n3" in repr(recording)
    with pytest.raises(
        BadRequest, match="not played interactively, as the inputs of n3 are missing: its release takes no notes"
    ):
        gs.play(recording, Always)
    with pytest.raises(ConfigError, match="n3 has not started"):
        gs.explore(Always, 3, start=again)


NODE = """
import json, sys
for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    if "in_reply_to" in body:
        continue
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": answer}), flush=True)
"""


def test_a_program_is_repeated_as_far_as_its_lines_decide(tmp_path: Path) -> None:
    (tmp_path / "node.py").write_text(NODE)
    program = gs.program([sys.executable, tmp_path / "node.py"])
    with gs.simulate(2, protocol=program) as cluster:
        assert cluster.ask_sync("n1", "echo", {"echo": 1})["type"] == "echo_ok"
        recording = cluster.recording_sync()
    again = gs.replay(recording, program)
    assert again.diverged_at is None
    assert facts_of(again.cluster.history) == facts_of(cluster.history)


class Counting:
    """Sends, saves, sets timers and keeps requests open, for ever."""

    rounds = 0

    def __init__(self, me):
        self.me = me
        self.heard = {}
        self.waiting = deque()

    def on_start(self):
        self.me.timer("again", 0.01)

    def on_timer(self, name):
        Counting.rounds += 1
        self.me.save(Counting.rounds)
        for peer in self.me.peers:
            self.me.send(peer, [Counting.rounds, self.me.random.random(), "x" * 200])
        if self.waiting and Counting.rounds % 7 == 0:
            self.waiting.popleft().reply(Counting.rounds)
        self.me.timer("again", 0.01)

    def on_message(self, sender, message):
        self.heard[sender] = message[:2]
        if message[0] % 20 == 0:
            self.me.deliver((sender, message[0]))

    def on_request(self, request):
        self.waiting.append(request)


class Closed(Counting):
    def on_start(self):
        super().on_start()
        self.tell = lambda: self.me


@pytest.fixture
def noting_on_disk(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """Simulated nodes take notes as real ones do, in small files."""
    monkeypatch.setattr(input_log, "FILE_BYTES", 20_000)
    monkeypatch.setattr(input_log, "NODE_BYTES_MAX", 60_000)
    monkeypatch.setattr(input_log, "FIRST_BYTES", 4096)

    def noted(cluster: Any, place: Any, life: int) -> RecordingProtocol:
        return RecordingProtocol(
            place.program,
            input_log.FileInputLog(tmp_path / input_log.FOLDER / place.name, life),
            lambda: cluster.sim.scheduler.now,
        )

    monkeypatch.setattr(SimProtocolCluster, "noted", noted)
    return tmp_path


def long_run(cls: type, root: Path) -> tuple[Any, Recording]:
    with gs.simulate(3, protocol=cls, seed=5) as cluster:

        async def ask() -> None:
            for _ in range(40):
                await cluster.ask("n1", "wait")

        cluster.run(ask())
        cluster.faults.kill_sync("n3")
        cluster.faults.restart_sync("n3")
        cluster.run(ask())
        attributes = cluster.attributes_sync()
        sources = {name: program.source for name, program in cluster.programs().items()}
        return cluster, recording_of(cluster, input_log.read_input_logs(root), cluster.sim.now, sources, attributes)


def test_a_long_run_keeps_its_last_part(noting_on_disk: Path) -> None:
    cluster, recording = long_run(Counting, noting_on_disk)
    assert sum(len(file.packed()) for file in recording.notes) < 3 * 90_000
    again = gs.replay(recording, Counting, always=lambda apps: apps is not None)
    assert [str(step) for step in again.steps[:1]] == ["n1 resumes from a checkpoint"] or again.steps[0].time_s > 1
    assert again.diverged_at is None
    assert again.cluster.attributes_sync() == recording.attributes
    assert facts_of(again.cluster.history) == facts_of(cluster.history)
    for node in cluster.nodes:
        last = again.cluster.delivered(node)
        assert len(last) > 3
        assert cluster.delivered(node)[-len(last) :] == last


def test_a_class_that_cannot_be_copied_keeps_its_first_part(noting_on_disk: Path) -> None:
    _, recording = long_run(Closed, noting_on_disk)
    again = gs.replay(recording, Closed, always=lambda apps: apps is not None)
    assert again.steps[0].time_s < 1
    assert "the input log of n" in str(again.diverged_at)
    assert "Closed.tell holds the function" in str(again.diverged_at)


class Unsorted:
    """Replies with the order in a set."""

    def __init__(self, me):
        self.me = me

    def on_request(self, request):
        return str({f"text {number}" for number in range(20)})


@pytest.mark.slow
@pytest.mark.processes
def test_a_run_that_cannot_be_repeated_says_why() -> None:
    with gs.launch(1, protocol=Unsorted) as cluster:
        cluster.ask_sync("n1", "list")
        recording = cluster.recording_sync()
    again = gs.replay(recording, Unsorted)
    assert again.diverged_at.step == 2
    assert "order in a set of strings" in repr(again)
    assert gs.replay(recording, Turn).divergence_cause == ""


def test_a_large_simulation_names_its_seed_instead() -> None:
    with gs.simulate(101, protocol=Unsorted, seed=7) as cluster:
        assert cluster.ask_sync("n1", "list").count("text") == 20
        with pytest.raises(NotSupported, match=r"reproduce it from its seed, gs\.simulate\(\.\.\., seed=7\)"):
            cluster.recording_sync()


def test_a_made_up_recording_does_no_harm(both_inside: Any) -> None:
    deep = pack(1)
    for _ in range(300):  # so many tuples within each other would crash Python
        deep = msgpack.packb(msgpack.ExtType(1, msgpack.packb([0]) if deep == pack(1) else b"\x91" + deep))
    wrong = [
        replace(both_inside, asked=(both_inside.asked[0]._replace(args=deep), *both_inside.asked[1:])),
        replace(both_inside, asked=(both_inside.asked[0]._replace(invoked_s="soon"), *both_inside.asked[1:])),
        replace(both_inside, notes=(both_inside.notes[0]._replace(data=msgpack.packb([1, 0.0, "n2", 1, deep])),)),
        replace(both_inside, notes=(both_inside.notes[0]._replace(data=msgpack.packb([0, 0.0, 1])),)),
        replace(both_inside, notes=(both_inside.notes[0]._replace(data=b"\xc1"),)),
    ]
    for recording in wrong:
        with pytest.raises(Corrupt):
            gs.replay(recording, Always)


class Calls:
    """Is suspended most of the time, but not always."""

    total = 0

    def on_call(self, sender, message):
        self.total += 1
        return "x" * 500

    async def on_request(self, request):
        for _ in range(3):
            await self.me.quorum("y" * 500, 2, timeout_s=1)
            await self.me.sleep(0.1)
        return self.total


class AlwaysSuspended(Calls):
    async def on_start(self):
        await self.me.sleep(1e6)


def test_a_long_run_with_calls_goes_on_from_a_moment_without_suspended_callbacks(noting_on_disk: Path) -> None:
    cluster, recording = long_run(Calls, noting_on_disk)
    again = gs.replay(recording, Calls, always=lambda apps: apps is not None)
    assert "n1 resumes from a checkpoint" in map(str, again.steps)
    assert again.diverged_at is None
    assert again.cluster.attributes_sync() == recording.attributes
    assert facts_of(again.cluster.history) == facts_of(cluster.history)


def test_a_class_that_is_always_suspended_keeps_its_first_part(noting_on_disk: Path) -> None:
    again = gs.replay(
        long_run(AlwaysSuspended, noting_on_disk)[1], AlwaysSuspended, always=lambda apps: apps is not None
    )
    assert "always suspended at an await" in str(again.diverged_at)
