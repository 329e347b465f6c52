"""The model lets timers expire in every order that a clock permits, and excludes the plainly impossible ones."""

from __future__ import annotations

import random

import pytest

import gostore as gs
from gostore.explore.model.timer_order import after_expiry, may_expire, with_timer, without_timer


@pytest.mark.parametrize("seed", range(5))
def test_the_timer_with_the_earliest_deadline_may_always_expire(seed):
    rng = random.Random(seed)
    now, deadlines, bounds = 0, [], ()
    for _ in range(5_000):
        now += rng.choice([0, 0, 1, 3])
        if len(deadlines) < rng.randint(1, 5):
            seconds = rng.randint(0, 12)
            deadlines.append(now + seconds)
            bounds = with_timer(bounds, seconds)
        elif rng.random() < 0.2:
            index = rng.randrange(len(deadlines))
            del deadlines[index]
            bounds = without_timer(bounds, index)
        else:
            index = deadlines.index(min(deadlines))
            assert index in may_expire(bounds)
            now = max(now, deadlines.pop(index))
            bounds = after_expiry(bounds, index)


@pytest.mark.parametrize(("seconds", "due"), [(1, [0, 1]), (2, [0]), (3, [0])])
def test_only_a_shorter_timer_overtakes_an_older_one(seconds, due):
    assert list(may_expire(with_timer(with_timer((), 2), seconds))) == due


def test_an_expiry_keeps_the_order_of_the_other_timers_open():
    bounds = with_timer(with_timer(with_timer((), 10), 6), 5)
    assert list(may_expire(after_expiry(bounds, 1))) == [0, 1]


class CountsTicksInAWindow:
    """A periodic tick of 1 s, and a window of 1.5 s that a request opens."""

    ticks = 0
    is_open = False

    def on_start(self):
        self.me.timer("tick", 1)

    def on_request(self, request):
        self.is_open = True
        self.me.timer("close", 1.5)
        return True

    def on_timer(self, name):
        if name == "close":
            self.is_open = False
        else:
            self.ticks += self.is_open
            self.me.timer("tick", 1)


def test_a_tick_expires_twice_but_not_three_times_within_one_and_a_half_periods():
    counts = set()
    assert gs.explore(
        CountsTicksInAWindow, 1, ask={"n1": ["open"]}, timers=8, always=lambda nodes: counts.add(nodes["n1"].ticks)
    )
    assert counts == {0, 1, 2}
