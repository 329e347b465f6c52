"""Crashes at every save and losses at a node that is down: found, described, replayed, explained and playable."""

from __future__ import annotations

import pytest

import gostore as gs
from gostore.check.deliveries import Delivered
from gostore.explore.counterexample_token import Token

CHANNELS = ["lossy", "fifo"]


class AnnouncesBeforeSaving:
    """Every node but n3 announces its next incarnation number, and saves it afterwards."""

    def on_start(self):
        self.lives = {}
        if self.me.name != "n3":
            number = (self.me.saved or 0) + 1
            self.me.send("n3", [number, self.me.life])
            self.me.save(number)

    def on_message(self, sender, message):
        self.lives.setdefault((sender, message[0]), set()).add(message[1])


def reused(*wanted):
    """Return an invariant that is violated once each (node, number) has been announced by so many incarnations."""

    def invariant(nodes):
        lives = nodes["n3"].lives if "n3" in nodes else {}
        return "reused" if all(len(lives.get((node, number), ())) >= times for node, number, times in wanted) else None

    return invariant


class Replicates:
    """n1 saves each entry and then sends it once. n2 logs what arrives."""

    def on_start(self):
        self.log = self.me.saved or []

    def on_request(self, request):
        self.on_message("client", request.args[0])
        self.me.send("n2", request.args[0])
        return True

    def on_message(self, sender, message):
        self.log = [*self.log, message]
        self.me.save(self.log)


def logs_are(first, second):
    return lambda nodes: "gap" if [app.log for app in nodes.values()] == [first, second] else None


class SavesThenDelivers:
    def on_request(self, request):
        number = (self.me.saved or 0) + 1
        self.me.save(number)
        self.me.deliver(number)
        return True


class SavesTwice:
    """A message sets a mark on the disk and clears it again, which changes nothing unless the power fails."""

    def on_start(self):
        self.marked = self.me.saved

    def on_request(self, request):
        self.me.save(False)
        self.me.send("n1", "work")
        return True

    def on_message(self, sender, message):
        self.me.save(True)
        self.me.save(False)


def assert_usable(found):
    """Assert that the counterexample works in a simulated cluster, in the turning point, and in the game."""
    again = gs.replay(found.token, found.spec)
    assert (again.outcome, again.violation) == ("violated", found.found)
    assert "loses power" in again.space_time().text()
    assert 0 < found.turning_point().step <= len(found.steps)
    game = found.play().game
    game.load(Token.parse(found.token).steps)
    assert game.now.wrong
    assert len(game.path()) == len(found.steps) + 1


@pytest.mark.slow_except("wanted0-1-lossy", "wanted0-1-fifo")
@pytest.mark.parametrize("channels", CHANNELS)
@pytest.mark.parametrize(
    ("wanted", "crashes"),
    [
        ([("n1", 1, 2)], 1),  # in the first start
        ([("n1", 1, 2), ("n2", 1, 2)], 2),  # in the first starts of two nodes
        ([("n1", 1, 3)], 2),  # in the first start, and in the restart after it
        ([("n2", 2, 2)], 2),  # in the restart after a plain crash
    ],
)
def test_a_save_in_on_start_is_cut(channels, wanted, crashes):
    options = {"always": reused(*wanted), "channels": channels}
    assert gs.explore(AnnouncesBeforeSaving, 3, crashes=crashes - 1, **options)
    found = gs.explore(AnnouncesBeforeSaving, 3, crashes=crashes, **options)
    assert sum("crashes" in step for step in found.steps) == crashes
    assert_usable(found)


def test_the_step_that_cuts_the_first_start_says_so():
    found = gs.explore(AnnouncesBeforeSaving, 3, always=reused(("n2", 1, 2)), crashes=1)
    assert found.steps[0] == "n2 starts; n2 crashes before its state is saved, and restarts"


def test_an_invariant_sees_every_node_of_a_lossy_network():
    assert gs.explore(AnnouncesBeforeSaving, 3, always=lambda nodes: None if len(nodes) == 3 else "absent", crashes=2)


def test_a_node_that_is_down_loses_the_messages_of_ordered_channels():
    options = {"ask": {"n1": [("add", 1), ("add", 2), ("add", 3)]}, "always": logs_are([1, 2, 3], [3])}
    assert gs.explore(Replicates, 2, channels="fifo", **options)
    found = gs.explore(Replicates, 2, channels="fifo", crashes=1, prune=lambda nodes: "n1" not in nodes, **options)
    assert 'n2 never receives "2" from n1' in found.steps
    assert_usable(found)


def test_a_search_from_a_simulation_shows_a_lost_message():
    with gs.simulate(2, protocol=Replicates, channels="fifo") as cluster:
        cluster.faults.power_cut_sync("n2")
        ask = {"n1": [("add", 1), ("add", 2)]}
        found = gs.explore(Replicates, 2, ask=ask, always=logs_are([1, 2], [2]), channels="fifo", start=cluster)
        assert 'n2 never receives "1" from n1' in found.steps
        assert [event.data["peer"] for event in found.continued.events if event.kind == "drop"] == ["n2"]
        assert found.turning_point().text == 'n2 receives "2" from n1'


class ForgetsToSend(Replicates):
    """n2 keeps no disk, so that an entry which it had before a gap shows that n2 has not crashed."""

    def on_message(self, sender, message):
        if self.me.name == "n1":
            super().on_message(sender, message)
        else:
            self.log = [*self.log, message]


def test_a_crash_after_a_save_loses_the_messages_that_waited_for_it():
    ask = {"n1": [("add", 1), ("add", 2), ("add", 3)]}
    found = gs.explore(ForgetsToSend, 2, ask=ask, always=logs_are([1, 2, 3], [1, 3]), channels="fifo", crashes=1)
    assert "a client sends add(2) to n1; n1 saves its state, and crashes before it sends anything" in found.steps
    assert_usable(found)


@pytest.mark.parametrize("channels", CHANNELS)
def test_a_crash_after_a_save_loses_the_delivery_that_waited_for_it(channels):
    gapless = Delivered(lambda delivered: "gap" if delivered == {"n1": [2]} else None)
    options = {"ask": {"n1": ["next", "next"]}, "check": gapless, "channels": channels}
    assert gs.explore(SavesThenDelivers, 1, **options)
    assert_usable(gs.explore(SavesThenDelivers, 1, crashes=1, **options))


@pytest.mark.parametrize("check", [None, "once"])
def test_a_message_that_restores_the_disk_still_has_crash_points(check):
    def unmarked(nodes):
        return "marked" if nodes["n1"].marked else None

    assert_usable(gs.explore(SavesTwice, 1, ask={"n1": ["go"]}, always=unmarked, check=check, crashes=1))
