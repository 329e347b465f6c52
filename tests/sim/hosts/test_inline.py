"""Hosts run without greenlet, as in a browser. ``tests/tab`` runs them in Pyodide itself."""

import asyncio
import threading
import time

import pytest

import gostore as gs
from gostore.sim.hosts import carrier, world
from gostore.sim.machines.errors import DeterminismError
from tests.sim.hosts import test_host_cluster, test_libraries


@pytest.fixture(autouse=True)
def without_greenlet(monkeypatch):
    monkeypatch.setattr(carrier, "HAS_GREENLET", False)
    monkeypatch.setattr(world.HostWorld, "node_class", world._InlineNode)


def test_blocking_calls_and_jobs_take_virtual_time():
    test_host_cluster.test_clocks_are_virtual_and_blocking_takes_virtual_time()


@pytest.mark.parametrize("in_task", [False, True])
def test_an_exception_is_reported(in_task):
    test_host_cluster.test_an_exception_is_reported_even_if_the_host_was_killed_since(in_task)


def test_a_library_survives_faults_and_repeats():
    test_libraries.test_a_library_survives_faults_and_repeats_exactly("websockets", 1)


@pytest.mark.parametrize(
    "main",
    [
        lambda: threading.Thread().start(),
        lambda: threading.Event().wait(),
        lambda: asyncio.run(asyncio.sleep(1)),
        lambda: time.sleep(10_000),
    ],
)
def test_what_must_suspend_a_thread_is_refused(main):
    with pytest.raises(DeterminismError, match="greenlet"), gs.simulate_hosts({"a": gs.Host(main)}):
        pass
