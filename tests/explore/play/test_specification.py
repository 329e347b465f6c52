"""The game, its search and the situations check the properties of a specification, and say what they do not check."""

from __future__ import annotations

from typing import Any

import pytest

import gostore as gs
from gostore.common.errors import BadRequest, PolicyError
from gostore.explore.play.fault_coverage import OVERLAP
from gostore.explore.play.player import Player
from gostore.explore.play.situation_search import count_situations
from tests.explore.play.test_play import Clock, Turn, act, attributes


class Stock:
    """A counter that begins at 100 on every node, and that no node shares."""

    def __init__(self, me: Any) -> None:
        self.count = 100

    def on_request(self, request: Any) -> None:
        if request.kind == "restock":
            self.count += request.args[0]
        request.reply(self.count if request.kind == "look" else None)


class Deaf:
    """Asks its peers for the lock, and they never answer."""

    def __init__(self, me: Any) -> None:
        self.me = me

    def on_request(self, request: Any) -> None:
        self.request = request
        self.me.send(self.me.peers[0], "may I?")

    def on_message(self, sender: str, message: Any) -> None:
        self.asked = True


def same_count(answers: dict[str, int]) -> str | None:
    """All nodes show the same count."""
    return None if len(set(answers.values())) == 1 else f"the counts differ: {answers}"


COUNTER = {"check": "counter", "initial": 100, "kinds": {"restock": "add", "look": "read"}}
STOCK = gs.Specification(Stock, ["east", "west"], ask={"east": ["look", ("restock", 5)], "west": ["look"]}, **COUNTER)
PEEKED = gs.Specification(Stock, ["east", "west"], ask=STOCK.ask, always=same_count, peek="look")


def searched(player: Player) -> str:
    player._handle_custom_msg({"type": "search"}, [])
    return player.view["note"]


def stale_read(player: Player) -> None:
    act(player, 0, "request", "look")
    assert not player.view["wrong"], "100 is the initial value"
    act(player, 0, "request", "restock")
    act(player, 1, "request", "look")


@pytest.mark.parametrize("by_keywords", [False, True])
def test_a_game_has_named_nodes_and_a_model_with_initial_and_kinds(by_keywords: bool) -> None:
    player = gs.play(Stock, STOCK.nodes, ask=STOCK.ask, **COUNTER) if by_keywords else gs.play(STOCK)
    assert player.names == ["east", "west"]
    stale_read(player)
    assert player.view["lights"] == [["counter", False], ["no exception", True]]
    assert player.view["wrong"].startswith("west's read -> 100 is impossible")
    again = gs.play(Stock, token=player.token)
    assert again.names == player.names
    assert again.view["note"].startswith(f"{player.view['wrong']}, after 3 steps")


def test_the_fault_budget_is_that_of_the_specification_unless_an_argument_replaces_it() -> None:
    assert gs.play(STOCK).budget[:2] == (STOCK.timers, STOCK.crashes)
    assert gs.play(STOCK, crashes=2).budget.crashes == 2


def test_an_invariant_gets_the_replies_of_peek_in_the_game_and_in_its_search() -> None:
    player = gs.play(PEEKED)
    assert player.scope == ["Checked: All nodes show the same count."]
    assert searched(player).startswith("the counts differ: {'east': 105, 'west': 100}, after 2 steps")


def test_the_search_covers_all_requests_of_a_specification_before_it_acquits() -> None:
    late = STOCK.replace(ask={"east": ["look"] * 4 + [("restock", 5)], "west": ["look"]})
    assert "Press the right arrow" in searched(gs.play(late))
    assert searched(gs.play(late, ask={"east": late.ask["east"]})).startswith("Holds: ")


def test_a_token_asks_for_the_invariant_that_it_cannot_store() -> None:
    token = gs.explore(PEEKED).token
    with pytest.raises(BadRequest, match="same_count"):
        gs.play(Stock, token=token)
    assert gs.play(Stock, token=token, always=same_count).view["tree"][-1][2]


def test_a_light_is_not_green_before_its_property_was_evaluated() -> None:
    player = gs.play(STOCK)
    assert player.view["pending"] == ["counter"]
    assert "not evaluated yet: counter" in repr(player)
    act(player, 0, "request")
    assert player.view["pending"] == []


def test_a_game_without_a_property_acquits_nobody() -> None:
    player = gs.play(Stock, 2, ask={"n1": ["look"]})
    assert player.scope[0].startswith("No property is checked")
    assert "no property is checked" in repr(player)
    assert "No property was checked" in searched(player)


def test_an_invariant_is_evaluated_before_the_first_step() -> None:
    player = gs.play(Stock, 1, always=lambda nodes: "too many" if nodes["n1"].count > 10 else None)
    assert player.view["wrong"] == "too many"


def test_a_node_that_fails_to_start_is_reported() -> None:
    class Broken:
        def on_start(self) -> None:
            raise ValueError("no start")

    with pytest.raises(PolicyError, match="no start"):
        gs.play(Broken, 2)


def test_a_deadlock_ends_the_game_unless_the_player_has_dropped_a_message() -> None:
    player = gs.play(Deaf, 2, ask={"n1": ["enter"]}, check="lock", crashes=0)
    act(player, 0, "request")
    act(player, 1, "lose")
    assert not player.view["wrong"]
    player._handle_custom_msg({"type": "go", "to": 1}, [])
    act(player, 1, "message")
    assert "the request `enter` of n1 can never be answered" in player.view["wrong"]
    assert player.view["lights"][0] == ["lock", False]
    assert searched(player).startswith(player.view["wrong"])


@pytest.fixture(scope="module")
def stale_run() -> Any:
    with gs.simulate(2, protocol=Stock) as cluster:
        cluster.ask_sync("n1", "look")
        cluster.ask_sync("n1", "restock", 5)
        cluster.ask_sync("n2", "look")
    return cluster


@pytest.mark.parametrize(("spec", "words"), [(STOCK, "n2's read -> 100 is impossible"), (PEEKED, "the counts differ")])
def test_a_run_and_its_recording_open_with_the_properties_of_a_specification(
    stale_run: Any, spec: gs.Specification, words: str
) -> None:
    assert words in gs.play(spec, run=stale_run).view["note"]
    recording = stale_run.recording_sync()
    assert words in gs.play(recording, spec).view["wrong"]
    assert words in gs.play(gs.replay(recording, spec), Stock).view["wrong"]


def test_the_game_of_a_situation_has_the_properties_of_the_check() -> None:
    with gs.simulate(2, protocol=Stock) as cluster:
        cluster.ask_sync("n1", "look")
    situations = gs.check(cluster, "counter", initial=100, kinds=COUNTER["kinds"]).coverage()
    player = situations.example("a node crashed and restarted")
    act(player, 0, "request", "look")
    assert (player.view["wrong"], player.view["pending"]) == ("", [])


def test_every_situation_can_be_made_after_a_run_with_one_client() -> None:
    with gs.simulate(3, protocol=Turn) as cluster:
        cluster.ask_sync("n1", "enter")
        cluster.ask_sync("n1", "leave")
    situations = gs.check(cluster, "lock").coverage()
    assert OVERLAP in situations.missing
    for situation in situations.counts:
        assert count_situations(situations.example(situation).game).found[situation]


def test_a_run_that_is_too_large_for_a_game_says_so() -> None:
    with gs.simulate(17, protocol=Turn) as cluster:
        cluster.ask_sync("n1", "enter")
    situations = gs.check(cluster, "lock").coverage()
    assert not situations.playable
    with pytest.raises(BadRequest, match="nodes must be .*got 17"):
        situations.example(1)


class Announcer:
    """Announces its epoch before it has saved it."""

    def __init__(self, me: Any) -> None:
        self.me, self.epoch, self.heard = me, (me.saved or 0) + 1, 0

    def on_start(self) -> None:
        self.me.send(self.me.peers[0], self.epoch)
        self.me.save(self.epoch)

    def on_message(self, sender: str, epoch: int) -> None:
        self.me.deliver(epoch)


def test_a_player_cuts_the_power_in_the_first_start() -> None:
    player = gs.play(gs.Specification(Announcer, 2, channels="fifo", crashes=1, check="once"))
    act(player, 0, "start")
    assert attributes(player, "n1") is None
    act(player, 0, "restart")
    act(player, 1, "message")
    act(player, 1, "message")
    assert player.view["wrong"] == "n2 delivered 1 twice"
    assert [row.words for row in player.space_time().rows if row.event.kind == "node_started"].count("starts") == 2
    assert gs.replay(player.token, Announcer).violation == "n2 delivered 1 twice"
    assert searched(gs.play(player.spec)).startswith("n2 delivered 1 twice")


def test_a_fifo_channel_loses_a_message_only_while_its_receiver_is_down() -> None:
    player = gs.play(Turn, 2, channels="fifo")
    act(player, 0, "request")
    assert not any(option.kind == "lose" for option in player.game.options())
    act(player, 1, "crash")
    act(player, 1, "lose")
    act(player, 1, "restart")
    assert not any(option.kind == "message" for option in player.game.options())
    assert gs.play(Turn, token=player.token).view["note"].startswith("No violation, after 4 steps")


@pytest.mark.parametrize("change", ["add", "remove"])
def test_a_recording_is_played_with_the_nodes_that_it_has_at_its_violation(change: str) -> None:
    with gs.simulate(3, protocol=Stock) as cluster:
        cluster.ask_sync("n1", "look")
        cluster.add_node_sync() if change == "add" else cluster.remove_node_sync("n3")
        cluster.sleep_sync(1)
        cluster.ask_sync("n1", "restock", 5)
        cluster.ask_sync(list(cluster.nodes)[-1], "look")
    player = gs.play(cluster.recording_sync(), STOCK)
    assert player.names == list(cluster.nodes)
    assert "read -> 100 is impossible" in player.view["wrong"]


def test_a_run_is_not_acquitted_because_the_game_misses_its_violation() -> None:
    with gs.simulate(2, protocol=Clock) as cluster:
        cluster.sleep_sync(3)
    with pytest.raises(BadRequest, match="'late' needs more"):
        gs.play(Clock, run=cluster, always=lambda nodes: "late" if nodes["n1"].ticks else None)
