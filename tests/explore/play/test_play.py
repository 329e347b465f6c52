"""A person is the network: every step of the game, its branches, and what it says when the class breaks."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, ConfigError
from gostore.explore.play.player import Player
from gostore.protocol.request_discovery import find_request_kinds


class Turn:
    """Enters when all others have said ok, and everybody always does."""

    def __init__(self, me: Any) -> None:
        self.me = me
        self.oks = 0
        self.request: Any = None

    def on_request(self, request: Any) -> None:
        if request.kind == "enter":
            self.oks, self.request = 0, request
            for peer in self.me.peers:
                self.me.send(peer, ["may I?", self.me.name])
        else:
            request.reply()

    def on_message(self, sender: str, message: Any) -> None:
        if message != "ok":
            self.me.send(sender, "ok")
            return
        self.oks += 1
        if self.oks == len(self.me.peers) and self.request:
            self.request.reply()
            self.request = None


class Clock:
    """Counts ticks, and keeps every second one."""

    def __init__(self, me: Any) -> None:
        self.me = me
        self.ticks = me.saved or 0

    def on_start(self) -> None:
        self.me.timer("tick", 1)

    def on_timer(self, name: str) -> None:
        self.ticks += 1
        if self.ticks % 2 == 0:
            self.me.save(self.ticks)
        self.me.timer("tick", 1)


@pytest.fixture
def player(monkeypatch: pytest.MonkeyPatch) -> Player:
    monkeypatch.setattr("gostore.viz.static_image.show", lambda data, place, *, update=False: None)
    return gs.play(Turn, 2)


def act(player: Player, node: int, kind: str, words: str = "") -> None:
    """As a click does."""
    found = [
        number
        for number, option in enumerate(player._options)
        if (option.node, option.kind) == (node, kind) and words in option.words and not option.off
    ]
    player._handle_custom_msg({"type": "act", "option": found[0]}, [])


def offered(player: Player) -> list[tuple[int, str, str]]:
    return [(option.node, option.kind, option.words) for option in player._options if option.kind != "restart"]


def attributes(player: Player, name: str) -> dict[str, str] | None:
    """Return the attributes of a node at the game's position, or None if it is down."""
    walk = player.game.now.walk
    return walk.rules.attributes(walk.state).get(name)


def both_inside(player: Player) -> None:
    for node, other in ((0, 1), (1, 0)):
        act(player, node, "request", "enter")
        act(player, other, "message", "may I?")
        act(player, node, "message", "ok")


def test_what_can_happen_is_offered_and_what_happened_is_told(player: Player) -> None:
    assert offered(player) == [(0, "request", "request: enter"), (1, "request", "request: enter")]
    act(player, 0, "request")
    assert (1, "message", "may I? n1 ← n1") in offered(player)
    act(player, 1, "message")
    assert player.steps[-1] == 'n2 receives "may I? n1" from n1'
    assert attributes(player, "n1")["oks"] == "0"
    act(player, 0, "message")
    assert attributes(player, "n1")["oks"] == "1"


def test_breaking_it_is_told_with_the_steps_that_are_enough(player: Player) -> None:
    act(player, 0, "restart")  # which the failure does not need
    both_inside(player)
    assert player.view["wrong"] == "n1 and n2 both hold the lock"
    assert player.view["summary"] == "You reached a violation in 7 steps. 6 are enough."
    assert player.view["lights"] == [["lock", False], ["no exception", True]]
    assert player.view["options"] == []
    diagram = player.space_time()
    assert diagram.title == "n1 and n2 both hold the lock"
    assert diagram.rows[diagram.marked[0]].words == "acquires the lock"
    assert {band.node for band in diagram.bands if band.look == "both"} == {"n1", "n2"}
    assert gs.replay(player.token, Turn).violation == "n1 and n2 both hold the lock"


def test_going_back_and_choosing_something_else_makes_a_branch(player: Player) -> None:
    act(player, 0, "request")
    act(player, 1, "lose", "may I?")
    assert not any(kind == "message" for _, kind, _ in offered(player))
    player._handle_custom_msg({"type": "go", "to": 1}, [])
    act(player, 1, "double")
    assert (1, "message", "may I? n1 ← n1") in offered(player), "a copy is under way"
    act(player, 1, "message")
    assert [position.parent for position in player.game.positions] == [None, 0, 1, 1, 3]
    assert len(player.steps) == 3
    player._handle_custom_msg({"type": "go", "to": 1}, [])
    act(player, 1, "lose", "may I?")
    assert len(player.game.positions) == 5, "the same step again is no new branch"


def test_the_shortest_failure_is_shown_from_the_start(player: Player) -> None:
    player._handle_custom_msg({"type": "search"}, [])
    assert player.view["note"].startswith("n1 and n2 both hold the lock, after ")
    assert player.view["at"] == 0
    assert player.view["tree"][-1][2], "the last step breaks it"
    found = gs.explore(Turn, 2, ask={"n1": ["enter"], "n2": ["enter"]}, check="lock")
    assert found.play().view["note"] == player.view["note"]


def test_the_failure_of_a_simulated_run_is_played_in_its_fewest_steps() -> None:
    async def visits(cluster: Any, node: str) -> None:
        for _ in range(4):
            await cluster.ask(node, "enter")
            await cluster.sleep(0.01)
            await cluster.ask(node, "leave")

    with gs.simulate(3, protocol=Turn, seed=1) as cluster:
        cluster.faults.duplicate_sync(0.5)

        async def all_of_them() -> None:
            await asyncio.gather(*(visits(cluster, node) for node in cluster.nodes))

        cluster.run(all_of_them())
    player = gs.play(Turn, run=cluster)
    assert len(player.names) == 3
    assert player.view["note"].endswith("both hold the lock, after 9 steps. Press the right arrow to see them.")
    assert player.view["at"] == 0


def test_a_run_with_timers_or_without_a_failure_is_not_played() -> None:
    with gs.simulate(2, protocol=Clock, seed=1) as cluster:
        cluster.sleep_sync(3)
    with pytest.raises(BadRequest, match="does not violate"):
        gs.play(Clock, run=cluster, always=lambda nodes: nodes is not None)
    with pytest.raises(BadRequest, match="no property was checked"):
        gs.play(Clock, run=cluster)
    cluster = gs.simulate(2, protocol=Clock, seed=1)
    with cluster:
        cluster.faults.power_cut_sync("n1")
        cluster.faults.restart_sync("n1")
    with pytest.raises(BadRequest, match="from its messages alone"):
        gs.play(Clock, run=cluster)


def test_timers_and_power_cuts_within_their_budget() -> None:
    player = gs.play(Clock, 1, timers=3, crashes=1)
    for _ in range(3):
        act(player, 0, "timer")
    assert attributes(player, "n1") == {"ticks": "3"}
    assert [off for _, kind, _, off in player.view["options"] if kind == "timer"] == ["no more timeouts in this game"]
    act(player, 0, "restart")
    assert attributes(player, "n1") == {"ticks": "2"}, "what was saved last"
    assert [off for _, kind, _, off in player.view["options"] if kind == "restart"] == ["no more crashes in this game"]


def test_other_messages_change_nothing_and_bad_input_is_refused(player: Player) -> None:
    before = player.view
    for content in (None, {}, {"type": "act", "option": 99}, {"type": "act", "option": "x"}, {"type": "fly"}):
        player._handle_custom_msg(content, [])
    assert player.view == before
    player._handle_custom_msg({"type": "go", "to": 99}, [])
    assert player.view["note"] == "there is no position 99"
    with pytest.raises(ConfigError, match="crashes = -1"):
        gs.play(Turn, crashes=-1)
    with pytest.raises(BadRequest, match="damaged"):
        gs.play(Turn, token="gx1.nonsense")


@pytest.mark.parametrize(
    ("body", "kinds"),
    [
        ("if request.kind == 'enter': pass", ["enter", "leave"]),
        ("if request.kind in ('read', 'write'): pass", ["read", "write"]),
        ("match request.kind:\n            case 'say': pass", ["say"]),
        ("match request.kind:\n            case 'get' | 'put': pass", ["get", "put"]),
        ("pass", []),
    ],
)
def test_the_requests_are_found_in_the_class(body: str, kinds: list[str]) -> None:
    assert find_request_kinds(f"class A:\n    def on_request(self, request):\n        {body}\n") == kinds


def test_a_node_that_starts_again_has_another_life(player: Player) -> None:
    act(player, 1, "restart")
    lives = [row.words for row in player.space_time().rows if row.event.kind == "node_started"]
    assert lives == ["starts", "starts", "restarts (incarnation 2)"]


class Voter:
    """Says yes once, and saves that too late."""

    def __init__(self, me: Any) -> None:
        self.me = me
        self.voted = me.saved

    def on_request(self, request: Any) -> None:
        for peer in self.me.peers:
            self.me.send(peer, "vote?")
        request.reply()

    def on_message(self, sender: str, message: Any) -> None:
        if message == "vote?" and self.voted is None:
            self.voted = sender
            self.me.send(sender, "yes")
            self.me.save(sender)


def test_a_player_cuts_the_power_in_the_middle_of_a_save() -> None:
    player = gs.play(Voter, 2, ask={"n1": ["stand"]})
    act(player, 0, "request")
    act(player, 1, "cut", "vote?")
    assert player.steps[-1] == 'n2 receives "vote?" from n1; n2 crashes before its state is saved, and restarts'
    assert attributes(player, "n2") == {"voted": "None"}
    words = [row.words for row in player.space_time().rows if row.event.time_s == 2.0]
    assert words == [
        'receives "vote?" from n1',
        'sends "yes" to n1',
        "n2 crashes before its state is saved",
        "restarts (incarnation 2)",
    ]
    assert (0, "message", "yes ← n2") in offered(player), "what it had sent before is under way"


def test_a_picture_takes_the_place_of_a_game_only_where_the_game_returns_by_itself(
    player: Player, monkeypatch: pytest.MonkeyPatch
) -> None:
    """VS Code loads a widget with its output, which an update would replace."""
    kept: list[bool] = []
    monkeypatch.setattr("gostore.viz.static_image.show", lambda data, place, *, update=False: kept.append(update))
    monkeypatch.setenv("VSCODE_PID", "1")
    player._ipython_display_()
    player._handle_custom_msg({"type": "act", "option": 0}, [])
    assert (kept, len(player.steps)) == ([False], 1)
    monkeypatch.delenv("VSCODE_PID")
    player._ipython_display_()
    player._handle_custom_msg({"type": "act", "option": 0}, [])
    assert kept == [False, False, False, True, True], "the picture and its copy for an export are shown and updated"
