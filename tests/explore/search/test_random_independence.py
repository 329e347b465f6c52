"""Other random numbers: they are searched only where they make a difference."""

from __future__ import annotations

import random
from dataclasses import replace

import pytest

import gostore as gs
from gostore.explore.model.global_state import Budget
from gostore.explore.search.duplicating_search import DuplicatingSearch
from gostore.explore.search.random_independence import is_random_independent
from gostore.explore.search_config import setup
from gostore.protocol import prepare


class Waits:
    """It chooses how long it waits, whom it tells then, and what."""

    def __init__(self, me):
        self.me = me
        self.heard = 0
        self.drawn = 0

    def on_start(self):
        self.me.timer("wait", 1 + random.random())
        self.me.timer("tell", 1.5)

    def on_timer(self, name):
        self.me.send(self.me.peers[0], {"n": 1})

    def on_message(self, sender, message):
        self.heard = message["n"]


@pytest.mark.parametrize(
    ("old", "new", "same", "same_inside"),
    [
        ("1.5", "3", True, True),  # the other timer always comes first
        ("1.5", "1.5", False, False),
        ("1.5", "3 + random.random()", True, True),
        ("self.me.timer('wait', 1 + random.random())", "self.drawn = random.random()", True, False),
        ("self.me.peers[0]", "random.choice(self.me.peers)", False, False),
        ("{'n': 1}", "{'n': random.randint(1, 6)}", False, False),
        ("self.heard = message['n']", "self.me.deliver(random.random() < 0.1)", False, False),
        ("self.heard = message['n']", "assert random.random() > 0", False, False),
    ],
)
def test_which_random_numbers_make_a_difference(old, new, same, same_inside):
    source = prepare(Waits).source
    text = source.source.replace('"', "'")
    assert old in text
    found = setup(
        replace(source, source=text.replace(old, new)), 3, ask=None, check=None, others=None, channels="lossy"
    )
    search = DuplicatingSearch(found.rules("growing", Budget(1)))
    search.advance(5_000)
    assert search.complete
    for kind in ("lowest", "highest"):
        for looks_inside, expected in ((False, same), (True, same_inside)):
            others = found.rules("growing", Budget(1), kind).nodes
            if kind == "lowest" or expected:  # the highest may happen to do the same as any
                assert is_random_independent(search.rules.nodes, others, looks_inside=looks_inside) == expected


def test_a_rare_number_is_still_found():
    source = prepare(Waits).source
    text = source.source.replace('self.heard = message["n"]', 'assert random.random() < 0.99, "rare"')
    assert "rare" in gs.explore(replace(source, source=text), 2, timers=1).found
