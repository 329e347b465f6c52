"""A search treats the cache of a function as each node's state, as a simulation does."""

import functools
import random
from random import choice

import pytest

import gostore as gs

LATEST = None


@functools.cache
def noting(name):
    global LATEST  # noqa: PLW0603
    LATEST = name


@functools.cache
def shared_list(name):
    return []


@functools.lru_cache(maxsize=2)
def first_seen(*, name):
    return LATEST


@functools.cache
def coin():
    return random.randrange(2)


@functools.cache
def other_coin():
    return choice((0, 1))


@functools.cache
def double(text):
    return 2 * text


class FirstSender:
    """n1 notes which of two nodes it has heard first. Either may be."""

    def __init__(self, me, way):
        self.me, self.way, self.first, self.count = me, way, None, 0

    def on_start(self):
        if self.me.name != "n1":
            self.me.send("n1", "hello")

    @functools.cache  # noqa: B019
    def method(self):
        return self.sender

    def on_message(self, sender, message):
        self.count += 1
        match self.way:
            case "list":
                shared_list("senders").append(sender)
                self.first = shared_list("senders")[0]
            case "global":
                noting(sender)
                self.first = first_seen(name="sender")
            case "method":
                self.sender = sender
                self.first = self.method()
            case "random":
                self.first = ("n2", "n3")[coin()]
            case "choice":
                self.first = ("n2", "n3")[other_coin()]
            case "pure":
                self.first = self.first or double(sender)[:2]
            case "plain":
                self.first = self.first or sender


def search(way, **properties):
    return gs.explore(gs.role(FirstSender, way=way), 3, channels="reliable", simulations=0, **properties)


@pytest.mark.parametrize("way", ["list", "global", "method", "random", "choice"])
@pytest.mark.parametrize("first", ["n2", "n3"])
def test_one_branch_does_not_fill_the_cache_of_another(way, first):
    assert search(way, always=lambda nodes: nodes["n1"].count < 2 or nodes["n1"].first != first).outcome == "violated"


def test_the_cache_of_a_pure_function_adds_no_states():
    pure, plain = (search(way, always=lambda nodes: nodes["n1"].count <= 2) for way in ("pure", "plain"))
    assert (pure.outcome, pure.distinct_states) == ("holds", plain.distinct_states)
