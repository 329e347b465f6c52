"""Garbage collection between the runs of a simulation."""

import gc
import weakref

from gostore.sim.machines.scheduler import COLLECT_NEW_FROM, Scheduler

CYCLE_OBJECTS = COLLECT_NEW_FROM // 2


class Cycle:
    def __init__(self):
        self.parts = [[self] for _ in range(CYCLE_OBJECTS)]


def runs_to_grow_the_heap():
    """Return how many cycles grow the heap by half. Python starts a full collection after a quarter."""
    gc.collect()
    return max(30, len(gc.get_objects()) // CYCLE_OBJECTS // 2)


def test_a_series_of_short_runs_takes_no_full_collection():
    scheduler = Scheduler(1)
    kept = []
    runs = runs_to_grow_the_heap()
    before = gc.get_stats()[2]["collections"]
    for _ in range(runs):
        with scheduler.stepping():
            kept.append(Cycle())
    assert gc.get_stats()[2]["collections"] == before


def test_a_series_of_simulations_frees_the_earlier_ones():
    cycles = []
    for seed in range(runs_to_grow_the_heap()):
        scheduler = Scheduler(seed)
        kept = []
        for _ in range(2):
            with scheduler.stepping():
                kept.append(Cycle())
        cycles.append(weakref.ref(kept[0]))
    assert cycles[0]() is None
