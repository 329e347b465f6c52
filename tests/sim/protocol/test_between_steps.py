"""A handler that the user's program triggers between two steps runs like any other simulated code."""

import asyncio

import pytest

import gostore as gs
from gostore.sim.machines import determinism_guard


class Sleeper:
    def on_start(self):
        self.me.timer("alarm", 60)

    def on_timer(self, name):
        self.was_guarded = determinism_guard.inside()


def fire_a_timer():
    outer = asyncio._get_running_loop()
    with gs.simulate(Sleeper, 1) as cluster:
        cluster.sleep_sync(1)
        cluster.fire("n1", "alarm")
        assert asyncio._get_running_loop() is outer
        assert cluster.instances()["n1"].was_guarded


@pytest.mark.parametrize("in_a_notebook", [False, True])
def test_firing_a_timer_leaves_the_callers_event_loop_in_place(in_a_notebook):
    async def cell():
        fire_a_timer()
        await asyncio.sleep(0)

    if in_a_notebook:
        asyncio.run(cell())
    else:
        fire_a_timer()
